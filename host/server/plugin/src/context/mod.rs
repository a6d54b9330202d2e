//! The host's state for one instance: what its calls may do, and what they requested.
//!
//! There is no I/O here but log lines: a call changes this state and adds effects, which the
//! manager carries out after the handler has returned. So no call blocks or calls the plugin back.

mod budget;
mod directories;
mod effect;
mod output;
mod partitions;
mod services;
mod warnings;

pub use effect::Effect;
pub use partitions::Partitions;

use crate::config::Limits;
use crate::grant::{Grants, UdpGrant};
use crate::kv::Kv;
use crate::verdict::capability_names;
use budget::PerSecond;
use core::sync::atomic::{AtomicU32, Ordering};
use directories::Directories;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use warnings::Warnings;
use zepto_abi::plugin::{CAP_DNS, CAP_HTTP, CAP_UDP, PluginStatus, TOKEN_BIT};
use zepto_core::env::Env;
use zepto_core::limits::{
    PLUGIN_EFFECTS_MAX, PLUGIN_LOG_LINES_PER_S, PLUGIN_QUESTIONS_MAX, PLUGIN_UDP_PER_S_MAX,
};
use zepto_message::is_hidden;

/// Messages that a transform may emit for one batch. With buffers of 4 KiB, their bytes end first.
const TRANSFORM_MESSAGES_MAX: usize = 1 << 17;

/// All reasons for which calls and answers are refused: the labels in metrics.
pub const REFUSALS: [&str; 28] = [
    "bad_address",
    "bad_handle",
    "bad_moves",
    "bad_token",
    "dns_name",
    "duplicate",
    "host",
    "http_busy",
    "http_url",
    "id",
    "kind",
    "kv",
    "log_lines",
    "malformed",
    "meta",
    "metric",
    "not_granted",
    "not_serving",
    "of_the_future",
    "port",
    "stale",
    "state",
    "timer",
    "too_big",
    "too_many",
    "too_much",
    "udp_address",
    "udp_busy",
];

/// The environment of an instance.
#[derive(Clone)]
pub struct Setting {
    /// The name of the plugin on this node.
    pub name: String,
    /// The node's text id.
    pub node_id: String,
    /// What it may do.
    pub grants: Arc<Grants>,
    /// How much it may use.
    pub limits: Limits,
    /// Clocks and random numbers.
    pub env: Arc<dyn Env>,
    /// Called by `zp_wake`, from any thread.
    pub waker: Arc<dyn Fn() + Send + Sync>,
    /// Answers `zp_partition_of`.
    pub partitions: Partitions,
}

/// A generation for [`Context::new`] that no other instance of this process has.
pub(crate) fn new_generation() -> u32 {
    static INSTANCES: AtomicU32 = AtomicU32::new(1);
    INSTANCES.fetch_add(1, Ordering::Relaxed)
}

/// The call that the instance is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// None: it may not call the host.
    Idle,
    /// `open` or `event`.
    Working,
    /// `close`: it may only log.
    Closing,
}

/// The host's state for one instance.
pub struct Context {
    setting: Setting,
    handle: u64,
    next_token: u64,
    phase: Phase,
    /// The kind of the last event.
    event: u32,
    is_serving: bool,
    /// One bit for each kind of the plugin.
    kinds: u32,
    effects: Vec<Effect>,
    effect_bytes: usize,
    log_lines: PerSecond,
    warnings: Warnings,
    /// Whether nothing about the instance goes to the log.
    is_muted: bool,
    error: String,
    /// Whether the current host call has set the error.
    has_refused: bool,
    timers: BTreeSet<u64>,
    questions: BTreeSet<u64>,
    requests: BTreeSet<u64>,
    sockets: BTreeMap<u64, UdpGrant>,
    datagrams: PerSecond,
    directories: Directories,
    kv: Kv,
    metrics: BTreeMap<String, i64>,
    revision: u64,
    refusals: BTreeMap<&'static str, u64>,
}

