/* A native migration strategy for tests.  Its configuration is the path of a file, in which one word
 * says what it does with the next question. */
#define _POSIX_C_SOURCE 200809L
#define ZP_TARGET_MINOR 4
#define ZP_PLUGIN_FLAGS ZP_FLAG_STAY_ON_FAILURE
#include "zepto_plugin.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

ZP_PLUGIN(1u << ZP_KIND_MIGRATION, 0, 0, 1, 1, "scripted", VERSION, "tests");

/* 2100-01-01 */
#define LATER_NS (4102444800ull * 1000000000ull)

static zp_ctx ctx;
static char path[1024], word[32];
static struct { zp_plan plan; zp_move moves[2]; } out;

static void set_path(zp_text quoted) {
  snprintf(path, sizeof path, "%.*s", (int)quoted.n - 2, quoted.p + 1);
}

static int says(const char *what) {
  FILE *file = fopen(path, "r");
  if (!file) return 0;
  if (fscanf(file, "%31s", word) != 1) word[0] = 0;
  fclose(file);
  return strcmp(word, what) == 0;
}

/* Adds a move to the node that comes `steps` after the owner. */
static zp_move *add(const zp_plan_req *request, uint64_t id, uint32_t steps) {
  const zp_partition *of = zp_list_at(&request->h, request->partitions, (uint32_t)id, sizeof *of);
  zp_move *move = &out.moves[out.plan.moves.count++];
  move->partition = id;
  move->from = of->owner;
  move->to = (of->owner + steps) % request->nodes.count;
  return move;
}

static int32_t plan(uint64_t token, const zp_plan_req *request) {
  char line[128];
  uint64_t id;
  if (says("crash")) raise(SIGKILL);
  memset(&out, 0, sizeof out);
  out.plan.h = (zp_msg){ sizeof out.plan, sizeof out, ZP_MSG_PLAN, 0 };
  out.plan.index = request->index;
  out.plan.moves.off = sizeof out.plan;
  out.plan.moves.stride = sizeof(zp_move);
  if (says("balanced")) out.plan.rest = ZP_REST_BALANCED;
  if (says("timer")) out.plan.ask_again_ns = 1;
  if (says("refused")) add(request, 0, 0);
  if (says("crash-at-result")) add(request, 0, 1);
  if (says("later")) {
    out.plan.ask_again_ns = 1;
    add(request, 0, 1)->not_before_ns = LATER_NS;
    add(request, 1, 1)->not_before_ns = LATER_NS;
  }
  if (says("S7") && zp_partition_of(ctx, 0, "none", 4, &id) == ZP_E_NOT_FOUND &&
      zp_partition_of(ctx, 0, "S7", 2, &id) == ZP_OK) {
    out.plan.rest = ZP_REST_BALANCED;
    add(request, id, 0)->to = 3;
  }
  snprintf(line, sizeof line, "says %s, with %u moving", word, request->moving.count);
  zp_log_text(ctx, ZP_LOG_INFO, line);
  return zp_reply(ctx, token, ZP_OK, &out, sizeof out);
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) ZP_NOEXCEPT {
  const zp_open *open = zp_open_of(message, len);
  ctx = c;
  set_path(zp_span_of(&open->h, open->config));
  return 1;
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) ZP_NOEXCEPT {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  switch (event->h.kind) {
    case ZP_EV_MIG_PLAN: return plan(event->token, zp_plan_req_of(message, len));
    case ZP_EV_MIG_RESULT: return says("crash-at-result") ? raise(SIGKILL) : ZP_OK;
    case ZP_EV_START: return ZP_OK;
    case ZP_EV_CONFIG: set_path(zp_span_of(&event->h, event->body)); /* fall through */
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return zp_reply(ctx, event->token, ZP_OK, 0, 0);
    default: return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t handle) ZP_NOEXCEPT { (void)handle; return ZP_OK; }
