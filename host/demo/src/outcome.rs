//! The result of the demo, as JSON and as text, and whether the demo succeeded.

use serde::Serialize;

use super::args::DemoArgs;
use super::crash::Crash;
use super::kill::Recovery;
use super::outage::Measured;
use super::verify::Findings;
use zepto_console::failure::Failure;
use zepto_console::format;
use zepto_console::pumped::unacknowledged;
use zepto_console::remark;
use zepto_load::pump::Pumped;

/// The result, with the fields of `--json`.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Outcome {
    pub(super) nodes: u64,
    pub(super) sent: u64,
    pub(super) acked: u64,
    pub(super) stored: u64,
    pub(super) lost: u64,
    pub(super) duplicates: u64,
    pub(super) mismatches: u64,
    pub(super) ticks_per_s: u64,
    pub(super) symbols: u64,
    pub(super) seconds: f64,
    pub(super) copies: u64,
    pub(super) kill: Option<&'static str>,
    pub(super) victim: Option<String>,
    pub(super) detection_ms: Option<u64>,
    pub(super) failover_ms: Option<u64>,
    pub(super) refilled_ms: Option<u64>,
}

/// How the cluster handled the loss of a node.
#[derive(Clone, Debug)]
pub(super) struct Failover {
    pub(super) recovery: Recovery,
    pub(super) outage: Measured,
}

/// What a finished demo found.
pub(super) struct Verified {
    pub(super) outcome: Outcome,
    pub(super) pumped: Pumped,
    pub(super) findings: Findings,
    pub(super) failover: Option<Failover>,
    pub(super) crash: Option<Crash>,
}

/// Prints the result. Fails if any check failed.
pub(super) fn conclude(
    args: &DemoArgs,
    verified: &Verified,
    is_stopped_cleanly: bool,
) -> Result<(), Failure> {
    let Verified { outcome, pumped, findings, failover, crash } = verified;
    let mut text = text(outcome, failover.as_ref());
    text.extend(crash.as_ref().map(text_of_crash));
    if args.json {
        remark!("{}", text.trim_end_matches('\n'));
    } else {
        format::print(&text)?;
    }
    for line in &findings.shown {
        remark!("  {line}");
    }
    if args.json {
        let object =
            serde_json::to_string(outcome).map_err(|error| Failure::failed("demo", error))?;
        format::print(&format!("{object}\n"))?;
    }
    let mut wrong = Vec::new();
    wrong.extend(unacknowledged(pumped));
    wrong.extend(wrong_counts(outcome));
    wrong.extend(failover.as_ref().and_then(wrong_outage));
    if crash.is_some_and(|crash| crash.acked == 0) {
        wrong.push("no tick was acknowledged before the kill, so the journals were empty".into());
    }
    if !is_stopped_cleanly {
        wrong.push("a node did not stop cleanly".into());
    }
    if wrong.is_empty() { Ok(()) } else { Err(Failure::failed("demo", wrong.join("; "))) }
}

fn wrong_counts(outcome: &Outcome) -> Vec<String> {
    let counts = [
        (outcome.sent - outcome.acked.min(outcome.sent), "rows were not acknowledged"),
        (outcome.lost, "rows are lost"),
        (outcome.duplicates, "rows are stored twice"),
        (outcome.mismatches, "answers differ from what was sent"),
        (
            outcome.sent.abs_diff(outcome.stored),
            "is the difference between rows sent and rows stored",
        ),
    ];
    let failed = counts.iter().filter(|(count, _)| *count > 0);
    failed.map(|(count, what)| format!("{} {what}", format::count(*count))).collect()
}

/// A kill that delayed no ticks proves nothing.
fn wrong_outage(failover: &Failover) -> Option<String> {
    let Failover { recovery, outage } = failover;
    if outage.never > 0 {
        return Some(format!("{} partitions never took ticks again", outage.never));
    }
    let is_idle = outage.owned == 0;
    is_idle.then(|| {
        format!("no tick was sent to a partition of {} while it was gone", recovery.victim)
    })
}

fn text(outcome: &Outcome, failover: Option<&Failover>) -> String {
    let Outcome { nodes, copies, sent, acked, stored, lost, duplicates, mismatches, .. } = outcome;
    let [sent, acked, stored] = [sent, acked, stored].map(|n| format::count(*n));
    let [nodes, copies, symbols] =
        [(*nodes, "node"), (*copies, "copy"), (outcome.symbols, "symbol")]
            .map(|(number, noun)| format::counted(number, noun));
    let speed = format::count(outcome.ticks_per_s);
    let seconds = outcome.seconds;
    let mut text = format!(
        "{nodes}, {copies}, {symbols}: {sent} ticks sent, {acked} acknowledged, \
         {stored} stored\n\
         {lost} lost, {duplicates} duplicates, {mismatches} mismatches over all nodes\n\
         {speed} ticks/s, {seconds:.3} s from the first tick to the last acknowledgement\n"
    );
    if let Some(failover) = failover {
        text += &text_of_kill(outcome.kill.unwrap_or_default(), failover);
    }
    text
}

