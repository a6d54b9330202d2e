//! One instance of a native plugin. Its calls cannot be interrupted, so callers need a deadline.

use super::current::lend;
use super::library::{Library, register, unregister};
use crate::context::{Context, Phase};
use core::ffi::c_void;
use std::sync::Arc;

/// An instance of a native plugin.
pub struct NativeInstance {
    library: Library,
    /// `None` while a call runs: it is lent to the thread.
    context: Option<Box<Context>>,
    /// The handle of the context, for the time when the context is lent.
    handle: u64,
    plugin: i64,
    /// The current message. Messages are 8-aligned.
    inbox: Vec<u64>,
}

impl NativeInstance {
    /// An instance that is not open yet.
    pub fn new(library: &Library, context: Context) -> Self {
        let handle = context.handle();
        register(handle, Arc::clone(&context.setting().waker));
        let context = Some(Box::new(context));
        Self { library: library.clone(), context, handle, plugin: -1, inbox: Vec::new() }
    }

    /// The host's state for this instance.
    ///
    /// # Panics
    /// Never: the context is lent only while a call runs, which borrows the instance.
    pub fn context(&mut self) -> &mut Context {
        self.context.as_deref_mut().expect("no call runs")
    }

    /// Calls `open`. Returns the plugin's handle, or a negative status.
    pub fn open(&mut self, message: &[u8]) -> i64 {
        let open = self.library.open;
        let handle = self.handle;
        self.plugin = self.call(Phase::Working, message, |at, len| {
            // SAFETY: the function has the type in the header, the library is never closed, and the
            // message is readable during the call.
            unsafe { open(handle, at, len) }
        });
        self.plugin
    }

    /// Calls `event` and returns its status.
    pub fn event(&mut self, message: &[u8]) -> i32 {
        let event = self.library.event;
        let plugin = self.plugin;
        self.call(Phase::Working, message, |at, len| {
            // SAFETY: as for `open`.
            unsafe { event(plugin, at, len) }
        })
    }

    /// Calls `close` and returns its status.
    pub fn close(&mut self) -> i32 {
        let close = self.library.close;
        let plugin = self.plugin;
        self.call(Phase::Closing, &[], |_, _| {
            // SAFETY: as for `open`; it gets no message.
            unsafe { close(plugin) }
        })
    }

    fn call<R>(
        &mut self,
        phase: Phase,
        message: &[u8],
        call: impl FnOnce(*const c_void, u32) -> R,
    ) -> R {
        self.inbox.clear();
        let (words, rest) = message.as_chunks();
        self.inbox.extend(words.iter().copied().map(u64::from_ne_bytes));
        if !rest.is_empty() {
            let mut word = [0; 8];
            word[..rest.len()].copy_from_slice(rest);
            self.inbox.push(u64::from_ne_bytes(word));
        }
        let at = self.inbox.as_ptr().cast::<c_void>();
        self.context().set_phase(phase);
        let result = lend(&mut self.context, || call(at, message.len() as u32));
        self.context().set_phase(Phase::Idle);
        result
    }
}

impl Drop for NativeInstance {
    fn drop(&mut self) {
        unregister(self.handle);
    }
}
