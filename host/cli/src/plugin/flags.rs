//! The plugin flags of a node. Each flag names its plugin, so their order does not matter.

use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::Args;
use thiserror::Error;
use zepto_core::limits::PLUGIN_CONFIG_BYTES_MAX;
use zepto_plugin::config::{Limits, PluginConfig, SettingError, named};

use super::Cause;
use zepto_console::failure::Failure;

/// The plugins of a node, their configuration and their grants.
#[derive(Args, Clone, Debug, Default)]
pub struct PluginFlags {
    /// Policy plugin, .wasm or .so; may be repeated. k8s.wasm, dns.wasm, gossip.wasm, static.wasm,
    /// migrate-load.wasm, migrate-family.wasm, migrate-steady.wasm, s3.wasm and snapshot-veto.wasm
    /// come with zepto and need no file
    #[arg(long = "plugin", value_name = "[NAME=]FILE")]
    plugins: Vec<String>,
    /// Configuration of a plugin, in JSON
    #[arg(long = "plugin-config", value_name = "NAME=JSON|@FILE")]
    configs: Vec<String>,
    /// Expected SHA-256 of a plugin file
    #[arg(long = "plugin-sha256", value_name = "NAME=HEX")]
    hashes: Vec<String>,
    /// What a plugin may do: random, metric, kv[=SIZE], 'http=GET https://HOST:443/PATH*;ca=FILE',
    /// secret=NAME=file:PATH@https://HOST:443, sigv4=REGION/SERVICE=file:PATH@https://HOST:443,
    /// files, dns=NAMES, 'udp=bind ADDR peers NETWORKS'
    #[arg(long = "grant", value_name = "NAME:GRANT")]
    grants: Vec<String>,
    /// Limits of a plugin [default: mem=8MiB,event=50ms,msg=4MiB,nodes=10000]
    #[arg(long = "limit", value_name = "NAME:LIMITS")]
    limits: Vec<String>,
    /// What to do when a plugin fails [default: max=5/10m;backoff=1s..60s;then=keep-last, or
    /// then=abort]
    #[arg(long = "on-failure", value_name = "NAME=POLICY")]
    policies: Vec<String>,
    /// Allow `plugin deploy` to replace this plugin; may be repeated
    #[arg(long = "allow-deploy", value_name = "NAME")]
    deploys: Vec<String>,
    /// Allow native plugins; they are trusted code
    #[arg(long)]
    pub allow_native: bool,
    /// Number of nodes, including this one, that discovery must report before a new cluster is
    /// founded [default: 1, once discovery has settled]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub expect: Option<u16>,
}

/// Why the value of a plugin flag cannot be used.
#[derive(Debug, Error)]
pub(super) enum FlagError {
    #[error("write NAME{separator}... with the name of the plugin")]
    Unnamed { separator: char },
    #[error("there is no plugin; give --plugin")]
    NoPlugins,
    #[error("there is no plugin {name:?}; known plugins: {known}")]
    UnknownPlugin { name: String, known: String },
    #[error("{}: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{}: {bytes} bytes, at most {PLUGIN_CONFIG_BYTES_MAX}", path.display())]
    TooLarge { path: PathBuf, bytes: u64 },
    #[error(transparent)]
    NotJson(#[from] serde_json::Error),
    #[error("--config is not JSON: {0}; a file is named as @FILE")]
    ConfigNotJson(#[source] serde_json::Error),
    #[error(transparent)]
    Malformed(Cause),
}

impl PluginFlags {
    /// Applies the flags to the plugins of the configuration file.
    ///
    /// # Errors
    /// A flag names an unknown plugin, or has an invalid value.
    pub fn apply(self, plugins: &mut Vec<PluginConfig>) -> Result<(), Failure> {
        for text in &self.plugins {
            let plugin = named(text).map_err(|why| Failure::Usage(why.to_string()))?;
            // The flag replaces the file of a plugin that is already configured.
            match plugins.iter_mut().find(|known| known.called() == plugin.called()) {
                Some(known) => known.file = plugin.file,
                None => plugins.push(plugin),
            }
        }
        for name in &self.deploys {
            let usage = |why| Failure::Usage(format!("--allow-deploy {name}: {why}"));
            find(plugins, name).map_err(usage)?.deploy = true;
        }
        apply_each(plugins, "--plugin-config", '=', &self.configs, |plugin, text| {
            let json = text_or_file(text)?;
            plugin.config = serde_json::from_str(&json)?;
            Ok(())
        })?;
        apply_each(plugins, "--plugin-sha256", '=', &self.hashes, |plugin, text| {
            plugin.sha256 = Some(parse(text)?);
            Ok(())
        })?;
        apply_each(plugins, "--grant", ':', &self.grants, |plugin, text| {
            plugin.grants.push(parse(text)?);
            Ok(())
        })?;
        apply_each(plugins, "--limit", ':', &self.limits, |plugin, text| {
            plugin.limits = parse(text)?;
            Ok(())
        })?;
        apply_each(plugins, "--on-failure", '=', &self.policies, |plugin, text| {
            plugin.on_failure = parse(text)?;
            Ok(())
        })
    }
}

/// Applies the value of each flag to the plugin that it names.
fn apply_each(
    plugins: &mut [PluginConfig],
    flag: &str,
    separator: char,
    texts: &[String],
    act: impl Fn(&mut PluginConfig, &str) -> Result<(), FlagError>,
) -> Result<(), Failure> {
    for text in texts {
        let usage = |why: FlagError| Failure::Usage(format!("{flag} {text}: {why}"));
        let (name, rest) =
            text.split_once(separator).ok_or_else(|| usage(FlagError::Unnamed { separator }))?;
        find(plugins, name).and_then(|plugin| act(plugin, rest)).map_err(usage)?;
    }
    Ok(())
}

fn parse<T: FromStr<Err: Into<Cause>>>(text: &str) -> Result<T, FlagError> {
    T::from_str(text).map_err(|error| FlagError::Malformed(error.into()))
}

fn find<'a>(
    plugins: &'a mut [PluginConfig],
    name: &str,
) -> Result<&'a mut PluginConfig, FlagError> {
    let known = plugins.iter().map(PluginConfig::called).collect::<Vec<_>>().join(", ");
    plugins.iter_mut().find(|plugin| plugin.called() == name).ok_or_else(|| match known.as_str() {
        "" => FlagError::NoPlugins,
        _ => FlagError::UnknownPlugin { name: name.to_owned(), known },
    })
}

