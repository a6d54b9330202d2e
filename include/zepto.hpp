// zepto.hpp: a C++17 layer over zepto.h.  Everything is inline, so it has no ABI of its own.
//
// Functions throw zepto::error on failure; those that are called for every tick return a status.
// Objects can be moved, but not copied.  The comments of zepto.h state which threads may use them.
// An object that is default-constructed or moved from is empty: it converts to false, and its calls
// fail with ZEPTO_E_INVALID.  Destroying an object in a callback that must not block, or a watch or
// a subscription in any callback, terminates the program.
#ifndef ZEPTO_HPP
#define ZEPTO_HPP

#include "zepto.h"

#if !defined(__cpp_exceptions)
#error "zepto.hpp needs exceptions; without them, use zepto.h"
#else

// Results that older programs may ignore are [[nodiscard]] only with ZEPTO_STRICT, so that these
// programs still build with -Werror.
#if defined(ZEPTO_STRICT)
#define ZEPTO_NODISCARD [[nodiscard]]
#else
#define ZEPTO_NODISCARD
#endif

#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace zepto {

using nanoseconds = std::chrono::nanoseconds;
using time_point = std::chrono::time_point<std::chrono::system_clock, nanoseconds>;
using status = zepto_status;
using tick = zepto_tick;

inline constexpr status ok = ZEPTO_OK;
inline constexpr status busy = ZEPTO_E_BUSY;

enum durability : uint32_t {
  replicated = ZEPTO_DURABILITY_REPLICATED,  // once the declared number of copies have the tick
  memory = ZEPTO_DURABILITY_MEMORY,          // once the owner has the tick in memory
  synced = ZEPTO_DURABILITY_SYNCED,          // once it is on the disks of all copies
};

class error : public std::runtime_error {
 public:
  error(zepto_status code, const std::string &text) : std::runtime_error(text), code_(code) {}
  zepto_status code() const noexcept { return code_; }

 private:
  zepto_status code_;
};

namespace detail {

inline zepto_str str(std::string_view text) noexcept { return {text.data(), text.size()}; }

inline std::string_view view(zepto_str text) noexcept {
  return text.len ? std::string_view(text.ptr, text.len) : std::string_view();
}

template <class Texts>
std::vector<zepto_str> strs(const Texts &texts) {
  std::vector<zepto_str> list;
  for (const auto &text : texts) list.push_back(str(text));
  return list;
}

inline uint64_t ns(nanoseconds time) noexcept {
  return time.count() > 0 ? static_cast<uint64_t>(time.count()) : 0;
}

// For fields where 0 selects a default: a negative time becomes the shortest time instead.
inline uint64_t ns_or_default(nanoseconds time) noexcept {
  return time.count() < 0 ? 1 : static_cast<uint64_t>(time.count());
}

// Call it after the C function, not around it: arguments are evaluated in unspecified order.
inline void check(zepto_status code, zepto_error *why) {
  struct owner {
    zepto_error *why;
    ~owner() { zepto_error_free(why); }
  } own{why};
  if (code >= 0) return;
  if (why) throw error(code, std::string(view(zepto_error_message(why))));
  throw error(code, "zepto: " + std::string(view(zepto_status_text(code))));
}

template <auto F>
struct freer {
  template <class T>
  void operator()(T *handle) const noexcept {
    if constexpr (std::is_void_v<decltype(F(handle))>) {
      F(handle);
    } else if (F(handle) == ZEPTO_E_REENTRANT) {
      // In a callback the handle cannot be freed, and would continue without an owner.
      std::terminate();
    }
  }
};

template <class T, auto F>
using owned = std::unique_ptr<T, freer<F>>;

// Takes over a text of the library.
inline std::string take(zepto_text *handle) {
  const owned<zepto_text, zepto_text_free> text(handle);
  return std::string(view(zepto_text_str(text.get())));
}

// Calls a C function whose last argument receives a position.
template <class Function, class... Arguments>
std::string position(Function function, Arguments... arguments) {
  zepto_text *made = nullptr;
  check(function(arguments..., &made), nullptr);
  return take(made);
}

// Calls a C function whose last argument receives an error.
template <class Function, class... Arguments>
void call(Function function, Arguments... arguments) {
  zepto_error *why = nullptr;
  const zepto_status code = function(arguments..., &why);
  check(code, why);
}

template <class Function>
void drop(void *user) noexcept {
  delete static_cast<Function *>(user);
}

}  // namespace detail

inline std::string_view status_text(status code) noexcept {
  return detail::view(zepto_status_text(code));
}
// The version of zepto; zepto_abi_version() is that of the interface.
inline std::string_view version() noexcept { return zepto_version_string(); }

// A point in time as ticks and queries have it, and back.  A time before 1970 becomes 0.
inline uint64_t to_unix_ns(time_point time) noexcept { return detail::ns(time.time_since_epoch()); }
inline time_point to_time(uint64_t ns) noexcept {
  return ns > INT64_MAX ? time_point::max() : time_point(nanoseconds(static_cast<int64_t>(ns)));
}

// A price or a size in units of 1e-9: exactly that of a text such as "6800.25".
inline int64_t to_price(std::string_view text) {
  int64_t units = 0;
  if (const status code = zepto_price_parse(detail::str(text), &units))
    throw error(code, "\"" + std::string(text.substr(0, 80)) +
                          "\" is no number below 9.2 billion with at most 9 decimals");
  return units;
}
// The same for a double, rounded to 9 decimals.
inline int64_t to_price(double value) {
  int64_t units = 0;
  if (const status code = zepto_price_of_double(value, &units))
    throw error(code, std::to_string(value) + " is no number below 9.2 billion");
  return units;
}
// The shortest exact decimal of a price.
inline std::string price_text(int64_t units) {
  char text[ZEPTO_PRICE_TEXT_BYTES];
  return std::string(text, zepto_price_text(units, text, sizeof text));
}
inline double price_double(int64_t units) noexcept { return static_cast<double>(units) / 1e9; }

struct client_options {
  std::vector<std::string> seeds;  // host:port; one reachable member is enough
  std::string name{};
  std::string secret_file{};
  bool shared_memory = true;
  nanoseconds connect_timeout{};  // 0 is 10 seconds
  bool ucx = false;               // producers and subscribers use UCX
  bool allow_gaps = false;        // reads also give what may lack ticks, and flawed books
};

struct producer_options {
  zepto::durability durability = replicated;
  bool tickets = false;       // keep outcomes for outcome()
  uint32_t window = 0;        // most ticks in flight to a shard, a power of two; 0 is 65536
  bool keep_refused = false;  // keep refused ticks for next_refused()
  zepto_producer_options raw() const noexcept {
    zepto_producer_options o{};
    o.struct_size = sizeof o;
    o.durability = durability;
    o.flags = (tickets ? ZEPTO_PRODUCER_TICKETS : 0u) |
              (keep_refused ? ZEPTO_PRODUCER_KEEP_REFUSED : 0u);
    o.window = window;
    return o;
  }
};

// The outcome of all ticks of a producer.
struct account : zepto_account {
  account() : zepto_account{} { struct_size = sizeof(zepto_account); }
  bool is_final() const noexcept { return in_flight == 0 && parked == 0; }
  // True if every tick that was taken is acknowledged.
  explicit operator bool() const noexcept { return acknowledged == accepted; }
};

// The outcome of one tick.
struct outcome {
  zepto_status status;  // as zepto_outcome returns it
  uint32_t refusal;
  std::string_view why() const noexcept {
    return refusal ? detail::view(zepto_refusal_text(refusal)) : std::string_view();
  }
};

// A tick that is not stored.
struct refused_tick {
  zepto_tick tick;  // its sequence is its ticket, if tickets are kept
  uint32_t refusal;
  std::string_view why() const noexcept { return detail::view(zepto_refusal_text(refusal)); }
};

