//! Runs `zepto_fuzz::rows` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::rows::run(input));
