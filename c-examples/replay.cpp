// Stores each trade of a recording once, however often the program is killed and started again.
// A line has symbol, time in nanoseconds, price and lots. The position is an offset in the file.
//   replay SEED NAME FILE
#include "zepto.hpp"

#include <cstdlib>
#include <fstream>
#include <iostream>
#include <map>
#include <sstream>
#include <string>

using namespace std::chrono_literals;

static void check(zepto::producer &producer, zepto::status status) {
  if (status == zepto::ok) return;
  if (producer.ended()) producer.commit(0s);  // throws, and says why
  throw zepto::error(status, std::string(zepto::status_text(status)));
}

int main(int argc, char **argv) try {
  if (argc != 4) {
    std::cerr << "usage: replay SEED NAME FILE\n";
    return 2;
  }
  std::ifstream file(argv[3]);
  if (!file) throw std::runtime_error(std::string("cannot read ") + argv[3]);
  const auto client = zepto::client::open({{argv[1]}});
  auto producer = client.named_producer(argv[2]);
  uint64_t offset = producer.position();
  file.seekg(static_cast<std::streamoff>(offset));
  std::cerr << "continuing at byte " << offset << '\n';

  std::map<std::string, uint32_t> ids;
  // A line without an end may still grow, so it is left for the next run.
  for (std::string line, symbol, price; std::getline(file, line) && !file.eof();) {
    zepto::tick tick{};
    uint32_t lots = 0;
    if (!(std::istringstream(line) >> symbol >> tick.event_time_ns >> price >> lots))
      throw std::runtime_error("not a trade: " + line);
    if (!ids.count(symbol)) ids[symbol] = producer.symbol(symbol, 60s);
    tick.symbol = ids[symbol];
    tick.kind = ZEPTO_KIND_TRADE;
    tick.price = zepto::to_price(price);
    tick.size = lots * 1'000'000'000ull;
    check(producer, producer.ingest_wait(tick, 60s));
    check(producer, producer.mark(offset += line.size() + 1));
    check(producer, producer.poll());
  }
  if (file.bad()) throw std::runtime_error(std::string("cannot read ") + argv[3]);
  producer.commit(60s);
  std::cout << "stored up to byte " << producer.position() << '\n';
  return EXIT_SUCCESS;
} catch (const std::exception &error) {
  std::cerr << "replay: " << error.what() << "\n";
  return EXIT_FAILURE;
}
