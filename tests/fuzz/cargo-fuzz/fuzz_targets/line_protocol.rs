//! Runs `zepto_fuzz::line_protocol` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::line_protocol::run(input));
