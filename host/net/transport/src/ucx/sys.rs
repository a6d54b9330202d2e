//! The part of libucp's C interface that is used here, for versions from 1.12 on.
//!
//! Source: `ucp/api/ucp.h` and `ucs/type/status.h` of UCX. UCX reads only the fields of a parameter
//! struct that its `field_mask` names. Later versions append fields, so each struct has room for
//! more. `ucp_init`, `UCS_PTR_STATUS` and similar functions are inline in C and rewritten here.

use core::ffi::{c_char, c_int, c_uint, c_void};
use libloading::os::unix::Library;

/// `ucs_status_t`: a packed enum of one signed byte. 0 is done, 1 in progress, negative an error.
pub type Status = i8;
/// `ucs_status_ptr_t`: NULL if the call is done, a status if it failed, or a request.
pub type StatusPointer = *mut c_void;

pub const OK: Status = 0;
pub const IN_PROGRESS: Status = 1;
/// Pointers from this value up to -1 are statuses.
const STATUS_LAST: isize = -100;

macro_rules! handles {
    ($($name:ident)*) => {$(
        #[doc = concat!(stringify!($name), ": a pointer that only UCX dereferences.")]
        pub type $name = *mut c_void;
    )*};
}

handles!(Config ContextHandle WorkerHandle Address Endpoint MemoryHandle RemoteKey);

/// Room for fields that later versions append.
type Room = [u64; 32];

pub const PARAM_FEATURES: u64 = 1;
pub const PARAM_WORKERS_SHARED: u64 = 0x20;
pub const FEATURE_PUTS: u64 = 2;
pub const FEATURE_WAKEUP: u64 = 0x10;
pub const FEATURE_MESSAGES: u64 = 0x40;
/// Prints the settings of a configuration, without their documentation.
pub const PRINT_SETTINGS: c_int = 1;

/// `ucp_params_t`.
#[repr(C)]
#[derive(Default)]
pub struct ContextParams {
    pub field_mask: u64,
    pub features: u64,
    /// Size and callbacks of requests, and a tag mask.
    pub unused: [u64; 4],
    pub workers_shared: c_int,
    pub room: Room,
}

pub const WORKER_PARAM_THREAD_MODE: u64 = 1;
/// Any thread, one at a time.
pub const THREAD_MODE_SERIALIZED: c_int = 1;

/// `ucp_worker_params_t`.
#[repr(C)]
#[derive(Default)]
pub struct WorkerParams {
    pub field_mask: u64,
    pub thread_mode: c_int,
    pub room: Room,
}

pub const ENDPOINT_PARAM_ADDRESS: u64 = 1;
pub const ENDPOINT_PARAM_ERROR_MODE: u64 = 2;
pub const ENDPOINT_PARAM_ERROR_HANDLER: u64 = 4;
pub const ERROR_MODE_NONE: c_int = 0;
pub const ERROR_MODE_PEER: c_int = 1;
/// No transport reaches the peer, or none that supports the requested error mode.
pub const UNREACHABLE: Status = -6;

/// `ucp_err_handler_cb_t`: argument, endpoint, and error.
pub type ErrorHandler = unsafe extern "C" fn(*mut c_void, Endpoint, Status);

/// `ucp_ep_params_t`.
#[repr(C)]
pub struct EndpointParams {
    pub field_mask: u64,
    pub address: *const c_void,
    pub error_mode: c_int,
    pub error_handler: ErrorHandler,
    pub error_argument: *mut c_void,
    pub room: Room,
}

pub const MAP_PARAM_ADDRESS: u64 = 1;
pub const MAP_PARAM_LENGTH: u64 = 2;
pub const MAP_PARAM_FLAGS: u64 = 4;
pub const MAP_ALLOCATE: c_uint = 2;

/// `ucp_mem_map_params_t`.
#[repr(C)]
pub struct MapParams {
    pub field_mask: u64,
    pub address: *mut c_void,
    pub length: usize,
    pub flags: c_uint,
    pub room: Room,
}

