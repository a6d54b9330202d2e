/* A transform for tests. Its configuration says what it does with each tick or row. */
#define ZP_TARGET_MINOR 5
#include "zepto_plugin.h"

ZP_PLUGIN(1u << ZP_KIND_TRANSFORM, 0, ZP_CAP_RANDOM, 1, 1, "scripted", "1", "zepto");

/* A trade with this price makes the bad modes misbehave. */
#define BAD_PRICE 5000000000000
#define PERIOD_NS 100000000

static zp_ctx ctx;
static char mode[32];
/* It is small, so that a batch needs several messages. */
static uint64_t buffer[4096 / 8];

#ifdef __wasm__
/* State outside the memory, as the runtimes of Go and AssemblyScript have. */
__asm__(".globaltype count, i64\ncount:\n");
static int64_t next_count(void) {
  int64_t count;
  __asm__ volatile("global.get count\ni64.const 1\ni64.add\nglobal.set count\n"
                   "global.get count\nlocal.set %0" : "=r"(count));
  return count;
}
#else
static int64_t next_count(void) {
  static int64_t count;
  return ++count;
}
#endif

static int is(const char *name) { return zp_text_is(zp_text_of(mode), name); }

static void add(zp_transform *t, zp_text symbol, zp_value value) {
  zp_value values[] = {zp_decimal(next_count(), 0), value};
  zp_transform_add_row(t, symbol, t->time_ns, values, 2);
}

/* Emits the tick with a lower-case c before its symbol. */
static void copy(zp_transform *t) {
  char name[80] = "c";
  zp_text symbol = {name, t->symbol.n + 1};
  for (uint32_t i = 0; i < t->symbol.n; i++) name[i + 1] = t->symbol.p[i];
  zp_batch_tick *tick = zp_transform_add_tick(t, symbol, t->tick);
  if (!tick) return;
  tick->venue = t->venue;
  tick->other_kind = t->other_kind;
}

static void misbehave(zp_transform *t) {
  if (is("trap")) __builtin_trap();
  for (volatile int forever = is("loop"); forever;) {}
  while (is("flood") && t->status == ZP_OK) add(t, t->symbol, zp_empty());
  if (is("fail")) t->status = zp_fail(ctx, ZP_E_INVALID, "it gives up");
  if (is("fine")) add(t, t->symbol, zp_decimal(1, 10));
  if (is("name")) add(t, zp_text_of("a,b"), zp_empty());
  if (is("tick")) copy(t);
  if (is("rubbish")) zp_emit(ctx, buffer, 8);
  if (is("unheeded")) zp_emit(ctx, buffer, UINT32_MAX);
}

static int32_t take_batch(const void *message, uint32_t len) {
  zp_transform t;
  zp_transform_begin(&t, ctx, message, len, buffer, sizeof buffer);
  if (is("batches")) next_count();
  for (int next; (next = zp_transform_next(&t)) != ZP_NEXT_END;) {
    if (next == ZP_NEXT_ALARM) {
      add(&t, zp_text_of("ALARM"), zp_empty());
      if (is("stuck")) t.alarm_ns = t.time_ns;
    } else if (next == ZP_NEXT_ROW) {
      add(&t, t.symbol, zp_transform_value(&t, 6));
    } else if (is("copy")) {
      copy(&t);
    } else {
      if (t.tick->price == BAD_PRICE) misbehave(&t);
      if ((is("alarm") || is("stuck")) && t.alarm_ns == 0) t.alarm_ns = t.time_ns + PERIOD_NS;
      add(&t, zp_text_of("ALL"), zp_decimal(t.tick->price, 9));
    }
  }
  return zp_transform_end(&t);
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) {
  const zp_open *open = zp_open_of(message, len);
  ctx = c;
  return zp_json_text(zp_span_of(&open->h, open->config), mode, sizeof mode, NULL);
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  if (event->h.kind == ZP_EV_FIELDS) return zp_fields_reply(ctx, event, is("copy") ? "" : "n:0,x");
  return event->h.kind == ZP_EV_BATCH ? take_batch(message, len) : ZP_E_UNSUPPORTED;
}

int32_t zp_plugin_close_v1(int64_t handle) {
  (void)handle;
  return ZP_OK;
}
