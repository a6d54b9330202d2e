//! Runs `zepto_fuzz::itch` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::itch::run(input));
