/* zepto_plugin.h - the one header of zepto's plugins, native (.so) and WebAssembly (.wasm).
 * ABI 1.5.  C11 and C++17.  Needs <stddef.h> and <stdint.h> only, and no libc on wasm.
 *
 * A plugin is one file that defines zp_plugin_open_v1, zp_plugin_event_v1, zp_plugin_close_v1 and
 * invokes ZP_PLUGIN(...) once.  The host opens it, then delivers events; the plugin answers with
 * zp_emit (new members) and zp_reply (the answer that an event requires).  The comment above
 * ZP_HOST_FNS_0 describes the host functions.  Helpers at the end of this file write and read
 * messages; docs/writing-plugins.md has two complete plugins.
 *
 * Rules that never change inside major 1:
 *  R1 Every message is ONE flat little-endian buffer, 8-aligned.  Inside a buffer there are no
 *     pointers: only zp_span/zp_list = offsets from the buffer's first byte.  A message inside a
 *     message (the body of an event) counts from its own first byte.
 *  R2 Only these C types cross the boundary as arguments: int32/uint32/int64/uint64 and
 *     (pointer,uint32 length) pairs.  The callee copies before it returns; neither side
 *     frees memory of the other.
 *  R3 Every host function returns int32_t: ZP_OK or a negative zp_status.  A function the host
 *     does not have behaves as if it returned ZP_E_UNSUPPORTED (on BOTH targets).
 *  R4 The host calls one instance from one thread at a time, never re-entrantly.  A plugin may
 *     call the host only while the host is calling it (exception: zp_wake, any thread, native).
 *  R5 A handler never blocks.  Long work = zp_timer/zp_http/zp_udp + a later event.
 *  R6 Append only: new functions at the end of ZP_HOST_FNS, new fields at the end of a struct,
 *     new enum values at the end.  Nothing released is renamed, reordered, resized or re-meant.
 */
#ifndef ZEPTO_PLUGIN_H
#define ZEPTO_PLUGIN_H

#include <stddef.h>
#include <stdint.h>

#define ZP_ABI_MAJOR 1
#define ZP_ABI_MINOR 5
/* Lowest host minor this plugin must be able to load on; the header hides anything newer.  Define
 * it as N before the #include to use what is marked with 1.N; older hosts then refuse the plugin. */
#ifndef ZP_TARGET_MINOR
#define ZP_TARGET_MINOR 0
#endif
#if ZP_TARGET_MINOR > ZP_ABI_MINOR
#error "ZP_TARGET_MINOR is newer than this header"
#endif

/* ZP_FLAG_* of this plugin; define it before the #include. */
#ifndef ZP_PLUGIN_FLAGS
#define ZP_PLUGIN_FLAGS 0
#endif

#if defined(__wasm__)
#define ZP_WASM 1
#define ZP_IMPORT(fn) __attribute__((import_module("zepto_host_v1"), import_name(#fn)))
#define ZP_EXPORT(fn) __attribute__((export_name(#fn), used, visibility("default")))
#elif defined(_WIN32)
#define ZP_WASM 0
#define ZP_EXPORT(fn) __declspec(dllexport)
#else
#define ZP_WASM 0
#define ZP_EXPORT(fn) __attribute__((visibility("default"), used))
#endif

