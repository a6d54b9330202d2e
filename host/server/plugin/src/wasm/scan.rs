//! Checks the imports and exports of a module before it is compiled.

use super::wasi;
use crate::context::clip;
use crate::error::LoadError;
use std::collections::{BTreeMap, BTreeSet};
use wasmparser::{
    CompositeInnerType, ExternalKind, FunctionBody, Operator, Parser, Payload, SubType, TypeRef,
    ValType, WasmFeatures,
};
use zepto_abi::plugin::{ABI_MAJOR, FUNCTIONS, IMPORT_MODULE, IMPORT_MODULE_PREFIX, Value};

/// Largest number of types, of imports and of exports in a module.
const ITEMS_MAX: u32 = 10_000;
/// Longest name of an import in bytes.
const NAME_BYTES: usize = 64;
/// Unknown imports that an error names.
const NAMED_MAX: usize = 256;
/// Bytes of a page of memory.
const PAGE: u64 = 64 << 10;

/// The function that starts the runtime of a module, which WASI then calls a reactor.
pub(super) const INITIALIZE: &str = "_initialize";

/// The functions that a plugin exports, with their types.
const EXPORTS: [(&str, &[Value], &[Value]); 6] = [
    ("zp_plugin_info_v1", &[], &[Value::I32]),
    ("zp_plugin_open_v1", &[Value::I64, Value::I32, Value::I32], &[Value::I64]),
    ("zp_plugin_event_v1", &[Value::I64, Value::I32, Value::I32], &[Value::I32]),
    ("zp_plugin_close_v1", &[Value::I64], &[Value::I32]),
    ("zp_alloc_v1", &[Value::I32], &[Value::I32]),
    ("zp_free_v1", &[Value::I32, Value::I32], &[]),
];

/// The type of a function; `None` if it uses other types than 32-bit and 64-bit integers.
type Signature = Option<(Vec<Value>, Vec<Value>)>;

/// The imports and the initial memory of a module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    /// Host functions that it imports.
    pub imports: BTreeSet<String>,
    /// Imported functions that this host does not have. A call returns `ZP_E_UNSUPPORTED`.
    pub unknown: BTreeSet<String>,
    /// Initial size of its memory in bytes.
    pub memory_bytes: u64,
    /// Functions of WASI that it imports.
    pub wasi: BTreeSet<String>,
    /// Whether it exports `_initialize`.
    pub is_reactor: bool,
    /// Whether all its exports begin with a call of the same function. That is how wasm-ld runs
    /// constructors that nothing else calls.
    pub repeats_constructors: bool,
}

impl Scan {
    /// What the author of the module should change, although it can be loaded.
    pub fn warning(&self) -> Option<&'static str> {
        self.repeats_constructors.then_some(
            "its constructors run again at every event, which resets its globals; build it with \
             the header or SDK 1.4 or newer, and C with a libc also with -mexec-model=reactor",
        )
    }
}

/// Checks a module and returns its imports and initial memory.
///
/// # Errors
/// The reason why it is not a plugin for this host.
pub fn scan(bytes: &[u8]) -> Result<Scan, LoadError> {
    let mut sections = Sections::default();
    let mut parser = Parser::new(0);
    parser.set_features(features());
    for payload in parser.parse_all(bytes) {
        let payload = payload.map_err(|error| not(format!("not valid: {error}")))?;
        sections.take(payload).map_err(|error| match error {
            Wrong::Load(error) => error,
            Wrong::Parse(error) => not(format!("not valid: {error}")),
        })?;
    }
    sections.verdict()
}

/// The Wasm features that modules may use: no threads, several memories or 64-bit addresses.
fn features() -> WasmFeatures {
    WasmFeatures::WASM2
}

fn not(text: String) -> LoadError {
    LoadError::NotAPlugin(text)
}

enum Wrong {
    Load(LoadError),
    Parse(wasmparser::BinaryReaderError),
}

impl From<wasmparser::BinaryReaderError> for Wrong {
    fn from(error: wasmparser::BinaryReaderError) -> Self {
        Self::Parse(error)
    }
}