pub const MEMORY_ADDRESS: u64 = 1;
pub const MEMORY_LENGTH: u64 = 2;

/// `ucp_mem_attr_t`.
#[repr(C)]
pub struct MemoryAttributes {
    pub field_mask: u64,
    pub address: *mut c_void,
    pub length: usize,
    pub room: Room,
}

pub const REQUEST_FLAGS: u32 = 0x10;
/// Sends the whole message at once, without asking the receiver first.
pub const MESSAGE_EAGER: u32 = 2;
/// Closes at once, even with messages in transit.
pub const CLOSE_FORCE: u32 = 1;

/// `ucp_request_param_t`: flags, without a callback.
#[repr(C)]
#[derive(Default)]
pub struct RequestParams {
    pub mask: u32,
    pub flags: u32,
    pub room: Room,
}

/// `ucp_am_recv_param_t`.
#[repr(C)]
pub struct MessageParams {
    pub flags: u64,
    /// Not used, like the fields after it.
    pub reply_endpoint: Endpoint,
}

/// Set if the data of a message did not arrive with it.
pub const MESSAGE_RENDEZVOUS: u64 = 1 << 17;

/// `ucp_am_recv_callback_t`: argument, header and its size, data and its size, parameters.
pub type Handler = unsafe extern "C" fn(
    *mut c_void,
    *const c_void,
    usize,
    *mut c_void,
    usize,
    *const MessageParams,
) -> Status;

/// Id, flags, function and argument.
pub const HANDLER_FIELDS: u64 = 1 | 2 | 4 | 8;
pub const HANDLER_WHOLE_MESSAGES: u32 = 1;

/// `ucp_am_handler_param_t`.
#[repr(C)]
pub struct HandlerParams {
    pub field_mask: u64,
    pub id: c_uint,
    pub flags: u32,
    pub handler: Handler,
    pub argument: *mut c_void,
    pub room: Room,
}

const _: () = {
    use core::mem::offset_of;
    assert!(offset_of!(ContextParams, workers_shared) == 48 && size_of::<ContextParams>() >= 80);
    assert!(offset_of!(WorkerParams, thread_mode) == 8 && size_of::<WorkerParams>() >= 200);
    assert!(offset_of!(EndpointParams, error_mode) == 16);
    assert!(offset_of!(EndpointParams, error_argument) == 32);
    assert!(size_of::<EndpointParams>() >= 104);
    assert!(offset_of!(MapParams, flags) == 24 && size_of::<MapParams>() >= 40);
    assert!(offset_of!(MemoryAttributes, length) == 16 && size_of::<MemoryAttributes>() >= 32);
    assert!(offset_of!(RequestParams, flags) == 4 && size_of::<RequestParams>() >= 72);
    assert!(offset_of!(HandlerParams, argument) == 24);
};

/// `ucp_get_version`, which exists in every version.
pub type GetVersion = unsafe extern "C" fn(*mut c_uint, *mut c_uint, *mut c_uint);

macro_rules! functions {
    ($($name:ident: fn($($argument:ty),*) $(-> $result:ty)?;)*) => {
        /// The functions of libucp, and `ucs_status_string` of a library that it links to.
        pub struct Functions {
            $(pub $name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
        }

        impl Functions {
            /// Looks up all functions. The error is the name of a missing function.
            ///
            /// # Safety
            /// The library must be UCX, and must never be closed.
            pub unsafe fn load(library: &Library) -> Result<Self, &'static str> {
                Ok(Self {
                    $($name: {
                        let name = concat!(stringify!($name), "\0");
                        // SAFETY: the caller passes UCX, and the types are those of its header.
                        let found = unsafe { library.get(name.as_bytes()) };
                        *found.map_err(|_| stringify!($name))?
                    },)*
                })
            }
        }
    };
}