impl Context {
    /// The state of a new instance. Its handle and tokens derive from `generation`, which must be
    /// unique in this process.
    pub fn new(setting: Setting, generation: u32, kv: Kv) -> Self {
        Self {
            handle: u64::from(generation) + 1,
            next_token: TOKEN_BIT | (u64::from(generation) << 32),
            setting,
            phase: Phase::Idle,
            event: 0,
            is_serving: false,
            kinds: 0,
            effects: Vec::new(),
            effect_bytes: 0,
            log_lines: PerSecond::new(PLUGIN_LOG_LINES_PER_S),
            warnings: Warnings::default(),
            is_muted: false,
            error: String::new(),
            has_refused: false,
            timers: BTreeSet::new(),
            questions: BTreeSet::new(),
            requests: BTreeSet::new(),
            sockets: BTreeMap::new(),
            datagrams: PerSecond::new(PLUGIN_UDP_PER_S_MAX),
            directories: Directories::default(),
            kv,
            metrics: BTreeMap::new(),
            revision: 0,
            refusals: BTreeMap::new(),
        }
    }

    /// The `zp_ctx` of the plugin.
    pub fn handle(&self) -> u64 {
        self.handle
    }

    /// The environment of the instance.
    pub fn setting(&self) -> &Setting {
        &self.setting
    }

    /// Sets the kinds of the plugin, which decide what answers are accepted.
    pub(crate) fn set_kinds(&mut self, kinds: u32) {
        self.kinds = kinds;
    }

    /// Keeps the instance out of the log.
    pub(crate) fn mute(&mut self) {
        self.is_muted = true;
    }

    pub(crate) fn set_phase(&mut self, phase: Phase) {
        self.phase = phase;
    }

    /// The effects requested since the last call, in order.
    #[inline]
    pub fn take_effects(&mut self) -> Vec<Effect> {
        self.effect_bytes = 0;
        core::mem::take(&mut self.effects)
    }

    /// The last error, as text of the plugin or the host.
    pub fn last_error(&self) -> &str {
        &self.error
    }

