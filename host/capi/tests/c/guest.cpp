// Tests that the library leaves signals and locks to the program, waits for nodes that start, and
// lets it manage the names of its producers.
//   guest signals|locks|names DIRECTORY | guest open ADDRESS
#include "zepto.hpp"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iostream>

using namespace std::chrono_literals;

#define EXPECT(...) \
  ((__VA_ARGS__) ? void() : (std::cerr << __LINE__ << ": " #__VA_ARGS__ "\n", std::_Exit(1)))

static std::string config(const std::string &directory) {
  return "node_id = 'e'\nlisten = '127.0.0.1:0'\nmemory = '64MiB'\ndata_dir = '" + directory +
         "'\n[cluster]\npartition_bits = 4\n[journal]\nenabled = true";
}

static void send_tick(const zepto::client &client) {
  auto producer = client.producer();
  zepto::tick tick{};
  tick.symbol = producer.symbol("A");
  tick.event_time_ns = 1'764'599'400'000'000'000;
  EXPECT(producer.ingest_wait(tick, 60s) == zepto::ok && producer.flush(60s));
}

static uint64_t bit(int number) { return uint64_t{1} << (number - 1); }

// The signals that a thread blocks; nothing if it has ended.
static std::optional<uint64_t> mask_of(const std::filesystem::path &thread) {
  std::ifstream status(thread / "status");
  for (std::string line; std::getline(status, line) && line != "Threads:\t0";)
    if (line.rfind("SigBlk:", 0) == 0) return std::stoull(line.substr(7), nullptr, 16);
  return {};
}

static void block(int number, sigset_t *set) {
  sigemptyset(set);
  sigaddset(set, number);
  EXPECT(pthread_sigmask(SIG_SETMASK, set, nullptr) == 0);
}

static void test_signals(const std::string &directory) {
  sigset_t set;
  block(SIGBUS, &set);
  auto node = zepto::node::open(config(directory + "/threads"));
  const auto client = node.client();
  send_tick(client);
  const auto subscription = client.subscribe_events({{"A"}}, [](const zepto::event &) {});
  auto polled = zepto::node::open_polled(config(directory + "/polled"));
  send_tick(polled.client());
  EXPECT(mask_of("/proc/thread-self") == bit(SIGBUS));

  for (const auto &thread : std::filesystem::directory_iterator("/proc/self/task")) {
    if (thread.path().filename() == std::to_string(getpid())) continue;
    for (const int number : {SIGHUP, SIGINT, SIGPIPE, SIGALRM, SIGTERM, SIGCHLD, SIGRTMIN})
      EXPECT(mask_of(thread).value_or(UINT64_MAX) & bit(number));
    // The C library blocks all signals for a moment when a thread starts or ends.
    const uint64_t faults = bit(SIGSEGV) | bit(SIGBUS) | bit(SIGILL) | bit(SIGFPE);
    for (int tries = 0; mask_of(thread).value_or(0) & faults; usleep(10'000))
      EXPECT(++tries < 1000);
  }

  block(SIGTERM, &set);
  int received = 0;
  EXPECT(kill(getpid(), SIGTERM) == 0 && sigwait(&set, &received) == 0 && received == SIGTERM);
  send_tick(client);
}

static bool is_in_use(const std::string &toml) try {
  zepto::node::open(toml);
  return false;
} catch (const zepto::error &error) {
  return std::string(error.what()).find("in use") != std::string::npos;
}

static void test_locks(const std::string &directory) {
  const std::string toml = config(directory + "/node");
  auto node = zepto::node::open(toml);
  send_tick(node.client());
  int freed[2], done[2];
  char byte = 0;
  EXPECT(pipe(freed) == 0 && pipe(done) == 0);
  const pid_t child = fork();
  EXPECT(child >= 0);
  if (child == 0) {
    close(done[1]);
    node = {};
    EXPECT(write(freed[1], &byte, 1) == 1 && read(done[0], &byte, 1) == 0);
    std::_Exit(0);
  }
  close(freed[1]);
  EXPECT(read(freed[0], &byte, 1) == 1 && is_in_use(toml));
  node.stop();
  auto again = zepto::node::open(toml);
  EXPECT(again.client().count_to_delete({{"A"}}) == 1);
  close(done[1]);
  int status = 0;
  EXPECT(waitpid(child, &status, 0) == child && status == 0);
}

static void test_open(const std::string &address) {
  // A shell starts background jobs with this signal ignored.
  signal(SIGINT, SIG_DFL);
  zepto::log(ZEPTO_LOG_DEBUG, [](uint32_t, std::string_view, std::string_view text) {
    std::cerr << std::string(text) + '\n';
  });
  zepto::client_options options{{address}};
  options.connect_timeout = 10min;
  send_tick(zepto::client::open(options));
  zepto::log_to_nobody();
}

static void test_names(const std::string &directory) {
  auto node = zepto::node::open(config(directory + "/node"));
  const auto client = node.client();
  for (uint64_t day = 1; day <= 30; day++) {
    auto producer = client.session_producer("channel", day);
    EXPECT(producer.position() == 0 && producer.mark(100 + day) == zepto::ok);
    producer.commit(60s);
  }
  const auto names = client.producer_names();
  EXPECT(names.size() == 1 && names[0].name == "channel");
  EXPECT(names[0].session == 30 && names[0].position == 130);
  client.forget_producer("channel");
  EXPECT(client.producer_names().empty());
  EXPECT(zepto_producer_forget(client.raw(), {"channel", 7}, 0, nullptr) == ZEPTO_E_NOT_FOUND);
}

int main(int argc, char **argv) {
  EXPECT(argc == 3);
  const std::string test = argv[1];
  if (test == "signals") test_signals(argv[2]);
  else if (test == "locks") test_locks(argv[2]);
  else if (test == "names") test_names(argv[2]);
  else test_open(argv[2]);
}
