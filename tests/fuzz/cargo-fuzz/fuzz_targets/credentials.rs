//! Runs `zepto_fuzz::credentials` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::credentials::run(input));
