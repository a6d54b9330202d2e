/* Tests the helpers of zepto_plugin.h with valid, cut and corrupted messages.  Exits with 1 if a
 * check fails. */
#define ZP_TARGET_MINOR 4
#include "zepto_plugin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

ZP_PLUGIN(1u << ZP_KIND_DISCOVERY, ZP_CAP_HTTP, 0, 1, 1, "helpers", "1.0", "zepto tests");

static int failures;
#define CHECK(condition)                                              \
  do {                                                                \
    if (!(condition)) {                                               \
      fprintf(stderr, "%s:%d: %s\n", __FILE__, __LINE__, #condition); \
      failures++;                                                     \
    }                                                                 \
  } while (0)

/* A message that is being written: a fixed part, then the content of its spans and lists. */
typedef struct writer {
  uint64_t buf[512];
  uint32_t used;
} writer;

static void begin(writer *w, uint32_t kind, uint32_t fixed) {
  zp_msg h = { fixed, fixed, kind, 0 };
  memset(w->buf, 0, sizeof w->buf);
  memcpy(w->buf, &h, sizeof h);
  w->used = fixed;
}

static void put(writer *w, size_t at, const void *bytes, size_t n) {
  memcpy((char *)w->buf + at, bytes, n);
}

static uint32_t append(writer *w, const void *bytes, uint32_t n, uint32_t align) {
  uint32_t at = (w->used + align - 1) / align * align;
  uint32_t total;
  put(w, at, bytes, n);
  total = w->used = at + n;
  put(w, offsetof(zp_msg, total_size), &total, sizeof total);
  return at;
}

static zp_span span(writer *w, const char *text) {
  zp_span s = { 0, (uint32_t)strlen(text) };
  s.off = append(w, text, s.len, 1);
  return s;
}

static zp_list list_of(writer *w, const void *elements, uint32_t count, uint32_t stride) {
  zp_list list = { 0, count, stride, 0 };
  list.off = append(w, elements, count * stride, 8);
  return list;
}

/* An event of this kind, with a message as its body. */
static void wrap(writer *w, uint32_t kind, const writer *body) {
  zp_span s = { 0, body->used };
  begin(w, kind, sizeof(zp_event));
  s.off = append(w, body->buf, body->used, 8);
  put(w, offsetof(zp_event, body), &s, sizeof s);
}

/* Shortens the fixed part, as if the sender had an older header. */
static void shorter(writer *w, uint32_t fixed) {
  fixed -= 8;
  put(w, 0, &fixed, sizeof fixed);
}

/* Reads every byte of a text, so that a sanitizer detects reads outside the message. */
static unsigned sum(zp_text t) {
  unsigned all = 0;
  for (uint32_t i = 0; i < t.n; i++) all += (unsigned char)t.p[i];
  return all;
}

/* Uses everything that the readers return for these bytes, valid or not. */
static unsigned read_all(const void *p, uint32_t n) {
  const zp_event *event = zp_event_of(p, n);
  const zp_open *open = zp_open_of(p, n);
  const zp_http_resp *answer = zp_http_resp_of(p, n);
  const zp_udp_dgram *datagram = zp_udp_dgram_of(p, n);
  const zp_plan_req *plan = zp_plan_req_of(p, n);
  const zp_snap *snap = zp_snap_of(p, n);
  const zp_records *records = zp_records_of(p, n);
  unsigned all = 0;
  if (event) all += sum(zp_span_of(&event->h, event->body));
  if (open) {
    const zp_span *seed;
    all += sum(zp_span_of(&open->h, open->config));
    for (uint32_t i = 0;; i++) {
      seed = (const zp_span *)zp_list_at(&open->h, open->seeds, i, sizeof(zp_span));
      if (!seed) break;
      all += sum(zp_span_of(&open->h, *seed));
    }
  }
  if (answer) {
    all += sum(zp_span_of(&answer->h, answer->body));
    all += sum(zp_http_header(answer, "content-type"));
  }
  if (datagram) all += sum(zp_span_of(&datagram->h, datagram->data));
  if (plan) {
    const zp_node_load *load = zp_plan_node(plan, 0);
    const zp_partition *partition = zp_plan_find_partition(plan, 9);
    uint32_t index = 0;
    if (load) all += load->weight + sum(zp_span_of(&plan->h, load->id));
    if (zp_plan_find_node(plan, "b", &index) == ZP_OK) all += index;
    if (partition) {
      const zp_copy *copy = zp_plan_copy(plan, partition, 0);
      const zp_symbol_load *symbol = zp_plan_symbol(plan, partition, 0);
      if (copy) all += copy->flags;
      if (symbol) all += symbol->table + sum(zp_span_of(&plan->h, symbol->name));
      all += (unsigned)zp_plan_may_move(plan, partition, index);
    }
  }
  if (snap) {
    const zp_snap_file *file;
    all += sum(zp_span_of(&snap->h, snap->label));
    for (uint32_t i = 0; (file = zp_snap_file_at(snap, i)) != NULL; i++)
      all += sum(zp_span_of(&snap->h, file->path));
  }
  if (records) {
    const zp_record *record;
    for (uint32_t i = 0; (record = zp_record_at(records, i)) != NULL; i++)
      all += record->weight + sum(zp_span_of(&records->h, record->host));
  }
  return all;
}

static volatile unsigned seen;

/* Reads every prefix of a message, and the message with each word corrupted.  The memory has
 * exactly the size of the bytes. */
static void torture(const writer *w) {
  static const uint32_t bent[] = { 0, 1, 4, 7, 8, 16, 0x7fffffffu, 0xfffffff8u, 0xffffffffu };
  for (uint32_t n = 0; n <= w->used; n++) {
    void *copy = malloc(n ? n : 1);
    memcpy(copy, w->buf, n);
    seen += read_all(copy, n);
    free(copy);
  }
  for (uint32_t at = 0; at + 4 <= w->used; at += 4)
    for (size_t i = 0; i < sizeof bent / sizeof *bent; i++) {
      char *copy = (char *)malloc(w->used);
      memcpy(copy, w->buf, w->used);
      memcpy(copy + at, &bent[i], sizeof bent[i]);
      seen += read_all(copy, w->used);
      free(copy);
    }
}

static void texts(void) {
  zp_text t = { "config", 4 };
  CHECK(zp_text_is(t, "conf") && !zp_text_is(t, "con") && !zp_text_is(t, "config"));
  t.n = 0;
  CHECK(zp_text_is(t, "") && !zp_text_is(t, "c"));
}

static void opening(void) {
  writer w;
  zp_span seeds[2], config;
  zp_list list = { 0, 2, sizeof(zp_span), 0 };
  const zp_open *o;
  const zp_span *seed;
  begin(&w, ZP_MSG_OPEN, sizeof(zp_open));
  config = span(&w, "{}");
  seeds[0] = span(&w, "a:1");
  seeds[1] = span(&w, "b:22");
  list.off = append(&w, seeds, sizeof seeds, 8);
  put(&w, offsetof(zp_open, config), &config, sizeof config);
  put(&w, offsetof(zp_open, seeds), &list, sizeof list);

  o = zp_open_of(w.buf, w.used);
  CHECK(o && zp_text_is(zp_span_of(&o->h, o->config), "{}"));
  CHECK(o && zp_span_of(&o->h, o->node_id).n == 0);
  seed = (const zp_span *)zp_list_at(&o->h, o->seeds, 1, sizeof(zp_span));
  CHECK(seed && zp_text_is(zp_span_of(&o->h, *seed), "b:22"));
  CHECK(!zp_list_at(&o->h, o->seeds, 2, sizeof(zp_span)));
  CHECK(!zp_list_at(&o->h, o->seeds, 0, sizeof(zp_span) + 1));
  list.stride = 12; /* misaligned elements */
  CHECK(zp_list_at(&o->h, list, 0, 8) && !zp_list_at(&o->h, list, 1, 8));
  list.off = list.count = list.stride = 0xffffffffu;
  CHECK(!zp_list_at(&o->h, list, 0xfffffffeu, 0xffffffffu));

  CHECK(!zp_open_of(w.buf, sizeof(zp_open) - 1) && !zp_open_of(w.buf, w.used - 1));
  CHECK(!zp_open_of((const char *)w.buf + 4, w.used - 4) && !zp_open_of(0, w.used));
  CHECK(zp_event_of(w.buf, w.used) && !zp_http_resp_of(w.buf, w.used));
  torture(&w);
  shorter(&w, sizeof(zp_open));
  CHECK(!zp_open_of(w.buf, w.used));
  begin(&w, ZP_MSG_BYTES, sizeof(zp_open));
  CHECK(!zp_open_of(w.buf, w.used));
}

static void answers(void) {
  writer w, event;
  zp_kv headers[2];
  zp_list list = { 0, 2, sizeof(zp_kv), 0 };
  zp_span body;
  uint32_t code = 200;
  const zp_http_resp *r;
  begin(&w, ZP_MSG_BYTES, sizeof(zp_http_resp));
  headers[0].key = span(&w, "content-length");
  headers[0].val = span(&w, "4");
  headers[1].key = span(&w, "content-type");
  headers[1].val = span(&w, "text/plain");
  list.off = append(&w, headers, sizeof headers, 8);
  body = span(&w, "body");
  put(&w, offsetof(zp_http_resp, code), &code, sizeof code);
  put(&w, offsetof(zp_http_resp, headers), &list, sizeof list);
  put(&w, offsetof(zp_http_resp, body), &body, sizeof body);

  wrap(&event, ZP_EV_HTTP, &w);
  r = zp_http_resp_of(event.buf, event.used);
  CHECK(r && r->code == 200 && zp_text_is(zp_span_of(&r->h, r->body), "body"));
  CHECK(r && zp_text_is(zp_http_header(r, "content-type"), "text/plain"));
  CHECK(r && zp_http_header(r, "content").n == 0);
  CHECK(!zp_udp_dgram_of(event.buf, event.used) && !zp_open_of(event.buf, event.used));
  torture(&event);
  wrap(&event, ZP_EV_UDP, &w);
  CHECK(!zp_http_resp_of(event.buf, event.used));
  begin(&event, ZP_EV_HTTP, sizeof(zp_event)); /* without a body */
  CHECK(zp_event_of(event.buf, event.used) && !zp_http_resp_of(event.buf, event.used));
  shorter(&event, sizeof(zp_event));
  CHECK(!zp_event_of(event.buf, event.used));
  begin(&w, ZP_MSG_NODES, sizeof(zp_http_resp));
  wrap(&event, ZP_EV_HTTP, &w);
  CHECK(!zp_http_resp_of(event.buf, event.used));
}

static void other_bodies(void) {
  writer w, event;
  zp_span text;
  zp_node_load load;
  zp_list list = { 0, 1, sizeof(zp_node_load), 0 };
  const zp_udp_dgram *d;
  const zp_plan_req *q;
  const zp_snap *s;
  zp_snap_file files[2];
  const zp_snap_file *second;

  begin(&w, ZP_MSG_BYTES, sizeof(zp_udp_dgram));
  text = span(&w, "10.0.0.1:7946");
  put(&w, offsetof(zp_udp_dgram, from), &text, sizeof text);
  wrap(&event, ZP_EV_UDP, &w);
  d = zp_udp_dgram_of(event.buf, event.used);
  CHECK(d && zp_text_is(zp_span_of(&d->h, d->from), "10.0.0.1:7946"));
  torture(&event);
  wrap(&event, ZP_EV_HTTP, &w); /* too short for an answer */
  CHECK(!zp_http_resp_of(event.buf, event.used));

  begin(&w, ZP_MSG_PLAN, sizeof(zp_plan_req));
  memset(&load, 0, sizeof load);
  load.id = span(&w, "a");
  list.off = append(&w, &load, sizeof load, 8);
  put(&w, offsetof(zp_plan_req, nodes), &list, sizeof list);
  wrap(&event, ZP_EV_MIG_PLAN, &w);
  q = zp_plan_req_of(event.buf, event.used);
  CHECK(q && zp_list_at(&q->h, q->nodes, 0, sizeof(zp_node_load)));
  torture(&event);

  begin(&w, ZP_MSG_BYTES, sizeof(zp_snap));
  text = span(&w, "hourly");
  put(&w, offsetof(zp_snap, label), &text, sizeof text);
  memset(files, 0, sizeof files);
  files[1].path = span(&w, "ticks/x");
  list.stride = sizeof(zp_snap_file);
  list.count = 2;
  list.off = append(&w, files, sizeof files, 8);
  put(&w, offsetof(zp_snap, files), &list, sizeof list);
  for (uint32_t kind = ZP_EV_SNAP_BEGIN - 1; kind <= ZP_EV_SNAP_KEPT + 1u; kind++) {
    wrap(&event, kind, &w);
    s = zp_snap_of(event.buf, event.used);
    if (kind < ZP_EV_SNAP_BEGIN || kind > ZP_EV_SNAP_KEPT) CHECK(!s);
    else CHECK(s && zp_text_is(zp_span_of(&s->h, s->label), "hourly"));
    if (!s) continue;
    second = zp_snap_file_at(s, 1);
    CHECK(second && zp_text_is(zp_span_of(&s->h, second->path), "ticks/x"));
  }
  torture(&event);
}

/* The request that the host has received. */
static unsigned char sent[2048];
static uint32_t sent_n;

static int32_t host_http(zp_ctx c, const void *req, uint32_t n, uint64_t *out_token) {
  CHECK(c == 7 && n <= sizeof sent && ((uintptr_t)req & 7) == 0);
  memcpy(sent, req, n);
  sent_n = n;
  *out_token = ZP_TOKEN_BIT | 1;
  return ZP_OK;
}

static int32_t host_set_error(zp_ctx c, int32_t code, const void *p, uint32_t n) {
  CHECK(c == 7 && code == ZP_E_BAD_STATE && n == 7 && memcmp(p, "auction", n) == 0);
  return ZP_OK;
}

static int32_t host_reply(zp_ctx c, uint64_t token, int32_t st, const void *msg, uint32_t n) {
  zp_veto veto;
  CHECK(c == 7 && token == 5 && st == ZP_E_BAD_STATE && n == sizeof veto);
  memcpy(&veto, msg, sizeof veto);
  CHECK(veto.h.struct_size == n && veto.h.total_size == n && veto.h.kind == ZP_MSG_VETO);
  CHECK(veto.h.flags == 0 && veto.again_ns == 9);
  return ZP_OK;
}

static void vetoes(void) {
  static zp_host_api api;
  api.struct_size = sizeof api;
  api.major = ZP_ABI_MAJOR;
  api.minor = ZP_ABI_MINOR;
  api.set_error = host_set_error;
  api.reply = host_reply;
  CHECK(zp_plugin_bind_v1(&api) == ZP_OK);
  CHECK(zp_snap_veto(7, 5, "auction", 9) == ZP_OK);
}

static void requests(void) {
  static zp_host_api api;
  static char url[1025];
  uint64_t token = 0;
  zp_http_req req;
  zp_text text;
  api.struct_size = sizeof api;
  api.major = ZP_ABI_MAJOR;
  api.minor = ZP_ABI_MINOR;
  api.http = host_http;
  CHECK(zp_plugin_bind_v1(&api) == ZP_OK);

  CHECK(zp_http_get(7, "http://a/b", 10, 1500, &token) == ZP_OK);
  CHECK(token == (ZP_TOKEN_BIT | 1));
  memcpy(&req, sent, sizeof req);
  CHECK(req.h.struct_size == sizeof req && req.h.total_size == sent_n);
  CHECK(req.h.kind == ZP_MSG_HTTP_REQ && req.h.flags == 0 && req.flags == 0);
  CHECK(req.timeout_ms == 1500 && req.max_body == 0 && req.reserved == 0);
  CHECK(req.headers.count == 0 && req.body.len == 0);
  text = zp_span_text(sent, sent_n, req.method);
  CHECK(zp_text_is(text, "GET"));
  text = zp_span_text(sent, sent_n, req.url);
  CHECK(zp_text_is(text, "http://a/b"));

  memset(url, 'u', sizeof url);
  CHECK(zp_http_get(7, url, 1024, 0, &token) == ZP_OK);
  memcpy(&req, sent, sizeof req);
  text = zp_span_text(sent, sent_n, req.url);
  CHECK(text.n == 1024 && memcmp(text.p, url, 1024) == 0);
  sent_n = 0;
  CHECK(zp_http_get(7, url, 1025, 0, &token) == ZP_E_TOO_BIG && sent_n == 0);
}

/* The status of writing a PUT into a buffer of exactly this size. */
static int32_t upload(uint32_t cap, uint32_t headers_max, int is_file) {
  uint64_t token, *buf = (uint64_t *)malloc(cap ? cap : 1);
  zp_http_writer w;
  int32_t status;
  sent_n = 0;
  zp_http_begin(&w, buf, cap, "PUT", zp_text_of("http://a/b"), headers_max);
  w.req.timeout_ms = 20;
  zp_http_add_header(&w, "one", zp_text_of("1"));
  if (is_file) zp_http_set_file(&w, zp_text_of("/d/file"), 1ull << 33, 5);
  else zp_http_set_body(&w, zp_text_of("content"));
  zp_http_add_header(&w, "two", zp_text_of("22"));
  status = zp_http_send(&w, 7, &token);
  free(buf);
  return status;
}

/* Uses the host of requests(). */
static void uploads(void) {
  for (int is_file = 0; is_file < 2; is_file++) {
    zp_http_req req;
    zp_kv second;
    uint32_t needed;
    CHECK(upload(1024, 2, is_file) == ZP_OK);
    memcpy(&req, sent, sizeof req);
    CHECK(req.h.struct_size == sizeof req && req.h.total_size == sent_n && req.timeout_ms == 20);
    CHECK(zp_text_is(zp_span_text(sent, sent_n, req.method), "PUT"));
    CHECK(req.headers.count == 2 && req.headers.off % 8 == 0);
    memcpy(&second, sent + req.headers.off + req.headers.stride, sizeof second);
    CHECK(zp_text_is(zp_span_text(sent, sent_n, second.key), "two"));
    CHECK(zp_text_is(zp_span_text(sent, sent_n, second.val), "22"));
    CHECK(zp_text_is(zp_span_text(sent, sent_n, req.body), is_file ? "" : "content"));
    CHECK(zp_text_is(zp_span_text(sent, sent_n, req.file), is_file ? "/d/file" : ""));
    if (is_file) CHECK(req.flags == ZP_HTTP_FILE && req.file_offset == 1ull << 33);
    CHECK(req.file_bytes == (is_file ? 5u : 0u) && (is_file || req.flags == 0));
    needed = sent_n;
    CHECK(upload(needed, 2, is_file) == ZP_OK);
    for (uint32_t cap = 0; cap < needed; cap++)
      CHECK(upload(cap, 2, is_file) == ZP_E_TOO_BIG && sent_n == 0);
    CHECK(upload(1024, 1, is_file) == ZP_E_TOO_BIG && sent_n == 0);
    CHECK(upload(1024, 0xffffffffu, is_file) == ZP_E_TOO_BIG && sent_n == 0);
  }
}

static int32_t host_takes_plan(zp_ctx c, uint64_t token, int32_t st, const void *msg, uint32_t n) {
  uint64_t ignored;
  CHECK(token == 5 && st == ZP_OK);
  return host_http(c, msg, n, &ignored);
}

/* The status of writing a plan with two moves into a buffer of exactly this size. */
static int32_t answer(const zp_plan_req *q, uint32_t cap) {
  uint64_t *buf = (uint64_t *)malloc(cap ? cap : 1);
  zp_plan_writer w;
  zp_move *move;
  int32_t status;
  sent_n = 0;
  zp_plan_begin(&w, buf, cap, q);
  w.why = zp_text_of("hot");
  w.plan.ask_again_ns = 11;
  w.plan.rest = ZP_REST_BALANCED;
  zp_plan_add(&w, zp_plan_partition(q, 0), 0);
  move = zp_plan_add(&w, zp_plan_partition(q, 1), 1);
  if (move) move->group = 3;
  status = zp_plan_reply(&w, 7, 5);
  free(buf);
  return status;
}

static void plans(void) {
  static zp_host_api api;
  static zp_plan_req head;
  static zp_node_load nodes[3];
  static zp_partition partitions[2];
  static zp_symbol_load symbol;
  const zp_copy copy = { 1, ZP_COPY_FILLING };
  const zp_plan_req *q;
  const zp_partition *p;
  writer w, event;
  zp_plan plan;
  zp_move move;
  uint32_t index = 99, needed;
  begin(&w, ZP_MSG_PLAN, sizeof head);
  nodes[0].id = span(&w, "a");
  nodes[1].id = span(&w, "b");
  nodes[0].state = nodes[1].state = ZP_NODE_ACTIVE;
  nodes[2].state = ZP_NODE_LEAVING;
  symbol.name = span(&w, "ES");
  partitions[0].id = 4;
  partitions[0].flags = ZP_PARTITION_PINNED;
  partitions[1].id = 9;
  partitions[1].symbols = list_of(&w, &symbol, 1, sizeof symbol);
  partitions[1].copies = list_of(&w, &copy, 1, sizeof copy);
  head.index = 77;
  head.nodes = list_of(&w, nodes, 3, sizeof *nodes);
  head.partitions = list_of(&w, partitions, 2, sizeof *partitions);
  put(&w, sizeof head.h, (char *)&head + sizeof head.h, sizeof head - sizeof head.h);
  wrap(&event, ZP_EV_MIG_PLAN, &w);
  torture(&event);

  q = zp_plan_req_of(event.buf, event.used);
  p = zp_plan_find_partition(q, 9);
  CHECK(p == zp_plan_partition(q, 1) && !zp_plan_partition(q, 2) && !zp_plan_find_partition(q, 1));
  CHECK(zp_plan_find_node(q, "c", &index) == ZP_E_NOT_FOUND && index == 99);
  CHECK(zp_plan_find_node(q, "b", &index) == ZP_OK && index == 1 && !zp_plan_node(q, 3));
  CHECK(zp_plan_copy(q, p, 0)->node == 1 && !zp_plan_copy(q, p, 1) && !zp_plan_symbol(q, p, 1));
  CHECK(zp_text_is(zp_span_of(&q->h, zp_plan_symbol(q, p, 0)->name), "ES"));
  for (uint32_t to = 0; to < 4; to++) CHECK(zp_plan_may_move(q, p, to) == (to == 1));
  CHECK(!zp_plan_may_move(q, zp_plan_partition(q, 0), 1));

  api.struct_size = sizeof api;
  api.major = ZP_ABI_MAJOR;
  api.minor = ZP_ABI_MINOR;
  api.reply = host_takes_plan;
  CHECK(zp_plugin_bind_v1(&api) == ZP_OK && answer(q, 1024) == ZP_OK);
  memcpy(&plan, sent, sizeof plan);
  CHECK(plan.h.struct_size == sizeof plan && plan.h.total_size == sent_n && plan.h.flags == 0);
  CHECK(plan.h.kind == ZP_MSG_PLAN && plan.index == 77 && plan.moves.count == 2);
  CHECK(plan.ask_again_ns == 11 && plan.rest == ZP_REST_BALANCED && plan.parallel == 0);
  CHECK(zp_text_is(zp_span_text(sent, sent_n, plan.why), "hot"));
  memcpy(&move, sent + plan.moves.off + plan.moves.stride, sizeof move);
  CHECK(move.partition == 9 && move.from == 0 && move.to == 1 && move.group == 3);
  CHECK(move.flags == 0 && move.role == ZP_ROLE_OWNER && move.not_before_ns == 0);
  needed = sent_n;
  CHECK(answer(q, needed) == ZP_OK);
  for (uint32_t cap = 0; cap < needed; cap++) CHECK(answer(q, cap) == ZP_E_TOO_BIG && sent_n == 0);
}

static void lookups(void) {
  static zp_record two[2];
  const zp_records *r;
  writer w, event;
  zp_list list;
  begin(&w, ZP_MSG_BYTES, sizeof(zp_records));
  two[1].host = span(&w, "b.zepto.internal");
  two[1].port = 9000;
  list = list_of(&w, two, 2, sizeof *two);
  put(&w, offsetof(zp_records, records), &list, sizeof list);
  wrap(&event, ZP_EV_DNS, &w);
  r = zp_records_of(event.buf, event.used);
  CHECK(r && zp_record_at(r, 1)->port == 9000 && !zp_record_at(r, 2));
  CHECK(r && zp_text_is(zp_span_of(&r->h, zp_record_at(r, 1)->host), "b.zepto.internal"));
  torture(&event);
  wrap(&event, ZP_EV_HTTP, &w);
  CHECK(!zp_records_of(event.buf, event.used));
}

static zp_text get(const char *json, const char *path) {
  return zp_json_get(zp_text_of(json), path);
}

/* What a comparison with another parser does not show: statuses, limits, and outputs on errors. */
static void configurations(void) {
  const char *json = " {\"a.b\": 1, \"0\": [true, {\"port\": 9000}], \"t\": \"x\\u00e9\"} ";
  char buf[4] = "old", deep[2 * 65 + 1] = "";
  int64_t number = 5;
  int flag = 2;
  zp_text text;
  CHECK(zp_text_is(zp_json_key(zp_text_of(json), "a.b"), "1"));
  CHECK(zp_json_int(get(json, "0.2.port"), 0, 9, &number) == ZP_E_NOT_FOUND);
  CHECK(zp_json_int(get("", "port"), 0, 9, &number) == ZP_E_NOT_FOUND);
  CHECK(zp_json_int(get(json, "0.port"), 0, 9, &number) == ZP_E_INVALID);
  CHECK(zp_json_int(get("[1,", "3"), 0, 9, &number) == ZP_E_INVALID);
  CHECK(zp_json_int(get(json, "0.1.port"), 1, 8999, &number) == ZP_E_INVALID);
  CHECK(zp_json_int(get(json, "0.1.port"), 9001, 9002, &number) == ZP_E_INVALID && number == 5);
  CHECK(zp_json_int(get(json, "0.1.port"), 9000, 9000, &number) == ZP_OK && number == 9000);
  CHECK(zp_json_bool(get(json, "t"), &flag) == ZP_E_INVALID && flag == 2);
  CHECK(zp_json_bool(get(json, "0.0"), &flag) == ZP_OK && flag == 1);
  CHECK(zp_json_text(get(json, "t"), buf, 3, &text) == ZP_E_TOO_BIG && strcmp(buf, "old") == 0);
  CHECK(zp_json_text(get(json, "t"), buf, 4, NULL) == ZP_OK && strcmp(buf, "x\xc3\xa9") == 0);
  text = zp_json_first(get(json, "t"));
  CHECK(text.n != 0 && zp_json_bool(text, &flag) == ZP_E_INVALID);
  CHECK(zp_json_next(get(json, "t"), text).n == 0 && zp_json_first(get(json, "u")).n == 0);
  memset(deep, '[', 65);
  memset(deep + 65, ']', 65);
  CHECK(zp_json_first(zp_text_of(deep)).p[0] != '[');
  deep[2 * 65 - 1] = 0;
  CHECK(zp_json_first(zp_text_of(deep + 1)).n == 2 * 63);
}

int main(void) {
  texts();
  opening();
  answers();
  other_bodies();
  requests();
  uploads();
  vetoes();
  plans();
  lookups();
  configurations();
  return failures != 0;
}
