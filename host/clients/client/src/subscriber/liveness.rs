//! Tells subscribers of members that hang, and of a cluster that is no longer theirs.
//!
//! The lane from a hung owner looks like that of a quiet market, and without a majority no failover
//! ends it. So while a client has subscribers, one task asks all members for a sign of life.

use crate::ClientError;
use crate::client::Inner;
use crate::message::Response;
use crate::task::{Task, spawn};
use core::time::Duration;
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use tokio::sync::watch;
use zepto_cluster::topology::Member;
use zepto_core::lock::Lock;
use zepto_core::{Incarnation, NodeId};

const ASK_EVERY: Duration = Duration::from_secs(5);
const REPLACED: &str = "another cluster answers at the addresses of all nodes; connect again to \
                        subscribe to its ticks";

/// The result of one round of questions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Findings {
    /// What is wrong with the members that have not answered, in words.
    pub absent: BTreeMap<(NodeId, Incarnation), String>,
    /// Why the client will get no more ticks.
    pub failure: Option<String>,
}

/// The probe of a client, while it has subscribers.
#[derive(Default)]
pub(crate) struct Liveness(Mutex<Weak<Probe>>);

/// Asks the members until it is dropped.
pub(super) struct Probe {
    pub findings: watch::Receiver<Findings>,
    _task: Task,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Contact {
    Answered,
    Silent,
    OtherCluster,
}

impl Probe {
    pub fn of(client: &Arc<Inner>) -> Arc<Self> {
        let mut shared = client.liveness.0.locked();
        shared.upgrade().unwrap_or_else(|| {
            let (sender, findings) = watch::channel(Findings::default());
            let task = spawn(&client.runtime, keep_asking(Arc::clone(client), sender));
            let probe = Arc::new(Self { findings, _task: Task(task) });
            *shared = Arc::downgrade(&probe);
            probe
        })
    }
}

async fn keep_asking(client: Arc<Inner>, findings: watch::Sender<Findings>) {
    loop {
        tokio::time::sleep(ASK_EVERY).await;
        let found = ask_members(&client).await;
        if *findings.borrow() != found {
            findings.send_replace(found);
        }
    }
}

async fn ask_members(client: &Inner) -> Findings {
    let view = client.views.load_full();
    let (running, down): (Vec<_>, Vec<_>) =
        view.placement().members.iter().partition(|it| it.takes_part());
    let contacts = contact_all(client, &running).await;
    let mut absent = BTreeMap::new();
    for (Member { id, incarnation, name, address, .. }, contact) in running.iter().zip(&contacts) {
        let why = match contact {
            Contact::Answered => continue,
            Contact::Silent => format!("node {name:?} does not answer at {address}"),
            Contact::OtherCluster => {
                format!("another cluster answers at {address}, the address of node {name:?}")
            }
        };
        absent.insert((*id, *incarnation), why);
    }
    let mut is_replaced = false;
    if !contacts.contains(&Contact::Answered) {
        // A member that this view has as down may have continued the cluster alone.
        let of_down = contact_all(client, &down).await;
        let deciding = if running.is_empty() { of_down } else { contacts };
        // Another cluster may reuse a single address, so all must agree.
        is_replaced = deciding.iter().all(|it| *it == Contact::OtherCluster);
    }
    let undone = client.forks.check().err().map(|error| error.to_string());
    Findings { absent, failure: undone.or_else(|| is_replaced.then(|| REPLACED.into())) }
}

async fn contact_all(client: &Inner, members: &[&Member]) -> Vec<Contact> {
    join_all(members.iter().map(|member| contact(client, member))).await
}

async fn contact(client: &Inner, member: &Member) -> Contact {
    // The first question may have timed out because this process was paused.
    for _ in 0..2 {
        let cluster = match client.news_at(&member.address, Duration::ZERO).await {
            Err(ClientError::Unreachable(_) | ClientError::Unknown(_)) => continue,
            Ok(Response::SamePlacement { cluster, .. }) => cluster,
            Ok(Response::Placement { placement, .. }) => placement.cluster,
            Ok(Response::Forks(forks)) => forks.cluster,
            _ => return Contact::Answered,
        };
        // A node that has not joined yet names no cluster.
        let is_other = cluster != 0 && client.is_other_cluster(cluster);
        return if is_other { Contact::OtherCluster } else { Contact::Answered };
    }
    Contact::Silent
}
