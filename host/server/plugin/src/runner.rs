//! Delivers events to one instance, without threads and without I/O. The thread of a plugin uses
//! it, and so do tests, replays and benchmarks.

use crate::config::Limits;
use crate::context::{Context, Effect, Setting};
use crate::error::LoadError;
use crate::instance::{Fault, FaultKind, Instance};
use crate::kv::Kv;
use crate::loader::Loaded;
use crate::wasm::take_bytes;
use core::time::Duration;
use std::collections::BTreeMap;
use zepto_abi::plugin::{
    ABI_MINOR, EV_BATCH, EV_CONFIG, EV_DISC_RESYNC, EV_DNS, EV_EXPORT_STATE, EV_FIELDS, EV_HEALTH,
    EV_HTTP, EV_IMPORT_STATE, EV_INPUT, EV_MIG_REFUSED, EV_SNAP_COMMIT, EV_SNAP_DELETE,
    EV_SNAP_KEPT, EV_SNAP_PREPARED, EV_START, EV_STOP, EV_TIMER, EV_UDP, EV_WAKE, PluginStatus,
};
use zepto_message::{Datagram, Event, Open, Record, Records, Response};

use crate::dns::{Failed, Found};
use crate::http::Part;

/// What an instance learns about the node when it opens.
#[derive(Clone, Debug, Default)]
pub struct Opening {
    /// The incarnation of the node.
    pub incarnation: u64,
    /// `host:port` at which other nodes reach this node.
    pub address: String,
    /// The plugin's configuration: JSON, or empty.
    pub config: String,
    /// The configured seeds.
    pub seeds: Vec<String>,
}

/// The minor version of the plugin interface in which an event first appeared.
pub const fn since(event: u32) -> u16 {
    match event {
        EV_MIG_REFUSED => 1,
        EV_SNAP_PREPARED | EV_SNAP_DELETE => 2,
        EV_SNAP_KEPT => 4,
        EV_INPUT | EV_FIELDS | EV_BATCH => 5,
        _ => 0,
    }
}

/// An event for an instance.
#[derive(Clone, Debug, Default)]
pub struct Delivery {
    kind: u32,
    token: u64,
    status: i32,
    body: Vec<u8>,
    is_question: bool,
    /// Whether it is the last event of its timer, request or socket.
    is_last: bool,
}

impl Delivery {
    fn plain(kind: u32) -> Self {
        Self { kind, ..Self::default() }
    }

    /// A question, which the instance has to answer.
    pub fn question(kind: u32, body: Vec<u8>) -> Self {
        Self { kind, body, is_question: true, ..Self::default() }
    }

    /// An event without a reply.
    pub fn notice(kind: u32, token: u64, status: i32, body: Vec<u8>) -> Self {
        Self { kind, token, status, body, ..Self::default() }
    }

    /// The instance is in service.
    pub fn start() -> Self {
        Self::plain(EV_START)
    }

    /// The instance has to stop, for a reason `STOP_*`.
    pub fn stop(reason: i32) -> Self {
        Self { status: reason, ..Self::question(EV_STOP, Vec::new()) }
    }

    /// The instance has to use another configuration.
    pub fn config(json: &str) -> Self {
        Self::question(EV_CONFIG, json.as_bytes().to_vec())
    }

    /// The instance has to export its state.
    pub fn export_state() -> Self {
        Self::question(EV_EXPORT_STATE, Vec::new())
    }

    /// The instance has to import a state of this version.
    pub fn import_state(version: u32, bytes: Vec<u8>) -> Self {
        let status = version.cast_signed();
        Self { status, ..Self::question(EV_IMPORT_STATE, bytes) }
    }

    /// The instance has to report whether it is healthy.
    pub fn health() -> Self {
        Self::question(EV_HEALTH, Vec::new())
    }

    /// Discovery has to give a full answer.
    pub fn resync() -> Self {
        Self::plain(EV_DISC_RESYNC)
    }

    /// The plugin called `zp_wake`.
    pub fn wake() -> Self {
        Self::plain(EV_WAKE)
    }

    /// A timer expired.
    pub fn timer(id: u64, repeats: bool) -> Self {
        Self { token: id, is_last: !repeats, ..Self::plain(EV_TIMER) }
    }

    /// An HTTP answer, or a part of it.
    pub fn http(token: u64, part: &Part) -> Self {
        let headers = part.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let response = Response {
            code: part.code.into(),
            flags: part.flags,
            headers: headers.collect(),
            body: &part.body,
        };
        let is_last = response.is_last();
        let status = part.status.code();
        let body = response.write();
        Self { token, status, body, is_last, ..Self::plain(EV_HTTP) }
    }

