//! The part of WASI preview 1 that the runtimes of languages need to start, to print, and to read
//! clocks and random bytes. All other functions return an error: there are no files and no sockets,
//! and arguments and environment are empty.

use super::imports::{Linear, enter};
use super::instance::State;
use super::printed::Stream;
use core::time::Duration;
use wasmtime::{Caller, Linker, Trap};
use zepto_abi::plugin::CAP_RANDOM;

/// The module that the functions are imported from.
pub(super) const MODULE: &str = "wasi_snapshot_preview1";

/// The functions that only return an error.
const CLOSED: &str = "fd_advise fd_allocate fd_close fd_datasync fd_fdstat_set_flags \
    fd_fdstat_set_rights fd_filestat_set_size fd_filestat_set_times fd_pread \
    fd_prestat_dir_name fd_prestat_get fd_pwrite fd_read fd_readdir fd_renumber fd_seek fd_sync \
    fd_tell path_create_directory path_filestat_get path_filestat_set_times path_link path_open \
    path_readlink path_remove_directory path_rename path_symlink path_unlink_file proc_raise \
    sock_accept sock_recv sock_send sock_shutdown";
/// Those that runtimes try when they start. The log does not mention them.
const PROBES: [&str; 2] = ["fd_prestat_get", "fd_fdstat_set_flags"];

/// Buffers in one `fd_write`, and the bytes that it takes. The module writes the rest again.
const BUFFERS_MAX: u32 = 1024;
const WRITE_BYTES_MAX: usize = 16 << 10;
/// Subscriptions in one `poll_oneoff`, and the sizes of a subscription and an event.
const SUBSCRIPTIONS_MAX: u32 = 64;
const SUBSCRIPTION_BYTES: usize = 48;
const EVENT_BYTES: usize = 32;
/// The type of file that both streams have.
const CHARACTER_DEVICE: u8 = 2;
/// Random bytes between two looks at the deadline.
const RANDOM_STEP: usize = 1024;
/// Bytes that the first `random_get` of an instance gets without the grant. Runtimes seed their
/// hash tables with them: Go takes all, and Rust half.
const SEED_BYTES: u32 = 32;

/// The error numbers of WASI that are used here.
#[derive(Clone, Copy)]
enum Errno {
    BadDescriptor = 8,
    BadAddress = 21,
    Invalid = 28,
    NotCapable = 76,
}

/// A call with which a module ends its instance.
#[derive(Debug, thiserror::Error)]
pub(super) enum Quit {
    #[error("it exited with status {0}")]
    Exit(u32),
    #[error("it wanted to sleep for {0:?}, beyond its deadline; set a timer with zp_timer instead")]
    Sleep(Duration),
}

/// Why a function did not succeed.
enum Failure {
    /// The module gets an error number.
    Errno(Errno),
    /// The instance ends.
    End(wasmtime::Error),
}

impl From<Errno> for Failure {
    fn from(errno: Errno) -> Self {
        Self::Errno(errno)
    }
}

impl From<Trap> for Failure {
    fn from(trap: Trap) -> Self {
        Self::End(trap.into())
    }
}

type Done = Result<(), Failure>;

macro_rules! offered {
    ($($name:ident($($arg:ident: $type:ty),*))*) => {
        /// Whether WASI preview 1 has a function of this name.
        pub(super) fn has(name: &str) -> bool {
            ["proc_exit", $(stringify!($name)),*].contains(&name) || is_closed(name)
        }

        /// Adds the functions that are not closed.
        pub(super) fn link(linker: &mut Linker<State>) -> wasmtime::Result<()> {
            $(let function = |mut caller: Caller<'_, State> $(, $arg: $type)*| {
                let (memory, state) = enter(&mut caller)?;
                let mut call = Call { name: stringify!($name), memory, state };
                match call.$name($($arg),*) {
                    Ok(()) => Ok(0),
                    Err(Failure::Errno(errno)) => Ok(errno as i32),
                    Err(Failure::End(error)) => Err(error),
                }
            };
            linker.func_wrap(MODULE, stringify!($name), function)?;)*
            let exit = |status: u32| -> wasmtime::Result<()> { Err(Quit::Exit(status).into()) };
            linker.func_wrap(MODULE, "proc_exit", exit).map(drop)
        }
    };
}