#ifdef __cplusplus
#define ZP_STATIC_ASSERT(c, m) static_assert(c, m)
#define ZP_NOEXCEPT noexcept
extern "C" {
#else
#define ZP_STATIC_ASSERT(c, m) _Static_assert(c, m)
#define ZP_NOEXCEPT
#endif

/* ------------------------------------------------------------------ scalars, status, enums */
typedef uint64_t zp_ctx;   /* the host's handle of one instance, never 0 */
/* Tokens of the host (requests, sockets, replies) have the top bit set; ids of timers are the
 * plugin's own and have it clear, so that zp_cancel takes both. */
#define ZP_TOKEN_BIT (1ull << 63)
typedef int32_t zp_status; /* one of these */
enum {
  ZP_OK = 0,
  ZP_E_INVALID = -1,      /* bad argument, malformed message */
  ZP_E_UNSUPPORTED = -2,  /* function / event / flag unknown to the other side */
  ZP_E_DENIED = -3,       /* capability not granted */
  ZP_E_NOT_FOUND = -4,
  ZP_E_TOO_BIG = -5,      /* over a limit, or buffer too small (needed size was written) */
  ZP_E_NO_MEMORY = -6,
  ZP_E_BUSY = -7,         /* queue or rate limit; retry after a timer */
  ZP_E_TIMEOUT = -8,
  ZP_E_CANCELED = -9,
  ZP_E_BAD_STATE = -10,   /* e.g. host called outside a handler, re-entrancy */
  ZP_E_BAD_HANDLE = -11,  /* stale or foreign ctx / token / socket */
  ZP_E_BAD_ADDRESS = -12, /* pointer range outside linear memory (wasm) or NULL (native) */
  ZP_E_IO = -13,
  ZP_E_INTERNAL = -14,
  ZP_E_PANIC = -15,       /* caught panic / exception at the boundary */
  ZP_E_VERSION = -16,
  ZP_E_CONFLICT = -17     /* stale revision/epoch */
};
enum { ZP_LOG_TRACE, ZP_LOG_DEBUG, ZP_LOG_INFO, ZP_LOG_WARN, ZP_LOG_ERROR };
enum { ZP_CLOCK_MONO = 1, ZP_CLOCK_WALL = 2 };

/* plugin kinds: bit numbers in zp_plugin_info.kinds */
enum { ZP_KIND_DISCOVERY = 0, ZP_KIND_MIGRATION = 1, ZP_KIND_SNAPSHOT = 2,
       ZP_KIND_DECODER = 3 /* 1.5 */, ZP_KIND_TRANSFORM = 4 /* 1.5 */ };

/* capabilities: bits in zp_plugin_info.caps/optional_caps and zp_open.granted_caps.
 * log, clock, timer, cancel, emit, reply, set_error, info, wake and partition_of need no grant. */
#define ZP_CAP_RANDOM (1ull << 0)
#define ZP_CAP_HTTP   (1ull << 1)
#define ZP_CAP_UDP    (1ull << 2)
#define ZP_CAP_KV     (1ull << 3)
#define ZP_CAP_METRIC (1ull << 4)
#define ZP_CAP_DNS    (1ull << 5) /* 1.4 */
#define ZP_CAP_FILES  (1ull << 6) /* 1.4: the files of snapshots as bodies of requests */

/* zp_plugin_info.flags, 1.4; older hosts refuse a plugin that has one.  STAY_ON_FAILURE: while the
 * plugin fails, no partition moves for the sake of balance, and no old snapshot is deleted. */
enum { ZP_FLAG_STAY_ON_FAILURE = 1 };

/* states of a node; a discovery plugin may leave 0 */
enum { ZP_NODE_UNKNOWN, ZP_NODE_JOINING, ZP_NODE_ACTIVE, ZP_NODE_SUSPECT, ZP_NODE_LEAVING,
       ZP_NODE_DEAD };
/* zp_nodes.mode */
enum { ZP_NODES_FULL = 0, ZP_NODES_DELTA = 1 };
/* zp_http_req.flags and zp_http_resp.flags */
enum { ZP_HTTP_STREAM = 1 }; /* parts arrive as several ZP_EV_HTTP, such as a Kubernetes watch */
enum { ZP_HTTP_FILE = 2 };   /* 1.4: the body is a range of a file */
enum { ZP_HTTP_FIRST = 1, ZP_HTTP_LAST = 2, ZP_HTTP_TRUNCATED = 4 };
/* zp_partition.flags, zp_plan_req.reason */
enum { ZP_PARTITION_PINNED = 1, ZP_PARTITION_COPYING = 2 };
enum { ZP_COPY_FILLING = 1 };                  /* zp_copy.flags */
enum { ZP_ROLE_OWNER = 0, ZP_ROLE_COPY = 1 };  /* zp_move.role */
enum { ZP_REASON_ASKED = 1, ZP_REASON_JOINED = 2, ZP_REASON_LEAVING = 3, ZP_REASON_LOAD = 4 };
/* 1.4: zp_plan.rest */
enum { ZP_REST_UNSPECIFIED = 0, ZP_REST_BALANCED = 1, ZP_REST_COPIES = 2, ZP_REST_STAYS = 3 };
/* 1.5: the status of ZP_EV_STOP: the node stops, or goes on with another version of the plugin.
 * Earlier hosts send UNKNOWN, so a plugin needs no higher ZP_TARGET_MINOR for it. */
enum { ZP_STOP_UNKNOWN = 0, ZP_STOP_NODE = 1, ZP_STOP_REPLACED = 2 };
enum { ZP_DNS_A = 1, ZP_DNS_AAAA = 28, ZP_DNS_SRV = 33 }; /* 1.4: types of zp_resolve */
/* 1.5: zp_tick.kind */
enum {
  ZP_TICK_TRADE = 1,        /* side: its taker's, or 0; id: its own, or 0 */
  ZP_TICK_TRADE_CANCEL = 2, /* takes back the trade with this id; price and size: its own, or 0 */
  ZP_TICK_BEST = 3,         /* the best price of a side; with ZP_TICK_NO_PRICE, the side is empty */
  ZP_TICK_LEVEL = 4,        /* the new size of one price of a side; size 0 removes the level */
  ZP_TICK_LEVELS_CLEAR = 5, /* a book of levels begins, empty */
  ZP_TICK_ORDER_ADD = 6,    /* this kind and the next three need a side and an id other than 0 */
  ZP_TICK_ORDER_MODIFY = 7, /* the order has this price and size from now on */
  ZP_TICK_ORDER_CANCEL = 8, /* the order loses this size */
  ZP_TICK_ORDER_FILL = 9,   /* the order was filled; changes no book, so a cancellation follows */
  ZP_TICK_ORDERS_CLEAR = 10, /* a book of orders begins, empty */
  ZP_TICK_QUOTE = 11,       /* a bid or an ask that does not say whether it is BEST or a LEVEL */
  ZP_TICK_OTHER = 12        /* any other tick; id: its second user word */
};
enum { ZP_SIDE_BUY = 1, ZP_SIDE_SELL = 2 }; /* 1.5: zp_tick.side; a bid buys, an ask sells */
/* 1.5: zp_tick.flags.  AFTER_GAP: the source has lost changes of the book before this one, so
 * queries warn until the book begins again. */
enum { ZP_TICK_NO_PRICE = 1, ZP_TICK_AFTER_GAP = 2 };
/* 1.5: zp_tick.flags of a trade, by its sale conditions: it is never the open, close or last price;
 * it is never the high or low; it adds no volume; it would count fully in the regular hours. */
enum { ZP_TICK_NO_LAST = 4, ZP_TICK_NO_RANGE = 8, ZP_TICK_NO_VOLUME = 16,
       ZP_TICK_EXTENDED_HOURS = 32 };
enum { ZP_VALUE_EMPTY = 0, ZP_VALUE_DECIMAL = 1, ZP_VALUE_FLOAT = 2 }; /* 1.5: zp_value.holds */
enum { ZP_BATCH_IN_ORDER = 1, ZP_BATCH_END = 2 }; /* 1.5: zp_batch.flags */
/* 1.5: results of zp_transform_next */
enum { ZP_NEXT_END = 0, ZP_NEXT_TICK = 1, ZP_NEXT_ROW = 2, ZP_NEXT_ALARM = 3 };
enum { ZP_INPUT_END = 1 }; /* 1.5: zp_input.flags */
/* items of zp_info */
enum { ZP_INFO_FEATURES = 1, ZP_INFO_NODE_ID = 2, ZP_INFO_LAST_ERROR = 3 };
/* zp_metric types */
enum { ZP_METRIC_COUNTER = 1, ZP_METRIC_GAUGE = 2 };

/* ------------------------------------------------------------------ flat message pieces */
typedef struct zp_span { uint32_t off, len; } zp_span; /* len 0 => absent, off ignored */
/* element i is at off+i*stride */
typedef struct zp_list { uint32_t off, count, stride, reserved; } zp_list;
typedef struct zp_kv { zp_span key, val; } zp_kv;
typedef struct zp_msg {
  uint32_t struct_size; /* fixed part as the SENDER knows it; receiver zero-extends or drops tail */
  uint32_t total_size;  /* whole buffer, <= length passed alongside */
  uint32_t kind;        /* ZP_MSG_* or ZP_EV_* */
  uint32_t flags;       /* 0 in 1.0; unknown bits => ZP_E_UNSUPPORTED */
} zp_msg;

enum { /* message kinds that are not events */
  ZP_MSG_OPEN = 1, ZP_MSG_NODES = 2, ZP_MSG_PLAN = 3, ZP_MSG_HTTP_REQ = 4, ZP_MSG_BYTES = 5,
  ZP_MSG_VETO = 6 /* 1.3 */, ZP_MSG_TICKS = 7 /* 1.5 */, ZP_MSG_BATCH = 8 /* 1.5 */
};
enum { /* events.  Host never sends a kind newer than the plugin's abi_minor. */
  ZP_EV_START = 0x100,        /* begin work: after open, and again after STOP when the host goes
                                 back to this instance from a newer one that failed */
  ZP_EV_STOP = 0x101,         /* timers, requests and sockets end with this; status = ZP_STOP_*;
                                 reply when done */
  ZP_EV_CONFIG = 0x102,       /* body = new config JSON; reply ZP_OK to accept, error = keep old */
  ZP_EV_EXPORT_STATE = 0x103, /* reply with bytes, at most 1 MiB of them */
  ZP_EV_IMPORT_STATE = 0x104, /* body = what the instance before exported, status = its
                                 state_version; reply ZP_OK, or an error to begin without */
  ZP_EV_HEALTH = 0x105,       /* reply ZP_OK = healthy (canary / liveness probe) */
  ZP_EV_TIMER = 0x110,        /* token = timer id */
  ZP_EV_HTTP = 0x111,         /* token = request; body = zp_http_resp (may be a stream part) */
  ZP_EV_UDP = 0x112,          /* token = socket; body = zp_udp_dgram, or status = why it is gone */
  ZP_EV_WAKE = 0x113,
  ZP_EV_DNS = 0x114,          /* 1.4: token = lookup; body = zp_records */
  ZP_EV_DISC_RESYNC = 0x120,  /* host wants a full ZP_MSG_NODES snapshot soon */
  ZP_EV_MIG_PLAN = 0x130,     /* body = zp_plan_req; reply with ZP_MSG_PLAN; see zp_plan */
  ZP_EV_MIG_RESULT = 0x131,   /* a move finished: token = partition, status; body = why it failed */
  ZP_EV_MIG_REFUSED = 0x132,  /* 1.1: the last plan was refused; body = text with the reason */
  ZP_EV_SNAP_BEGIN = 0x140,   /* body = zp_snap; reply ZP_OK / error = veto (if policy allows) */
  ZP_EV_SNAP_COMMIT = 0x141,  /* notification */
  ZP_EV_SNAP_ABORT = 0x142,   /* notification, status = why */
  ZP_EV_SNAP_RESTORE = 0x143, /* before a restore; reply ZP_OK / veto */
  ZP_EV_SNAP_PREPARED = 0x144, /* 1.2: this node has written its part, which is still hidden; again
                                 if it writes more, in place of a node that died */
  ZP_EV_SNAP_DELETE = 0x145,  /* 1.2: before an old snapshot is deleted; reply ZP_OK / error = not yet */
  ZP_EV_SNAP_KEPT = 0x146,    /* 1.4: this node has a complete snapshot; see zp_snap for the reply */
  ZP_EV_INPUT = 0x150,        /* 1.5: body = zp_input; reply with ZP_MSG_TICKS; see zp_input */
  ZP_EV_FIELDS = 0x151,       /* 1.5: body = the input's fields; reply with the output's */
  ZP_EV_BATCH = 0x152         /* 1.5: body = zp_batch; zp_emit the output; see zp_batch */
};

typedef struct zp_event {
  zp_msg h;
  uint64_t seq;         /* 1,2,3… per instance: gaps never happen, replayable */
  uint64_t token;
  uint64_t mono_ns;     /* clocks travel WITH the event: handlers are deterministic */
  uint64_t wall_ns;
  uint64_t deadline_ns; /* monotonic; return before it */
  int32_t status;
  uint32_t needs_reply; /* 1: exactly one zp_reply(token) is expected before the reply deadline */
  zp_span body;         /* 8-aligned offset */
} zp_event;

typedef struct zp_open {
  zp_msg h;
  uint32_t host_major, host_minor;
  uint64_t granted_caps;
  uint64_t mem_limit_bytes;
  uint64_t event_budget_ns;
  uint32_t max_msg_bytes, max_nodes;
  uint64_t incarnation; /* of this node: higher wins */
  zp_span instance;     /* "k8s" of --plugin k8s=FILE */
  zp_span node_id;      /* this node's text id */
  zp_span address;      /* host:port that others reach this node at */
  zp_span config;       /* UTF-8 JSON, may be empty */
  zp_list seeds;        /* zp_span[]: the host:port of every --seed */
} zp_open;

typedef struct zp_node {
  zp_span id;   /* 1..128 bytes UTF-8, unique in the message */
  zp_span host; /* IP literal or DNS name, 1..253 bytes */
  zp_span meta; /* JSON object, or absent; its text "zone" is the failure zone of the node */
  uint64_t incarnation; /* higher wins for the same id; 0 when not known */
  uint32_t weight;      /* 100 is ordinary; 0 when not known */
  uint16_t port;
  uint8_t state;  /* ZP_NODE_* */
  uint8_t flags;  /* 0 */
} zp_node;

typedef struct zp_nodes {
  zp_msg h;
  uint64_t revision; /* strictly increasing per instance, else ZP_E_CONFLICT */
  uint32_t mode;     /* ZP_NODES_* */
  uint32_t reserved;
  zp_list nodes;     /* zp_node[] */
  zp_list removed;   /* zp_span[] of ids, delta only */
} zp_nodes;

typedef struct zp_node_load {
  zp_span id, zone;
  uint64_t used_bytes, capacity_bytes;
  uint64_t cpu_micro;       /* 1000000 = one core busy */
  uint32_t state;           /* ZP_NODE_* */
  uint32_t weight;          /* 100 is ordinary */
#if ZP_TARGET_MINOR >= 1
  zp_span address;          /* host:port */
#endif
} zp_node_load;             /* used_bytes include copies; cpu_micro is 0 where it is not known; a
                               node that does not answer has capacity_bytes 0 and takes nothing */
typedef struct zp_copy { uint32_t node, flags; } zp_copy; /* index into nodes, ZP_COPY_* */
typedef struct zp_symbol_load {
  zp_span name;
  uint64_t ticks_per_s;
  uint32_t table, reserved;
} zp_symbol_load;
typedef struct zp_partition {
  uint64_t id, bytes, ticks_per_s;
  uint32_t owner;           /* index into nodes */
  uint32_t flags;           /* ZP_PARTITION_* */
#if ZP_TARGET_MINOR >= 1
  zp_list copies;           /* zp_copy[], the owner's first */
  zp_list symbols;          /* zp_symbol_load[], the busiest first; at most 8 */
  uint32_t pinned_to;       /* index into nodes + 1; 0 when it is not pinned */
  uint32_t reserved;
#endif
} zp_partition;
typedef struct zp_plan_req {
  zp_msg h;
  uint64_t index;           /* of the topology this describes; the plan repeats it */
  uint32_t reason;          /* ZP_REASON_*: ASKED is an operator, other rules, or another version
                               or configuration; LOAD a timer, a restart or a new leader */
  uint32_t max_moves;
  zp_list nodes;            /* zp_node_load[] */
  zp_list partitions;       /* zp_partition[] */
#if ZP_TARGET_MINOR >= 1
  uint32_t partition_bits;  /* there are 2^bits partitions */
  uint32_t copies;          /* declared copies of each */
  zp_span asked_by;         /* the operator, for ZP_REASON_ASKED */
  zp_list moving;           /* zp_move[] that have begun and are not done; for a plugin of 1.4,
                               also those that wait for their not_before_ns */
  uint64_t bytes_per_s;     /* a node may send; 0 without a limit */
  uint32_t window_ms;       /* over which ticks_per_s was measured */
  uint32_t reserved;
#endif
} zp_plan_req;
typedef struct zp_move {
  uint64_t partition;
  uint32_t from, to;        /* indexes into the request's nodes */
  uint32_t priority;        /* higher goes first */
  uint32_t flags;           /* 0 */
#if ZP_TARGET_MINOR >= 1
  uint32_t role;            /* ZP_ROLE_*: what `to` gets */
  uint32_t group;           /* moves of a group change owners together, or not at all; 0: none */
  uint64_t not_before_ns;   /* begins then or later, UTC since 1970; 0: at once */
#endif
} zp_move;
/* Which host asks, and when: the node that leads the control log, a few seconds after a node has
 * joined, left or died, or an operator has changed weights, zones or pins; after ask_again_ns; when
 * a node begins to lead; and after the plugin was restarted, reloaded or configured.  So the plugin
 * belongs on every node.  Any node asks for `zepto-host rebalance plan --strategy NAME`, which
 * changes nothing.
 *
 * An empty plan moves nothing, not even copies.  Leaving nodes give their partitions away in any
 * case, missing copies are made, pins are followed, and a node that returns takes the copies in its
 * journal back.  `rest` says what the built-in policy does beside the plan: nothing (ZP_REST_STAYS),
 * even out the copies (ZP_REST_COPIES), or the copies and the owners of all other partitions
 * (ZP_REST_BALANCED).  Without `rest`, it evens out the copies only after a plan with moves that all
 * begin at once.  It leaves alone what any plan has named since nodes, weights, zones or pins last
 * changed.  With a `rest`, a move with from == to says that the partition stays: name in every plan
 * each partition that you care about.
 *
 * A plan with moves replaces the moves that have not begun.  A plan without any leaves them, unless
 * nodes, weights, zones or pins have changed.
 *
 * Without a reply within 2 s, after an error or a refused plan, the host asks again, with pauses
 * from 2 s to 5 min.  Meanwhile the plugin's last plan holds.  If there is none for this change, the
 * built-in policy decides; with ZP_FLAG_STAY_ON_FAILURE, nothing moves.
 *
 * A plan is valid if every move is, else all of it is refused: the partition is in the request, owned
 * by `from` and named once; unless it stays, it is not pinned and not moving, and `to` is another
 * node, ACTIVE, and not filled above its capacity (unless it holds as much now); and there are at
 * most max_moves. */
typedef struct zp_plan {
  zp_msg h;
  uint64_t index;           /* the request's, else the plan is stale and refused */
  zp_list moves;            /* zp_move[] */
#if ZP_TARGET_MINOR >= 1
  uint64_t ask_again_ns;    /* ask again after this time; 0: only when something changes */
  uint32_t parallel;        /* moves that a node carries out at a time; 0: the host's default */
  uint32_t reserved;
  zp_span why;              /* a reason for operators, at most 256 bytes */
#endif
#if ZP_TARGET_MINOR >= 4
  uint32_t rest;            /* ZP_REST_*: what happens to the partitions that no move names */
  uint32_t reserved2;
#endif
} zp_plan;

/* Every node that takes part in a snapshot asks its own plugin before, and tells it the end.  One
 * veto gives the snapshot up for all nodes.  Nodes delete old snapshots that the cluster has made by
 * itself; after an error they ask again when the next one is complete, so an upload can end first.
 * One node asks before a restore.  No reply within 2 s, ZP_E_UNSUPPORTED and a plugin that does not run
 * forbid nothing.  The snapshot that a node writes when it stops cannot be forbidden: it has only
 * ZP_EV_SNAP_PREPARED and _COMMIT, and the node waits for the requests that these begin.
 *
 * ZP_EV_SNAP_KEPT is for uploads that must not get lost.  The node asks about each complete snapshot
 * in its folders, the newest first, also after a restart, and about once a second until the reply is
 * ZP_OK: the plugin does not need the files any more.  Until then the node does not delete it by
 * itself.  ZP_E_BUSY says that the work goes on: older snapshots wait for it, and so does a node that
 * stops.  Any other error says that it fails for now, which `status` shows.  ZP_E_TIMEOUT is for a
 * failure that may pass by itself: a node that stops goes on asking.  `files` has all files in the
 * directory, this node's first, as many as fit into a message. */
typedef struct zp_snap {
  zp_msg h;
  uint64_t snapshot_id;
  uint64_t index;           /* of the topology that the cut belongs to */
  uint64_t ticks, bytes;    /* what it holds; 0 while that is not known */
  zp_span uri, label;
#if ZP_TARGET_MINOR >= 2
  uint64_t cut_ns;          /* of the cut, UTC since 1970; before it, when the snapshot began */
  zp_span asked_by;         /* the operator; absent when the cluster makes it by itself */
  zp_span why;              /* it was given up */
#endif
#if ZP_TARGET_MINOR >= 3    /* with ZP_EV_SNAP_PREPARED, _COMMIT and _KEPT, if this node has files */
  zp_span directory;        /* where they are now; a commit renames it to that of the uri */
  zp_span manifest;         /* its path below the directory */
  zp_list files;            /* zp_snap_file[]: what this node has written; at most 4,096 */
  uint32_t file_count;      /* of this node; above files.count, the rest is only in the manifest */
  uint32_t reserved;
#endif
#if ZP_TARGET_MINOR >= 4    /* only with ZP_EV_SNAP_KEPT */
  zp_span name;             /* of the snapshot, such as 20261220T081500Z-close */
  zp_span folder;           /* names this directory among those of the snapshot; letters and digits */
  uint64_t manifest_bytes;
#endif
} zp_snap;
typedef struct zp_snap_file {
  zp_span path;             /* below the directory, such as ticks/date=2026-12-20/1-7-1-0.parquet */
  zp_span checksum;         /* XXH3 of 64 bits, in hexadecimal */
  uint64_t bytes;
} zp_snap_file;
/* May come with an error in the reply to ZP_EV_SNAP_BEGIN; zp_snap_veto sends it.  A snapshot that
 * the cluster makes by itself then begins again at this time: at least 10 s after the veto, and at
 * most the time between two snapshots.  Without a time, and with hosts before 1.3, the pauses double
 * from one minute on. */
typedef struct zp_veto {
  zp_msg h;
  uint64_t again_ns;        /* UTC since 1970; 0: not known */
} zp_veto;

typedef struct zp_http_req {
  zp_msg h;
  zp_span method, url;      /* absolute https:// or http:// URL; no userinfo */
  zp_list headers;          /* zp_kv[]; a value "${secret:NAME}" is filled in by the host */
  zp_span body;
  uint32_t timeout_ms;      /* for all of it, a stream's last part too; 0 = 30 s, at most 1 h */
  uint32_t max_body;        /* bytes of the answer's body; 0 = 1 MiB, at most 8 MiB; see zp_http */
  uint32_t flags;           /* ZP_HTTP_STREAM, ZP_HTTP_FILE */
  uint32_t reserved;
#if ZP_TARGET_MINOR >= 4    /* only with ZP_HTTP_FILE, in place of body */
  zp_span file;             /* zp_snap.directory, a slash, and a path below it */
  uint64_t file_offset, file_bytes;
#endif
} zp_http_req;
typedef struct zp_http_resp {
  zp_msg h;
  uint32_t code;            /* 0 when no response; then event.status has the reason */
  uint32_t flags;           /* ZP_HTTP_FIRST, ZP_HTTP_LAST, ZP_HTTP_TRUNCATED */
  zp_list headers;          /* zp_kv[], names in lower case; only in the first part */
  zp_span body;             /* with an event.status other than ZP_OK: what went wrong, as text */
} zp_http_resp;
typedef struct zp_udp_dgram {
  zp_msg h;
  zp_span from;             /* "ip:port" / "[ip6]:port" */
  zp_span data;
} zp_udp_dgram;
typedef struct zp_record {  /* 1.4 */
  zp_span host;             /* A, AAAA: an IP address as text; SRV: the name of the target */
  uint32_t ttl_s;           /* 0 when not known */
  uint16_t port, priority, weight; /* only SRV */
  uint16_t reserved;
  uint32_t reserved2;
} zp_record;
typedef struct zp_records { /* 1.4 */
  zp_msg h;
  zp_list records;          /* zp_record[] */
  zp_span why;              /* with an event.status other than ZP_OK: what went wrong */
} zp_records;

/* 1.5: A decoder turns the bytes of a file or a pipe into ticks, in `zepto-host feed --decoder`.
 * It is opened for each reading of an input, gets ZP_EV_START, then only ZP_EV_INPUT, and is closed.
 * It replies to each ZP_EV_INPUT within the handler, with one zp_ticks.
 *
 * `data` is decompressed, begins at the first byte that the decoder has not consumed, and may end
 * anywhere.  The decoder consumes whole records, and gives their ticks; the host keeps the rest, and
 * waits for more bytes only after a reply that consumes none.  A record may have up to 1 MiB.
 * Events with ZP_INPUT_END repeat until one consumes nothing; bytes that are left then are an error.
 * Only an event without data may get ticks although nothing is consumed.
 *
 * A feed resumes by decoding its input again, so the same bytes must give the same ticks, however
 * they are divided.  Hence a decoder has no grants and no timers, and its clocks stay at 0. */
typedef struct zp_input {
  zp_msg h;
  uint64_t offset;          /* of data in the input */
  zp_span data;
  uint32_t flags;           /* ZP_INPUT_END: no bytes follow data */
  uint32_t reserved;
} zp_input;
typedef struct zp_tick {
  uint64_t event_time_ns;   /* UTC since 1970, unless zp_ticks has a zone */
  uint64_t receive_time_ns; /* the same, or 0 */
  int64_t price;            /* in units of 1e-9 */
  uint64_t size;            /* in units of 1e-9 */
  uint64_t id;              /* of the order or the trade; that of a trade is kept up to 48 bits */
  zp_span symbol;
  uint8_t kind;             /* ZP_TICK_TRADE to ZP_TICK_OTHER */
  uint8_t side;             /* ZP_SIDE_*, or 0 */
  uint16_t flags;           /* ZP_TICK_NO_PRICE to ZP_TICK_EXTENDED_HOURS */
  uint32_t reserved;
} zp_tick;
typedef struct zp_note {    /* records that give no tick; the feed adds them up for its user */
  zp_span what;             /* at most 256 bytes; an input may have 64 different texts */
  uint64_t count;
} zp_note;
typedef struct zp_ticks {
  zp_msg h;
  zp_list ticks;            /* zp_tick[], of the consumed bytes */
  zp_list notes;            /* zp_note[], of the consumed bytes */
  zp_span zone;             /* such as America/New_York: times count from the midnight of the feed's
                               --date in this zone, or in that of its --timezone */
  zp_span malformed;        /* why the record behind the consumed bytes is refused */
  uint32_t consumed;        /* bytes at the start of zp_input.data */
  uint32_t malformed_bytes; /* that record's length, if --skip-bad can go on behind it; else 0 */
} zp_ticks;

/* 1.5: A transform derives ticks or rows from those of a table, in `zepto-host transform run`.  It
 * gets ZP_EV_START, ZP_EV_FIELDS, and then ZP_EV_BATCH.  It has no grants and no timers, and its
 * clocks stay at 0.  The helper zp_transform follows the rules below.
 *
 * Fields are text, such as "open,volume:0,delta:float"; no text means plain ticks.  The reply to
 * ZP_EV_FIELDS comes within the handler, and an error refuses the input.
 *
 * For each ZP_EV_BATCH, the handler passes any number of zp_batch to zp_emit.  The alarm_ns of the
 * last one comes back in the next event; without any, that is 0.  An alarm is due once event time
 * has reached it: after the ticks or rows if time_ns says so, and with ZP_BATCH_IN_ORDER also before
 * the first one of that time or a later one.  Handle it there, and set a later alarm or none.  At
 * ZP_BATCH_END, the alarm that is left is due once.  Then the output depends neither on how the
 * input is divided nor on when it arrives.
 *
 * The host saves the memory of a Wasm module.  To run live, native code has to answer
 * ZP_EV_EXPORT_STATE, with up to zp_open.max_msg_bytes, and ZP_EV_IMPORT_STATE, which follows
 * ZP_EV_FIELDS. */
typedef struct zp_batch_tick {
  zp_tick tick;
  uint32_t symbol_index;    /* in the input: 0, 1, 2 and so on, as the symbols first appear */
  uint16_t venue;           /* 0: none; 1 to 895: a vendor's number; 896 + a capital letter */
  uint8_t other_kind;       /* for ZP_TICK_OTHER: the kind that is stored, 0 to 254 */
  uint8_t reserved;
} zp_batch_tick;
typedef struct zp_value {
  union {
    int64_t units;          /* ZP_VALUE_DECIMAL: 1.25 has 125 units and 2 decimals */
    double real;            /* ZP_VALUE_FLOAT */
  };
  uint8_t holds;            /* ZP_VALUE_* */
  uint8_t decimals;
  uint8_t reserved[6];
} zp_value;
typedef struct zp_row {
  uint64_t time_ns;
  zp_span symbol;
  zp_list values;           /* zp_value[], of the first fields; the others are empty */
  uint32_t symbol_index;    /* as in zp_batch_tick */
  uint32_t reserved;
} zp_row;
typedef struct zp_batch {
  zp_msg h;
  zp_list ticks;            /* zp_batch_tick[], if there are no fields */
  zp_list rows;             /* zp_row[], if there are fields */
  uint64_t time_ns;         /* in the input: the event time that is reached after these, or 0 */
  uint64_t alarm_ns;        /* an event time, or 0 for no alarm */
  uint32_t flags;           /* in the input: ZP_BATCH_* */
  uint32_t reserved;
} zp_batch;

/* The descriptor.  No pointers, 256 bytes, identical bytes in ELF and wasm. */
typedef struct zp_plugin_info {
  uint8_t magic[8];         /* "ZEPTOPLG" */
  uint32_t struct_size;     /* 256 */
  uint16_t abi_major, abi_minor;
  uint16_t min_host_minor;
  uint16_t ptr_bits;        /* 32 wasm32, 64 native */
  uint32_t kinds;           /* 1<<ZP_KIND_* */
  uint32_t flags;           /* ZP_FLAG_* */
  uint64_t caps;            /* refused at load if not granted */
  uint64_t optional_caps;
  uint32_t state_version, min_state_version; /* hot reload: what it exports / oldest it imports */
  uint32_t mem_hint_kib, reserved0;
  char name[48], version[32], vendor[48];    /* NUL-padded UTF-8 */
  uint8_t reserved[64];
} zp_plugin_info;

/* ------------------------------------------------------------------ the layout is the contract */
#define ZP_LAYOUT(T, n) ZP_STATIC_ASSERT(sizeof(T) == (n), #T " size changed")
#if ZP_TARGET_MINOR >= 1
#define ZP_GREW(T, old, now) ZP_LAYOUT(T, now)
#else
#define ZP_GREW(T, old, now) ZP_LAYOUT(T, old)
#endif
#if ZP_TARGET_MINOR >= 4
#define ZP_SNAP_LAYOUT ZP_LAYOUT(zp_snap, 152)
#elif ZP_TARGET_MINOR >= 3
#define ZP_SNAP_LAYOUT ZP_LAYOUT(zp_snap, 128)
#elif ZP_TARGET_MINOR >= 2
#define ZP_SNAP_LAYOUT ZP_LAYOUT(zp_snap, 88)
#else
#define ZP_SNAP_LAYOUT ZP_LAYOUT(zp_snap, 64)
#endif
ZP_LAYOUT(zp_span, 8);       ZP_LAYOUT(zp_list, 16);     ZP_LAYOUT(zp_kv, 16);
ZP_LAYOUT(zp_msg, 16);       ZP_LAYOUT(zp_event, 72);    ZP_LAYOUT(zp_open, 112);
ZP_LAYOUT(zp_node, 40);      ZP_LAYOUT(zp_nodes, 64);    ZP_LAYOUT(zp_copy, 8);
ZP_GREW(zp_node_load, 48, 56);       ZP_GREW(zp_partition, 32, 72);
ZP_GREW(zp_plan_req, 64, 112);       ZP_GREW(zp_move, 24, 40);
ZP_LAYOUT(zp_symbol_load, 24);
ZP_SNAP_LAYOUT;              ZP_LAYOUT(zp_snap_file, 24);ZP_LAYOUT(zp_veto, 24);
#if ZP_TARGET_MINOR >= 4
ZP_LAYOUT(zp_plan, 72);      ZP_LAYOUT(zp_http_req, 96);
#else
ZP_GREW(zp_plan, 40, 64);    ZP_LAYOUT(zp_http_req, 72);
#endif
ZP_LAYOUT(zp_record, 24);    ZP_LAYOUT(zp_records, 40);
ZP_LAYOUT(zp_input, 40);     ZP_LAYOUT(zp_tick, 56);     ZP_LAYOUT(zp_note, 16);
ZP_LAYOUT(zp_ticks, 72);     ZP_LAYOUT(zp_batch_tick, 64); ZP_LAYOUT(zp_value, 16);
ZP_LAYOUT(zp_row, 40);       ZP_LAYOUT(zp_batch, 72);
ZP_LAYOUT(zp_http_resp, 48); ZP_LAYOUT(zp_udp_dgram, 32);ZP_LAYOUT(zp_plugin_info, 256);
ZP_STATIC_ASSERT(offsetof(zp_event, token) == 24 && offsetof(zp_event, status) == 56 &&
                 offsetof(zp_event, body) == 64, "zp_event");
ZP_STATIC_ASSERT(offsetof(zp_open, granted_caps) == 24 && offsetof(zp_open, config) == 88,
                 "zp_open");
ZP_STATIC_ASSERT(offsetof(zp_node, incarnation) == 24 && offsetof(zp_node, port) == 36, "zp_node");
ZP_STATIC_ASSERT(offsetof(zp_plugin_info, caps) == 32 && offsetof(zp_plugin_info, name) == 64,
                 "zp_plugin_info");

/* ------------------------------------------------------------------ host functions
 * Rules for all functions except zp_wake:
 *  - c is the context that zp_plugin_open_v1 received.  (p, n) are n bytes at p, which may be NULL
 *    if n is 0.  Text is UTF-8 without a terminating NUL.  The host copies it before it returns.
 *  - The result is ZP_OK, or a negative status if the call had no effect.  In most cases
 *    zp_info(ZP_INFO_LAST_ERROR) then returns a text with the reason.
 *  - ZP_E_BAD_STATE: called outside zp_plugin_open_v1 and zp_plugin_event_v1 (zp_log may also be
 *    called in zp_plugin_close_v1), or from another thread than the one the host called (native).
 *    ZP_E_BAD_HANDLE: c belongs to another instance.  ZP_E_BAD_ADDRESS: some bytes are outside the
 *    module's memory (wasm), or p is NULL (native).  ZP_E_TOO_BIG: n exceeds zp_open.max_msg_bytes.
 *    ZP_E_DENIED: the required capability is not granted.
 *  - Calls with external effects (timer, cancel, emit, reply, http, udp_bind, udp_send, resolve)
 *    are carried out in order after the handler has returned, and not at all if it traps, panics or
 *    exceeds its deadline.  A handler may make 1,024 such calls, with a total of four times
 *    max_msg_bytes; further calls return ZP_E_BUSY.
 * zp_wake has its own rules, below.
 *
 * zp_log(c, level, p, n): writes a line of text to the host's log, under the plugin's name.  A
 *   level other than ZP_LOG_* is ZP_E_INVALID.  Only the first 4,096 bytes are used; control
 *   characters are escaped.  After 100 lines in a second the call returns ZP_E_BUSY, and the host
 *   logs how many lines it dropped before the next one that it takes.
 *
 * zp_set_error(c, code, p, n): reports why the plugin fails, to the operator and to the requester.
 *   Call it before a handler returns or replies with a negative status.  code is that zp_status,
 *   whose meaning is added to the text.  Only the first 1,024 bytes are used.  The text is kept
 *   until the next zp_set_error, the next refused call or the next event, whichever comes first.
 *
 * zp_info(c, what, buf, cap, out_len): writes an item into the cap bytes at buf.  ZP_INFO_FEATURES
 *   is a uint64_t whose bit i is set if the host has function i of this list (log is 0),
 *   ZP_INFO_NODE_ID is the text id of this node, and ZP_INFO_LAST_ERROR is the last error since
 *   this event began, possibly empty.  Any other item is ZP_E_NOT_FOUND.  *out_len is the size of
 *   the item.  If that exceeds cap, the call returns ZP_E_TOO_BIG and writes nothing to buf.
 *
 * zp_clock(c, id, out_ns): returns the time in ns; it advances while a handler runs.  ZP_CLOCK_MONO
 *   never goes back and is the clock of zp_event.mono_ns.  ZP_CLOCK_WALL is UTC since 1970.  Other
 *   ids are ZP_E_INVALID.  Plugins that use only the events' clocks can be replayed.
 *
 * zp_random(c, buf, n): fills n bytes with the system's randomness.  Needs ZP_CAP_RANDOM.
 *   More than 65,536 in one call: ZP_E_TOO_BIG.
 *
 * zp_timer(c, id, delay_ns, period_ns): delivers ZP_EV_TIMER with the token id, delay_ns after the
 *   handler has returned and then every period_ns; with period 0 only once.  Delays below 1 ms
 *   become 1 ms; delay 0 is zp_cancel(c, id).  ZP_E_INVALID: a period below 10 ms, or an id with
 *   ZP_TOKEN_BIT.  An id in use gets the new times; a 65th timer is ZP_E_BUSY.  A late timer skips
 *   missed periods.  A timer without a period ends before its event is delivered.
 *
 * zp_cancel(c, token): ends a timer, a request, a lookup or a socket.  Its events are no longer
 *   delivered, not even queued ones.  ZP_E_BAD_HANDLE: it has ended, or was never this instance's.
 *
 * zp_emit(c, msg, n): reports the nodes of the cluster.  msg is one zp_nodes of n bytes; the host
 *   accepts all of it or nothing, and keeps a copy.  ZP_E_UNSUPPORTED: the plugin is not a
 *   discovery plugin, or flags or mode are unknown to the host.  ZP_E_BAD_STATE: called before
 *   ZP_EV_START (also in open), from ZP_EV_STOP on, or during the import of another version's
 *   state.  ZP_E_CONFLICT: revision is not above the last accepted one since ZP_EV_START, or an id
 *   occurs twice.  ZP_E_TOO_BIG: more than zp_open.max_nodes.  ZP_E_INVALID: a malformed message,
 *   an invalid id, host or state, port 0, meta that is not a JSON object of at most 4,096 bytes, or
 *   removed ids in a full message.  1.5: within ZP_EV_BATCH, msg is a zp_batch instead.
 *
 * zp_reply(c, token, st, msg, n): answers the event with that token, whose needs_reply is 1, now or
 *   in a later event: within 2 s, ZP_EV_STOP within 5 s, and the events of a reload
 *   (ZP_EV_EXPORT_STATE, ZP_EV_IMPORT_STATE, ZP_EV_HEALTH) within 1 s together.  st is ZP_OK, or a
 *   negative status to refuse; a handler that returns a negative status refuses as well.  msg is
 *   the message that the event requires, or nothing (NULL, 0).  ZP_E_BAD_HANDLE: no event has this
 *   token, it was answered before, or its deadline has passed.
 *
 * zp_http(c, req, n, out_token): sends an HTTP request; req is one zp_http_req.  Needs ZP_CAP_HTTP,
 *   and a grant for this method and URL.  *out_token identifies the request: the response is a
 *   ZP_EV_HTTP with that token and a zp_http_resp, whose flags are ZP_HTTP_FIRST and ZP_HTTP_LAST.
 *   A body is cut, and ZP_HTTP_TRUNCATED set, beyond max_body, and where the message is full
 *   (zp_open.max_msg_bytes, headers included).  With ZP_HTTP_STREAM there is no max_body: the first
 *   event has the head and no body, each further one at most 64 KiB of body, and the last one has
 *   ZP_HTTP_LAST and no body.  A failed request ends with ZP_HTTP_LAST and an event.status:
 *   ZP_E_TIMEOUT; ZP_E_DENIED if the server's name resolves to this machine, the local link or a
 *   metadata service; ZP_E_TOO_BIG if the head does not fit into a message; otherwise ZP_E_IO.
 *   Redirects are returned as responses and not followed.
 *   ZP_E_DENIED: no grant, a secret for another server or not used exactly once in a header value,
 *   or a header that the host sets itself (such as Host, Content-Length or Connection).
 *   ZP_E_INVALID: a malformed message, URL or header.  ZP_E_UNSUPPORTED: unknown flags.
 *   ZP_E_TOO_BIG: more than 64 headers, or 64 KiB of them.  ZP_E_BUSY: 16 requests are in flight.
 *   With ZP_HTTP_FILE (1.4) the host streams a range of a file as the body, of any size.  That needs
 *   ZP_CAP_FILES, and a file below a zp_snap.directory that this instance was told, else
 *   ZP_E_DENIED.  The request ends with ZP_E_NOT_FOUND if the file is gone, and with ZP_E_IO if it
 *   is too short.  It ends with ZP_E_INVALID if the file differs from its zp_snap_file; the host
 *   compares the checksum for a range with the first or the last byte.  So it does for a damaged
 *   manifest.
 *   With a grant sigv4= for the server, the host signs the request as AWS requires,
 *   and sets Authorization, X-Amz-Date, X-Amz-Content-Sha256 and X-Amz-Security-Token itself, and
 *   Content-MD5 for a file that goes to S3.  Without a key the request ends with ZP_E_DENIED.
 *   Signed requests share connections; one other than POST and PATCH may be sent twice.
 *
 * zp_udp_bind(c, addr, n, out_sock): binds a UDP socket; addr is the text "ip:port" or
 *   "[ip6]:port", not a name.  Needs ZP_CAP_UDP, and a grant for this address.  *out_sock is the
 *   token of the socket: each ZP_EV_UDP has it, with a zp_udp_dgram, or with event.status ZP_E_IO
 *   if the bind failed.  Datagrams from outside the granted networks, above 1,400 bytes, or beyond
 *   256 waiting ones are dropped.  ZP_E_INVALID: addr is not an address.  ZP_E_DENIED: no grant.
 *   ZP_E_BUSY: the instance has four sockets.
 *
 * zp_udp_send(c, sock, to, to_n, p, n): sends a datagram from a socket to an address, a text as
 *   above.  Lost datagrams are not reported.  Needs ZP_CAP_UDP.  ZP_E_INVALID: to is not an
 *   address.  ZP_E_BAD_HANDLE: sock is not a socket.  ZP_E_DENIED: to is outside the granted
 *   networks.  ZP_E_TOO_BIG: more than 1,400 bytes.  ZP_E_BUSY: more than 10,000 in a second.
 *
 * zp_kv_get(c, k, kn, buf, cap, out_len): writes the value of the key (k, kn) into the cap bytes at
 *   buf.  Needs ZP_CAP_KV.  *out_len is the size of the value.  ZP_E_TOO_BIG: it exceeds cap;
 *   nothing is written to buf.  ZP_E_NOT_FOUND: no such key; *out_len is unchanged.
 *
 * zp_kv_put(c, k, kn, v, vn): stores the value (v, vn) under a key of 1 to 256 bytes.  Needs
 *   ZP_CAP_KV.  The pair belongs to the plugin's name: all its instances and versions can read it,
 *   also after a restart of the node.  It is on disk before the host carries out the handler's
 *   other calls.  ZP_E_INVALID: an empty key.  ZP_E_TOO_BIG: a longer key, or all keys and values,
 *   with 8 bytes for each pair, exceed the size in the grant (default 1 MiB).
 *
 * zp_kv_del(c, k, kn): removes a key and its value.  Needs ZP_CAP_KV.  ZP_E_NOT_FOUND: no such key.
 *
 * zp_metric(c, type, name, n, value): updates a metric of the plugin, exported as
 *   zepto_plugin_metric.  Needs ZP_CAP_METRIC.  ZP_METRIC_COUNTER adds value, or nothing if it is
 *   negative; ZP_METRIC_GAUGE sets it.  A name has 1 to 64 letters, digits and underscores and does
 *   not begin with a digit.  ZP_E_INVALID: an invalid name or type.  ZP_E_TOO_BIG: a 257th name.
 *
 * zp_wake(c): makes the host deliver ZP_EV_WAKE: one event, however many calls precede it.  A
 *   native plugin may call it from any thread at any time; it never waits for a handler.
 *   ZP_E_BAD_HANDLE: the instance does not exist any more.
 *
 * zp_resolve(c, type, name, n, out_token), 1.4: looks up the records of a ZP_DNS_* type through the
 *   system's resolvers.  Needs ZP_CAP_DNS, and a grant for the name.  The answer is one ZP_EV_DNS
 *   with *out_token and a zp_records; its event.status is ZP_E_NOT_FOUND if there is no such name
 *   or record, else ZP_E_TIMEOUT or ZP_E_IO if the lookup failed.  ZP_E_INVALID: an unknown type or
 *   an invalid name.  ZP_E_DENIED: no grant.  ZP_E_BUSY: 16 requests and lookups are in flight.
 *
 * zp_partition_of(c, table, name, n, out_partition), 1.4: returns the zp_partition.id of a symbol
 *   in a table, also if it has no ticks now.  ZP_E_NOT_FOUND: the cluster has never seen the name,
 *   or this node is not in a cluster yet.  ZP_E_INVALID: a table above 65,535, or a name that is
 *   not UTF-8.  ZP_E_UNSUPPORTED: the plugin is not a migration strategy.
 *
 * X(name, (parameters), (arguments)).  One macro per released minor ("band"), never edited after
 * release; ZP_TARGET_MINOR cuts the list, so a plugin sees (and links) only what it may use. */
#define ZP_HOST_FNS_0(X) /* band 1.0: 17 functions, frozen */                                     \
  X(log, (zp_ctx c, uint32_t level, const void *p, uint32_t n), (c, level, p, n))              \
  X(set_error, (zp_ctx c, int32_t code, const void *p, uint32_t n), (c, code, p, n))           \
  X(info, (zp_ctx c, uint32_t what, void *buf, uint32_t cap, uint32_t *out_len),               \
    (c, what, buf, cap, out_len))                                                                 \
  X(clock, (zp_ctx c, uint32_t id, uint64_t *out_ns), (c, id, out_ns))                         \
  X(random, (zp_ctx c, void *buf, uint32_t n), (c, buf, n))                                    \
  X(timer, (zp_ctx c, uint64_t id, uint64_t delay_ns, uint64_t period_ns),                     \
    (c, id, delay_ns, period_ns))                                                                 \
  X(cancel, (zp_ctx c, uint64_t token), (c, token))                                            \
  X(emit, (zp_ctx c, const void *msg, uint32_t n), (c, msg, n))                                \
  X(reply, (zp_ctx c, uint64_t token, int32_t st, const void *msg, uint32_t n),                \
    (c, token, st, msg, n))                                                                       \
  X(http, (zp_ctx c, const void *req, uint32_t n, uint64_t *out_token), (c, req, n, out_token))\
  X(udp_bind, (zp_ctx c, const void *addr, uint32_t n, uint64_t *out_sock),                    \
    (c, addr, n, out_sock))                                                                       \
  X(udp_send, (zp_ctx c, uint64_t sock, const void *to, uint32_t to_n, const void *p,          \
    uint32_t n), (c, sock, to, to_n, p, n))                                                       \
  X(kv_get, (zp_ctx c, const void *k, uint32_t kn, void *buf, uint32_t cap, uint32_t *out_len),\
    (c, k, kn, buf, cap, out_len))                                                                \
  X(kv_put, (zp_ctx c, const void *k, uint32_t kn, const void *v, uint32_t vn),                \
    (c, k, kn, v, vn))                                                                            \
  X(kv_del, (zp_ctx c, const void *k, uint32_t kn), (c, k, kn))                                \
  X(metric, (zp_ctx c, uint32_t type, const void *name, uint32_t n, int64_t value),            \
    (c, type, name, n, value))                                                                    \
  X(wake, (zp_ctx c), (c))
#if ZP_TARGET_MINOR >= 4
#define ZP_HOST_FNS_4(X) /* band 1.4: 2 functions, frozen */                                      \
  X(resolve, (zp_ctx c, uint32_t type, const void *name, uint32_t n, uint64_t *out_token),     \
    (c, type, name, n, out_token))                                                                \
  X(partition_of, (zp_ctx c, uint32_t table, const void *name, uint32_t n,                     \
    uint64_t *out_partition), (c, table, name, n, out_partition))
#else
#define ZP_HOST_FNS_4(X)
#endif
#define ZP_HOST_FNS(X) ZP_HOST_FNS_0(X) ZP_HOST_FNS_4(X)

#if !ZP_WASM
typedef struct zp_host_api {
  uint32_t struct_size; /* sizeof as the HOST knows it */
  uint16_t major, minor;
#define ZP_X_FIELD(name, params, args) int32_t(*name) params;
  ZP_HOST_FNS(ZP_X_FIELD)
#undef ZP_X_FIELD
} zp_host_api;
ZP_STATIC_ASSERT(sizeof(void *) == 8, "native plugins are 64-bit only");
ZP_STATIC_ASSERT(offsetof(zp_host_api, log) == 8 && offsetof(zp_host_api, wake) == 8 + 16 * 8 &&
                 sizeof(zp_host_api) == 8 + (ZP_TARGET_MINOR >= 4 ? 19 : 17) * 8,
                 "zp_host_api is append-only");
extern const zp_host_api *zp_host__ __attribute__((visibility("hidden"))); /* set by bind */
#define ZP_X_FN(name, params, args)                                                        \
  static inline int32_t zp_##name params {                                                        \
    if (!zp_host__ || zp_host__->struct_size < offsetof(zp_host_api, name) + sizeof(void *) ||    \
        !zp_host__->name)                                                                         \
      return ZP_E_UNSUPPORTED;                                                                    \
    return zp_host__->name args;                                                                  \
  }
