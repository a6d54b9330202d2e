//! Runs `zepto_fuzz::position` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::position::run(input));
