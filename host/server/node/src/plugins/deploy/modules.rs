//! The deployed modules in a node's data directory.
//!
//! * `HASH.upload` is a module that is arriving, or that no deploy has used yet.
//! * `HASH.wasm` is a module that a deploy uses.
//! * `NAME.runs` has the hash of the module with which this plugin starts.
//! * `NAME.probation` has its [`Probation`] as JSON, until that is over.
//!
//! No module is believed before its hash is checked.

use super::ends::{Barred, Ends};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zepto_cluster::controllers::deploy::Probation;
use zepto_cluster::topology::deploys::Module;
use zepto_core::limits::{MODULE_PART_BYTES_MAX, PLUGIN_FILE_BYTES_MAX};
use zepto_plugin::error::LoadError;
use zepto_plugin::file::{PluginFile, Sha256, Target};
use zepto_plugin::kv;
use zepto_protocol::message::ModulePart;

const UPLOAD: &str = "upload";
const KEPT: &str = "wasm";
const RUNS: &str = "runs";
const PROBATION: &str = "probation";
const ENDS: &str = "ends";
/// Uploads that may wait for their deploy. One more replaces the oldest.
const UPLOADS_MAX: usize = 4;

/// The directory of the modules.
#[derive(Clone)]
pub(super) struct Modules(Arc<Path>);

