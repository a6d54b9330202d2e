//! One instance of a Wasm plugin. After a trap it is never called again: wasmtime would allow that,
//! but the memory may be in any state.

use super::engine::Module;
use super::fault::fault_of;
use super::limiter::Limiter;
use super::printed::Printed;
use super::scan::INITIALIZE;
use super::ticker::Deadline;
use crate::context::{Context, Phase};
use crate::error::LoadError;
use crate::instance::{Fault, FaultKind};
use core::time::Duration;
use std::sync::Arc;
use wasmtime::{
    Export, Global, Instance, Memory, Store, TypedFunc, UpdateDeadline, WasmParams, WasmResults,
};
use zepto_message::Info;

/// Smallest size of the inbox, where the host writes messages.
const INBOX_BYTES: u32 = 4096;
/// Messages are 8-aligned.
const ALIGN: u32 = 8;

/// The data in the wasmtime store of an instance.
pub(super) struct State {
    pub context: Context,
    pub deadline: Deadline,
    pub limiter: Limiter,
    pub printed: Printed,
    /// Whether it has called `random_get`.
    pub is_seeded: bool,
    /// The instance's memory; none while its start function runs.
    pub memory: Option<Memory>,
}

/// An instance of a Wasm plugin.
pub struct WasmInstance {
    pub(super) machine: Machine,
    pub(super) memory: Memory,
    /// The mutable globals that it exports.
    pub(super) globals: Vec<Global>,
    functions: Functions,
    pub(super) inbox: Inbox,
    pub(super) handle: i64,
}

/// The buffer in the plugin's memory into which the host writes messages.
#[derive(Clone, Copy, Default)]
pub(super) struct Inbox {
    /// The address from the plugin's allocator; zero if there is no buffer.
    pub at: u32,
    pub capacity: u32,
}

/// Runs the code of an instance. It is separate from `Functions`, so that a call can borrow its
/// function: a clone would change four reference counts that all threads share.
pub(super) struct Machine {
    pub store: Store<State>,
    is_dead: bool,
}

struct Functions {
    info: TypedFunc<(), u32>,
    open: TypedFunc<(u64, u32, u32), i64>,
    event: TypedFunc<(i64, u32, u32), i32>,
    close: TypedFunc<i64, i32>,
    alloc: TypedFunc<u32, u32>,
    free: TypedFunc<(u32, u32), ()>,
}

impl Functions {
    fn of(instance: &Instance, store: &mut Store<State>) -> wasmtime::Result<Self> {
        Ok(Self {
            info: instance.get_typed_func(&mut *store, "zp_plugin_info_v1")?,
            open: instance.get_typed_func(&mut *store, "zp_plugin_open_v1")?,
            event: instance.get_typed_func(&mut *store, "zp_plugin_event_v1")?,
            close: instance.get_typed_func(&mut *store, "zp_plugin_close_v1")?,
            alloc: instance.get_typed_func(&mut *store, "zp_alloc_v1")?,
            free: instance.get_typed_func(&mut *store, "zp_free_v1")?,
        })
    }
}

impl WasmInstance {
    /// Instantiates a module. Its start function and then its `_initialize` run, if it has them,
    /// each with the deadline of `open`.
    ///
    /// # Errors
    /// When it needs more memory than its limit, or one of these functions fails.
    pub fn new(module: &Module, context: Context) -> Result<Self, LoadError> {
        let limits = context.setting().limits;
        let state = State {
            context,
            deadline: Deadline::new(Arc::clone(&module.ticker)),
            limiter: Limiter::new(limits.memory.0 as usize),
            printed: Printed::default(),
            is_seeded: false,
            memory: None,
        };
        let mut store = Store::new(module.pre.module().engine(), state);
        store.limiter(|state| &mut state.limiter);
        store.epoch_deadline_callback(|mut store| {
            store.data_mut().deadline.left()?;
            Ok(UpdateDeadline::Continue(1))
        });
        let mut machine = Machine { store, is_dead: false };
        let made = machine.run(limits.open(), Phase::Idle, |store| module.pre.instantiate(store));
        let instance = made.map_err(|fault| LoadError::Link(fault.text))?;
        let store = &mut machine.store;
        let link = |error| LoadError::Link(format!("{error:#}"));
        let functions = Functions::of(&instance, store).map_err(link)?;
        let memory = instance.get_memory(&mut *store, "memory");
        let memory = memory.ok_or_else(|| LoadError::NotAPlugin("it has no memory".into()))?;
        store.data_mut().memory = Some(memory);
        let mut globals =
            Vec::from_iter(instance.exports(&mut *store).filter_map(Export::into_global));
        globals.retain(|global| global.ty(&*store).mutability().is_var());
        if module.scan.is_reactor {
            let initialize = instance.get_typed_func::<(), ()>(store, INITIALIZE).map_err(link)?;
            let done = machine.call(limits.open(), Phase::Idle, &initialize, ());
            done.map_err(|fault| LoadError::Open(format!("{INITIALIZE}: {fault}")))?;
        }
        Ok(Self { machine, memory, globals, functions, inbox: Inbox::default(), handle: -1 })
    }

    /// The host's state for this instance.
    pub fn context(&mut self) -> &mut Context {
        &mut self.machine.store.data_mut().context
    }

