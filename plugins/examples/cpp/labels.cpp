// Snapshot hooks in C++ with its standard library: no two snapshots get the same label. See
// ../README.md.
#include <cstdio>
#include <cstdlib>
#include <map>
#include <string>

#include "zepto_plugin.h"

ZP_PLUGIN(1u << ZP_KIND_SNAPSHOT, 0, 0, 1, 1, "labels", "1.0", "zepto");

namespace {

class Labels {
 public:
  Labels() { std::puts("no labels yet"); }

  // Counts a request, and returns whether the label is free.
  bool ask(const std::string &label) {
    const unsigned times = ++asked_[label];
    std::printf("label \"%s\", request %u\n", label.c_str(), times);
    return times == 1 || label.empty();
  }

 private:
  std::map<std::string, unsigned> asked_;
};

// Globals are constructed once for each instance, before zp_plugin_open_v1.
Labels labels;
const std::string taken = "the label is taken";
zp_ctx ctx;

int32_t begin(uint64_t token, const zp_snap *snap) {
  if (!snap) return ZP_E_INVALID;
  const zp_text text = zp_span_of(&snap->h, snap->label);
  const std::string label(text.p, text.n);
  if (label == "crash") {
    std::fputs("asked to crash\n", stderr);
    std::abort();
  }
  if (!labels.ask(label)) return zp_snap_veto(ctx, token, taken.c_str(), 0);
  return zp_reply(ctx, token, ZP_OK, nullptr, 0);
}

}  // namespace

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) noexcept {
  ctx = c;
  return zp_open_of(message, len) ? 1 : ZP_E_INVALID;
}

int32_t zp_plugin_event_v1(int64_t, const void *message, uint32_t len) noexcept {
  const zp_event *event = zp_event_of(message, len);
  if (!event) return ZP_E_INVALID;
  switch (event->h.kind) {
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return zp_reply(ctx, event->token, ZP_OK, nullptr, 0);
    case ZP_EV_SNAP_BEGIN: return begin(event->token, zp_snap_of(message, len));
    default: return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t) noexcept { return ZP_OK; }
