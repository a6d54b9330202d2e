//! Runs `zepto_fuzz::parquet` with libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| zepto_fuzz::parquet::run(input));
