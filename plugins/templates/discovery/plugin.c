/* Discovery: reports the nodes of its configuration, and then those that a server names. */
#include "zepto_plugin.h"

/* kinds; capabilities that it needs, and uses if granted; version of its state, oldest it imports */
ZP_PLUGIN(1u << ZP_KIND_DISCOVERY, 0, ZP_CAP_HTTP, 1, 1, "@NAME@", "0.1.0", "me");

#define SECOND 1000000000ull
enum { ASK_TIMER = 1, NODES_MAX = 256 };

typedef struct node {
  char id[129], host[254];
  int64_t port;
} node;
typedef struct list {
  node nodes[NODES_MAX];
  uint32_t count;
} list;
typedef struct server {
  char url[1024];
} server;

static zp_ctx ctx;
static server source;
static list known, fresh;
static uint64_t revision, request, buffer[16384];

/* Replaces the known nodes, if all of the new ones are valid. */
static int32_t read_nodes(zp_text nodes) {
  fresh.count = 0;
  for (zp_text one = zp_json_first(nodes); one.n != 0; one = zp_json_next(nodes, one)) {
    if (fresh.count == NODES_MAX) return zp_fail(ctx, ZP_E_TOO_BIG, "there are too many nodes");
    node *n = &fresh.nodes[fresh.count++];
    if (zp_json_text(zp_json_get(one, "id"), n->id, sizeof n->id, NULL) != ZP_OK ||
        zp_json_text(zp_json_get(one, "host"), n->host, sizeof n->host, NULL) != ZP_OK ||
        zp_json_int(zp_json_get(one, "port"), 1, 65535, &n->port) != ZP_OK)
      return zp_fail(ctx, ZP_E_INVALID, "nodes must be a list, each with id, host and port");
  }
  known = fresh;
  return ZP_OK;
}

static int32_t report(void) {
  zp_nodes_writer writer;
  zp_nodes_begin(&writer, buffer, sizeof buffer, ++revision, known.count);
  for (const node *n = known.nodes; n < known.nodes + known.count; n++)
    zp_nodes_add(&writer, zp_text_of(n->id), zp_text_of(n->host), (uint16_t)n->port);
  return zp_nodes_emit(&writer, ctx);
}

static int32_t start(void) {
  if (!source.url[0]) return report();
  int32_t status = zp_timer(ctx, ASK_TIMER, 1, 10 * SECOND);
  return status == ZP_OK && known.count != 0 ? report() : status;
}

/* The answer arrives later, as ZP_EV_HTTP. */
static int32_t ask(void) {
  return zp_http_get(ctx, source.url, zp_text_of(source.url).n, 5000, &request);
}

static int32_t answered(const zp_http_resp *answer) {
  if (zp_http_check(ctx, answer) != ZP_OK) return ZP_E_IO;
  zp_text nodes = zp_json_get(zp_span_of(&answer->h, answer->body), "nodes");
  if (nodes.n == 0) return zp_fail(ctx, ZP_E_IO, "the server gives no list");
  int32_t status = read_nodes(nodes);
  return status == ZP_OK ? report() : status;
}

/* Replaces the settings, if all of the new ones are valid. */
static int32_t configure(zp_text config) {
  server next = {""};
  zp_text url = zp_json_get(config, "url");
  if (url.n != 0 && zp_json_text(url, next.url, sizeof next.url, NULL) != ZP_OK)
    return zp_fail(ctx, ZP_E_INVALID, "url must be a text");
  int32_t status = read_nodes(zp_json_get(config, "nodes"));
  if (status == ZP_OK) source = next;
  return status;
}

static int32_t reconfigure(zp_text config) {
  int32_t status = configure(config);
  if (status != ZP_OK) return status;
  zp_cancel(ctx, ASK_TIMER); /* either may have ended */
  zp_cancel(ctx, request);
  return start();
}

int64_t zp_plugin_open_v1(zp_ctx c, const void *message, uint32_t len) {
  const zp_open *open = zp_open_of(message, len);
  if (!open) return ZP_E_INVALID;
  ctx = c;
  int32_t status = configure(zp_span_of(&open->h, open->config));
  return status == ZP_OK ? 1 : status; /* a handle of your choice, or a negative status */
}

int32_t zp_plugin_event_v1(int64_t handle, const void *message, uint32_t len) {
  const zp_event *event = zp_event_of(message, len);
  (void)handle;
  if (!event) return ZP_E_INVALID;
  switch (event->h.kind) {
    case ZP_EV_START: return start();
    case ZP_EV_DISC_RESYNC: return report();
    case ZP_EV_TIMER: return ask();
    case ZP_EV_HTTP: return answered(zp_http_resp_of(message, len));
    case ZP_EV_CONFIG:
      return zp_reply(ctx, event->token, reconfigure(zp_span_of(&event->h, event->body)), NULL, 0);
    case ZP_EV_STOP:
    case ZP_EV_HEALTH: return zp_reply(ctx, event->token, ZP_OK, NULL, 0);
    default: return ZP_E_UNSUPPORTED;
  }
}

int32_t zp_plugin_close_v1(int64_t handle) {
  (void)handle;
  return ZP_OK;
}
