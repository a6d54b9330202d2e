//! The lines about changed files, and about jobs that have ended.

use crate::access::file::{AccessFile, Entry};
use jiff::Timestamp;
use serde_json::{Map, Value, json};
use zepto_cluster::topology::deploys::Stage;
use zepto_cluster::topology::jobs::Ending;
use zepto_cluster::topology::{Event, Placement};
use zepto_rpc::secure::Facts;

/// The identities that differ between two access files, with their old and new rights.
pub(in crate::access) fn of_changes(old: &AccessFile, new: &AccessFile, digest: &str) -> Value {
    let [old, new] = [old, new].map(|file| &file.identities);
    let added = Vec::from_iter(new.keys().filter(|name| !old.contains_key(*name)));
    let (changed, removed): (Vec<_>, Vec<_>) =
        old.keys().filter(|it| new.get(*it) != old.get(*it)).partition(|it| new.contains_key(*it));
    let both = |name: &&String| {
        let [old, new] = [old, new].map(|all| all.get(*name).map(rights));
        ((*name).clone(), json!({ "old": old, "new": new }))
    };
    let rights = Map::from_iter(added.iter().chain(&changed).chain(&removed).map(both));
    json!({
        "digest": digest, "added": added, "changed": changed, "removed": removed, "rights": rights,
    })
}

/// An identity without the hashes of its keys, which are secret.
fn rights(entry: &Entry) -> Value {
    let Entry { role, symbols, tables, expires, unix_users, certificate, keys: _ } = entry;
    let key_ids = Vec::from_iter(entry.valid_keys().map(|key| key.id().to_string()));
    json!({
        "role": role, "symbols": symbols, "tables": tables, "expires": expires,
        "unix_users": unix_users, "certificate": certificate, "key_ids": key_ids,
    })
}

/// The new certificate of the node.
pub(in crate::access) fn of_certificate(facts: &Facts) -> Value {
    let expires = Timestamp::from_second(facts.ends_s).ok().map(|at| at.to_string());
    json!({ "subject": facts.subject, "serial": facts.serial, "expires": expires })
}

/// The outcome of a job, if an entry of the control log has ended one.
pub(super) fn of_event(index: u64, event: &Event, placement: &Placement) -> Option<Value> {
    let mut line = match event {
        Event::JobEnded(id, _, ending, failed) => {
            let outcome = match ending {
                Ending::Cancelled => "cancelled",
                Ending::Done if *failed > 0 => "failed",
                Ending::Done => "done",
            };
            json!({ "kind": "moves", "job": id, "outcome": outcome })
        }
        Event::SnapshotComplete(name, ticks) => {
            json!({ "kind": "snapshot", "name": name, "outcome": "done", "ticks": ticks })
        }
        Event::SnapshotAborted(name, _) => {
            json!({ "kind": "snapshot", "name": name, "outcome": "failed" })
        }
        Event::Deploy(_, _, Stage::Rolling { .. }) => return None,
        Event::Deploy(plugin, module, stage) => {
            let outcome = if *stage == Stage::Done { "done" } else { "failed" };
            let sha256 = module.map(|module| module.to_string());
            json!({ "kind": "deploy", "name": plugin, "sha256": sha256, "outcome": outcome })
        }
        _ => return None,
    };
    line["index"] = json!(index);
    line["text"] = json!(event.describe(placement));
    Some(line)
}
