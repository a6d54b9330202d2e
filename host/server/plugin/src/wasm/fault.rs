//! Describes in one line why a call ended its instance: the cause, what to do, and where it was.

use super::instance::State;
use super::wasi::Quit;
use crate::context::clip;
use crate::instance::{Fault, FaultKind};
use core::fmt::Write;
use wasmtime::{Error, FrameInfo, Trap, WasmBacktrace};
use zepto_core::limits::PLUGIN_EVENT_MS_MAX;

/// Functions of the stack that are named, and the bytes of each name.
const FRAMES_MAX: usize = 8;
const NAME_BYTES: usize = 80;

/// The fault behind an error of wasmtime. `complaint` is what the call printed to standard error.
#[cold]
pub(super) fn fault_of(error: &Error, state: &State, complaint: Option<String>) -> Fault {
    let setting = state.context.setting();
    let name = &setting.name;
    let ms = state.deadline.within.as_millis();
    let (kind, mut text) = match (error.downcast_ref::<Trap>(), error.downcast_ref::<Quit>()) {
        (Some(Trap::Interrupt), _) if ms >= PLUGIN_EVENT_MS_MAX.into() => {
            (FaultKind::Deadline, format!("interrupted after {ms} ms, the most that it may take"))
        }
        (Some(Trap::Interrupt), _) => (
            FaultKind::Deadline,
            format!("interrupted after {ms} ms; if it needs more, raise --limit {name}:event=..."),
        ),
        (Some(trap), _) => {
            (FaultKind::Trap, trap.to_string().trim_start_matches("wasm trap: ").to_owned())
        }
        (_, Some(quit @ Quit::Exit(_))) => (FaultKind::Trap, quit.to_string()),
        (_, Some(quit @ Quit::Sleep(_))) => (FaultKind::Deadline, quit.to_string()),
        (None, None) => (FaultKind::Broken, error.root_cause().to_string()),
    };
    let mut add = |more: core::fmt::Arguments<'_>| write!(text, "; {more}").unwrap_or_default();
    if state.limiter.has_refused {
        let limit = setting.limits.memory;
        add(format_args!("it wanted more than {limit} of memory: raise --limit {name}:mem=..."));
    }
    if !state.context.last_error().is_empty() {
        add(format_args!("its last error was \"{}\"", state.context.last_error()));
    }
    if let Some(complaint) = complaint {
        add(format_args!("it printed \"{complaint}\""));
    }
    let frames = error.downcast_ref::<WasmBacktrace>().map_or(&[][..], WasmBacktrace::frames);
    if !frames.is_empty() {
        let names: Vec<String> = frames.iter().take(FRAMES_MAX).map(name_of).collect();
        add(format_args!("in {}", names.join(" < ")));
    }
    Fault::new(kind, text)
}

fn name_of(frame: &FrameInfo) -> String {
    match frame.func_name() {
        Some(name) => clip(name.as_bytes(), NAME_BYTES),
        None => format!("function {}", frame.func_index()),
    }
}