    /// Reads the plugin's descriptor.
    ///
    /// # Errors
    /// When the plugin traps, or returns no descriptor.
    pub fn info(&mut self) -> Result<Info, LoadError> {
        let within = self.context().setting().limits.open();
        let at = self.machine.call(within, Phase::Idle, &self.functions.info, ());
        let at = at.map_err(|fault| LoadError::Open(fault.to_string()))? as usize;
        let bytes = self.memory.data(&self.machine.store).get(at..).unwrap_or_default();
        Info::read(bytes)
            .ok_or_else(|| LoadError::NotAPlugin("zp_plugin_info_v1 returns no descriptor".into()))
    }

    /// Calls `open`. Returns the plugin's handle, or a negative status.
    ///
    /// # Errors
    /// When the plugin traps or exceeds the deadline.
    pub fn open(&mut self, message: &[u8], within: Duration) -> Result<i64, Fault> {
        let (at, len) = self.put(message)?;
        let parameters = (self.context().handle(), at, len);
        let open = &self.functions.open;
        self.handle = self.machine.call(within, Phase::Working, open, parameters)?;
        Ok(self.handle)
    }

    /// Calls `event` and returns its status.
    ///
    /// # Errors
    /// When the plugin traps or exceeds the deadline.
    #[inline]
    pub fn event(&mut self, message: &[u8], within: Duration) -> Result<i32, Fault> {
        let (at, len) = self.put(message)?;
        let parameters = (self.handle, at, len);
        self.machine.call(within, Phase::Working, &self.functions.event, parameters)
    }

    /// Calls `close` and returns its status.
    ///
    /// # Errors
    /// When the plugin traps or exceeds the deadline.
    pub fn close(&mut self, within: Duration) -> Result<i32, Fault> {
        self.machine.call(within, Phase::Closing, &self.functions.close, self.handle)
    }

    /// Size of its memory in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.memory.data_size(&self.machine.store)
    }

    /// Copies a message into the inbox, which grows if necessary.
    #[inline]
    fn put(&mut self, message: &[u8]) -> Result<(u32, u32), Fault> {
        if message.len() > self.inbox.capacity as usize {
            self.grow(message.len())?;
        }
        let Inbox { at, capacity } = self.inbox;
        // Checked at every use, since the address comes from the plugin.
        let begin = at as usize;
        let memory = self.memory.data_mut(&mut self.machine.store);
        let space = memory.get_mut(begin..begin + capacity as usize);
        match space.and_then(|space| space.get_mut(..message.len())) {
            Some(space) if at != 0 && at.is_multiple_of(ALIGN) => space.copy_from_slice(message),
            _ => return Err(self.without_inbox()),
        }
        Ok((at, message.len() as u32))
    }

    #[cold]
    fn without_inbox(&mut self) -> Fault {
        self.machine.is_dead = true;
        let Inbox { at, capacity } = self.inbox;
        let name = &self.context().setting().name;
        let text = format!(
            "zp_alloc_v1 returned {at:#x} for {capacity} bytes; if the plugin is out of memory, \
             raise --limit {name}:mem=..."
        );
        Fault::new(FaultKind::Broken, text)
    }

    /// Allocates a new inbox: with spare room, or else just large enough for this message.
    #[cold]
    fn grow(&mut self, len: usize) -> Result<(), Fault> {
        let len = u32::try_from(len);
        let len = len.map_err(|_| Fault::new(FaultKind::Broken, "a message above 4 GiB".into()))?;
        let within = self.context().setting().limits.open();
        let Functions { alloc, free, .. } = &self.functions;
        let inbox = core::mem::take(&mut self.inbox);
        if inbox.at != 0 {
            self.machine.call(within, Phase::Idle, free, (inbox.at, inbox.capacity))?;
        }
        let roomy = len.max(INBOX_BYTES).checked_next_power_of_two().unwrap_or(len);
        for capacity in [roomy, len.next_multiple_of(ALIGN)] {
            let at = self.machine.call(within, Phase::Idle, alloc, capacity)?;
            self.inbox = Inbox { at, capacity };
            if self.inbox.at != 0 {
                break;
            }
        }
        Ok(())
    }
}

impl Machine {
    #[inline]
    fn call<P: WasmParams, R: WasmResults>(
        &mut self,
        within: Duration,
        phase: Phase,
        function: &TypedFunc<P, R>,
        parameters: P,
    ) -> Result<R, Fault> {
        self.run(within, phase, |store| function.call(store, parameters))
    }

    /// Runs code of the module with a deadline.
    #[inline]
    fn run<R>(
        &mut self,
        within: Duration,
        phase: Phase,
        code: impl FnOnce(&mut Store<State>) -> wasmtime::Result<R>,
    ) -> Result<R, Fault> {
        if self.is_dead {
            return Err(Fault::new(FaultKind::Broken, "the instance failed before".into()));
        }
        self.store.set_epoch_deadline(1);
        let state = self.store.data_mut();
        state.deadline.begin(within);
        state.context.set_phase(phase);
        let result = code(&mut self.store);
        let state = self.store.data_mut();
        state.context.set_phase(Phase::Idle);
        state.deadline.end();
        let has_printed = state.printed.is_used;
        let complaint = if has_printed { state.printed.finish(&mut state.context) } else { None };
        result.map_err(|error| {
            self.is_dead = true;
            fault_of(&error, state, complaint)
        })
    }
}