#else
#define ZP_X_FN(name, params, args) ZP_IMPORT(name) int32_t zp_##name params;
#endif
ZP_HOST_FNS(ZP_X_FN)
#undef ZP_X_FN

/* ------------------------------------------------------------------ what a plugin exports
 * (define the three zp_plugin_* bodies yourself; ZP_PLUGIN() adds the rest, in exactly one TU) */
const zp_plugin_info *zp_plugin_info_v1(void);
/* >= 0: instance handle chosen by the plugin; < 0: zp_status (call zp_set_error first) */
ZP_EXPORT(zp_plugin_open_v1)
int64_t zp_plugin_open_v1(zp_ctx ctx, const void *open_msg, uint32_t len) ZP_NOEXCEPT;
ZP_EXPORT(zp_plugin_event_v1)
int32_t zp_plugin_event_v1(int64_t inst, const void *event, uint32_t len) ZP_NOEXCEPT;
/* may call nothing of the host but zp_log */
ZP_EXPORT(zp_plugin_close_v1)
int32_t zp_plugin_close_v1(int64_t inst) ZP_NOEXCEPT;
#if ZP_WASM
void *zp_alloc_v1(uint32_t size);          /* 16-aligned; host keeps ONE inbox and reuses it */
void zp_free_v1(void *p, uint32_t size);
#else
int32_t zp_plugin_bind_v1(const zp_host_api *host); /* native only, once per dlopen, before info */
#endif

