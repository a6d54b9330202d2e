//! Decodes the host's messages, calls the methods of the plugin, and encodes the replies.

use crate::error::Error;
use crate::host::{Host, Moment, Question, Token};
use crate::plugin::Plugin;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};
use zepto_abi::plugin::{self as abi, PluginStatus};
use zepto_message::{
    Batch, Datagram, Details, Event, Input, Open, PlanRequest, Records, Response, Snap,
    SnapDetails, SnapFiles, SnapKept, TicksWriter, VetoAnswer,
};

/// Maximum number of elements in a list of the host.
const ITEMS_MAX: u32 = 1 << 20;

/// The instances of one plugin in one library or module.
#[derive(Debug, Default)]
pub struct Slot<P>(Mutex<Instances<P>>);

#[derive(Debug)]
struct Instances<P> {
    next: i64,
    open: BTreeMap<i64, Opened<P>>,
}

#[derive(Debug)]
struct Opened<P> {
    /// The host's handle of this instance.
    ctx: u64,
    /// The granted capabilities, `CAP_*`.
    granted: u64,
    /// `None` during a call, and after a panic.
    plugin: Option<P>,
}

impl<P> Default for Instances<P> {
    fn default() -> Self {
        Self { next: 0, open: BTreeMap::new() }
    }
}

impl<P> Slot<P> {
    /// Creates a slot without instances.
    pub const fn new() -> Self {
        Self(Mutex::new(Instances { next: 0, open: BTreeMap::new() }))
    }

    fn lock(&self) -> MutexGuard<'_, Instances<P>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a panic as an error, because a panic must not unwind into the host.
fn caught<R>(call: impl FnOnce() -> Result<R, Error>) -> Result<R, Error> {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
        let text = text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default();
        Err(Error::new(PluginStatus::Panic, format!("panic: {text}")))
    })
}

impl<P: Plugin> Slot<P> {
    /// `zp_plugin_open_v1`.
    pub fn open(&self, ctx: u64, message: &[u8]) -> i64 {
        super::imports::log_panics(ctx);
        let open = Open::read(message);
        let granted = open.as_ref().map_or(0, |open| open.granted_caps);
        let host = Host::new(ctx, granted, Moment::default());
        let opened = open
            .map_err(|malformed| Error::new(malformed.status(), malformed.to_string()))
            .and_then(|open| caught(|| P::open(&host, &open)));
        match opened {
            Ok(plugin) => {
                let mut instances = self.lock();
                instances.next += 1;
                let handle = instances.next;
                let opened = Opened { ctx, granted, plugin: Some(plugin) };
                instances.open.insert(handle, opened);
                handle
            }
            Err(error) => {
                host.set_error(&error);
                error.status.code().into()
            }
        }
    }

    /// `zp_plugin_event_v1`.
    pub fn event(&self, instance: i64, message: &[u8]) -> i32 {
        let Ok(event) = Event::read(message) else { return PluginStatus::Invalid.code() };
        // The call owns the plugin. After a panic it is dropped, because its state may be
        // inconsistent.
        let taken = self
            .lock()
            .open
            .get_mut(&instance)
            .map(|opened| (opened.ctx, opened.granted, opened.plugin.take()));
        let Some((ctx, granted, plugin)) = taken else { return PluginStatus::BadHandle.code() };
        let Some(mut plugin) = plugin else { return PluginStatus::Panic.code() };
        let (mono_ns, wall_ns) = (event.mono_ns, event.wall_ns);
        let moment = Moment { mono_ns, wall_ns, deadline_ns: event.deadline_ns };
        let host = Host::new(ctx, granted, moment);
        let handled = caught(|| handle(&mut plugin, &host, &event));
        let status = match handled {
            Ok(()) => PluginStatus::Ok,
            Err(error) => {
                if error.status != PluginStatus::Unsupported {
                    host.set_error(&error);
                }
                error.status
            }
        };
        if status != PluginStatus::Panic
            && let Some(opened) = self.lock().open.get_mut(&instance)
        {
            opened.plugin = Some(plugin);
        }
        status.code()
    }

    /// `zp_plugin_close_v1`.
    pub fn close(&self, instance: i64) -> i32 {
        let Some(Opened { plugin, .. }) = self.lock().open.remove(&instance) else {
            return PluginStatus::BadHandle.code();
        };
        let dropped = caught(|| {
            drop(plugin);
            Ok(())
        });
        dropped.map_or_else(|error| error.status, |()| PluginStatus::Ok).code()
    }
}

