//! Prints the throughput of clusters, the ratios, and how everything was measured.

use super::engine::Load;
use super::ours::Shape;
use super::system::Role;
use super::throughput::{Contender, MANY};
use crate::compare::{Settings, median};
use serde_json::{Value, json};

const RULES: &str = "\
All systems and their producers share the same two cores of this machine. They are measured one
after another in every round, and each system starts empty for every measurement. Every tick has 64
bytes. Only the systems that are marked with a journal, appendfsync or files write to a disk. A tick
is acknowledged when: with one copy, the owner has it, which is less than any peer promises; with
two copies, the replica has it, too; with WAIT 1, the replica has it; with R3, two of three servers
have it. Peers use their best batch or window, their clients connect to the server that takes the
ticks, and their producers sleep until an answer arrives. The stored ticks are counted after every
measurement.";

/// Prints why a system has no figures.
pub fn print_left_out(settings: Settings, name: &str, why: &str) {
    if settings.json {
        println!("{}", json!({ "left_out": name, "why": why }))
    } else {
        println!("left out: {name}: {why}")
    }
}

/// Prints the results.
pub fn print(settings: Settings, load: Load, contenders: &[Contender]) {
    if settings.json {
        contenders.iter().for_each(|contender| println!("{}", of_contender(contender)));
    } else {
        print_table(settings, load, contenders);
    }
    let pairs =
        contenders.iter().flat_map(|ours| contenders.iter().map(move |other| (ours, other)));
    for (ours, other) in pairs.filter(|(a, b)| is_compared(a.system.role(), b.system.role())) {
        let what = ours.system.name();
        let over = other.system.name();
        let [one, many] =
            [0, 1].map(|n| median(&ours.per_second[n]) / median(&other.per_second[n]));
        if settings.json {
            let line =
                json!({ "ratio": what, "over": over, "one_producer": one, "many_producers": many });
            println!("{line}");
        } else {
            println!("{what} over {over}: {one:.2} with one producer, {many:.2} with {MANY}");
        }
    }
}

fn print_table(settings: Settings, Load { ticks, within }: Load, contenders: &[Contender]) {
    println!(
        "{RULES}\n\nacknowledged ticks/s, up to {ticks} ticks or {within:?}, {} rounds: median \
         (lowest to highest)",
        settings.rounds
    );
    let width = contenders.iter().map(|contender| contender.system.name().len()).max();
    let width = width.unwrap_or(0);
    println!("  {:width$}  {:<32}  {MANY} {:<30}  {MANY} over 1", "", "1 producer", "producers");
    for Contender { system, knobs, per_second: [one, many] } in contenders {
        let best = |(what, _)| format!("  best {what} {} and {}", knobs[0], knobs[1]);
        println!(
            "  {:<width$}  {:<32}  {:<32}  {:.2}{}",
            system.name(),
            spread(one),
            spread(many),
            median(many) / median(one),
            system.knob().map(best).unwrap_or_default(),
        );
    }
    println!();
}

/// True for zepto and a peer, for a journal and none, for more nodes or shards and fewer, and for a
/// later build and the first one.
fn is_compared(ours: Role, other: Role) -> bool {
    let Role::Ours { shape, build } = ours else { return false };
    let plain = Shape { journal: None, ..shape };
    match other {
        // One copy promises less than any peer.
        Role::Peer => shape == Shape { journal: shape.journal, ..Shape::of(3, 2) },
        Role::Ours { shape: other, build: same }
            if same == build && shape.journal != other.journal =>
        {
            other == plain
        }
        Role::Ours { shape: other, build: same } if same == build => [
            (Shape::of(2, 1), Shape::of(1, 1)),
            (Shape::of(3, 1), Shape::of(1, 1)),
            (Shape::of(3, 2), Shape::of(2, 2)),
            (Shape { shards: Some(2), ..Shape::of(1, 1) }, Shape::of(2, 1)),
        ]
        .contains(&(shape, other)),
        Role::Ours { shape: other, build } => other == shape && build == Some(1),
    }
}

fn of_contender(contender: &Contender) -> Value {
    let flow = |per_second: &Vec<f64>| json!({ "median": median(per_second), "all": per_second });
    json!({
        "system": contender.system.name(),
        "knob": contender.system.knob().map(|(what, _)| what),
        "knobs": contender.knobs,
        "one_producer": flow(&contender.per_second[0]),
        "many_producers": flow(&contender.per_second[1]),
    })
}

fn spread(figures: &[f64]) -> String {
    let least = figures.iter().copied().fold(f64::INFINITY, f64::min);
    let most = figures.iter().copied().fold(0.0, f64::max);
    format!("{:.0} ({least:.0} to {most:.0})", median(figures))
}
