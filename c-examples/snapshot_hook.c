/* Snapshot hooks.  They forbid snapshots in the first seconds after the start of the node, whose number
 * is their configuration, and log each file of this node, where others would begin an upload.
 * docs/writing-plugins.md explains how to build it as native code and for wasm32. */
#define ZP_TARGET_MINOR 3 /* for the files; older hosts do not load this plugin */
#include "zepto_plugin.h"

ZP_PLUGIN(1u << ZP_KIND_SNAPSHOT, 0, 0, 1, 1, "c-snapshot-hook", "1.0", "me");

#define SECOND 1000000000ull

static zp_ctx ctx;
static uint64_t wait_s, ready_ns;

static char line[4096];
static uint32_t used;

static void put(zp_text t) {
  for (uint32_t i = 0; i < t.n && used < sizeof line; i++) line[used++] = t.p[i];
}

static void put_number(uint64_t number) {
  char digits[20];
  uint32_t at = sizeof digits;
  zp_text t;
  do digits[--at] = (char)('0' + number % 10);
  while ((number /= 10) != 0);
  t.p = digits + at;
  t.n = (uint32_t)sizeof digits - at;
  put(t);
}

/* Logs "WHAT: DIRECTORY/PATH BYTES CHECKSUM" for each file. */
static int32_t show(const char *what, const zp_snap *snap) {
  const zp_snap_file *file;
  if (!snap) return ZP_E_INVALID;
  for (uint32_t i = 0; (file = zp_snap_file_at(snap, i)) != NULL; i++) {
    used = 0;
    put(zp_text_of(what));
    put(zp_text_of(": "));
    put(zp_span_of(&snap->h, snap->directory));
    put(zp_text_of("/"));
    put(zp_span_of(&snap->h, file->path));
    put(zp_text_of(" "));
    put_number(file->bytes);
    put(zp_text_of(" "));
    put(zp_span_of(&snap->h, file->checksum));
    zp_log(ctx, ZP_LOG_INFO, line, used);
  }
  if (snap->file_count > snap->files.count)
    zp_log_text(ctx, ZP_LOG_WARN, "there are more files; the manifest names all");
  return ZP_OK;
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) ZP_NOEXCEPT {
  const zp_open *open = zp_open_of(message, len);
  int64_t seconds = 0;
  if (!open) return ZP_E_INVALID;
  ctx = c;
  if (zp_json_int(zp_span_of(&open->h, open->config), 0, 99999, &seconds) == ZP_E_INVALID)
    return zp_fail(c, ZP_E_INVALID, "the configuration is a number of seconds below 100,000");
  wait_s = (uint64_t)seconds;
  return 1;
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) ZP_NOEXCEPT {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  if (!event) return ZP_E_INVALID;
  switch (event->h.kind) {
    case ZP_EV_START: ready_ns = event->wall_ns + wait_s * SECOND; return ZP_OK;
    case ZP_EV_SNAP_BEGIN:
      if (event->wall_ns < ready_ns)
        return zp_snap_veto(ctx, event->token, "the node has just started", ready_ns);
      return zp_reply(ctx, event->token, ZP_OK, 0, 0);
    case ZP_EV_SNAP_PREPARED: return show("written", zp_snap_of(message, len));
    case ZP_EV_SNAP_COMMIT: return show("complete", zp_snap_of(message, len));
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return zp_reply(ctx, event->token, ZP_OK, 0, 0);
    default: return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t handle) ZP_NOEXCEPT { (void)handle; return ZP_OK; }