// A producer.  One thread at a time owns it.
class producer {
 public:
  producer() = default;
  explicit operator bool() const noexcept { return handle_ != nullptr; }
  // Never waits for room.  Returns ok, or why the tick was not taken.
  ZEPTO_NODISCARD zepto_status ingest(const tick &t) noexcept {
    return zepto_ingest(handle_.get(), &t);
  }
  ZEPTO_NODISCARD zepto_status ingest_wait(const tick &t, nanoseconds within) noexcept {
    return zepto_ingest_wait(handle_.get(), &t, detail::ns(within));
  }
  // Takes as many ticks as there is room for, and returns their number.
  ZEPTO_NODISCARD std::pair<zepto_status, size_t> ingest(const tick *ticks, size_t count) noexcept {
    size_t taken = 0;
    const zepto_status code = zepto_ingest_batch(handle_.get(), ticks, count, &taken);
    return {code, taken};
  }
  // Call it while there are no ticks to send.
  zepto_status poll() noexcept { return zepto_poll(handle_.get()); }
  // Sleeps until any tick is acknowledged or refused: ok, or ZEPTO_E_TIMEOUT.
  zepto_status wait(nanoseconds within) noexcept {
    return zepto_producer_wait(handle_.get(), detail::ns(within));
  }
  // For epoll: readable when poll has something to do.  Call poll then, and before each sleep.
  int descriptor() {
    int32_t fd = -1;
    detail::call(zepto_producer_descriptor, handle_.get(), &fd);
    return fd;
  }
  // Waits until every tick is acknowledged or refused.  After a timeout the account is not final.
  ZEPTO_NODISCARD zepto::account flush(nanoseconds within) {
    zepto::account a;
    const zepto_status code = zepto_flush(handle_.get(), detail::ns(within), &a);
    if (code != ZEPTO_E_TIMEOUT && code != ZEPTO_E_REFUSED) detail::check(code, nullptr);
    return a;
  }
  zepto::account account() {
    zepto::account a;
    detail::check(zepto_account_get(handle_.get(), &a), nullptr);
    return a;
  }
  uint32_t symbol(std::string_view name, nanoseconds within = std::chrono::seconds(10)) {
    uint32_t id = 0;
    detail::call(zepto_symbol, handle_.get(), detail::str(name), detail::ns(within), &id);
    return id;
  }
  // The ids of many names, much faster than one by one.
  std::vector<uint32_t> symbols(const std::vector<std::string_view> &names,
                                nanoseconds within = std::chrono::minutes(1)) {
    const std::vector<zepto_str> list = detail::strs(names);
    std::vector<uint32_t> ids(names.size());
    detail::call(zepto_symbols, handle_.get(), list.data(), list.size(), detail::ns(within),
                 ids.data());
    return ids;
  }
  uint64_t last_ticket() noexcept { return zepto_last_ticket(handle_.get()); }
  zepto::outcome outcome(uint64_t ticket) noexcept {
    zepto::outcome o{};
    o.status = zepto_outcome(handle_.get(), ticket, &o.refusal);
    return o;
  }
  // Removes and returns the tick that was refused first.  It needs the option keep_refused.
  [[nodiscard]] std::optional<refused_tick> next_refused() {
    refused_tick r{};
    const zepto_status code = zepto_refused_next(handle_.get(), &r.tick, &r.refusal);
    if (code == ZEPTO_E_NOT_FOUND) return std::nullopt;
    if (code == ZEPTO_E_UNSUPPORTED) throw error(code, "open the producer with keep_refused");
    detail::check(code, nullptr);
    return r;
  }
  // With a name: all ticks of the source up to this position are taken.  Never waits.
  ZEPTO_NODISCARD zepto_status mark(uint64_t at) noexcept {
    return zepto_producer_mark(handle_.get(), at);
  }
  // Waits until the cluster has kept the last mark.
  void commit(nanoseconds within) {
    detail::call(zepto_producer_commit, handle_.get(), detail::ns(within));
  }
  // The mark that the cluster has kept; 0 for a new name.
  uint64_t position() {
    uint64_t kept = 0;
    detail::check(zepto_producer_position(handle_.get(), &kept, nullptr), nullptr);
    return kept;
  }
  // 0, or the refusal that has ended a named producer, such as ZEPTO_REFUSAL_FENCED.
  uint32_t ended() {
    uint64_t kept = 0;
    uint32_t refusal = 0;
    detail::check(zepto_producer_position(handle_.get(), &kept, &refusal), nullptr);
    return refusal;
  }
  // Flushes for at most 15 seconds, ends the producer, and throws if ticks are not stored.  The
  // destructor flushes too, but can only log that.  In a callback, the flush is left to it.
  void close() { detail::check(zepto_producer_close(handle_.get()), nullptr); }
  // Ends the producer at once.  Ticks without an acknowledgement may be lost.
  void abandon() { detail::check(zepto_producer_abandon(handle_.get()), nullptr); }
  // Gives up ownership: the next thread that uses the producer owns it.
  void detach() { detail::check(zepto_producer_detach(handle_.get()), nullptr); }
  zepto_producer *raw() const noexcept { return handle_.get(); }

 private:
  friend class client;
  explicit producer(zepto_producer *handle) : handle_(handle) {}
  detail::owned<zepto_producer, zepto_producer_free> handle_;
};

// A member.  Its texts are valid as long as the snapshot.
struct member {
  std::string_view name, address, zone;
  uint64_t incarnation;
  uint32_t state, node, weight, partitions;
};

namespace detail {
inline member member_of(const zepto_member &m) noexcept {
  return {view(m.name), view(m.address), view(m.zone), m.incarnation,
          m.state,      m.node,          m.weight,     m.partitions};
}
}  // namespace detail

// The members at one index of the control log.  For any thread.
class members {
 public:
  size_t size() const noexcept { return zepto_members_count(handle_.get()); }
  uint64_t index() const noexcept { return zepto_members_index(handle_.get()); }
  member operator[](size_t place) const && = delete;  // the texts would outlive the snapshot
  member operator[](size_t place) const & {
    zepto_member m{};
    m.struct_size = sizeof m;
    detail::check(zepto_members_at(handle_.get(), place, &m), nullptr);
    return detail::member_of(m);
  }
  zepto_route route(uint16_t table, uint32_t symbol) const {
    zepto_route r{};
    r.struct_size = sizeof r;
    detail::check(zepto_members_route(handle_.get(), table, symbol, &r), nullptr);
    return r;
  }

 private:
  friend class client;
  explicit members(zepto_members *handle) : handle_(handle) {}
  detail::owned<zepto_members, zepto_members_free> handle_;
};

// A query about one series.  By default it covers all trades.
struct query {
  std::string symbol;
  uint64_t from_ns = 0;
  uint64_t to_ns = 0;  // exclusive; 0 is no end
  uint16_t table = 0;
  std::vector<uint8_t> kinds{};  // empty selects trades, and in range() all kinds
  uint32_t limit = 0;            // ticks or bars in a page; 0 is 65536
  nanoseconds timeout{};         // 0 is 10 seconds
  std::string venue{};           // only the ticks of this venue, such as "N" or "39"; empty is all
  uint32_t trades = 0;           // ZEPTO_TRADES_*; with 0, sale conditions decide what trades count

  zepto_query raw() const && = delete;  // the result points into this object
  zepto_query raw() const & noexcept {
    zepto_query q{};
    q.struct_size = sizeof q;
    q.table = table;
    q.symbol = detail::str(symbol);
    q.from_ns = from_ns;
    q.to_ns = to_ns;
    for (const uint8_t kind : kinds) q.kinds[kind / 64] |= uint64_t{1} << (kind % 64);
    q.limit = limit;
    q.timeout_ns = detail::ns_or_default(timeout);
    q.venue = detail::str(venue);
    q.trades = trades;
    return q;
  }
};

// Options of books, quotes and bars.
struct market_options {
  uint32_t book = 0;     // ZEPTO_BOOK_*; with 0, a call throws where its answer would depend on it
  std::string length{};  // of a bar, or between quotes, such as "1m"
  uint32_t price = 0;    // for bars: ZEPTO_PRICE_*; 0 is the kinds of the query
  uint32_t fill = 0;     // for bars: ZEPTO_FILL_*; 0 leaves gaps
  std::string zone{};    // of the intervals; empty is UTC
  nanoseconds offset{};  // they begin this much after the full interval, midnight or Monday
  uint32_t *flaws = nullptr;  // if set, the call writes the ZEPTO_FLAW_* bits of its books there
  std::string session{};      // only these hours of each day count, such as "09:30-16:00"