impl From<LoadError> for Wrong {
    fn from(error: LoadError) -> Self {
        Self::Load(error)
    }
}

#[derive(Default)]
struct Sections {
    types: Vec<Signature>,
    /// Type of each function, imported functions first.
    functions: Vec<u32>,
    exports: BTreeMap<String, (ExternalKind, u32)>,
    memories: usize,
    /// For each function, the function that its first instruction calls.
    first_calls: Vec<Option<u32>>,
    /// Imports that are neither the host's nor WASI's.
    foreign: BTreeSet<String>,
    scan: Scan,
}

impl Sections {
    fn take(&mut self, payload: Payload<'_>) -> Result<(), Wrong> {
        match payload {
            Payload::TypeSection(types) => {
                bounded("types", types.count())?;
                for group in types {
                    self.types.extend(group?.into_types().map(|sub| signature(&sub)));
                }
            }
            Payload::ImportSection(imports) => {
                bounded("imports", imports.count())?;
                for import in imports.into_imports() {
                    let import = import?;
                    self.import(import.module, import.name, import.ty)?;
                }
            }
            Payload::FunctionSection(functions) => {
                for function in functions {
                    self.functions.push(function?);
                }
            }
            Payload::MemorySection(memories) => {
                for memory in memories {
                    let memory = memory?;
                    self.memories += 1;
                    if memory.memory64 || memory.shared {
                        return Err(not("its memory is shared or 64-bit".into()).into());
                    }
                    self.scan.memory_bytes = memory.initial.saturating_mul(PAGE);
                }
            }
            Payload::ExportSection(exports) => {
                bounded("exports", exports.count())?;
                for export in exports {
                    let export = export?;
                    self.exports.insert(export.name.to_owned(), (export.kind, export.index));
                }
            }
            Payload::CodeSectionEntry(body) => self.first_calls.push(first_call(&body)),
            _ => {}
        }
        Ok(())
    }

    fn import(&mut self, module: &str, name: &str, ty: TypeRef) -> Result<(), LoadError> {
        // Names in an unchecked file may have control characters.
        let shown = |name: &str| clip(name.as_bytes(), NAME_BYTES);
        if let Some(version) = module.strip_prefix(IMPORT_MODULE_PREFIX)
            && module != IMPORT_MODULE
        {
            return Err(LoadError::Version(format!(
                "needs plugin ABI {}, this host speaks {ABI_MAJOR} (zepto-host {})",
                shown(version),
                env!("CARGO_PKG_VERSION")
            )));
        }
        let is_wasi = module == wasi::MODULE && wasi::has(name);
        if module != IMPORT_MODULE && !is_wasi {
            self.foreign.insert(format!("{}::{}", shown(module), shown(name)));
            return Ok(());
        }
        let plain = |b: u8| b.is_ascii_alphanumeric() || b == b'_';
        if name.len() > NAME_BYTES || !name.bytes().all(plain) {
            return Err(not(format!(
                "it imports {module}::{}, which is not a valid name",
                shown(name)
            )));
        }
        let TypeRef::Func(index) = ty else {
            return Err(not(format!("it imports {module}::{name}, which is not a function")));
        };
        self.functions.push(index);
        self.first_calls.push(None);
        if is_wasi {
            // The linker checks its type.
            self.scan.wasi.insert(name.to_owned());
            return Ok(());
        }
        let signature = self.types.get(index as usize).cloned().flatten();
        let known = FUNCTIONS.iter().find(|function| function.name == name);
        let fits = match (&signature, known) {
            (Some((parameters, results)), Some(function)) => {
                parameters == function.parameters && results == &[Value::I32]
            }
            // A function of a later version: it must return a status, which will be an error.
            (Some((_, results)), None) => results == &[Value::I32],
            (None, _) => false,
        };
        if !fits {
            let text = format!("incompatible import type for {module}::{name}");
            return Err(LoadError::Link(text));
        }
        if known.is_none() {
            self.scan.unknown.insert(name.to_owned());
        }
        self.scan.imports.insert(name.to_owned());
        Ok(())
    }

