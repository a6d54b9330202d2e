//! The host functions that a Wasm module imports.

use super::instance::State;
use super::scan::Scan;
use super::wasi;
use crate::calls::{self, Memory};
use crate::context::Context;
use crate::error::LoadError;
use wasmtime::{Caller, Engine, Extern, FuncType, Linker, Val, ValType};
use zepto_abi::plugin::{IMPORT_MODULE, PluginStatus};

/// The linear memory of an instance.
pub(super) struct Linear<'a>(&'a mut [u8]);

impl Linear<'_> {
    /// The `len` bytes at an address; `None` if they are not all in the memory.
    pub fn range(&mut self, address: u64, len: u32) -> Option<&mut [u8]> {
        self.0.get_mut(usize::try_from(address).ok()?..)?.get_mut(..len as usize)
    }
}

impl Memory for Linear<'_> {
    fn read(&self, address: u64, len: u32) -> Option<Vec<u8>> {
        self.0.get(usize::try_from(address).ok()?..)?.get(..len as usize).map(<[u8]>::to_vec)
    }

    fn write(&mut self, address: u64, bytes: &[u8]) -> Option<()> {
        self.range(address, bytes.len().try_into().ok()?)?.copy_from_slice(bytes);
        Some(())
    }
}

/// An address in a module's memory.
type Address = u32;

/// A linker with all functions of this host.
pub(super) fn linker(engine: &Engine) -> Result<Linker<State>, LoadError> {
    let mut linker = Linker::new(engine);
    macro_rules! link {
        ($($name:ident($($arg:ident: $type:ident),*))*) => {$(
            linker.func_wrap(
                IMPORT_MODULE,
                stringify!($name),
                |mut caller: Caller<'_, State>, handle: u64 $(, $arg: $type)*| {
                    called(&mut caller, handle, |context, memory| {
                        calls::$name(context, memory $(, calls::wide!($type $arg))*)
                    })
                },
            )
            .map_err(|error| LoadError::System(error.to_string()))?;
        )*};
    }
    calls::host_functions!(link);
    wasi::link(&mut linker).map_err(|error| LoadError::System(error.to_string()))?;
    // A module may import a function twice.
    linker.allow_shadowing(true);
    Ok(linker)
}

/// Begins a host call, unless the deadline has passed: a module without a loop could otherwise make
/// any number of them.
pub(super) fn enter<'a>(
    caller: &'a mut Caller<'_, State>,
) -> wasmtime::Result<(Linear<'a>, &'a mut State)> {
    caller.data_mut().deadline.left()?;
    let known = caller.data().memory;
    let memory = known.or_else(|| caller.get_export("memory").and_then(Extern::into_memory));
    let (memory, state) = match memory {
        Some(memory) => memory.data_and_store_mut(caller),
        // The module exports the host's own function, so there is no calling code.
        None => (&mut [][..], caller.data_mut()),
    };
    Ok((Linear(memory), state))
}

/// Makes a host call for an instance, if the handle is its own.
fn called(
    caller: &mut Caller<'_, State>,
    handle: u64,
    call: impl FnOnce(&mut Context, &mut Linear<'_>) -> i32,
) -> wasmtime::Result<i32> {
    let (mut memory, state) = enter(caller)?;
    if handle != state.context.handle() {
        return Ok(state.context.refuse_handle().code());
    }
    Ok(call(&mut state.context, &mut memory))
}

/// Adds the functions that only return an error: those of later hosts, and most of WASI.
pub(super) fn add_refusing(
    linker: &mut Linker<State>,
    module: &wasmtime::Module,
    scan: &Scan,
) -> Result<(), LoadError> {
    for import in module.imports() {
        let is_wasi = import.module() == wasi::MODULE;
        let name = import.name().to_owned();
        let refuses = if is_wasi { wasi::is_closed(&name) } else { scan.unknown.contains(&name) };
        let Some(ty) = import.ty().func().filter(|_| refuses).cloned() else { continue };
        let ty = FuncType::new(module.engine(), ty.params(), [ValType::I32]);
        let refuse = move |mut caller: Caller<'_, State>, _: &[Val], results: &mut [Val]| {
            let (_, state) = enter(&mut caller)?;
            results.fill(Val::I32(if is_wasi {
                wasi::refuse(state, &name)
            } else {
                state.context.end_call(&name, Err(PluginStatus::Unsupported))
            }));
            Ok(())
        };
        let added = linker.func_new(import.module(), import.name(), ty, refuse);
        added.map_err(|error| LoadError::Link(error.to_string()))?;
    }
    Ok(())
}