  zepto_market_options raw() const && = delete;  // the result points into this object
  zepto_market_options raw() const & {
    if (offset.count() < 0) throw error(ZEPTO_E_INVALID, "the offset of intervals is negative");
    return {sizeof(zepto_market_options), book, price, fill, detail::str(length), detail::str(zone),
            detail::ns(offset), detail::str(session)};
  }
};

// Unless it has its beginning, a book may lack levels that have not changed since the first tick.
struct book {
  std::vector<zepto_level> bids, asks;  // the best first
  bool has_beginning;
};

// Quotes or bars, and whether the books behind them had their beginnings.
template <class Row>
struct market_rows : std::vector<Row> {
  bool has_beginning = true;
};

// Which quotes trades get.
struct join_options {
  uint32_t book = 0;                // as in market_options
  nanoseconds tolerance{};          // a quote has no sides if its book is older; 0 is no limit
  std::vector<nanoseconds> after{};  // for markouts: further quotes at these times after a trade
  uint32_t *flaws = nullptr;         // as in market_options
};

// Trades, and for the one at index i its quotes: before[i], and after[0][i] and so on.
struct quoted_trades {
  std::vector<tick> trades;
  std::vector<zepto_quote> before;
  std::vector<std::vector<zepto_quote>> after;
  bool has_beginning;
};

// The result of a read, and the position at which a subscriber continues after it.
template <class Result>
struct with_position {
  Result result;
  std::string position;
};

// The second user word of a tick that says what it is: word(ZEPTO_MARK_ADD, ZEPTO_SIDE_BUY, id).
// The id keeps its lower 48 bits.
constexpr uint64_t word(uint8_t mark, uint8_t side = 0, uint64_t id = 0) noexcept {
  return uint64_t{mark} << 56 | uint64_t{side} << 48 | (id & ((uint64_t{1} << 48) - 1));
}

// The venue and the sale conditions of a tick, and what it counts for.
inline zepto_sale sale_of(const tick &of) {
  zepto_sale sale{};
  sale.struct_size = sizeof sale;
  detail::check(zepto_tick_sale(&of, &sale), nullptr);
  return sale;
}

// Gives a trade its venue and its conditions on the US tapes: set_sale(trade, "N", "@F I").
inline void set_sale(tick &trade, std::string_view venue, std::string_view conditions) {
  detail::call(zepto_tick_set_sale, &trade, detail::str(venue), detail::str(conditions));
}

// The ticks of many symbols: of names, of a prefix, or of all.
struct selection {
  std::vector<std::string> symbols{};
  uint64_t from_ns = 0;
  uint64_t to_ns = 0;  // exclusive; 0 is no end
  uint16_t table = 0;
  std::vector<uint8_t> kinds{};  // empty selects all kinds, and in last_ticks() trades
  uint32_t columns = 0;          // for scans: ZEPTO_COLUMN_*; 0 is all
  nanoseconds timeout{};         // for each answer; 0 is 10 seconds
  std::string prefix{};
  bool all_symbols = false;
  bool complete = false;  // has no effect: every scan fails if it has missed ticks

  static selection of(std::vector<std::string> names) { return {std::move(names)}; }
  // An empty prefix selects all symbols.
  static selection with_prefix(std::string_view start) {
    selection s;
    s.prefix = start;
    s.all_symbols = start.empty();
    return s;
  }
  static selection all() { return with_prefix({}); }
};

namespace detail {

// Calls a C function that takes a client and a selection.
template <class Function, class... Arguments>
void select(Function function, const zepto_client *from, const selection &which,
            Arguments... arguments) {
  const std::vector<zepto_str> names = strs(which.symbols);
  zepto_selection s{};
  s.struct_size = sizeof s;
  s.table = which.table;
  s.symbols = names.data();
  s.symbols_len = names.size();
  s.prefix = str(which.prefix);
  s.from_ns = which.from_ns;
  s.to_ns = which.to_ns;
  for (const uint8_t kind : which.kinds) s.kinds[kind / 64] |= uint64_t{1} << (kind % 64);
  s.timeout_ns = ns_or_default(which.timeout);
  s.flags = (which.all_symbols ? ZEPTO_SELECT_ALL_SYMBOLS : 0u) |
            (which.complete ? ZEPTO_SELECT_COMPLETE : 0u);
  s.columns = which.columns;
  call(function, from, &s, arguments...);
}

}  // namespace detail

namespace detail {

// The items that a C function has for the indexes from 0 on.
template <class Item, class Function, class... Arguments>
void collect(std::vector<Item> &all, Function at, Arguments... arguments) {
  for (size_t i = 0;; i++) {
    Item item{};
    item.struct_size = sizeof item;
    const status code = at(arguments..., i, &item);
    if (code == ZEPTO_E_NOT_FOUND) return;
    check(code, nullptr);
    all.push_back(item);
  }
}

}  // namespace detail

struct named_symbol {
  std::string name;
  uint32_t id;
};

// A name of a producer, and where its next producer would continue.
struct producer_name {
  std::string name;
  uint64_t session;
  uint64_t position;
};

struct named_tick {
  std::string name;
  zepto_tick tick;
};

// The value of a field: empty, a whole number, a double, or decimal(125, 2) for 1.25.
struct value : zepto_value {
  value() noexcept : zepto_value{} {}
  value(std::nullopt_t) noexcept : value() {}
  value(double number) noexcept : zepto_value{ZEPTO_VALUE_FLOAT, 0, 0, number} {}
  // An unsigned number of 64 bits might not fit, so it needs a cast.
  template <class Whole, std::enable_if_t<std::is_integral_v<Whole> &&
                                              (std::is_signed_v<Whole> || sizeof(Whole) < 8),
                                          int> = 0>
  value(Whole number) noexcept : zepto_value{ZEPTO_VALUE_DECIMAL, 0, number, 0} {}
  template <class Whole, std::enable_if_t<std::is_unsigned_v<Whole> && sizeof(Whole) == 8, long> = 0>
  value(Whole number) = delete;
};
static_assert(sizeof(value) == sizeof(zepto_value));

inline value decimal(int64_t units, uint32_t decimals) noexcept {
  value made(units);
  made.decimals = decimals;
  return made;
}

// Makes the ticks of one table's rows, without an allocation.  One thread at a time may use it.
//   for (const zepto::tick &t : bars.ticks(es, start_ns, {10.25, 11.0, 10.0, 10.5, 300})) ...
class row_encoder {
 public:
  // The ticks of a row, to be sent in this order.  They are valid until the next row.
  struct row_ticks {
    const tick *data;
    size_t size;
    const tick *begin() const noexcept { return data; }
    const tick *end() const noexcept { return data + size; }
  };
  row_encoder() = default;
  explicit row_encoder(zepto_row_encoder *handle) : handle_(handle), ticks_(ZEPTO_ROW_CAPACITY) {}
  // The place of a field among the values of a row.
  [[nodiscard]] size_t field(std::string_view name) const {
    size_t index = 0;
    detail::call(zepto_row_encoder_field, handle_.get(), detail::str(name), &index, nullptr);
    return index;
  }
  // The values are those of the first fields.  It throws if one does not fit.
  [[nodiscard]] row_ticks ticks(uint32_t symbol, uint64_t time_ns, const value *values,
                                size_t count) {
    size_t made = 0;
    detail::call(zepto_row_encode, handle_.get(), symbol, time_ns, values, count, ticks_.data(),
                 &made);
    return {ticks_.data(), made};
  }
  [[nodiscard]] row_ticks ticks(uint32_t symbol, uint64_t time_ns,
                                std::initializer_list<value> values) {
    return ticks(symbol, time_ns, values.begin(), values.size());
  }

 private:
  detail::owned<zepto_row_encoder, zepto_row_encoder_free> handle_;
  std::vector<tick> ticks_;
};

