//! The flags that name a decoder, and the decoder as a feed sees it.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use zepto_console::failure::Failure;
use zepto_feed::PluginFailure;
use zepto_message::Input;
use zepto_plugin::direct::{Decoder, Decoding};
use zepto_plugin::file::PluginFile;
use zepto_plugin::stock;

use super::flags::{LimitChanges, unnamed};
use super::{Cause, Sandbox};

/// The decoder of a feed.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Other formats")]
pub struct DecoderArgs {
    /// Plugin that turns the bytes into ticks, .wasm or .so; itch.wasm reads Nasdaq TotalView-ITCH
    /// 5.0, and needs no file
    #[arg(long, value_name = "FILE")]
    decoder: Option<PathBuf>,
    /// Configuration of the decoder, in JSON
    #[arg(long, value_name = "JSON|@FILE", requires = "decoder")]
    #[arg(default_value = "", hide_default_value = true)]
    config: String,
    /// Limits of the decoder [default: mem=1GiB,event=10s,msg=64MiB]
    #[arg(long, value_name = "LIMITS", value_parser = unnamed::<LimitChanges>)]
    #[arg(requires = "decoder", default_value = "", hide_default_value = true)]
    limit: LimitChanges,
    /// Run a native decoder, which is not limited
    #[arg(long, requires = "decoder")]
    allow_native: bool,
}

/// A decoder, and what it needs for as long as it is used.
pub struct LoadedDecoder {
    decoder: Arc<OfFeed<Decoder>>,
    _sandbox: Sandbox,
}

impl LoadedDecoder {
    /// Loads a file. `config` is the value of `--config`.
    pub(super) async fn load(
        mut sandbox: Sandbox,
        file: PluginFile,
        config: &str,
    ) -> Result<Self, Cause> {
        let decoder = sandbox.load(file, config, Decoder::load).await?;
        Ok(Self { decoder: Arc::new(OfFeed(decoder)), _sandbox: sandbox })
    }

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
        let load = async {
            let sandbox = Sandbox::new(&self.limit, self.allow_native)?;
            LoadedDecoder::load(sandbox, stock::open(path)?, &self.config).await
        };
        load.await.map(Some).map_err(failed)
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
