// A migration strategy: some symbols belong on one node; the built-in policy places the rest.
#define ZP_TARGET_MINOR 4  // the oldest plugin interface that has all that is used here
#include "zepto_plugin.h"

#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <vector>

// kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports
ZP_PLUGIN(1u << ZP_KIND_MIGRATION, 0, 0, 1, 1, "@NAME@", "0.1.0", "me");

namespace {

constexpr uint32_t table = 0;
constexpr std::chrono::nanoseconds ask_again = std::chrono::minutes(1);

// The string in a JSON value; false if it is something else.
bool read(zp_text json, std::string &out) {
  std::vector<char> room(json.n);
  zp_text text;
  if (zp_json_text(json, room.data(), json.n, &text) != ZP_OK) return false;
  out.assign(text.p, text.n);
  return true;
}

class strategy {
 public:
  explicit strategy(zp_ctx ctx) : ctx_(ctx) {}

  int32_t configure(zp_text config) {
    if (config.n != 0 && !read(zp_json_get(config, "node"), node_))
      return zp_fail(ctx_, ZP_E_INVALID, "node must be the id of a node");
    const zp_text list = zp_json_get(config, "symbols");
    for (zp_text one = zp_json_first(list); one.n != 0; one = zp_json_next(list, one))
      if (!read(one, symbols_.emplace_back()))
        return zp_fail(ctx_, ZP_E_INVALID, "symbols must be a list of names");
    return ZP_OK;
  }

  int32_t handle(const zp_event &event, uint32_t len) {
    switch (event.h.kind) {
      case ZP_EV_START: return ZP_OK;
      case ZP_EV_MIG_PLAN: return plan(event.token, zp_plan_req_of(&event, len));
      case ZP_EV_CONFIG: return zp_reply(ctx_, event.token, reconfigure(event), nullptr, 0);
      case ZP_EV_STOP:
      case ZP_EV_HEALTH: return zp_reply(ctx_, event.token, ZP_OK, nullptr, 0);
      default: return ZP_E_UNSUPPORTED;
    }
  }

 private:
  // Replaces the settings, if all of the new ones are valid.
  int32_t reconfigure(const zp_event &event) {
    strategy next(ctx_);
    const int32_t status = next.configure(zp_span_of(&event.h, event.body));
    if (status == ZP_OK) *this = std::move(next);
    return status;
  }

  int32_t plan(uint64_t token, const zp_plan_req *request) {
    if (!request) return ZP_E_INVALID;
    std::vector<uint64_t> buffer(64 + symbols_.size() * sizeof(zp_move) / 8);
    zp_plan_writer writer;
    zp_plan_begin(&writer, buffer.data(), 8 * buffer.size(), request);
    writer.plan.rest = ZP_REST_BALANCED;
    writer.plan.ask_again_ns = ask_again.count();
    uint32_t to = 0;
    if (zp_plan_find_node(request, node_.c_str(), &to) != ZP_OK) {
      writer.why = zp_text_of("its node is no member");
      return zp_plan_reply(&writer, ctx_, token);
    }
    std::set<uint64_t> wanted;
    for (const std::string &symbol : symbols_) {
      uint64_t id;
      const int32_t status = zp_partition_of(ctx_, table, symbol.data(), symbol.size(), &id);
      if (status == ZP_E_NOT_FOUND) continue;  // the cluster does not know the symbol yet
      if (status != ZP_OK) return status;
      wanted.insert(id);
    }
    for (uint32_t i = 0; const zp_partition *partition = zp_plan_partition(request, i); i++) {
      if (!wanted.count(partition->id) || writer.plan.moves.count == request->max_moves) continue;
      // A move to the owner says that the partition stays.
      if (partition->owner == to || zp_plan_may_move(request, partition, to))
        zp_plan_add(&writer, partition, to);
    }
    writer.why = zp_text_of("the symbols belong on one node");
    return zp_plan_reply(&writer, ctx_, token);
  }

  zp_ctx ctx_;
  std::string node_;
  std::vector<std::string> symbols_;
};

std::optional<strategy> instance;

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
