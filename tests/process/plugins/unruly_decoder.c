/* A decoder that does what the first byte of its input says. */
#define ZP_TARGET_MINOR 5
#include "zepto_plugin.h"

ZP_PLUGIN(1u << ZP_KIND_DECODER, 0, ZP_CAP_RANDOM, 1, 1, "unruly", "1", "zepto");

static zp_ctx ctx;
static uint64_t buffer[64];

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) {
  ctx = c;
  return zp_open_of(message, len) ? 1 : ZP_E_INVALID;
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) {
  const zp_input *input = zp_input_of(message, len);
  zp_tick tick = {0};
  zp_ticks_writer out;
  (void)handle;
  if (!input) return ZP_E_UNSUPPORTED;
  const zp_event *event = zp_event_of(message, len);
  zp_text data = zp_span_of(&input->h, input->data);
  zp_ticks_begin(&out, buffer, sizeof buffer, 1, 0);
  out.ticks.consumed = data.n;
  switch (data.n ? data.p[0] : 0) {
    case 't': __builtin_trap();
    case 'l':
      for (volatile int forever = 1; forever;) {}
      break;
    case 'm':
      while (zp_alloc_v1(1 << 20)) {}
      __builtin_trap();
    case 's': return ZP_OK;
    case 'f': return zp_fail(ctx, ZP_E_IO, "it gives up");
    case 'w': zp_timer(ctx, 1, 1000, 0); break;
    case 'r': return zp_reply(ctx, event->token, ZP_OK, "garbage", 7);
    case 'k': zp_ticks_add(&out, zp_text_of("A"), &tick); break;
    case 'c':
      tick.kind = ZP_TICK_TRADE;
      tick.price = zp_random(ctx, &tick.size, sizeof tick.size);
      zp_clock(ctx, ZP_CLOCK_WALL, &tick.event_time_ns);
      tick.event_time_ns += event->wall_ns + event->mono_ns;
      zp_ticks_add(&out, zp_text_of("A"), &tick);
  }
  return zp_ticks_reply(&out, ctx, event->token);
}

int32_t zp_plugin_close_v1(int64_t handle) { return handle == 1 ? ZP_OK : ZP_E_INVALID; }