// The batches of a scan.  Pass raw() to an importer, such as arrow::ImportRecordBatchReader, which
// takes the stream over, or call next().
class arrow_stream {
 public:
  arrow_stream() = default;
  explicit operator bool() const noexcept { return stream_ && stream_->release; }
  // Writes the type of all batches.  The caller releases it.
  void schema(ArrowSchema *out) { check(*this ? raw()->get_schema(raw(), out) : -1); }
  // Writes the next batch, which the caller releases.  Returns false after the last one.
  [[nodiscard]] bool next(ArrowArray *out) {
    check(*this ? raw()->get_next(raw(), out) : -1);
    return out->release != nullptr;
  }
  // At the end: the ticks that retention has dropped before the scan reached them.
  uint64_t missed() const noexcept { return zepto_scan_missed(raw()); }
  // Where a subscriber continues after the whole scan.  Ask before an importer takes it over.
  [[nodiscard]] std::string position() const {
    return detail::position(zepto_scan_position, raw());
  }
  ArrowArrayStream *raw() const noexcept { return stream_.get(); }

 private:
  friend class client;
  struct releaser {
    void operator()(ArrowArrayStream *stream) const noexcept {
      if (stream->release) stream->release(stream);
      delete stream;
    }
  };
  void check(int code) {
    if (!*this) throw error(ZEPTO_E_INVALID, "the stream is empty");
    if (code == 0) return;
    const char *why = raw()->get_last_error(raw());
    const status kind = code == EIO ? ZEPTO_E_IO : code == ESTALE ? ZEPTO_E_GONE : ZEPTO_E_INVALID;
    throw error(kind, why ? why : "the scan has failed");
  }
  std::unique_ptr<ArrowArrayStream, releaser> stream_;
};

// The ticks of a scan, as a range that is read once.  A tick is valid until the next one.
// It throws ZEPTO_E_IO if a new scan may succeed, and ZEPTO_E_GONE if some ticks no longer exist.
class scanner {
 public:
  class iterator {
   public:
    using iterator_category = std::input_iterator_tag;
    using value_type = tick;
    using difference_type = std::ptrdiff_t;
    using pointer = const tick *;
    using reference = const tick &;

    iterator() = default;
    reference operator*() const noexcept { return of_->ticks_[of_->at_]; }
    pointer operator->() const noexcept { return &**this; }
    iterator &operator++() {
      of_->at_++;
      return *this = of_->begin();
    }
    std::optional<tick> operator++(int) {
      const tick before = **this;
      ++*this;
      return before;
    }
    bool operator==(const iterator &other) const noexcept { return of_ == other.of_; }
    bool operator!=(const iterator &other) const noexcept { return of_ != other.of_; }

   private:
    friend class scanner;
    explicit iterator(scanner *of) : of_(of) {}
    scanner *of_ = nullptr;
  };

  scanner() = default;
  explicit operator bool() const noexcept { return handle_ != nullptr; }
  iterator begin() {
    if (at_ >= count_ || !page_) {
      zepto_ticks *next = nullptr;
      detail::call(zepto_scanner_next, handle_.get(), &next);
      page_.reset(next);
      ticks_ = zepto_ticks_data(next);
      count_ = zepto_ticks_count(next);
      at_ = 0;
    }
    return iterator(page_ ? this : nullptr);
  }
  iterator end() const noexcept { return {}; }
  // The symbol name of the current tick, which is valid as long as that.
  std::string_view name() const noexcept {
    return detail::view(zepto_ticks_name(page_.get(), at_));
  }
  // After ZEPTO_E_GONE: unless it is 0, only so many ticks are missing, which retention dropped.
  uint64_t missed() const noexcept { return zepto_scanner_missed(handle_.get()); }
  // Where a subscriber continues after the whole scan.
  [[nodiscard]] std::string position() const {
    return detail::position(zepto_scanner_position, handle_.get());
  }

 private:
  friend class client;
  explicit scanner(zepto_scanner *handle) : handle_(handle) {}
  detail::owned<zepto_scanner, zepto_scanner_free> handle_;
  detail::owned<zepto_ticks, zepto_ticks_free> page_;
  const tick *ticks_ = nullptr;
  size_t at_ = 0, count_ = 0;
};

struct subscriber_options {
  bool past = false;           // begin with the stored ticks also if from_ns is 0
  bool issue_symbols = false;  // a new name gets an id, instead of being an error
  uint32_t limit = 0;          // maximum ticks in an event; 0 is the default
  std::string_view venue{};    // of live books, as in query

  zepto_subscriber_options raw(std::string_view position = {}) const noexcept {
    const uint32_t flags =
        (past ? ZEPTO_SUBSCRIBE_PAST : 0u) | (issue_symbols ? ZEPTO_SUBSCRIBE_ISSUE : 0u);
    return {sizeof(zepto_subscriber_options), flags, limit, detail::str(position),
            detail::str(venue)};
  }
};

// A view of a book that a subscriber keeps.  It is valid until the next poll or wait, or during the
// call of a callback.  It is empty if the symbol has no book.  Reading it allocates nothing.
class live_book {
 public:
  live_book() = default;
  explicit live_book(const zepto_live_book *handle) noexcept : handle_(handle) {}
  explicit operator bool() const noexcept { return handle_ != nullptr; }
  // ZEPTO_LIVE_*; 0 if the view is empty.
  uint32_t state() const noexcept { return zepto_live_book_state(handle_); }
  bool is_complete() const noexcept { return state() == ZEPTO_LIVE_COMPLETE; }
  [[nodiscard]] zepto_quote quote() const {
    zepto_quote q{};
    q.struct_size = sizeof q;
    detail::check(zepto_live_book_quote(handle_, &q), nullptr);
    return q;
  }
  // Both write up to `capacity` levels, the best first, and return their number.
  [[nodiscard]] size_t bids(zepto_level *out, size_t capacity) const {
    return levels(ZEPTO_KIND_BID, out, capacity);
  }
  [[nodiscard]] size_t asks(zepto_level *out, size_t capacity) const {
    return levels(ZEPTO_KIND_ASK, out, capacity);
  }
  const zepto_live_book *raw() const noexcept { return handle_; }

 private:
  size_t levels(uint8_t side, zepto_level *out, size_t capacity) const {
    size_t count = 0;
    const status code = zepto_live_book_levels(handle_, side, out, sizeof *out, capacity, &count);
    detail::check(code, nullptr);
    return count;
  }
  const zepto_live_book *handle_ = nullptr;
};

namespace detail {

template <class Function, class Source>
live_book book_of(Function function, const Source *source, uint32_t symbol) {
  const zepto_live_book *handle = nullptr;
  const status code = function(source, symbol, &handle);
  if (code != ZEPTO_E_NOT_FOUND) check(code, nullptr);
  return live_book(handle);
}

inline uint32_t book_flags(uint32_t kind) {
  if (kind > UINT8_MAX) throw error(ZEPTO_E_UNSUPPORTED, "the kind of book is unknown");
  return ZEPTO_SUBSCRIBE_BOOKS | kind << ZEPTO_SUBSCRIBE_BOOK_SHIFT;
}

}  // namespace detail

// An event of a subscriber, and the range of its ticks.  Both are valid until the next event.
struct event : zepto_event {
  const tick *begin() const noexcept { return ticks; }
  const tick *end() const noexcept { return ticks + count; }
  bool is_gap() const noexcept { return kind == ZEPTO_EVENT_DROPPED || kind == ZEPTO_EVENT_LOST; }
  bool has_deleted(const tick &t) const noexcept { return zepto_event_has_deleted(this, &t) != 0; }
  std::string_view why() const noexcept { return detail::view(text); }
  // The position of the subscriber after this event, or after its first `handled` ticks.
  [[nodiscard]] std::string position(size_t handled = SIZE_MAX) const {
    return detail::position(zepto_event_position, this, handled);
  }
  // With live books: that of a symbol, after all ticks of this event.
  [[nodiscard]] live_book book(uint32_t id) const {
    return detail::book_of(zepto_event_book, this, id);
  }
};

