//! Runs `zepto_fuzz::access` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::access::run(input));