fn text_of_kill(kill: &str, Failover { recovery, outage }: &Failover) -> String {
    let Recovery { victim, detection, refilled } = recovery;
    let Measured { length, partitions, owned, .. } = outage;
    let [detection, failover, refilled] =
        [detection, length, refilled].map(|time| format::count(time.as_millis() as u64));
    format!(
        "{victim} lost by {kill}: declared dead after {detection} ms; {failover} ms until all \
         {partitions} partitions\n\
         that were sent ticks ({owned} owned by {victim}) took them again; {refilled} ms from the \
         restart until it had its copies and its share\n"
    )
}

fn text_of_crash(Crash { acked, serving, refilled }: &Crash) -> String {
    let acked = format::count(*acked);
    let [serving, refilled] =
        [serving, refilled].map(|time| format::count(time.as_millis() as u64));
    format!(
        "all nodes lost by sigkill, with {acked} acknowledged ticks in their journals\n\
         {serving} ms from the restart until all served, {refilled} ms until they had their copies \
         and shares\n"
    )
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::super::args::tests::parsed;
    use super::*;

    fn outcome() -> Outcome {
        Outcome {
            nodes: 3,
            sent: 1_000_000,
            acked: 1_000_000,
            stored: 1_000_000,
            lost: 0,
            duplicates: 0,
            mismatches: 0,
            ticks_per_s: 2_500_000,
            symbols: 1000,
            seconds: 0.4,
            copies: 2,
            kill: None,
            victim: None,
            detection_ms: None,
            failover_ms: None,
            refilled_ms: None,
        }
    }

    fn failover() -> Failover {
        let recovery = Recovery {
            victim: "node-1".into(),
            detection: Duration::from_millis(2100),
            refilled: Duration::from_millis(3200),
        };
        let length = Duration::from_millis(2345);
        Failover { recovery, outage: Measured { length, partitions: 700, owned: 350, never: 0 } }
    }

    fn concluded(outcome: Outcome, failover: Option<Failover>) -> Result<(), Failure> {
        let args = parsed(&[]).unwrap();
        let account = zepto_client::producer::Account::default();
        let pumped = Pumped {
            account,
            not_sent: 0,
            ids: Vec::new(),
            rows: 0,
            elapsed: Duration::from_secs(1),
            end: Ok(()),
        };
        let findings = Findings::default();
        conclude(&args, &Verified { outcome, pumped, findings, failover, crash: None }, true)
    }

    #[test]
    fn json_has_sixteen_fields_in_order() {
        let expected = "{\"nodes\":3,\"sent\":1000000,\"acked\":1000000,\"stored\":1000000,\
            \"lost\":0,\"duplicates\":0,\"mismatches\":0,\"ticks_per_s\":2500000,\
            \"symbols\":1000,\"seconds\":0.4,\"copies\":2,\"kill\":null,\"victim\":null,\
            \"detection_ms\":null,\"failover_ms\":null,\"refilled_ms\":null}";
        assert_eq!(serde_json::to_string(&outcome()).unwrap(), expected);
    }

    #[test]
    fn wrong_count_fails_the_demo() {
        assert!(concluded(outcome(), None).is_ok());
        type Spoil = fn(&mut Outcome);
        let spoils: [(&str, Spoil); 6] = [
            ("acknowledged", |o| o.acked -= 1),
            ("lost", |o| o.lost = 2),
            ("twice", |o| o.duplicates = 1),
            ("differ", |o| o.mismatches = 1),
            ("difference", |o| o.stored += 1),
            ("difference", |o| o.stored -= 1),
        ];
        for (text, spoil) in spoils {
            let mut spoiled = outcome();
            spoil(&mut spoiled);
            let failure = concluded(spoiled, None).unwrap_err();
            assert_eq!(failure.exit_code(), 1);
            assert!(failure.to_string().contains(text), "{failure}");
        }
    }

    #[test]
    fn kill_without_failover_fails_the_demo() {
        assert!(concluded(outcome(), Some(failover())).is_ok());
        let mut idle = failover();
        idle.outage.owned = 0;
        let failure = concluded(outcome(), Some(idle)).unwrap_err();
        assert!(failure.to_string().contains("no tick was sent to a partition of node-1"));
        let mut stuck = failover();
        stuck.outage.never = 3;
        let failure = concluded(outcome(), Some(stuck)).unwrap_err();
        assert!(failure.to_string().contains("3 partitions never took ticks again"));
    }

    #[test]
    fn text_shows_times_of_kill() {
        let text = text(&Outcome { kill: Some("pause"), ..outcome() }, Some(&failover()));
        for words in ["2 copies", "lost by pause", "after 2,100 ms", "2,345 ms", "700 partitions"] {
            assert!(text.contains(words), "{text}");
        }
    }
}
