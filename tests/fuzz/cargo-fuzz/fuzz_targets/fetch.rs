//! Runs `zepto_fuzz::fetch` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::fetch::run(input));