// Delivers ticks to the thread that asks for them.  For one thread at a time.
class subscriber {
 public:
  subscriber() = default;
  explicit operator bool() const noexcept { return handle_ != nullptr; }
  // Never blocks.
  [[nodiscard]] std::optional<event> poll() { return wait({}); }
  // Returns nothing after the time, or after wake().
  [[nodiscard]] std::optional<event> wait(nanoseconds within) {
    event e{};
    e.struct_size = sizeof(zepto_event);
    const zepto_status code = zepto_subscriber_next(raw(), detail::ns(within), &e);
    if (code == ZEPTO_E_TIMEOUT) return std::nullopt;
    detail::check(code, nullptr);
    return e;
  }
  // The position after all events so far: one word, from which a later subscriber continues.
  [[nodiscard]] std::string position() const {
    return detail::position(zepto_subscriber_position, raw());
  }
  // With live books: that of a symbol, after all events so far.
  [[nodiscard]] live_book book(uint32_t id) const {
    return detail::book_of(zepto_subscriber_book, raw(), id);
  }
  // For epoll: when it is readable, call poll until that returns nothing, or a replay is over.
  int descriptor() {
    const int32_t fd = zepto_subscriber_descriptor(raw());
    detail::check(fd, nullptr);
    return fd;
  }
  // Ends a wait.  For any thread.
  void wake() const { detail::check(zepto_subscriber_wake(raw()), nullptr); }
  zepto_subscriber *raw() const noexcept { return handle_.get(); }

 private:
  friend class client;
  explicit subscriber(zepto_subscriber *handle) : handle_(handle) {}
  detail::owned<zepto_subscriber, zepto_subscriber_free> handle_;
};

// The ticks to delete.
struct deletion {
  std::vector<std::string> symbols;  // empty only with all_symbols
  uint64_t from_ns = 0;
  uint64_t to_ns = 0;  // exclusive; 0 is no end
  uint16_t table = 0;
  bool all_symbols = false;
  nanoseconds timeout{};  // 0 is 10 seconds
  std::vector<uint8_t> kinds{};  // empty selects all kinds
  uint64_t sequence = 0;  // only this tick of one symbol; 0 is any
};

// Something that is wrong in the cluster.
struct problem {
  uint32_t kind;     // ZEPTO_PROBLEM_*
  std::string text;  // what is wrong, and what helps
};

// Reports changes of the topology until it is destroyed.
class watch {
 public:
  watch() = default;
  explicit operator bool() const noexcept { return handle_ != nullptr; }

 private:
  friend class client;
  explicit watch(zepto_watch *handle) : handle_(handle) {}
  detail::owned<zepto_watch, zepto_watch_free> handle_;
};

// Delivers ticks to a callback until it is destroyed.
class subscription {
 public:
  subscription() = default;
  explicit operator bool() const noexcept { return handle_ != nullptr; }

 private:
  friend class client;
  explicit subscription(zepto_subscription *handle) : handle_(handle) {}
  detail::owned<zepto_subscription, zepto_subscription_free> handle_;
};

// A connection to the cluster.  For any thread.
class client {
 public:
  client() = default;
  explicit operator bool() const noexcept { return handle_ != nullptr; }

  static client open(const client_options &options) {
    if (zepto_abi_version() >> 16 != ZEPTO_ABI_MAJOR || zepto_abi_version() < ZEPTO_ABI_VERSION)
      throw error(ZEPTO_E_VERSION,
                  "libzepto.so is older than zepto.hpp, or has another major version");
    const std::vector<zepto_str> seeds = detail::strs(options.seeds);
    zepto_client_options o{};
    o.struct_size = sizeof o;
    o.abi_version = ZEPTO_ABI_VERSION;
    o.seeds = seeds.data();
    o.seeds_len = static_cast<uint32_t>(seeds.size());
    o.flags = (options.shared_memory ? 0u : ZEPTO_CLIENT_NO_SHARED_MEMORY) |
              (options.ucx ? ZEPTO_CLIENT_UCX : 0u) |
              (options.allow_gaps ? ZEPTO_CLIENT_ALLOW_GAPS : 0u);
    o.name = detail::str(options.name);
    o.secret_file = detail::str(options.secret_file);
    o.connect_timeout_ns = detail::ns_or_default(options.connect_timeout);
    zepto_client *handle = nullptr;
    detail::call(zepto_client_open, &o, &handle);
    return client(handle);
  }

  // Takes a TOML configuration: seeds = ["host:port"], ...
  static client open_toml(std::string_view toml) {
    zepto_client *handle = nullptr;
    detail::call(zepto_client_open_toml, detail::str(toml), &handle);
    return client(handle);
  }

  zepto::producer producer(const producer_options &options = {}) const {
    const zepto_producer_options o = options.raw();
    zepto_producer *handle = nullptr;
    detail::call(zepto_producer_open, handle_.get(), &o, &handle);
    return zepto::producer(handle);
  }

  // Fences an earlier producer with this name.  Send the ticks that your source has after
  // position(): the same ones as before, in the same order.
  zepto::producer named_producer(std::string_view name, const producer_options &options = {},
                                 nanoseconds within = std::chrono::minutes(1)) const {
    const zepto_producer_options o = options.raw();
    zepto_producer *handle = nullptr;
    detail::call(zepto_producer_open_named, handle_.get(), detail::str(name), &o,
                 detail::ns(within), &handle);
    return zepto::producer(handle);
  }
  // The same for a source whose positions start again.  `session` rises with each new start, as
  // the date 20270104 does.  A later session begins at position 0, and ends the earlier one.
  zepto::producer session_producer(std::string_view name, uint64_t session,
                                   const producer_options &options = {},
                                   nanoseconds within = std::chrono::minutes(1)) const {
    const zepto_producer_options o = options.raw();
    zepto_producer *handle = nullptr;
    detail::call(zepto_producer_open_session, handle_.get(), detail::str(name), session, &o,
                 detail::ns(within), &handle);
    return zepto::producer(handle);
  }
  [[nodiscard]] std::vector<producer_name> producer_names(nanoseconds timeout = {}) const {
    zepto_producer_names *handle = nullptr;
    detail::call(zepto_producer_names_list, raw(), detail::ns_or_default(timeout), &handle);
    const detail::owned<zepto_producer_names, zepto_producer_names_free> names(handle);
    std::vector<producer_name> all(zepto_producer_names_count(handle));
    for (size_t i = 0; i < all.size(); i++)
      all[i].name =
          detail::view(zepto_producer_names_at(handle, i, &all[i].session, &all[i].position));
    return all;
  }
  // Frees a name, and fences its producer.  Its ticks stay.  Throws for an unknown name.
  void forget_producer(std::string_view name, nanoseconds timeout = {}) const {
    detail::call(zepto_producer_forget, raw(), detail::str(name), detail::ns_or_default(timeout));
  }

  zepto::members members() const {
    zepto_members *handle = nullptr;
    detail::call(zepto_members_get, handle_.get(), &handle);
    return zepto::members(handle);
  }
  // Waits until the log index is above after_index.  Returns nothing after a timeout.
  std::optional<zepto::members> wait(uint64_t after_index, nanoseconds within) const {
    zepto_members *handle = nullptr;
    zepto_error *why = nullptr;
    const zepto_status code =
        zepto_members_wait(handle_.get(), after_index, detail::ns(within), &handle, &why);
    if (code == ZEPTO_E_TIMEOUT) {
      zepto_error_free(why);
      return std::nullopt;
    }
    detail::check(code, why);
    return zepto::members(handle);
  }
  // `changed` must not throw: an exception terminates the program.
  ZEPTO_NODISCARD zepto::watch watch(std::function<void(uint64_t)> changed) const {
    auto user = std::make_unique<std::function<void(uint64_t)>>(std::move(changed));
    zepto_watch *handle = nullptr;
    zepto_error *why = nullptr;
    const zepto_status code = zepto_watch_open(
        handle_.get(),
        [](void *u, uint64_t index) noexcept {
          (*static_cast<std::function<void(uint64_t)> *>(u))(index);
        },
        user.get(),
        [](void *u) noexcept { delete static_cast<std::function<void(uint64_t)> *>(u); }, &handle,
        &why);
    detail::check(code, why);
    user.release();
    return zepto::watch(handle);
  }
  // Calls `changed` with a ZEPTO_NODE_* for each node that joins, leaves or is lost.
  [[nodiscard]] zepto::watch watch_nodes(
      std::function<void(uint32_t, const member &)> changed) const {
    using function = decltype(changed);
    auto user = std::make_unique<function>(std::move(changed));
    const zepto_node_fn forward = [](void *u, uint32_t change, const zepto_member *m) noexcept {
      (*static_cast<function *>(u))(change, detail::member_of(*m));
    };
    zepto_watch *handle = nullptr;
    detail::call(zepto_watch_nodes, raw(), forward, user.get(), detail::drop<function>, &handle);
    user.release();
    return zepto::watch(handle);
  }

