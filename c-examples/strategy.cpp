// A small strategy. It subscribes to the trades of all symbols with a prefix, and keeps a moving
// average of each price. When the price crosses it, it publishes a signal: a tick in table 1, with
// the average as its price. It begins with the stored trades, and runs until standard input ends.
//   strategy HOST:PORT PREFIX
#define ZEPTO_STRICT
#include "zepto.hpp"

#include <cstdlib>
#include <iostream>
#include <limits>
#include <unordered_map>

using namespace std::chrono_literals;

namespace {

constexpr uint16_t signals_table = 1;
constexpr uint8_t buy = ZEPTO_KIND_USER_FIRST, sell = ZEPTO_KIND_USER_FIRST + 1;

// All its calls come on one thread, so it needs no lock, and that thread owns the producer.
class strategy {
 public:
  explicit strategy(const zepto::client &client) : client_(client) {
    zepto::producer_options options;
    options.keep_refused = true;
    producer_ = client.producer(options);
  }

  void take(const zepto::event &event) try {
    for (const zepto::tick &trade : event) take(trade);
    if (event.kind == ZEPTO_EVENT_CAUGHT_UP) {
      is_live_ = true;
      std::cout << "caught up after " << trades_ << " trades" << std::endl;
    } else if (event.is_gap()) {
      states_.clear();  // the averages lack trades
    }
    if (!event.why().empty()) std::cerr << "strategy: " << event.why() << '\n';
    // The next event may be far away, and no other thread sends the signals.
    account_ = producer_.flush(15s);
    while (const auto refused = producer_.next_refused())
      std::cerr << "strategy: a signal is refused: " << refused->why() << '\n';
  } catch (const zepto::error &error) {  // a callback must not throw
    std::cerr << "strategy: " << error.what() << std::endl;
    std::_Exit(EXIT_FAILURE);
  }

  bool report() const {
    std::cout << trades_ << " trades, " << account_.acknowledged << " signals\n";
    return account_ && unsent_ == 0;
  }

 private:
  struct state {
    std::string name;
    int64_t average;
    bool is_above;
  };

  void take(const zepto::tick &trade) {
    trades_++;
    const auto [place, is_new] = states_.try_emplace(trade.symbol, state{"", trade.price, false});
    state &s = place->second;
    if (is_new) s.name = client_.symbol_names({trade.symbol}).at(0);
    s.average += trade.price / 8 - s.average / 8;
    const bool is_above = trade.price > s.average;
    if (std::exchange(s.is_above, is_above) == is_above || !is_live_) return;
    zepto::tick signal = trade;
    signal.table = signals_table;
    signal.kind = is_above ? buy : sell;
    signal.price = s.average;
    if (const zepto::status status = producer_.ingest_wait(signal, 15s)) {
      unsent_++;
      std::cerr << "strategy: a signal is not sent: " << zepto::status_text(status) << '\n';
      return;
    }
    std::cout << (is_above ? "buy " : "sell ") << s.name << " at " << zepto::price_text(trade.price)
              << std::endl;
  }

  const zepto::client &client_;
  zepto::producer producer_;
  zepto::account account_;
  std::unordered_map<uint32_t, state> states_;
  uint64_t trades_ = 0, unsent_ = 0;
  bool is_live_ = false;
};

}  // namespace

int main(int argc, char **argv) try {
  if (argc != 3) {
    std::cerr << "usage: strategy HOST:PORT PREFIX\n";
    return 2;
  }
  const zepto::client client = zepto::client::open({{argv[1]}, "strategy.cpp"});
  strategy crossing(client);
  zepto::selection trades = zepto::selection::with_prefix(argv[2]);
  trades.kinds = {ZEPTO_KIND_TRADE};
  zepto::subscriber_options options;
  options.past = true;
  {
    const zepto::subscription subscription = client.subscribe_events(
        trades, [&](const zepto::event &event) { crossing.take(event); }, options);
    std::cin.ignore(std::numeric_limits<std::streamsize>::max());
  }
  return crossing.report() ? EXIT_SUCCESS : EXIT_FAILURE;
} catch (const zepto::error &error) {
  std::cerr << "strategy: " << error.what() << "\n";
  return EXIT_FAILURE;
}
