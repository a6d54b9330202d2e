//! The trait that a plugin implements, and the description of a plugin.

use crate::error::{Error, Veto};
use crate::host::{Host, Token};
use zepto_abi::plugin::{
    FLAG_STAY_ON_FAILURE, KIND_DECODER, KIND_DISCOVERY, KIND_MIGRATION, KIND_SNAPSHOT,
    KIND_TRANSFORM, PluginStatus,
};
use zepto_message::{
    BatchWriter, Datagram, Details, Info, Input, Open, Plan, PlanRequest, Records, Response, Rest,
    Row, Schedule, Snap, SnapDetails, SnapFiles, SnapKept, Tick, TicksWriter,
};

/// Why an instance stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopReason {
    /// The host does not tell, as before plugin ABI 1.5.
    Unknown,
    /// The node stops.
    Node,
    /// The node goes on with another version of the plugin.
    Replaced,
}

impl StopReason {
    pub(crate) fn of(status: i32) -> Self {
        match status {
            zepto_abi::plugin::STOP_NODE => Self::Node,
            zepto_abi::plugin::STOP_REPLACED => Self::Replaced,
            _ => Self::Unknown,
        }
    }
}

/// The capabilities that a plugin can request.
pub mod capability {
    pub use zepto_abi::plugin::{
        CAP_DNS as DNS, CAP_FILES as FILES, CAP_HTTP as HTTP, CAP_KV as KV, CAP_METRIC as METRIC,
        CAP_RANDOM as RANDOM, CAP_UDP as UDP,
    };
}

/// Name, version and capabilities of a plugin.
#[derive(Clone, Copy, Debug)]
pub struct About {
    kinds: u32,
    flags: u32,
    caps: u64,
    optional_caps: u64,
    states: (u32, u32),
    texts: (&'static str, &'static str, &'static str),
}

impl About {
    const fn of(
        kind: u32,
        name: &'static str,
        version: &'static str,
        vendor: &'static str,
    ) -> Self {
        let texts = (name, version, vendor);
        Self { kinds: 1 << kind, flags: 0, caps: 0, optional_caps: 0, states: (1, 1), texts }
    }

    /// Describes a discovery plugin.
    pub const fn discovery(
        name: &'static str,
        version: &'static str,
        vendor: &'static str,
    ) -> Self {
        Self::of(KIND_DISCOVERY, name, version, vendor)
    }

    /// Describes a migration strategy.
    pub const fn migration(
        name: &'static str,
        version: &'static str,
        vendor: &'static str,
    ) -> Self {
        Self::of(KIND_MIGRATION, name, version, vendor)
    }

    /// Describes a plugin with snapshot hooks.
    pub const fn snapshot(name: &'static str, version: &'static str, vendor: &'static str) -> Self {
        Self::of(KIND_SNAPSHOT, name, version, vendor)
    }

    /// Describes a decoder. Hosts before ABI 1.5 refuse it.
    pub const fn decoder(name: &'static str, version: &'static str, vendor: &'static str) -> Self {
        Self::of(KIND_DECODER, name, version, vendor)
    }

    /// Describes a transform. Hosts before ABI 1.5 refuse it.
    pub const fn transform(
        name: &'static str,
        version: &'static str,
        vendor: &'static str,
    ) -> Self {
        Self::of(KIND_TRANSFORM, name, version, vendor)
    }

    pub(crate) const fn is_transform(self) -> bool {
        self.kinds & (1 << KIND_TRANSFORM) != 0
    }

    /// Adds required [`capability`]s. The host loads the plugin only if all of them are granted.
    pub const fn needs(mut self, caps: u64) -> Self {
        self.caps |= caps;
        self
    }

    /// Adds optional [`capability`]s. The plugin also works without them.
    pub const fn uses(mut self, caps: u64) -> Self {
        self.optional_caps |= caps;
        self
    }

    /// Sets the version of the state that the plugin exports, and the oldest version that it
    /// imports.
    pub const fn state(mut self, version: u32, oldest: u32) -> Self {
        self.states = (version, oldest);
        self
    }

    /// While the plugin fails, no partition moves for the sake of balance, and no old snapshot is
    /// deleted. Hosts before ABI 1.4 refuse such a plugin.
    pub const fn stay_on_failure(mut self) -> Self {
        self.flags |= FLAG_STAY_ON_FAILURE;
        self
    }

    #[doc(hidden)]
    pub const fn bytes(self) -> [u8; 256] {
        let caps = (self.kinds, self.caps, self.optional_caps);
        Info::with_flags(Info::bytes(caps, self.states, self.texts), self.flags)
    }
}

/// A plugin. The host calls one instance from one thread at a time. The default methods return
/// "unsupported"; `stop`, `health` and the snapshot vetoes succeed by default.
pub trait Plugin: Send + Sized + 'static {
    /// Name, version and capabilities of the plugin.
    const ABOUT: About;

