// Counts each trade once, however often the program is killed: it saves its totals and the position
// of its subscriber in one file. It ends when it has caught up, unless it is to `follow`.
//   tally SEED PREFIX FILE [follow]
#include "zepto.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <string>

struct totals {
  uint64_t trades = 0, volume = 0;
};

// The rename replaces totals and position together. To survive a power cut, fsync before it.
static void save(const std::string &path, const totals &sum, const std::string &position) {
  std::ofstream file(path + ".new");
  file << sum.trades << ' ' << sum.volume << ' ' << position << '\n';
  file.close();
  if (!file) throw std::runtime_error("cannot write " + path + ".new");
  std::filesystem::rename(path + ".new", path);
}

int main(int argc, char **argv) try {
  if (argc < 4) {
    std::cerr << "usage: tally SEED PREFIX FILE [follow]\n";
    return 2;
  }
  const std::string path = argv[3];
  totals sum;
  std::string position;
  if (std::filesystem::exists(path)) {
    std::ifstream file(path);
    file >> sum.trades >> sum.volume >> position;
    if (!file) throw std::runtime_error("cannot read " + path);
  }
  const auto client = zepto::client::open({{argv[1]}});
  zepto::selection trades = zepto::selection::with_prefix(argv[2]);
  trades.kinds = {ZEPTO_KIND_TRADE};
  zepto::subscriber subscriber = client.subscriber(trades, {/*past=*/true}, position);
  std::cerr << "continuing after " << sum.trades << " trades\n";

  while (const auto event = subscriber.wait(zepto::nanoseconds::max())) {
    for (size_t i = 0; i < event->count; i++) {
      sum.volume += event->ticks[i].size;
      if (++sum.trades % 1000 == 0) save(path, sum, event->position(i + 1));
    }
    // Gaps and deletions, also those from the time when the program did not run.
    if (!event->why().empty()) std::cerr << event->why() << '\n';
    if (event->kind == ZEPTO_EVENT_CAUGHT_UP && argc == 4) break;
  }
  save(path, sum, subscriber.position());
  std::cout << sum.trades << " trades, volume " << sum.volume / 1'000'000'000 << '\n';
  return EXIT_SUCCESS;
} catch (const std::exception &error) {
  std::cerr << "tally: " << error.what() << "\n";
  return EXIT_FAILURE;
}