  // Calls `take` with new ticks of a symbol, always on one thread of its own.  It ignores the kinds
  // and times of the query, and a new name gets an id.  `take` must not throw.
  ZEPTO_NODISCARD zepto::subscription subscribe(
      const query &question, std::function<void(const tick *, size_t)> take) const {
    using function = std::function<void(const tick *, size_t)>;
    auto user = std::make_unique<function>(std::move(take));
    const zepto_query q = question.raw();
    zepto_subscription *handle = nullptr;
    zepto_error *why = nullptr;
    const zepto_status code = zepto_subscribe(
        handle_.get(), &q,
        [](void *u, const zepto_tick *ticks, size_t count) noexcept {
          (*static_cast<function *>(u))(ticks, count);
        },
        user.get(), detail::drop<function>, &handle, &why);
    detail::check(code, why);
    user.release();
    return zepto::subscription(handle);
  }

  // Subscribes to new ticks, and with from_ns first to the stored ones from then on.  With the
  // position of an earlier subscriber of the same selection, it continues from there.
  [[nodiscard]] zepto::subscriber subscriber(const selection &which,
                                             const subscriber_options &options = {},
                                             std::string_view position = {}) const {
    return open_subscriber(which, options.raw(position), 0);
  }
  // The same, but calls `take` with each event, always on one thread of its own.  `take` may block,
  // but must not throw.
  [[nodiscard]] zepto::subscription subscribe_events(const selection &which,
                                                     std::function<void(const event &)> take,
                                                     const subscriber_options &options = {},
                                                     std::string_view position = {}) const {
    return open_subscription(which, std::move(take), options.raw(position), 0);
  }

  // The stored ticks from from_ns on, merged by time, then ZEPTO_EVENT_CAUGHT_UP, then the new
  // ones.  With a position, it continues from there, also within the replay.
  [[nodiscard]] zepto::subscriber replay_and_follow(const selection &which,
                                                    const subscriber_options &options = {},
                                                    std::string_view position = {}) const {
    return open_subscriber(which, options.raw(position), ZEPTO_SUBSCRIBE_REPLAY);
  }
  // The same with a callback, as for subscribe_events.
  [[nodiscard]] zepto::subscription replay_and_follow_events(
      const selection &which, std::function<void(const event &)> take,
      const subscriber_options &options = {}, std::string_view position = {}) const {
    return open_subscription(which, std::move(take), options.raw(position), ZEPTO_SUBSCRIBE_REPLAY);
  }
  // Subscribes, and keeps the book of each symbol, which begins as the stored one.  `kind` is as
  // `book` in market_options.
  [[nodiscard]] zepto::subscriber live_books(const selection &which, uint32_t kind = 0,
                                             const subscriber_options &options = {}) const {
    return open_subscriber(which, options.raw(), detail::book_flags(kind));
  }
  // The same with a callback, as for subscribe_events.
  [[nodiscard]] zepto::subscription live_books_events(
      const selection &which, std::function<void(const event &)> take, uint32_t kind = 0,
      const subscriber_options &options = {}) const {
    return open_subscription(which, std::move(take), options.raw(), detail::book_flags(kind));
  }

  // The stored ticks by time, for the loop that reads a subscriber.  Its last event is
  // ZEPTO_EVENT_ENDED or ZEPTO_EVENT_FAILED.  A speed keeps the pauses, so many times as fast.
  [[nodiscard]] zepto::subscriber replay(const selection &which, double speed = 0) const {
    zepto_subscriber *handle = nullptr;
    detail::select(zepto_replay_open, raw(), which, speed, &handle);
    return zepto::subscriber(handle);
  }
  // Continues a replay of the same selection after its position, without ticks that came since.
  [[nodiscard]] zepto::subscriber replay_from(const selection &which, std::string_view position,
                                              double speed = 0) const {
    zepto_subscriber *handle = nullptr;
    detail::select(zepto_replay_open_from, raw(), which, detail::str(position), speed, &handle);
    return zepto::subscriber(handle);
  }

  // Reads ticks as Arrow batches, symbol by symbol.
  [[nodiscard]] arrow_stream scan(const selection &which) const {
    arrow_stream stream;
    stream.stream_.reset(new ArrowArrayStream{});
    detail::select(zepto_scan, raw(), which, stream.raw());
    return stream;
  }
  // Reads the rows of a table with fields as Arrow batches, symbol by symbol.
  [[nodiscard]] arrow_stream scan_rows(const selection &which) const {
    arrow_stream stream;
    stream.stream_.reset(new ArrowArrayStream{});
    detail::select(zepto_scan_rows, raw(), which, stream.raw());
    return stream;
  }
  // The encoder of the rows of a table with fields.
  [[nodiscard]] row_encoder open_rows(std::string_view table, nanoseconds timeout = {}) const {
    zepto_row_encoder *handle = nullptr;
    detail::call(zepto_row_encoder_open, raw(), detail::str(table), detail::ns_or_default(timeout),
                 &handle);
    return row_encoder(handle);
  }
  // Reads ticks, symbol by symbol: for (const zepto::tick &t : client.scan_ticks(which)).
  [[nodiscard]] scanner scan_ticks(const selection &which) const {
    zepto_scanner *handle = nullptr;
    detail::select(zepto_scanner_open, raw(), which, &handle);
    return scanner(handle);
  }
  // The last tick of each symbol that has one, in order of their names.
  [[nodiscard]] std::vector<named_tick> last_ticks(const selection &which) const {
    zepto_ticks *handle = nullptr;
    detail::select(zepto_last_ticks, raw(), which, &handle);
    const detail::owned<zepto_ticks, zepto_ticks_free> last(handle);
    std::vector<named_tick> all(zepto_ticks_count(handle));
    for (size_t i = 0; i < all.size(); i++) {
      all[i].name = detail::view(zepto_ticks_name(handle, i));
      all[i].tick = zepto_ticks_data(handle)[i];
    }
    return all;
  }
  // A client whose bars, books, quotes and trades all read one cut, and the selected symbols that
  // have a tick in the selected times, in order of their names.  Ask it in that order.
  //   const auto [at_cut, symbols] = client.many_symbols(which);
  [[nodiscard]] std::pair<client, std::vector<named_symbol>> many_symbols(
      const selection &which) const {
    zepto_client *handle = nullptr;
    zepto_names *names = nullptr;
    detail::select(zepto_many_symbols, raw(), which, &handle, &names);
    client at_cut(handle);
    return {std::move(at_cut), named(names)};
  }
  // The number of a table with a name, for the field `table` of ticks, queries and options.
  [[nodiscard]] uint16_t find_table(std::string_view name, nanoseconds timeout = {}) const {
    uint16_t number = 0;
    detail::call(zepto_table_find, raw(), detail::str(name), detail::ns_or_default(timeout),
                 &number);
    return number;
  }
  // The symbols with a prefix, in order of their names.
  [[nodiscard]] std::vector<named_symbol> list_symbols(std::string_view prefix = {},
                                                       nanoseconds timeout = {}) const {
    return named(zepto_symbols_list, detail::str(prefix), detail::ns_or_default(timeout));
  }
  // The ids of names; 0 for a name that has none.  It issues nothing.
  [[nodiscard]] std::vector<uint32_t> find_symbols(const std::vector<std::string_view> &names,
                                                   nanoseconds timeout = {}) const {
    const std::vector<zepto_str> list = detail::strs(names);
    std::vector<uint32_t> ids(list.size());
    detail::call(zepto_symbols_find, raw(), list.data(), list.size(),
                 detail::ns_or_default(timeout), ids.data());
    return ids;
  }
  // The names of ids; an empty one for an id that was never issued.
  [[nodiscard]] std::vector<std::string> symbol_names(const std::vector<uint32_t> &ids,
                                                      nanoseconds timeout = {}) const {
    std::vector<std::string> names;
    for (named_symbol &symbol :
         named(zepto_symbols_names, ids.data(), ids.size(), detail::ns_or_default(timeout)))
      names.push_back(std::move(symbol.name));
    return names;
  }

