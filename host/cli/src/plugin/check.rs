//! `zepto-host plugin check`: checks whether a file is a valid plugin, and what it needs.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use serde_json::{Value, json};
use zepto_client::real::Real;
use zepto_plugin::config::Limits;
use zepto_plugin::context::Setting;
use zepto_plugin::error::LoadError;
use zepto_plugin::file::{PluginFile, Target};
use zepto_plugin::grant::Grants;
use zepto_plugin::loader::Loader;
use zepto_plugin::verdict::{capability_names, kind_names};
use zepto_plugin::wasm::is_closed;
use zepto_plugin::{direct, stock};

use super::flags::LimitChanges;
use super::ticking::Ticking;
use zepto_console::failure::Failure;
use zepto_console::format;

const RANDOM_NOTE: &str = "; without the grant random, random_get gives only one seed";

/// Check whether a file is a valid plugin, and show what it asks for
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
Examples:
  zepto-host plugin check k8s.wasm
  zepto-host plugin check ./mine.so --json | jq -e .ok

A Wasm module is compiled, and runs in the sandbox without any grant to return its descriptor. No
code of a native plugin runs. Exit code 0 means that a node, a feed or `transform run` would load
the plugin if everything that it needs is granted; 1 that it would not.")]
pub struct CheckArgs {
    /// The plugin, .wasm or .so
    pub file: PathBuf,
    /// Limits of the plugin [default: mem=8MiB,event=50ms,msg=4MiB,nodes=10000; of a decoder
    /// or a transform, mem=1GiB,event=10s,msg=64MiB]
    #[arg(long, value_name = "LIMITS", default_value = "", hide_default_value = true)]
    pub limit: LimitChanges,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

/// Runs the command.
///
/// # Errors
/// A node would not load the plugin.
pub async fn check(args: CheckArgs) -> Result<(), Failure> {
    let found = examine(&args.file, args.limit).await?;
    match (found, args.json) {
        (Ok(facts), true) => format::print(&format!("{facts}\n")),
        (Ok(facts), false) => format::print(&text(&facts)),
        (Err(error), is_json) => {
            if is_json {
                let object = json!({
                    "file": args.file.display().to_string(),
                    "ok": false,
                    "error": error.to_string(),
                });
                format::print(&format!("{object}\n"))?;
            }
            Err(Failure::Failed(format!("plugin check {}: {error}", args.file.display())))
        }
    }
}

/// The facts about a plugin, or why it cannot be loaded. The outer error is of this machine.
async fn examine(path: &Path, limits: LimitChanges) -> Result<Result<Value, LoadError>, Failure> {
    let failed = |error: String| Failure::failed("plugin check", error);
    let directory = tempfile::tempdir().map_err(|error| failed(error.to_string()))?;
    let loader = Loader::new(directory.path(), false, true);
    let ticking = Ticking::start(Arc::new(loader.map_err(|error| failed(error.to_string()))?));
    let (loader, path) = (Arc::clone(&ticking.loader), path.to_owned());
    let examined = tokio::task::spawn_blocking(move || facts(&loader, &path, &limits));
    examined.await.map_err(|error| failed(error.to_string()))
}

fn facts(loader: &Loader, path: &Path, limits: &LimitChanges) -> Result<Value, LoadError> {
    let file = stock::open(path)?;
    let setting = Setting {
        name: PluginFile::stem(path),
        node_id: "check".into(),
        grants: Arc::new(Grants::default()),
        limits: limits.applied_to(Limits::default()),
        env: Arc::new(Real::new()),
        waker: Arc::new(|| {}),
        partitions: Default::default(),
    };
    let outside_nodes = || {
        let setting = direct::setting(&file, limits.applied_to(direct::LIMITS));
        loader.examine(&file, &setting).ok().filter(|(info, _)| info.kinds & !direct::KINDS == 0)
    };
    let (info, scan) = loader.examine(&file, &setting).or_else(|it| outside_nodes().ok_or(it))?;
    let scan = scan.unwrap_or_default();
    let (closed, wasi): (Vec<_>, Vec<_>) = scan.wasi.iter().partition(|name| is_closed(name));
    Ok(json!({
        "file": path.display().to_string(),
        "ok": true,
        "name": info.name,
        "version": info.version,
        "vendor": info.vendor,
        "target": file.target.text(),
        "stock": stock::which(file.sha256).is_some(),
        "bytes": file.bytes.len(),
        "sha256": file.sha256.to_string(),
        "kinds": kind_names(info.kinds),
        "abi": format!("{}.{}", info.abi_major, info.abi_minor),
        "min_host": format!("{}.{}", info.abi_major, info.min_host_minor),
        "needs": capability_names(info.caps),
        "uses": capability_names(info.optional_caps),
        "imports": scan.imports,
        "unknown_imports": scan.unknown,
        "wasi": wasi,
        "wasi_closed": closed,
        "warnings": Vec::from_iter(scan.warning()),
        "memory_bytes": (file.target == Target::Wasm).then_some(scan.memory_bytes),
        "state_version": info.state_version,
        "min_state_version": info.min_state_version,
    }))
}

fn text(facts: &Value) -> String {
    let one = |key: &str| facts[key].as_str().unwrap_or_default().to_owned();
    let list = |key: &str| {
        let items = facts[key].as_array().map(Vec::as_slice).unwrap_or_default();
        let names: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
        if names.is_empty() { "nothing".to_owned() } else { names.join(", ") }
    };
    let number = |key: &str| facts[key].as_u64();
    let stock = if facts["stock"] == true { ", comes with zepto" } else { "" };
    let memory = number("memory_bytes").map_or_else(
        || "native code: no limit".to_owned(),
        |bytes| format!("starts with {}", format::bytes(bytes)),
    );
    let line = |title: &str, key: &str, note: &str| match list(key).as_str() {
        "nothing" => String::new(),
        names => format!("{title:10}{names}{note}\n"),
    };
    let random = if list("wasi").contains("random_get") { RANDOM_NOTE } else { "" };
    let more = [
        line("unknown", "unknown_imports", ": calls return ZP_E_UNSUPPORTED"),
        line("WASI", "wasi", random),
        line("closed", "wasi_closed", ": calls return an error"),
        line("warning", "warnings", ""),
    ]
    .concat();
    let imports = match facts["target"].as_str() {
        Some("wasm") => format!("imports   {}\n", list("imports")),
        _ => String::new(),
    };
    format!(
        "file      {}, {}, {}{stock}\n\
         sha256    {}\n\
         plugin    {} {} by {}\n\
         kinds     {}\n\
         ABI       {}, needs a host with {} or newer: fits\n\
         needs     {}\n\
         uses      {}\n\
         {imports}{more}\
         memory    {memory}\n\
         verdict   would be loaded{}\n",
        one("file"),
        one("target"),
        format::bytes(number("bytes").unwrap_or_default()),
        one("sha256"),
        one("name"),
        one("version"),
        one("vendor"),
        list("kinds"),
        one("abi"),
        one("min_host"),
        list("needs"),
        list("uses"),
        match (facts["needs"].as_array().is_some_and(|needs| !needs.is_empty()), &facts["target"]) {
            (true, _) => ", if what it needs is granted",
            (false, target) if target == "native" => " with --allow-native",
            _ => "",
        },
    )
}
