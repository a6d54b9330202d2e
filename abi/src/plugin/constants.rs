//! The constants of the header without their `ZP_` prefix, and a list of all of them.

/// The first bytes of a descriptor.
pub const MAGIC: [u8; 8] = *b"ZEPTOPLG";
/// Bytes of the longest text id of a node, as documented at `zp_node` in the header.
pub const NODE_ID_BYTES: usize = 128;
/// Bytes of the longest host name, the limit of DNS.
pub const HOST_BYTES: usize = 253;

macro_rules! constants {
    ($($(#[$doc:meta])* $name:ident: $type:ty = $value:expr, $c_name:literal;)*) => {
        $($(#[$doc])* pub const $name: $type = $value;)*

        /// C name and value of every constant.
        pub const CONSTANTS: &[(&str, u64)] = &[$(($c_name, $name as u64),)*];
    };
}

constants! {
    /// Major version of the interface.
    ABI_MAJOR: u16 = 1, "ZP_ABI_MAJOR";
    /// Minor version of the interface.
    ABI_MINOR: u16 = 5, "ZP_ABI_MINOR";
    /// Set in every token of the host, clear in the ids of timers.
    TOKEN_BIT: u64 = 1 << 63, "ZP_TOKEN_BIT";
    /// Level of a log line.
    LOG_TRACE: u32 = 0, "ZP_LOG_TRACE";
    /// Level of a log line.
    LOG_DEBUG: u32 = 1, "ZP_LOG_DEBUG";
    /// Level of a log line.
    LOG_INFO: u32 = 2, "ZP_LOG_INFO";
    /// Level of a log line.
    LOG_WARN: u32 = 3, "ZP_LOG_WARN";
    /// Level of a log line.
    LOG_ERROR: u32 = 4, "ZP_LOG_ERROR";
    /// Monotonic time.
    CLOCK_MONO: u32 = 1, "ZP_CLOCK_MONO";
    /// Time since 1970.
    CLOCK_WALL: u32 = 2, "ZP_CLOCK_WALL";
    /// Bit number of discovery plugins.
    KIND_DISCOVERY: u32 = 0, "ZP_KIND_DISCOVERY";
    /// Bit number of migration strategies.
    KIND_MIGRATION: u32 = 1, "ZP_KIND_MIGRATION";
    /// Bit number of snapshot hooks.
    KIND_SNAPSHOT: u32 = 2, "ZP_KIND_SNAPSHOT";
    /// Bit number of decoders. Since 1.5.
    KIND_DECODER: u32 = 3, "ZP_KIND_DECODER";
    /// Bit number of transforms. Since 1.5.
    KIND_TRANSFORM: u32 = 4, "ZP_KIND_TRANSFORM";
    /// Capability: random bytes.
    CAP_RANDOM: u64 = 1, "ZP_CAP_RANDOM";
    /// Capability: HTTP requests.
    CAP_HTTP: u64 = 1 << 1, "ZP_CAP_HTTP";
    /// Capability: UDP sockets.
    CAP_UDP: u64 = 1 << 2, "ZP_CAP_UDP";
    /// Capability: key-value state.
    CAP_KV: u64 = 1 << 3, "ZP_CAP_KV";
    /// Capability: metrics.
    CAP_METRIC: u64 = 1 << 4, "ZP_CAP_METRIC";
    /// Capability: lookups in DNS. Since 1.4.
    CAP_DNS: u64 = 1 << 5, "ZP_CAP_DNS";
    /// Capability: the files of snapshots as bodies of requests. Since 1.4.
    CAP_FILES: u64 = 1 << 6, "ZP_CAP_FILES";
    /// While the plugin fails, nothing is balanced and no old snapshot is deleted. Since 1.4.
    FLAG_STAY_ON_FAILURE: u32 = 1, "ZP_FLAG_STAY_ON_FAILURE";
    /// State of a node: unknown.
    NODE_UNKNOWN: u8 = 0, "ZP_NODE_UNKNOWN";
    /// State of a node: JOINING.
    NODE_JOINING: u8 = 1, "ZP_NODE_JOINING";
    /// State of a node: ACTIVE.
    NODE_ACTIVE: u8 = 2, "ZP_NODE_ACTIVE";
    /// State of a node: SUSPECT.
    NODE_SUSPECT: u8 = 3, "ZP_NODE_SUSPECT";
    /// State of a node: LEAVING.
    NODE_LEAVING: u8 = 4, "ZP_NODE_LEAVING";
    /// State of a node: DEAD.
    NODE_DEAD: u8 = 5, "ZP_NODE_DEAD";
    /// An answer with all nodes.
    NODES_FULL: u32 = 0, "ZP_NODES_FULL";
    /// An answer with only the changes.
    NODES_DELTA: u32 = 1, "ZP_NODES_DELTA";
    /// The answer arrives in parts.
    HTTP_STREAM: u32 = 1, "ZP_HTTP_STREAM";
    /// The body is a range of a file. Since 1.4.
    HTTP_FILE: u32 = 2, "ZP_HTTP_FILE";
    /// The first part.
    HTTP_FIRST: u32 = 1, "ZP_HTTP_FIRST";
    /// The last part.
    HTTP_LAST: u32 = 2, "ZP_HTTP_LAST";
    /// The body was longer than allowed and was cut.
    HTTP_TRUNCATED: u32 = 4, "ZP_HTTP_TRUNCATED";
    /// The partition is pinned and must not move.
    PARTITION_PINNED: u32 = 1, "ZP_PARTITION_PINNED";
    /// A copy of the partition is being backfilled.
    PARTITION_COPYING: u32 = 2, "ZP_PARTITION_COPYING";
    /// The copy is being filled, and does not count yet.
    COPY_FILLING: u32 = 1, "ZP_COPY_FILLING";
    /// The node becomes the owner.
    ROLE_OWNER: u32 = 0, "ZP_ROLE_OWNER";
    /// The node gets a copy.
    ROLE_COPY: u32 = 1, "ZP_ROLE_COPY";
    /// An operator asked for a plan.
    REASON_ASKED: u32 = 1, "ZP_REASON_ASKED";
    /// A node joined.
    REASON_JOINED: u32 = 2, "ZP_REASON_JOINED";
    /// A node is leaving.
    REASON_LEAVING: u32 = 3, "ZP_REASON_LEAVING";
    /// The load is uneven.
    REASON_LOAD: u32 = 4, "ZP_REASON_LOAD";
    /// As `REST_COPIES` for a plan whose moves all begin at once, else as `REST_STAYS`. Since 1.4.
    REST_UNSPECIFIED: u32 = 0, "ZP_REST_UNSPECIFIED";
    /// The partitions that no move names stay where they are. Since 1.4.
    REST_STAYS: u32 = 3, "ZP_REST_STAYS";
    /// The built-in policy places the partitions that no move names. Since 1.4.
    REST_BALANCED: u32 = 1, "ZP_REST_BALANCED";
    /// No other owner changes, and the built-in policy evens out the copies. Since 1.4.
    REST_COPIES: u32 = 2, "ZP_REST_COPIES";
    /// The status of `EV_STOP` from a host before 1.5, which tells no reason.
    STOP_UNKNOWN: i32 = 0, "ZP_STOP_UNKNOWN";
    /// The node stops. Since 1.5.
    STOP_NODE: i32 = 1, "ZP_STOP_NODE";
    /// The node goes on with another version of the plugin. Since 1.5.
    STOP_REPLACED: i32 = 2, "ZP_STOP_REPLACED";
    /// Record with an IPv4 address. Since 1.4.
    DNS_A: u32 = 1, "ZP_DNS_A";
    /// Record with an IPv6 address. Since 1.4.
    DNS_AAAA: u32 = 28, "ZP_DNS_AAAA";
    /// Record with the host and port of a service. Since 1.4.
    DNS_SRV: u32 = 33, "ZP_DNS_SRV";
    /// Kind of a tick: a trade. Since 1.5.
    TICK_TRADE: u8 = 1, "ZP_TICK_TRADE";
    /// Kind of a tick: takes back the trade with its id. Since 1.5.
    TICK_TRADE_CANCEL: u8 = 2, "ZP_TICK_TRADE_CANCEL";
    /// Kind of a tick: the best price of a side. Since 1.5.
    TICK_BEST: u8 = 3, "ZP_TICK_BEST";
    /// Kind of a tick: the new size of one price. Since 1.5.
    TICK_LEVEL: u8 = 4, "ZP_TICK_LEVEL";
    /// Kind of a tick: a book of levels begins. Since 1.5.
    TICK_LEVELS_CLEAR: u8 = 5, "ZP_TICK_LEVELS_CLEAR";
    /// Kind of a tick: a new order. Since 1.5.
    TICK_ORDER_ADD: u8 = 6, "ZP_TICK_ORDER_ADD";
    /// Kind of a tick: an order has another price or size. Since 1.5.
    TICK_ORDER_MODIFY: u8 = 7, "ZP_TICK_ORDER_MODIFY";
    /// Kind of a tick: an order loses size. Since 1.5.
    TICK_ORDER_CANCEL: u8 = 8, "ZP_TICK_ORDER_CANCEL";
    /// Kind of a tick: an order was filled. Since 1.5.
    TICK_ORDER_FILL: u8 = 9, "ZP_TICK_ORDER_FILL";
    /// Kind of a tick: a book of orders begins. Since 1.5.
    TICK_ORDERS_CLEAR: u8 = 10, "ZP_TICK_ORDERS_CLEAR";
    /// Kind of a tick: a bid or an ask that may be a best price or a level. Since 1.5.
    TICK_QUOTE: u8 = 11, "ZP_TICK_QUOTE";
    /// Kind of a tick: any other. Since 1.5.
    TICK_OTHER: u8 = 12, "ZP_TICK_OTHER";
    /// Side of a bid, or of a taker that buys. Since 1.5.
    SIDE_BUY: u8 = 1, "ZP_SIDE_BUY";
    /// Side of an ask, or of a taker that sells. Since 1.5.
    SIDE_SELL: u8 = 2, "ZP_SIDE_SELL";
    /// The tick has no price. Since 1.5.
    TICK_NO_PRICE: u16 = 1, "ZP_TICK_NO_PRICE";
    /// The source has lost changes of the book before this tick. Since 1.5.
    TICK_AFTER_GAP: u16 = 2, "ZP_TICK_AFTER_GAP";
    /// The trade is never the open, the close or the last price. Since 1.5.
    TICK_NO_LAST: u16 = 4, "ZP_TICK_NO_LAST";
    /// The trade is never the high or the low. Since 1.5.
    TICK_NO_RANGE: u16 = 8, "ZP_TICK_NO_RANGE";
    /// The trade adds no volume. Since 1.5.
    TICK_NO_VOLUME: u16 = 16, "ZP_TICK_NO_VOLUME";
    /// The trade would count for everything in the regular hours. Since 1.5.
    TICK_EXTENDED_HOURS: u16 = 32, "ZP_TICK_EXTENDED_HOURS";
    /// No bytes follow these. Since 1.5.
    INPUT_END: u32 = 1, "ZP_INPUT_END";
    /// Type of a value: none. Since 1.5.
    VALUE_EMPTY: u8 = 0, "ZP_VALUE_EMPTY";
    /// Type of a value: an exact number. Since 1.5.
    VALUE_DECIMAL: u8 = 1, "ZP_VALUE_DECIMAL";
    /// Type of a value: a float. Since 1.5.
    VALUE_FLOAT: u8 = 2, "ZP_VALUE_FLOAT";
    /// Each tick or row also says that time has reached it. Since 1.5.
    BATCH_IN_ORDER: u32 = 1, "ZP_BATCH_IN_ORDER";
    /// No batch follows. Since 1.5.
    BATCH_END: u32 = 2, "ZP_BATCH_END";
    /// Step of a transform: none is left. Since 1.5.
    NEXT_END: u32 = 0, "ZP_NEXT_END";
    /// Step of a transform: a tick. Since 1.5.
    NEXT_TICK: u32 = 1, "ZP_NEXT_TICK";
    /// Step of a transform: a row. Since 1.5.
    NEXT_ROW: u32 = 2, "ZP_NEXT_ROW";
    /// Step of a transform: its alarm. Since 1.5.
    NEXT_ALARM: u32 = 3, "ZP_NEXT_ALARM";
    /// Bitmap of the host's functions, in the order of the header.
    INFO_FEATURES: u32 = 1, "ZP_INFO_FEATURES";
    /// The node's text id.
    INFO_NODE_ID: u32 = 2, "ZP_INFO_NODE_ID";
    /// The instance's last error.
    INFO_LAST_ERROR: u32 = 3, "ZP_INFO_LAST_ERROR";
    /// A metric that only increases.
    METRIC_COUNTER: u32 = 1, "ZP_METRIC_COUNTER";
    /// A metric that may take any value.
    METRIC_GAUGE: u32 = 2, "ZP_METRIC_GAUGE";
    /// Message: open.
    MSG_OPEN: u32 = 1, "ZP_MSG_OPEN";
    /// Message: nodes.
    MSG_NODES: u32 = 2, "ZP_MSG_NODES";
    /// Message: a plan, or a request for one.
    MSG_PLAN: u32 = 3, "ZP_MSG_PLAN";
    /// Message: an HTTP request for the host to make.
    MSG_HTTP_REQ: u32 = 4, "ZP_MSG_HTTP_REQ";
    /// Message: the body of an event.
    MSG_BYTES: u32 = 5, "ZP_MSG_BYTES";
    /// Message: what a veto may say beside its reason. Since 1.3.
    MSG_VETO: u32 = 6, "ZP_MSG_VETO";
    /// Message: the ticks that a decoder has found. Since 1.5.
    MSG_TICKS: u32 = 7, "ZP_MSG_TICKS";
    /// Message: the input or the output of a transform. Since 1.5.
    MSG_BATCH: u32 = 8, "ZP_MSG_BATCH";
    /// Event: start.
    EV_START: u32 = 0x100, "ZP_EV_START";
    /// Event: stop; reply when done.
    EV_STOP: u32 = 0x101, "ZP_EV_STOP";
    /// Event: a new configuration; reply whether it is accepted.
    EV_CONFIG: u32 = 0x102, "ZP_EV_CONFIG";
    /// Event: reply with the state.
    EV_EXPORT_STATE: u32 = 0x103, "ZP_EV_EXPORT_STATE";
    /// Event: the state of the previous instance; reply whether it is accepted.
    EV_IMPORT_STATE: u32 = 0x104, "ZP_EV_IMPORT_STATE";
    /// Event: reply whether the instance is healthy.
    EV_HEALTH: u32 = 0x105, "ZP_EV_HEALTH";
    /// Event: a timer expired.
    EV_TIMER: u32 = 0x110, "ZP_EV_TIMER";
    /// Event: an HTTP answer, or a part of one.
    EV_HTTP: u32 = 0x111, "ZP_EV_HTTP";
    /// Event: a datagram, or the failure of a socket.
    EV_UDP: u32 = 0x112, "ZP_EV_UDP";
    /// Event: `zp_wake` was called.
    EV_WAKE: u32 = 0x113, "ZP_EV_WAKE";
    /// Event: the answer of a lookup. Since 1.4.
    EV_DNS: u32 = 0x114, "ZP_EV_DNS";
    /// Event: the host needs an answer with all nodes soon.
    EV_DISC_RESYNC: u32 = 0x120, "ZP_EV_DISC_RESYNC";
    /// Event: reply with a plan.
    EV_MIG_PLAN: u32 = 0x130, "ZP_EV_MIG_PLAN";
    /// Event: a move has ended.
    EV_MIG_RESULT: u32 = 0x131, "ZP_EV_MIG_RESULT";
    /// Event: a plan was refused; the body has the reason.
    EV_MIG_REFUSED: u32 = 0x132, "ZP_EV_MIG_REFUSED";
    /// Event: a snapshot begins; reply whether this is allowed.
    EV_SNAP_BEGIN: u32 = 0x140, "ZP_EV_SNAP_BEGIN";
    /// Event: a snapshot is complete.
    EV_SNAP_COMMIT: u32 = 0x141, "ZP_EV_SNAP_COMMIT";
    /// Event: a snapshot was aborted.
    EV_SNAP_ABORT: u32 = 0x142, "ZP_EV_SNAP_ABORT";
    /// Event: a snapshot will be restored; reply whether this is allowed.
    EV_SNAP_RESTORE: u32 = 0x143, "ZP_EV_SNAP_RESTORE";
    /// This node has written its part of a snapshot. Since 1.2.
    EV_SNAP_PREPARED: u32 = 0x144, "ZP_EV_SNAP_PREPARED";
    /// An old snapshot is about to be deleted; expects a reply. Since 1.2.
    EV_SNAP_DELETE: u32 = 0x145, "ZP_EV_SNAP_DELETE";
    /// This node has a complete snapshot; reply whether its files are still needed. Since 1.4.
    EV_SNAP_KEPT: u32 = 0x146, "ZP_EV_SNAP_KEPT";
    /// Event: bytes for a decoder; reply with ticks. Since 1.5.
    EV_INPUT: u32 = 0x150, "ZP_EV_INPUT";
    /// Event: the fields of a transform's input; reply with those of its output. Since 1.5.
    EV_FIELDS: u32 = 0x151, "ZP_EV_FIELDS";
    /// Event: ticks, rows and time for a transform. Since 1.5.
    EV_BATCH: u32 = 0x152, "ZP_EV_BATCH";
}
