//! Compiles the JSON helpers of the plugin header, so that undefined behaviour traps.

fn main() {
    println!("cargo::rerun-if-changed=src/header_json.c");
    println!("cargo::rerun-if-changed=../../include/zepto_plugin.h");
    let mut build = cc::Build::new();
    build.file("src/header_json.c").include("../../include");
    build.flag("-fsanitize=undefined").flag("-fsanitize-undefined-trap-on-error");
    if std::env::var_os("CARGO_CFG_FUZZING").is_some() {
        build.flag_if_supported("-fsanitize=fuzzer-no-link");
    }
    build.compile("header_json");
}
