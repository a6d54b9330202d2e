//! The structs of the messages: little-endian, without pointers, and the same in 32 and 64 bits.
//! `zepto-message` reads and writes them byte by byte, never by casting.

super::layout::structs! {
    /// A range of bytes in a message, absent if the length is zero.
    Span = "zp_span" {
        /// Offset from the first byte of the message.
        off: u32,
        /// Number of bytes.
        len: u32,
    }
    /// A list in a message. Element i begins at `off + i * stride`.
    List = "zp_list" {
        /// Offset of the first element.
        off: u32,
        /// Number of elements.
        count: u32,
        /// Bytes from one element to the next, in the sender's version of the type.
        stride: u32,
        /// 0.
        reserved: u32,
    }
    /// A name and its value.
    KeyValue = "zp_kv" {
        /// The name.
        key: Span,
        /// The value.
        val: Span,
    }
    /// The header of every message.
    Msg = "zp_msg" {
        /// Bytes of the fixed part in the sender's version.
        struct_size: u32,
        /// Bytes of the whole message.
        total_size: u32,
        /// The kind of the message.
        kind: u32,
        /// 0.
        flags: u32,
    }
    /// An event from the host.
    Event = "zp_event" {
        /// Kind: one of `EV_*`.
        h: Msg,
        /// Number of the event: 1, 2, 3 and so on for each instance.
        seq: u64,
        /// The request, socket, timer or question that the event belongs to.
        token: u64,
        /// Monotonic time, ns.
        mono_ns: u64,
        /// Time since 1970, ns.
        wall_ns: u64,
        /// Monotonic time by which the handler has to return, ns.
        deadline_ns: u64,
        /// Result of the operation that the event is about.
        status: i32,
        /// 1 when a reply is expected.
        needs_reply: u32,
        /// The content of the event.
        body: Span,
    }
    /// The message that opens an instance.
    Open = "zp_open" {
        /// Kind: `MSG_OPEN`.
        h: Msg,
        /// The host's major version.
        host_major: u32,
        /// The host's minor version.
        host_minor: u32,
        /// Granted capabilities, `CAP_*`.
        granted_caps: u64,
        /// Memory limit of the instance in bytes; 0 is unlimited.
        mem_limit_bytes: u64,
        /// Time for one event, ns.
        event_budget_ns: u64,
        /// Bytes of the largest message in either direction.
        max_msg_bytes: u32,
        /// Maximum number of nodes in one answer.
        max_nodes: u32,
        /// The incarnation of the node.
        incarnation: u64,
        /// Name of the instance.
        instance: Span,
        /// Text id of the node.
        node_id: Span,
        /// `host:port` at which other nodes reach this node.
        address: Span,
        /// JSON; may be absent.
        config: Span,
        /// The configured seeds, a list of spans.
        seeds: List,
    }
    /// A node that a discovery plugin has found.
    Node = "zp_node" {
        /// Text id, unique in the message.
        id: Span,
        /// IP address or DNS name.
        host: Span,
        /// JSON object, or absent.
        meta: Span,
        /// The highest one wins for the same id; 0 if unknown.
        incarnation: u64,
        /// 100 is the default; 0 if unknown.
        weight: u32,
        /// Port for RPC and heartbeats.
        port: u16,
        /// One of `NODE_*`.
        state: u8,
        /// 0.
        flags: u8,
    }
    /// The answer of a discovery plugin.
    Nodes = "zp_nodes" {
        /// Kind: `MSG_NODES`.
        h: Msg,
        /// Increases with every answer of an instance.
        revision: u64,
        /// `NODES_FULL` or `NODES_DELTA`.
        mode: u32,
        /// 0.
        reserved: u32,
        /// The nodes.
        nodes: List,
        /// In a delta, the ids of removed nodes: a list of spans.
        removed: List,
    }
    /// A node in a request for a plan.
    NodeLoad = "zp_node_load" {
        /// Text id.
        id: Span,
        /// Failure zone.
        zone: Span,
        /// Bytes of ticks that the node holds.
        used_bytes: u64,
        /// Bytes of ticks that the node can hold.
        capacity_bytes: u64,
        /// Processor time; 1,000,000 is one busy core.
        cpu_micro: u64,
        /// One of `NODE_*`.
        state: u32,
        /// 100 is the default.
        weight: u32,
        /// `host:port` of the node.
        address: Span,
    }
    /// A copy of a partition.
    Copy = "zp_copy" {
        /// The node, as an index into the nodes of the request.
        node: u32,
        /// `COPY_FILLING`.
        flags: u32,
    }
    /// A busy symbol of a partition.
    SymbolLoad = "zp_symbol_load" {
        /// Its name.
        name: Span,
        /// Ticks that arrive per second.
        ticks_per_s: u64,
        /// Its table.
        table: u32,
        /// 0.
        reserved: u32,
    }
    /// A partition in a request for a plan.
    Partition = "zp_partition" {
        /// Its number.
        id: u64,
        /// Bytes of its ticks.
        bytes: u64,
        /// Ticks that arrive per second.
        ticks_per_s: u64,
        /// Its owner, as an index into the nodes of the request.
        owner: u32,
        /// `PARTITION_*`.
        flags: u32,
        /// All copies, the owner's first: a list of `Copy`.
        copies: List,
        /// The busiest symbols: a list of `SymbolLoad`.
        symbols: List,
        /// The node to which it is pinned, as an index into the nodes plus one; 0 if it is not.
        pinned_to: u32,
        /// 0.
        reserved: u32,
    }
    /// A request for a plan.
    PlanRequest = "zp_plan_req" {
        /// Kind: an event's body has `MSG_PLAN`.
        h: Msg,
        /// Index of the topology that the request describes.
        index: u64,
        /// One of `REASON_*`.
        reason: u32,
        /// Maximum number of moves in the plan.
        max_moves: u32,
        /// The nodes.
        nodes: List,
        /// The partitions.
        partitions: List,
        /// The cluster has 2^bits partitions.
        partition_bits: u32,
        /// Declared copies of every partition.
        copies: u32,
        /// The operator who asked, or absent.
        asked_by: Span,
        /// Moves that have begun and are not done: a list of `Move`.
        moving: List,
        /// Bytes per second that a node may send; 0 without a limit.
        bytes_per_s: u64,
        /// Milliseconds over which ticks per second were measured.
        window_ms: u32,
        /// 0.
        reserved: u32,
    }
    /// A partition to move.
    Move = "zp_move" {
        /// Its number.
        partition: u64,
        /// The old owner, as an index into the nodes of the request.
        from: u32,
        /// The new owner, as an index into the nodes of the request.
        to: u32,
        /// Moves with a higher priority go first.
        priority: u32,
        /// 0.
        flags: u32,
        /// `ROLE_*`.
        role: u32,
        /// Moves of the same group change owners together, or not at all; 0 without a group.
        group: u32,
        /// The move begins at this time or later: ns since 1970, UTC.
        not_before_ns: u64,
    }
    /// The answer of a migration strategy.
    Plan = "zp_plan" {
        /// Kind: `MSG_PLAN`.
        h: Msg,
        /// The index in the request.
        index: u64,
        /// The moves.
        moves: List,
        /// The host asks again after this time; 0: only when something changes.
        ask_again_ns: u64,
        /// Moves that a node may carry out at a time; 0 for the host's default.
        parallel: u32,
        /// 0.
        reserved: u32,
        /// A reason for operators, or absent.
        why: Span,
        /// `REST_*`.
        rest: u32,
        /// 0.
        reserved2: u32,
    }
    /// The snapshot that a hook is called for.
    Snap = "zp_snap" {
        /// Kind: an event's body has `MSG_BYTES`.
        h: Msg,
        /// Id of the snapshot.
        snapshot_id: u64,
        /// Index of the topology at the cut.
        index: u64,
        /// Ticks in the snapshot.
        ticks: u64,
        /// Bytes in the snapshot.
        bytes: u64,
        /// Location of the snapshot.
        uri: Span,
        /// Name of the snapshot.
        label: Span,
        /// Time of the cut, or of the beginning while there is no cut, in nanoseconds since 1970.
        cut_ns: u64,
        /// The operator who asked for it; absent if the cluster makes it by itself.
        asked_by: Span,
        /// Why it was given up.
        why: Span,
        /// The directory that has the files now.
        directory: Span,
        /// Path of the manifest below that directory.
        manifest: Span,
        /// Files that the node has written: a list of `SnapFile`, which may be cut.
        files: List,
        /// Number of files that the node has written.
        file_count: u32,
        /// 0.
        reserved: u32,
        /// Name of the snapshot and of its directory.
        name: Span,
        /// Names this directory among those of the snapshot.
        folder: Span,
        /// Size of the manifest.
        manifest_bytes: u64,
    }
    /// A file of a snapshot.
    SnapFile = "zp_snap_file" {
        /// Its path below the directory of the snapshot.
        path: Span,
        /// Its checksum, as in the manifest.
        checksum: Span,
        /// Its size.
        bytes: u64,
    }
    /// What a veto may say beside its reason.
    Veto = "zp_veto" {
        /// Kind: `MSG_VETO`.
        h: Msg,
        /// When the host may ask again: ns since 1970, UTC; 0 if the plugin does not know.
        again_ns: u64,
    }
    /// An HTTP request for the host to make.
    HttpRequest = "zp_http_req" {
        /// Kind: `MSG_HTTP_REQ`.
        h: Msg,
        /// The method, such as GET.
        method: Span,
        /// An absolute URL without user info.
        url: Span,
        /// The headers, a list of `KeyValue`.
        headers: List,
        /// The body.
        body: Span,
        /// Time for the whole request; 0 is the host's default.
        timeout_ms: u32,
        /// Largest body of the answer in bytes; 0 is the host's default.
        max_body: u32,
        /// `HTTP_STREAM`, `HTTP_FILE`.
        flags: u32,
        /// 0.
        reserved: u32,
        /// The file of which a range is the body.
        file: Span,
        /// The first byte of that range.
        file_offset: u64,
        /// Its size.
        file_bytes: u64,
    }
    /// An HTTP answer, or a part of one.
    HttpResponse = "zp_http_resp" {
        /// Kind: an event's body has `MSG_BYTES`.
        h: Msg,
        /// HTTP status code; 0 if there was no answer.
        code: u32,
        /// `HTTP_FIRST`, `HTTP_LAST`, `HTTP_TRUNCATED`.
        flags: u32,
        /// The headers, only in the first part.
        headers: List,
        /// The body, or a part of it.
        body: Span,
    }
    /// A datagram that has arrived.
    UdpDatagram = "zp_udp_dgram" {
        /// Kind: an event's body has `MSG_BYTES`.
        h: Msg,
        /// Its sender, `ip:port`.
        from: Span,
        /// Its bytes.
        data: Span,
    }
    /// A record of DNS.
    Record = "zp_record" {
        /// An IP address as text, or the name of a service's target.
        host: Span,
        /// Seconds for which it holds; 0 if that is not known.
        ttl_s: u32,
        /// The port of a service.
        port: u16,
        /// The priority of a service's target.
        priority: u16,
        /// The weight of a service's target.
        weight: u16,
        /// 0.
        reserved: u16,
        /// 0.
        reserved2: u32,
    }
    /// The answer of a lookup.
    Records = "zp_records" {
        /// Kind: an event's body has `MSG_BYTES`.
        h: Msg,
        /// A list of `Record`.
        records: List,
        /// Why the lookup failed, or absent.
        why: Span,
    }
    /// Bytes for a decoder.
    Input = "zp_input" {
        /// Kind: an event's body has `MSG_BYTES`.
        h: Msg,
        /// The offset of the data in the input.
        offset: u64,
        /// The bytes, from the first that is not consumed.
        data: Span,
        /// `INPUT_END`.
        flags: u32,
        /// 0.
        reserved: u32,
    }
    /// A tick of a plugin.
    Tick = "zp_tick" {
        /// Time of the event, ns.
        event_time_ns: u64,
        /// Time of its receipt, ns, or 0.
        receive_time_ns: u64,
        /// Price in units of 1e-9.
        price: i64,
        /// Size in units of 1e-9.
        size: u64,
        /// The id of the order or the trade, or 0.
        id: u64,
        /// The name of its symbol.
        symbol: Span,
        /// From `TICK_TRADE` to `TICK_OTHER`.
        kind: u8,
        /// `SIDE_*`, or 0.
        side: u8,
        /// From `TICK_NO_PRICE` to `TICK_EXTENDED_HOURS`.
        flags: u16,
        /// 0.
        reserved: u32,
    }
    /// Records that give no tick.
    Note = "zp_note" {
        /// What they are.
        what: Span,
        /// Their number.
        count: u64,
    }
    /// The reply of a decoder.
    Ticks = "zp_ticks" {
        /// Kind: `MSG_TICKS`.
        h: Msg,
        /// A list of `Tick`.
        ticks: List,
        /// A list of `Note`.
        notes: List,
        /// The zone, if the times count from midnight.
        zone: Span,
        /// Why the record behind the consumed bytes is refused, or absent.
        malformed: Span,
        /// Bytes that the decoder has consumed.
        consumed: u32,
        /// The length of the refused record, or 0 if the next one cannot be found.
        malformed_bytes: u32,
    }
    /// A tick of a transform.
    BatchTick = "zp_batch_tick" {
        /// What a decoder would say of it.
        tick: Tick,
        /// In the input: how many other symbols came before the first tick of its own.
        symbol_index: u32,
        /// The code of its venue, or 0.
        venue: u16,
        /// For `TICK_OTHER`: the kind that is stored.
        other_kind: u8,
        /// 0.
        reserved: u8,
    }
    /// The value of a field.
    FieldValue = "zp_value" {
        /// The units of a decimal, or the bits of a float.
        units: i64,
        /// `VALUE_*`.
        holds: u8,
        /// The digits of a decimal that are behind its point.
        decimals: u8,
        /// 0.
        reserved: [u8; 6],
    }
    /// A row of a transform.
    Row = "zp_row" {
        /// Its time, ns.
        time_ns: u64,
        /// The name of its symbol.
        symbol: Span,
        /// A list of `FieldValue`.
        values: List,
        /// As for `BatchTick`.
        symbol_index: u32,
        /// 0.
        reserved: u32,
    }
    /// The input or the output of a transform.
    Batch = "zp_batch" {
        /// Kind: `MSG_BATCH`.
        h: Msg,
        /// A list of `BatchTick`.
        ticks: List,
        /// A list of `Row`.
        rows: List,
        /// In the input: the time that is reached after them, or 0.
        time_ns: u64,
        /// The time of the transform's alarm, or 0.
        alarm_ns: u64,
        /// In the input: `BATCH_*`.
        flags: u32,
        /// 0.
        reserved: u32,
    }
    /// The description of a plugin, readable before any of its code runs.
    PluginInfo = "zp_plugin_info" {
        /// `ZEPTOPLG`.
        magic: [u8; 8],
        /// 256.
        struct_size: u32,
        /// The major version that the plugin was built for.
        abi_major: u16,
        /// The minor version of its header.
        abi_minor: u16,
        /// The lowest minor version of a host that it works with.
        min_host_minor: u16,
        /// 32 for wasm32, 64 for native code.
        ptr_bits: u16,
        /// `1 << KIND_*`.
        kinds: u32,
        /// `FLAG_*`.
        flags: u32,
        /// Capabilities that it requires.
        caps: u64,
        /// Capabilities that it uses if they are granted.
        optional_caps: u64,
        /// Version of the state that it exports.
        state_version: u32,
        /// Oldest version of the state that it can import.
        min_state_version: u32,
        /// Expected memory, KiB.
        mem_hint_kib: u32,
        /// 0.
        reserved0: u32,
        /// Its name, padded with zeros.
        name: [u8; 48],
        /// Its version.
        version: [u8; 32],
        /// Its vendor.
        vendor: [u8; 48],
        /// 0.
        reserved: [u8; 64],
    }
}