#define ZP_PLUGIN_INFO_INIT(KINDS, CAPS, OPTCAPS, STATEV, MINSTATEV, NAME, VER, VENDOR)           \
  { {'Z','E','P','T','O','P','L','G'}, 256, ZP_ABI_MAJOR, ZP_ABI_MINOR, ZP_TARGET_MINOR,          \
    (uint16_t)(sizeof(void *) * 8), (KINDS), (ZP_PLUGIN_FLAGS), (CAPS), (OPTCAPS), (STATEV),      \
    (MINSTATEV), 0, 0, NAME, VER, VENDOR, {0} }

#if ZP_WASM
/* Constructors run once, before open.  With WASI, the host calls _initialize.  Without it, they run
 * at the first zp_alloc_v1, which every host calls first; unless the module itself refers to
 * __wasm_call_ctors, the linker would run them again before every event. */
#ifdef __wasi__
#define ZP_CONSTRUCT_()
#else
void __wasm_call_ctors(void);
#define ZP_CONSTRUCT_()                                                                           \
  static volatile int constructed;                                                                \
  if (!constructed) {                                                                             \
    constructed = 1;                                                                              \
    __wasm_call_ctors();                                                                          \
  }
#endif
#define ZP_PLUGIN_GLUE_                                                                           \
  ZP_EXPORT(zp_alloc_v1) void *zp_alloc_v1(uint32_t n) {                                          \
    ZP_CONSTRUCT_()                                                                               \
    return ZP_ALLOC(n);                                                                           \
  }                                                                                               \
  ZP_EXPORT(zp_free_v1) void zp_free_v1(void *p, uint32_t n) { ZP_FREE(p, n); }
