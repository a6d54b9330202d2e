// Tests scans, books, replays, positions and deletions against nodes in this process, and what those nodes log.
//   embedded DIRECTORY GOSSIP_PLUGIN
#include "zepto.hpp"

#include <atomic>
#include <cstdlib>
#include <future>
#include <iostream>
#include <poll.h>

using namespace std::chrono_literals;

#define EXPECT(...)                 \
  ((__VA_ARGS__) ? void() : (std::cerr << __LINE__ << ": " #__VA_ARGS__ "\n", std::_Exit(1)))
#define THROWS(status, ...)         \
  try {                             \
    static_cast<void>(__VA_ARGS__); \
    EXPECT(!"an error");            \
  } catch (const zepto::error &e) { \
    EXPECT(e.code() == status);     \
  }

constexpr uint64_t start = 1'764'599'400'000'000'000;
static const zepto::selection all = zepto::selection::all();
static std::string directory;

static std::string config(const std::string &name, const std::string &more = "") {
  return "node_id = 'e'\nlisten = '127.0.0.1:0'\nmemory = '64MiB'\ndata_dir = '" + directory + "/" +
         name + "'\n[cluster]\npartition_bits = 4\n" + more;
}

static zepto::client allowing_gaps(const zepto::node &node) {
  zepto::client_options options{{std::string(node.address())}};
  options.allow_gaps = true;
  return zepto::client::open(options);
}

static void send(const zepto::client &client, const char *name, uint64_t from_ns, uint64_t count) {
  auto producer = client.producer();
  zepto::tick tick{};
  tick.symbol = producer.symbol(name);
  for (tick.event_time_ns = from_ns; tick.event_time_ns < from_ns + count; tick.event_time_ns++)
    EXPECT(producer.ingest_wait(tick, 60s) == zepto::ok);
  EXPECT(producer.flush(60s));
}

static uint64_t count(const zepto::client &client, const char *name) {
  return client.count({name, 0, 0, 0, {ZEPTO_KIND_OTHER}});
}

static int64_t rows(zepto::scanner &scan) { return std::distance(scan.begin(), scan.end()); }

static int64_t rows(zepto::arrow_stream &stream) {
  int64_t sum = 0;
  for (ArrowArray batch; stream.next(&batch); batch.release(&batch)) sum += batch.length;
  return sum;
}

// The events up to CAUGHT_UP, each from a subscriber of its own: a dot for a tick, or the kind.
static std::string replay(const zepto::client &client, std::string &position) {
  for (std::string told;;) {
    auto subscriber = client.subscriber({{"A"}}, {/*past=*/true}, position);
    // A position that is saved before an event must still have it.
    subscriber = client.subscriber({{"A"}}, {}, subscriber.position());
    const zepto::event event = subscriber.wait(60s).value();
    position = event.position(1);
    if (event.kind == ZEPTO_EVENT_CAUGHT_UP) return told;
    told += event.count ? "." : std::to_string(event.kind);
    if (event.kind == ZEPTO_EVENT_DROPPED) return told;
  }
}

// The second node is polled by this thread, which only waits for it.
static std::string test_quiet_restart() {
  std::atomic<int> warnings{0};
  zepto::log(ZEPTO_LOG_WARN, [&](uint32_t, std::string_view, std::string_view text) {
    std::cerr << std::string(text) + '\n';
    warnings++;
  });
  const std::string toml = config("journal");
  auto node = zepto::node::open(toml);
  std::string position;
  send(node.client(), "A", start, 3);
  EXPECT(replay(node.client(), position) == "...");
  send(node.client(), "A", start + 3, 2);
  node = {};
  node = zepto::node::open_polled(toml);
  const auto client = node.client();
  EXPECT(client.count_to_delete({{"A"}}) == 5);
  client.sync();
  EXPECT(client.delete_ticks({{"A"}, 0, start + 1}) == 1);
  EXPECT(replay(client, position) == "8..");
  THROWS(ZEPTO_E_INVALID, client.subscriber(all, {}, position));
  THROWS(ZEPTO_E_INVALID, client.subscriber({{"A"}}, {}, position + "0"));
  node = {};
  zepto::log_to_nobody();
  EXPECT(warnings == 0);
  return position;
}

static void test_gaps(std::string position) {
  const std::string toml =
      config("gaps", "[journal]\nenabled = false\n[retention]\nticks_per_symbol = 1000");
  auto node = zepto::node::open(toml);
  send(node.client(), "A", start, 2);
  THROWS(ZEPTO_E_INVALID, replay(node.client(), position));
  position.clear();
  EXPECT(replay(node.client(), position) == "..");
  node = {};
  node = zepto::node::open(toml);
  const auto client = allowing_gaps(node);
  send(client, "A", start, 3);
  THROWS(ZEPTO_E_GONE, count(node.client(), "A"));
  EXPECT(count(client, "A") == 3);
  EXPECT(replay(client, position) == "4...");

  send(client, "B", start, 5);
  // The cluster remembers fewer than 130 deletions of this size.
  zepto::deletion many{};
  for (int i = 0; i < 4096; i++) many.symbols.push_back(std::to_string(i));
  client.producer().symbols({many.symbols.begin(), many.symbols.end()});
  for (int i = 0; i < 130; i++) client.delete_ticks(many);
  EXPECT(replay(client, position) == "9");

  zepto::selection complete = all;
  complete.complete = true;
  auto ticks = client.scan_ticks(all);
  auto by_default = client.scan(all), strict = client.scan(complete);
  send(client, "A", start + 3, 200'000);
  EXPECT(replay(client, position) == "3");
  THROWS(ZEPTO_E_GONE, rows(ticks));
  THROWS(ZEPTO_E_GONE, rows(strict));
  int64_t delivered = 0;
  const auto read_all = [&] {
    for (ArrowArray batch; by_default.next(&batch); batch.release(&batch))
      delivered += batch.length;
  };
  THROWS(ZEPTO_E_GONE, read_all());
  EXPECT(delivered == 5 && by_default.missed() == 3 && ticks.missed() == 3);
}

static void test_scans_and_units() {
  auto node = zepto::node::open(config("scans"));
  const auto client = node.client();
  send(client, "A", start, 100'000);
  send(client, "simulated", 5'000'000'000, 10);
  uint64_t next[] = {start, 5'000'000'000};
  auto scan = client.scan_ticks(all);
  for (const zepto::tick &tick : scan) EXPECT(tick.event_time_ns == next[scan.name() != "A"]++);
  EXPECT(next[0] == start + 100'000 && next[1] == 5'000'000'010 && rows(scan) == 0);
  THROWS(ZEPTO_E_INVALID, zepto::scanner().begin());

  for (const uint64_t time : {start / 1'000'000, uint64_t{20251202}}) {
    THROWS(ZEPTO_E_INVALID, client.delete_ticks({{"A"}, time}));
    THROWS(ZEPTO_E_INVALID, client.count_to_delete({{"A"}, 0, time}));
    THROWS(ZEPTO_E_INVALID, client.delete_ticks({{}, time, 0, 0, /*all_symbols=*/true}));
  }
  for (const zepto::status status : {ZEPTO_E_GONE, ZEPTO_E_IO}) {
    zepto::selection hasty = all;
    hasty.timeout = 1s;
    scan = client.scan_ticks(hasty);
    auto stream = client.scan(hasty);
    if (status == ZEPTO_E_GONE) EXPECT(client.delete_ticks({{"simulated"}, 5'000'000'004}) == 6);
    if (status == ZEPTO_E_IO) node.stop();
    for (int again = 0; again < 2; again++) {
      THROWS(status, rows(scan));
      THROWS(status, rows(stream));
    }
  }
}

static void test_books_and_replays() {
  auto node = zepto::node::open(config("books"));
  const auto client = allowing_gaps(node);
  auto producer = client.producer();
  const auto order = [&](uint64_t time, uint8_t mark, uint8_t side, uint64_t id, int64_t price) {
    zepto::tick tick{};
    tick.symbol = producer.symbol("B");
    tick.event_time_ns = start + time;
    tick.price = price;
    tick.size = 5;
    tick.user[1] = zepto::word(mark, side, id);
    EXPECT(producer.ingest_wait(tick, 60s) == zepto::ok && producer.flush(60s));
  };
  order(1, 'A', 'B', 1, 99);
  order(2, 'A', 'B', 2, 99);
  order(3, 'A', 'A', 3, 103);
  order(3'000'000'000, 'M', 'B', 1, 101);
  THROWS(ZEPTO_E_GONE, node.client().book({"B"}));
  const zepto::book book = client.book({"B", 0, start + 4});
  EXPECT(!book.has_beginning && book.bids.size() == 1 && book.asks.at(0).price == 103);
  EXPECT(book.bids[0].price == 99 && book.bids[0].size == 10 && book.bids[0].orders == 2);
  const auto quotes = client.quotes({"B"});
  EXPECT(quotes.size() == 4 && !quotes[1].has_ask && quotes[3].bid == 101);
  EXPECT(quotes[3].has_bid && quotes[3].bid_size == 5 && quotes[3].ask == 103);
  EXPECT(!quotes.has_beginning && client.quotes({"B"}, {0, "1s"}).size() == 4);
  const auto bars = client.bars_with({"B"}, {0, "1s", ZEPTO_PRICE_MID, ZEPTO_FILL_PREVIOUS});
  EXPECT(bars.size() == 4 && bars[2].close == 101 && bars[2].count == 0 && bars[3].close == 102);
  zepto::tick trade{};
  trade.symbol = producer.symbol("B");
  trade.kind = ZEPTO_KIND_TRADE;
  trade.user[1] = zepto::word(ZEPTO_MARK_TRADE_WITH_ID, ZEPTO_SIDE_SELL, 7);
  for (const uint64_t time : {3u, 3u, 4u}) {
    trade.event_time_ns = start + time;
    EXPECT(producer.ingest_wait(trade, 60s) == zepto::ok && producer.flush(60s));
  }
  const auto joined = client.trades_with_quotes({"B"}, {0, {}, {1ns, 3s}});
  EXPECT(joined.trades.size() == 3 && joined.trades[2].user[1] == trade.user[1]);
  EXPECT(!joined.before[1].has_ask && joined.before[2].ask == 103 && !joined.has_beginning);
  EXPECT(joined.after.at(0).at(0).ask == 103 && joined.after.at(1).at(2).bid == 101);
  EXPECT(!client.trades_with_quotes({"B"}, {0, 1ns, {1s}}).after[0][0].has_bid);
  uint32_t flaws = 0;
  EXPECT(!client.trades_with_quotes({"B"}, {0, {}, {}, &flaws}).has_beginning);
  EXPECT(flaws == ZEPTO_FLAW_LACKS_BEGINNING);
  trade.event_time_ns = start + 3'000'000'000;
  trade.size = 1;
  for (const char *conditions : {"@", "@ T", "@F I"}) {
    zepto::set_sale(trade, "7", conditions);
    trade.price += 1;
    EXPECT(producer.ingest_wait(trade, 60s) == zepto::ok && producer.flush(60s));
  }
  THROWS(ZEPTO_E_INVALID, zepto::set_sale(trade, "7", "@FTIX"));
  zepto::set_sale(trade, "7", "2,14");
  EXPECT(std::string(zepto::sale_of(trade).conditions) == "2,14");
  EXPECT(!zepto::sale_of(trade).sets_last);
  zepto::query of_venue{"B"};
  of_venue.venue = "7";
  const zepto_sale odd_lot = zepto::sale_of(client.trades_with_quotes(of_venue).trades.at(2));
  EXPECT(std::string(odd_lot.conditions) + odd_lot.venue == "@F I7");
  EXPECT(odd_lot.has_conditions && odd_lot.adds_volume && !odd_lot.sets_last);
  EXPECT(client.book(of_venue).bids.empty() && client.quotes(of_venue).empty());
  for (const uint32_t rule : {0, ZEPTO_TRADES_EXTENDED_HOURS, ZEPTO_TRADES_ALL}) {
    of_venue.trades = rule;
    const zepto_aggregate bar = client.bars_with(of_venue, {0, "1s"}).at(0);
    EXPECT(bar.size_low == 3 && bar.close == trade.price - 2 + rule);
    EXPECT(client.aggregate(of_venue).high == bar.close);
  }
  of_venue.venue = "NYSE";
  THROWS(ZEPTO_E_INVALID, client.trades_with_quotes(of_venue));
  zepto::query one{"B"};
  one.limit = 1;
  EXPECT(client.trades_with_quotes(one).trades.size() == 2);
  THROWS(ZEPTO_E_INVALID, client.trades_with_quotes({"B"}, {0, {}, {-1s}}));
  const auto last = client.last_n({"B", 0, 0, 0, {ZEPTO_KIND_OTHER}}, 2);
  EXPECT(last.size() == 2 && last[0].price == 103 && last[1].price == 101);
  THROWS(ZEPTO_E_INVALID, client.book({"B", start}));
  THROWS(ZEPTO_E_INVALID, client.bars_with({"B"}, {}));
  THROWS(ZEPTO_E_UNSUPPORTED, client.book({"B"}, {4}));
  THROWS(ZEPTO_E_NOT_FOUND, client.quotes({"unknown"}));

  send(client, "A", start, 50'000);
  uint64_t count = 0, before = 0;
  auto replayed = client.replay(all);
  for (std::optional<zepto::event> event; !event || event->kind == ZEPTO_EVENT_TICKS;) {
    if (!(event = count % 2 ? replayed.poll() : replayed.wait(60s))) continue;
    for (const zepto::tick &tick : *event) {
      EXPECT(std::exchange(before, tick.event_time_ns) <= tick.event_time_ns);
      count++;
    }
  }
  EXPECT(count == 50'010 && replayed.poll().value().kind == ZEPTO_EVENT_ENDED);
  EXPECT(client.replay_from(all, replayed.position()).wait(60s).value().kind == ZEPTO_EVENT_ENDED);
  THROWS(ZEPTO_E_INVALID, client.replay(all, -1));
  auto slow = client.replay({{"B"}, start + 4}, 1e-6);
  EXPECT(slow.wait(60s).value().count == 1 && !slow.poll() && !slow.wait(1ms));
  slow.wake();
  EXPECT(!slow.wait(1h));
}

// The times of the ticks before an event of this kind, as an event loop reads them.
static std::string times(zepto::subscriber source, uint32_t until = ZEPTO_EVENT_CAUGHT_UP) {
  pollfd readable{source.descriptor(), POLLIN, 0};
  for (std::string got;;) {
    EXPECT(poll(&readable, 1, 60'000) == 1);
    while (const auto event = source.poll()) {
      if (event->kind == until) return got;
      EXPECT(event->kind == ZEPTO_EVENT_TICKS);
      for (const zepto::tick &tick : *event) got += std::to_string(tick.event_time_ns - start);
    }
  }
}

static void put(zepto::producer &producer, const char *name, uint64_t time, uint8_t kind,
                int64_t price = 0) {
  zepto::tick tick{};
  tick.symbol = producer.symbol(name);
  tick.event_time_ns = start + time;
  tick.kind = kind;
  tick.price = price;
  tick.size = 5;
  EXPECT(producer.ingest_wait(tick, 60s) == zepto::ok && producer.flush(60s));
}

static void test_positions_of_reads(const zepto::client &client, zepto::producer &producer) {
  for (const uint64_t time : {1u, 2u, 3u, 4u})
    put(producer, time % 2 ? "A" : "B", time, ZEPTO_KIND_TRADE);
  const zepto::selection a{{"A"}};
  const std::string positions[] = {client.scan(a).position(), client.scan_ticks(a).position(),
                                   client.book_with_position({"A"}).position,
                                   client.trades_with_position({"A"}).position};
  zepto::query one{"A"};
  one.limit = 1;
  const auto [page, after_page] = client.trades_with_position(one);
  const std::string within = client.replay(all).wait(60s).value().position(1);
  put(producer, "A", 0, ZEPTO_KIND_TRADE);
  for (const std::string &at : positions) EXPECT(times(client.subscriber(a, {}, at)) == "0");
  EXPECT(page.trades.size() == 1 && times(client.subscriber(a, {}, after_page)) == "30");
  EXPECT(times(client.replay_from(all, within), ZEPTO_EVENT_ENDED) == "234");
  EXPECT(times(client.replay_and_follow(all, {}, within)) == "2340");
  EXPECT(times(client.replay_and_follow(all)) == "01234");
  THROWS(ZEPTO_E_INVALID, client.replay_from(a, within));
  {
    std::promise<size_t> stored;
    size_t count = 0;
    const auto subscription = client.replay_and_follow_events(all, [&](const zepto::event &event) {
      count += event.count;
      if (event.kind == ZEPTO_EVENT_CAUGHT_UP) stored.set_value(count);
    });
    EXPECT(stored.get_future().get() == 5);
  }
  EXPECT(client.delete_ticks({{"B"}}) == 2);
  THROWS(ZEPTO_E_GONE, client.replay_from(all, within));
}

static void test_live_books(const zepto::client &client, zepto::producer &producer) {
  const zepto::selection which{{"L"}};
  const uint32_t id = producer.symbol("L");
  put(producer, "L", 1, ZEPTO_KIND_CLEAR);
  put(producer, "L", 2, ZEPTO_KIND_BID, 99);
  put(producer, "L", 3, ZEPTO_KIND_BID, 98);
  auto books = client.live_books(which, ZEPTO_BOOK_LEVELS);
  zepto_level top[4]{};
  EXPECT(books.book(id).is_complete() && books.book(id).asks(top, 4) == 0 && !books.book(id + 1));
  EXPECT(books.book(id).bids(top, 1) == 1 && top[0].price == 99 && top[1].struct_size == 0);
  THROWS(ZEPTO_E_INVALID, books.book(id).bids(nullptr, 1));
  {
    std::promise<zepto_quote> seen;
    const auto take = [&](const zepto::event &event) {
      for (const zepto::tick &tick : event)
        if (tick.kind == ZEPTO_KIND_ASK) seen.set_value(event.book(tick.symbol).quote());
    };
    const auto subscription = client.live_books_events(which, take, ZEPTO_BOOK_TOP);
    put(producer, "L", 5, ZEPTO_KIND_ASK, 101);
    const zepto_quote quote = seen.get_future().get();
    EXPECT(quote.bid == 98 && quote.ask == 101);
  }
  EXPECT(books.wait(60s).value().book(id).asks(top, 4) == 1 && top[0].price == 101);
  put(producer, "L", 4, ZEPTO_KIND_BID, 100);
  EXPECT(books.wait(60s).value().book(id).state() == ZEPTO_LIVE_REBUILDING);
  const zepto::event rebuilt = books.wait(60s).value();
  EXPECT(rebuilt.kind == ZEPTO_EVENT_REBUILT && rebuilt.symbol == id);
  EXPECT(books.book(id).is_complete() && books.book(id).bids(top, 4) == 3);
  EXPECT(top[0].price == 100 && top[2].price == 98 && top[2].size == 5);
  EXPECT(!client.replay(which).book(id) && !client.subscriber(which).book(id));
  THROWS(ZEPTO_E_INVALID, client.live_books(which, 0, {/*past=*/true}));
  THROWS(ZEPTO_E_UNSUPPORTED, client.live_books(which, 4));
}

static void test_from_stored_to_live() {
  auto node = zepto::node::open(config("live"));
  const auto client = node.client();
  auto producer = client.producer();
  test_positions_of_reads(client, producer);
  test_live_books(client, producer);
}

static void test_ends_of_producers() {
  auto node = zepto::node::open(config("ends"));
  const auto client = node.client();
  const auto taking = [&](const char *name) {
    auto producer = client.producer();
    zepto::tick tick{};
    tick.symbol = producer.symbol(name);
    for (tick.event_time_ns = start; tick.event_time_ns < start + 180; tick.event_time_ns++)
      EXPECT(producer.ingest_wait(tick, 60s) == zepto::ok);
    return producer;
  };
  taking("dropped");
  taking("closed").close();
  EXPECT(count(client, "dropped") == 180 && count(client, "closed") == 180);

  // The successor of a named producer fences it, so its ticks are refused.
  const auto fenced = [&](const char *name) {
    auto producer = client.named_producer(name);
    zepto::tick tick{};
    tick.symbol = producer.symbol(name);
    tick.event_time_ns = start;
    EXPECT(producer.ingest(tick) == zepto::ok && producer.flush(60s));
    auto successor = client.named_producer(name);
    for (int sent = 0; sent < 2; sent++) EXPECT(successor.ingest(tick) == zepto::ok);
    EXPECT(successor.flush(60s) && producer.ingest(tick) == zepto::ok);
    return producer;
  };
  auto flushed = fenced("flushed");
  zepto::account account;
  EXPECT(zepto_flush(flushed.raw(), 60'000'000'000, &account) == ZEPTO_E_REFUSED);
  EXPECT(account.newly_refused == 1 && !flushed.flush(60s));
  flushed.close();
  THROWS(ZEPTO_E_REFUSED, fenced("unflushed").close());

  auto stranded = taking("stranded"), abandoned = taking("abandoned");
  node.stop();
  const auto begun = std::chrono::steady_clock::now();
  abandoned.abandon();
  abandoned = {};
  EXPECT(std::chrono::steady_clock::now() - begun < 10s);
  THROWS(ZEPTO_E_TIMEOUT, stranded.close());
}

// The preset finds this mistake, before any plugin is loaded.
static void test_presets(const std::string &plugin) try {
  zepto::node::open(config("presets", "[[plugins]]\nconfig = 1\nfile = '" + plugin + "'"));
  EXPECT(!"an error");
} catch (const zepto::error &error) {
  EXPECT(error.code() == ZEPTO_E_INVALID);
  EXPECT(std::string(error.what()).find("must be an object") != std::string::npos);
}

int main(int argc, char **argv) {
  EXPECT(argc == 3);
  directory = argv[1];
  test_gaps(test_quiet_restart());
  test_scans_and_units();
  test_books_and_replays();
  test_from_stored_to_live();
  test_ends_of_producers();
  test_presets(argv[2]);
}
