//! The UCX context, one per process, and its settings.

use super::library::{LIBRARY, Ucp, UcxError};
use super::memory::Memory;
use super::sys::{self, OK};
use super::{gate, printed};
use crate::transport::TransportError;
use core::fmt;
use core::ptr::{null, null_mut};
use core::time::Duration;
use std::collections::BTreeSet;
use std::ffi::{CStr, CString};
use std::sync::{Mutex, OnceLock};
use zepto_core::hash::digest;
use zepto_core::limits::UCX_LAST_WORD_TIMEOUT_MS;
use zepto_core::lock::Lock;

/// Settings that lanes depend on, for the versions of UCX that have them.
const REQUIRED: [(&CStr, &CStr); 6] = [
    // UCX would register the source of a large put while it sends.
    (c"ZCOPY_THRESH", c"inf"),
    // A strong fence waits for the peer. A weak one orders only the puts of one connection.
    (c"FENCE_MODE", c"weak"),
    (c"MAX_RMA_RAILS", c"1"),
    (c"MAX_RNDV_RAILS", c"1"),
    // A real put would overtake an emulated one.
    (c"PROTOS", c"^put/am/*,put/rndv"),
    // Lanes have heartbeats of their own. With those of UCX 1.13, the process aborts when an
    // endpoint fails or closes while it connects over RDMA.
    (c"KEEPALIVE_INTERVAL", c"inf"),
];

/// UCX would open a connection on each path of an NDR card or a bonded port, and puts on several
/// connections have no order. Its drivers know this setting, and warn about it if none is in use.
const ONE_PATH: (&CStr, &CStr) = (c"IB_NUM_PATHS", c"1");
/// The first UCX that survives a reset of its TCP connection while its handshake waits to be sent.
/// Earlier ones go on using the endpoint that the failed send has destroyed: they abort at an
/// assertion, or are built without it.
const SURVIVES_RESETS: (u32, u32) = (1, 24);
/// UCX does not wait for TCP connections: a firewall that drops packets would block its thread for
/// two minutes. It warns about this setting if its TCP is not in use.
const NO_WAITING: (&CStr, &CStr) = (c"TCP_CONN_NB", c"y");
/// Has an entry `uverbsN` for each RDMA device.
const RDMA_DEVICES: &str = "/dev/infiniband";

/// libucp with its context. It lives as long as the process, because addresses that other processes
/// have received cannot be revoked.
pub struct Context {
    pub ucp: Ucp,
    pub handle: sys::ContextHandle,
    /// The options with which it was opened.
    pub options: UcxOptions,
    pub rdma_devices: BTreeSet<String>,
    /// Whether UCX would have chosen its own TCP, and is kept off it.
    pub avoids_tcp: bool,
    process: u32,
    place: OnceLock<MemoryDomain>,
}

// SAFETY: several threads may use the context (`workers_shared`).
unsafe impl Send for Context {}
// SAFETY: as above.
unsafe impl Sync for Context {}

/// Identifies processes that can share memory. The first hash is of the kernel's boot id, the
/// second of the user and of its IPC and user namespaces.
pub type MemoryDomain = [u64; 2];
const NOWHERE: MemoryDomain = [0; 2];

/// Settings for UCX in addition to its environment variables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UcxOptions {
    /// The library: a name that the loader finds, or a path. The default is [`super::LIBRARY`].
    pub library: String,
    /// Network devices that UCX may use; `None` means all. `UCX_NET_DEVICES` takes precedence.
    pub devices: Option<String>,
    /// Whether UCX may choose its own TCP in any version. By default, a version before 1.24 uses it
    /// only if `UCX_TLS` names it.
    pub allows_tcp: bool,
    /// Time for a peer to take a message of a closed lane. After that, the endpoint to the peer is
    /// closed, and with it every lane to this peer. The default is 30 s: a peer that was stopped
    /// for less time keeps its other lanes.
    pub close_timeout: Duration,
}

impl Default for UcxOptions {
    fn default() -> Self {
        let close_timeout = Duration::from_millis(UCX_LAST_WORD_TIMEOUT_MS);
        Self { library: LIBRARY.into(), devices: None, allows_tcp: false, close_timeout }
    }
}

impl UcxOptions {
    /// The options with which this process has opened UCX, if it has.
    pub fn in_use() -> Option<Self> {
        Context::opened().map(|context| context.options.clone())
    }

