//! Runs `zepto_fuzz::reading` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::reading::run(input));