/// Why a node cannot store, read or run a deployed module.
#[derive(Debug, thiserror::Error)]
pub(super) enum ModuleError {
    #[error("this node does not allow deploys of {0:?}")]
    NotAllowed(String),
    #[error(
        "a module has up to {PLUGIN_FILE_BYTES_MAX} bytes, in parts of up to \
         {MODULE_PART_BYTES_MAX}"
    )]
    TooLarge,
    #[error("native code is never deployed; build the plugin for wasm32")]
    Native,
    #[error("it does not have it")]
    Absent,
    #[error("{path} is damaged: it has the hash {found}")]
    WrongHash { path: PathBuf, found: Sha256 },
    #[error("{0} is damaged")]
    DamagedNote(PathBuf),
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error(
        "{source}; the grants that the stock {stock}.wasm gets by itself are for no other module, \
         so start the node with --grant {plugin}:..."
    )]
    StockGrants { plugin: String, stock: &'static str, source: Box<LoadError> },
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    Barred(#[from] Barred),
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
}

type Result<T> = core::result::Result<T, ModuleError>;

fn about(path: &Path) -> impl Fn(io::Error) -> ModuleError {
    move |source| ModuleError::File { path: path.into(), source }
}

/// `None` for a file that does not exist.
fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn remove(path: &Path) -> Result<()> {
    if_present(fs::remove_file(path)).map(drop).map_err(about(path))
}

fn sync(directory: &Path) -> Result<()> {
    File::open(directory).and_then(|open| open.sync_all()).map_err(about(directory))
}

/// The file at a path, if it is this module, and WebAssembly.
fn verified(path: &Path, module: Module) -> Result<PluginFile> {
    let file = PluginFile::read(path)?;
    if file.sha256.0 != module.sha256 {
        return Err(ModuleError::WrongHash { path: path.into(), found: file.sha256 });
    }
    if file.target != Target::Wasm {
        return Err(ModuleError::Native);
    }
    Ok(file)
}

impl Modules {
    /// The modules in a directory, which is created with the first one.
    pub fn new(directory: &Path) -> Self {
        Self(directory.into())
    }

    /// Does some work on a thread for blocking calls.
    pub async fn with<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let modules = self.clone();
        tokio::task::spawn_blocking(move || work(&modules)).await?
    }

    fn path(&self, stem: impl core::fmt::Display, extension: &str) -> PathBuf {
        self.0.join(format!("{stem}.{extension}"))
    }

    /// Writes a part of a module. After the last one, the module is on the disk.
    pub fn write(&self, module: Module, part: &ModulePart) -> Result<()> {
        let end = part.offset.saturating_add(part.bytes.len() as u64);
        if part.bytes.len() > MODULE_PART_BYTES_MAX || end > PLUGIN_FILE_BYTES_MAX {
            return Err(ModuleError::TooLarge);
        }
        let path = self.path(module, UPLOAD);
        let write = || {
            zepto_private::folder(&self.0)?;
            // Two operators may send the same module at once.
            let file = zepto_private::file().open(&path)?;
            file.write_all_at(&part.bytes, part.offset)?;
            if part.is_last {
                file.set_len(end)?;
                file.sync_all()?;
            }
            Ok(())
        };
        if let Err(error) = write() {
            // Remove the partial upload, which may be what fills the disk.
            return remove(&path).and(Err(about(&path)(error)));
        }
        if part.is_last { self.0.ancestors().take(2).try_for_each(sync) } else { Ok(()) }
    }

    /// Checks a module whose last part is written. An upload that is wrong or needless is removed.
    pub fn finish(&self, module: Module) -> Result<()> {
        let path = self.path(module, UPLOAD);
        if verified(&self.path(module, KEPT), module).is_ok() {
            return remove(&path);
        }
        verified(&path, module).map(drop).or_else(|why| remove(&path).and(Err(why)))
    }

    /// A module for use; `None` if the node has no intact copy.
    pub fn open(&self, module: Module) -> Result<Option<PluginFile>> {
        let path = self.path(module, KEPT);
        let upload = self.path(module, UPLOAD);
        match verified(&path, module) {
            Ok(file) => return Ok(Some(file)),
            Err(why) if path.exists() => {
                tracing::warn!(
                    why = why.to_string(),
                    "a deployed module is unusable; the node fetches it again"
                );
                remove(&path)?;
            }
            Err(_) => {}
        }
        let Ok(file) = verified(&upload, module) else { return Ok(None) };
        fs::rename(&upload, &path).map_err(about(&path))?;
        sync(&self.0)?;
        Ok(Some(PluginFile { path, ..file }))
    }

    /// A part of a module for another node, which checks the whole.
    pub fn read(&self, module: Module, offset: u64) -> Result<ModulePart> {
        let path = self.path(module, KEPT);
        let read = || {
            // An upload may get its final name between the first two attempts.
            let upload = || File::open(self.path(module, UPLOAD));
            let mut file =
                File::open(&path).or_else(|_| upload()).or_else(|_| File::open(&path))?;
            file.seek(SeekFrom::Start(offset))?;
            let mut bytes = Vec::new();
            file.take(MODULE_PART_BYTES_MAX as u64).read_to_end(&mut bytes)?;
            Ok(ModulePart { offset, is_last: bytes.len() < MODULE_PART_BYTES_MAX, bytes })
        };
        if_present(read()).map_err(about(&path))?.ok_or(ModuleError::Absent)
    }

    /// The module with which a plugin starts; `None` for its configured file.
    pub fn noted(&self, plugin: &str) -> Result<Option<Module>> {
        let path = self.path(plugin, RUNS);
        let Some(text) = if_present(fs::read_to_string(&path)).map_err(about(&path))? else {
            return Ok(None);
        };
        let hash = text.trim().parse::<Sha256>();
        let hash = hash.map_err(|_| ModuleError::DamagedNote(path))?;
        Ok(Some(Module { sha256: hash.0 }))
    }

    /// The probation of a plugin's module, unless it is over.
    pub fn probation(&self, plugin: &str, module: Module) -> Result<Option<Probation>> {
        let path = self.path(plugin, PROBATION);
        let bytes = if_present(fs::read(&path)).map_err(about(&path))?;
        let noted = bytes.map(|bytes| serde_json::from_slice::<Probation>(&bytes)).transpose();
        let noted = noted.map_err(|_| ModuleError::DamagedNote(path))?;
        Ok(noted.filter(|noted| noted.module == module))
    }

    /// The note on the sudden ends of this node under a plugin.
    fn ends(&self, plugin: &str) -> Result<Option<Ends>> {
        let path = self.path(plugin, ENDS);
        let bytes = if_present(fs::read(&path)).map_err(about(&path))?;
        // A damaged note costs only its count.
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    fn note_ends(&self, plugin: &str, ends: Ends) -> Result<()> {
        let path = self.path(plugin, ENDS);
        kv::replace(&path, serde_json::json!(ends).to_string().as_bytes()).map_err(about(&path))
    }

    /// Counts the end of the last run, if a module was on trial then. Call it once at a start.
    pub fn count_end(&self, plugin: &str) -> Result<()> {
        let on_trial = self.ends(plugin)?.filter(|ends| ends.is_on_trial);
        on_trial.map_or(Ok(()), |ends| self.note_ends(plugin, ends.after_start()))
    }

    /// Notes that a module is about to run on trial. Without a deploy, the last one goes on.
    pub fn begin_trial(&self, plugin: &str, module: Module, deploy: Option<u64>) -> Result<()> {
        let earlier = self.ends(plugin)?;
        let deploy = deploy.or(earlier.map(|ends| ends.deploy)).unwrap_or_default();
        self.note_ends(plugin, Ends::trial(earlier, module, deploy)?)
    }

    /// Notes that the node has outlived the trial, if there was one.
    pub fn end_trial(&self, plugin: &str) -> Result<()> {
        let on_trial = self.ends(plugin)?.filter(|ends| ends.is_on_trial);
        on_trial.map_or(Ok(()), |ends| self.note_ends(plugin, Ends { is_on_trial: false, ..ends }))
    }

    /// Notes the module of a plugin and its probation. A probation is written first and removed
    /// last, so that a crash leaves no new module without it.
    pub fn note(
        &self,
        plugin: &str,
        module: Option<Module>,
        probation: Option<Probation>,
    ) -> Result<()> {
        let mut notes = [
            (RUNS, module.map(|module| module.to_string())),
            (PROBATION, probation.map(|one| serde_json::json!(one).to_string())),
        ];
        if probation.is_some() {
            notes.reverse();
        }
        notes.into_iter().try_for_each(|(extension, text)| {
            let path = self.path(plugin, extension);
            match text {
                Some(text) => kv::replace(&path, (text + "\n").as_bytes()).map_err(about(&path)),
                None if path.exists() => remove(&path).and_then(|()| sync(&self.0)),
                None => Ok(()),
            }
        })
    }

    /// The files with this extension whose stems are not among `used`.
    fn unused(&self, extension: &str, used: &BTreeSet<String>) -> Result<Vec<PathBuf>> {
        let mut paths = Vec::new();
        for entry in
            if_present(fs::read_dir(&self.0)).map_err(about(&self.0))?.into_iter().flatten()
        {
            let path = entry.map_err(about(&self.0))?.path();
            if path.extension() == Some(extension.as_ref())
                && !used.contains(&PluginFile::stem(&path))
            {
                paths.push(path);
            }
        }
        Ok(paths)
    }

    /// Removes all modules but those with these hashes, and the notes of all plugins but these.
    pub fn sweep(&self, hashes: &BTreeSet<String>, plugins: &BTreeSet<String>) -> Result<()> {
        let unused = [
            self.unused(RUNS, plugins)?,
            self.unused(PROBATION, plugins)?,
            self.unused(ENDS, plugins)?,
            self.unused(KEPT, hashes)?,
        ];
        unused.iter().flatten().try_for_each(|path| remove(path))
    }

    /// Makes room for one more upload. Those with these hashes stay.
    pub fn make_room(&self, hashes: &BTreeSet<String>) -> Result<()> {
        let mut waiting = self.unused(UPLOAD, hashes)?;
        waiting.sort_by_cached_key(|path| path.metadata().and_then(|meta| meta.modified()).ok());
        waiting.iter().rev().skip(UPLOADS_MAX - 1).try_for_each(|path| remove(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(bytes: &[u8]) -> Module {
        Module { sha256: Sha256::of(bytes).0 }
    }

    fn upload(modules: &Modules, module: Module, bytes: &[u8]) -> Result<()> {
        modules.write(module, &ModulePart { offset: 0, bytes: bytes.to_vec(), is_last: true })?;
        modules.finish(module)
    }

    fn files(modules: &Modules) -> usize {
        fs::read_dir(&modules.0).unwrap().count()
    }

    #[test]
    fn only_intact_webassembly_is_used() {
        let directory = tempfile::tempdir().unwrap();
        let modules = Modules::new(&directory.path().join("deployed"));
        let wasm = b"\0asm\x01\0\0\0";
        let native = b"\x7fELF\x02\x01\x01\0";
        let module = named(wasm);
        assert!(
            upload(&modules, named(native), native)
                .unwrap_err()
                .to_string()
                .contains("never deployed")
        );
        assert!(
            upload(&modules, module, b"\0asm\x01\0\0\0x")
                .unwrap_err()
                .to_string()
                .contains("damaged")
        );
        let far = ModulePart { offset: u64::MAX, bytes: vec![1], is_last: false };
        assert!(modules.write(module, &far).unwrap_err().to_string().contains("up to"));
        assert_eq!(files(&modules), 0);

        // An interrupted upload has left more bytes than the module has.
        modules
            .write(module, &ModulePart { offset: 0, bytes: vec![1; 99], is_last: false })
            .unwrap();
        assert!(modules.open(module).unwrap().is_none());
        upload(&modules, module, wasm).unwrap();
        assert_eq!(modules.read(module, 0).unwrap().bytes, wasm);
        let path = modules.open(module).unwrap().unwrap().path;
        upload(&modules, module, wasm).unwrap();
        assert_eq!(files(&modules), 1);
        fs::write(path, b"\0asm\x01\0\0\0x").unwrap();
        assert!(modules.open(module).unwrap().is_none());
        assert!(modules.read(module, 0).is_err());
    }

    #[test]
    fn unused_files_are_bounded() {
        let directory = tempfile::tempdir().unwrap();
        let modules = Modules::new(directory.path());
        let all = [0, 1, 2, 3, 4, 5, 6, 7].map(|n| [&b"\0asm\x01\0\0\0"[..], &[n]].concat());
        let first = named(&all[0]);
        let used = BTreeSet::from([first.to_string()]);
        for bytes in &all {
            modules.make_room(&used).unwrap();
            upload(&modules, named(bytes), bytes).unwrap();
        }
        assert_eq!(files(&modules), UPLOADS_MAX + 1);
        modules.open(first).unwrap().unwrap();
        let probation = Some(Probation { module: first, before: None, turn_of: Some(7) });
        modules.note("a", Some(first), probation).unwrap();
        assert_eq!(modules.probation("a", first).unwrap(), probation);
        assert_eq!(modules.probation("a", named(&all[1])).unwrap(), None);
        modules.sweep(&used, &["a".to_owned()].into()).unwrap();
        assert_eq!((modules.noted("a").unwrap(), files(&modules)), (Some(first), UPLOADS_MAX + 3));
        modules.sweep(&BTreeSet::new(), &BTreeSet::new()).unwrap();
        assert_eq!((modules.noted("a").unwrap(), files(&modules)), (None, UPLOADS_MAX));
    }
}
