//! Which address of a peer is called, and which addresses other peers get.

use super::*;

fn log() -> Logged {
    BTreeMap::from([(1, "old-1".into()), (2, "old-2".into()), (3, "old-3".into())])
}

#[test]
fn failed_address_is_replaced_by_other() {
    let mut places = Places::default();
    assert_eq!(places.of(1, "old"), "old");
    places.call_failed(1, "old");
    assert_eq!(places.of(1, "old"), "old", "there is no other address");
    places.report(1, "new", "old");
    assert_eq!(places.of(1, "old"), "new");
    // Two calls fail, and the same address is reported again.
    for _ in 0..2 {
        places.call_failed(1, "new");
        places.report(1, "new", "old");
        assert_eq!(places.of(1, "old"), "old");
    }
    places.call_failed(1, "old");
    assert_eq!(places.of(1, "old"), "new");
    places.call_failed(1, "new");
    places.report(1, "newer", "old");
    assert_eq!(places.of(1, "old"), "newer", "a new address is used at once");
}

#[test]
fn newest_address_is_used() {
    let mut places = Places::default();
    places.report(1, "new", "old");
    assert_eq!(places.of(1, "newest"), "newest");
    assert_eq!(places.all_but(2, &BTreeMap::from([(1, "newest".into())])), ["newest"]);
    places.report(1, "new", "newest");
    assert_eq!(places.of(1, "newest"), "new");
}

#[test]
fn each_request_returns_next_address() {
    let mut places = Places::default();
    assert_eq!(places.next_for(1, &log()), None, "it has reported no address");
    places.report(1, "new-1", "old-1");
    places.report(2, "new-2", "old-2");
    // The log does not have this peer yet.
    places.report(4, "new-4", "");
    let mut sent = |count| (0..count).filter_map(|_| places.next_for(1, &log())).collect();
    let all: Vec<_> = sent(4);
    assert_eq!(all, ["new-2", "new-4", "old-2", "old-3"]);
    let again: Vec<_> = sent(2);
    assert_eq!(again, ["new-2", "new-4"], "from the beginning");
    let mut alone = Places::default();
    alone.report(1, "new-1", "");
    assert_eq!(alone.next_for(1, &BTreeMap::new()), None);
}

#[test]
fn number_of_addresses_is_limited() {
    let mut places = Places::default();
    places.report(1, "", "old");
    places.report(1, &"x".repeat(ADDRESS_BYTES_MAX + 1), "old");
    assert!(places.0.is_empty());
    (0..LOG_PEERS_MAX as u64 + 5).for_each(|id| places.report(id, "x", "old"));
    assert_eq!(places.0.len(), LOG_PEERS_MAX);
    places.report(3, "y", "old");
    assert_eq!(places.of(3, "old"), "y", "a known peer may move");
}
