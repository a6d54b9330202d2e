//! Cuts and damages a folder, and takes it from a runner.

use super::*;
use crate::names::Symbol;
use zepto_core::Tick;

/// What format 1 has written for [`state`]. Every later release reads it.
const FORMAT_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/folder/state-1.bin");

fn state() -> State {
    let tick = |price| Tick { symbol: 4, table: 3, price, user: [5, 6], ..Tick::default() };
    let definition = Definition {
        name: "bars".into(),
        module_sha256: [7; 32],
        config: "{}".into(),
        words: vec!["E*".into()],
        table: 3,
        kinds: KindSet::TRADES,
        is_sorted: true,
    };
    let start = Start {
        definition,
        symbols: Symbols::Prefix("E".into()),
        input_fields: "a:2,b:float".parse().unwrap(),
        into: 255,
        from_ns: Some(8),
        is_rebuild: true,
        session: 9,
        has_name: true,
    };
    let mut saved = Saved::default();
    (saved.progress.position, saved.held, saved.code) = (10, vec![tick(-1)], vec![1, 2, 3]);
    let entry = |ticks| Entry {
        subscriber: "zepto1".into(),
        symbols: vec![Symbol { id: 4, name: "ES".into(), index: None }],
        release_ns: Some(11),
        is_in_order: true,
        reached_ns: 12,
        ticks,
    };
    State { start, saved, entries: vec![entry(vec![tick(1), tick(2)]), entry(Vec::new())] }
}

/// Writes [`state`], and returns where the checkpoint and each entry end.
fn write(folder: &Folder) -> (Log, Vec<usize>) {
    let State { start, saved, entries } = state();
    let mut log = folder.checkpoint(&start, &saved).unwrap();
    let mut ends = vec![log.checkpoint_bytes as usize];
    for entry in &entries {
        folder.append(&mut log, entry).unwrap();
        ends.push((log.checkpoint_bytes + log.bytes) as usize);
    }
    (log, ends)
}

#[test]
fn torn_log_ends_at_its_last_whole_entry_and_damage_is_never_read() {
    let top = tempfile::tempdir().unwrap();
    let folder = Folder::take(top.path()).unwrap();
    let (_, ends) = write(&folder);
    let bytes = fs::read(folder.run.join(STATE)).unwrap();
    if std::env::var_os("ZEPTO_WRITE_GOLDEN").is_some() {
        fs::write(FORMAT_1, &bytes).unwrap();
    }
    assert_eq!(State::parse(&fs::read(FORMAT_1).unwrap()).unwrap(), state());
    assert_eq!(state().end(), 13);
    let entries = |bytes: &[u8]| State::parse(bytes).ok().map(|it| it.entries);
    for at in 0..bytes.len() {
        let whole =
            ends.iter().rposition(|end| *end <= at).map(|it| state().entries[..it].to_vec());
        assert_eq!(entries(&bytes[..at]), whole, "cut at {at}");
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        assert!([None, whole].contains(&entries(&damaged)), "damaged at {at}");
    }
    let mut damaged = bytes;
    damaged[ends[1] - 1] ^= 1;
    assert_eq!(entries(&damaged), None, "a whole entry follows");
}

#[test]
fn earlier_runner_changes_nothing_once_the_folder_is_taken() {
    let top = tempfile::tempdir().unwrap();
    let first = Folder::take(&top.path().join("new")).unwrap();
    let (mut log, _) = write(&first);
    let second = Folder::take(&top.path().join("new")).unwrap();
    let State { start, saved, entries } = second.state().unwrap().unwrap();
    assert_eq!(entries, state().entries);
    second.checkpoint(&start, &saved).unwrap();
    assert!(matches!(first.append(&mut log, &entries[0]), Err(FolderError::Taken)));
    assert!(matches!(first.checkpoint(&start, &Saved::default()), Err(FolderError::Taken)));
    assert!(matches!(first.state(), Err(FolderError::Taken)));
    assert_eq!(second.state().unwrap(), Some(State { start, saved, entries: Vec::new() }));
}