    /// For a process whose cluster is on loopback, UCX must not be reachable from elsewhere.
    pub fn new(library: &str, is_loopback: bool) -> Self {
        let devices = is_loopback.then(|| "lo".to_owned());
        Self { library: library.into(), devices, ..Self::default() }
    }
}

impl fmt::Display for UcxOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let devices = self.devices.as_deref().unwrap_or("all");
        let library = &self.library;
        let timeout = self.close_timeout;
        write!(f, "library {library}, network devices {devices}, close timeout {timeout:?}")
    }
}

static OPENED: Mutex<Option<&'static Context>> = Mutex::new(None);

impl Context {
    /// Returns the process's context; the first call opens it.
    ///
    /// # Errors
    /// See [`UcxError`]. A retry may succeed; it may use other options only if no context is open.
    pub fn get(options: &UcxOptions) -> Result<&'static Self, UcxError> {
        let mut opened = OPENED.locked();
        match *opened {
            Some(context) if context.process != std::process::id() => Err(UcxError::Forked),
            Some(context) if context.options == *options => Ok(context),
            Some(context) => Err(UcxError::Other { before: context.options.to_string() }),
            None => {
                let context: &'static Self = Box::leak(Box::new(Self::open(options)?));
                *opened = Some(context);
                Ok(context)
            }
        }
    }

    /// The process's context, if it is open.
    pub fn opened() -> Option<&'static Self> {
        *OPENED.locked()
    }

    fn open(options: &UcxOptions) -> Result<Self, UcxError> {
        let ucp = Ucp::load(&options.library)?;
        let failed = |call, status| UcxError::Call { call, reason: ucp.text(status) };
        let late = || UcxError::Call { call: "ucp_init", reason: gate::TOO_LATE.into() };
        let _pass = gate::enter().ok_or_else(late)?;
        let Configured { config, avoids_tcp } = configure(&ucp, options)?;
        let params = sys::ContextParams {
            field_mask: sys::PARAM_FEATURES | sys::PARAM_WORKERS_SHARED,
            features: sys::FEATURE_MESSAGES | sys::FEATURE_PUTS | sys::FEATURE_WAKEUP,
            workers_shared: 1,
            ..Default::default()
        };
        let mut handle = null_mut();
        let init = ucp.functions.ucp_init_version;
        // SAFETY: `sys` declares the parameters of version 1.12, and UCX created the configuration.
        let status = unsafe { init(1, 12, &raw const params, config, &raw mut handle) };
        // SAFETY: the configuration is not used after this.
        unsafe { (ucp.functions.ucp_config_release)(config) };
        if status != OK {
            return Err(failed("ucp_init_version", status));
        }
        let options = options.clone();
        let process = std::process::id();
        // SAFETY: the context and the stream are open.
        let info =
            printed::text(|to| unsafe { (ucp.functions.ucp_context_print_info)(handle, to) });
        let rdma_devices = printed::rdma_devices(&info);
        Ok(Self { ucp, handle, options, rdma_devices, avoids_tcp, process, place: OnceLock::new() })
    }

    /// Checks that UCX has something to carry messages. Shared memory does not count unless the
    /// user has chosen it alone: over it, UCX does not notice the end of a peer.
    pub fn check_path(&self) -> Result<(), TransportError> {
        let has_none = self.avoids_tcp && self.rdma_devices.is_empty();
        if has_none { Err(TransportError::NoRdma) } else { Ok(()) }
    }

    /// Equal for two processes that can share memory. `NOWHERE`, which matches none, if UCX may
    /// not.
    pub fn place(&'static self) -> MemoryDomain {
        let can_share = || Memory::allocate(self, 1).is_ok_and(|memory| memory.segment.is_some());
        *self.place.get_or_init(|| if can_share() { place() } else { NOWHERE })
    }

    /// Whether a process at this place can share memory with this process.
    pub fn can_share_with(&'static self, place: MemoryDomain) -> bool {
        place == self.place() && place != NOWHERE
    }

    pub fn check(&self, call: &'static str, status: sys::Status) -> Result<(), TransportError> {
        if status == OK { Ok(()) } else { Err(self.failed(call, status)) }
    }

    pub fn failed(&self, call: &'static str, status: sys::Status) -> TransportError {
        TransportError::Ucx { call, reason: self.ucp.text(status) }
    }
}

/// The configuration for a context.
struct Configured {
    config: sys::Config,
    /// See [`Context::avoids_tcp`].
    avoids_tcp: bool,
}

