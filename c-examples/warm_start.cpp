// A strategy that warms up on the trades since yesterday, and then goes live in the same loop. It
// saves its state and its position in one file, so each trade counts once, however often the
// program is killed. With `once`, it ends when it has caught up.
//   warm_start SEED PREFIX FILE [follow|once] [FROM_NS]
#include "zepto.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <map>
#include <string>

struct state {
  uint64_t trades = 0, volume = 0;
  uint64_t from_ns = 0;  // a position needs the same start time again, also on a later day
  std::string position;
  std::map<uint32_t, int64_t> averages;  // the moving average of each symbol's price

  // Returns whether the price is more than 10% above its average.
  bool take(const zepto::tick &trade) {
    trades++;
    volume += trade.size;
    int64_t &average = averages.try_emplace(trade.symbol, trade.price).first->second;
    average += trade.price / 16 - average / 16;
    return trade.price / 11 > average / 10;
  }

  void load(const std::string &path) {
    std::ifstream file(path);
    size_t symbols = 0;
    file >> trades >> volume >> from_ns >> position >> symbols;
    for (uint32_t symbol = 0; symbols > 0 && file >> symbol; symbols--) file >> averages[symbol];
    if (!file) throw std::runtime_error("cannot read " + path);
  }

  // The rename replaces state and position together. To survive a power cut, fsync before it.
  void save(const std::string &path, std::string reached) {
    position = std::move(reached);
    std::ofstream file(path + ".new");
    file << trades << ' ' << volume << ' ' << from_ns << ' ' << position << ' ' << averages.size();
    for (const auto &[symbol, average] : averages) file << '\n' << symbol << ' ' << average;
    file.close();
    if (!file) throw std::runtime_error("cannot write " + path + ".new");
    std::filesystem::rename(path + ".new", path);
  }
};

// Midnight in UTC.
static uint64_t start_of_yesterday_ns() {
  constexpr uint64_t day = 86'400'000'000'000;
  return (zepto::to_unix_ns(std::chrono::system_clock::now()) / day - 1) * day;
}

int main(int argc, char **argv) try {
  const std::string mode = argc > 4 ? argv[4] : "follow";
  if (argc < 4 || (mode != "follow" && mode != "once")) {
    std::cerr << "usage: warm_start SEED PREFIX FILE [follow|once] [FROM_NS]\n";
    return 2;
  }
  const std::string path = argv[3];
  state model;
  model.from_ns = argc > 5 ? std::stoull(argv[5]) : start_of_yesterday_ns();
  if (std::filesystem::exists(path)) model.load(path);

  const auto client = zepto::client::open({{argv[1]}});
  zepto::selection trades = zepto::selection::with_prefix(argv[2]);
  trades.kinds = {ZEPTO_KIND_TRADE};
  trades.from_ns = model.from_ns;
  zepto::subscriber subscriber = client.replay_and_follow(trades, {}, model.position);

  bool is_live = false;
  while (const auto event = subscriber.wait(zepto::nanoseconds::max())) {
    for (size_t i = 0; i < event->count; i++) {
      const zepto::tick &trade = event->ticks[i];
      // Stored trades only train the model: it is too late to act on them.
      if (model.take(trade) && is_live)
        std::cout << "sell " << trade.symbol << ' ' << zepto::price_text(trade.price) << std::endl;
      if (model.trades % 100 == 0) model.save(path, event->position(i + 1));
    }
    if (event->kind == ZEPTO_EVENT_FAILED) throw std::runtime_error(std::string(event->why()));
    if (!event->why().empty()) std::cerr << event->why() << '\n';
    if (event->kind == ZEPTO_EVENT_CAUGHT_UP) {
      model.save(path, event->position());
      if (mode == "once") break;
      is_live = true;
      std::cerr << "live after " << model.trades << " trades\n";
    }
  }
  std::cout << model.trades << " trades, volume " << model.volume / 1'000'000'000 << ", "
            << model.averages.size() << " symbols\n";
  return EXIT_SUCCESS;
} catch (const std::exception &error) {
  std::cerr << "warm_start: " << error.what() << "\n";
  return EXIT_FAILURE;
}
