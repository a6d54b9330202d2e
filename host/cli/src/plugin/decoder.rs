//! The flags that name a decoder, and the decoder as a feed sees it.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use tempfile::TempDir;
use zepto_console::failure::Failure;
use zepto_feed::PluginFailure;
use zepto_message::Input;
use zepto_plugin::config::PluginConfig;
use zepto_plugin::decoder::{Decoder, Decoding, LIMITS};
use zepto_plugin::loader::Loader;
use zepto_plugin::stock;

use super::Cause;
use super::flags::{self, LimitChanges, unnamed};
use super::ticking::Ticking;

/// The decoder of a feed.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Other formats")]
pub struct DecoderArgs {
    /// Plugin that turns the bytes into ticks, .wasm or .so; itch.wasm reads Nasdaq TotalView-ITCH
    /// 5.0, and needs no file
    #[arg(long, value_name = "FILE")]
    pub(super) decoder: Option<PathBuf>,
    /// Configuration of the decoder, in JSON
    #[arg(long, value_name = "JSON|@FILE", requires = "decoder")]
    #[arg(default_value = "", hide_default_value = true)]
    pub(super) config: String,
    /// Limits of the decoder [default: mem=1GiB,event=10s,msg=64MiB]
    #[arg(long, value_name = "LIMITS", value_parser = unnamed::<LimitChanges>)]
    #[arg(requires = "decoder", default_value = "", hide_default_value = true)]
    pub(super) limit: LimitChanges,
    /// Run a native decoder, which is not limited
    #[arg(long, requires = "decoder")]
    pub(super) allow_native: bool,
}

/// A decoder, and what it needs for as long as it is used.
pub struct LoadedDecoder {
    decoder: Arc<OfFeed<Decoder>>,
    _ticking: Ticking,
    /// Has the copies of a library. A module needs none, so a feed that is killed leaves nothing.
    _directory: Option<TempDir>,
}

impl LoadedDecoder {
    /// The decoder for the options of a feed.
    pub fn decoder(&self) -> Arc<dyn zepto_feed::Decoder> {
        Arc::<OfFeed<Decoder>>::clone(&self.decoder)
    }
}

impl DecoderArgs {
    /// Loads the decoder, if one is named.
    ///
    /// # Errors
    /// It is refused, or refuses its configuration.
    pub async fn load(&self) -> Result<Option<LoadedDecoder>, Failure> {
        let Some(path) = &self.decoder else { return Ok(None) };
        let failed = |error| Failure::failed(&format!("--decoder {}", path.display()), error);
        self.load_file(path).await.map(Some).map_err(failed)
    }

    /// Loads this file with the other flags.
    pub(super) async fn load_file(&self, path: &Path) -> Result<LoadedDecoder, Cause> {
        let config = flags::config(&self.config)?;
        let config = PluginConfig { config, ..PluginConfig::of(String::new(), path.to_owned()) };
        let limits = self.limit.applied_to(LIMITS);
        let directory = tempfile::tempdir()?;
        let loader = Arc::new(Loader::new(directory.path(), self.allow_native, true)?);
        let ticking = Ticking::start(Arc::clone(&loader));
        let load =
            move || Decoder::load(loader, &stock::open(&config.file)?, config.json(), limits);
        let decoder = Arc::new(OfFeed(tokio::task::spawn_blocking(load).await??));
        Ok(LoadedDecoder {
            decoder,
            _ticking: ticking,
            _directory: self.allow_native.then_some(directory),
        })
    }
}

/// Gives a type of the plugin host the traits that a feed asks for. Neither crate knows the other.
struct OfFeed<T>(T);

impl zepto_feed::Decoder for OfFeed<Decoder> {
    fn open(&self) -> Result<Box<dyn zepto_feed::Decoding>, PluginFailure> {
        Ok(Box::new(OfFeed(self.0.open()?)))
    }
}

impl zepto_feed::Decoding for OfFeed<Decoding> {
    fn decode(&mut self, input: &Input<'_>) -> Result<Vec<u8>, PluginFailure> {
        Ok(self.0.decode(input)?)
    }
}

impl fmt::Display for OfFeed<Decoder> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.0.info().name, self.0.info().version)
    }
}

impl fmt::Debug for OfFeed<Decoder> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
