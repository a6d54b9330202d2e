//! Turns a file into a plugin that can be instantiated: compiles the module or opens the library,
//! and checks the descriptor.

use crate::context::{Context, Setting};
use crate::error::LoadError;
use crate::file::{PluginFile, Sha256, Target};
use crate::instance::Instance;
use crate::kv::Kv;
use crate::native::{self, Library, NativeInstance};
use crate::verdict::{judge, known_capabilities};
use crate::wasm::{Engines, Module, Scan, WasmInstance};
use std::path::{Path, PathBuf};
use zepto_message::Info;

/// Subdirectories for compiled modules and for copies of native libraries.
const COMPILED: &str = "compiled";
const NATIVE: &str = "native";

/// Where this process keeps compiled modules: in the folder that `ZEPTO_PLUGIN_CACHE` names, or
/// else in its own directory. The cache removes files, so it gets a subdirectory in either place.
fn cache_directory(own: &Path) -> PathBuf {
    let shared = std::env::var_os("ZEPTO_PLUGIN_CACHE").filter(|folder| !folder.is_empty());
    let Some(shared) = shared else { return own.join(COMPILED) };
    let user = rustix::process::geteuid().as_raw();
    Path::new(&shared).join(format!("zepto-{COMPILED}-{user}"))
}

/// Loads plugins for one process.
pub struct Loader {
    engines: Engines,
    directory: PathBuf,
    allow_native: bool,
}

/// A loaded plugin, ready to be instantiated.
#[derive(Clone)]
pub struct Loaded {
    /// The file that it was loaded from.
    pub path: PathBuf,
    /// Hash of the file.
    pub sha256: Sha256,
    /// Its descriptor.
    pub info: Info,
    code: Code,
}

#[derive(Clone)]
enum Code {
    Wasm(Module),
    Native(Library),
}

impl Loaded {
    /// Whether it is Wasm or native code.
    pub fn target(&self) -> Target {
        match self.code {
            Code::Wasm(_) => Target::Wasm,
            Code::Native(_) => Target::Native,
        }
    }

    /// Creates an instance.
    ///
    /// # Errors
    /// When it needs more memory than its limit, or fails while its runtime starts.
    pub fn instantiate(&self, mut context: Context) -> Result<Instance, LoadError> {
        context.set_kinds(self.info.kinds);
        Ok(match &self.code {
            Code::Wasm(module) => Instance::Wasm(Box::new(WasmInstance::new(module, context)?)),
            Code::Native(library) => {
                Instance::Native(Box::new(NativeInstance::new(library, context)))
            }
        })
    }
}

impl Loader {
    /// A loader that stores its files in a directory, which no other process may use. `signals` is
    /// described at [`Engines::new`].
    ///
    /// # Errors
    /// When the compiler does not support this machine, or the directory cannot be used.
    pub fn new(directory: &Path, allow_native: bool, signals: bool) -> Result<Self, LoadError> {
        Self::with(directory, allow_native, |cache| Engines::new(Some(cache), signals))
    }

    /// The same with [`Engines::for_ticks`].
    ///
    /// # Errors
    /// As for [`Self::new`].
    pub fn for_ticks(directory: &Path, allow_native: bool) -> Result<Self, LoadError> {
        Self::with(directory, allow_native, |cache| Engines::for_ticks(Some(cache)))
    }

    fn with(
        directory: &Path,
        allow_native: bool,
        engines: impl FnOnce(&Path) -> Result<Engines, LoadError>,
    ) -> Result<Self, LoadError> {
        if let Err(error) = zepto_private::folder(directory) {
            tracing::warn!(%error, directory = %directory.display(), "plugins cannot store files");
        }
        let copies = directory.join(NATIVE);
        match std::fs::remove_dir_all(&copies) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(LoadError::System(format!("{}: {error}", copies.display())));
            }
            // The copies of an earlier process are removed.
            _ => {}
        }
        let engines = engines(&cache_directory(directory))?;
        Ok(Self { engines, directory: directory.to_owned(), allow_native })
    }

    /// The compiler that all Wasm plugins share.
    pub fn engines(&self) -> &Engines {
        &self.engines
    }

    /// Loads a plugin. Compiling a module may take seconds.
    ///
    /// # Errors
    /// The reason why the file is refused.
    pub fn load(&self, file: &PluginFile, setting: &Setting) -> Result<Loaded, LoadError> {
        let granted = setting.grants.caps();
        let (info, code) = match file.target {
            Target::Wasm => {
                let module = self.engines.load(file)?;
                let mut instance = WasmInstance::new(&module, bare(setting))?;
                let info = instance.info()?;
                judge(&info, file.target, &setting.name, granted)?;
                if let Some(warning) = module.scan.warning() {
                    tracing::warn!(plugin = setting.name, "{warning}");
                }
                (info, Code::Wasm(module))
            }
            Target::Native => {
                let info = native::descriptor(&file.bytes)?;
                if !self.allow_native {
                    return Err(LoadError::NativeNotAllowed);
                }
                judge(&info, file.target, &setting.name, granted)?;
                let directory = self.directory.join(NATIVE);
                let library = Library::open(file, &directory)?;
                (info, Code::Native(library))
            }
        };
        Ok(Loaded { path: file.path.clone(), sha256: file.sha256, info, code })
    }

    /// Prepares the plugin for another instance. A native library is opened again under another
    /// name, so it gets new variables: the previous instance changed the old ones, and its thread
    /// may still run.
    ///
    /// # Errors
    /// When the library cannot be opened.
    pub fn renew(&self, loaded: &Loaded) -> Result<Loaded, LoadError> {
        let code = match &loaded.code {
            Code::Wasm(module) => Code::Wasm(module.clone()),
            Code::Native(library) => Code::Native(library.reopen(&self.directory.join(NATIVE))?),
        };
        Ok(Loaded { code, ..loaded.clone() })
    }

    /// Reads the descriptor of a file. Runs no code of a native plugin.
    ///
    /// # Errors
    /// The reason why the file would be refused even with all grants.
    pub fn examine(
        &self,
        file: &PluginFile,
        setting: &Setting,
    ) -> Result<(Info, Option<Scan>), LoadError> {
        let (info, scan) = match file.target {
            Target::Wasm => {
                let module = self.engines.load(file)?;
                let info = WasmInstance::new(&module, bare(setting))?.info()?;
                (info, Some(module.scan))
            }
            Target::Native => (native::descriptor(&file.bytes)?, None),
        };
        judge(&info, file.target, &setting.name, known_capabilities())?;
        Ok((info, scan))
    }
}

/// A context for an instance that is only asked for its descriptor. What its constructors print is
/// logged when the plugin is opened.
fn bare(setting: &Setting) -> Context {
    let mut context = Context::new(setting.clone(), 0, Kv::default());
    context.mute();
    context
}
