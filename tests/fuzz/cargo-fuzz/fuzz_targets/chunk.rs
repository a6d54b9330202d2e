//! Runs `zepto_fuzz::chunk` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::chunk::run(input));
