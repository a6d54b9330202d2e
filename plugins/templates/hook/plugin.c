/* Snapshot hooks: no snapshot in the busy hours, and a message about each complete one. */
#include "zepto_plugin.h"

/* kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports */
ZP_PLUGIN(1u << ZP_KIND_SNAPSHOT, 0, ZP_CAP_HTTP, 1, 1, "@NAME@", "0.1.0", "me");

#define HOUR 3600000000000ull

typedef struct settings {
  int64_t from_hour, until_hour;
  char url[1024];
} settings;

static zp_ctx ctx;
static settings own;
static uint64_t buffer[1024];

static int32_t may_begin(const zp_event *event) {
  uint64_t midnight = event->wall_ns - event->wall_ns % (24 * HOUR);
  uint64_t from = midnight + (uint64_t)own.from_hour * HOUR;
  uint64_t until = midnight + (uint64_t)own.until_hour * HOUR;
  if (event->wall_ns >= from && event->wall_ns < until)
    return zp_snap_veto(ctx, event->token, "these are the busy hours", until);
  return zp_reply(ctx, event->token, ZP_OK, NULL, 0);
}

/* The answer of the server arrives later, as ZP_EV_HTTP. */
static int32_t complete(const zp_snap *snapshot) {
  zp_http_writer request;
  uint64_t token;
  if (!snapshot) return ZP_E_INVALID;
  zp_text location = zp_span_of(&snapshot->h, snapshot->uri);
  zp_log(ctx, ZP_LOG_INFO, location.p, location.n);
  if (!own.url[0]) return ZP_OK;
  zp_http_begin(&request, buffer, sizeof buffer, "POST", zp_text_of(own.url), 1);
  zp_http_add_header(&request, "content-type", zp_text_of("text/plain"));
  zp_http_set_body(&request, location);
  return zp_http_send(&request, ctx, &token);
}

static int32_t answered(const zp_http_resp *answer) {
  if (zp_http_check(ctx, answer) != ZP_OK) return ZP_E_IO;
  return zp_log_text(ctx, ZP_LOG_INFO, "the server has the message");
}

/* Replaces the settings, if all of the new ones are valid. */
static int32_t configure(zp_text config) {
  settings next = {0, 0, ""};
  zp_text busy = zp_json_get(config, "busy"), url = zp_json_get(config, "url");
  if (busy.n != 0 &&
      (zp_json_int(zp_json_get(busy, "from_hour"), 0, 24, &next.from_hour) != ZP_OK ||
       zp_json_int(zp_json_get(busy, "until_hour"), next.from_hour, 24, &next.until_hour) != ZP_OK))
    return zp_fail(ctx, ZP_E_INVALID, "busy needs from_hour and a later until_hour, 0 to 24");
  if (url.n != 0 && zp_json_text(url, next.url, sizeof next.url, NULL) != ZP_OK)
    return zp_fail(ctx, ZP_E_INVALID, "url must be a text");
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
    case ZP_EV_SNAP_BEGIN: return may_begin(event);
    case ZP_EV_SNAP_COMMIT: return complete(zp_snap_of(message, len));
    case ZP_EV_HTTP: return answered(zp_http_resp_of(message, len));
    case ZP_EV_CONFIG:
      return zp_reply(ctx, event->token, configure(zp_span_of(&event->h, event->body)), NULL, 0);
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return zp_reply(ctx, event->token, ZP_OK, NULL, 0);
    default: return ZP_E_UNSUPPORTED; /* forbids nothing */
  }
}

int32_t zp_plugin_close_v1(int64_t handle) {
  (void)handle;
  return ZP_OK;
}
