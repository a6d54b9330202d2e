/* Tests the interface against one node in this process: invalid arguments, struct sizes of other
 * versions, threads, callbacks, forks, and closed handles.  PLUGIN is a plugin file to load.
 *   abi DIRECTORY PLUGIN
 *   abi DIRECTORY cycles N */
#define _GNU_SOURCE
#include "layout.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define SECOND 1000000000ull
#define EXPECT(condition)                                                        \
  do {                                                                           \
    if (!(condition)) {                                                          \
      fprintf(stderr, "%s:%d: failed: %s\n", __FILE__, __LINE__, #condition);    \
      exit(1);                                                                   \
    }                                                                            \
  } while (0)

static zepto_str str(const char *text) {
  zepto_str s = { text, strlen(text) };
  return s;
}

/* Checks a status, and that there is an error with a text exactly if the call failed. */
static void gives(zepto_status want, zepto_status got, zepto_error *error, int line) {
  zepto_str why = zepto_error_message(error);
  if (got != want || (want == ZEPTO_OK) != (error == NULL) || zepto_error_code(error) != got) {
    fprintf(stderr, "line %d: status %d, not %d: %.*s\n", line, (int)got, (int)want, (int)why.len,
            why.ptr ? why.ptr : "");
    exit(1);
  }
  EXPECT(want == ZEPTO_OK || why.len > 0);
  zepto_error_free(error);
}
#define GIVES(want, call)                   \
  do {                                      \
    zepto_error *error = (zepto_error *)1;  \
    zepto_status got = (call);              \
    gives(want, got, error, __LINE__);      \
  } while (0)

static zepto_node *node;
static zepto_client *client;

static void open_node(const char *directory, const char *plugin) {
  char toml[2048];
  int length = snprintf(toml, sizeof toml,
                        "node_id = 'abi'\nlisten = '127.0.0.1:0'\ndata_dir = '%s'\n"
                        "[cluster]\ncopies = 1\n[journal]\nenabled = false\n",
                        directory);
  if (plugin != NULL)
    length += snprintf(toml + length, sizeof toml - (size_t)length,
                       "[[plugins]]\nname = 'steady'\nfile = '%s'\n", plugin);
  EXPECT(length < (int)sizeof toml);
  GIVES(ZEPTO_OK, zepto_node_open(str(toml), &node, &error));
  EXPECT(zepto_node_address(node).len > 0);
  GIVES(ZEPTO_OK, zepto_node_client(node, &client, &error));
}

static atomic_int lines, lines_dropped, lines_refused;

static void line(void *user, uint32_t level, zepto_str target, zepto_str text) {
  EXPECT(user == &lines && level >= ZEPTO_LOG_ERROR && level <= ZEPTO_LOG_DEBUG);
  EXPECT(target.len > 0 && text.len > 0);
  if (zepto_log(0, NULL, NULL, NULL, NULL) == ZEPTO_E_REENTRANT) lines_refused++;
  lines++;
}

static void line_dropped(void *user) {
  EXPECT(user == &lines);
  lines_dropped++;
}

static void test_log_callback(void) {
  GIVES(ZEPTO_E_INVALID, zepto_log(0, line, &lines, line_dropped, &error));
  GIVES(ZEPTO_E_INVALID, zepto_log(5, line, &lines, line_dropped, &error));
  EXPECT(lines_dropped == 0);
  GIVES(ZEPTO_OK, zepto_log(ZEPTO_LOG_DEBUG, line, &lines, line_dropped, &error));
  GIVES(ZEPTO_OK, zepto_log(ZEPTO_LOG_INFO, line, &lines, line_dropped, &error));
  EXPECT(lines_dropped == 1);
}

static void test_log_callback_removal(void) {
  EXPECT(lines > 0 && lines_refused == lines);
  GIVES(ZEPTO_OK, zepto_log(0, NULL, NULL, NULL, &error));
  /* zepto_log does not wait for running calls. */
  for (int i = 0; i < 1000 && lines_dropped < 2; i++) usleep(1000);
  EXPECT(lines_dropped == 2);
}

/* Polls a node from a second thread until a poll is refused. */
static void *poll_until_refused(void *polled) {
  for (;;)
    if (zepto_node_poll(polled, NULL, NULL) == ZEPTO_E_BAD_STATE) return NULL;
}

static void test_polled_node(const char *directory) {
  char toml[512];
  zepto_node *polled = NULL;
  zepto_client *own = NULL;
  zepto_producer *producer = NULL;
  zepto_account account = { .struct_size = sizeof account };
  zepto_tick tick = { .event_time_ns = 1, .kind = ZEPTO_KIND_TRADE, .price = 5, .size = 7 };
  zepto_producer_options memory = { .struct_size = sizeof memory,
                                    .durability = ZEPTO_DURABILITY_MEMORY,
                                    .flags = ZEPTO_PRODUCER_TICKETS | ZEPTO_PRODUCER_KEEP_REFUSED };
  zepto_status status;
  uint64_t work = 0, rounds = 0;
  uint32_t reason = 0;
  pthread_t other;
  snprintf(toml, sizeof toml,
           "node_id = 'polled'\nlisten = '127.0.0.1:0'\ndata_dir = '%s-polled'\nshards = 2\n"
           "memory = '16MiB'\n[cluster]\ncopies = 1\n[journal]\nenabled = false\n",
           directory);
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_node_poll(node, &work, &error));
  GIVES(ZEPTO_E_INVALID, zepto_node_poll(NULL, &work, &error));
  GIVES(ZEPTO_E_INVALID, zepto_node_open_polled(str(toml), NULL, &error));
  GIVES(ZEPTO_OK, zepto_node_open_polled(str(toml), &polled, &error));
  GIVES(ZEPTO_OK, zepto_node_client(polled, &own, &error));
  GIVES(ZEPTO_OK, zepto_producer_open(own, &memory, &producer, &error));
  GIVES(ZEPTO_OK, zepto_symbol(producer, str("polled"), 5 * SECOND, &tick.symbol, &error));
  EXPECT(zepto_ingest_wait(producer, &tick, SECOND) == ZEPTO_OK);
  /* The node takes no ticks until it is polled. */
  EXPECT(zepto_flush(producer, SECOND / 20, &account) == ZEPTO_E_TIMEOUT);
  EXPECT(account.accepted == 1 && account.acknowledged == 0);
  EXPECT(zepto_outcome(producer, 1, &reason) == ZEPTO_E_BUSY && reason == 0);
  while (account.acknowledged == 0) {
    GIVES(ZEPTO_OK, zepto_node_poll(polled, &work, &error));
    EXPECT(zepto_poll(producer) == ZEPTO_OK);
    EXPECT(zepto_account_get(producer, &account) == ZEPTO_OK);
    rounds++;
  }
  EXPECT(rounds > 0 && account.refused == 0);
  EXPECT(zepto_outcome(producer, 1, &reason) == ZEPTO_OK && reason == 0);
  /* Fill the memory of the node, so that it refuses ticks. */
  while (account.refused == 0) {
    while (zepto_ingest(producer, &tick) == ZEPTO_OK) continue;
    GIVES(ZEPTO_OK, zepto_node_poll(polled, NULL, &error));
    EXPECT(zepto_poll(producer) == ZEPTO_OK);
    EXPECT(zepto_account_get(producer, &account) == ZEPTO_OK);
    EXPECT(account.accepted < 1000000);
  }
  EXPECT(zepto_outcome(producer, account.acknowledged + 1, &reason) == ZEPTO_E_REFUSED);
  EXPECT(account.refused_by[reason] > 0 && zepto_refusal_text(reason).len > 0);
  /* Each refused tick comes back, in order, with its ticket and its reason. */
  for (uint64_t i = 1; i <= account.refused; i++) {
    zepto_tick back;
    uint32_t why = 0;
    EXPECT(zepto_refused_next(producer, &back, &why) == ZEPTO_OK && why == reason);
    tick.sequence = account.acknowledged + i;
    EXPECT(memcmp(&back, &tick, sizeof tick) == 0);
  }
  EXPECT(zepto_refused_next(producer, &tick, NULL) == ZEPTO_E_NOT_FOUND);
  EXPECT(pthread_create(&other, NULL, poll_until_refused, polled) == 0);
  while (pthread_tryjoin_np(other, NULL) != 0) {
    status = zepto_node_poll(polled, NULL, NULL);
    EXPECT(status == ZEPTO_OK || status == ZEPTO_E_BAD_STATE);
  }
  zepto_producer_free(producer);
  EXPECT(zepto_client_free(own) == ZEPTO_OK);
  GIVES(ZEPTO_OK, zepto_node_stop(polled, &error));
  GIVES(ZEPTO_E_BAD_STATE, zepto_node_poll(polled, &work, &error));
  EXPECT(zepto_node_free(polled) == ZEPTO_OK);
}

static void test_plugin_load(const char *plugin) {
  zepto_str address = zepto_node_address(node);
  zepto_text *text = NULL;
  GIVES(ZEPTO_OK, zepto_plugin_load(client, address, str("steady"), str(plugin), 5 * SECOND, &text,
                                    &error));
  EXPECT(zepto_text_str(text).len > 0);
  zepto_text_free(text);
  GIVES(ZEPTO_E_INVALID, zepto_plugin_load(client, address, str("other"), str(plugin), SECOND, NULL,
                                           &error));
}

