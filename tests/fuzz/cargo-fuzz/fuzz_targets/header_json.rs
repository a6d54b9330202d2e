//! Runs `zepto_fuzz::header_json` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::header_json::run(input));