fn handle<P: Plugin>(plugin: &mut P, host: &Host, event: &Event<'_>) -> Result<(), Error> {
    let malformed = |error: zepto_message::Malformed| Error::new(error.status(), error.to_string());
    let status = || PluginStatus::from_code(event.status).unwrap_or(PluginStatus::Internal);
    let snap = || Snap::read(event.body).map_err(malformed);
    if matches!(event.kind, abi::EV_SNAP_BEGIN..=abi::EV_SNAP_KEPT) {
        plugin.snapshot_details(host, &SnapDetails::read(event.body).map_err(malformed)?);
    }
    if matches!(event.kind, abi::EV_SNAP_PREPARED | abi::EV_SNAP_COMMIT) {
        plugin.snapshot_files(host, &SnapFiles::read(event.body, ITEMS_MAX).map_err(malformed)?);
    }
    let no_bytes = |done: Result<(), Error>| done.map(|()| Vec::new());
    match event.kind {
        abi::EV_START => plugin.start(host),
        abi::EV_STOP => answer(host, event, |host| {
            no_bytes(plugin.stop_because(host, crate::StopReason::of(event.status)))
        }),
        abi::EV_CONFIG => answer(host, event, |host| {
            let json = core::str::from_utf8(event.body);
            let json = json.map_err(|error| Error::invalid(error.to_string()))?;
            no_bytes(plugin.config(host, json))
        }),
        abi::EV_EXPORT_STATE => answer(host, event, |host| plugin.export_state(host)),
        abi::EV_IMPORT_STATE => answer(host, event, |host| {
            no_bytes(plugin.import_state(host, event.status.cast_unsigned(), event.body))
        }),
        abi::EV_HEALTH => answer(host, event, |host| no_bytes(plugin.health(host))),
        abi::EV_TIMER => plugin.timer(host, event.token),
        abi::EV_HTTP => {
            let response = Response::read(event.body).map_err(malformed)?;
            plugin.http(host, Token(event.token), status(), &response)
        }
        abi::EV_UDP if event.status < 0 => plugin.socket_gone(host, Token(event.token)),
        abi::EV_UDP => {
            let datagram = Datagram::read(event.body).map_err(malformed)?;
            plugin.datagram(host, Token(event.token), &datagram)
        }
        abi::EV_DNS => {
            let records = Records::read(event.body, ITEMS_MAX).map_err(malformed)?;
            plugin.resolved(host, Token(event.token), status(), &records)
        }
        abi::EV_WAKE => plugin.wake(host),
        abi::EV_DISC_RESYNC => plugin.resync(host),
        abi::EV_MIG_PLAN => answer(host, event, |host| {
            let request = PlanRequest::read(event.body, ITEMS_MAX).map_err(malformed)?;
            let details = Details::read(event.body, ITEMS_MAX).map_err(malformed)?;
            let schedule = plugin.schedule(host, &request, &details)?;
            Ok(schedule.write_with(plugin.rest()))
        }),
        abi::EV_MIG_REFUSED => plugin.refused(host, &String::from_utf8_lossy(event.body)),
        abi::EV_MIG_RESULT => plugin.moved(host, event.token, status()),
        abi::EV_SNAP_BEGIN => {
            let mut again_ns = 0;
            let may_begin = caught(|| {
                plugin.snapshot_may_begin(host, &snap()?).map_err(|veto| {
                    again_ns = veto.again_ns;
                    veto.why
                })
            });
            let bytes = match again_ns {
                0 => Vec::new(),
                again_ns => VetoAnswer { again_ns }.write(),
            };
            reply(host, event, may_begin.err(), &bytes)
        }
        abi::EV_SNAP_COMMIT => plugin.snapshot_done(host, &snap()?),
        abi::EV_SNAP_ABORT => plugin.snapshot_aborted(host, &snap()?, status()),
        abi::EV_SNAP_PREPARED => plugin.snapshot_prepared(host, &snap()?),
        abi::EV_SNAP_DELETE => {
            answer(host, event, |host| no_bytes(plugin.snapshot_deletes(host, &snap()?)))
        }
        abi::EV_SNAP_KEPT => answer(host, event, |host| {
            let kept = SnapKept::read(event.body).map_err(malformed)?;
            let files = SnapFiles::read(event.body, ITEMS_MAX).map_err(malformed)?;
            no_bytes(plugin.snapshot_kept(host, &kept, &files))
        }),
        abi::EV_SNAP_RESTORE => {
            answer(host, event, |host| no_bytes(plugin.snapshot_restores(host, &snap()?)))
        }
        abi::EV_INPUT => answer(host, event, |host| {
            let mut out = TicksWriter::default();
            plugin.decode(host, &Input::read(event.body).map_err(malformed)?, &mut out)?;
            Ok(out.write())
        }),
        // The guards keep this code out of other modules.
        abi::EV_FIELDS if const { P::ABOUT.is_transform() } => answer(host, event, |host| {
            let input = String::from_utf8_lossy(event.body);
            plugin.transform_fields(host, &input).map(String::into_bytes)
        }),
        abi::EV_BATCH if const { P::ABOUT.is_transform() } => {
            super::transform::run(plugin, host, &Batch::read(event.body).map_err(malformed)?)
        }
        _ => Err(Error::unsupported()),
    }
}

/// Calls a handler and sends its result to the host as the reply.
fn answer(
    host: &Host,
    event: &Event<'_>,
    handler: impl FnOnce(&Host) -> Result<Vec<u8>, Error>,
) -> Result<(), Error> {
    match caught(|| handler(host)) {
        Ok(bytes) => reply(host, event, None, &bytes),
        Err(error) => reply(host, event, Some(error), &[]),
    }
}

/// Sends the reply to an event, if the host expects one.
fn reply(host: &Host, event: &Event<'_>, error: Option<Error>, bytes: &[u8]) -> Result<(), Error> {
    if !event.needs_reply {
        return error.map_or(Ok(()), Err);
    }
    let code = host.reply(Question(event.token), error.as_ref(), bytes);
    match error {
        // A panic ends the instance, even if the reply was sent.
        Some(error) if error.status == PluginStatus::Panic => Err(error),
        _ if code < 0 => Err(Error::of_call(code, "reply")),
        _ => Ok(()),
    }
}
