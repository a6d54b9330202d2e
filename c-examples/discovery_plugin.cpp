// A discovery plugin that reads the nodes from its configuration, a JSON string such as
// "a=10.0.0.1:9000 b=10.0.0.2:9000". For wasm32, build it with clang++ -fno-exceptions -fno-rtti.
#include "zepto_plugin.h"

ZP_PLUGIN(1u << ZP_KIND_DISCOVERY, 0, 0, 1, 1, "cpp-list", "1.0", "me");

namespace {

class text {
 public:
  text(const char *p, uint32_t n) : p_(p), n_(n) {}

  // Removes and returns the text before a separator, and removes the separator.
  zp_text cut(char separator) {
    zp_text head = { p_, 0 };
    while (head.n < n_ && p_[head.n] != separator) head.n++;
    const uint32_t taken = head.n < n_ ? head.n + 1 : head.n;
    p_ += taken;
    n_ -= taken;
    return head;
  }
  bool empty() const { return n_ == 0; }

 private:
  const char *p_;
  uint32_t n_;
};

uint16_t port_of(zp_text digits) {
  uint32_t port = 0;
  for (uint32_t i = 0; i < digits.n; i++) {
    if (digits.p[i] < '0' || digits.p[i] > '9' || port > 6553) return 0;
    port = port * 10 + static_cast<uint32_t>(digits.p[i] - '0');
  }
  return port <= 65535 ? static_cast<uint16_t>(port) : 0;
}

// A node gives every plugin name its own copy of this variable.
class list {
 public:
  int32_t open(zp_ctx ctx, zp_text json) {
    ctx_ = ctx;
    if (json.n == 0 || zp_json_text(json, list_, sizeof list_, nullptr) == ZP_OK) return ZP_OK;
    return zp_fail(ctx, ZP_E_INVALID, "the configuration is a string of at most 1,023 bytes");
  }

  int32_t report() {
    zp_nodes_writer writer;
    zp_nodes_begin(&writer, buffer_, sizeof buffer_, ++revision_, 16);
    for (text rest(list_, zp_text_of(list_).n); !rest.empty();) {
      const zp_text entry = rest.cut(' ');
      text parts(entry.p, entry.n);
      const zp_text id = parts.cut('='), host = parts.cut(':'), port = parts.cut(' ');
      zp_nodes_add(&writer, id, host, port_of(port));
    }
    return zp_nodes_emit(&writer, ctx_);
  }

  int32_t reply(uint64_t token) { return zp_reply(ctx_, token, ZP_OK, nullptr, 0); }

 private:
  zp_ctx ctx_ = 0;
  uint64_t revision_ = 0, buffer_[512] = {};
  char list_[1024] = {};
};

list instance;

}  // namespace

int64_t zp_plugin_open_v1(zp_ctx ctx, const void *message, uint32_t len) ZP_NOEXCEPT {
  const zp_open *open = zp_open_of(message, len);
  if (!open) return ZP_E_INVALID;
  const int32_t status = instance.open(ctx, zp_span_of(&open->h, open->config));
  return status == ZP_OK ? 1 : status;
}

int32_t zp_plugin_event_v1(int64_t, const void *message, uint32_t len) ZP_NOEXCEPT {
  const zp_event *event = zp_event_of(message, len);
  if (!event) return ZP_E_INVALID;
  switch (event->h.kind) {
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return instance.reply(event->token);
    case ZP_EV_START:
    case ZP_EV_DISC_RESYNC: return instance.report();
    default: return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t) ZP_NOEXCEPT { return ZP_OK; }
