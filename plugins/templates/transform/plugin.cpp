// A transform: a moving average of the prices of each symbol's trades.
#define ZP_TARGET_MINOR 5
#include "zepto_plugin.h"

#include <optional>
#include <vector>

// kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports
ZP_PLUGIN(1u << ZP_KIND_TRANSFORM, 0, 0, 1, 1, "@NAME@", "0.1.0", "me");

namespace {

class transform {
 public:
  explicit transform(zp_ctx ctx) : ctx_(ctx) {}

  int32_t configure(zp_text config) {
    int64_t trades = 20;
    const zp_text given = zp_json_get(config, "trades");
    if (given.n != 0 && zp_json_int(given, 1, INT32_MAX, &trades) != ZP_OK)
      return zp_fail(ctx_, ZP_E_INVALID, "trades must be a whole number above 0");
    weight_ = 2.0 / static_cast<double>(trades + 1);
    return ZP_OK;
  }

  // The body of the event has the fields of the input.
  int32_t name_fields(const zp_event &event) const {
    if (event.body.len != 0) return zp_fail(ctx_, ZP_E_INVALID, "it needs trades, not rows");
    return zp_fields_reply(ctx_, &event, "price,average:float");
  }

  int32_t take_batch(const void *message, uint32_t len) {
    zp_transform t;
    zp_transform_begin(&t, ctx_, message, len, buffer_, sizeof buffer_);
    // To act at a time without a tick, set t.alarm_ns, and handle ZP_NEXT_ALARM.
    while (const int next = zp_transform_next(&t))
      if (next == ZP_NEXT_TICK && t.tick->kind == ZP_TICK_TRADE) take_trade(t);
    return zp_transform_end(&t);
  }

 private:
  void take_trade(zp_transform &t) {
    // Prices and sizes are in units of 1e-9.
    const double price = static_cast<double>(t.tick->price) / 1e9;
    if (averages_.size() <= t.symbol_index) averages_.resize(t.symbol_index + 1);
    std::optional<double> &average = averages_[t.symbol_index];
    average = average ? *average + weight_ * (price - *average) : price;
    const zp_value values[] = {zp_decimal(t.tick->price, 9), zp_float(*average)};
    zp_transform_add_row(&t, t.symbol, t.time_ns, values, 2);
  }

  zp_ctx ctx_;
  double weight_ = 0;
  // By the index of a symbol. The host saves all memory, and brings it back after a crash.
  std::vector<std::optional<double>> averages_;
  uint64_t buffer_[65536 / 8] = {};
};

std::optional<transform> instance;

}  // namespace

// An exception must not leave these functions: in native code, it would end the runner.
int64_t zp_plugin_open_v1(zp_ctx ctx, const void *message, uint32_t len) noexcept {
  const zp_open *open = zp_open_of(message, len);
  if (!open) return ZP_E_INVALID;
  const int32_t status = instance.emplace(ctx).configure(zp_span_of(&open->h, open->config));
  return status == ZP_OK ? 1 : status;  // a handle of your choice, or a negative status
}

int32_t zp_plugin_event_v1(int64_t, const void *message, uint32_t len) noexcept {
  const zp_event *event = zp_event_of(message, len);
  if (!event) return ZP_E_INVALID;
  if (event->h.kind == ZP_EV_FIELDS) return instance->name_fields(*event);
  return event->h.kind == ZP_EV_BATCH ? instance->take_batch(message, len) : ZP_E_UNSUPPORTED;
}

int32_t zp_plugin_close_v1(int64_t) noexcept {
  instance.reset();
  return ZP_OK;
}
