// A decoder: records of a fixed width become trades and best prices. The README has the format.
#define ZP_TARGET_MINOR 5
#include "zepto_plugin.h"

#include <optional>
#include <string_view>
#include <vector>

// kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports
ZP_PLUGIN(1u << ZP_KIND_DECODER, 0, 0, 1, 1, "@NAME@", "0.1.0", "me");

namespace {

constexpr uint32_t record_bytes = 37, ticks_max = 1024, notes_max = 8;

// The number that some digits spell.
std::optional<uint64_t> number(std::string_view digits) {
  uint64_t number = 0;
  for (const char digit : digits) {
    if (digit < '0' || digit > '9') return std::nullopt;
    number = number * 10 + static_cast<uint64_t>(digit - '0');
  }
  return number;
}

// Adds the tick of a record, or returns why it is malformed.
const char *decode_record(const char *record, zp_ticks_writer &out) {
  const char type = record[0], side = record[17];
  if (type == 'H') {
    zp_ticks_note(&out, "heartbeat, no tick");
    return nullptr;
  }
  if (type != 'T' && type != 'Q') return "the type is none of T, Q, H";
  if (side != 'B' && side != 'S') return "the side is neither B nor S";
  const auto ms = number({record + 1, 8}), price = number({record + 18, 10}),
             size = number({record + 28, 8});
  if (!ms || !price || !size) return "a number has other characters than digits";
  zp_text symbol{record + 9, 8};
  while (symbol.n > 0 && symbol.p[symbol.n - 1] == ' ') symbol.n--;
  zp_tick tick{};
  tick.kind = type == 'T' ? ZP_TICK_TRADE : ZP_TICK_BEST;
  tick.side = side == 'B' ? ZP_SIDE_BUY : ZP_SIDE_SELL;
  tick.event_time_ns = *ms * 1'000'000;
  tick.price = static_cast<int64_t>(*price) * 100'000;  // prices and sizes are in units of 1e-9
  tick.size = *size * 1'000'000'000;
  zp_ticks_add(&out, symbol, &tick);
  return nullptr;
}

class decoder {
 public:
  explicit decoder(zp_ctx ctx) : ctx_(ctx) {}

  int32_t configure(zp_text config) {
    const zp_text zone = zp_json_get(config, "zone");
    if (zone.n != 0 && zp_json_text(zone, zone_, sizeof zone_, nullptr) != ZP_OK)
      return zp_fail(ctx_, ZP_E_INVALID, "zone must be a text");
    return ZP_OK;
  }

  // Decodes the whole records that fit into the reply. The bytes that it does not consume come again.
  int32_t decode(const zp_event &event, const zp_input &input) {
    const zp_text data = zp_span_of(&input.h, input.data);
    zp_ticks_writer out;
    zp_ticks_begin(&out, buffer_.data(), 8 * buffer_.size(), ticks_max, notes_max);
    zp_ticks_set_zone(&out, zone_);
    while (data.n - out.ticks.consumed >= record_bytes && zp_ticks_room(&out) >= 1) {
      const char *record = data.p + out.ticks.consumed;
      if (record[record_bytes - 1] != '\n') {
        // The next record cannot be found, so this one has no length to skip.
        zp_ticks_refuse(&out, "a record does not have 37 bytes", 0);
        break;
      }
      if (const char *why = decode_record(record, out)) {
        zp_ticks_refuse(&out, why, record_bytes);
        break;
      }
      out.ticks.consumed += record_bytes;
    }
    return zp_ticks_reply(&out, ctx_, event.token);
  }

 private:
  zp_ctx ctx_;
  char zone_[64] = "UTC";
  // For each tick 56 bytes and its symbol, and room for the other texts.
  std::vector<uint64_t> buffer_ = std::vector<uint64_t>((ticks_max * (56 + 8) + 1024) / 8);
};

std::optional<decoder> instance;

}  // namespace

// An exception must not leave these functions: in native code, it would end the feed.
int64_t zp_plugin_open_v1(zp_ctx ctx, const void *message, uint32_t len) noexcept {
  const zp_open *open = zp_open_of(message, len);
  if (!open) return ZP_E_INVALID;
  const int32_t status = instance.emplace(ctx).configure(zp_span_of(&open->h, open->config));
  return status == ZP_OK ? 1 : status;  // a handle of your choice, or a negative status
}

int32_t zp_plugin_event_v1(int64_t, const void *message, uint32_t len) noexcept {
  const zp_input *input = zp_input_of(message, len);
  return input ? instance->decode(*zp_event_of(message, len), *input) : ZP_E_UNSUPPORTED;
}

int32_t zp_plugin_close_v1(int64_t) noexcept {
  instance.reset();
  return ZP_OK;
}
