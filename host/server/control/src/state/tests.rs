//! The replicated state: what readers see while entries are applied.

use super::*;
use crate::testing::{
    LONG, activate, block_on, bootstrap, feed_position, first_entries, intern, join, no_events,
};
use core::task::Poll;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use zepto_cluster::topology::{Command, Refused};
use zepto_core::version::Version;

fn bytes(command: &Command) -> Vec<u8> {
    entry::encode(command).unwrap()
}

fn apply_all(applier: &mut Applier, commands: &[Command]) {
    for command in commands {
        let next = applier.state().index() + 1;
        applier.apply_entry(next, &bytes(command)).unwrap();
    }
}

#[test]
fn view_changes_only_with_placement() {
    let (state, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    let view = state.view();
    assert_eq!(view.index(), 3);

    let keep = Command::KeepFeedPosition { position: feed_position(1) };
    apply_all(&mut applier, &[intern("A"), keep, bootstrap()]);
    assert!(Arc::ptr_eq(&state.view(), &view), "names, feeds and refused entries do not change it");
    assert_eq!((state.index(), state.symbols_len()), (6, 1));

    apply_all(&mut applier, &[join("b", 1)]);
    assert_eq!(state.view().index(), 7);
}

/// Members apply the same entries in different batches, and a client follows two of them.
#[test]
fn view_is_the_same_after_any_batch() {
    let commands = [join("b", 1), intern("A"), bootstrap()];
    let (single, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    apply_all(&mut applier, &commands);

    let (batched, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    for (index, command) in (4..).zip(&commands) {
        applier.step(index, &bytes(command)).unwrap();
    }
    applier.publish();
    assert_eq!((batched.view().index(), batched.index()), (4, 6));
    assert_eq!(batched.view().placement(), single.view().placement());
}

/// The leader would end a new job at once, because the earlier view has nothing to do for it.
#[test]
fn view_and_topology_are_read_at_one_entry() {
    let (state, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    let members = |topology: &Topology| topology.placement.members.clone();
    applier.step(4, &bytes(&join("b", 1))).unwrap();
    let (view, applied) = state.with_view(members);
    assert_eq!((state.view().index(), &view.placement().members), (3, &applied));
    applier.publish();
    apply_all(&mut applier, &[intern("A")]);
    assert!(Arc::ptr_eq(&state.with_view(members).0, &state.view()), "no second one is compiled");
}

#[test]
fn symbols_have_names_and_ids() {
    let (state, mut applier) = State::new(no_events());
    apply_all(&mut applier, &[bootstrap(), intern("A"), intern("B")]);
    assert_eq!((state.symbol_id("A"), state.symbol_id("B")), (Some(0), Some(1)));
    assert_eq!((state.symbol_id("C"), state.symbol_name(2)), (None, None));
    assert_eq!(state.symbol_name(1).as_deref(), Some("B"));
}

#[test]
fn entry_out_of_order_is_refused() {
    let (state, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    let before = state.position();
    for index in [0, 1, 3, 5, u64::MAX] {
        let error = applier.apply_entry(index, &bytes(&intern("A"))).unwrap_err();
        assert_eq!(error, ApplyError::Gap { expected: 4, index });
    }
    let newest = entry::byte_of(Version::NEWEST);
    let error = applier.apply_entry(4, &[newest + 1]).unwrap_err();
    let unknown = DecodeError::Version(newest + 1, newest);
    assert_eq!(error, ApplyError::Entry { index: 4, error: unknown });
    assert_eq!(state.position(), before);
    applier.apply_entry(4, &bytes(&intern("A"))).unwrap();
}

#[test]
fn refused_entry_changes_index_and_hash() {
    let (state, mut applier) = State::new(no_events());
    let refused = applier.apply_entry(1, &bytes(&intern("A"))).unwrap();
    assert_eq!(refused, Applied::Refused(Refused::NotBootstrapped));
    assert_eq!(state.index(), 1);
    assert_ne!(state.hash(), 0);
}

#[test]
fn events_arrive_in_order_without_locks() {
    let sent = Arc::new(Mutex::new(Vec::new()));
    let later = Arc::new(Mutex::new(None::<Arc<State>>));
    let sink_sent = Arc::clone(&sent);
    let sink_state = Arc::clone(&later);
    let (state, mut applier) = State::new(Box::new(move |index, events, _| {
        let state = sink_state.lock().unwrap().clone().unwrap();
        // The lock of the topology is free.
        assert!(state.topology.try_write().is_ok());
        assert!(state.index() >= index, "the state shows the entry already");
        sink_sent.lock().unwrap().push((index, events));
    }));
    *later.lock().unwrap() = Some(Arc::clone(&state));
    apply_all(&mut applier, &first_entries());
    apply_all(&mut applier, &[intern("A"), intern("A"), activate(9, 9)]);
    let indices: Vec<u64> = sent.lock().unwrap().iter().map(|(index, _)| *index).collect();
    assert_eq!(indices, [1, 2, 3, 4], "an entry without effect sends no event");
    assert_eq!(sent.lock().unwrap()[3].1, [Event::Interned { first: 0, count: 1 }]);
}

#[test]
fn waiting_for_index_shows_its_changes() {
    let (state, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    block_on(async {
        let seen = Arc::new(AtomicBool::new(false));
        let waiting = async {
            let position = state.wait_for(5, LONG).await.unwrap();
            assert!(position.index >= 5);
            assert_eq!((state.view().index(), state.symbols_len()), (4, 1));
            seen.store(true, Ordering::Relaxed);
        };
        let writing = async {
            apply_all(&mut applier, &[join("b", 1)]);
            tokio::task::yield_now().await;
            assert!(!seen.load(Ordering::Relaxed));
            apply_all(&mut applier, &[intern("A")]);
        };
        tokio::join!(waiting, writing);
    });
}

#[test]
fn waiting_ends_at_deadline_and_shutdown() {
    let (state, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    block_on(async {
        let late = state.wait_for(4, Duration::ZERO).await;
        assert_eq!(late, Err(WaitError::Deadline { wanted: 4, applied: 3 }));
        drop(applier);
        let ended = state.wait_for(4, LONG).await;
        assert_eq!(ended, Err(WaitError::Ended { wanted: 4, applied: 3 }));
        assert_eq!(state.wait_for(3, LONG).await.map(|p| p.index), Ok(3), "it stays applied");
    });
}

#[test]
fn waiting_for_ended_log_yields() {
    let (state, applier) = State::new(no_events());
    drop(applier);
    block_on(async {
        let mut waiting = core::pin::pin!(state.wait_for(1, LONG));
        let polled = core::future::poll_fn(|context| Poll::Ready(waiting.as_mut().poll(context)));
        assert!(polled.await.is_pending(), "it could never be aborted");
        waiting.await.unwrap_err();
    });
}

#[test]
fn internal_entry_changes_only_position() {
    let (state, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    let view = state.view();
    let hash = state.hash();
    assert_eq!(applier.pass(5), Err(ApplyError::Gap { expected: 4, index: 5 }));
    applier.pass(4).unwrap();
    applier.publish();
    assert_eq!(state.index(), 4);
    assert_ne!(state.hash(), hash);
    assert!(Arc::ptr_eq(&state.view(), &view));
    applier.apply_entry(5, &bytes(&intern("A"))).unwrap();
}

/// An older topology is refused.
#[test]
fn restored_topology_replaces_entries() {
    let sent = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&sent);
    let (ahead, mut applier) = State::new(no_events());
    apply_all(&mut applier, &first_entries());
    apply_all(&mut applier, &[intern("A")]);
    let topology = ahead.with_topology(Clone::clone);

    let (state, mut behind) =
        State::new(Box::new(move |index, _, _| sink.lock().unwrap().push(index)));
    apply_all(&mut behind, &[bootstrap()]);
    let older = state.with_topology(Clone::clone);
    behind.restore(topology).unwrap();
    assert_eq!(state.position(), ahead.position());
    assert_eq!((state.symbols_len(), state.view().index()), (1, 4));
    assert_eq!(behind.restore(older), Err(ApplyError::Backwards { applied: 4, index: 1 }));
    assert_eq!(state.index(), 4);
    apply_all(&mut behind, &[intern("B")]);
    assert_eq!(*sent.lock().unwrap(), [1, 5], "replaced entries send no events");
}