  zepto_aggregate aggregate(const query &question) const {
    return get<zepto_aggregate>(zepto_aggregate_get, question);
  }
  // In units of 1e-9.  Returns nothing if there was no volume.
  std::optional<int64_t> vwap(std::string_view symbol, uint64_t from_ns = 0,
                              uint64_t to_ns = 0) const {
    const zepto_aggregate a = aggregate({std::string(symbol), from_ns, to_ns});
    return a.has_vwap ? std::optional<int64_t>(a.vwap) : std::nullopt;
  }
  uint64_t count(const query &question) const {
    const zepto_query q = question.raw();
    uint64_t count = 0;
    detail::call(zepto_count, handle_.get(), &q, &count);
    return count;
  }
  // Whether ticks of the series were lost or are still returning; of all series without a symbol.
  zepto_gaps gaps(const query &question) const { return get<zepto_gaps>(zepto_gaps_get, question); }
  std::optional<tick> last(const query &question) const { return last_by(zepto_last, question); }
  // Does not wait for replicas, so an owner that was replaced may answer with an old tick.
  std::optional<tick> last_unconfirmed(const query &question) const {
    return last_by(zepto_last_unconfirmed, question);
  }
  // Returns all bars of a range, fetched page by page.
  std::vector<zepto_aggregate> ohlcv(query question, nanoseconds interval) const {
    return all_bars(question, [&](const zepto_query *q, zepto_bars **out, zepto_error **why) {
      return zepto_ohlcv(handle_.get(), q, detail::ns(interval), out, why);
    });
  }
  // The same by the clocks of a time zone: bars({"ES"}, "1d", "America/Chicago", 17h).  A length is
  // a duration such as "5m", or "1d", or "1w".  Bars begin `offset` after the full interval,
  // midnight or Monday.
  std::vector<zepto_aggregate> bars(query question, std::string_view length,
                                    std::string_view zone = "UTC",
                                    nanoseconds offset = {}) const {
    if (offset.count() < 0) throw error(ZEPTO_E_INVALID, "the offset of bars is negative");
    return all_bars(question, [&](const zepto_query *q, zepto_bars **out, zepto_error **why) {
      return zepto_ohlcv_calendar(handle_.get(), q, detail::str(length), detail::str(zone),
                                  detail::ns(offset), out, why);
    });
  }
  // Bars of quotes, or without gaps.  Without a limit in the query, it returns all.
  [[nodiscard]] market_rows<zepto_aggregate> bars_with(const query &question,
                                                       const market_options &options) const {
    const auto got = market<zepto_bars, zepto_bars_free>(zepto_ohlcv_with, question, options.raw());
    market_rows<zepto_aggregate> all;
    detail::collect(all, zepto_bars_at, got.get());
    all.has_beginning = zepto_bars_have_beginning(got.get()) != 0;
    if (options.flaws) *options.flaws = zepto_bars_flaws(got.get());
    return all;
  }
  // The best bid and ask at each change, or with a length at the start of each interval.
  [[nodiscard]] market_rows<zepto_quote> quotes(const query &question,
                                                const market_options &options = {}) const {
    const auto got =
        market<zepto_quotes, zepto_quotes_free>(zepto_quotes_get, question, options.raw());
    market_rows<zepto_quote> all;
    detail::collect(all, zepto_quotes_at, got.get());
    all.has_beginning = zepto_quotes_have_beginning(got.get()) != 0;
    if (options.flaws) *options.flaws = zepto_quotes_flaws(got.get());
    return all;
  }
  // The trades, each with the best bid and ask from before its time.
  [[nodiscard]] quoted_trades trades_with_quotes(const query &question,
                                                 const join_options &options = {}) const {
    return trades_with_position(question, options).result;
  }
  // The same, and where a subscriber continues after these trades.
  [[nodiscard]] with_position<quoted_trades> trades_with_position(
      const query &question, const join_options &options = {}) const {
    if (options.tolerance.count() < 0) throw error(ZEPTO_E_INVALID, "the tolerance is negative");
    std::vector<uint64_t> after;
    for (const nanoseconds length : options.after) after.push_back(detail::ns(length));
    const zepto_join_options o{sizeof o, options.book, detail::ns(options.tolerance), after.data(),
                               after.size()};
    const auto got = market<zepto_trades, zepto_trades_free>(zepto_trades_get, question, o);
    const tick *first = zepto_trades_data(got.get());
    quoted_trades made{{first, first + zepto_trades_count(got.get())}, {}, {},
                       zepto_trades_have_beginning(got.get()) != 0};
    if (options.flaws) *options.flaws = zepto_trades_flaws(got.get());
    detail::collect(made.before, zepto_trades_quote, got.get(), size_t{0});
    for (size_t i = 1; i <= after.size(); i++)
      detail::collect(made.after.emplace_back(), zepto_trades_quote, got.get(), i);
    return {std::move(made), detail::position(zepto_trades_position, got.get())};
  }
  // The book from all ticks before to_ns.  The limit of the query is its depth.
  [[nodiscard]] zepto::book book(const query &question, const market_options &options = {}) const {
    return book_with_position(question, options).result;
  }
  // The same, and where a subscriber continues after the ticks of the book.
  [[nodiscard]] with_position<zepto::book> book_with_position(
      const query &question, const market_options &options = {}) const {
    const auto got = market<zepto_book, zepto_book_free>(zepto_book_get, question, options.raw());
    zepto::book made{{}, {}, zepto_book_has_beginning(got.get()) != 0};
    if (options.flaws) *options.flaws = zepto_book_flaws(got.get());
    detail::collect(made.bids, zepto_book_at, got.get(), uint8_t{ZEPTO_KIND_BID});
    detail::collect(made.asks, zepto_book_at, got.get(), uint8_t{ZEPTO_KIND_ASK});
    return {std::move(made), detail::position(zepto_book_position, got.get())};
  }
  // Up to `count` last ticks, the oldest first.
  [[nodiscard]] std::vector<tick> last_n(const query &question, uint32_t count) const {
    if (count == 0) return {};
    zepto_query q = question.raw();
    q.limit = count;
    zepto_ticks *handle = nullptr;
    detail::call(zepto_last_n, raw(), &q, &handle);
    const detail::owned<zepto_ticks, zepto_ticks_free> last(handle);
    const tick *first = zepto_ticks_data(handle);
    return {first, first + zepto_ticks_count(handle)};
  }
  // Calls page(const tick *, size_t) with every page of a range.
  template <class F>
  void range(const query &question, F &&page) const {
    detail::owned<zepto_ticks, zepto_ticks_free> before;
    do {
      const zepto_query q = question.raw();
      zepto_ticks *handle = nullptr;
      detail::call(zepto_range, handle_.get(), &q, before.get(), &handle);
      before.reset(handle);
      page(zepto_ticks_data(before.get()), zepto_ticks_count(before.get()));
    } while (zepto_ticks_more(before.get()));
  }
  // Waits until all acknowledged ticks are on the disks.  Throws if the cluster has no journal.
  void sync(nanoseconds within = std::chrono::minutes(1)) const {
    detail::call(zepto_sync, handle_.get(), detail::ns(within));
  }
  // Makes all nodes keep a journal, for good, and waits until they have written their ticks.
  void journal_on(nanoseconds within = std::chrono::minutes(10)) const {
    detail::call(zepto_journal_on, handle_.get(), detail::ns(within));
  }
  // The number of ticks that delete_ticks would delete now.
  uint64_t count_to_delete(const deletion &which) const {
    return ticks_of(zepto_count_to_delete, which);
  }
  // Deletes ticks for good, and returns their number.
  uint64_t delete_ticks(const deletion &which) const { return ticks_of(zepto_delete, which); }
  // Returns JSON like `zepto-host status --json`.  An empty address selects any member.
  std::string status(std::string_view address = {},
                     nanoseconds within = std::chrono::seconds(5)) const {
    zepto_text *handle = nullptr;
    detail::call(zepto_status_json, handle_.get(), detail::str(address), detail::ns(within),
                 &handle);
    return detail::take(handle);
  }
  // The worst problem that a member sees; nothing if all is well.  An empty address selects any
  // member.
  std::optional<problem> diagnose(std::string_view address = {},
                                  nanoseconds within = std::chrono::seconds(5)) const {
    uint32_t kind = ZEPTO_PROBLEM_NONE;
    zepto_text *handle = nullptr;
    detail::call(zepto_diagnose, handle_.get(), detail::str(address), detail::ns(within), &kind,
                 &handle);
    std::string text = detail::take(handle);
    if (kind == ZEPTO_PROBLEM_NONE) return std::nullopt;
    return problem{kind, std::move(text)};
  }
  // Returns JSON like `zepto-host rebalance status --json`: what moves between nodes.
  std::string jobs(bool history = false, nanoseconds within = std::chrono::seconds(5)) const {
    zepto_text *handle = nullptr;
    detail::call(zepto_jobs_json, handle_.get(), history ? 1u : 0u, detail::ns(within), &handle);
    return detail::take(handle);
  }
  // Replaces a plugin of the node at `address` by a file on that node's machine.
  std::string load_plugin(std::string_view address, std::string_view name, std::string_view path,
                          nanoseconds within = std::chrono::seconds(30)) const {
    zepto_text *text = nullptr;
    detail::call(zepto_plugin_load, raw(), detail::str(address), detail::str(name),
                 detail::str(path), detail::ns(within), &text);
    return detail::take(text);
  }
  zepto_client *raw() const noexcept { return handle_.get(); }

