//! `zepto-host history keep`: counts or deletes the ticks beyond an age.

use super::{ChangeArgs, OFF};
use core::fmt;
use core::str::FromStr;
use core::time::Duration;
use serde_json::json;
use zepto_client::message::OldTicks;
use zepto_console::argument::show_time;
use zepto_console::failure::Failure;
use zepto_console::format::counted;

/// The units of an age, with their seconds. Minutes are `min`, because `m` could mean months.
const UNITS: [(&str, u64); 4] = [("d", 86_400), ("h", 3_600), ("min", 60), ("s", 1)];

/// How long ticks are kept; `None` is forever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Age(pub Option<Duration>);

impl FromStr for Age {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let seconds = UNITS.iter().find_map(|(unit, seconds)| {
            text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(*seconds)
        });
        match seconds {
            _ if text == "forever" => Ok(Self(None)),
            Some(seconds @ 1..=8_640_000_000) => Ok(Self(Some(Duration::from_secs(seconds)))),
            _ => Err("write forever, or a whole number with d, h, min or s, from 1s to 100000d"),
        }
    }
}

impl fmt::Display for Age {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(seconds) = self.0.map(|age| age.as_secs()) else { return f.write_str("forever") };
        let (unit, each) =
            UNITS.into_iter().find(|it| seconds.is_multiple_of(it.1)).unwrap_or(("s", 1));
        write!(f, "for {}{unit}", seconds / each)
    }
}

pub(super) async fn run(
    age: Age,
    table: Option<u16>,
    ChangeArgs { yes, timeout, cluster }: &ChangeArgs,
) -> Result<(), Failure> {
    let client = cluster.client()?;
    let what = "history keep";
    let Some(history) = cluster.explain(what, client.history().await)?.filter(|it| it.is_on) else {
        return Err(Failure::failed(&cluster.doing(what), format!("history is {OFF}")));
    };
    let old = cluster.explain(
        what,
        if *yes {
            client.within(*timeout).keep_history(table, age.0).await
        } else {
            client.within(*timeout).count_old_ticks(table, age.0).await
        },
    )?;
    let keep = super::status::kept(&history.keep.with(table, age.0.map(|it| it.as_nanos() as u64)));
    let sentence = if *yes {
        format!("deleted {}; ticks are kept {keep}", describe(&old))
    } else {
        format!("{} would be deleted; add --yes to keep ticks {keep}", describe(&old))
    };
    let ticks: u64 = old.iter().map(|table| table.ticks).sum();
    cluster.print(&json!({"ticks": ticks, "tables": old, "deleted": yes}), &sentence)
}

pub(super) fn describe(old: &[OldTicks]) -> String {
    let tables = old.iter().map(|it| {
        format!(
            "{} before {} in table {}",
            counted(it.ticks, "tick"),
            show_time(it.before_ns),
            it.table
        )
    });
    if old.is_empty() { "no ticks".into() } else { Vec::from_iter(tables).join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_needs_a_clear_unit() {
        let shown =
            ["400d", "48h", "90min", "forever"].map(|it| Age::from_str(it).unwrap().to_string());
        assert_eq!(shown, ["for 400d", "for 2d", "for 90min", "forever"]);
        for wrong in ["", "400", "6m", "0d", "-1d", "1.5d", "5ms", "18446744073709551615d"] {
            assert!(Age::from_str(wrong).is_err(), "{wrong}");
        }
    }
}