#define ZP_SECTION_
#if !defined(ZP_ALLOC) && defined(__wasi__) /* malloc may take all pages for its own */
#define ZP_ALLOC(n) __builtin_malloc(n)
#define ZP_FREE(p, n) ((void)(n), __builtin_free(p))
#elif !defined(ZP_ALLOC) /* whole pages from memory.grow; fine for one long-lived inbox */
static inline void *zp_grow__(uint32_t n) {
  __SIZE_TYPE__ pages = ((__SIZE_TYPE__)n + 65535u) / 65536u;
  __SIZE_TYPE__ at = __builtin_wasm_memory_grow(0, pages);
  return at == (__SIZE_TYPE__)-1 ? (void *)0 : (void *)(at * 65536u);
}
#define ZP_ALLOC(n) zp_grow__(n)
#define ZP_FREE(p, n) ((void)(p), (void)(n))
#endif
#else
/* Readable from the FILE, before dlopen runs any constructor. */
#define ZP_SECTION_ __attribute__((section("zepto_plugin"), used, aligned(8)))
#define ZP_PLUGIN_GLUE_                                                                           \
  const zp_host_api *zp_host__;                                                                   \
  ZP_EXPORT(zp_plugin_bind_v1) int32_t zp_plugin_bind_v1(const zp_host_api *h) {                  \
    if (!h || h->major != ZP_ABI_MAJOR || h->minor < ZP_TARGET_MINOR) return ZP_E_VERSION;        \
    zp_host__ = h;                                                                                \
    return ZP_OK;                                                                                 \
  }
#endif

#ifdef __cplusplus
#define ZP_C_BEGIN_ extern "C" {
#define ZP_C_END_ }
#else
#define ZP_C_BEGIN_
#define ZP_C_END_
#endif

#define ZP_PLUGIN(KINDS, CAPS, OPTCAPS, STATEV, MINSTATEV, NAME, VER, VENDOR)                     \
  ZP_C_BEGIN_                                                                                     \
  ZP_SECTION_ static const zp_plugin_info zp_info__ =                                             \
      ZP_PLUGIN_INFO_INIT(KINDS, CAPS, OPTCAPS, STATEV, MINSTATEV, NAME, VER, VENDOR);            \
  ZP_EXPORT(zp_plugin_info_v1) const zp_plugin_info *zp_plugin_info_v1(void) {                    \
    return &zp_info__;                                                                            \
  }                                                                                               \
  ZP_PLUGIN_GLUE_                                                                                 \
  ZP_C_END_                                                                                       \
  ZP_STATIC_ASSERT(sizeof(NAME) <= 48 && sizeof(VER) <= 32 && sizeof(VENDOR) <= 48, "too long")

/* ------------------------------------------------------------------ helpers for authors
 * Not part of the ABI: inline, used or not.  Buffers are 8-aligned: declare them as uint64_t[].
 *
 * The readers (zp_open_of, zp_event_of and those of an event's body) take the bytes that a handler
 * received.  Their results point into these bytes, and are invalid after the handler returns. */
typedef struct zp_text { const char *p; uint32_t n; } zp_text; /* not NUL-terminated */
static inline zp_text zp_text_of(const char *s) {
  zp_text t = { s, 0 };
  while (s[t.n]) t.n++;
  return t;
}
/* Whether a text equals s. */
static inline int zp_text_is(zp_text t, const char *s) {
  zp_text other = zp_text_of(s);
  if (t.n != other.n) return 0;
  for (uint32_t i = 0; i < t.n; i++)
    if (t.p[i] != s[i]) return 0;
  return 1;
}
/* The bytes of a span of a message; empty when it is absent or does not fit. */
static inline zp_text zp_span_text(const void *msg, uint32_t len, zp_span s) {
  zp_text t = { "", 0 };
  if (s.len != 0 && s.off <= len && s.len <= len - s.off) {
    t.p = (const char *)msg + s.off;
    t.n = s.len;
  }
  return t;
}
/* Whether these bytes hold a complete message with at least `fixed` bytes of fixed part. */
static inline int zp_msg_fits_(const void *p, uint32_t n, uint32_t fixed) {
  const zp_msg *m = (const zp_msg *)p;
  return m && n >= fixed && ((uintptr_t)p & 7u) == 0 && m->struct_size >= fixed &&
         m->struct_size <= m->total_size && m->total_size <= n;
}
/* The bytes of a span of a message from a reader: zp_span_of(&open->h, open->config). */
static inline zp_text zp_span_of(const zp_msg *m, zp_span s) {
  return zp_span_text(m, m->total_size, s);
}
/* Element i, of at least `size` bytes, of a list of a message from a reader; NULL after the last
 * element, or if the element does not fit. */
static inline const void *zp_list_at(const zp_msg *m, zp_list l, uint32_t i, uint32_t size) {
  uint64_t at = l.off + (uint64_t)i * l.stride;
  if (i >= l.count || l.stride < size || at + size > m->total_size || at % 8 != 0) return 0;
  return (const unsigned char *)m + at;
}
/* The message to zp_plugin_open_v1, or NULL if these bytes are something else. */
static inline const zp_open *zp_open_of(const void *p, uint32_t n) {
  const zp_open *o = (const zp_open *)p;
  return zp_msg_fits_(p, n, sizeof(zp_open)) && o->h.kind == ZP_MSG_OPEN ? o : (const zp_open *)0;
}
/* The event, or NULL if these bytes are not an event. */
static inline const zp_event *zp_event_of(const void *p, uint32_t n) {
  return zp_msg_fits_(p, n, sizeof(zp_event)) ? (const zp_event *)p : (const zp_event *)0;
}
/* The message in the body of an event whose kind is from first to last, or NULL. */
static inline const void *zp_body_of_(const void *p, uint32_t n, uint32_t first, uint32_t last,
                                      uint32_t kind, uint32_t fixed) {
  const zp_event *e = zp_event_of(p, n);
  zp_text t;
  if (!e || e->h.kind < first || e->h.kind > last) return 0;
  t = zp_span_of(&e->h, e->body);
  if (!zp_msg_fits_(t.p, t.n, fixed) || ((const zp_msg *)(const void *)t.p)->kind != kind) return 0;
  return t.p;
}
/* The response in a ZP_EV_HTTP, or NULL if these bytes are something else. */
static inline const zp_http_resp *zp_http_resp_of(const void *p, uint32_t n) {
  return (const zp_http_resp *)zp_body_of_(p, n, ZP_EV_HTTP, ZP_EV_HTTP, ZP_MSG_BYTES,
                                           sizeof(zp_http_resp));
}
/* The datagram in a ZP_EV_UDP; NULL also if the event reports that the socket failed. */
static inline const zp_udp_dgram *zp_udp_dgram_of(const void *p, uint32_t n) {
  return (const zp_udp_dgram *)zp_body_of_(p, n, ZP_EV_UDP, ZP_EV_UDP, ZP_MSG_BYTES,
                                           sizeof(zp_udp_dgram));
}
/* The request in a ZP_EV_MIG_PLAN, or NULL. */
static inline const zp_plan_req *zp_plan_req_of(const void *p, uint32_t n) {
  return (const zp_plan_req *)zp_body_of_(p, n, ZP_EV_MIG_PLAN, ZP_EV_MIG_PLAN, ZP_MSG_PLAN,
                                          sizeof(zp_plan_req));
}
/* The snapshot in a ZP_EV_SNAP_*, or NULL. */
static inline const zp_snap *zp_snap_of(const void *p, uint32_t n) {
  return (const zp_snap *)zp_body_of_(p, n, ZP_EV_SNAP_BEGIN, ZP_EV_SNAP_KEPT, ZP_MSG_BYTES,
                                      sizeof(zp_snap));
}
#if ZP_TARGET_MINOR >= 3
/* File i of a snapshot; NULL after the last one. */
static inline const zp_snap_file *zp_snap_file_at(const zp_snap *s, uint32_t i) {
  return (const zp_snap_file *)zp_list_at(&s->h, s->files, i, sizeof(zp_snap_file));
}
#endif
#if ZP_TARGET_MINOR >= 4
/* The answer in a ZP_EV_DNS, or NULL. */
static inline const zp_records *zp_records_of(const void *p, uint32_t n) {
  return (const zp_records *)zp_body_of_(p, n, ZP_EV_DNS, ZP_EV_DNS, ZP_MSG_BYTES,
                                         sizeof(zp_records));
}
/* Record i of an answer; NULL after the last one. */
static inline const zp_record *zp_record_at(const zp_records *r, uint32_t i) {
  return (const zp_record *)zp_list_at(&r->h, r->records, i, sizeof(zp_record));
}
#endif
/* The value of a response's first header with that lower-case name; empty if there is none. */
static inline zp_text zp_http_header(const zp_http_resp *r, const char *name) {
  zp_text none = { "", 0 };
  for (uint32_t i = 0;; i++) {
    const zp_kv *kv = (const zp_kv *)zp_list_at(&r->h, r->headers, i, sizeof(zp_kv));
    if (!kv) return none;
    if (zp_text_is(zp_span_of(&r->h, kv->key), name)) return zp_span_of(&r->h, kv->val);
  }
}