    /// The answer of a lookup.
    pub fn dns(token: u64, answer: &Result<Vec<Found>, Failed>) -> Self {
        let (status, found, why) = match answer {
            Ok(found) => (PluginStatus::Ok, &found[..], ""),
            Err(failed) => (failed.status, &[][..], failed.why.as_str()),
        };
        let records = found.iter().map(|Found { host, ttl_s, port, priority, weight }| Record {
            host,
            ttl_s: *ttl_s,
            port: *port,
            priority: *priority,
            weight: *weight,
        });
        let body = Records { records: records.collect(), why }.write();
        Self { token, status: status.code(), body, is_last: true, ..Self::plain(EV_DNS) }
    }

    /// A datagram arrived.
    pub fn datagram(token: u64, from: &str, data: &[u8]) -> Self {
        Self { token, body: Datagram { from, data }.write(), ..Self::plain(EV_UDP) }
    }

    /// A socket could not be bound.
    pub fn socket_failed(token: u64) -> Self {
        let status = PluginStatus::Io.code();
        Self { token, status, is_last: true, ..Self::plain(EV_UDP) }
    }

    /// The time limit for this event.
    pub fn within(&self, limits: &Limits) -> Duration {
        match self.kind {
            EV_IMPORT_STATE | EV_EXPORT_STATE | EV_CONFIG | EV_STOP => limits.open(),
            _ => limits.event,
        }
    }
}

/// The result of a delivery.
#[derive(Debug)]
pub struct Delivered {
    /// The plugin's status; `None` if the event was not delivered, since its timer, request or
    /// socket no longer exists, or too many questions are open.
    pub status: Option<i32>,
    /// The token of the question, if it was one.
    pub question: Option<u64>,
    /// What the handler requested, in order.
    pub effects: Vec<Effect>,
    /// The new content of the file with stored values, if a value changed.
    pub kv_file: Option<Vec<u8>>,
    /// The last error during this event, as text of the plugin or the host.
    pub error: String,
    /// Duration of the handler, ns.
    pub took_ns: u64,
}

/// The counters of an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Calls that were refused, by reason.
    pub refusals: BTreeMap<&'static str, u64>,
    /// The plugin's own metrics.
    pub metrics: BTreeMap<String, i64>,
    /// Its last error.
    pub error: String,
    /// Size of its memory in bytes; `None` for native code.
    pub memory_bytes: Option<usize>,
}

/// Runs one instance.
pub struct Runner {
    instance: Instance,
    /// The minor version of the interface that the plugin was built with.
    abi_minor: u16,
    seq: u64,
    buffer: Vec<u8>,
}

impl Runner {
    /// An instance that is not open yet.
    ///
    /// # Errors
    /// As for [`Loaded::instantiate`].
    pub fn new(
        loaded: &Loaded,
        setting: Setting,
        generation: u32,
        kv: Kv,
    ) -> Result<Self, LoadError> {
        let instance = loaded.instantiate(Context::new(setting, generation, kv))?;
        Ok(Self { instance, abi_minor: loaded.info.abi_minor, seq: 0, buffer: Vec::new() })
    }

    /// Opens the instance.
    ///
    /// # Errors
    /// The plugin's own error, or a fault.
    pub fn open(&mut self, opening: &Opening) -> Result<Delivered, LoadError> {
        let setting = self.instance.context().setting().clone();
        let limits = setting.limits;
        let message = Open {
            host_minor: ABI_MINOR,
            granted_caps: setting.grants.caps(),
            mem_limit_bytes: limits.memory.0,
            event_budget_ns: limits.event.as_nanos() as u64,
            max_msg_bytes: limits.message.0.try_into().unwrap_or(u32::MAX),
            max_nodes: limits.nodes,
            incarnation: opening.incarnation,
            instance: &setting.name,
            node_id: &setting.node_id,
            address: &opening.address,
            config: &opening.config,
            seeds: opening.seeds.iter().map(String::as_str).collect(),
        };
        let begun = setting.env.now();
        let opened = self.instance.open(&message.write(), limits.open());
        let handle = opened.map_err(|fault| LoadError::Open(fault.to_string()))?;
        if handle < 0 {
            let status = i32::try_from(handle).ok().and_then(PluginStatus::from_code);
            let status = status.map_or_else(|| handle.to_string(), |s| s.text().to_owned());
            // The plugin's own text has the meaning of its status.
            let own = self.instance.context().last_error();
            let text = if own.is_empty() { status } else { own.to_owned() };
            return Err(LoadError::Open(text));
        }
        Ok(self.done(Some(0), None, begun.0))
    }

