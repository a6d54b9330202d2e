/* A migration strategy: some symbols belong on one node; the built-in policy places the rest. */
#define ZP_TARGET_MINOR 4 /* the oldest plugin interface that has all that is used here */
#include "zepto_plugin.h"

/* kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports */
ZP_PLUGIN(1u << ZP_KIND_MIGRATION, 0, 0, 1, 1, "@NAME@", "0.1.0", "me");

#define SECOND 1000000000ull
enum { TABLE = 0, SYMBOLS_MAX = 256 };

typedef struct settings {
  char node[129], symbols[SYMBOLS_MAX][256];
  uint32_t count;
} settings;

static zp_ctx ctx;
static settings own;
static uint64_t buffer[2048];

static int32_t add_moves(zp_plan_writer *writer, const zp_plan_req *request, uint32_t to) {
  uint64_t named[SYMBOLS_MAX], id;
  uint32_t count = 0;
  for (uint32_t i = 0; i < own.count && count < request->max_moves; i++) {
    int32_t status = zp_partition_of(ctx, TABLE, own.symbols[i], zp_text_of(own.symbols[i]).n, &id);
    if (status == ZP_E_NOT_FOUND) continue; /* the cluster does not know the symbol yet */
    if (status != ZP_OK) return status;
    const zp_partition *partition = zp_plan_find_partition(request, id);
    for (uint32_t j = 0; j < count; j++)
      if (named[j] == id) partition = NULL; /* symbols may share a partition */
    /* A move to the owner says that the partition stays. */
    if (partition && (partition->owner == to || zp_plan_may_move(request, partition, to))) {
      zp_plan_add(writer, partition, to);
      named[count++] = id;
    }
  }
  return ZP_OK;
}

static int32_t plan(uint64_t token, const zp_plan_req *request) {
  zp_plan_writer writer;
  uint32_t to;
  if (!request) return ZP_E_INVALID;
  zp_plan_begin(&writer, buffer, sizeof buffer, request);
  writer.plan.rest = ZP_REST_BALANCED;
  writer.plan.ask_again_ns = 60 * SECOND;
  writer.why = zp_text_of("its node is no member");
  if (zp_plan_find_node(request, own.node, &to) == ZP_OK) {
    int32_t status = add_moves(&writer, request, to);
    if (status != ZP_OK) return status;
    writer.why = zp_text_of("the symbols belong on one node");
  }
  return zp_plan_reply(&writer, ctx, token);
}

/* Replaces the settings, if all of the new ones are valid. */
static int32_t configure(zp_text config) {
  static settings next; /* too large for the stack */
  zp_text node = zp_json_get(config, "node"), list = zp_json_get(config, "symbols");
  next.node[0] = 0;
  next.count = 0;
  if (config.n != 0 && zp_json_text(node, next.node, sizeof next.node, NULL) != ZP_OK)
    return zp_fail(ctx, ZP_E_INVALID, "node must be the id of a node");
  for (zp_text one = zp_json_first(list); one.n != 0; one = zp_json_next(list, one)) {
    if (next.count == SYMBOLS_MAX) return zp_fail(ctx, ZP_E_TOO_BIG, "there are too many symbols");
    if (zp_json_text(one, next.symbols[next.count++], sizeof next.symbols[0], NULL) != ZP_OK)
      return zp_fail(ctx, ZP_E_INVALID, "symbols must be a list of names");
  }
  own = next;
  return ZP_OK;
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) {
  const zp_open *open = zp_open_of(message, len);
  if (!open) return ZP_E_INVALID;
  ctx = c;
  int32_t status = configure(zp_span_of(&open->h, open->config));
  return status == ZP_OK ? 1 : status; /* a handle of your choice, or a negative status */
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  if (!event) return ZP_E_INVALID;
  switch (event->h.kind) {
    case ZP_EV_START: return ZP_OK;
    case ZP_EV_MIG_PLAN: return plan(event->token, zp_plan_req_of(message, len));
    case ZP_EV_CONFIG:
      return zp_reply(ctx, event->token, configure(zp_span_of(&event->h, event->body)), NULL, 0);
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return zp_reply(ctx, event->token, ZP_OK, NULL, 0);
    default: return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t handle) {
  (void)handle;
  return ZP_OK;
}
