//! Runs `zepto_fuzz::journal` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::journal::run(input));