/// The value of `--limit` for one plugin. The limits that it does not name depend on the kind.
#[derive(Clone, Debug, Default)]
pub struct LimitChanges(String);

impl LimitChanges {
    pub(super) fn applied_to(&self, defaults: Limits) -> Limits {
        // Each limit has a range of its own, and the text was checked against these.
        defaults.changed(&self.0).unwrap_or(defaults)
    }
}

impl FromStr for LimitChanges {
    type Err = SettingError;

    fn from_str(text: &str) -> Result<Self, SettingError> {
        Limits::from_str(text).map(|_| Self(text.to_owned()))
    }
}

/// Reads a value, which may have the plugin's name and a colon before it, as for a node.
pub(crate) fn unnamed<T: FromStr>(text: &str) -> Result<T, T::Err> {
    let named = text.split_once(':').filter(|(name, _)| !name.contains('='));
    named.map_or(text, |(_, value)| value).parse()
}

/// The value of `--config`; null if it is empty.
pub(super) fn config(argument: &str) -> Result<serde_json::Value, FlagError> {
    match text_or_file(argument)?.as_str() {
        "" => Ok(serde_json::Value::Null),
        json => serde_json::from_str(json).map_err(FlagError::ConfigNotJson),
    }
}

/// The argument itself, or the text of the file that it names as `@FILE`.
fn text_or_file(argument: &str) -> Result<String, FlagError> {
    argument.strip_prefix('@').map_or_else(|| Ok(argument.to_owned()), |path| read(path.as_ref()))
}

fn read(path: &Path) -> Result<String, FlagError> {
    let unreadable = |source| FlagError::Unreadable { path: path.to_owned(), source };
    let bytes = std::fs::metadata(path).map_err(unreadable)?.len();
    if bytes > PLUGIN_CONFIG_BYTES_MAX as u64 {
        return Err(FlagError::TooLarge { path: path.to_owned(), bytes });
    }
    std::fs::read_to_string(path).map_err(unreadable)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        flags: PluginFlags,
    }

    fn apply(arguments: &[&str]) -> Result<Vec<PluginConfig>, Cause> {
        let cli = Cli::try_parse_from([&["test"], arguments].concat())?;
        let mut plugins = Vec::new();
        cli.flags.apply(&mut plugins)?;
        Ok(plugins)
    }

    #[test]
    fn flags_apply_to_the_named_plugin() {
        let plugins = apply(&[
            "--grant",
            "b:kv=2MiB",
            "--plugin",
            "/opt/a.wasm",
            "--plugin",
            "b=/opt/other.so",
            "--plugin-config",
            "a={\"x\": 1}",
            "--grant",
            "b:http=GET https://h:443/x=y*",
            "--limit",
            "a:mem=16MiB",
            "--on-failure",
            "b=then=abort",
        ])
        .unwrap();
        assert_eq!(plugins.len(), 2);
        assert_eq!((plugins[0].json(), plugins[0].limits.memory.0), ("{\"x\":1}".into(), 16 << 20));
        assert_eq!(plugins[1].file, Path::new("/opt/other.so"));
        assert_eq!(plugins[1].grants.len(), 2);
    }

    #[test]
    fn invalid_flags_are_explained() {
        for (arguments, text) in [
            (&["--grant", "a:kv"][..], "there is no plugin; give --plugin"),
            (
                &["--plugin", "b.wasm", "--grant", "a:kv"],
                "there is no plugin \"a\"; known plugins: b",
            ),
            (&["--plugin", "a.wasm", "--grant", "kv"], "write NAME:..."),
            (&["--plugin", "a.wasm", "--grant", "a:all"], "there is random, metric"),
            (&["--plugin", "a.wasm", "--plugin-config", "a={"], "EOF"),
            (&["--plugin", "a.wasm", "--plugin-config", "a=@/nowhere"], "No such file"),
            (&["--plugin", "a.wasm", "--plugin-sha256", "a=12"], "64 hexadecimal"),
            (&["--plugin", "a.wasm", "--limit", "a:mem=1"], "mem="),
            (
                &["--plugin", "a.wasm", "--allow-deploy", "b"],
                "--allow-deploy b: there is no plugin",
            ),
            (&["--expect", "0"], "0 is not in"),
        ] {
            let error = apply(arguments).unwrap_err().to_string();
            assert!(error.contains(text), "{error}");
        }
    }
}
