//! Runs `zepto_fuzz::subscriber` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::subscriber::run(input));
