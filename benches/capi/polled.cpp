// A producer that polls its own node, for `hop` in benches/peers. The node joins another one, which
// becomes the replica. One tick at a time goes to the symbols that this node owns.
//   polled SEED CORE NANOSECONDS    writes the latency of each tick: nanoseconds in 8 bytes
#include "zepto.hpp"

#include <sched.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <future>
#include <stdexcept>

using clock_type = std::chrono::steady_clock;
using namespace std::chrono_literals;

namespace {

// About half of them belong to this node.
constexpr size_t SYMBOLS = 2048;
// Seconds after which the program is ended, whatever it waits for.
constexpr unsigned GIVE_UP = 120;

// Waits until the node has its share and nothing moves. Returns the symbols that it owns.
std::vector<uint32_t> own_symbols(const zepto::client &client, zepto::producer &producer) {
  std::vector<std::string> names;
  for (size_t i = 0; i < SYMBOLS; i++) names.push_back("symbol-" + std::to_string(i));
  const std::vector<uint32_t> ids = producer.symbols({names.begin(), names.end()});
  producer.detach();
  for (;;) {
    const zepto::members members = client.members();
    if (client.wait(members.index(), 500ms)) continue;
    std::vector<uint32_t> own;
    for (size_t i = 0; i < members.size(); i++) {
      if (members[i].name != "polled") continue;
      for (const uint32_t id : ids)
        if (members.route(0, id).node == members[i].node) own.push_back(id);
    }
    if (own.size() > SYMBOLS * 2 / 5) return own;
  }
}

// Pins only this thread. The other threads of the node keep their cores.
void pin(int core) {
  cpu_set_t cores;
  CPU_ZERO(&cores);
  CPU_SET(core, &cores);
  if (sched_setaffinity(0, sizeof cores, &cores) != 0) throw std::runtime_error("no such core");
}

void round_trip(zepto::node &node, zepto::producer &producer, const zepto_tick &tick) {
  if (producer.ingest(tick) != zepto::ok) throw std::runtime_error("a tick was not taken");
  producer.poll();
  for (;;) {
    node.poll();
    producer.poll();
    const zepto::account account = producer.account();
    if (account) return;
    if (account.refused > 0) throw std::runtime_error("a tick was refused");
  }
}

}  // namespace

int main(int argc, char **argv) try {
  if (argc != 4) return 2;
  alarm(GIVE_UP);
  auto node = zepto::node::open_polled(
      "node_id = 'polled'\nlisten = '127.0.0.1:0'\ndata_dir = 'data'\nshards = 1\nseeds = ['" +
      std::string(argv[1]) + "']\n");
  const auto client = node.client();
  auto producer = client.producer({zepto::replicated});
  auto waiting = std::async(std::launch::async, [&] { return own_symbols(client, producer); });
  while (waiting.wait_for(100us) != std::future_status::ready) node.poll();
  const std::vector<uint32_t> symbols = waiting.get();
  pin(std::atoi(argv[2]));

  zepto_tick tick{};
  tick.kind = ZEPTO_KIND_TRADE;
  tick.price = tick.size = 1000000000;
  std::vector<uint64_t> latencies;
  const auto until = clock_type::now() + std::chrono::nanoseconds(std::atoll(argv[3]));
  for (auto begun = clock_type::now(); begun < until; begun = clock_type::now()) {
    tick.symbol = symbols[++tick.event_time_ns % symbols.size()];
    round_trip(node, producer, tick);
    latencies.push_back(static_cast<uint64_t>((clock_type::now() - begun) / 1ns));
  }
  std::fwrite(latencies.data(), sizeof latencies[0], latencies.size(), stdout);
  // A node that stops would first hand its partitions over.
  std::_Exit(std::fflush(stdout) == 0 ? 0 : 1);
} catch (const std::exception &error) {
  std::fprintf(stderr, "polled: %s\n", error.what());
  return 1;
}
