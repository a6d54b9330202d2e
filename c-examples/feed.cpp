// A feed handler: reads ticks as CSV (ts_ns,symbol,kind,price,size), sends them to a cluster, and
// prints how many were acknowledged and refused.
//   feed HOST:PORT FILE.csv        "-" reads standard input
#include "zepto.hpp"

#include <cstdlib>
#include <fstream>
#include <iostream>
#include <unordered_map>

using namespace std::chrono_literals;

namespace {

// Removes and returns the next field of a line.
std::string_view field(std::string_view &line) {
  const size_t end = line.find(',');
  const std::string_view head = line.substr(0, end);
  line.remove_prefix(end == std::string_view::npos ? line.size() : end + 1);
  return head;
}

// Refuses times before 1973: they are seconds, milliseconds or microseconds by mistake.
uint64_t nanoseconds(std::string_view text) {
  const uint64_t time = std::stoull(std::string(text));
  if (time < 100'000'000'000'000'000) throw std::runtime_error("ts_ns is not in nanoseconds");
  return time;
}

uint8_t kind_of(std::string_view name) {
  if (name == "trade") return ZEPTO_KIND_TRADE;
  if (name == "bid") return ZEPTO_KIND_BID;
  if (name == "ask") return ZEPTO_KIND_ASK;
  throw std::runtime_error("unknown kind: " + std::string(name));
}

class handler {
 public:
  explicit handler(const zepto::client &client) : producer_(client.producer()) {}

  void line(std::string_view text) {
    zepto_tick tick{};
    tick.event_time_ns = nanoseconds(field(text));
    tick.symbol = symbol(field(text));
    tick.kind = kind_of(field(text));
    tick.price = zepto::to_price(field(text));
    tick.size = static_cast<uint64_t>(zepto::to_price(field(text)));
    tick.user[0] = rows_++;
    // ingest never blocks. If the window is full, wait until the cluster catches up.
    zepto_status status = producer_.ingest(tick);
    if (status == zepto::busy) status = producer_.ingest_wait(tick, 10s);
    if (status != zepto::ok) throw zepto::error(status, "the tick was not taken");
  }

  zepto::account flush() { return producer_.flush(10s); }

 private:
  uint32_t symbol(std::string_view name) {
    const std::string key(name);
    const auto known = symbols_.find(key);
    if (known != symbols_.end()) return known->second;
    return symbols_[key] = producer_.symbol(name);
  }

  zepto::producer producer_;
  std::unordered_map<std::string, uint32_t> symbols_;
  uint64_t rows_ = 0;
};

int feed(const std::string &seed, std::istream &input) {
  const zepto::client client = zepto::client::open({{seed}, "feed.cpp"});
  handler feed(client);
  std::string line;
  std::getline(input, line);
  if (line != "ts_ns,symbol,kind,price,size")
    throw std::runtime_error("unexpected header: " + line);
  for (uint64_t number = 2; std::getline(input, line); number++) try {
      feed.line(line);
    } catch (const std::exception &wrong) {
      throw std::runtime_error("line " + std::to_string(number) + ": " + wrong.what());
    }
  const zepto::account account = feed.flush();
  std::cout << "accepted " << account.accepted << ", acknowledged " << account.acknowledged
            << ", refused " << account.refused << "\n";
  return account ? EXIT_SUCCESS : EXIT_FAILURE;
}

}  // namespace

int main(int argc, char **argv) try {
  if (argc != 3) {
    std::cerr << "usage: feed HOST:PORT FILE.csv\n";
    return 2;
  }
  if (std::string_view(argv[2]) == "-") return feed(argv[1], std::cin);
  std::ifstream file(argv[2]);
  if (!file) throw std::runtime_error(std::string("cannot read ") + argv[2]);
  return feed(argv[1], file);
} catch (const std::exception &error) {
  std::cerr << "feed: " << error.what() << "\n";
  return EXIT_FAILURE;
}
