//! Every request and every kind of lane against every role, and the share of one identity.

use super::{Firm, add, options, protect};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tokio::runtime::Runtime;
use zepto_client::ClientError;
use zepto_client::message::{
    DeployRequest, HistoryRequest, LanePurpose, LaneRequest, Operation, PluginRequest, ReadRequest,
    Request, Role, SnapshotRequest, decode, encode,
};
use zepto_cluster::topology::writers::WriterStep;
use zepto_core::limits::{CLIENTS_MAX, DIRECT_CONNECTIONS_MAX, LANES_PER_SHARD_MAX};
use zepto_core::{Incarnation, NodeId};
use zepto_protocol::lane::DIRECT_QUERIES;
use zepto_protocol::lane::ucx::Wanted;
use zepto_rpc::{Hello, Identity, Peers};
use zepto_tests::harness::{SOON, Site, eventually};

/// The requests that each role adds to those of the one before.
const TABLE: [&str; 6] = [
    "Ping Leader Version Status Report Recovery Placement Gaps Retention Journal History.Status \
     Balance Jobs Outlook Plugins Loads Snapshot.List Whoami Activity History.Space Links Clients",
    "Query Intern Deletions DeletionsAfter Gaps.OfSeries Read.Ends Read.Step Read.Subscribe \
     Read.Find Read.Names Read.List ReadAt Mixtures Bundle Tables",
    "FeedPositions KeepFeedPosition Sync Writers Writer ProducerNames OpenLane.Producer \
     OpenLane.SyncedProducer NoteMixtures",
    "Delete DeleteBelow DecideAlone Verify MakePlan History.Keep History.Discard Deploy.Report \
     Snapshot.Delete Snapshot.MayRestore Snapshot.CancelReturn Operate.Drain Operate.Remove \
     Operate.Pin Operate.Unpin Operate.Weight Operate.Zone Operate.Recover Operate.CancelDrain \
     Operate.Balance Operate.Apply Operate.CancelJob Operate.UndoJob Operate.LimitBalancing \
     Operate.CreateSnapshot Operate.CancelSnapshot Operate.Copies Operate.JournalOn \
     Operate.ClearLosses Operate.NoteRestore Operate.HistoryOn Writer.HandOver \
     Operate.DefineTable Operate.NoteLoss",
    "Plugin.Reload Plugin.Confirm Deploy.Upload Deploy.Begin Operate.SnapshotElsewhere",
    "Bootstrap Join Consensus HashAt SilenceOf SubQuery RestrictedRead Notices Copies SyncNode \
     Cut Fetch Contents NoteSecondCluster History.Tables Deploy.Fetch OpenLane.Replica \
     Operate.NoteFork ReadAt.Subscribe Snapshot.Part Snapshot.Prepare Snapshot.Ends Snapshot.Write \
     Snapshot.Files Snapshot.Seal Snapshot.Folder Snapshot.Parts ProducerNumbers",
];

fn row_of(request: &Request) -> String {
    let word = |it: &dyn core::fmt::Debug| {
        String::from_iter(format!("{it:?}").chars().take_while(char::is_ascii_alphabetic))
    };
    let inner = match request {
        Request::Operate(Operation::CreateSnapshot { directory, .. }) if !directory.is_empty() => {
            "SnapshotElsewhere".into()
        }
        Request::Gaps { series: Some(_) } => "OfSeries".into(),
        Request::Writer(_, inner @ WriterStep::HandOver { .. }) => word(inner),
        Request::Operate(inner) => word(inner),
        Request::Snapshot(inner) => word(inner),
        Request::History(inner) => word(inner),
        Request::Deploy(inner) => word(inner),
        Request::Plugin(inner) => word(inner),
        Request::Read(inner) | Request::ReadAt(_, inner @ ReadRequest::Subscribe(_)) => word(inner),
        Request::OpenLane(lane) => word(&lane.purpose),
        _ => return word(request),
    };
    format!("{}.{inner}", word(request))
}

/// The variants of a type, which it lists in its error about an unknown one.
fn variants<T: DeserializeOwned>(prefix: &str) -> Vec<String> {
    let error = serde_json::from_value::<T>(json!("?")).err().expect("an error").to_string();
    error.split('`').skip(3).step_by(2).map(|name| format!("{prefix}{name}")).collect()
}

fn lane(purpose: LanePurpose) -> LaneRequest {
    LaneRequest { node: NodeId(1), incarnation: Incarnation(1), shard: 0, slots: 64, purpose }
}

const REPLICA: LanePurpose = LanePurpose::Replica { owner: NodeId(2), incarnation: Incarnation(1) };

/// The requests whose bytes are pinned, and the others.
fn requests() -> Vec<Request> {
    let pinned = include_str!("../../../host/net/protocol/tests/protocol/golden.txt")
        .lines()
        .filter_map(|line| {
            let byte = |at| u8::from_str_radix(&line[at..at + 2], 16).expect("a byte");
            decode(&Vec::from_iter((0..line.len()).step_by(2).map(byte))).ok()
        });
    let mut all = Vec::from_iter(pinned.map(|request| match request {
        Request::Whoami(_) => Request::Whoami(Role::Monitor),
        other => other,
    }));
    let fields = json!({"node": "z", "table": 0, "symbol": "A", "weight": 1, "zone": "",
        "copies": 1, "label": "", "directory": "", "asked_by": "", "within_ms": 1});
    for name in ["Remove", "Unpin", "Weight", "Zone", "Copies", "CreateSnapshot"] {
        let operation = Value::from_iter([(name, fields.clone())]);
        all.push(Request::Operate(serde_json::from_value(operation).expect("an operation")));
    }
    all.push(Request::Read(ReadRequest::Names(vec![1])));
    for request in all.clone() {
        if let Request::Read(read) = request {
            all.push(Request::ReadAt(NodeId(1), read));
        }
    }
    all.extend([Request::OpenLane(lane(REPLICA)), Request::Gaps { series: None }]);
    all
}