    fn verdict(mut self) -> Result<Scan, LoadError> {
        self.scan.is_reactor = self.exports.contains_key(INITIALIZE);
        self.check_imports()?;
        self.check_start()?;
        let mut first_calls = BTreeSet::new();
        for (name, parameters, results) in EXPORTS {
            let index = self.export(name, parameters, results)?;
            first_calls.insert(self.first_calls.get(index).copied().flatten());
        }
        self.scan.repeats_constructors = first_calls.len() == 1 && !first_calls.contains(&None);
        if self.scan.is_reactor {
            self.export(INITIALIZE, &[], &[])?;
        }
        if !matches!(self.exports.get("memory"), Some((ExternalKind::Memory, 0))) {
            return Err(not("it does not export its memory as \"memory\"".into()));
        }
        if self.memories != 1 {
            return Err(not(format!("it defines {} memories instead of one", self.memories)));
        }
        Ok(self.scan)
    }

    fn check_imports(&self) -> Result<(), LoadError> {
        if self.foreign.is_empty() {
            return Ok(());
        }
        let names: Vec<&str> = self.foreign.iter().take(NAMED_MAX).map(String::as_str).collect();
        let more = match self.foreign.len() - names.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        Err(not(format!(
            "it imports {}{more}; a plugin may import {IMPORT_MODULE} and the functions of {} \
             only: define the others in the module, or build it for WASI preview 1 as a library",
            names.join(", "),
            wasi::MODULE
        )))
    }

    /// Refuses a program: its runtime works only while `_start` runs. A plugin without WASI may
    /// have a function of this name, which is never called.
    fn check_start(&self) -> Result<(), LoadError> {
        let has_start = self.exports.contains_key("_start") && !self.scan.is_reactor;
        let is_plugin = self.scan.wasi.is_empty() && self.exports.contains_key(EXPORTS[0].0);
        if !has_start || is_plugin {
            return Ok(());
        }
        Err(not(format!(
            "it is a program (it exports _start), not a library (which exports {INITIALIZE}); \
             build C and C++ with -mexec-model=reactor, Go with -buildmode=c-shared, and Rust as \
             a cdylib"
        )))
    }

    /// The index of an exported function that must have this type.
    fn export(&self, name: &str, takes: &[Value], returns: &[Value]) -> Result<usize, LoadError> {
        let Some(&(ExternalKind::Func, index)) = self.exports.get(name) else {
            let hint = if name == "zp_plugin_info_v1" { ": use ZP_PLUGIN(...) once" } else { "" };
            return Err(not(format!("it does not export the function {name}{hint}")));
        };
        let signature = self.functions.get(index as usize);
        match signature.and_then(|index| self.types.get(*index as usize)) {
            Some(Some((parameters, results))) if parameters == takes && results == returns => {
                Ok(index as usize)
            }
            _ => Err(not(format!("its export {name} has the wrong type"))),
        }
    }
}

/// The function that the first instruction calls. The compiler reports a body that is not valid.
fn first_call(body: &FunctionBody<'_>) -> Option<u32> {
    match body.get_operators_reader().ok()?.read().ok()? {
        Operator::Call { function_index } => Some(function_index),
        _ => None,
    }
}

fn bounded(what: &str, count: u32) -> Result<(), LoadError> {
    if count <= ITEMS_MAX {
        return Ok(());
    }
    Err(not(format!("{count} {what}, at most {ITEMS_MAX}")))
}

fn signature(sub: &SubType) -> Signature {
    let CompositeInnerType::Func(function) = &sub.composite_type.inner else { return None };
    let values = |types: &[ValType]| {
        let value = |ty: &ValType| match ty {
            ValType::I32 => Some(Value::I32),
            ValType::I64 => Some(Value::I64),
            _ => None,
        };
        types.iter().map(value).collect::<Option<Vec<_>>>()
    };
    values(function.params()).zip(values(function.results()))
}