    /// How often calls were refused, by reason.
    pub fn refusals(&self) -> &BTreeMap<&'static str, u64> {
        &self.refusals
    }

    /// The plugin's own metrics.
    pub fn metrics(&self) -> &BTreeMap<String, i64> {
        &self.metrics
    }

    /// Its keys and values.
    pub fn kv(&self) -> &Kv {
        &self.kv
    }

    /// Opens a question and returns its token; `None` if too many questions are open.
    pub fn ask(&mut self) -> Option<u64> {
        if self.questions.len() >= PLUGIN_QUESTIONS_MAX {
            return None;
        }
        let token = self.token();
        self.questions.insert(token);
        Some(token)
    }

    /// Allows the instance to send the files of the snapshot that an event is about.
    pub(crate) fn note_snapshot(&mut self, body: &[u8]) {
        self.directories.note(body);
    }

    /// Clears the error of the previous event.
    pub(crate) fn begin_event(&mut self, kind: u32) {
        self.event = kind;
        self.error.clear();
    }

    /// Allows the log lines of another second.
    pub(crate) fn renew_log_lines(&mut self) {
        self.log_lines.renew();
    }

    /// Sets whether the instance is in service, as it is from START to STOP. Only then may it emit
    /// nodes. Their revisions start again, since START may come more than once.
    pub fn set_serving(&mut self, is_serving: bool) {
        self.is_serving = is_serving;
        self.revision = 0;
    }

    /// Forgets all timers, requests and sockets.
    pub fn forget_all(&mut self) {
        self.timers.clear();
        self.requests.clear();
        self.sockets.clear();
    }

    /// Forgets a question whose reply is no longer expected.
    pub fn forget_question(&mut self, token: u64) {
        self.questions.remove(&token);
    }

    /// Forgets a timer, request or socket.
    pub fn forget(&mut self, token: u64) {
        self.timers.remove(&token);
        self.requests.remove(&token);
        self.sockets.remove(&token);
    }

    /// Whether the instance still has this timer, request or socket. Otherwise events are dropped.
    pub fn owns(&self, token: u64) -> bool {
        self.timers.contains(&token)
            || self.requests.contains(&token)
            || self.sockets.contains_key(&token)
    }

    fn token(&mut self) -> u64 {
        self.next_token += 1;
        self.next_token
    }

    /// Checks that the instance may call the host now.
    fn check_phase(&mut self) -> Result<(), PluginStatus> {
        if self.phase == Phase::Working { Ok(()) } else { Err(PluginStatus::BadState) }
    }

    /// Checks also that a capability is granted.
    fn check_grant(&mut self, capability: u64) -> Result<(), PluginStatus> {
        self.check_phase()?;
        if self.setting.grants.caps() & capability == capability {
            return Ok(());
        }
        let plugin = &self.setting.name;
        let name = capability_names(capability).concat();
        let more = if capability & (CAP_HTTP | CAP_UDP | CAP_DNS) == 0 { "" } else { "=..." };
        let text = format!("{name} is not granted; add --grant {plugin}:{name}{more}");
        Err(self.refuse("not_granted", PluginStatus::Denied, &text))
    }

    fn refuse(&mut self, reason: &'static str, status: PluginStatus, text: &str) -> PluginStatus {
        self.count_refusal(reason);
        self.has_refused = true;
        self.error = clip(text.as_bytes(), zepto_core::limits::PLUGIN_ERROR_BYTES_MAX);
        status
    }

    /// Refuses a message above the size limit.
    pub(crate) fn refuse_size(&mut self, len: u64) -> PluginStatus {
        let text = format!("the message has {len} bytes, at most {}", self.setting.limits.message);
        self.refuse("too_big", PluginStatus::TooBig, &text)
    }

    /// Refuses an address range outside the plugin's memory.
    pub(crate) fn refuse_address(&mut self) -> PluginStatus {
        let text = "the address is outside the plugin's memory";
        self.refuse("bad_address", PluginStatus::BadAddress, text)
    }

    /// Refuses a handle that is not the one of the calling instance.
    pub(crate) fn refuse_handle(&mut self) -> PluginStatus {
        let text = "the zp_ctx is not the plugin's";
        self.count_refusal("bad_handle");
        self.error = text.to_owned();
        self.warn(&format!("a call was refused: {text}"));
        PluginStatus::BadHandle
    }

    /// Counts a refused call without setting an error.
    pub(crate) fn count_refusal(&mut self, reason: &'static str) {
        debug_assert!(REFUSALS.contains(&reason), "{reason} is missing in REFUSALS");
        *self.refusals.entry(reason).or_default() += 1;
    }

    fn push(&mut self, effect: Effect) -> Result<(), PluginStatus> {
        let bytes = self.effect_bytes + effect.bytes();
        let most = 4 * self.setting.limits.message.0 as usize;
        let (count_max, text) = match effect {
            Effect::Batch(_) => (
                TRANSFORM_MESSAGES_MAX,
                "it emits too much for one batch, as an alarm may that repeats through a long pause",
            ),
            _ => (PLUGIN_EFFECTS_MAX, "too many effects of one handler; continue in a timer event"),
        };
        if self.effects.len() >= count_max || bytes > most {
            return Err(self.refuse("too_much", PluginStatus::Busy, text));
        }
        self.effect_bytes = bytes;
        self.effects.push(effect);
        Ok(())
    }
}

/// Converts up to `most` bytes of a plugin to text that is safe to show in a terminal.
pub(crate) fn clip(bytes: &[u8], most: usize) -> String {
    let cut = bytes.get(..most).unwrap_or(bytes);
    let mut text = String::with_capacity(cut.len());
    for c in String::from_utf8_lossy(cut).chars() {
        if c == '\t' {
            text.push(' ');
        } else if is_hidden(c) {
            text.extend(c.escape_default());
        } else {
            text.push(c);
        }
    }
    text
}