fn peers(site: &Site, name: &str, role: zepto_rpc::Role) -> Peers {
    let hello = move || Hello::new(Identity { role, ..Identity::client("test") });
    Peers::new(zepto_protocol::config(options(site, name).secret), 1, hello)
}

/// The node waits for its seed, so it checks each request and carries out none.
#[test]
fn every_request_and_lane_needs_its_role() {
    let requests = requests();
    let mut site = Site::new(2).with_shared_folder();
    let rows = BTreeSet::from_iter(TABLE.iter().flat_map(|it| it.split(' ')).map(str::to_owned));
    assert_eq!(BTreeSet::from_iter(requests.iter().map(row_of)), rows);
    for kinds in [
        variants::<Request>(""),
        variants::<Operation>("Operate."),
        variants::<SnapshotRequest>("Snapshot."),
        variants::<HistoryRequest>("History."),
        variants::<DeployRequest>("Deploy."),
        variants::<PluginRequest>("Plugin."),
        variants::<ReadRequest>("Read."),
        variants::<LanePurpose>("OpenLane."),
    ] {
        assert!(kinds.len() > 1);
        for kind in kinds {
            let is_its = |row: &String| *row == kind || row.starts_with(&format!("{kind}."));
            assert!(rows.iter().any(is_its), "{kind} needs a row in the table");
        }
    }
    let ucx = |wanted| [b"ucx".to_vec(), encode(&wanted)].concat();
    let mut lanes = vec![
        (DIRECT_QUERIES.to_vec(), Role::Reader),
        ([&b"subscriber"[..], &[7; 16]].concat(), Role::Reader),
        (ucx(Wanted::Subscriber(7)), Role::Reader),
    ];
    for (purpose, least) in [
        (LanePurpose::Producer { memory_only: false }, Role::Producer),
        (LanePurpose::SyncedProducer, Role::Producer),
        (REPLICA, Role::Node),
    ] {
        let over_ucx = [Wanted::Lane, Wanted::Probe].map(|it| ucx(it(lane(purpose))));
        lanes.extend(over_ucx.into_iter().chain([encode(&lane(purpose))]).map(|it| (it, least)));
    }

    protect(&mut site);
    Role::ALL[..5].iter().for_each(|role| add(&site, role.name(), role.name()));
    site.nodes[1].more.push("--join-timeout-ms=600000".into());
    site.start([1]);
    site.until("the node answers", |site| site.run(1, &["whoami"]).status.success().then_some(()));
    let at = &site.nodes[1].address;
    Runtime::new().unwrap().block_on(async {
        for role in Role::ALL {
            let check = |what: &str, error: Option<ClientError>, least: Role| match error {
                Some(ClientError::Denied(why)) if role < least => {
                    assert!(why.contains(&format!("\"{role}\" lacks the role {least}")), "{why}");
                }
                Some(ClientError::Denied(why) | ClientError::Unreachable(why)) => {
                    panic!("{what}: {why}")
                }
                other => assert!(role >= least, "{what} of {role}: {other:?}"),
            };
            let client = peers(&site, role.name(), zepto_rpc::Role::Client);
            for (request, row) in requests.iter().map(|it| (it, row_of(it))) {
                let least =
                    TABLE.iter().position(|all| all.split(' ').any(|it| it == row)).unwrap();
                check(
                    &row,
                    zepto_client::ask(&client, at, request, SOON).await.err(),
                    Role::ALL[least],
                );
            }
            for (open, least) in &lanes {
                check(
                    "a lane",
                    client.open_lane(at, open, SOON).await.err().map(Into::into),
                    *least,
                );
            }
            let node = peers(&site, role.name(), zepto_rpc::Role::Node);
            check(
                "a node",
                zepto_client::ask(&node, at, &Request::Ping, SOON).await.err(),
                Role::Node,
            );
        }
    });
}

#[test]
fn one_identity_leaves_connections_and_lanes_to_others() {
    let firm = Firm::new(1);
    ["greedy", "modest"].iter().for_each(|name| add(&firm.0, name, "producer"));
    let (runtime, client) = firm.connect("root");
    let member = client.view().placement().members[0].clone();
    let _inside = runtime.enter();
    let node = member.id;
    let incarnation = member.incarnation;
    let at = &member.address;
    let ticks = encode(&LaneRequest { node, incarnation, ..lane(LanePurpose::SyncedProducer) });
    let take = |name, kind| -> Result<Box<dyn core::any::Any>, zepto_rpc::CallError> {
        let peers = peers(&firm.0, name, zepto_rpc::Role::Client);
        Ok(match kind {
            0 => Box::new(runtime.block_on(peers.open_lane(at, &ticks, SOON))?),
            1 => Box::new(runtime.block_on(peers.open_side_channel(at, DIRECT_QUERIES, SOON))?),
            _ => Box::new((runtime.block_on(peers.get(at, SOON))?, peers)),
        })
    };
    for (kind, places) in (0..).zip([LANES_PER_SHARD_MAX, DIRECT_CONNECTIONS_MAX, CLIENTS_MAX]) {
        let held = Vec::from_iter((0..places / 2).map(|_| take("greedy", kind).unwrap()));
        let refusal = take("greedy", kind).unwrap_err().to_string();
        assert!(refusal.contains(&format!("more than {}", places / 2)), "{refusal}");
        take("modest", kind).unwrap();
        drop(held);
        eventually("the places are free", SOON, || take("greedy", kind).ok());
    }
}
