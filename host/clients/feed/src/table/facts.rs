//! How a file with columns is read, in words for `--dry-run`.

use super::calendar::Zone;
use super::details::Taker;
use super::layout::Layout;
use super::numbers::Scale;
use super::order::Order;
use super::{FormatName, vendors};
use crate::file::Fact;
use crate::options::{EmptySide, Options, Unit};

pub(super) fn of(
    FormatName { format, details }: FormatName,
    layout: &Layout,
    options: &Options,
    scale: Scale,
    order: &Order,
) -> Vec<Fact> {
    let origin = match layout.vendor {
        Some(vendor) => format!(" of {}", vendors::shown(vendor, options.vendor)),
        None if layout.exported.is_some() => " of an export, with flags and user words".to_owned(),
        None => String::new(),
    };
    let mut facts = vec![("format", format!("{format}{origin}{details}"))];
    let shown = |column| layout.header.shown(column);
    let mut used = layout.used.clone();
    used.sort_by_key(|(_, column)| *column);
    used.retain(|(role, _)| !role.starts_with("level "));
    let used: Vec<_> = used.iter().map(|(role, at)| format!("{role} = {}", shown(*at))).collect();
    facts.push(("columns", used.join(", ")));
    let ignored = (0..layout.header.len()).filter(|column| !layout.uses(*column));
    let ignored: Vec<_> = ignored.map(shown).collect();
    if !ignored.is_empty() {
        facts.push(("ignored", ignored.join(", ")));
    }
    facts.extend([("times", times(layout, options)), ("zone", zone(layout))]);
    let kinds = if layout.event.is_some() { layout.kind.shown() } else { "quotes" };
    facts.extend(layout.fields.is_none().then(|| ("kinds", kinds.to_owned())));
    if let Some([bid, _]) = layout.quote {
        let sizes = if bid.size.is_some() { "" } else { "without sizes; " };
        let empty = if layout.empty_side == EmptySide::Gone { "gone" } else { "unchanged" };
        facts.push(("quotes", format!("{sizes}an empty side is {empty}")));
    }
    if let Some((_, Taker::Opposite)) = layout.details.taker {
        facts.push(("sides", "those of the makers, so a buy is stored as a sell".to_owned()));
    }
    if !layout.deeper.is_empty() {
        facts.push(("levels", format!("{} on each side", 1 + layout.deeper.len())));
    }
    if scale == Scale::Databento {
        facts.push(("prices", "in units of 1e-9".to_owned()));
    }
    if order.is_backward() {
        facts.push(("order", "backward, so the last row is sent first".to_owned()));
    }
    facts
}

fn times(layout: &Layout, options: &Options) -> String {
    match (&options.time_format, layout.unit) {
        (Some(form), _) => format!("in the form {form}"),
        (_, Unit::Auto) => "in the unit that the size of each number shows, or ISO 8601".to_owned(),
        (_, Unit::Nanoseconds) => "nanoseconds since 1970".to_owned(),
        (_, Unit::Iso) => "ISO 8601".to_owned(),
        (_, Unit::Since1970(unit)) => format!("{unit} since 1970"),
    }
}

fn zone(layout: &Layout) -> String {
    let zone = match (&layout.zone, layout.time.zone) {
        (_, Some(column)) => format!("that in the column {}", layout.header.shown(column)),
        (Zone::Unsaid, _) => "UTC".to_owned(),
        (Zone::Unknown(_), _) => "unknown".to_owned(),
        (Zone::Known(zone), _) => match zone.to_fixed_offset() {
            Ok(offset) if !offset.is_zero() => format!("UTC{offset}"),
            _ => zone.iana_name().unwrap_or("UTC").to_owned(),
        },
    };
    format!("{zone}, for dates that have none")
}
