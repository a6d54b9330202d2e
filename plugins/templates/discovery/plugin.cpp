// Discovery: reports the nodes of its configuration, and then those that a server names.
#include "zepto_plugin.h"

#include <chrono>
#include <optional>
#include <string>
#include <vector>

// kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports
ZP_PLUGIN(1u << ZP_KIND_DISCOVERY, 0, ZP_CAP_HTTP, 1, 1, "@NAME@", "0.1.0", "me");

namespace {

constexpr uint64_t ask_timer = 1;
constexpr std::chrono::nanoseconds ask_every = std::chrono::seconds(10);

// The string in a JSON value; false if it is something else.
bool read(zp_text json, std::string &out) {
  std::vector<char> room(json.n);
  zp_text text;
  if (zp_json_text(json, room.data(), json.n, &text) != ZP_OK) return false;
  out.assign(text.p, text.n);
  return true;
}

class discovery {
 public:
  explicit discovery(zp_ctx ctx) : ctx_(ctx) {}

  int32_t configure(zp_text config) {
    const zp_text url = zp_json_get(config, "url");
    if (url.n != 0 && !read(url, url_)) return zp_fail(ctx_, ZP_E_INVALID, "url must be a text");
    return read_nodes(zp_json_get(config, "nodes"));
  }

  int32_t handle(const zp_event &event, uint32_t len) {
    switch (event.h.kind) {
      case ZP_EV_START: return start();
      case ZP_EV_DISC_RESYNC: return report();
      case ZP_EV_TIMER: return ask();
      case ZP_EV_HTTP: return answered(zp_http_resp_of(&event, len));
      case ZP_EV_CONFIG: return zp_reply(ctx_, event.token, reconfigure(event), nullptr, 0);
      case ZP_EV_STOP:
      case ZP_EV_HEALTH: return zp_reply(ctx_, event.token, ZP_OK, nullptr, 0);
      default: return ZP_E_UNSUPPORTED;
    }
  }

 private:
  struct node {
    std::string id, host;
    int64_t port = 0;
  };

  // Replaces the settings, if all of the new ones are valid.
  int32_t reconfigure(const zp_event &event) {
    discovery next(ctx_);
    const int32_t status = next.configure(zp_span_of(&event.h, event.body));
    if (status != ZP_OK) return status;
    zp_cancel(ctx_, ask_timer);  // either may have ended
    zp_cancel(ctx_, request_);
    url_ = std::move(next.url_);
    nodes_ = std::move(next.nodes_);
    return start();
  }

  // Replaces the known nodes, if all of the new ones are valid.
  int32_t read_nodes(zp_text list) {
    std::vector<node> fresh;
    for (zp_text one = zp_json_first(list); one.n != 0; one = zp_json_next(list, one)) {
      node &n = fresh.emplace_back();
      if (!read(zp_json_get(one, "id"), n.id) || !read(zp_json_get(one, "host"), n.host) ||
          zp_json_int(zp_json_get(one, "port"), 1, 65535, &n.port) != ZP_OK)
        return zp_fail(ctx_, ZP_E_INVALID, "nodes must be a list, each with id, host and port");
    }
    nodes_ = std::move(fresh);
    return ZP_OK;
  }

  int32_t report() {
    std::vector<uint64_t> buffer(64 * (nodes_.size() + 1));  // 512 bytes for each node
    zp_nodes_writer writer;
    zp_nodes_begin(&writer, buffer.data(), 8 * buffer.size(), ++revision_, nodes_.size());
    for (const node &n : nodes_)
      zp_nodes_add(&writer, zp_text_of(n.id.c_str()), zp_text_of(n.host.c_str()), n.port);
    return zp_nodes_emit(&writer, ctx_);
  }

  int32_t start() {
    if (url_.empty()) return report();
    const int32_t status = zp_timer(ctx_, ask_timer, 1, ask_every.count());
    return status == ZP_OK && !nodes_.empty() ? report() : status;
  }

  // The answer arrives later, as ZP_EV_HTTP.
  int32_t ask() { return zp_http_get(ctx_, url_.data(), url_.size(), 5000, &request_); }

  int32_t answered(const zp_http_resp *answer) {
    if (zp_http_check(ctx_, answer) != ZP_OK) return ZP_E_IO;
    const zp_text list = zp_json_get(zp_span_of(&answer->h, answer->body), "nodes");
    if (list.n == 0) return zp_fail(ctx_, ZP_E_IO, "the server gives no list");
    const int32_t status = read_nodes(list);
    return status == ZP_OK ? report() : status;
  }

  zp_ctx ctx_;
  std::string url_;
  std::vector<node> nodes_;
  uint64_t revision_ = 0, request_ = 0;
};

std::optional<discovery> instance;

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