 private:
  friend class node;
  explicit client(zepto_client *handle) : handle_(handle) {}
  zepto::subscriber open_subscriber(const selection &which, zepto_subscriber_options o,
                                    uint32_t flags) const {
    o.flags |= flags;
    zepto_subscriber *handle = nullptr;
    detail::select(zepto_subscriber_open, raw(), which, &o, &handle);
    return zepto::subscriber(handle);
  }
  zepto::subscription open_subscription(const selection &which,
                                        std::function<void(const event &)> take,
                                        zepto_subscriber_options o, uint32_t flags) const {
    using function = decltype(take);
    auto user = std::make_unique<function>(std::move(take));
    const zepto_event_fn forward = [](void *u, const zepto_event *e) noexcept {
      (*static_cast<function *>(u))(event{*e});
    };
    o.flags |= flags;
    zepto_subscription *handle = nullptr;
    detail::select(zepto_subscribe_events, raw(), which, &o, forward, user.get(),
                   detail::drop<function>, &handle);
    user.release();
    return zepto::subscription(handle);
  }
  template <class Answer, class Function>
  Answer get(Function function, const query &question) const {
    const zepto_query q = question.raw();
    Answer answer{};
    answer.struct_size = sizeof answer;
    detail::call(function, handle_.get(), &q, &answer);
    return answer;
  }
  template <class Answer, auto Free, class Function, class Options>
  detail::owned<Answer, Free> market(Function function, const query &question,
                                     const Options &options) const {
    zepto_query q = question.raw();
    if (q.limit == 0) q.limit = UINT32_MAX;
    Answer *handle = nullptr;
    detail::call(function, raw(), &q, &options, &handle);
    return detail::owned<Answer, Free>(handle);
  }
  uint64_t ticks_of(decltype(&zepto_delete) function, const deletion &which) const {
    const std::vector<zepto_str> names = detail::strs(which.symbols);
    zepto_deletion d{};
    d.struct_size = sizeof d;
    d.table = which.table;
    d.symbols = names.data();
    d.symbols_len = static_cast<uint32_t>(names.size());
    d.flags = which.all_symbols ? ZEPTO_DELETION_ALL_SYMBOLS : 0u;
    d.from_ns = which.from_ns;
    d.to_ns = which.to_ns;
    for (const uint8_t kind : which.kinds) d.kinds[kind / 64] |= uint64_t{1} << (kind % 64);
    d.sequence = which.sequence;
    d.timeout_ns = detail::ns_or_default(which.timeout);
    uint64_t ticks = 0;
    detail::call(function, handle_.get(), &d, &ticks);
    return ticks;
  }
  template <class Function, class... Arguments>
  std::vector<named_symbol> named(Function function, Arguments... arguments) const {
    zepto_names *handle = nullptr;
    detail::call(function, raw(), arguments..., &handle);
    return named(handle);
  }
  static std::vector<named_symbol> named(zepto_names *handle) {
    const detail::owned<zepto_names, zepto_names_free> names(handle);
    std::vector<named_symbol> all(zepto_names_count(handle));
    for (size_t i = 0; i < all.size(); i++)
      all[i].name = detail::view(zepto_names_at(handle, i, &all[i].id));
    return all;
  }
  std::optional<tick> last_by(decltype(&zepto_last) ask, const query &question) const {
    const zepto_query q = question.raw();
    tick t{};
    zepto_error *why = nullptr;
    const zepto_status code = ask(handle_.get(), &q, &t, &why);
    if (code == ZEPTO_E_NOT_FOUND) {
      zepto_error_free(why);
      return std::nullopt;
    }
    detail::check(code, why);
    return t;
  }
  template <class Fetch>
  static std::vector<zepto_aggregate> all_bars(query &question, Fetch fetch) {
    std::vector<zepto_aggregate> all;
    for (;;) {
      const zepto_query q = question.raw();
      zepto_bars *handle = nullptr;
      detail::call(fetch, &q, &handle);
      const detail::owned<zepto_bars, zepto_bars_free> bars(handle);
      for (size_t i = 0; i < zepto_bars_count(bars.get()); i++) {
        zepto_aggregate a{};
        a.struct_size = sizeof a;
        detail::check(zepto_bars_at(bars.get(), i, &a), nullptr);
        all.push_back(a);
      }
      question.from_ns = zepto_bars_next_ns(bars.get());
      if (question.from_ns == 0) return all;
    }
  }
  detail::owned<zepto_client, zepto_client_free> handle_;
};

// Passes the library's log lines up to a level to a function.  Several threads may call it at once,
// and wait for it.  It must not throw.  It is destroyed once it is replaced or removed.
inline void log(uint32_t level,
                std::function<void(uint32_t, std::string_view target, std::string_view text)> to) {
  using function = std::function<void(uint32_t, std::string_view, std::string_view)>;
  auto user = std::make_unique<function>(std::move(to));
  zepto_error *why = nullptr;
  const zepto_status code = zepto_log(
      level,
      [](void *u, uint32_t severity, zepto_str target, zepto_str text) noexcept {
        (*static_cast<function *>(u))(severity, detail::view(target), detail::view(text));
      },
      user.get(), detail::drop<function>, &why);
  detail::check(code, why);
  user.release();
}
// Removes the function: log lines are dropped.
inline void log_to_nobody() {
  zepto_error *why = nullptr;
  const zepto_status code = zepto_log(0, nullptr, nullptr, nullptr, &why);
  detail::check(code, why);
}

// A node in this process.  Destroying it stops it.
class node {
 public:
  node() = default;
  explicit operator bool() const noexcept { return handle_ != nullptr; }
  // Takes a TOML configuration, like `zepto-host --config`.
  static node open(std::string_view toml) { return opened(zepto_node_open, toml); }
  // Like `open`, but the program calls `poll` in a loop.
  static node open_polled(std::string_view toml) { return opened(zepto_node_open_polled, toml); }
  // Runs one step of a polled node, and returns the amount of work done.
  uint64_t poll() {
    uint64_t work = 0;
    detail::call(zepto_node_poll, handle_.get(), &work);
    return work;
  }
  std::string_view address() const && = delete;
  std::string_view address() const & noexcept {
    return detail::view(zepto_node_address(handle_.get()));
  }
  zepto::client client() const {
    zepto_client *handle = nullptr;
    detail::call(zepto_node_client, handle_.get(), &handle);
    return zepto::client(handle);
  }
  // Returns why the node stopped unexpectedly, if it did.
  std::optional<std::string> failed() const {
    zepto_text *handle = nullptr;
    const zepto_status code = zepto_node_failed(handle_.get(), &handle);
    if (code == ZEPTO_E_NOT_FOUND) return std::nullopt;
    detail::check(code, nullptr);
    return detail::take(handle);
  }
  void stop() {
    detail::call(zepto_node_stop, handle_.get());
  }

 private:
  static node opened(decltype(&zepto_node_open) how, std::string_view toml) {
    zepto_node *handle = nullptr;
    detail::call(how, detail::str(toml), &handle);
    return node(handle);
  }
  explicit node(zepto_node *handle) : handle_(handle) {}
  detail::owned<zepto_node, zepto_node_free> handle_;
};

}  // namespace zepto

#endif  // __cpp_exceptions
#endif