functions! {
    ucp_config_read: fn(*const c_char, *const c_char, *mut Config) -> Status;
    ucp_config_modify: fn(Config, *const c_char, *const c_char) -> Status;
    ucp_config_print: fn(Config, *mut libc::FILE, *const c_char, c_int);
    ucp_config_release: fn(Config);
    ucp_init_version: fn(
        c_uint, c_uint, *const ContextParams, Config, *mut ContextHandle
    ) -> Status;
    ucp_context_print_info: fn(ContextHandle, *mut libc::FILE);
    ucp_worker_create: fn(ContextHandle, *const WorkerParams, *mut WorkerHandle) -> Status;
    ucp_worker_destroy: fn(WorkerHandle);
    ucp_worker_get_address: fn(WorkerHandle, *mut Address, *mut usize) -> Status;
    ucp_worker_release_address: fn(WorkerHandle, Address);
    ucp_worker_progress: fn(WorkerHandle) -> c_uint;
    ucp_worker_fence: fn(WorkerHandle) -> Status;
    ucp_worker_get_efd: fn(WorkerHandle, *mut c_int) -> Status;
    ucp_worker_arm: fn(WorkerHandle) -> Status;
    ucp_worker_signal: fn(WorkerHandle) -> Status;
    ucp_worker_set_am_recv_handler: fn(WorkerHandle, *const HandlerParams) -> Status;
    ucp_ep_create: fn(WorkerHandle, *const EndpointParams, *mut Endpoint) -> Status;
    ucp_ep_flush_nbx: fn(Endpoint, *const RequestParams) -> StatusPointer;
    ucp_ep_close_nbx: fn(Endpoint, *const RequestParams) -> StatusPointer;
    ucp_ep_print_info: fn(Endpoint, *mut libc::FILE);
    ucp_mem_map: fn(ContextHandle, *const MapParams, *mut MemoryHandle) -> Status;
    ucp_mem_unmap: fn(ContextHandle, MemoryHandle) -> Status;
    ucp_mem_query: fn(MemoryHandle, *mut MemoryAttributes) -> Status;
    ucp_rkey_pack: fn(ContextHandle, MemoryHandle, *mut *mut c_void, *mut usize) -> Status;
    ucp_rkey_buffer_release: fn(*mut c_void);
    ucp_ep_rkey_unpack: fn(Endpoint, *const c_void, *mut RemoteKey) -> Status;
    ucp_rkey_destroy: fn(RemoteKey);
    ucp_put_nbx: fn(
        Endpoint, *const c_void, usize, u64, RemoteKey, *const RequestParams
    ) -> StatusPointer;
    ucp_am_send_nbx: fn(
        Endpoint, c_uint, *const c_void, usize, *const c_void, usize, *const RequestParams
    ) -> StatusPointer;
    ucp_request_check_status: fn(*mut c_void) -> Status;
    ucp_request_free: fn(*mut c_void);
    ucs_status_string: fn(Status) -> *const c_char;
}

/// The result of a call that may take time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The call is done.
    Done,
    /// The call is in progress. The caller must free the request.
    Request(*mut c_void),
    /// The call failed.
    Failed(Status),
}

impl Outcome {
    /// Decodes a pointer, like `UCS_PTR_IS_PTR` and similar macros.
    pub fn of(pointer: StatusPointer) -> Self {
        match pointer.addr() as isize {
            0 => Self::Done,
            status @ STATUS_LAST..0 => Self::Failed(status as Status),
            _ => Self::Request(pointer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_pointers_are_decoded() {
        let at = |address: isize| core::ptr::without_provenance_mut::<c_void>(address as usize);
        assert_eq!(Outcome::of(at(0)), Outcome::Done);
        assert_eq!(Outcome::of(at(-1)), Outcome::Failed(-1));
        assert_eq!(Outcome::of(at(-100)), Outcome::Failed(-100));
        assert_eq!(Outcome::of(at(-101)), Outcome::Request(at(-101)));
        assert_eq!(Outcome::of(at(4096)), Outcome::Request(at(4096)));
    }
}