/* Reports why the plugin fails, and returns the status: return zp_fail(c, ZP_E_INVALID, "..."). */
static inline int32_t zp_fail(zp_ctx c, int32_t status, const char *why) {
  zp_set_error(c, status, why, zp_text_of(why).n);
  return status;
}
/* For a ZP_EV_HTTP: ZP_OK if the server has answered with a code from 200 to 299.  Otherwise it
 * reports what went wrong, like zp_fail. */
static inline int32_t zp_http_check(zp_ctx c, const zp_http_resp *r) {
  char text[] = "the server answers 000";
  zp_text why = { text, sizeof text - 1 };
  if (!r) return ZP_E_INVALID;
  if (r->code / 100 == 2) return ZP_OK;
  for (uint32_t i = 1, code = r->code; i <= 3; i++, code /= 10)
    text[why.n - i] = (char)('0' + code % 10);
  if (r->code == 0) why = zp_span_of(&r->h, r->body);
  zp_set_error(c, ZP_E_IO, why.p, why.n);
  return ZP_E_IO;
}

/* Appends a text to a message that is being written. */
static inline zp_span zp_append_(unsigned char *buf, uint32_t cap, uint32_t *used, int32_t *status,
                                 zp_text t) {
  zp_span s = { *used, t.n };
  if (*status == ZP_OK && t.n > cap - *used) *status = ZP_E_TOO_BIG;
  if (*status != ZP_OK) return s;
  for (uint32_t i = 0; i < t.n; i++) buf[*used + i] = (unsigned char)t.p[i];
  *used += t.n;
  return s;
}
static inline void zp_zero_(void *p, uint32_t n) {
  for (uint32_t i = 0; i < n; i++) ((unsigned char *)p)[i] = 0;
}

/* Writes a request into the plugin's buffer: begin, add headers and a body, send. */
typedef struct zp_http_writer {
  zp_http_req req; /* set timeout_ms, max_body and ZP_HTTP_STREAM here, after zp_http_begin */
  unsigned char *buf;
  uint32_t cap, used, room;
  int32_t status; /* the first failure; zp_http_send returns it */
} zp_http_writer;
static inline zp_span zp_http_text_(zp_http_writer *w, zp_text t) {
  return zp_append_(w->buf, w->cap, &w->used, &w->status, t);
}
/* method is "GET", "PUT", "POST" or another one that the grant names. */
static inline void zp_http_begin(zp_http_writer *w, uint64_t *buf, uint32_t cap, const char *method,
                                 zp_text url, uint32_t headers_max) {
  uint64_t fixed = sizeof(zp_http_req) + (uint64_t)headers_max * sizeof(zp_kv);
  zp_zero_(&w->req, sizeof w->req);
  w->buf = (unsigned char *)buf;
  w->cap = cap;
  w->room = headers_max;
  w->used = (uint32_t)fixed;
  w->status = fixed <= cap ? ZP_OK : ZP_E_TOO_BIG;
  w->req.h.struct_size = sizeof(zp_http_req);
  w->req.h.kind = ZP_MSG_HTTP_REQ;
  w->req.headers.off = sizeof(zp_http_req);
  w->req.headers.stride = sizeof(zp_kv);
  w->req.method = zp_http_text_(w, zp_text_of(method));
  w->req.url = zp_http_text_(w, url);
}
static inline void zp_http_add_header(zp_http_writer *w, const char *name, zp_text value) {
  zp_kv *header;
  if (w->status == ZP_OK && w->req.headers.count >= w->room) w->status = ZP_E_TOO_BIG;
  if (w->status != ZP_OK) return;
  header = (zp_kv *)(void *)(w->buf + sizeof(zp_http_req)) + w->req.headers.count++;
  header->key = zp_http_text_(w, zp_text_of(name));
  header->val = zp_http_text_(w, value);
}
static inline void zp_http_set_body(zp_http_writer *w, zp_text body) {
  w->req.body = zp_http_text_(w, body);
}
#if ZP_TARGET_MINOR >= 4
/* Makes a range of a file the body, which the host reads and sends; see zp_http_req. */
static inline void zp_http_set_file(zp_http_writer *w, zp_text path, uint64_t offset,
                                    uint64_t bytes) {
  w->req.flags |= ZP_HTTP_FILE;
  w->req.file = zp_http_text_(w, path);
  w->req.file_offset = offset;
  w->req.file_bytes = bytes;
}
#endif
/* Sends the request with zp_http.  ZP_E_TOO_BIG also if the buffer or headers_max is too small. */
static inline int32_t zp_http_send(zp_http_writer *w, zp_ctx c, uint64_t *out_token) {
  zp_text head = { (const char *)&w->req, sizeof w->req };
  uint32_t at = 0;
  w->req.h.total_size = w->used;
  zp_append_(w->buf, w->cap, &at, &w->status, head);
  if (w->status != ZP_OK) return zp_fail(c, w->status, "the request does not fit into its buffer");
  return zp_http(c, w->buf, w->used, out_token);
}
/* Sends a GET request without headers.  A URL above 1,024 bytes is ZP_E_TOO_BIG.  The response is
 * one ZP_EV_HTTP with *out_token; timeout_ms 0 is the host's default. */
static inline int32_t zp_http_get(zp_ctx c, const char *url, uint32_t url_len, uint32_t timeout_ms,
                                  uint64_t *out_token) {
  uint64_t buf[(sizeof(zp_http_req) + 8 + 1024) / 8];
  zp_text text = { url, url_len };
  zp_http_writer w;
  if (url_len > 1024) return ZP_E_TOO_BIG;
  zp_http_begin(&w, buf, sizeof buf, "GET", text, 0);
  w.req.timeout_ms = timeout_ms;
  return zp_http_send(&w, c, out_token);
}
static inline int32_t zp_log_text(zp_ctx c, uint32_t level, const char *text) {
  return zp_log(c, level, text, zp_text_of(text).n);
}
/* Forbids the snapshot of the ZP_EV_SNAP_* with that token, for a reason that operators see.
 * again_ns is the time (UTC since 1970) from which on it may begin, or 0. */
static inline int32_t zp_snap_veto(zp_ctx c, uint64_t token, const char *why, uint64_t again_ns) {
  zp_veto veto = { { sizeof(zp_veto), sizeof(zp_veto), ZP_MSG_VETO, 0 }, 0 };
  veto.again_ns = again_ns;
  return zp_reply(c, token, zp_fail(c, ZP_E_BAD_STATE, why), &veto, sizeof veto);
}

/* Writes a ZP_MSG_NODES into the plugin's buffer: begin, add each node, emit. */
typedef struct zp_nodes_writer {
  unsigned char *buf;
  uint32_t cap, used, room;
  int32_t status; /* the first failure; zp_nodes_emit returns it */
} zp_nodes_writer;
static inline void zp_nodes_begin(zp_nodes_writer *w, uint64_t *buf, uint32_t cap,
                                  uint64_t revision, uint32_t nodes_max) {
  uint64_t fixed = sizeof(zp_nodes) + (uint64_t)nodes_max * sizeof(zp_node);
  zp_nodes *m = (zp_nodes *)(void *)buf;
  w->buf = (unsigned char *)buf;
  w->cap = cap;
  w->room = nodes_max;
  w->used = (uint32_t)fixed;
  w->status = fixed <= cap ? ZP_OK : ZP_E_TOO_BIG;
  if (w->status != ZP_OK) return;
  zp_zero_(w->buf, w->used);
  m->h.struct_size = sizeof(zp_nodes);
  m->h.kind = ZP_MSG_NODES;
  m->revision = revision;
  m->nodes.off = sizeof(zp_nodes);
  m->nodes.stride = sizeof(zp_node);
}
static inline zp_span zp_nodes_text_(zp_nodes_writer *w, zp_text t) {
  return zp_append_(w->buf, w->cap, &w->used, &w->status, t);
}
/* Adds a node and returns it, to set its other fields; NULL if there is no room. */
static inline zp_node *zp_nodes_add(zp_nodes_writer *w, zp_text id, zp_text host, uint16_t port) {
  zp_nodes *m = (zp_nodes *)(void *)w->buf;
  zp_node *n;
  if (w->status == ZP_OK && m->nodes.count >= w->room) w->status = ZP_E_TOO_BIG;
  if (w->status != ZP_OK) return (zp_node *)0;
  n = (zp_node *)(void *)(w->buf + sizeof(zp_nodes)) + m->nodes.count++;
  n->id = zp_nodes_text_(w, id);
  n->host = zp_nodes_text_(w, host);
  n->port = port;
  return n;
}
static inline int32_t zp_nodes_emit(zp_nodes_writer *w, zp_ctx c) {
  if (w->status != ZP_OK) return zp_fail(c, w->status, "the nodes do not fit into their buffer");
  ((zp_nodes *)(void *)w->buf)->h.total_size = w->used;
  return zp_emit(c, w->buf, w->used);
}

/* The lists in a request for a plan.  Each function returns NULL after the last element. */
static inline const zp_node_load *zp_plan_node(const zp_plan_req *q, uint32_t i) {
  return (const zp_node_load *)zp_list_at(&q->h, q->nodes, i, sizeof(zp_node_load));
}
static inline const zp_partition *zp_plan_partition(const zp_plan_req *q, uint32_t i) {
  return (const zp_partition *)zp_list_at(&q->h, q->partitions, i, sizeof(zp_partition));
}
#if ZP_TARGET_MINOR >= 1
static inline const zp_copy *zp_plan_copy(const zp_plan_req *q, const zp_partition *p, uint32_t i) {
  return (const zp_copy *)zp_list_at(&q->h, p->copies, i, sizeof(zp_copy));
}
static inline const zp_symbol_load *zp_plan_symbol(const zp_plan_req *q, const zp_partition *p,
                                                   uint32_t i) {
  return (const zp_symbol_load *)zp_list_at(&q->h, p->symbols, i, sizeof(zp_symbol_load));
}
#endif
/* Finds the index of the node with this id.  ZP_E_NOT_FOUND: there is none. */
static inline int32_t zp_plan_find_node(const zp_plan_req *q, const char *id, uint32_t *out) {
  for (uint32_t i = 0;; i++) {
    const zp_node_load *node = zp_plan_node(q, i);
    if (!node) return ZP_E_NOT_FOUND;
    if (!zp_text_is(zp_span_of(&q->h, node->id), id)) continue;
    *out = i;
    return ZP_OK;
  }
}
/* The partition with this id, or NULL. */
static inline const zp_partition *zp_plan_find_partition(const zp_plan_req *q, uint64_t id) {
  for (uint32_t i = 0;; i++) {
    const zp_partition *p = zp_plan_partition(q, i);
    if (!p || p->id == id) return p;
  }
}
/* Whether a partition is neither pinned nor moving, and `to` is another node that is ACTIVE. */
static inline int zp_plan_may_move(const zp_plan_req *q, const zp_partition *p, uint32_t to) {
  const zp_node_load *node = zp_plan_node(q, to);
  return node && node->state == ZP_NODE_ACTIVE && to != p->owner &&
         (p->flags & (ZP_PARTITION_PINNED | ZP_PARTITION_COPYING)) == 0;
}

/* Writes a plan into the plugin's buffer: begin, add each move, reply. */
typedef struct zp_plan_writer {
  zp_plan plan; /* set ask_again_ns, parallel and rest here, after zp_plan_begin */
#if ZP_TARGET_MINOR >= 1
  zp_text why;  /* and the reason for operators, which zp_plan_reply copies */
#endif
  unsigned char *buf;
  uint32_t cap, used;
  int32_t status; /* the first failure; zp_plan_reply returns it */
} zp_plan_writer;
static inline void zp_plan_begin(zp_plan_writer *w, uint64_t *buf, uint32_t cap,
                                 const zp_plan_req *q) {
  zp_zero_(w, sizeof *w);
  w->buf = (unsigned char *)buf;
  w->cap = cap;
  w->used = sizeof(zp_plan);
  w->status = w->used <= cap ? ZP_OK : ZP_E_TOO_BIG;
  w->plan.h.struct_size = sizeof(zp_plan);
  w->plan.h.kind = ZP_MSG_PLAN;
  w->plan.index = q->index;
  w->plan.moves.off = sizeof(zp_plan);
  w->plan.moves.stride = sizeof(zp_move);
}
/* Adds the move of a partition to the node with this index, and returns it, to set its other
 * fields; NULL if there is no room. */