    /// Delivers an event. An event that is newer than the plugin does not reach it, and has the
    /// status of an event that the plugin does not support.
    ///
    /// # Errors
    /// A fault, which ends the instance.
    pub fn deliver(&mut self, delivery: &Delivery) -> Result<Delivered, Fault> {
        let context = self.instance.context();
        let within = delivery.within(&context.setting().limits);
        let now = context.setting().env.now().0;
        let belongs = matches!(delivery.kind, EV_TIMER | EV_HTTP | EV_DNS | EV_UDP);
        if belongs && !context.owns(delivery.token) {
            return Ok(self.done(None, None, now));
        }
        if delivery.is_last {
            // Forget the token first, since the handler may set the same timer again.
            context.forget(delivery.token);
        }
        context.begin_event(delivery.kind);
        let question = if delivery.is_question { context.ask() } else { None };
        if delivery.is_question && question.is_none() {
            return Ok(self.done(None, None, now));
        }
        if since(delivery.kind) > self.abi_minor {
            let status = PluginStatus::Unsupported.code();
            return Ok(self.done(Some(status), question, now));
        }
        match delivery.kind {
            EV_START => context.set_serving(true),
            EV_STOP => context.set_serving(false),
            EV_SNAP_PREPARED | EV_SNAP_COMMIT | EV_SNAP_KEPT => {
                context.note_snapshot(&delivery.body);
            }
            _ => {}
        }
        self.seq += 1;
        let event = Event {
            kind: delivery.kind,
            seq: self.seq,
            token: question.unwrap_or(delivery.token),
            mono_ns: now,
            wall_ns: context.setting().env.wall_ns(),
            deadline_ns: now + within.as_nanos() as u64,
            status: delivery.status,
            needs_reply: question.is_some(),
            body: &delivery.body,
        };
        self.buffer = event.write_over(core::mem::take(&mut self.buffer));
        let status = self.instance.event(&self.buffer, within)?;
        if status == PluginStatus::Panic.code() {
            return Err(self.panicked(within));
        }
        // With "busy", a plugin may ask to be asked again. The error of a decoder or a transform
        // ends its command.
        let is_postponed = delivery.is_question && status == PluginStatus::Busy.code();
        let is_logged = !is_postponed && !matches!(delivery.kind, EV_INPUT | EV_FIELDS | EV_BATCH);
        if status < 0 && status != PluginStatus::Unsupported.code() && is_logged {
            self.instance.context().warn_of_status(delivery.kind, status);
        }
        Ok(self.done(Some(status), question, now))
    }

    /// Ends a plugin that caught its own panic, as a trap would.
    fn panicked(&mut self, within: Duration) -> Fault {
        let text = self.instance.context().last_error().to_owned();
        if let Err(fault) = self.instance.close(within) {
            tracing::debug!(%fault, "a plugin did not close");
        }
        Fault::new(
            FaultKind::Trap,
            if text.is_empty() { "the plugin panicked".into() } else { text },
        )
    }

    fn done(&mut self, status: Option<i32>, question: Option<u64>, begun_ns: u64) -> Delivered {
        let context = self.instance.context();
        let took_ns = context.setting().env.now().0.saturating_sub(begun_ns);
        // Without a grant for stored values, do not take their lock.
        let kv_file = context.setting().grants.kv_bytes.and_then(|_| context.kv().take_changes());
        let effects = context.take_effects();
        let error = context.last_error().to_owned();
        Delivered { status, question, effects, kv_file, error, took_ns }
    }

    /// Allows the log lines of another second.
    pub(crate) fn renew_log_lines(&mut self) {
        self.instance.context().renew_log_lines();
    }

    /// All that a Wasm instance keeps between two events; `None` for native code.
    pub(crate) fn image(&mut self) -> Option<Vec<u8>> {
        let Instance::Wasm(instance) = &mut self.instance else { return None };
        let mut image = Vec::from(self.seq.to_le_bytes());
        instance.save(&mut image);
        Some(image)
    }

    /// Continues from an [image](Self::image) of the same module; `None` for native code.
    pub(crate) fn restore(&mut self, mut image: &[u8]) -> Option<Result<(), Fault>> {
        let Instance::Wasm(instance) = &mut self.instance else { return None };
        Some(take_bytes(&mut image).and_then(|seq| {
            self.seq = u64::from_le_bytes(seq);
            instance.restore(image)
        }))
    }

    /// Forgets all timers, requests and sockets of the instance.
    pub fn forget_all(&mut self) {
        self.instance.context().forget_all();
    }

    /// Forgets a question whose reply is no longer expected.
    pub fn forget_question(&mut self, token: u64) {
        self.instance.context().forget_question(token);
    }

    /// The counters of the instance.
    pub fn tally(&mut self) -> Tally {
        let memory_bytes = self.instance.memory_bytes();
        let context = self.instance.context();
        Tally {
            refusals: context.refusals().clone(),
            metrics: context.metrics().clone(),
            error: context.last_error().to_owned(),
            memory_bytes,
        }
    }

    /// The last error of the instance.
    pub fn last_error(&mut self) -> &str {
        self.instance.context().last_error()
    }

    /// Closes the instance, unless it has already ended.
    pub fn close(mut self, within: Duration) {
        // `Broken` needs no warning: the instance had ended before, and its fault is known.
        if let Err(fault) = self.instance.close(within)
            && fault.kind != FaultKind::Broken
        {
            let plugin = &self.instance.context().setting().name;
            tracing::warn!(plugin, %fault, "the plugin did not close");
        }
    }
}
