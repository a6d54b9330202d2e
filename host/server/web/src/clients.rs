//! Gathers the producers, transforms and subscribers of all members, and the ends of their logins.

use crate::cluster::ANSWER_WITHIN;
use futures_util::future::join_all;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use zepto_client::message::{AccessEnd, ClientGroup, ClientKey, ClientWork, Clients};
use zepto_client::tables::Tables;
use zepto_client::{Client, ProducerName};
use zepto_cluster::topology::{MemberState, Placement};

/// The sums of some lanes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
struct Flow {
    count: u32,
    rate: u64,
    lag: u64,
}

impl Flow {
    fn add(&mut self, more: Self) {
        self.count = self.count.max(more.count);
        self.rate += more.rate;
        self.lag += more.lag;
    }
}

/// A row of the page. A producer has only an output, and a subscriber only an input.
#[derive(Debug, Default, Serialize)]
struct Row {
    program: String,
    identity: Option<String>,
    machine: String,
    /// That of a producer or a transform.
    name: Option<String>,
    /// That of the input.
    table: Option<String>,
    input: Option<Flow>,
    output: Option<Flow>,
}

#[derive(Debug, Default, Serialize)]
struct Rows {
    producers: Vec<Row>,
    transforms: Vec<Row>,
    subscribers: Vec<Row>,
}

/// The JSON of the view. It takes [`Clients::COUNTED_FOR`].
pub async fn clients(client: &Client, placement: &Placement) -> Value {
    let running = placement.members.iter().filter(|it| it.state != MemberState::Dead);
    let patient = client.within(Clients::COUNTED_FOR + ANSWER_WITHIN);
    let asked = running.map(async |it| (&it.name, patient.at(&it.address).clients().await));
    let hasty = client.within(ANSWER_WITHIN);
    let (answers, names, tables) =
        tokio::join!(join_all(asked), hasty.producer_names(), hasty.tables_at_node());
    let mut flows = BTreeMap::<ClientKey, Flow>::new();
    let mut ends = BTreeSet::new();
    let mut unknown = Vec::new();
    let mut has_more = false;
    for (node, answer) in answers {
        let Ok(clients) = answer else {
            unknown.push(node);
            continue;
        };
        for ClientGroup { key, count, rate, lag } in clients.groups {
            flows.entry(key).or_default().add(Flow { count, rate, lag });
        }
        ends.extend(clients.ends);
        has_more |= clients.left_out > 0;
    }
    let is_connected = |name: &str| {
        let runner = ClientKey::program_of_transform(name);
        let work = ClientWork::Producer { name: Some(name.into()) };
        flows.keys().any(|key| key.work == work || key.program == runner)
    };
    let idle = |all: Vec<ProducerName>| {
        let idle = all.into_iter().filter(|it| !is_connected(&it.name));
        Vec::from_iter(idle.map(|it| json!({ "name": it.name, "identity": it.identity })))
    };
    let now_s = Timestamp::now().as_second();
    let end = |AccessEnd { expiry, is_soon }| {
        json!({
            "kind": expiry.kind, "name": expiry.name, "at_s": expiry.at_s,
            "left_s": expiry.at_s - now_s, "is_soon": is_soon,
        })
    };
    json!({
        "idle": names.ok().map(idle),
        "rows": rows(flows, &tables.unwrap_or_default()),
        "ends": Vec::from_iter(ends.into_iter().map(end)),
        "unknown": unknown,
        "has_more": has_more,
    })
}

/// Sorts the clients by what they do. The input and the output of a transform share a row.
fn rows(flows: BTreeMap<ClientKey, Flow>, tables: &Tables) -> Rows {
    let mut all = Rows::default();
    for (key, flow) in flows {
        let transform = key.transform().map(str::to_owned);
        let ClientKey { program, identity, machine, work } = key;
        let list = match (&transform, &work) {
            (Some(_), _) => &mut all.transforms,
            (None, ClientWork::Producer { .. }) => &mut all.producers,
            (None, ClientWork::Subscriber { .. }) => &mut all.subscribers,
        };
        // The keys of one runner follow each other.
        let is_same = |it: &mut Row| {
            transform.is_some()
                && (&it.program, &it.identity, &it.machine) == (&program, &identity, &machine)
        };
        let begun = list.pop_if(is_same);
        let mut row =
            begun.unwrap_or(Row { program, identity, machine, name: transform, ..Row::default() });
        match work {
            ClientWork::Producer { name } => {
                row.name = name.or(row.name);
                row.output.get_or_insert_default().add(flow);
            }
            ClientWork::Subscriber { table } => {
                row.table = Some(crate::text::table(tables, table));
                row.input.get_or_insert_default().add(flow);
            }
        }
        list.push(row);
    }
    all
}
