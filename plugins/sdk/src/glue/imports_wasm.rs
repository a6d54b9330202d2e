//! The host functions of a Wasm plugin, imported from `zepto_host_v1`.

macro_rules! imports {
    ($($name:ident($($arg:ident: $type:ty),*);)*) => {
        #[link(wasm_import_module = "zepto_host_v1")]
        unsafe extern "C" {
            $(pub fn $name(ctx: u64 $(, $arg: $type)*) -> i32;)*
        }
    };
}

#[allow(dead_code, reason = "the SDK does not use `wake`")]
pub(super) mod raw {
    host_functions!(imports);
}

/// Calls a host function.
macro_rules! host {
    ($name:ident($($arg:expr),*)) => {
        // SAFETY: every pointer comes from a slice or reference that outlives the call, and has its
        // length. The host checks addresses and keeps no pointer.
        unsafe { $crate::glue::imports::raw::$name($($arg),*) }
    };
}

/// Logs the text of a panic before it aborts, because the host sees only a trap.
pub fn log_panics(ctx: u64) {
    std::panic::set_hook(Box::new(move |panic| {
        let text = panic.to_string();
        let _left_out = super::calls::log(ctx, zepto_abi::plugin::LOG_ERROR, text.as_bytes());
        let status = zepto_abi::plugin::PluginStatus::Panic.code();
        let _left_out = super::calls::set_error(ctx, status, text.as_bytes());
    }));
}