    /// Creates an instance. It must not start any work yet.
    ///
    /// # Errors
    /// If the configuration is invalid. The operator sees the text.
    fn open(host: &Host, open: &Open<'_>) -> Result<Self, Error>;

    /// Starts the work. The host may call this again after `stop`.
    ///
    /// # Errors
    /// The reason of the failure, which the host logs and counts.
    fn start(&mut self, host: &Host) -> Result<(), Error>;

    /// Stops the work. The host then ends all timers, requests and sockets of the instance.
    ///
    /// # Errors
    /// As for `start`.
    fn stop(&mut self, _host: &Host) -> Result<(), Error> {
        Ok(())
    }

    /// As [`Self::stop`], which it calls by default, with the reason. A plugin that deregisters its
    /// node does so only if the node stops.
    ///
    /// # Errors
    /// As for `start`.
    fn stop_because(&mut self, host: &Host, _reason: StopReason) -> Result<(), Error> {
        self.stop(host)
    }

    /// A timer has expired.
    ///
    /// # Errors
    /// As for `start`.
    fn timer(&mut self, _host: &Host, _id: u64) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// A response, or a part of one, has arrived. If the request failed, `status` has the reason.
    ///
    /// # Errors
    /// As for `start`.
    fn http(
        &mut self,
        _host: &Host,
        _token: Token,
        _status: PluginStatus,
        _response: &Response<'_>,
    ) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// The answer of a lookup has arrived. `status` is `NotFound` if there is no such name or
    /// record, and another error if the lookup failed.
    ///
    /// # Errors
    /// As for `start`.
    fn resolved(
        &mut self,
        _host: &Host,
        _token: Token,
        _status: PluginStatus,
        _records: &Records<'_>,
    ) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// A datagram has arrived.
    ///
    /// # Errors
    /// As for `start`.
    fn datagram(
        &mut self,
        _host: &Host,
        _token: Token,
        _datagram: &Datagram<'_>,
    ) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// A socket could not be bound, or was closed.
    ///
    /// # Errors
    /// As for `start`.
    fn socket_gone(&mut self, _host: &Host, _token: Token) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// `zp_wake` was called.
    ///
    /// # Errors
    /// As for `start`.
    fn wake(&mut self, _host: &Host) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// The host needs a full report soon; see [`Host::emit_all`].
    ///
    /// # Errors
    /// As for `start`.
    fn resync(&mut self, _host: &Host) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// The configuration has changed.
    ///
    /// # Errors
    /// If the new configuration is invalid. The plugin must then continue with the old one.
    fn config(&mut self, _host: &Host, _json: &str) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// Exports the state for the next version.
    ///
    /// # Errors
    /// There is no state; the next version starts without it.
    fn export_state(&mut self, _host: &Host) -> Result<Vec<u8>, Error> {
        Err(Error::unsupported())
    }

    /// Imports the state of the previous version, before `start`.
    ///
    /// # Errors
    /// If the state is invalid; this version starts without it.
    fn import_state(&mut self, _host: &Host, _version: u32, _state: &[u8]) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// Reports whether the plugin works.
    ///
    /// # Errors
    /// The problem.
    fn health(&mut self, _host: &Host) -> Result<(), Error> {
        Ok(())
    }

    /// Plans which partitions move to which nodes.
    ///
    /// # Errors
    /// If there is no plan. The built-in policy decides, unless [`About::stay_on_failure`] is set.
    fn plan(&mut self, _host: &Host, _request: &PlanRequest<'_>) -> Result<Plan, Error> {
        Err(Error::unsupported())
    }

    /// Plans which partitions move to which nodes, and also when and how. By default, this is
    /// [`Self::plan`], which hosts of every version understand completely.
    ///
    /// # Errors
    /// As for `plan`.
    fn schedule(
        &mut self,
        host: &Host,
        request: &PlanRequest<'_>,
        _details: &Details<'_>,
    ) -> Result<Schedule, Error> {
        self.plan(host, request).map(Schedule::from)
    }

    /// What happens to the partitions that the last plan has not named.
    fn rest(&self) -> Rest {
        Rest::Unspecified
    }

    /// The host has refused the last plan, for this reason.
    ///
    /// # Errors
    /// As for `start`.
    fn refused(&mut self, _host: &Host, _why: &str) -> Result<(), Error> {
        Ok(())
    }

    /// The move of a partition has ended; `status` is its result.
    ///
    /// # Errors
    /// As for `start`.
    fn moved(&mut self, _host: &Host, _partition: u64, _status: PluginStatus) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// More about a snapshot, before each call of the handlers below.
    fn snapshot_details(&mut self, _host: &Host, _details: &SnapDetails<'_>) {}

    /// The files that this node has written, before each call of [`Self::snapshot_prepared`] and
    /// [`Self::snapshot_done`]. Hosts before ABI 1.3 do not tell them.
    fn snapshot_files(&mut self, _host: &Host, _files: &SnapFiles<'_>) {}

    /// A snapshot is about to start. By default, this is [`Self::snapshot_begins`].
    ///
    /// # Errors
    /// A veto, with its reason and the time from which on the snapshot may begin. The cluster then
    /// begins its own snapshots again at this time.
    fn snapshot_may_begin(&mut self, host: &Host, snap: &Snap<'_>) -> Result<(), Veto> {
        self.snapshot_begins(host, snap).map_err(Veto::from)
    }

    /// A snapshot is about to start.
    ///
    /// # Errors
    /// A veto, with its reason.
    fn snapshot_begins(&mut self, _host: &Host, _snap: &Snap<'_>) -> Result<(), Error> {
        Ok(())
    }

    /// A snapshot is complete.
    ///
    /// # Errors
    /// As for `start`.
    fn snapshot_done(&mut self, _host: &Host, _snap: &Snap<'_>) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// A snapshot was aborted.
    ///
    /// # Errors
    /// As for `start`.
    fn snapshot_aborted(
        &mut self,
        _host: &Host,
        _snap: &Snap<'_>,
        _why: PluginStatus,
    ) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// This node has written its part of a snapshot, which is still hidden. Hosts before ABI 1.2 do
    /// not tell this.
    ///
    /// # Errors
    /// As for `start`.
    fn snapshot_prepared(&mut self, _host: &Host, _snap: &Snap<'_>) -> Result<(), Error> {
        Ok(())
    }

    /// An old snapshot that the cluster has made by itself is about to be deleted. Hosts before ABI
    /// 1.2 do not ask.
    ///
    /// # Errors
    /// Not yet. The host asks again when the next snapshot is complete.
    fn snapshot_deletes(&mut self, _host: &Host, _snap: &Snap<'_>) -> Result<(), Error> {
        Ok(())
    }

    /// This node has a complete snapshot, with these files. The host asks about once a second, also
    /// after a restart, until this succeeds; until then it does not delete the snapshot by itself.
    /// Hosts before ABI 1.4 do not ask.
    ///
    /// # Errors
    /// The plugin still needs the files. With the status `Busy` its work goes on, and a node that
    /// stops waits for it. It also waits after `Timeout`, a failure that may pass by itself.
    fn snapshot_kept(
        &mut self,
        _host: &Host,
        _kept: &SnapKept<'_>,
        _files: &SnapFiles<'_>,
    ) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// A snapshot is about to be restored.
    ///
    /// # Errors
    /// A veto, with its reason.
    fn snapshot_restores(&mut self, _host: &Host, _snap: &Snap<'_>) -> Result<(), Error> {
        Ok(())
    }

    /// Decodes the whole records at the start of `input`, and [consumes](TicksWriter::consume)
    /// them. The other bytes come again. The same bytes must give the same ticks, however they are
    /// divided.
    ///
    /// # Errors
    /// The decoder cannot go on, and `out` is discarded. A malformed record is no such error:
    /// [refuse](TicksWriter::refuse) it, so that the user learns its position.
    fn decode(
        &mut self,
        _host: &Host,
        _input: &Input<'_>,
        _out: &mut TicksWriter,
    ) -> Result<(), Error> {
        Err(Error::unsupported())
    }

    /// The fields of a transform's output, such as `mid,spread:float`, for an input with these. No
    /// text means plain ticks.
    ///
    /// # Errors
    /// The transform cannot take this input.
    fn transform_fields(&mut self, _host: &Host, _input: &str) -> Result<String, Error> {
        Ok(String::new())
    }

    /// Takes the next tick of the input.
    ///
    /// # Errors
    /// The transform cannot go on. Nothing of the current batch is stored.
    fn transform_tick(
        &mut self,
        _host: &Host,
        _tick: &Tick<'_>,
        _out: &mut BatchWriter,
    ) -> Result<(), Error> {
        Err(Error::invalid("it takes no plain ticks; name a table with fields"))
    }

    /// Takes the next row of the input.
    ///
    /// # Errors
    /// As for `transform_tick`.
    fn transform_row(
        &mut self,
        _host: &Host,
        _row: &Row<'_>,
        _out: &mut BatchWriter,
    ) -> Result<(), Error> {
        Err(Error::invalid("it takes no rows; name a table of plain ticks"))
    }

    /// Event time has reached the [alarm](BatchWriter::set_alarm), or a replay has ended. The next
    /// alarm must be later.
    ///
    /// # Errors
    /// As for `transform_tick`.
    fn transform_alarm(
        &mut self,
        _host: &Host,
        _time_ns: u64,
        _out: &mut BatchWriter,
    ) -> Result<(), Error> {
        Err(Error::invalid("it has set an alarm, and has no transform_alarm"))
    }
}
