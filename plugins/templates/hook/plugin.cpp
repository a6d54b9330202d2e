// Snapshot hooks: no snapshot in the busy hours, and a message about each complete one.
#include "zepto_plugin.h"

#include <chrono>
#include <optional>
#include <string>
#include <vector>

// kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports
ZP_PLUGIN(1u << ZP_KIND_SNAPSHOT, 0, ZP_CAP_HTTP, 1, 1, "@NAME@", "0.1.0", "me");

namespace {

using std::chrono::hours;
using std::chrono::nanoseconds;

// The string in a JSON value; false if it is something else.
bool read(zp_text json, std::string &out) {
  std::vector<char> room(json.n);
  zp_text text;
  if (zp_json_text(json, room.data(), json.n, &text) != ZP_OK) return false;
  out.assign(text.p, text.n);
  return true;
}

class hook {
 public:
  explicit hook(zp_ctx ctx) : ctx_(ctx) {}

  int32_t configure(zp_text config) {
    const zp_text busy = zp_json_get(config, "busy"), url = zp_json_get(config, "url");
    if (busy.n != 0 &&
        (zp_json_int(zp_json_get(busy, "from_hour"), 0, 24, &from_hour_) != ZP_OK ||
         zp_json_int(zp_json_get(busy, "until_hour"), from_hour_, 24, &until_hour_) != ZP_OK))
      return zp_fail(ctx_, ZP_E_INVALID, "busy needs from_hour and a later until_hour, 0 to 24");
    if (url.n != 0 && !read(url, url_)) return zp_fail(ctx_, ZP_E_INVALID, "url must be a text");
    return ZP_OK;
  }

  int32_t handle(const zp_event &event, uint32_t len) {
    switch (event.h.kind) {
      case ZP_EV_START: return ZP_OK;
      case ZP_EV_SNAP_BEGIN: return may_begin(event);
      case ZP_EV_SNAP_COMMIT: return complete(zp_snap_of(&event, len));
      case ZP_EV_HTTP: return answered(zp_http_resp_of(&event, len));
      case ZP_EV_CONFIG: return zp_reply(ctx_, event.token, reconfigure(event), nullptr, 0);
      case ZP_EV_STOP:
      case ZP_EV_HEALTH: return zp_reply(ctx_, event.token, ZP_OK, nullptr, 0);
      default: return ZP_E_UNSUPPORTED;  // forbids nothing
    }
  }

 private:
  // Replaces the settings, if all of the new ones are valid.
  int32_t reconfigure(const zp_event &event) {
    hook next(ctx_);
    const int32_t status = next.configure(zp_span_of(&event.h, event.body));
    if (status == ZP_OK) *this = std::move(next);
    return status;
  }

  int32_t may_begin(const zp_event &event) {
    const nanoseconds now(event.wall_ns), midnight = now - now % hours(24);
    const nanoseconds from = midnight + hours(from_hour_), until = midnight + hours(until_hour_);
    if (now >= from && now < until)
      return zp_snap_veto(ctx_, event.token, "these are the busy hours", until.count());
    return zp_reply(ctx_, event.token, ZP_OK, nullptr, 0);
  }

  // The answer of the server arrives later, as ZP_EV_HTTP.
  int32_t complete(const zp_snap *snapshot) {
    if (!snapshot) return ZP_E_INVALID;
    const zp_text location = zp_span_of(&snapshot->h, snapshot->uri);
    zp_log(ctx_, ZP_LOG_INFO, location.p, location.n);
    if (url_.empty()) return ZP_OK;
    uint64_t buffer[1024], token;
    zp_http_writer request;
    zp_http_begin(&request, buffer, sizeof buffer, "POST", zp_text_of(url_.c_str()), 1);
    zp_http_add_header(&request, "content-type", zp_text_of("text/plain"));
    zp_http_set_body(&request, location);
    return zp_http_send(&request, ctx_, &token);
  }

  int32_t answered(const zp_http_resp *answer) {
    if (zp_http_check(ctx_, answer) != ZP_OK) return ZP_E_IO;
    return zp_log_text(ctx_, ZP_LOG_INFO, "the server has the message");
  }

  zp_ctx ctx_;
  int64_t from_hour_ = 0, until_hour_ = 0;
  std::string url_;
};

std::optional<hook> instance;

}  // namespace

// An exception must not leave these functions: in native code, it would end the node.
int64_t zp_plugin_open_v1(zp_ctx ctx, const void *message, uint32_t len) noexcept {
  const zp_open *open = zp_open_of(message, len);
  if (!open) return ZP_E_INVALID;
  const int32_t status = instance.emplace(ctx).configure(zp_span_of(&open->h, open->config));
  return status == ZP_OK ? 1 : status;  // a handle of your choice, or a negative status
}

int32_t zp_plugin_event_v1(int64_t, const void *message, uint32_t len) noexcept {
  const zp_event *event = zp_event_of(message, len);
  return event ? instance->handle(*event, len) : ZP_E_INVALID;
}

int32_t zp_plugin_close_v1(int64_t) noexcept {
  instance.reset();
  return ZP_OK;
}
