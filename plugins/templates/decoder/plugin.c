/* A decoder: records of a fixed width become trades and best prices. The README has the format. */
#define ZP_TARGET_MINOR 5
#include "zepto_plugin.h"

/* kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports */
ZP_PLUGIN(1u << ZP_KIND_DECODER, 0, 0, 1, 1, "@NAME@", "0.1.0", "me");

enum { RECORD_BYTES = 37, TICKS_MAX = 1024, NOTES_MAX = 8 };

static zp_ctx ctx;
static char zone[64] = "UTC";
/* For each tick 56 bytes and its symbol, and room for the other texts. */
static uint64_t buffer[(TICKS_MAX * (56 + 8) + 1024) / 8];

/* Reads the number that n digits spell; 0 if they are not all digits. */
static int number(const char *digits, int n, uint64_t *out) {
  for (*out = 0; n > 0; n--, digits++) {
    if (*digits < '0' || *digits > '9') return 0;
    *out = *out * 10 + (uint64_t)(*digits - '0');
  }
  return 1;
}

/* Adds the tick of a record, or returns why it is malformed. */
static const char *decode_record(const char *record, zp_ticks_writer *out) {
  zp_tick tick = {0};
  zp_text symbol = {record + 9, 8};
  uint64_t ms, price, size;
  if (record[0] == 'H') {
    zp_ticks_note(out, "heartbeat, no tick");
    return NULL;
  }
  if (record[0] != 'T' && record[0] != 'Q') return "the type is none of T, Q, H";
  if (record[17] != 'B' && record[17] != 'S') return "the side is neither B nor S";
  if (!number(record + 1, 8, &ms) || !number(record + 18, 10, &price) ||
      !number(record + 28, 8, &size))
    return "a number has other characters than digits";
  while (symbol.n > 0 && symbol.p[symbol.n - 1] == ' ') symbol.n--;
  tick.kind = record[0] == 'T' ? ZP_TICK_TRADE : ZP_TICK_BEST;
  tick.side = record[17] == 'B' ? ZP_SIDE_BUY : ZP_SIDE_SELL;
  tick.event_time_ns = ms * 1000000;
  tick.price = (int64_t)price * 100000; /* prices and sizes are in units of 1e-9 */
  tick.size = size * 1000000000;
  zp_ticks_add(out, symbol, &tick);
  return NULL;
}

/* Decodes the whole records that fit into the reply. The bytes that it does not consume come again. */
static int32_t decode(const zp_event *event, const zp_input *input) {
  zp_ticks_writer out;
  if (!input) return ZP_E_INVALID;
  zp_text data = zp_span_of(&input->h, input->data);
  zp_ticks_begin(&out, buffer, sizeof buffer, TICKS_MAX, NOTES_MAX);
  zp_ticks_set_zone(&out, zone);
  while (data.n - out.ticks.consumed >= RECORD_BYTES && zp_ticks_room(&out) >= 1) {
    const char *record = data.p + out.ticks.consumed, *why;
    if (record[RECORD_BYTES - 1] != '\n') {
      /* The next record cannot be found, so this one has no length to skip. */
      zp_ticks_refuse(&out, "a record does not have 37 bytes", 0);
      break;
    }
    if ((why = decode_record(record, &out))) {
      zp_ticks_refuse(&out, why, RECORD_BYTES);
      break;
    }
    out.ticks.consumed += RECORD_BYTES;
  }
  return zp_ticks_reply(&out, ctx, event->token);
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) {
  const zp_open *open = zp_open_of(message, len);
  if (!open) return ZP_E_INVALID;
  ctx = c;
  zp_text named = zp_json_get(zp_span_of(&open->h, open->config), "zone");
  if (named.n != 0 && zp_json_text(named, zone, sizeof zone, NULL) != ZP_OK)
    return zp_fail(ctx, ZP_E_INVALID, "zone must be a text");
  return 1; /* a handle of your choice, or a negative status */
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  if (!event) return ZP_E_INVALID;
  return event->h.kind == ZP_EV_INPUT ? decode(event, zp_input_of(message, len)) : ZP_E_UNSUPPORTED;
}

int32_t zp_plugin_close_v1(int64_t handle) {
  (void)handle;
  return ZP_OK;
}
