//! The Wasm compiler, one per process, and compiled modules.

use super::cache::Cache;
use super::imports;
use super::instance::State;
use super::scan::{Scan, scan};
use super::ticker::Ticker;
use crate::error::LoadError;
use crate::file::PluginFile;
use rustix::process::{Resource, getrlimit};
use std::path::Path;
use std::sync::Arc;
use wasmtime::{Config, Engine, InstancePre, Linker, OptLevel};

/// Bytes of a plugin's stack. The thread that calls it has more.
const STACK_BYTES: usize = 256 << 10;
/// Address space reserved for one memory. Most plugins need no more.
const RESERVED_BYTES: u64 = 8 << 20;
/// Address space reserved for a larger memory to grow. When it is used up, the memory is copied.
const GROWTH_BYTES: u64 = 64 << 20;
const GUARD_BYTES: u64 = 64 << 10;
/// Address space with which no access to a memory needs a check: all of 32 bits, and a guard for
/// the offsets in instructions.
const UNCHECKED_BYTES: u64 = 4 << 30;
const UNCHECKED_GUARD_BYTES: u64 = 32 << 20;

/// The compiler, linker, cache and ticker that all Wasm plugins of a process share.
pub struct Engines {
    engine: Engine,
    linker: Linker<State>,
    cache: Option<Cache>,
    ticker: Arc<Ticker>,
}

impl Engines {
    /// A compiler with a cache directory. `signals` lets it install handlers for SIGILL, SIGFPE and
    /// SIGSEGV, which is not allowed inside of a foreign program.
    ///
    /// # Errors
    /// When the compiler does not support this machine.
    pub fn new(cache: Option<&Path>, signals: bool) -> Result<Self, LoadError> {
        Self::with(&Self::config(signals), cache)
    }

    /// A compiler for a command whose plugin sees every tick. Unless the address space is limited,
    /// its code checks no addresses. Its floats have the same bits on every processor.
    ///
    /// # Errors
    /// As for [`Self::new`].
    pub fn for_ticks(cache: Option<&Path>) -> Result<Self, LoadError> {
        let mut config = Self::config(true);
        config.cranelift_nan_canonicalization(true);
        if getrlimit(Resource::As).current.is_none() {
            config.memory_reservation(UNCHECKED_BYTES).memory_guard_size(UNCHECKED_GUARD_BYTES);
        }
        Self::with(&config, cache)
    }

    fn config(signals: bool) -> Config {
        let mut config = Config::new();
        config
            .cranelift_opt_level(OptLevel::Speed)
            .epoch_interruption(true)
            .max_wasm_stack(STACK_BYTES)
            .memory_reservation(RESERVED_BYTES)
            .memory_reservation_for_growth(GROWTH_BYTES)
            .memory_guard_size(GUARD_BYTES)
            .signals_based_traps(signals)
            .wasm_memory64(false)
            .wasm_multi_memory(false)
            .wasm_tail_call(false)
            .wasm_relaxed_simd(false)
            .wasm_wide_arithmetic(false);
        config
    }

    fn with(config: &Config, cache: Option<&Path>) -> Result<Self, LoadError> {
        let engine = Engine::new(config).map_err(|error| LoadError::System(error.to_string()))?;
        let cache = cache.and_then(|directory| {
            let opened = Cache::open(directory, &engine);
            opened
                .map_err(|error| {
                    let directory = directory.display();
                    tracing::warn!(%error, %directory, "cannot store compiled modules");
                })
                .ok()
        });
        let linker = imports::linker(&engine)?;
        let ticker = Arc::new(Ticker::new(engine.clone()));
        Ok(Self { engine, linker, cache, ticker })
    }

    /// The ticker for deadlines. A thread must run it before any plugin is opened.
    pub fn ticker(&self) -> &Arc<Ticker> {
        &self.ticker
    }

    /// Compiles a module or takes it from the cache, and resolves its imports.
    ///
    /// # Errors
    /// The reason why it is not a plugin.
    pub fn load(&self, file: &PluginFile) -> Result<Module, LoadError> {
        let scan = scan(&file.bytes)?;
        let kept = self.cache.as_ref().and_then(|cache| cache.get(&self.engine, file.sha256));
        let is_cached = kept.is_some();
        let module = match kept {
            Some(module) => module,
            None => self.compile(file)?,
        };
        let mut linker = self.linker.clone();
        imports::add_refusing(&mut linker, &module, &scan)?;
        let pre = linker.instantiate_pre(&module);
        let pre = pre.map_err(|error| LoadError::Link(format!("{error:#}")))?;
        Ok(Module { pre, scan, is_cached, ticker: Arc::clone(&self.ticker) })
    }

    fn compile(&self, file: &PluginFile) -> Result<wasmtime::Module, LoadError> {
        let module = wasmtime::Module::new(&self.engine, &file.bytes);
        let module = module.map_err(|error| LoadError::NotAPlugin(format!("{error:#}")))?;
        if let Some(cache) = &self.cache {
            cache.put(file.sha256, &module);
        }
        Ok(module)
    }
}

/// A module that is ready to be instantiated.
#[derive(Clone)]
pub struct Module {
    pub(super) pre: InstancePre<State>,
    /// Its imports and initial memory.
    pub scan: Scan,
    /// Whether it came from the cache.
    pub is_cached: bool,
    pub(super) ticker: Arc<Ticker>,
}
