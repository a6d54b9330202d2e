//! Checks all rows of a data frame before the first one is sent.

use crate::write_failure::WriteFailure;
use std::thread;
use zepto_client::sending::Gauges;
use zepto_feed::{Fault, FeedError, Flag, Frame, Options};
use zepto_load::inputs::{Input, Rows, check_rows};

/// The frame as an input, or why it cannot be read. With `once`, the cluster will remember it.
pub(crate) fn input(
    frame: Frame,
    options: &Options,
    once: bool,
    gauges: &Gauges,
) -> Result<Input, WriteFailure> {
    let refusal = |error| WriteFailure::input(advised(&error)).at(&error);
    let check = |part: &Frame| check_rows(part, options, &|| gauges.is_stopped());
    let parts = frame.parts(options, thread::available_parallelism().map_or(1, usize::from));
    let parts_are_valid = parts.len() > 1
        && thread::scope(|scope| {
            let begin =
                |part| thread::Builder::new().spawn_scoped(scope, move || check(part).is_ok());
            let threads: Vec<_> = parts.iter().map(begin).collect();
            threads.into_iter().all(|begun| begun.is_ok_and(|it| matches!(it.join(), Ok(true))))
        });
    if !parts_are_valid {
        // After an error in a part, the frame is checked again in one piece, because only that
        // gives the right row number. A frame that was not split is checked only here.
        check(&frame).map_err(refusal)?;
    }
    let name = Frame::NAME.into();
    let length = Some(frame.rows());
    let rows =
        if once { Rows::Remembered(Box::new(frame)) } else { Rows::Unremembered(Box::new(frame)) };
    Ok(Input { name, length, rows })
}

/// The error, with advice if it has none.
fn advised(error: &FeedError) -> String {
    let FeedError::Row { bad, .. } = error else { return error.to_string() };
    let cause = match bad.fault {
        Fault::PriceEmpty | Fault::SizeEmpty => " (NaN or null)",
        Fault::TimeEmpty => " (NaT or null)",
        Fault::TradeSideUnknown => {
            return format!("{error}; add {} to do without it", Flag::With("ignore", "side"));
        }
        fault if fault.has_advice() => return error.to_string(),
        _ => "",
    };
    format!("{error}{cause}; add {} to leave such rows out", Flag::On("skip-bad"))
}
