/* Snapshot hooks in C with wasi-libc: no two snapshots get the same label. See ../README.md. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "zepto_plugin.h"

ZP_PLUGIN(1u << ZP_KIND_SNAPSHOT, 0, 0, 1, 1, "labels", "1.0", "zepto");

/* A label, and how often it was asked for. */
struct asked {
  struct asked *next;
  unsigned times;
  char label[];
};

static zp_ctx ctx;
static struct asked *all;

__attribute__((constructor)) static void greet(void) { printf("no labels yet\n"); }

/* Returns the entry of a label, which may be new; NULL without memory. */
static struct asked *entry_of(zp_text label) {
  struct asked *entry = all;
  while (entry && !zp_text_is(label, entry->label)) entry = entry->next;
  if (entry || !(entry = calloc(1, sizeof *entry + label.n + 1))) return entry;
  memcpy(entry->label, label.p, label.n);
  entry->next = all;
  return all = entry;
}

static int32_t begin(uint64_t token, const zp_snap *snap) {
  if (!snap) return ZP_E_INVALID;
  zp_text label = zp_span_of(&snap->h, snap->label);
  if (zp_text_is(label, "crash")) {
    fprintf(stderr, "asked to crash\n");
    exit(3);
  }
  struct asked *entry = entry_of(label);
  if (!entry) return ZP_E_NO_MEMORY;
  printf("label \"%s\", request %u\n", entry->label, ++entry->times);
  if (entry->times > 1 && label.n != 0) return zp_snap_veto(ctx, token, "the label is taken", 0);
  return zp_reply(ctx, token, ZP_OK, 0, 0);
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) {
  ctx = c;
  return zp_open_of(message, len) ? 1 : ZP_E_INVALID;
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  if (!event) return ZP_E_INVALID;
  switch (event->h.kind) {
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return zp_reply(ctx, event->token, ZP_OK, 0, 0);
    case ZP_EV_SNAP_BEGIN: return begin(event->token, zp_snap_of(message, len));
    default: return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t handle) {
  (void)handle;
  return ZP_OK;
}
