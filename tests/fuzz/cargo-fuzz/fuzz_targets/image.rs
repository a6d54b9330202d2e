//! Runs `zepto_fuzz::image` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::image::run(input));
