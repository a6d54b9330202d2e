/* A transform: a moving average of the prices of each symbol's trades. */
#define ZP_TARGET_MINOR 5
#include "zepto_plugin.h"

/* kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports */
ZP_PLUGIN(1u << ZP_KIND_TRANSFORM, 0, 0, 1, 1, "@NAME@", "0.1.0", "me");

enum { SYMBOLS_MAX = 1 << 16 };

static zp_ctx ctx;
static double weight;
/* By the index of a symbol. The host saves all memory, and brings it back after a crash. */
static struct { double value; int is_set; } averages[SYMBOLS_MAX];
static uint64_t buffer[65536 / 8];

static void take_trade(zp_transform *t) {
  double price = (double)t->tick->price / 1e9; /* prices and sizes are in units of 1e-9 */
  if (t->symbol_index >= SYMBOLS_MAX) {
    t->status = zp_fail(ctx, ZP_E_TOO_BIG, "there are more symbols than SYMBOLS_MAX");
    return;
  }
  double *average = &averages[t->symbol_index].value;
  *average = averages[t->symbol_index].is_set ? *average + weight * (price - *average) : price;
  averages[t->symbol_index].is_set = 1;
  zp_value values[] = {zp_decimal(t->tick->price, 9), zp_float(*average)};
  zp_transform_add_row(t, t->symbol, t->time_ns, values, 2);
}

static int32_t take_batch(const void *message, uint32_t len) {
  zp_transform t;
  zp_transform_begin(&t, ctx, message, len, buffer, sizeof buffer);
  /* To act at a time without a tick, set t.alarm_ns, and handle ZP_NEXT_ALARM. */
  for (int next; (next = zp_transform_next(&t)) != ZP_NEXT_END;)
    if (next == ZP_NEXT_TICK && t.tick->kind == ZP_TICK_TRADE) take_trade(&t);
  return zp_transform_end(&t);
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) {
  const zp_open *open = zp_open_of(message, len);
  int64_t trades = 20;
  if (!open) return ZP_E_INVALID;
  ctx = c;
  zp_text given = zp_json_get(zp_span_of(&open->h, open->config), "trades");
  if (given.n != 0 && zp_json_int(given, 1, INT32_MAX, &trades) != ZP_OK)
    return zp_fail(ctx, ZP_E_INVALID, "trades must be a whole number above 0");
  weight = 2.0 / (double)(trades + 1);
  return 1; /* a handle of your choice, or a negative status */
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  if (!event) return ZP_E_INVALID;
  switch (event->h.kind) {
    case ZP_EV_FIELDS: /* the body has the fields of the input */
      if (event->body.len != 0) return zp_fail(ctx, ZP_E_INVALID, "it needs trades, not rows");
      return zp_fields_reply(ctx, event, "price,average:float");
    case ZP_EV_BATCH:
      return take_batch(message, len);
    default:
      return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t handle) {
  (void)handle;
  return ZP_OK;
}
