//! The files of a new plugin: those of `plugins/templates`, and the header or the SDK.

use super::{Kind, Language};

const HEADER: &str = include_str!("../../../../../include/zepto_plugin.h");
/// Path and text of each file of the SDK's crates.
const SDK: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/sdk.rs"));

macro_rules! template {
    ($($path:literal),+) => {
        include_str!(concat!("../../../../../plugins/templates/", $($path),+))
    };
}

/// The templates of one kind of plugin.
struct Templates {
    about: &'static str,
    config: &'static str,
    c: &'static str,
    cpp: &'static str,
    rust: &'static str,
}

macro_rules! templates {
    ($kind:literal) => {
        Templates {
            about: template!($kind, "/about.md"),
            config: template!($kind, "/config.json"),
            c: template!($kind, "/plugin.c"),
            cpp: template!($kind, "/plugin.cpp"),
            rust: template!($kind, "/lib.rs"),
        }
    };
}

/// Path and text of each file.
pub(super) fn of(name: &str, kind: Kind, language: Language) -> Vec<(String, String)> {
    let of_kind = match kind {
        Kind::Discovery => templates!("discovery"),
        Kind::Strategy => templates!("strategy"),
        Kind::Hook => templates!("hook"),
        Kind::Decoder => templates!("decoder"),
        Kind::Transform => templates!("transform"),
    };
    let (run, sample) = match kind {
        Kind::Decoder => {
            (template!("decoder/run.md"), Some(("sample.txt", template!("decoder/sample.txt"))))
        }
        Kind::Transform => {
            (template!("transform/run.md"), Some(("sample.csv", template!("transform/sample.csv"))))
        }
        _ => (template!("run.md"), None),
    };
    let with_make = |makefile, source| vec![("Makefile", makefile), source];
    let (build, mut own) = match language {
        Language::C => {
            (template!("c/build.md"), with_make(template!("c/Makefile"), ("plugin.c", of_kind.c)))
        }
        Language::Cpp => (
            template!("cpp/build.md"),
            with_make(template!("cpp/Makefile"), ("plugin.cpp", of_kind.cpp)),
        ),
        Language::Rust => (
            template!("rust/build.md"),
            vec![
                ("Cargo.toml", template!("rust/Cargo.toml.in")),
                ("src/lib.rs", of_kind.rust),
                ("zepto/Cargo.toml", template!("rust/sdk.toml.in")),
            ],
        ),
    };
    own.extend([("README.md", template!("README.md.in")), ("config.json", of_kind.config)]);
    own.extend(sample);
    let library = name.replace('-', "_");
    let (wasm, native, carried) = match language {
        Language::C | Language::Cpp => (
            format!("{name}.wasm"),
            format!("{name}.so"),
            vec![("zepto_plugin.h".to_owned(), HEADER.to_owned())],
        ),
        Language::Rust => (
            format!("target/wasm32-unknown-unknown/release/{library}.wasm"),
            format!("target/release/lib{library}.so"),
            SDK.iter().map(|(path, text)| (format!("zepto/{path}"), (*text).to_owned())).collect(),
        ),
    };
    // @ABOUT@, @BUILD@ and @RUN@ come first, because their texts contain other placeholders.
    let words = [
        ("@ABOUT@", of_kind.about),
        ("@BUILD@", build),
        ("@RUN@", run),
        ("@NAME@", name),
        ("@WASM@", &wasm),
        ("@NATIVE@", &native),
        ("@VERSION@", env!("CARGO_PKG_VERSION")),
    ];
    let fill = |text: &str| words.iter().fold(text.to_owned(), |text, (a, b)| text.replace(a, b));
    own.into_iter().map(|(path, text)| (path.to_owned(), fill(text))).chain(carried).collect()
}