static zepto_client_options options_of(zepto_str *seed) {
  zepto_client_options options = { .struct_size = sizeof options,
                                   .abi_version = ZEPTO_ABI_VERSION };
  *seed = zepto_node_address(node);
  options.seeds = seed;
  options.seeds_len = 1;
  return options;
}

static void test_invalid_arguments(void) {
  zepto_client *other = (zepto_client *)1;
  zepto_str seed, bad = { "\xff", 1 }, nowhere = { NULL, 5 };
  zepto_client_options options = options_of(&seed);
  struct {
    zepto_client_options known;
    uint64_t future;
  } later = { options, 0 };

  EXPECT(zepto_abi_version() == ZEPTO_ABI_VERSION && strlen(zepto_version_string()) > 0);
  GIVES(ZEPTO_E_INVALID, zepto_client_open(NULL, &other, &error));
  EXPECT(other == NULL);
  GIVES(ZEPTO_E_INVALID, zepto_client_open(&options, NULL, &error));
  EXPECT(zepto_client_open(NULL, &other, NULL) == ZEPTO_E_INVALID);
  options.struct_size = 8;
  GIVES(ZEPTO_E_INVALID, zepto_client_open(&options, &other, &error));
  options.struct_size = 1u << 30;
  GIVES(ZEPTO_E_INVALID, zepto_client_open(&options, &other, &error));
  later.known.struct_size = sizeof later;
  GIVES(ZEPTO_OK, zepto_client_open(&later.known, &other, &error));
  EXPECT(zepto_client_free(other) == ZEPTO_OK);
  later.future = 1;
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_client_open(&later.known, &other, &error));
  options = options_of(&seed);
  options.flags = 1u << 31;
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_client_open(&options, &other, &error));
  options = options_of(&seed);
  options.abi_version = 2u << 16;
  GIVES(ZEPTO_E_VERSION, zepto_client_open(&options, &other, &error));
  options = options_of(&seed);
  options.seeds = NULL;
  options.seeds_len = 0;
  GIVES(ZEPTO_E_INVALID, zepto_client_open(&options, &other, &error));
  options = options_of(&seed);
  seed = bad;
  GIVES(ZEPTO_E_INVALID, zepto_client_open(&options, &other, &error));
  seed = nowhere;
  GIVES(ZEPTO_E_INVALID, zepto_client_open(&options, &other, &error));
  seed = str("127.0.0.1:1");
  options.connect_timeout_ns = SECOND / 5;
  GIVES(ZEPTO_E_IO, zepto_client_open(&options, &other, &error));
  options = options_of(&seed);
  options.secret_file = str("/nowhere");
  GIVES(ZEPTO_E_INVALID, zepto_client_open(&options, &other, &error));
  GIVES(ZEPTO_E_INVALID, zepto_client_open_toml(str("seeds = []"), &other, &error));
  GIVES(ZEPTO_E_INVALID, zepto_client_open_toml(str("seed = 'a:1'"), &other, &error));
  {
    char toml[128];
    zepto_str address = zepto_node_address(node);
    snprintf(toml, sizeof toml, "seeds = ['%.*s']\nname = 'toml'\nshared_memory = false",
             (int)address.len, address.ptr);
    GIVES(ZEPTO_OK, zepto_client_open_toml(str(toml), &other, &error));
    GIVES(ZEPTO_E_INVALID, zepto_plugin_load(other, address, str("none"), str("/nowhere.wasm"),
                                             5 * SECOND, NULL, &error));
    EXPECT(zepto_client_free(other) == ZEPTO_OK);
  }
  GIVES(ZEPTO_E_INVALID, zepto_node_open(str("lissten = 1"), &(zepto_node *){ 0 }, &error));
  GIVES(ZEPTO_E_INVALID, zepto_node_open(str(""), &(zepto_node *){ 0 }, &error));
}

static void test_null_reads_and_live_books(void) {
  zepto_text *text = (zepto_text *)1;
  const struct ArrowArrayStream released = { .release = NULL };
  EXPECT(zepto_scan_position(&released, &text) == ZEPTO_E_INVALID && text == NULL);
  EXPECT(zepto_scanner_position(NULL, &text) == ZEPTO_E_INVALID);
  EXPECT(zepto_book_position(NULL, &text) == ZEPTO_E_INVALID);
  EXPECT(zepto_trades_position(NULL, NULL) == ZEPTO_E_INVALID);
  const zepto_live_book *book = NULL;
  zepto_quote quote = { .struct_size = sizeof quote };
  size_t count = 1;
  EXPECT(zepto_subscriber_book(NULL, 1, &book) == ZEPTO_E_INVALID);
  EXPECT(zepto_event_book(NULL, 1, &book) == ZEPTO_E_INVALID && zepto_live_book_state(book) == 0);
  EXPECT(zepto_live_book_quote(book, &quote) == ZEPTO_E_INVALID);
  EXPECT(zepto_live_book_levels(book, ZEPTO_KIND_BID, NULL, 24, 0, &count) == ZEPTO_E_INVALID);
  EXPECT(count == 0);
}

