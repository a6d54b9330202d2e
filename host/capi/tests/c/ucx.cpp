// Runs two nodes and a producer in this process over UCX, with two copies of each tick, and checks
// that the program's signal handlers stay unchanged. With `leave` it exits while the nodes run.
//   ucx DIRECTORY [COUNT [leave]]
#include "zepto.hpp"

#include <array>
#include <csignal>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <stdexcept>
#include <string>

#include <sys/wait.h>
#include <unistd.h>

using namespace std::chrono_literals;

namespace {

constexpr std::array<int, 9> signals{SIGHUP, SIGINT,  SIGILL,  SIGABRT, SIGBUS,
                                     SIGFPE, SIGSEGV, SIGUSR1, SIGTERM};
volatile std::sig_atomic_t received = 0;

extern "C" void handle(int signal) { received = signal; }

void check_handlers() {
  for (const int signal : signals) {
    struct sigaction now {};
    sigaction(signal, nullptr, &now);
    if (now.sa_handler != handle)
      throw std::runtime_error("the handler of signal " + std::to_string(signal) + " has changed");
  }
  raise(SIGHUP);
  if (received != SIGHUP) throw std::runtime_error("SIGHUP did not reach its handler");
  received = 0;
}

bool is_mapped(const std::string &name) {
  std::ifstream maps("/proc/self/maps");
  for (std::string line; std::getline(maps, line);)
    if (line.find(name) != std::string::npos) return true;
  return false;
}

zepto::node open(const std::string &directory, const std::string &name, const std::string &seed) {
  return zepto::node::open("node_id = '" + name + "'\nlisten = '127.0.0.1:0'\ndata_dir = '" +
                           directory + "/" + name + "'\ntransport = 'ucx'\n" + seed +
                           "ucx_clients = true\n[cluster]\ncopies = 2\n");
}

/// Whether a forked child gets an error that explains why it cannot open a node with UCX.
bool is_refused(const std::string &directory) try {
  open(directory, "child", "");
  return false;
} catch (const std::exception &error) {
  return std::string(error.what()).find("forked") != std::string::npos;
}

}  // namespace

int main(int argc, char **argv) try {
  if (argc < 2) return 2;
  const uint64_t count = argc > 2 ? std::stoull(argv[2]) : 100000;
  for (const int signal : signals) {
    struct sigaction action {};
    action.sa_handler = handle;
    if (sigaction(signal, &action, nullptr) != 0) return 2;
  }
  if (is_mapped("libucp")) throw std::runtime_error("UCX is loaded before it is asked for");
  zepto::node first = open(argv[1], "first", "");
  zepto::node second =
      open(argv[1], "second", "seeds = ['" + std::string(first.address()) + "']\n");
  check_handlers();
  zepto::client_options options{{std::string(first.address())}};
  options.ucx = true;
  const zepto::client client = zepto::client::open(options);
  zepto::producer producer = client.producer();
  std::array<uint32_t, 16> symbols{};
  for (size_t i = 0; i < symbols.size(); i++)
    symbols[i] = producer.symbol("ucx:" + std::to_string(i));
  zepto_tick tick{};
  tick.kind = ZEPTO_KIND_TRADE;
  for (uint64_t i = 0; i < count; i++) {
    tick.symbol = symbols[i % symbols.size()];
    tick.event_time_ns = 1723075200000000000 + i;
    while (producer.ingest(tick) == zepto::busy) producer.poll();
  }
  const zepto::account account = producer.flush(30s);
  uint64_t counted = 0;
  for (size_t i = 0; i < symbols.size(); i++)
    counted += client.count({"ucx:" + std::to_string(i)});
  std::cout << "acknowledged " << account.acknowledged << ", counted " << counted << std::endl;
  check_handlers();
  if (is_mapped("zepto-lane")) throw std::runtime_error("a lane goes without UCX");
  // A child that exits normally must not close the parent's resources.
  const pid_t child = fork();
  if (child == 0) std::exit(is_refused(argv[1]) ? EXIT_SUCCESS : EXIT_FAILURE);
  int ended = -1;
  if (child < 0 || waitpid(child, &ended, 0) != child || ended != 0)
    throw std::runtime_error("the forked child failed");
  tick.event_time_ns += 1;
  if (producer.ingest(tick) != zepto::ok || !producer.flush(30s))
    throw std::runtime_error("the parent cannot send ticks after a fork");
  if (argc > 3) std::exit(counted == count ? EXIT_SUCCESS : EXIT_FAILURE);
  second.stop();
  first.stop();
  check_handlers();
  std::cout << "signals are as they were\n";
  return account && counted == count ? EXIT_SUCCESS : EXIT_FAILURE;
} catch (const std::exception &error) {
  std::cerr << "ucx: " << error.what() << "\n";
  return EXIT_FAILURE;
}
