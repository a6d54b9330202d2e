//! Runs a transform over stored ticks, and prints its output.

use zepto_client::Client;
use zepto_client::scan::TimeRange;
use zepto_client::tables::Fields;
use zepto_console::failure::Failure;
use zepto_console::remark;
use zepto_plugin::direct::Transform;
use zepto_transform::{BATCH_TICKS, Output, ReadAhead, Stage, StageError, Time};

use super::{COMMAND, RunArgs, Source};
use crate::printer::{Style, TickPrinter, print};

/// The text that is printed at once.
const OUTPUT_BYTES: usize = 64 << 10;

/// Formats the output of one instance of a transform.
pub(crate) struct OutputPrinter {
    fields: Fields,
    printer: TickPrinter,
}

impl OutputPrinter {
    /// A printer for rows with some fields, or without any for plain ticks.
    pub fn new(fields: &Fields, style: Style) -> Self {
        Self { fields: fields.clone(), printer: TickPrinter::new(style) }
    }

    /// Formats up to `limit` ticks or rows.
    pub fn format(&mut self, output: &Output, limit: usize) -> String {
        let Self { fields, printer } = self;
        let ticks = output.ticks();
        if ticks.is_empty() {
            return String::new();
        }
        if fields.is_empty() {
            let known = printer.names.len();
            printer.names.extend((known as u32..).zip(output.names_from(known).map(String::from)));
            return printer.plain(&ticks[..limit.min(ticks.len())]);
        }
        let mut rows = output.rows();
        rows.truncate(limit);
        printer.style.rows(fields, &rows)
    }
}

pub(super) async fn run(
    args: &RunArgs,
    client: &Client,
    transform: &Transform,
    Source { selection, fields }: Source,
) -> Result<(), Failure> {
    let cluster = &args.cluster;
    let failed =
        |error: StageError| Failure::failed(&format!("{COMMAND} {}", args.module.display()), error);
    let mut stage = Stage::open(transform, fields).map_err(failed)?;
    let to_ns = Some(selection.times.to_ns).filter(|to_ns| *to_ns != TimeRange::NO_END);
    let replay = cluster.explain(COMMAND, client.replay(selection).await)?;
    replay.names().iter().for_each(|(id, name)| stage.add_name(*id, name.clone()));
    let mut replay = ReadAhead::start(replay);
    let style = Style::new(args.csv, cluster.json, args.selection.zone());
    let mut text = style.header(stage.fields());
    let mut printer = OutputPrinter::new(stage.fields(), style);
    let time = Time { is_in_order: true, ..Time::default() };
    let mut has_input = false;
    let end = async {
        while let Some(ticks) = cluster.explain(COMMAND, replay.next_ticks().await)? {
            has_input = true;
            for batch in ticks.chunks(BATCH_TICKS) {
                text += &printer.format(stage.run(batch, time).map_err(failed)?, usize::MAX);
                if text.len() >= OUTPUT_BYTES {
                    print(core::mem::take(&mut text)).await?;
                }
            }
        }
        // An alarm at the end itself is left for the last one, so that none beyond it rings.
        let end = Time { reached_ns: to_ns.map_or(0, |to_ns| to_ns - 1), is_end: true, ..time };
        text += &printer.format(stage.run(&[], end).map_err(failed)?, usize::MAX);
        Ok::<(), Failure>(())
    }
    .await;
    print(text).await?;
    if end.is_ok() && !has_input {
        remark!("zepto-host: nothing is selected, so the transform had no input");
    }
    end
}