static void test_null_handles(void) {
  uint64_t n;
  EXPECT(zepto_client_free(NULL) == ZEPTO_OK && zepto_producer_free(NULL) == ZEPTO_OK);
  EXPECT(zepto_node_free(NULL) == ZEPTO_OK && zepto_watch_free(NULL) == ZEPTO_OK);
  zepto_error_free(NULL);
  zepto_text_free(NULL);
  zepto_members_free(NULL);
  zepto_bars_free(NULL);
  zepto_ticks_free(NULL);
  EXPECT(zepto_members_count(NULL) == 0 && zepto_members_index(NULL) == 0);
  EXPECT(zepto_bars_count(NULL) == 0 && zepto_bars_next_ns(NULL) == 0);
  EXPECT(zepto_ticks_count(NULL) == 0 && !zepto_ticks_data(NULL) && !zepto_ticks_more(NULL));
  EXPECT(zepto_text_str(NULL).len == 0 && zepto_node_address(NULL).len == 0);
  EXPECT(zepto_ingest(NULL, NULL) == ZEPTO_E_INVALID && zepto_poll(NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_ingest_wait(NULL, NULL, 0) == ZEPTO_E_INVALID);
  EXPECT(zepto_ingest_batch(NULL, NULL, 0, NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_flush(NULL, 0, NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_account_get(NULL, NULL) == ZEPTO_E_INVALID && zepto_last_ticket(NULL) == 0);
  EXPECT(zepto_outcome(NULL, 1, NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_producer_detach(NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_producer_close(NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_members_at(NULL, 0, NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_members_route(NULL, 0, 0, NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_bars_at(NULL, 0, NULL) == ZEPTO_E_INVALID);
  GIVES(ZEPTO_E_INVALID, zepto_count(NULL, NULL, &n, &error));
  GIVES(ZEPTO_E_INVALID, zepto_count(client, NULL, &n, &error));
  GIVES(ZEPTO_E_INVALID, zepto_symbol(NULL, str("a"), 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_symbols(NULL, NULL, 0, 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_status_json(NULL, str(""), 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_jobs_json(NULL, 0, 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_plan_json(NULL, str(""), 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_plan_apply(NULL, str(""), 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_job_cancel(NULL, 1, 0, &error));
  GIVES(ZEPTO_E_INVALID, zepto_job_undo(NULL, 1, 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_balancing_pause(NULL, 1, 0, &error));
  GIVES(ZEPTO_E_INVALID, zepto_balancing_limit(NULL, 1, 0, &error));
  GIVES(ZEPTO_E_INVALID, zepto_snapshot_create(NULL, str(""), str(""), 1, 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_snapshot_cancel(NULL, 0, &error));
  GIVES(ZEPTO_E_INVALID, zepto_snapshots_json(NULL, 0, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_node_stop(NULL, &error));
  EXPECT(zepto_node_failed(NULL, &(zepto_text *){ 0 }) == ZEPTO_E_INVALID);
  EXPECT(zepto_node_failed(node, &(zepto_text *){ 0 }) == ZEPTO_E_NOT_FOUND);
}

static zepto_producer *producer_of(uint32_t flags) {
  zepto_producer_options options = { .struct_size = sizeof options, .flags = flags };
  zepto_producer *producer = NULL;
  GIVES(ZEPTO_OK, zepto_producer_open(client, &options, &producer, &error));
  return producer;
}

static zepto_tick tick_of(uint32_t symbol, uint64_t i) {
  zepto_tick tick = { .event_time_ns = 1723075200 * SECOND + i,
                      .receive_time_ns = i % 3 ? 1723075200 * SECOND + i + 5 : 0,
                      .symbol = symbol,
                      .kind = i % 2 ? ZEPTO_KIND_BID : ZEPTO_KIND_TRADE,
                      .price = (int64_t)(i * 1000),
                      .size = SECOND,
                      .user = { i, ~i } };
  return tick;
}

/* Compares the Arrow columns of a page with its rows.  A moved column outlives the others. */
static void check_arrow(const zepto_ticks *page, uint32_t symbol) {
  struct ArrowSchema schema;
  struct ArrowArray array, prices;
  const size_t count = zepto_ticks_count(page);
  const zepto_tick *rows = zepto_ticks_data(page);
  EXPECT(zepto_ticks_to_arrow(NULL, &schema, &array) == ZEPTO_E_INVALID);
  EXPECT(zepto_ticks_to_arrow(page, NULL, &array) == ZEPTO_E_INVALID);
  EXPECT(zepto_ticks_to_arrow(page, &schema, &array) == ZEPTO_OK);
  EXPECT(strcmp(schema.format, "+s") == 0 && schema.n_children == 11 && array.n_children == 11);
  EXPECT(array.length == (int64_t)count && array.n_buffers == 1 && array.buffers[0] == NULL);
  for (int64_t i = 0; i < array.n_children; i++) {
    EXPECT(array.children[i]->length == array.length && array.children[i]->n_buffers == 2);
    EXPECT(array.children[i]->null_count == 0 && strlen(schema.children[i]->name) > 0);
  }
  EXPECT(strcmp(schema.children[1]->name, "event_time") == 0);
  EXPECT(strcmp(schema.children[1]->format, "tsn:UTC") == 0);
  EXPECT(strcmp(schema.children[7]->name, "price") == 0);
  prices = *array.children[7];
  array.children[7]->release = NULL;
  for (size_t i = 0; i < count; i++) {
    EXPECT(((const uint64_t *)array.children[0]->buffers[1])[i] == rows[i].sequence);
    EXPECT(((const uint64_t *)array.children[1]->buffers[1])[i] == rows[i].event_time_ns);
    EXPECT(((const uint32_t *)array.children[3]->buffers[1])[i] == symbol);
    EXPECT(((const uint8_t *)array.children[5]->buffers[1])[i] == rows[i].kind);
    EXPECT(((const uint64_t *)array.children[10]->buffers[1])[i] == rows[i].user[1]);
  }
  array.release(&array);
  schema.release(&schema);
  EXPECT(array.release == NULL && schema.release == NULL);
  for (size_t i = 0; i < count; i++)
    EXPECT(((const int64_t *)prices.buffers[1])[i] == rows[i].price);
  prices.release(&prices);
}

/* Looks at the columns that flags add: nulls, and the name of the symbol. */
static void check_arrow_additions(const zepto_ticks *page, const char *name) {
  static const char scale[] = "\1\0\0\0\5\0\0\0scale\4\0\0\0" "1e-9";
  struct ArrowSchema schema, *type;
  struct ArrowArray array, *column;
  const size_t count = zepto_ticks_count(page);
  const zepto_tick *rows = zepto_ticks_data(page);
  int64_t nulls = 0;
  EXPECT(zepto_ticks_to_arrow_with(page, 1u << 31, &schema, &array) == ZEPTO_E_UNSUPPORTED);
  EXPECT(zepto_ticks_to_arrow_with(page, ZEPTO_ARROW_NULLS | ZEPTO_ARROW_NAMES, &schema, &array) ==
         ZEPTO_OK);
  EXPECT(schema.n_children == 12 && array.n_children == 12);
  for (int i = 7; i <= 8; i++)
    EXPECT(memcmp(schema.children[i]->metadata, scale, sizeof scale - 1) == 0);
  column = array.children[2];
  EXPECT(schema.children[2]->flags == ARROW_FLAG_NULLABLE);
  for (size_t i = 0; i < count; i++) {
    const int has_value = ((const uint8_t *)column->buffers[0])[i / 8] >> i % 8 & 1;
    EXPECT(has_value == (rows[i].receive_time_ns != 0));
    nulls += !has_value;
  }
  EXPECT(nulls > 0 && column->null_count == nulls);
  EXPECT(array.children[7]->null_count == 0 && array.children[7]->buffers[0] == NULL);
  type = schema.children[11];
  column = array.children[11];
  EXPECT(strcmp(type->name, "symbol_name") == 0 && strcmp(type->dictionary->format, "u") == 0);
  EXPECT(column->length == (int64_t)count && column->dictionary->length == 1);
  for (size_t i = 0; i < count; i++) EXPECT(((const int32_t *)column->buffers[1])[i] == 0);
  EXPECT(((const int32_t *)column->dictionary->buffers[1])[1] == (int32_t)strlen(name));
  EXPECT(memcmp(column->dictionary->buffers[2], name, strlen(name)) == 0);
  array.release(&array);
  schema.release(&schema);
}

/* Whether a text has `part` in it. */
static int contains(zepto_str text, const char *part) {
  size_t length = strlen(part);
  for (size_t at = 0; at + length <= text.len; at++)
    if (memcmp(text.ptr + at, part, length) == 0) return 1;
  return 0;
}

static void test_ingest_and_queries(void) {
  enum { COUNT = 10000, BATCH = 256 };
  zepto_producer *producer = producer_of(ZEPTO_PRODUCER_TICKETS);
  zepto_producer_options wrong = { .struct_size = sizeof wrong, .window = 100 };
  zepto_producer *none;
  zepto_account account = { .struct_size = sizeof account };
  zepto_query query = { .struct_size = sizeof query, .symbol = str("abi:ONE"), .limit = 3000 };
  zepto_aggregate all = { .struct_size = sizeof all };
  zepto_tick tick, batch[BATCH], last;
  zepto_ticks *page = NULL, *next = NULL;
  zepto_bars *bars = NULL;
  zepto_text *text = NULL;
  uint64_t count = 0, seen = 0;
  uint32_t symbol = 0, reason = 7;
  size_t taken = 0;

  GIVES(ZEPTO_E_INVALID, zepto_producer_open(client, &wrong, &none, &error));
  wrong.window = 0;
  wrong.durability = 9;
  GIVES(ZEPTO_E_INVALID, zepto_producer_open(client, &wrong, &none, &error));
  tick = tick_of(4000000000u, 0);
  EXPECT(zepto_ingest(producer, &tick) == ZEPTO_E_NOT_FOUND);
  GIVES(ZEPTO_OK, zepto_symbol(producer, str("abi:ONE"), 10 * SECOND, &symbol, &error));
  const zepto_str names[] = { str("AAPL  250221C00250000"), str("abi:ONE"), str("ends ") };
  uint32_t ids[] = { 77, 77, 77 };
  GIVES(ZEPTO_E_INVALID, zepto_symbols(producer, names, 2, SECOND, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_symbols(producer, names, 3, 10 * SECOND, ids, &error));
  EXPECT(ids[0] == 77 && ids[1] == 77);
  GIVES(ZEPTO_OK, zepto_symbols(producer, names, 2, 10 * SECOND, ids, &error));
  EXPECT(ids[0] != symbol && ids[1] == symbol && ids[2] == 77);
  GIVES(ZEPTO_OK, zepto_symbols(producer, NULL, 0, SECOND, NULL, &error));
  tick = tick_of(symbol, 0);
  tick.kind = 255;
  EXPECT(zepto_ingest(producer, &tick) == ZEPTO_E_INVALID);
  EXPECT(zepto_last_ticket(producer) == 0 && zepto_ingest(producer, NULL) == ZEPTO_E_INVALID);
  /* The same moment in microseconds and in nanoseconds. */
  tick = tick_of(symbol, 1);
  tick.event_time_ns /= 1000;
  EXPECT(zepto_ingest(producer, &tick) == ZEPTO_E_INVALID);
  EXPECT(zepto_ingest_wait(producer, &tick, SECOND) == ZEPTO_E_INVALID);
  EXPECT(zepto_ingest_batch(producer, &tick, 1, &taken) == ZEPTO_E_INVALID && taken == 0);

  for (uint64_t i = 0; i < COUNT; i += BATCH) {
    uint64_t n = COUNT - i < BATCH ? COUNT - i : BATCH;
    for (uint64_t k = 0; k < n; k++) batch[k] = tick_of(symbol, i + k);
    for (size_t done = 0; done < n; done += taken) {
      zepto_status status = zepto_ingest_batch(producer, batch + done, n - done, &taken);
      EXPECT(status == ZEPTO_OK || status == ZEPTO_E_BUSY);
      if (status == ZEPTO_E_BUSY) zepto_poll(producer);
    }
  }
  EXPECT(zepto_last_ticket(producer) == COUNT);
  EXPECT(zepto_flush(producer, 10 * SECOND, &account) == ZEPTO_OK);
  EXPECT(account.accepted == COUNT && account.acknowledged == COUNT && account.refused == 0);
  EXPECT(account.struct_size == sizeof account);
  EXPECT(zepto_outcome(producer, 1, &reason) == ZEPTO_OK && reason == 0);
  EXPECT(zepto_outcome(producer, COUNT, NULL) == ZEPTO_OK);
  EXPECT(zepto_outcome(producer, COUNT + 1, NULL) == ZEPTO_E_NOT_FOUND);
  EXPECT(zepto_refusal_text(9).len > 0 && zepto_refusal_text(99999).len > 0);
  /* A symbol id that one producer requested is valid for all producers. */
  {
    zepto_producer *before = producer_of(0);
    uint32_t fresh = 0;
    GIVES(ZEPTO_OK, zepto_symbol(producer, str("abi:FRESH"), 10 * SECOND, &fresh, &error));
    tick = tick_of(fresh, 0);
    EXPECT(zepto_ingest(before, &tick) == ZEPTO_OK);
    EXPECT(zepto_flush(before, SECOND, NULL) == ZEPTO_OK);
    EXPECT(zepto_producer_free(before) == ZEPTO_OK);
  }

  GIVES(ZEPTO_OK, zepto_count(client, &query, &count, &error));
  EXPECT(count == COUNT / 2);
  {
    zepto_gaps gaps = { .struct_size = sizeof gaps };
    GIVES(ZEPTO_E_INVALID, zepto_gaps_get(client, &query, NULL, &error));
    GIVES(ZEPTO_OK, zepto_gaps_get(client, &query, &gaps, &error));
    EXPECT(gaps.returning_partitions == 0 && gaps.lost_at_ns == 0 && gaps.generation > 0);
  }
  query.kinds[0] = 1u << ZEPTO_KIND_TRADE | 1u << ZEPTO_KIND_BID;
  GIVES(ZEPTO_OK, zepto_aggregate_get(client, &query, &all, &error));
  EXPECT(all.count == COUNT && all.has_vwap && all.open == 0 && all.close == (COUNT - 1) * 1000);
  EXPECT(all.vwap == (COUNT - 1) * 500 && all.size_low == COUNT * SECOND && all.size_high == 0);
  GIVES(ZEPTO_OK, zepto_last_unconfirmed(client, &query, &last, &error));
  GIVES(ZEPTO_OK, zepto_last(client, &query, &last, &error));
  EXPECT(last.user[0] == COUNT - 1 && last.user[1] == ~(uint64_t)(COUNT - 1));
  do {
    GIVES(ZEPTO_OK, zepto_range(client, &query, page, &next, &error));
    for (size_t i = 0; i < zepto_ticks_count(next); i++) {
      zepto_tick want = tick_of(symbol, seen++), got = zepto_ticks_data(next)[i];
      want.sequence = got.sequence;
      EXPECT(memcmp(&want, &got, sizeof got) == 0);
    }
    zepto_ticks_free(page);
    page = next;
  } while (zepto_ticks_more(page));
  EXPECT(seen == COUNT);
  GIVES(ZEPTO_E_NOT_FOUND, zepto_range(client, &query, page, &next, &error));
  check_arrow(page, symbol);
  check_arrow_additions(page, "abi:ONE");
  zepto_ticks_free(page);
  GIVES(ZEPTO_OK, zepto_ohlcv(client, &query, 1000, &bars, &error));
  EXPECT(zepto_bars_count(bars) == 10 && zepto_bars_next_ns(bars) == 0);
  GIVES(ZEPTO_E_INVALID, zepto_ohlcv(client, &query, 0, &(zepto_bars *){ 0 }, &error));
  EXPECT(zepto_bars_at(bars, 10, &all) == ZEPTO_E_NOT_FOUND);
  EXPECT(zepto_bars_at(bars, 9, &all) == ZEPTO_OK && all.count == 1000);
  all.struct_size = 4;
  EXPECT(zepto_bars_at(bars, 9, &all) == ZEPTO_E_INVALID);
  zepto_bars_free(bars);
  // The ticks come just after midnight in UTC, which is 19:00 in Chicago.
  GIVES(ZEPTO_OK, zepto_ohlcv_calendar(client, &query, str("1d"), str("America/Chicago"),
                                       17 * 3600 * SECOND, &bars, &error));
  all.struct_size = sizeof all;
  EXPECT(zepto_bars_count(bars) == 1 && zepto_bars_at(bars, 0, &all) == ZEPTO_OK);
  EXPECT(all.count == COUNT && all.start_ns == (1723075200 - 2 * 3600) * SECOND);
  zepto_bars_free(bars);
  GIVES(ZEPTO_OK, zepto_ohlcv_calendar(client, &query, str("1w"), str(""), 0, &bars, &error));
  EXPECT(zepto_bars_at(bars, 0, &all) == ZEPTO_OK && all.start_ns == 1722816000 * SECOND);
  zepto_bars_free(bars);
  GIVES(ZEPTO_E_INVALID, zepto_ohlcv_calendar(client, &query, str("2d"), str(""), 0, &bars, &error));
  GIVES(ZEPTO_E_INVALID,
        zepto_ohlcv_calendar(client, &query, str("1d"), str("Mars"), 0, &bars, &error));
  GIVES(ZEPTO_E_INVALID,
        zepto_ohlcv_calendar(client, &query, str("1s"), str(""), SECOND, &bars, &error));
  EXPECT(bars == NULL);
  query.from_ns = 1723075200 * SECOND / 1000;
  GIVES(ZEPTO_E_INVALID, zepto_count(client, &query, &count, &error));
  query.from_ns = 0;
  query.reserved = 1;
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_count(client, &query, &count, &error));
  query.reserved = 0;
  query.limit = 4;
  GIVES(ZEPTO_OK, zepto_ohlcv(client, &query, 1000, &bars, &error));
  EXPECT(zepto_bars_count(bars) == 4 && zepto_bars_next_ns(bars) == 1723075200 * SECOND + 4000);
  zepto_bars_free(bars);
  {
    struct {
      zepto_route known;
      uint64_t future;
    } later = { { .struct_size = sizeof later }, ~0ull };
    zepto_members *members = NULL;
    GIVES(ZEPTO_OK, zepto_members_get(client, &members, &error));
    EXPECT(zepto_members_route(members, 0, symbol, &later.known) == ZEPTO_OK);
    EXPECT(later.known.struct_size == sizeof later.known && later.future == 0);
    zepto_members_free(members);
  }
  query.symbol = str("abi:NONE");
  GIVES(ZEPTO_E_NOT_FOUND, zepto_last(client, &query, &last, &error));
  GIVES(ZEPTO_OK, zepto_status_json(client, str(""), 5 * SECOND, &text, &error));
  EXPECT(zepto_text_str(text).len > 100 && zepto_text_str(text).ptr[0] == '{');
  zepto_text_free(text);
  {
    uint32_t kind = ZEPTO_PROBLEM_OFFLINE;
    GIVES(ZEPTO_OK, zepto_diagnose(client, str(""), 0, &kind, &text, &error));
    EXPECT(kind == ZEPTO_PROBLEM_NONE && zepto_text_str(text).len == 0);
    zepto_text_free(text);
    GIVES(ZEPTO_E_INVALID, zepto_diagnose(client, str(""), 5 * SECOND, NULL, &text, &error));
    GIVES(ZEPTO_E_IO, zepto_diagnose(client, str("no port"), 5 * SECOND, &kind, &text, &error));
  }
  GIVES(ZEPTO_OK, zepto_balancing_pause(client, 1, 5 * SECOND, &error));
  GIVES(ZEPTO_OK, zepto_balancing_limit(client, 1 << 20, 5 * SECOND, &error));
  GIVES(ZEPTO_OK, zepto_jobs_json(client, 0, 5 * SECOND, &text, &error));
  EXPECT(contains(zepto_text_str(text), "\"paused\":true,\"limit_bytes_per_s\":1048576"));
  zepto_text_free(text);
  GIVES(ZEPTO_OK, zepto_balancing_pause(client, 0, 5 * SECOND, &error));
  GIVES(ZEPTO_OK, zepto_plan_json(client, str(""), 5 * SECOND, &text, &error));
  GIVES(ZEPTO_E_INVALID, zepto_plan_apply(client, str("{}"), 5 * SECOND, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_plan_apply(client, zepto_text_str(text), 5 * SECOND, NULL, &error));
  zepto_text_free(text);
  GIVES(ZEPTO_E_INVALID, zepto_job_cancel(client, 1, 5 * SECOND, &error));
  GIVES(ZEPTO_E_INVALID, zepto_job_undo(client, 1, 5 * SECOND, NULL, &error));
  GIVES(ZEPTO_E_INVALID, zepto_snapshot_cancel(client, 5 * SECOND, &error));
  GIVES(ZEPTO_E_INVALID, zepto_snapshot_create(client, str("a/b"), str(""), SECOND, 5 * SECOND, NULL,
                                               &error));
  GIVES(ZEPTO_OK, zepto_snapshot_create(client, str("c"), str(""), 30 * SECOND, 5 * SECOND, NULL,
                                        &error));
  GIVES(ZEPTO_OK, zepto_snapshots_json(client, 5 * SECOND, &text, &error));
  EXPECT(contains(zepto_text_str(text), "\"asked_by\":\"libzepto\""));
  zepto_text_free(text);

  EXPECT(zepto_producer_close(producer) == ZEPTO_OK);
  tick = tick_of(symbol, 0);
  EXPECT(zepto_ingest(producer, &tick) == ZEPTO_E_BAD_STATE);
  EXPECT(zepto_flush(producer, 0, NULL) == ZEPTO_E_BAD_STATE);
  EXPECT(zepto_producer_free(producer) == ZEPTO_OK);
}

/* An id that another client was given works at once.  One that nobody was given does not. */
static void test_ids_of_other_clients(void) {
  zepto_producer *producer = producer_of(ZEPTO_PRODUCER_KEEP_REFUSED), *issuer = NULL;
  zepto_account account = { .struct_size = sizeof account };
  zepto_client *other = NULL;
  zepto_tick tick, back;
  zepto_status status;
  uint32_t symbol = 0;
  GIVES(ZEPTO_OK, zepto_node_client(node, &other, &error));
  GIVES(ZEPTO_OK, zepto_producer_open(other, NULL, &issuer, &error));
  GIVES(ZEPTO_OK, zepto_symbol(issuer, str("abi:WAITED"), 10 * SECOND, &symbol, &error));
  tick = tick_of(symbol, 0);
  EXPECT(zepto_ingest_wait(producer, &tick, 10 * SECOND) == ZEPTO_OK);
  EXPECT(zepto_flush(producer, 10 * SECOND, NULL) == ZEPTO_OK);
  tick.symbol += 1000;
  EXPECT(zepto_ingest_wait(producer, &tick, 10 * SECOND) == ZEPTO_E_NOT_FOUND);

  GIVES(ZEPTO_OK, zepto_symbol(issuer, str("abi:LISTED"), 10 * SECOND, &symbol, &error));
  tick = tick_of(symbol, 0);
  EXPECT(zepto_ingest(producer, &tick) == ZEPTO_OK);
  /* If the node is slow to answer, the tick is taken, and refused later. */
  tick.symbol++;
  do {
    status = zepto_flush(producer, 10 * SECOND, &account);
    EXPECT(status == (account.newly_refused ? ZEPTO_E_REFUSED : ZEPTO_OK) && account.refused < 100);
  } while ((status = zepto_ingest(producer, &tick)) == ZEPTO_OK);
  EXPECT(status == ZEPTO_E_NOT_FOUND && account.acknowledged == 2);
  EXPECT(zepto_refused_next(issuer, &back, NULL) == ZEPTO_E_UNSUPPORTED);
  EXPECT(zepto_refused_next(producer, NULL, NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_producer_free(producer) == ZEPTO_OK && zepto_producer_free(issuer) == ZEPTO_OK);
  EXPECT(zepto_client_free(other) == ZEPTO_OK);
}

static void test_prices_and_texts(void) {
  char text[ZEPTO_PRICE_TEXT_BYTES];
  int64_t price = 0;
  EXPECT(zepto_price_parse(str("-6800.25"), &price) == ZEPTO_OK && price == -6800250000000);
  EXPECT(zepto_price_text(price, text, sizeof text) == 8 && strcmp(text, "-6800.25") == 0);
  EXPECT(zepto_price_text(price, text, 8) == 0 && zepto_price_text(price, NULL, 99) == 0);
  EXPECT(zepto_price_text(INT64_MIN, text, sizeof text) == sizeof text - 1);
  EXPECT(zepto_price_parse(str(text), &price) == ZEPTO_OK && price == INT64_MIN);
  EXPECT(zepto_price_parse(str("1.0000000001"), &price) == ZEPTO_E_INVALID);
  EXPECT(zepto_price_parse(str(""), &price) == ZEPTO_E_INVALID);
  EXPECT(zepto_price_parse(str("1"), NULL) == ZEPTO_E_INVALID);
  EXPECT(zepto_price_parse(str("1e10"), &price) == ZEPTO_E_TOO_BIG);
  EXPECT(zepto_price_of_double(987654321.123, &price) == ZEPTO_OK && price == 987654321123000000);
  EXPECT(zepto_price_of_double(0.1 + 0.2, &price) == ZEPTO_OK && price == 300000000);
  EXPECT(zepto_price_of_double(1e-300, &price) == ZEPTO_OK && price == 0);
  EXPECT(zepto_price_of_double(1e300, &price) == ZEPTO_E_TOO_BIG);
  EXPECT(zepto_price_of_double(strtod("nan", NULL), &price) == ZEPTO_E_INVALID);
  EXPECT(contains(zepto_status_text(ZEPTO_E_BAD_STATE), "another thread"));
  EXPECT(contains(zepto_status_text(-999), "unknown"));
}

static void test_members_and_routes(void) {
  zepto_members *members = NULL;
  zepto_member member = { .struct_size = sizeof member };
  zepto_route route = { .struct_size = sizeof route };
  GIVES(ZEPTO_OK, zepto_members_get(client, &members, &error));
  EXPECT(zepto_members_count(members) == 1 && zepto_members_index(members) > 0);
  EXPECT(zepto_members_at(members, 0, &member) == ZEPTO_OK);
  EXPECT(member.name.len == 3 && memcmp(member.name.ptr, "abi", 3) == 0);
  EXPECT(member.state == ZEPTO_MEMBER_ACTIVE && member.partitions > 0);
  EXPECT(zepto_members_at(members, 1, &member) == ZEPTO_E_NOT_FOUND);
  EXPECT(zepto_members_route(members, 0, 0, &route) == ZEPTO_OK);
  EXPECT(route.node == member.node && route.online && route.epoch > 0);
  zepto_members_free(members);
  GIVES(ZEPTO_E_TIMEOUT,
        zepto_members_wait(client, UINT64_MAX, SECOND / 10, &members, &error));
}

/* One thread owns a producer; calls of other threads fail until it detaches the producer. */

static zepto_producer *shared;
static zepto_tick shared_tick;

static void *ingest_shared(void *unused) {
  (void)unused;
  return (void *)(intptr_t)zepto_ingest(shared, &shared_tick);
}

static zepto_status from_another_thread(void) {
  pthread_t thread;
  void *status;
  EXPECT(pthread_create(&thread, NULL, ingest_shared, NULL) == 0);
  EXPECT(pthread_join(thread, &status) == 0);
  return (zepto_status)(intptr_t)status;
}

static void test_producer_ownership(void) {
  uint32_t symbol = 0;
  shared = producer_of(0);
  GIVES(ZEPTO_OK, zepto_symbol(shared, str("abi:ONE"), 10 * SECOND, &symbol, &error));
  shared_tick = tick_of(symbol, 0);
  EXPECT(zepto_ingest(shared, &shared_tick) == ZEPTO_OK);
  EXPECT(from_another_thread() == ZEPTO_E_BAD_STATE);
  EXPECT(zepto_producer_detach(shared) == ZEPTO_OK);
  EXPECT(from_another_thread() == ZEPTO_OK);
  EXPECT(zepto_ingest(shared, &shared_tick) == ZEPTO_E_BAD_STATE);
  EXPECT(zepto_flush(shared, SECOND, NULL) == ZEPTO_E_BAD_STATE);
  EXPECT(zepto_producer_free(shared) == ZEPTO_OK);
}

/* Functions that block are refused in callbacks. */

static struct {
  pthread_mutex_t lock;
  int calls, drops;
  zepto_watch *watch;
  zepto_status frees[3];
} watched = { .lock = PTHREAD_MUTEX_INITIALIZER };

static void changed(void *user, uint64_t index);
static void changed(void *user, uint64_t index) {
  zepto_query query = { .struct_size = sizeof query, .symbol = str("abi:ONE") };
  zepto_members *members = NULL;
  uint64_t count;
  EXPECT(user == &watched && index > 0);
  GIVES(ZEPTO_OK, zepto_members_get(client, &members, &error));
  zepto_members_free(members);
  GIVES(ZEPTO_E_REENTRANT, zepto_count(client, &query, &count, &error));
  GIVES(ZEPTO_E_REENTRANT, zepto_node_stop(node, &error));
  GIVES(ZEPTO_E_REENTRANT, zepto_node_client(node, &(zepto_client *){ 0 }, &error));
  GIVES(ZEPTO_E_REENTRANT, zepto_producer_open(client, NULL, &(zepto_producer *){ 0 }, &error));
  GIVES(ZEPTO_E_REENTRANT,
        zepto_watch_open(client, changed, &watched, NULL, &(zepto_watch *){ 0 }, &error));
  GIVES(ZEPTO_E_REENTRANT, zepto_members_wait(client, 0, 0, &members, &error));
  GIVES(ZEPTO_E_REENTRANT, zepto_status_json(client, str(""), 0, &(zepto_text *){ 0 }, &error));
  pthread_mutex_lock(&watched.lock);
  watched.frees[0] = zepto_client_free(client);
  watched.frees[1] = watched.watch ? zepto_watch_free(watched.watch) : ZEPTO_E_REENTRANT;
  watched.frees[2] = zepto_node_free(node);
  watched.calls++;
  pthread_mutex_unlock(&watched.lock);
}

static void dropped(void *user) {
  EXPECT(user == &watched);
  watched.drops++;
}

static int calls(void) {
  int calls;
  pthread_mutex_lock(&watched.lock);
  calls = watched.calls;
  pthread_mutex_unlock(&watched.lock);
  return calls;
}

static void test_blocking_calls_in_callback(void) {
  zepto_watch *watch = NULL;
  GIVES(ZEPTO_E_INVALID, zepto_watch_open(client, NULL, NULL, dropped, &watch, &error));
  EXPECT(watched.drops == 0);
  GIVES(ZEPTO_OK, zepto_watch_open(client, changed, &watched, dropped, &watch, &error));
  pthread_mutex_lock(&watched.lock);
  watched.watch = watch;
  pthread_mutex_unlock(&watched.lock);
  for (int i = 0; i < 1000 && calls() == 0; i++) usleep(10000);
  EXPECT(calls() > 0);
  for (int i = 0; i < 3; i++) EXPECT(watched.frees[i] == ZEPTO_E_REENTRANT);
  EXPECT(zepto_watch_free(watch) == ZEPTO_OK && watched.drops == 1);
}

/* A subscription delivers each new tick of its symbol once and in order, and no other ticks,
 * always on the same thread. */

static struct {
  pthread_mutex_t lock;
  uint64_t seen;
  pthread_t thread;
  int drops;
} received = { .lock = PTHREAD_MUTEX_INITIALIZER };

static void take(void *user, const zepto_tick *ticks, size_t count) {
  EXPECT(user == &received && count > 0);
  pthread_mutex_lock(&received.lock);
  if (received.seen == 0) received.thread = pthread_self();
  EXPECT(pthread_equal(received.thread, pthread_self()));
  for (size_t i = 0; i < count; i++) EXPECT(ticks[i].user[0] == 1000 + received.seen++);
  pthread_mutex_unlock(&received.lock);
}

static void taker_dropped(void *user) {
  EXPECT(user == &received);
  received.drops++;
}

static uint64_t received_ticks(void) {
  uint64_t seen;
  pthread_mutex_lock(&received.lock);
  seen = received.seen;
  pthread_mutex_unlock(&received.lock);
  return seen;
}

static void test_subscription(void) {
  enum { OLD = 1000, NEW = 50000 };
  zepto_producer *producer = producer_of(0);
  zepto_query query = { .struct_size = sizeof query, .symbol = str("abi:NEW") };
  zepto_subscription *subscription = NULL;
  uint32_t symbol = 0, other = 0;

  GIVES(ZEPTO_OK, zepto_symbol(producer, str("abi:NEW"), 10 * SECOND, &symbol, &error));
  GIVES(ZEPTO_OK, zepto_symbol(producer, str("abi:OTHER"), 10 * SECOND, &other, &error));
  for (uint64_t i = 0; i < OLD + NEW; i++) {
    zepto_tick tick = tick_of(symbol, i), noise = tick_of(other, i);
    if (i == OLD) {
      EXPECT(zepto_flush(producer, 10 * SECOND, NULL) == ZEPTO_OK);
      GIVES(ZEPTO_E_INVALID,
            zepto_subscribe(client, &query, NULL, NULL, taker_dropped, &subscription, &error));
      GIVES(ZEPTO_OK, zepto_subscribe(client, &query, take, &received, taker_dropped, &subscription,
                                      &error));
    }
    /* Event times are out of order. */
    tick.event_time_ns -= i % 7 * SECOND;
    EXPECT(zepto_ingest_wait(producer, &tick, 10 * SECOND) == ZEPTO_OK);
    EXPECT(zepto_ingest_wait(producer, &noise, 10 * SECOND) == ZEPTO_OK);
  }
  EXPECT(zepto_flush(producer, 10 * SECOND, NULL) == ZEPTO_OK);
  for (int i = 0; i < 1000 && received_ticks() < NEW; i++) usleep(10000);
  EXPECT(received_ticks() == NEW && received.drops == 0);
  EXPECT(zepto_subscription_free(subscription) == ZEPTO_OK && received.drops == 1);
  EXPECT(zepto_subscription_free(NULL) == ZEPTO_OK);
  EXPECT(zepto_producer_free(producer) == ZEPTO_OK);
}

/* Sends ticks `from` to `to` of the symbols many:A and many:B. */
static void send_many(uint32_t ids[2], uint64_t from, uint64_t to) {
  const zepto_str names[] = { str("many:A"), str("many:B") };
  zepto_producer *producer = producer_of(0);
  GIVES(ZEPTO_OK, zepto_symbols(producer, names, 2, 10 * SECOND, ids, &error));
  for (uint64_t i = 2 * from; i < 2 * to; i++) {
    const zepto_tick tick = tick_of(ids[i % 2], i / 2);
    EXPECT(zepto_ingest_wait(producer, &tick, 10 * SECOND) == ZEPTO_OK);
  }
  EXPECT(zepto_flush(producer, 10 * SECOND, NULL) == ZEPTO_OK);
  EXPECT(zepto_producer_free(producer) == ZEPTO_OK);
}

static void test_symbols_and_last_ticks(void) {
  const zepto_str asked[] = { str("many:B"), str("many:typo") };
  zepto_selection selection = { .struct_size = sizeof selection, .prefix = str("many:") };
  zepto_names *names = NULL;
  zepto_ticks *last = NULL;
  uint32_t ids[2], found[2], id = 0;
  send_many(ids, 0, 100);
  GIVES(ZEPTO_OK, zepto_symbols_find(client, asked, 2, 0, found, &error));
  EXPECT(found[0] == ids[1] && found[1] == 0);
  GIVES(ZEPTO_E_INVALID, zepto_symbols_find(client, asked, 2, 0, NULL, &error));
  GIVES(ZEPTO_OK, zepto_symbols_list(client, selection.prefix, 0, &names, &error));
  EXPECT(zepto_names_count(names) == 2 && contains(zepto_names_at(names, 1, &id), "many:B"));
  EXPECT(id == ids[1] && zepto_names_at(names, 2, &id).len == 0 && id == 0);
  zepto_names_free(names);
  GIVES(ZEPTO_E_INVALID, zepto_symbols_names(client, NULL, 2, 0, &names, &error));
  GIVES(ZEPTO_OK, zepto_symbols_names(client, found, 2, 0, &names, &error));
  EXPECT(contains(zepto_names_at(names, 0, NULL), "many:B"));
  EXPECT(zepto_names_count(names) == 2 && zepto_names_at(names, 1, NULL).len == 0);
  zepto_names_free(names);

  GIVES(ZEPTO_OK, zepto_last_ticks(client, &selection, &last, &error));
  EXPECT(zepto_ticks_count(last) == 2 && contains(zepto_ticks_name(last, 1), "many:B"));
  EXPECT(zepto_ticks_data(last)[1].symbol == ids[1] && zepto_ticks_data(last)[1].user[0] == 98);
  EXPECT(zepto_ticks_name(last, 2).len == 0);
  zepto_ticks_free(last);
  selection.symbols = asked;
  selection.symbols_len = 2;
  GIVES(ZEPTO_E_INVALID, zepto_last_ticks(client, &selection, &last, &error));
  selection.prefix.len = 0;
  GIVES(ZEPTO_E_NOT_FOUND, zepto_last_ticks(client, &selection, &last, &error));
  selection.symbols_len = 0;
  GIVES(ZEPTO_E_INVALID, zepto_last_ticks(client, &selection, &last, &error));
  selection.flags = 1u << 31;
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_last_ticks(client, &selection, &last, &error));
}

/* A table is found by its number as text, and an unknown name writes nothing. */
static void test_tables(void) {
  uint16_t table = 0;
  GIVES(ZEPTO_OK, zepto_table_find(client, str("7"), 0, &table, &error));
  GIVES(ZEPTO_E_INVALID, zepto_table_find(client, str("unknown"), 0, &table, &error));
  GIVES(ZEPTO_E_INVALID, zepto_table_find(client, str("256"), 0, &table, &error));
  GIVES(ZEPTO_E_INVALID, zepto_table_find(client, str("7"), 0, NULL, &error));
  EXPECT(table == 7);
}

/* The client of many symbols reads its cut, also after the client that it came from is freed. */
static void test_many_symbols(void) {
  const zepto_str both[] = { str("cut:A"), str("cut:B") };
  const zepto_selection selection = { .struct_size = sizeof selection, .prefix = str("cut:") };
  zepto_market_options options = { .struct_size = sizeof options, .length = str("1mo") };
  zepto_query query = { .struct_size = sizeof query };
  zepto_aggregate bar = { .struct_size = sizeof bar };
  zepto_producer *producer = producer_of(0);
  zepto_client *first = NULL, *at_cut = NULL;
  zepto_names *names = NULL;
  zepto_bars *bars = NULL;
  uint32_t ids[2], id = 0;
  GIVES(ZEPTO_OK, zepto_symbols(producer, both, 2, 10 * SECOND, ids, &error));
  for (uint64_t i = 0; i < 4; i++) {
    const zepto_tick tick = tick_of(ids[i % 2], 2 * i);
    if (i == 3) {
      GIVES(ZEPTO_E_INVALID, zepto_many_symbols(client, &selection, NULL, &names, &error));
      GIVES(ZEPTO_OK, zepto_many_symbols(client, &selection, &first, &names, &error));
      zepto_names_free(names);
      GIVES(ZEPTO_OK, zepto_many_symbols(first, &selection, &at_cut, &names, &error));
      EXPECT(zepto_client_free(first) == ZEPTO_OK);
    }
    EXPECT(zepto_ingest_wait(producer, &tick, 10 * SECOND) == ZEPTO_OK);
    EXPECT(zepto_flush(producer, 10 * SECOND, NULL) == ZEPTO_OK);
  }
  EXPECT(zepto_producer_free(producer) == ZEPTO_OK && zepto_names_count(names) == 2);
  for (size_t i = 0; i < 2; i++) {
    query.symbol = zepto_names_at(names, i, &id);
    GIVES(ZEPTO_OK, zepto_ohlcv_with(at_cut, &query, &options, &bars, &error));
    EXPECT(id == ids[i] && zepto_bars_at(bars, 0, &bar) == ZEPTO_OK && bar.count == 2 - i);
    zepto_bars_free(bars);
  }
  options.session = str("09:30-16:00");
  GIVES(ZEPTO_OK, zepto_ohlcv_with(at_cut, &query, &options, &bars, &error));
  EXPECT(zepto_bars_count(bars) == 0);
  zepto_bars_free(bars);
  options.struct_size = offsetof(zepto_market_options, session);
  GIVES(ZEPTO_OK, zepto_ohlcv_with(at_cut, &query, &options, &bars, &error));
  EXPECT(zepto_bars_count(bars) == 1);
  zepto_bars_free(bars);
  query.symbol = str("many:A");
  GIVES(ZEPTO_E_INVALID, zepto_ohlcv_with(at_cut, &query, &options, &bars, &error));
  zepto_names_free(names);
  EXPECT(zepto_client_free(at_cut) == ZEPTO_OK);
}

/* A stream has the selected rows and columns, and outlives its client. */
static void test_scan(void) {
  zepto_selection selection = { .struct_size = sizeof selection,
                                .prefix = str("many:"),
                                .from_ns = 1723075200 * SECOND + 10,
                                .to_ns = 1723075200 * SECOND + 20,
                                .kinds = { 1u << ZEPTO_KIND_BID },
                                .columns = ZEPTO_COLUMN_TIME };
  struct ArrowArrayStream stream;
  struct ArrowSchema schema;
  struct ArrowArray batch;
  zepto_client *other = NULL;
  int64_t rows = 0;
  GIVES(ZEPTO_E_INVALID, zepto_scan(client, NULL, &stream, &error));
  EXPECT(stream.release == NULL);
  GIVES(ZEPTO_E_INVALID, zepto_scan(client, &selection, NULL, &error));
  GIVES(ZEPTO_OK, zepto_node_client(node, &other, &error));
  GIVES(ZEPTO_OK, zepto_scan(other, &selection, &stream, &error));
  EXPECT(zepto_client_free(other) == ZEPTO_OK);
  EXPECT(stream.get_schema(&stream, &schema) == 0 && schema.n_children == 3);
  EXPECT(strcmp(schema.children[2]->format, "tsn:UTC") == 0);
  schema.release(&schema);
  for (;;) {
    EXPECT(stream.get_next(&stream, &batch) == 0);
    if (batch.release == NULL) break;
    for (int64_t i = 0; i < batch.length; i++, rows++) {
      const uint64_t ns = ((const uint64_t *)batch.children[2]->buffers[1])[i];
      EXPECT(ns == selection.from_ns + 1 + 2 * (uint64_t)(rows % 5));
    }
    batch.release(&batch);
  }
  EXPECT(rows == 10);
  stream.release(&stream);
  EXPECT(stream.release == NULL);
}

static struct {
  zepto_subscription *_Atomic subscription;
  atomic_int ticks, ends;
} events;

/* It may block, but not free its subscription. */
static void take_event(void *user, const zepto_event *event) {
  zepto_names *names = NULL;
  EXPECT(user == &events && events.ends == 0);
  events.ends += event->kind == ZEPTO_EVENT_ENDED;
  if (event->kind != ZEPTO_EVENT_TICKS) return;
  GIVES(ZEPTO_OK, zepto_symbols_names(client, &event->ticks->symbol, 1, 0, &names, &error));
  zepto_names_free(names);
  EXPECT(zepto_subscription_free(events.subscription) == ZEPTO_E_REENTRANT);
  events.ticks += (int)event->count;
}

/* The trades of two symbols: the stored ones by waiting, then the new ones by the descriptor. */
static void test_subscriber(void) {
  const zepto_str typo = str("many:typo");
  zepto_selection selection = { .struct_size = sizeof selection,
                                .symbols = &typo,
                                .symbols_len = 1,
                                .kinds = { 1u << ZEPTO_KIND_TRADE } };
  zepto_subscriber_options options = { .struct_size = sizeof options, .limit = 7 };
  zepto_event event = { .struct_size = sizeof event };
  zepto_subscriber *subscriber = NULL;
  zepto_subscription *subscription = NULL;
  uint64_t next[2] = { 50, 50 };
  uint32_t ids[2];
  int is_live = 0;
  GIVES(ZEPTO_E_NOT_FOUND, zepto_subscriber_open(client, &selection, NULL, &subscriber, &error));
  selection.symbols_len = 0;
  selection.prefix = str("many:");
  selection.to_ns = UINT64_MAX;
  GIVES(ZEPTO_E_INVALID, zepto_subscriber_open(client, &selection, NULL, &subscriber, &error));
  selection.to_ns = 0;
  GIVES(ZEPTO_OK, zepto_subscribe_events(client, &selection, NULL, take_event, &events, NULL,
                                         &subscription, &error));
  events.subscription = subscription;
  selection.from_ns = 1723075200 * SECOND + 50;
  GIVES(ZEPTO_OK, zepto_subscriber_open(client, &selection, &options, &subscriber, &error));
  EXPECT(zepto_subscriber_next(subscriber, 0, NULL) == ZEPTO_E_INVALID);
  send_many(ids, 0, 0);
  while (next[0] < 200 || next[1] < 200) {
    struct pollfd watched = { zepto_subscriber_descriptor(subscriber), POLLIN, 0 };
    const zepto_status status =
        zepto_subscriber_next(subscriber, is_live ? 0 : 10 * SECOND, &event);
    if (status != ZEPTO_OK) {
      EXPECT(status == ZEPTO_E_TIMEOUT && is_live && poll(&watched, 1, 10000) == 1);
    } else if (event.kind == ZEPTO_EVENT_CAUGHT_UP) {
      EXPECT(!is_live++ && next[0] == 100 && next[1] == 100);
      send_many(ids, 100, 200);
    } else {
      EXPECT(event.kind == ZEPTO_EVENT_TICKS && event.count > 0 && event.count <= 7);
      for (size_t i = 0; i < event.count; i++) {
        uint64_t *expected = &next[event.ticks[i].symbol == ids[1]];
        EXPECT(event.ticks[i].user[0] == *expected);
        *expected += 2;
      }
    }
  }
  EXPECT(zepto_subscriber_wake(subscriber) == ZEPTO_OK);
  EXPECT(zepto_subscriber_next(subscriber, UINT64_MAX, &event) == ZEPTO_E_TIMEOUT);
  EXPECT(zepto_subscriber_free(subscriber) == ZEPTO_OK && zepto_subscriber_free(NULL) == ZEPTO_OK);
  EXPECT(zepto_subscriber_next(NULL, 0, &event) == ZEPTO_E_INVALID);
  EXPECT(zepto_subscriber_descriptor(NULL) == ZEPTO_E_INVALID);
  for (int i = 0; i < 1000 && events.ticks < 100; i++) usleep(10000);
  EXPECT(zepto_subscription_free(subscription) == ZEPTO_OK);
  EXPECT(events.ticks == 100 && events.ends == 1);
}

static void ignore_change(void *user, uint64_t index) {
  (void)user;
  (void)index;
}

static void test_forked_child(void) {
  zepto_producer *producer = producer_of(0);
  zepto_watch *watch = NULL;
  const zepto_selection all = { .struct_size = sizeof all, .flags = ZEPTO_SELECT_ALL_SYMBOLS };
  zepto_event event = { .struct_size = sizeof event };
  zepto_subscriber *subscriber = NULL;
  struct ArrowArrayStream stream;
  int status;
  GIVES(ZEPTO_OK, zepto_scan(client, &all, &stream, &error));
  GIVES(ZEPTO_OK, zepto_subscriber_open(client, &all, NULL, &subscriber, &error));
  GIVES(ZEPTO_OK, zepto_watch_open(client, ignore_change, NULL, NULL, &watch, &error));
  pid_t child = fork();
  EXPECT(child >= 0);
  if (child == 0) {
    zepto_query query = { .struct_size = sizeof query, .symbol = str("abi:ONE") };
    uint64_t count;
    zepto_tick tick = tick_of(0, 0);
    if (zepto_count(client, &query, &count, NULL) != ZEPTO_E_BAD_STATE) _exit(2);
    if (zepto_ingest(producer, &tick) != ZEPTO_E_BAD_STATE) _exit(3);
    if (zepto_node_stop(node, NULL) != ZEPTO_E_BAD_STATE) _exit(4);
    if (zepto_producer_free(producer) != ZEPTO_OK) _exit(5);
    if (zepto_client_free(client) != ZEPTO_OK) _exit(5);
    if (zepto_node_free(node) != ZEPTO_OK) _exit(6);
    if (zepto_watch_free(watch) != ZEPTO_OK) _exit(7);
    if (zepto_subscriber_next(subscriber, SECOND, &event) != ZEPTO_E_BAD_STATE) _exit(8);
    if (zepto_subscriber_free(subscriber) != ZEPTO_OK) _exit(8);
    if (stream.get_next(&stream, &(struct ArrowArray){ 0 }) == 0) _exit(9);
    if (!strstr(stream.get_last_error(&stream), "forked")) _exit(9);
    stream.release(&stream);
    _exit(0);
  }
  EXPECT(waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == 0);
  stream.release(&stream);
  EXPECT(zepto_subscriber_free(subscriber) == ZEPTO_OK);
  EXPECT(zepto_watch_free(watch) == ZEPTO_OK);
  EXPECT(zepto_producer_free(producer) == ZEPTO_OK);
}

static void handler(int signal) { (void)signal; }

static void check_signal_handlers(const struct sigaction *before) {
  for (int signal = 1; signal < 32; signal++) {
    struct sigaction now;
    if (sigaction(signal, NULL, &now) != 0) continue;
    EXPECT(now.sa_handler == before[signal].sa_handler);
  }
}

static long resident_kib(void) {
  char line[256];
  long kib = -1;
  FILE *status = fopen("/proc/self/status", "r");
  EXPECT(status != NULL);
  while (fgets(line, sizeof line, status))
    if (sscanf(line, "VmRSS: %ld", &kib) == 1) break;
  fclose(status);
  return kib;
}

static void cycles(long count) {
  long after_half = 0;
  uint32_t symbol = 0;
  for (long i = 0; i < count; i++) {
    /* Small lanes, because some are still open when the memory is measured. */
    zepto_producer_options small = { .struct_size = sizeof small, .window = 64 };
    zepto_producer *producer = NULL;
    zepto_members *members = NULL;
    zepto_error *error = NULL;
    EXPECT(zepto_producer_open(client, &small, &producer, &error) == ZEPTO_OK);
    EXPECT(zepto_members_get(client, &members, &error) == ZEPTO_OK);
    zepto_members_free(members);
    if (i % 10 == 0) {
      zepto_watch *watch = NULL;
      zepto_tick tick;
      EXPECT(zepto_symbol(producer, str("abi:ONE"), 10 * SECOND, &symbol, &error) == ZEPTO_OK);
      tick = tick_of(symbol, 0);
      EXPECT(zepto_ingest_wait(producer, &tick, 10 * SECOND) == ZEPTO_OK);
      EXPECT(zepto_flush(producer, 10 * SECOND, NULL) == ZEPTO_OK);
      EXPECT(zepto_watch_open(client, ignore_change, NULL, NULL, &watch, &error) == ZEPTO_OK);
      EXPECT(zepto_watch_free(watch) == ZEPTO_OK);
    }
    EXPECT(zepto_producer_free(producer) == ZEPTO_OK);
    if (i % 10 == 0) {
      zepto_str seed;
      zepto_client_options options = options_of(&seed);
      zepto_client *other = NULL;
      EXPECT(zepto_client_open(&options, &other, &error) == ZEPTO_OK);
      EXPECT(zepto_client_free(other) == ZEPTO_OK);
    }
    if (i == count / 2) after_half = resident_kib();
  }
  printf("%ld cycles: %ld KiB after half of them, %ld KiB after all\n", count, after_half,
         resident_kib());
  EXPECT(resident_kib() < after_half + 8192);
}

/* The journal of this node is off until it is switched on. */
static void test_journal(void) {
  const zepto_producer_options synced = { .struct_size = sizeof synced,
                                          .durability = ZEPTO_DURABILITY_SYNCED };
  zepto_account account = { .struct_size = sizeof account };
  zepto_tick tick = { .table = 7, .kind = ZEPTO_KIND_TRADE, .price = 5, .size = 7 };
  zepto_producer *producer = NULL;
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_producer_open(client, &synced, &producer, &error));
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_sync(client, 10 * SECOND, &error));
  GIVES(ZEPTO_E_INVALID, zepto_sync(NULL, 10 * SECOND, &error));
  GIVES(ZEPTO_E_INVALID, zepto_journal_on(NULL, 10 * SECOND, &error));
  GIVES(ZEPTO_OK, zepto_journal_on(client, 30 * SECOND, &error));
  GIVES(ZEPTO_OK, zepto_journal_on(client, UINT64_MAX, &error));
  GIVES(ZEPTO_OK, zepto_producer_open(client, &synced, &producer, &error));
  GIVES(ZEPTO_OK, zepto_symbol(producer, str("abi:KEPT"), 10 * SECOND, &tick.symbol, &error));
  for (tick.event_time_ns = 1; tick.event_time_ns <= 10; tick.event_time_ns++)
    EXPECT(zepto_ingest_wait(producer, &tick, 10 * SECOND) == ZEPTO_OK);
  EXPECT(zepto_flush(producer, 30 * SECOND, &account) == ZEPTO_OK && account.acknowledged == 10);
  GIVES(ZEPTO_OK, zepto_sync(client, 30 * SECOND, &error));
  EXPECT(zepto_producer_free(producer) == ZEPTO_OK);
}

/* Deletes the first tick of a symbol in table 7, which a subscriber has. */
static void delete_one_tick(const zepto_str *name) {
  const zepto_selection selection = {
    .struct_size = sizeof selection, .table = 7, .symbols = name, .symbols_len = 1 };
  const zepto_subscriber_options past = { .struct_size = 16, .flags = ZEPTO_SUBSCRIBE_PAST };
  zepto_deletion one = { .struct_size = sizeof one, .table = 7, .symbols = name, .symbols_len = 1 };
  zepto_event event = { .struct_size = sizeof event };
  zepto_subscriber *subscriber;
  zepto_tick first;
  uint64_t ticks = 0;
  GIVES(ZEPTO_OK, zepto_subscriber_open(client, &selection, &past, &subscriber, &error));
  EXPECT(zepto_subscriber_next(subscriber, 30 * SECOND, &event) == ZEPTO_OK && event.count > 0);
  first = event.ticks[0];
  EXPECT(!zepto_event_has_deleted(&event, &first) && !zepto_event_has_deleted(NULL, NULL));
  one.sequence = first.sequence;
  one.kinds[1] = 1;
  GIVES(ZEPTO_OK, zepto_delete(client, &one, &ticks, &error));
  EXPECT(ticks == 0);
  one.kinds[1] = 0;
  GIVES(ZEPTO_OK, zepto_delete(client, &one, &ticks, &error));
  EXPECT(ticks == 1);
  while (zepto_subscriber_next(subscriber, 30 * SECOND, &event) == ZEPTO_OK) {
    if (event.kind == ZEPTO_EVENT_DELETED) break;
  }
  EXPECT(zepto_event_has_deleted(&event, &first));
  first.sequence++;
  EXPECT(!zepto_event_has_deleted(&event, &first));
  EXPECT(zepto_subscriber_free(subscriber) == ZEPTO_OK);
}

/* Deletes the ticks of test_journal. */
static void test_deletion(void) {
  const zepto_str names[] = { str("abi:KEPT"), str("abi:no such name") };
  const zepto_query query = { .struct_size = sizeof query, .table = 7, .symbol = names[0] };
  zepto_deletion some = { .struct_size = sizeof some, .table = 7, .from_ns = 3, .to_ns = 6 };
  zepto_deletion all = { .struct_size = sizeof all, .table = 7, .flags = 2 };
  uint64_t ticks = 0;
  GIVES(ZEPTO_E_INVALID, zepto_delete(client, NULL, &ticks, &error));
  GIVES(ZEPTO_E_INVALID, zepto_delete(client, &some, &ticks, &error));
  GIVES(ZEPTO_E_UNSUPPORTED, zepto_delete(client, &all, &ticks, &error));
  some.symbols_len = 2;
  GIVES(ZEPTO_E_INVALID, zepto_delete(client, &some, &ticks, &error));
  some.symbols = names;
  GIVES(ZEPTO_E_NOT_FOUND, zepto_delete(client, &some, &ticks, &error));
  some.symbols_len = 1;
  some.flags = all.flags = ZEPTO_DELETION_ALL_SYMBOLS;
  GIVES(ZEPTO_E_INVALID, zepto_delete(client, &some, &ticks, &error));
  some.flags = 0;
  GIVES(ZEPTO_OK, zepto_count_to_delete(client, &all, &ticks, &error));
  EXPECT(ticks == 10);
  GIVES(ZEPTO_OK, zepto_delete(client, &some, &ticks, &error));
  EXPECT(ticks == 3);
  GIVES(ZEPTO_OK, zepto_count(client, &query, &ticks, &error));
  EXPECT(ticks == 7);
  delete_one_tick(names);
  GIVES(ZEPTO_OK, zepto_delete(client, &all, NULL, &error));
  GIVES(ZEPTO_OK, zepto_count(client, &query, &ticks, &error));
  EXPECT(ticks == 0);
}

int main(int argc, char **argv) {
  struct sigaction before[32];
  signal(SIGUSR1, handler);
  signal(SIGSEGV, handler);
  for (int i = 1; i < 32; i++) sigaction(i, NULL, &before[i]);
  test_log_callback();
  const int is_cycles = argc == 4 && strcmp(argv[2], "cycles") == 0;
  EXPECT(is_cycles || argc == 3);
  open_node(argv[1], is_cycles ? NULL : argv[2]);
  test_log_callback_removal();
  if (is_cycles) {
    cycles(strtol(argv[3], NULL, 10));
  } else {
    test_plugin_load(argv[2]);
    test_invalid_arguments();
    test_null_handles();
    test_null_reads_and_live_books();
    test_ingest_and_queries();
    test_ids_of_other_clients();
    test_prices_and_texts();
    test_members_and_routes();
    test_producer_ownership();
    test_blocking_calls_in_callback();
    test_subscription();
    test_symbols_and_last_ticks();
    test_many_symbols();
    test_tables();
    test_scan();
    test_subscriber();
    test_forked_child();
    test_polled_node(argv[1]);
    test_journal();
    test_deletion();
  }
  check_signal_handlers(before);
  EXPECT(zepto_client_free(client) == ZEPTO_OK);
  GIVES(ZEPTO_OK, zepto_node_stop(node, &error));
  GIVES(ZEPTO_E_BAD_STATE, zepto_node_stop(node, &error));
  EXPECT(zepto_node_free(node) == ZEPTO_OK);
  printf("all is as the header says\n");
  return 0;
}