offered! {
    args_get(pointers: u32, texts: u32)
    args_sizes_get(count: u32, bytes: u32)
    clock_res_get(id: u32, out: u32)
    clock_time_get(id: u32, precision: u64, out: u32)
    environ_get(pointers: u32, texts: u32)
    environ_sizes_get(count: u32, bytes: u32)
    fd_fdstat_get(fd: u32, out: u32)
    fd_filestat_get(fd: u32, out: u32)
    fd_write(fd: u32, buffers: u32, count: u32, out: u32)
    poll_oneoff(subscriptions: u32, events: u32, count: u32, out: u32)
    random_get(buffer: u32, len: u32)
    sched_yield()
}

/// Whether this is a function of WASI preview 1 that only returns an error.
pub fn is_closed(name: &str) -> bool {
    CLOSED.split(' ').any(|closed| closed == name)
}

/// Refuses a call of a closed function. The descriptor that it names cannot exist.
pub(super) fn refuse(state: &mut State, name: &str) -> i32 {
    if !PROBES.contains(&name) {
        let why = "a plugin has no files, sockets, input or signals";
        state.context.refuse_wasi(name, "not_granted", why);
    }
    Errno::BadDescriptor as i32
}

/// A call of a module.
struct Call<'a> {
    name: &'static str,
    memory: Linear<'a>,
    state: &'a mut State,
}

