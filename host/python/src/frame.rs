//! Checks all rows of a data frame before the first one is sent.

use crate::unwritten::Unwritten;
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
) -> Result<Input, Unwritten> {
    let refusal = |error| Unwritten::input(advised(&error)).at(&error);
    let check = |part: &Frame| check_rows(part, options, &|| gauges.is_stopped());
    let parts = frame.parts(options, thread::available_parallelism().map_or(1, usize::from));
    let is_right = parts.len() > 1
        && thread::scope(|scope| {
            let begin =
                |part| thread::Builder::new().spawn_scoped(scope, move || check(part).is_ok());
            let threads: Vec<_> = parts.iter().map(begin).collect();
            threads.into_iter().all(|begun| begun.is_ok_and(|it| matches!(it.join(), Ok(true))))
        });
    if !is_right {
        // Only the whole frame knows the numbers of its rows.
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
        Fault::TimeNotANumber if bad.field.is_empty() => " (NaT or null)",
        Fault::TradeSideUnknown => {
            return format!("{error}; add {} to do without it", Flag::With("ignore", "side"));
        }
        fault if fault.has_advice() => return error.to_string(),
        _ => "",
    };
    format!("{error}{cause}; add {} to leave such rows out", Flag::On("skip-bad"))
}
