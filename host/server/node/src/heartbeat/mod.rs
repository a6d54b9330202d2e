//! Heartbeats: the thread that sends and receives them, its addresses, and its counters.

pub mod detector;
pub mod opinions;
mod recorded;
mod resolve;
pub mod tally;

use crate::context::{Joined, Local};
use crate::start_error::StartError;
use crate::tasks::Tasks;
use detector::{Addresses, FailureDetector, Setup};
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tally::HeartbeatTally;
use tokio::sync::mpsc;
use zepto_cluster::detect::{Profile, Transition};
use zepto_control::ControlLog;
use zepto_core::limits::MEMBERS_MAX;
use zepto_rpc::HeartbeatKeys;

/// Starts the failure detector. Returns the changes of its opinions.
pub(crate) fn start(
    socket: UdpSocket,
    profile: Profile,
    local: &Local,
    joined: &Joined,
    tally: &Arc<HeartbeatTally>,
    tasks: &mut Tasks,
) -> Result<mpsc::Receiver<Transition>, StartError> {
    let (transitions, changes) = mpsc::channel(MEMBERS_MAX * 2);
    let addresses = Addresses::default();
    let wakeup = tasks.wakeup()?;
    let is_v4 = socket.local_addr().is_ok_and(|address| address.is_ipv4());
    let detector = FailureDetector::new(Setup {
        socket,
        me: joined.node,
        incarnation: local.incarnation,
        profile,
        state: Arc::clone(joined.log.state()),
        addresses: Arc::clone(&addresses),
        opinions: joined.opinions.clone(),
        heartbeats: Arc::clone(tally),
        transitions,
        shards: joined.shards.clone(),
        wakeup: Arc::clone(&wakeup),
        failure: tasks.failure(),
        keys: local.secret.clone().map(|secret| HeartbeatKeys::new(secret, joined.cluster)),
        recordings: recorded::Recordings::new(local.peers.clone(), Arc::clone(&local.env)),
        env: Arc::clone(&local.env),
    });
    let mut detector = detector.map_err(|error| StartError::system("heartbeats", error))?;
    let failure = tasks.failure();
    tasks.thread("zepto-detector", move |stop| {
        while !stop.load(Ordering::Acquire) {
            detector.do_work();
            if let Err(error) = detector.wait() {
                failure.end_node(format!("cannot wait for heartbeats: {error}; start it again"));
            }
        }
    })?;
    tasks.spawn(resolve::resolve(joined.node, joined.log.clone(), addresses, is_v4, wakeup));
    Ok(changes)
}