static inline zp_move *zp_plan_add(zp_plan_writer *w, const zp_partition *p, uint32_t to) {
  zp_move *move;
  if (w->status == ZP_OK && sizeof *move > w->cap - w->used) w->status = ZP_E_TOO_BIG;
  if (w->status != ZP_OK) return (zp_move *)0;
  move = (zp_move *)(void *)(w->buf + w->used);
  w->used += (uint32_t)sizeof *move;
  w->plan.moves.count++;
  zp_zero_(move, sizeof *move);
  move->partition = p->id;
  move->from = p->owner;
  move->to = to;
  return move;
}
/* Answers the ZP_EV_MIG_PLAN with that token.  ZP_E_TOO_BIG: the buffer is too small; nothing is
 * sent, and a handler that returns this status refuses to plan. */
static inline int32_t zp_plan_reply(zp_plan_writer *w, zp_ctx c, uint64_t token) {
  zp_text head = { (const char *)&w->plan, sizeof w->plan };
  uint32_t at = 0, total = w->used;
#if ZP_TARGET_MINOR >= 1
  w->plan.why = zp_append_(w->buf, w->cap, &total, &w->status, w->why);
#endif
  w->plan.h.total_size = total;
  zp_append_(w->buf, w->cap, &at, &w->status, head);
  if (w->status != ZP_OK) return zp_fail(c, w->status, "the plan does not fit into its buffer");
  return zp_reply(c, token, ZP_OK, w->buf, total);
}

#if ZP_TARGET_MINOR >= 5
/* The bytes in a ZP_EV_INPUT, or NULL. */
static inline const zp_input *zp_input_of(const void *p, uint32_t n) {
  return (const zp_input *)zp_body_of_(p, n, ZP_EV_INPUT, ZP_EV_INPUT, ZP_MSG_BYTES,
                                       sizeof(zp_input));
}
/* Writes ticks into the plugin's buffer: begin, add those of each record, reply.  A tick takes 56
 * bytes and those of its symbol, and a note 16 and those of its text. */
typedef struct zp_ticks_writer {
  zp_ticks ticks; /* set consumed here, and malformed_bytes */
  unsigned char *buf;
  uint32_t cap, used, ticks_max, notes_max;
  int32_t status; /* the first failure; zp_ticks_reply returns it */
} zp_ticks_writer;
static inline void zp_ticks_begin(zp_ticks_writer *w, uint64_t *buf, uint32_t cap,
                                  uint32_t ticks_max, uint32_t notes_max) {
  uint64_t notes_at = sizeof(zp_ticks) + (uint64_t)ticks_max * sizeof(zp_tick);
  uint64_t fixed = notes_at + (uint64_t)notes_max * sizeof(zp_note);
  zp_zero_(&w->ticks, sizeof w->ticks);
  w->buf = (unsigned char *)buf;
  w->cap = cap;
  w->used = (uint32_t)fixed;
  w->ticks_max = ticks_max;
  w->notes_max = notes_max;
  w->status = fixed <= cap ? ZP_OK : ZP_E_TOO_BIG;
  w->ticks.h.struct_size = sizeof(zp_ticks);
  w->ticks.h.kind = ZP_MSG_TICKS;
  w->ticks.ticks.off = sizeof(zp_ticks);
  w->ticks.ticks.stride = sizeof(zp_tick);
  w->ticks.notes.off = (uint32_t)notes_at;
  w->ticks.notes.stride = sizeof(zp_note);
}
static inline zp_span zp_ticks_text_(zp_ticks_writer *w, zp_text t) {
  return zp_append_(w->buf, w->cap, &w->used, &w->status, t);
}
/* How many more ticks the reply takes.  Leave a record that may have more to the next event. */
static inline uint32_t zp_ticks_room(const zp_ticks_writer *w) {
  return w->status == ZP_OK ? w->ticks_max - w->ticks.ticks.count : 0;
}
/* Adds a copy of a tick, with this symbol. */
static inline void zp_ticks_add(zp_ticks_writer *w, zp_text symbol, const zp_tick *tick) {
  zp_tick *copy;
  if (zp_ticks_room(w) == 0) w->status = ZP_E_TOO_BIG;
  if (w->status != ZP_OK) return;
  copy = (zp_tick *)(void *)(w->buf + w->ticks.ticks.off) + w->ticks.ticks.count++;
  *copy = *tick;
  copy->symbol = zp_ticks_text_(w, symbol);
}
/* Counts a record that gives no tick.  Equal texts share one note. */
static inline void zp_ticks_note(zp_ticks_writer *w, const char *what) {
  zp_note *notes;
  uint32_t i = 0, *count = &w->ticks.notes.count;
  if (w->status != ZP_OK) return;
  notes = (zp_note *)(void *)(w->buf + w->ticks.notes.off);
  while (i < *count && !zp_text_is(zp_span_text(w->buf, w->used, notes[i].what), what)) i++;
  if (i == w->notes_max) {
    w->status = ZP_E_TOO_BIG;
  } else if (i == *count) {
    notes[i].what = zp_ticks_text_(w, zp_text_of(what));
    notes[i].count = 1;
    ++*count;
  } else {
    notes[i].count++;
  }
}
/* Says that the times are times of day, and in which zone unless the user names another. */
static inline void zp_ticks_set_zone(zp_ticks_writer *w, const char *zone) {
  w->ticks.zone = zp_ticks_text_(w, zp_text_of(zone));
}
/* Refuses the record behind the consumed bytes.  bytes is its length, or 0 if that is not known. */
static inline void zp_ticks_refuse(zp_ticks_writer *w, const char *why, uint32_t bytes) {
  w->ticks.malformed = zp_ticks_text_(w, zp_text_of(why));
  w->ticks.malformed_bytes = bytes;
}
/* Answers the ZP_EV_INPUT with that token.  ZP_E_TOO_BIG: the buffer, ticks_max or notes_max is too
 * small; nothing is sent. */
static inline int32_t zp_ticks_reply(zp_ticks_writer *w, zp_ctx c, uint64_t token) {
  zp_text head = { (const char *)&w->ticks, sizeof w->ticks };
  uint32_t at = 0;
  w->ticks.h.total_size = w->used;
  zp_append_(w->buf, w->cap, &at, &w->status, head);
  if (w->status != ZP_OK) return zp_fail(c, w->status, "the ticks do not fit into their buffer");
  return zp_reply(c, token, ZP_OK, w->buf, w->used);
}

static inline zp_value zp_decimal(int64_t units, uint8_t decimals) {
  zp_value v;
  zp_zero_(&v, sizeof v);
  v.units = units;
  v.holds = ZP_VALUE_DECIMAL;
  v.decimals = decimals;
  return v;
}
static inline zp_value zp_float(double real) {
  zp_value v = zp_decimal(0, 0);
  v.real = real;
  v.holds = ZP_VALUE_FLOAT;
  return v;
}
static inline zp_value zp_empty(void) {
  zp_value v = zp_decimal(0, 0);
  v.holds = ZP_VALUE_EMPTY;
  return v;
}
/* Answers a ZP_EV_FIELDS with the fields of the output; "" for plain ticks. */
static inline int32_t zp_fields_reply(zp_ctx c, const zp_event *e, const char *fields) {
  return zp_reply(c, e->token, ZP_OK, fields, zp_text_of(fields).n);
}
/* Handles a ZP_EV_BATCH: begin, call next until it returns ZP_NEXT_END, end.  The output passes
 * through the plugin's buffer whenever that is full; 64 KiB suit. */
typedef struct zp_transform {
  /* The current step.  A tick has all but row, a row the first four, and an alarm only its time. */
  uint64_t time_ns;
  zp_text symbol;
  uint32_t symbol_index;
  const zp_row *row;
  const zp_tick *tick;
  uint16_t venue;
  uint8_t other_kind;
  uint64_t alarm_ns; /* set it at any step: the event time of the next ZP_NEXT_ALARM, or 0 */
  int32_t status;    /* the first failure; it ends the steps, and zp_transform_end returns it */
  const zp_batch *in_;
  zp_batch out_;
  zp_ctx ctx_;
  unsigned char *buf_; /* the message, then names and values, and from half_ on ticks or rows */
  uint32_t half_, used_, listed_, next_;
  uint64_t rung_ns_;
  int has_ended_;
} zp_transform;
static inline void zp_transform_clear_(zp_transform *t) {
  zp_zero_(&t->out_, sizeof t->out_);
  t->out_.h.struct_size = t->used_ = sizeof(zp_batch);
  t->out_.h.kind = ZP_MSG_BATCH;
  t->out_.ticks.off = t->out_.rows.off = t->half_;
  t->out_.ticks.stride = sizeof(zp_batch_tick);
  t->out_.rows.stride = sizeof(zp_row);
  t->listed_ = 0;
}
static inline void zp_transform_begin(zp_transform *t, zp_ctx c, const void *p, uint32_t n,
                                      uint64_t *buf, uint32_t cap) {
  zp_zero_(t, sizeof *t);
  t->in_ = (const zp_batch *)zp_body_of_(p, n, ZP_EV_BATCH, ZP_EV_BATCH, ZP_MSG_BATCH,
                                         sizeof(zp_batch));
  t->ctx_ = c;
  t->buf_ = (unsigned char *)buf;
  t->half_ = cap / 16 * 8;
  zp_transform_clear_(t);
  if (!t->in_) t->status = ZP_E_INVALID;
  else if (t->half_ < sizeof(zp_batch)) t->status = zp_fail(c, ZP_E_TOO_BIG, "the buffer is tiny");
  else t->alarm_ns = t->in_->alarm_ns;
}
/* Goes to the next tick, row or alarm, and returns ZP_NEXT_*. */
static inline int zp_transform_next(zp_transform *t) {
  const zp_batch *in = t->in_;
  const zp_batch_tick *tick;
  uint64_t reached;
  int is_due;
  if (t->status != ZP_OK) return ZP_NEXT_END;
  if (t->alarm_ns != 0 && t->alarm_ns <= t->rung_ns_) {
    t->status = zp_fail(t->ctx_, ZP_E_INVALID, "an alarm has set one that is not later");
    return ZP_NEXT_END;
  }
  t->rung_ns_ = 0;
  tick = (const zp_batch_tick *)zp_list_at(&in->h, in->ticks, t->next_, sizeof *tick);
  t->tick = tick ? &tick->tick : (const zp_tick *)0;
  t->row = tick ? (const zp_row *)0
                : (const zp_row *)zp_list_at(&in->h, in->rows, t->next_, sizeof(zp_row));
  t->time_ns = tick ? tick->tick.event_time_ns : t->row ? t->row->time_ns : in->time_ns;
  reached = (tick || t->row) && !(in->flags & ZP_BATCH_IN_ORDER) ? 0 : t->time_ns;
  is_due = t->alarm_ns != 0 && t->alarm_ns <= reached;
  if (!is_due && !tick && !t->row) {
    is_due = t->alarm_ns != 0 && (in->flags & ZP_BATCH_END) && !t->has_ended_;
    t->has_ended_ = 1;
    if (!is_due) return ZP_NEXT_END;
  }
  if (is_due) {
    t->time_ns = t->rung_ns_ = t->alarm_ns;
    t->alarm_ns = 0;
    return ZP_NEXT_ALARM;
  }
  t->next_++;
  t->symbol = zp_span_of(&in->h, tick ? tick->tick.symbol : t->row->symbol);
  t->symbol_index = tick ? tick->symbol_index : t->row->symbol_index;
  t->venue = tick ? tick->venue : (uint16_t)0;
  t->other_kind = tick ? tick->other_kind : (uint8_t)0;
  return tick ? ZP_NEXT_TICK : ZP_NEXT_ROW;
}
/* At ZP_NEXT_ROW: the value of the row's field with this index. */
static inline zp_value zp_transform_value(const zp_transform *t, uint32_t field) {
  const void *v = t->row ? zp_list_at(&t->in_->h, t->row->values, field, sizeof(zp_value)) : 0;
  return v ? *(const zp_value *)v : zp_empty();
}
/* Emits the output that is left, and the alarm.  The handler returns this status. */
static inline int32_t zp_transform_end(zp_transform *t) {
  if (t->status != ZP_OK) return t->status;
  t->out_.alarm_ns = t->alarm_ns;
  t->out_.h.total_size = t->listed_ ? t->half_ + t->listed_ : t->used_;
  *(zp_batch *)(void *)t->buf_ = t->out_;
  t->status = zp_emit(t->ctx_, t->buf_, t->out_.h.total_size);
  zp_transform_clear_(t);
  return t->status;
}
/* Room for an element of a list, and for so many bytes of its name and values; or NULL. */
static inline void *zp_transform_room_(zp_transform *t, uint32_t size, uint64_t bytes) {
  if (t->used_ + bytes > t->half_ || t->listed_ + size > t->half_) zp_transform_end(t);
  if (t->status == ZP_OK && t->used_ + bytes > t->half_)
    t->status = zp_fail(t->ctx_, ZP_E_TOO_BIG, "a tick or row does not fit into half the buffer");
  if (t->status != ZP_OK) return 0;
  t->listed_ += size;
  return t->buf_ + t->half_ + t->listed_ - size;
}
/* Adds a copy of a tick with this symbol to the output.  Returns it, to set its venue or other_kind
 * at once; NULL after a failure. */
