//! Runs every target on hostile inputs, and limits the memory that an input may allocate.
//!
//! Each target has one test, with its regressions, its seeds and thousands of mutations, which are
//! always the same. Only one test runs at a time, because allocations are counted for the process.

use std::alloc::System;
use std::fs;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use zepto_fuzz::{TARGETS, Target, runner};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const EXECUTIONS: u64 = 30_000;
/// An execution of these targets takes up to a hundred times as long as those of the others.
const SLOW: [&str; 4] = ["itch", "journal", "json", "parquet"];
const SLOW_EXECUTIONS: u64 = 3_000;
/// Bytes that the test harness, or the text of a panic, may allocate at the same time.
const ELSEWHERE_BYTES: usize = 256 << 10;

static EXCLUSIVE: Mutex<()> = Mutex::new(());

/// Runs a target on an input and checks how much memory it allocates.
fn run_within_bounds(target: &Target, input: &[u8]) {
    let region = Region::new(ALLOCATOR);
    (target.run)(input);
    let allocated = region.change().bytes_allocated;
    let allowed = target.bytes_allowed(input.len()) + ELSEWHERE_BYTES;
    let bytes = input.len();
    assert!(allocated <= allowed, "{allocated} bytes for an input of {bytes}, {allowed} allowed");
}

/// Inputs that failed once and must not fail again.
fn regressions(target: &Target) -> Vec<Vec<u8>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions").join(target.name);
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths.iter().map(|path| fs::read(path).expect("a file")).collect()
}

#[track_caller]
fn check(name: &str) {
    let _guard = EXCLUSIVE.lock().unwrap_or_else(PoisonError::into_inner);
    let target = TARGETS.iter().find(|target| target.name == name).expect("a target");
    for input in regressions(target) {
        run_within_bounds(target, &input);
    }
    let executions = if SLOW.contains(&name) { SLOW_EXECUTIONS } else { EXECUTIONS };
    let result =
        runner::run_target(target, 1, executions, |input, _| run_within_bounds(target, input));
    if let Err(failed) = result {
        let runner::Failed { execution, input } = failed;
        panic!("{name}: execution {execution} failed, its input is {input:02x?}");
    }
}

macro_rules! targets {
    ($(fn $test:ident() = $name:literal;)*) => {
        $(
            #[test]
            fn $test() {
                check($name);
            }
        )*

        #[test]
        fn every_target_has_test() {
            let names: Vec<&str> = TARGETS.iter().map(|target| target.name).collect();
            assert_eq!(names, [$($name),*]);
        }
    };
}

targets! {
    fn arbitrary_chunk_decodes_or_fails() = "chunk";
    fn arbitrary_access_file_parses_or_fails() = "access";
    fn arbitrary_config_parses_or_fails() = "config";
    fn arbitrary_credentials_stay_in_their_profile() = "credentials";
    fn arbitrary_csv_lines_are_counted() = "csv";
    fn arbitrary_dbn_records_are_counted() = "dbn";
    fn arbitrary_log_entry_breaks_no_rule() = "entry";
    fn arbitrary_page_fits_its_request_or_fails() = "fetch";
    fn arbitrary_frames_decode_or_fail() = "frame";
    fn arbitrary_grant_parses_or_fails() = "grant";
    fn json_helpers_agree_with_serde_json() = "header_json";
    fn arbitrary_heartbeat_decodes_or_fails() = "heartbeat";
    fn arbitrary_hello_decodes_or_fails() = "hello";
    fn arbitrary_image_continues_or_fails() = "image";
    fn arbitrary_itch_gives_sound_books_or_fails() = "itch";
    fn arbitrary_journal_replays_or_is_damaged() = "journal";
    fn arbitrary_json_lines_are_read_to_their_end() = "json";
    fn arbitrary_lane_payload_breaks_no_rule() = "lane";
    fn arbitrary_line_protocol_is_read_to_its_end() = "line_protocol";
    fn mailbox_receiver_survives_hostile_sender() = "mailbox_receiver";
    fn mailbox_sender_survives_hostile_receiver() = "mailbox_sender";
    fn arbitrary_message_decodes_or_fails() = "message";
    fn arbitrary_parquet_gives_rows_or_fails() = "parquet";
    fn arbitrary_plugin_file_loads_or_fails() = "plugin_file";
    fn arbitrary_plugin_message_reads_or_fails() = "plugin_message";
    fn arbitrary_position_parses_or_fails() = "position";
    fn arbitrary_step_terms_or_page_break_no_rule() = "reading";
    fn arbitrary_file_gives_whole_rows_or_fails() = "rows";
    fn arbitrary_slot_decodes_or_fails() = "slot";
    fn subscriber_survives_any_slots() = "subscriber";
    fn arbitrary_ucx_message_breaks_no_rule() = "ucx_message";
    fn arbitrary_ucx_address_decodes_or_fails() = "ucx_address";
}

#[test]
fn every_target_accepts_its_seeds() {
    let _guard = EXCLUSIVE.lock().unwrap_or_else(PoisonError::into_inner);
    for target in TARGETS {
        let seeds = (target.seeds)();
        assert!(!seeds.is_empty(), "{}", target.name);
        seeds.iter().for_each(|seed| (target.run)(seed));
    }
}
