//! Runs `zepto_fuzz::json` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::json::run(input));