static inline zp_batch_tick *zp_transform_add_tick(zp_transform *t, zp_text symbol,
                                                   const zp_tick *tick) {
  zp_batch_tick *copy = (zp_batch_tick *)zp_transform_room_(t, sizeof *copy, symbol.n);
  if (!copy) return copy;
  zp_zero_(copy, sizeof *copy);
  copy->tick = *tick;
  copy->tick.symbol = zp_append_(t->buf_, t->half_, &t->used_, &t->status, symbol);
  t->out_.ticks.count++;
  return copy;
}
/* Adds a row to the output, with the values of its first `count` fields. */
static inline void zp_transform_add_row(zp_transform *t, zp_text symbol, uint64_t time_ns,
                                        const zp_value *values, uint32_t count) {
  uint64_t bytes = 7 + (uint64_t)count * sizeof *values + symbol.n;
  zp_row *row = (zp_row *)zp_transform_room_(t, sizeof *row, bytes);
  if (!row) return;
  zp_zero_(row, sizeof *row);
  row->time_ns = time_ns;
  row->values.off = t->used_ = (t->used_ + 7) / 8 * 8;
  row->values.count = count;
  row->values.stride = sizeof *values;
  for (uint32_t i = 0; i < count; i++, t->used_ += (uint32_t)sizeof *values)
    *(zp_value *)(void *)(t->buf_ + t->used_) = values[i];
  row->symbol = zp_append_(t->buf_, t->half_, &t->used_, &t->status, symbol);
  t->out_.rows.count++;
}
#endif

/* Reads JSON, such as the configuration, where it lies.  A value is the zp_text that spells it:
 *
 *   zp_json_int(zp_json_get(config, "servers.0.port"), 1, 65535, &port)
 *
 * A value that is absent is an empty text.  Looking into malformed JSON, or into a value of another
 * type, gives a text that is no JSON.  Both pass through further calls, until zp_json_text, _int or
 * _bool returns ZP_E_NOT_FOUND or ZP_E_INVALID and leaves *out as it was.  Lists and objects nest up
 * to 64 deep.  Bytes above 127 are taken as they are. */
static inline int zp_json_peek_(zp_text t, uint32_t at) {
  return at < t.n ? (unsigned char)t.p[at] : -1;
}
/* Skips white space and returns the next byte, or -1 at the end. */
static inline int zp_json_space_(zp_text t, uint32_t *at) {
  for (;; ++*at) {
    int c = zp_json_peek_(t, *at);
    if (c != ' ' && c != '\t' && c != '\n' && c != '\r') return c;
  }
}
/* Skips these bytes if they come next. */
static inline int zp_json_take_(zp_text t, uint32_t *at, const char *word) {
  uint32_t end = *at;
  for (; *word; word++, end++)
    if (zp_json_peek_(t, end) != *word) return 0;
  *at = end;
  return 1;
}
/* Skips digits and returns their number. */
static inline uint32_t zp_json_digits_(zp_text t, uint32_t *at) {
  uint32_t first = *at;
  while (zp_json_peek_(t, *at) >= '0' && zp_json_peek_(t, *at) <= '9') ++*at;
  return *at - first;
}
/* Reads an escape with four hexadecimal digits; -1 if there is none. */
static inline int32_t zp_json_unit_(zp_text t, uint32_t *at) {
  int32_t unit = 0;
  if (!zp_json_take_(t, at, "\\u")) return -1;
  for (int i = 0; i < 4; i++, ++*at) {
    int c = zp_json_peek_(t, *at), lower = c | 0x20;
    if (c >= '0' && c <= '9') unit = unit * 16 + (c - '0');
    else if (lower >= 'a' && lower <= 'f') unit = unit * 16 + (lower - 'a' + 10);
    else return -1;
  }
  return unit;
}
/* Decodes the next byte or escape of a string into up to four bytes, and returns their number; 0
 * for the closing quote, -1 if the string is malformed. */
static inline int zp_json_decode_(zp_text t, uint32_t *at, char *out) {
  int c = zp_json_peek_(t, *at), n;
  int32_t code;
  if (c < 0x20) return -1;
  if (c != '\\') {
    out[0] = t.p[(*at)++];
    return c != '"';
  }
  for (const char *pair = "\"\"\\\\//b\bf\fn\nr\rt\t"; *pair; pair += 2) {
    if (zp_json_peek_(t, *at + 1) != pair[0]) continue;
    out[0] = pair[1];
    *at += 2;
    return 1;
  }
  code = zp_json_unit_(t, at);
  if (code >= 0xd800 && code < 0xe000) { /* two halves of a code above 16 bits */
    int32_t low = zp_json_unit_(t, at);
    if (code >= 0xdc00 || low < 0xdc00 || low >= 0xe000) return -1;
    code = 0x10000 + (code - 0xd800) * 0x400 + (low - 0xdc00);
  }
  if (code < 0) return -1;
  n = 1 + (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
  for (int i = n - 1; i > 0; i--, code >>= 6) out[i] = (char)(0x80 | (code & 0x3f));
  out[0] = (char)(n == 1 ? code : ((0xf00 >> n) & 0xff) | code);
  return n;
}
/* Skips a string.  Returns 1 if it says `like`, 0 if it says something else, -1 if there is none. */
static inline int zp_json_string_(zp_text t, uint32_t *at, zp_text like) {
  char bytes[4];
  uint32_t seen = 0;
  int n, same = 1;
  if (!zp_json_take_(t, at, "\"")) return -1;
  while ((n = zp_json_decode_(t, at, bytes)) > 0)
    for (int i = 0; i < n; i++, seen++) same = same && seen < like.n && like.p[seen] == bytes[i];
  return n < 0 ? -1 : same && seen == like.n;
}
/* The same for a key and its colon. */
static inline int zp_json_name_(zp_text t, uint32_t *at, zp_text like) {
  int same = zp_json_space_(t, at) == '"' ? zp_json_string_(t, at, like) : -1;
  zp_json_space_(t, at);
  return zp_json_take_(t, at, ":") ? same : -1;
}
/* Skips a value that is neither a list nor an object; 0 if there is none. */
static inline int zp_json_scalar_(zp_text t, uint32_t *at) {
  if (zp_json_peek_(t, *at) == '"') return zp_json_string_(t, at, zp_text_of("")) >= 0;
  if (zp_json_take_(t, at, "true") || zp_json_take_(t, at, "false") || zp_json_take_(t, at, "null"))
    return 1;
  zp_json_take_(t, at, "-");
  if (!zp_json_take_(t, at, "0") && !zp_json_digits_(t, at)) return 0;
  if (zp_json_take_(t, at, ".") && !zp_json_digits_(t, at)) return 0;
  if (!zp_json_take_(t, at, "e") && !zp_json_take_(t, at, "E")) return 1;
  if (!zp_json_take_(t, at, "+")) zp_json_take_(t, at, "-");
  return zp_json_digits_(t, at) != 0;
}
static inline zp_text zp_json_bad_(void) { return zp_text_of("?"); }
/* Skips the next value and returns it. */
static inline zp_text zp_json_value_(zp_text t, uint32_t *at) {
  uint64_t objects = 0; /* a bit for each open list or object, the innermost in bit 0 */
  uint32_t depth = 0, first;
  zp_json_space_(t, at);
  for (first = *at;;) {
    int c;
    if ((objects & 1) && zp_json_name_(t, at, zp_text_of("")) < 0) return zp_json_bad_();
    c = zp_json_space_(t, at);
    if (c == '[' || c == '{') {
      if (depth++ == 64) return zp_json_bad_();
      objects = objects << 1 | (c == '{' ? 1u : 0u);
      ++*at;
      if (zp_json_space_(t, at) != (c == '{' ? '}' : ']')) continue;
    } else if (!zp_json_scalar_(t, at)) {
      return zp_json_bad_();
    }
    for (; depth != 0 && zp_json_space_(t, at) == ((objects & 1) ? '}' : ']'); depth--, ++*at)
      objects >>= 1;
    if (depth == 0) {
      zp_text value = { t.p + first, *at - first };
      return value;
    }
    if (!zp_json_take_(t, at, ",")) return zp_json_bad_();
  }
}
/* The one value of a text, without the white space around it. */
static inline zp_text zp_json_whole_(zp_text t) {
  uint32_t at = 0;
  zp_text value = t.n != 0 ? zp_json_value_(t, &at) : t;
  return zp_json_space_(t, &at) < 0 ? value : zp_json_bad_();
}
static inline zp_text zp_json_member_(zp_text object, zp_text key) {
  zp_text t = zp_json_whole_(object), found = { "", 0 };
  uint32_t at = 0;
  if (t.n != 0 && !zp_json_take_(t, &at, "{")) return zp_json_bad_();
  while (zp_json_space_(t, &at) == '"') {
    int same = zp_json_name_(t, &at, key);
    zp_text value = zp_json_value_(t, &at);
    if (same > 0) found = value;
    zp_json_space_(t, &at);
    zp_json_take_(t, &at, ",");
  }
  return found;
}
/* The value of a key in an object; the last one, if the key occurs twice. */
static inline zp_text zp_json_key(zp_text object, const char *key) {
  return zp_json_member_(object, zp_text_of(key));
}
/* The elements of a list; a list that is absent has none:
 *   for (zp_text one = zp_json_first(list); one.n != 0; one = zp_json_next(list, one)) */
static inline zp_text zp_json_first(zp_text list) {
  zp_text t = zp_json_whole_(list);
  uint32_t at = 0;
  if (t.n == 0) return t;
  if (!zp_json_take_(t, &at, "[")) return zp_json_bad_();
  return zp_json_space_(t, &at) == ']' ? zp_text_of("") : zp_json_value_(t, &at);
}
static inline zp_text zp_json_next(zp_text list, zp_text one) {
  uintptr_t end = (uintptr_t)one.p - (uintptr_t)list.p + one.n;
  uint32_t at = end < list.n ? (uint32_t)end : list.n;
  zp_json_space_(list, &at);
  return zp_json_take_(list, &at, ",") ? zp_json_value_(list, &at) : zp_text_of("");
}
/* The value at a path: keys of objects and indexes of lists, with dots between them. */
static inline zp_text zp_json_get(zp_text json, const char *path) {
  for (zp_text step = { path, 0 };; step.p += step.n + 1) {
    uint32_t at = 0, digits = 0, index = 0;
    for (step.n = 0; step.p[step.n] && step.p[step.n] != '.';) step.n++;
    zp_json_digits_(step, &digits);
    if (zp_json_space_(json, &at) == '[' && digits == step.n && digits >= 1 && digits <= 9) {
      zp_text list = json;
      for (uint32_t i = 0; i < digits; i++) index = index * 10 + (uint32_t)(step.p[i] - '0');
      for (json = zp_json_first(list); index != 0 && json.n != 0 && json.p[0] != '?'; index--)
        json = zp_json_next(list, json);
    } else {
      json = zp_json_member_(json, step);
    }
    if (!step.p[step.n]) return json;
  }
}
/* Writes a string into buf, with its escapes decoded and a NUL after it.  *out, unless out is NULL,
 * is the text without that NUL.  ZP_E_TOO_BIG: cap is too small.  Errors leave buf as it was. */
static inline int32_t zp_json_text(zp_text value, char *buf, uint32_t cap, zp_text *out) {
  zp_text t = zp_json_whole_(value);
  char bytes[4];
  uint32_t at = 1, used = 0;
  int n;
  if (t.n == 0) return ZP_E_NOT_FOUND;
  if (t.p[0] != '"') return ZP_E_INVALID;
  while ((n = zp_json_decode_(t, &at, bytes)) > 0) used += (uint32_t)n;
  if (used >= cap) return ZP_E_TOO_BIG;
  for (at = 1, used = 0; (n = zp_json_decode_(t, &at, bytes)) > 0;)
    for (int i = 0; i < n; i++) buf[used++] = bytes[i];
  buf[used] = 0;
  t.p = buf;
  t.n = used;
  if (out) *out = t;
  return ZP_OK;
}
/* Reads an integer from min to max.  A fraction or an exponent is ZP_E_INVALID. */
static inline int32_t zp_json_int(zp_text value, int64_t min, int64_t max, int64_t *out) {
  zp_text t = zp_json_whole_(value);
  uint32_t at = 0;
  int negative = zp_json_take_(t, &at, "-");
  int64_t number = 0; /* with a minus, since the lowest number has no opposite */
  if (t.n == 0) return ZP_E_NOT_FOUND;
  for (; at < t.n; at++) {
    int digit = t.p[at] - '0';
    if (digit < 0 || digit > 9 || number < (INT64_MIN + digit) / 10) return ZP_E_INVALID;
    number = number * 10 - digit;
  }
  if (!negative && number == INT64_MIN) return ZP_E_INVALID;
  if (!negative) number = -number;
  if (number < min || number > max) return ZP_E_INVALID;
  *out = number;
  return ZP_OK;
}
/* Reads true as 1 and false as 0. */
static inline int32_t zp_json_bool(zp_text value, int *out) {
  zp_text t = zp_json_whole_(value);
  if (t.n == 0) return ZP_E_NOT_FOUND;
  if (t.p[0] != 't' && t.p[0] != 'f') return ZP_E_INVALID;
  *out = t.p[0] == 't';
  return ZP_OK;
}

#ifdef __cplusplus
} /* extern "C" */
#endif
#endif /* ZEPTO_PLUGIN_H */
