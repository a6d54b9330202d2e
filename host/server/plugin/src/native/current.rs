//! The instance whose call runs on this thread. Host calls from this thread belong to it.

use crate::context::Context;
use core::cell::RefCell;
use zepto_abi::plugin::PluginStatus;

thread_local! {
    static CURRENT: RefCell<Option<Box<Context>>> = const { RefCell::new(None) };
}

/// Runs a call into a plugin, during which the plugin may call the host.
pub(super) fn lend<R>(context: &mut Option<Box<Context>>, call: impl FnOnce() -> R) -> R {
    let before = CURRENT.with(|current| current.replace(context.take()));
    let result = call();
    *context = CURRENT.with(|current| current.replace(before));
    result
}

/// Makes a host call for the instance whose call runs here, if the handle is its own.
pub(super) fn with(handle: u64, call: impl FnOnce(&mut Context) -> i32) -> i32 {
    CURRENT.with(|current| {
        // Only a callback into a plugin could nest host calls, and there are no callbacks.
        let Ok(mut current) = current.try_borrow_mut() else {
            return PluginStatus::BadState.code();
        };
        let Some(context) = current.as_deref_mut() else { return PluginStatus::BadState.code() };
        if context.handle() != handle {
            return context.refuse_handle().code();
        }
        call(context)
    })
}