/// Reads the configuration from the environment and applies the options.
fn configure(ucp: &Ucp, options: &UcxOptions) -> Result<Configured, UcxError> {
    let failed = |call, status| UcxError::Call { call, reason: ucp.text(status) };
    let mut config = null_mut();
    // SAFETY: NULL selects the `UCX_*` variables of the environment and the usual files.
    let status = unsafe { (ucp.functions.ucp_config_read)(null(), null(), &raw mut config) };
    if status != OK {
        return Err(failed("ucp_config_read", status));
    }
    let is_set = std::env::var_os("UCX_NET_DEVICES").is_some();
    let devices = options.devices.as_deref().filter(|_| !is_set);
    let devices = devices.map(|devices| CString::new(devices).unwrap_or_default());
    let print = ucp.functions.ucp_config_print;
    // SAFETY: the configuration was created above, and the stream is open.
    let known = printed::text(|to| unsafe { print(config, to, c"".as_ptr(), sys::PRINT_SETTINGS) });
    let is_known = |name: &CStr| known.contains(&format!("UCX_{}=", name.to_string_lossy()));
    let required = REQUIRED.into_iter().filter(|(name, _)| is_known(name));
    let required = required.chain(may_use_rdma(devices.as_deref()).then_some(ONE_PATH));
    let transports = known.lines().find_map(|line| line.strip_prefix("UCX_TLS="));
    let without_tcp = transports.and_then(without_tcp);
    let survives_resets = ucp.release >= SURVIVES_RESETS;
    let is_chosen = survives_resets && without_tcp.is_some();
    let is_unset = std::env::var_os("UCX_TCP_CONN_NB").is_none();
    let required = required.chain((is_chosen && is_unset).then_some(NO_WAITING));
    let without_tcp = without_tcp.filter(|_| !survives_resets && !options.allows_tcp);
    let required = required.chain(without_tcp.as_deref().map(|it| (c"TLS", it)));
    for (name, value) in required.chain(devices.as_deref().map(|it| (c"NET_DEVICES", it))) {
        // SAFETY: as above, and both strings end with a zero.
        let status =
            unsafe { (ucp.functions.ucp_config_modify)(config, name.as_ptr(), value.as_ptr()) };
        if status != OK {
            // SAFETY: the configuration is not used after this.
            unsafe { (ucp.functions.ucp_config_release)(config) };
            return Err(failed("ucp_config_modify", status));
        }
    }
    Ok(Configured { config, avoids_tcp: without_tcp.is_some() })
}

/// The value of `UCX_TLS` that also excludes UCX's own TCP. `None` if this one decides about it
/// already: it lists the transports to use, or excludes `tcp`.
fn without_tcp(transports: &str) -> Option<CString> {
    let excluded = match transports.strip_prefix('^') {
        None if transports == "all" => "^tcp".to_owned(),
        Some(excluded) if excluded.split(',').all(|it| it != "tcp") => format!("{transports},tcp"),
        _ => return None,
    };
    CString::new(excluded).ok()
}

/// Whether the machine has an RDMA device, and zepto does not confine UCX to other devices.
fn may_use_rdma(devices: Option<&CStr>) -> bool {
    let mut entries = std::fs::read_dir(RDMA_DEVICES).into_iter().flatten().flatten();
    devices.is_none() && entries.any(|it| it.file_name().as_encoded_bytes().starts_with(b"uverbs"))
}

/// The place of this process; `NOWHERE` if it cannot be determined.
fn place() -> MemoryDomain {
    let boot = std::fs::read("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    let namespaces = ["/proc/self/ns/ipc", "/proc/self/ns/user"].map(std::fs::read_link);
    let [Ok(memory), Ok(users)] = namespaces else { return NOWHERE };
    if boot.is_empty() {
        return NOWHERE;
    }
    let user = rustix::process::geteuid().as_raw();
    let identity = format!("{} {} {user}", memory.display(), users.display());
    [digest(&boot), digest(identity.as_bytes())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tcp_is_excluded_unless_the_user_has_decided() {
        assert_eq!(without_tcp("all").as_deref(), Some(c"^tcp"));
        assert_eq!(without_tcp("^ib,cma").as_deref(), Some(c"^ib,cma,tcp"));
        for decided in ["tcp", "shm,tcp", "shm", "rc_verbs,ud_verbs", "^tcp", "^ib,tcp"] {
            assert_eq!(without_tcp(decided), None, "{decided}");
        }
    }
}