impl Call<'_> {
    fn args_get(&mut self, _pointers: u32, _texts: u32) -> Done {
        Ok(())
    }

    fn args_sizes_get(&mut self, count: u32, bytes: u32) -> Done {
        self.write(count, &[0; 4])?;
        self.write(bytes, &[0; 4])
    }

    fn environ_get(&mut self, pointers: u32, texts: u32) -> Done {
        self.args_get(pointers, texts)
    }

    fn environ_sizes_get(&mut self, count: u32, bytes: u32) -> Done {
        self.args_sizes_get(count, bytes)
    }

    fn clock_res_get(&mut self, id: u32, out: u32) -> Done {
        self.now(id)?;
        self.write(out, &1u64.to_le_bytes())
    }

    fn clock_time_get(&mut self, id: u32, _precision: u64, out: u32) -> Done {
        let ns = self.now(id)?;
        self.write(out, &ns.to_le_bytes())
    }

    /// Describes both streams as terminals, so that a libc writes each line when it is complete.
    fn fd_fdstat_get(&mut self, fd: u32, out: u32) -> Done {
        const RIGHT_TO_WRITE: u8 = 1 << 6;
        stream_of(fd).ok_or(Errno::BadDescriptor)?;
        let mut status = [0; 24];
        status[0] = CHARACTER_DEVICE;
        status[8] = RIGHT_TO_WRITE;
        self.write(out, &status)
    }

    fn fd_filestat_get(&mut self, fd: u32, out: u32) -> Done {
        stream_of(fd).ok_or(Errno::BadDescriptor)?;
        let mut status = [0; 64];
        status[16] = CHARACTER_DEVICE;
        self.write(out, &status)
    }

    fn fd_write(&mut self, fd: u32, buffers: u32, count: u32, out: u32) -> Done {
        let Some(stream) = stream_of(fd) else {
            let why = "a plugin may write only to standard output and standard error";
            return Err(self.refuse("not_granted", why, Errno::BadDescriptor));
        };
        if count > BUFFERS_MAX {
            return Err(self.refuse("too_big", "too many buffers", Errno::Invalid));
        }
        let mut bytes = Vec::new();
        for buffer in self.bytes(buffers, count * 8)?.to_vec().as_chunks::<8>().0 {
            let part = self.bytes(number(&buffer[..4]) as u32, number(&buffer[4..]) as u32)?;
            bytes.extend(part.iter().take(WRITE_BYTES_MAX - bytes.len()));
        }
        self.write(out, &(bytes.len() as u32).to_le_bytes())?;
        self.state.printed.write(&mut self.state.context, stream, &bytes);
        Ok(())
    }

    /// Sleeps until the first subscription is due. One for a descriptor ends at once.
    fn poll_oneoff(&mut self, subscriptions: u32, events: u32, count: u32, out: u32) -> Done {
        if !(1..=SUBSCRIPTIONS_MAX).contains(&count) {
            return Err(self.refuse("too_big", "no subscription, or too many", Errno::Invalid));
        }
        let all = self.bytes(subscriptions, count * SUBSCRIPTION_BYTES as u32)?.to_vec();
        let all = all.as_chunks::<SUBSCRIPTION_BYTES>().0.iter().map(|one| (one, self.due_in(one)));
        let all: Vec<_> = all.collect();
        let pause_ns = all.iter().map(|(_, due)| due.unwrap_or(0)).min().unwrap_or(0);
        let mut happened = Vec::new();
        for (one, due) in all.iter().filter(|(_, due)| due.unwrap_or(0) == pause_ns) {
            // The module's own number, an error number, and the type of the subscription.
            let mut event = [0; EVENT_BYTES];
            event[..8].copy_from_slice(&one[..8]);
            event[8] = due.err().map_or(0, |errno| errno as u8);
            event[10] = one[8];
            happened.extend(event);
        }
        self.write(events, &happened)?;
        self.write(out, &((happened.len() / EVENT_BYTES) as u32).to_le_bytes())?;
        let pause = Duration::from_nanos(pause_ns);
        if !self.state.deadline.sleep(pause)? {
            return Err(Failure::End(Quit::Sleep(pause).into()));
        }
        Ok(())
    }

    /// Nanoseconds until a subscription of `poll_oneoff` is due.
    fn due_in(&self, subscription: &[u8]) -> Result<u64, Errno> {
        const CLOCK: u8 = 0;
        const WRITABLE: u8 = 2;
        let id = number(&subscription[16..20]) as u32;
        let is_absolute = subscription[40] & 1 != 0;
        let now = match subscription[8] {
            CLOCK => self.now(id)?,
            WRITABLE if stream_of(id).is_some() => return Ok(0),
            _ => return Err(Errno::BadDescriptor),
        };
        let time = number(&subscription[24..32]);
        Ok(if is_absolute { time.saturating_sub(now) } else { time })
    }

    /// Without the grant, only a runtime that starts is served.
    fn random_get(&mut self, buffer: u32, len: u32) -> Done {
        self.bytes(buffer, len)?;
        let is_first = !core::mem::replace(&mut self.state.is_seeded, true);
        let setting = self.state.context.setting();
        if setting.grants.caps() & CAP_RANDOM == 0 && !(is_first && len <= SEED_BYTES) {
            let advice = format!("for random bytes, add --grant {}:random", setting.name);
            return Err(self.refuse("not_granted", &advice, Errno::NotCapable));
        }
        let bytes = self.memory.range(buffer.into(), len).unwrap_or_default();
        for step in bytes.chunks_mut(RANDOM_STEP) {
            self.state.deadline.left()?;
            for word in step.chunks_mut(8) {
                let random = setting.env.random().to_le_bytes();
                word.copy_from_slice(&random[..word.len()]);
            }
        }
        Ok(())
    }

    fn sched_yield(&mut self) -> Done {
        Ok(())
    }

    /// The time of a clock, ns. There are no clocks of processor time.
    fn now(&self, id: u32) -> Result<u64, Errno> {
        let env = &self.state.context.setting().env;
        match id {
            0 => Ok(env.wall_ns()),
            1 => Ok(env.now().0),
            _ => Err(Errno::Invalid),
        }
    }

    fn bytes(&mut self, at: u32, len: u32) -> Result<&mut [u8], Failure> {
        let range = self.memory.range(at.into(), len);
        range.ok_or_else(|| {
            let why = "the address is outside the plugin's memory";
            self.state.context.refuse_wasi(self.name, "bad_address", why);
            Errno::BadAddress.into()
        })
    }

    fn write(&mut self, at: u32, bytes: &[u8]) -> Done {
        self.bytes(at, bytes.len() as u32)?.copy_from_slice(bytes);
        Ok(())
    }

    fn refuse(&mut self, reason: &'static str, why: &str, errno: Errno) -> Failure {
        self.state.context.refuse_wasi(self.name, reason, why);
        errno.into()
    }
}

fn stream_of(fd: u32) -> Option<Stream> {
    match fd {
        1 => Some(Stream::Output),
        2 => Some(Stream::Error),
        _ => None,
    }
}

/// The number in up to eight bytes, little-endian.
fn number(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
