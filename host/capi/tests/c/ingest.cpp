// Sends ticks at a steady pace until standard input ends, and counts what `ingest` allocates.
//   ingest ADDRESS shm|tcp WINDOW
#include "zepto.hpp"

#include <poll.h>
#include <unistd.h>

#include <iostream>

using namespace std::chrono_literals;

static thread_local bool is_counting = false;
static unsigned long allocations = 0;

// These replace the functions of the C library, also for libzepto.
extern "C" {
void *__libc_malloc(size_t);
void *__libc_calloc(size_t, size_t);
void *__libc_realloc(void *, size_t);

static void note() {
  if (is_counting) allocations++;
}
void *malloc(size_t size) noexcept { return note(), __libc_malloc(size); }
void *calloc(size_t count, size_t size) noexcept { return note(), __libc_calloc(count, size); }
void *realloc(void *old, size_t size) noexcept { return note(), __libc_realloc(old, size); }
}

static bool has_input_ended() {
  pollfd input{STDIN_FILENO, POLLIN, 0};
  return poll(&input, 1, 1) > 0;
}

int main(int argc, char **argv) {
  if (argc != 4) return 2;
  const bool is_local = std::string(argv[2]) == "shm";
  const auto client = zepto::client::open_toml("seeds = ['" + std::string(argv[1]) +
                                               "']\nshared_memory = " + (is_local ? "true" : "false"));
  zepto::producer_options options;
  options.window = static_cast<uint32_t>(std::stoul(argv[3]));
  auto producer = client.producer(options);
  std::vector<uint32_t> symbols;
  for (int number = 0; number < 32; number++)
    symbols.push_back(producer.symbol("S" + std::to_string(number)));

  uint64_t taken = 0;
  for (int round = 0; !has_input_ended(); round++) {
    for (int count = 0; count < 100; count++) {
      zepto::tick tick{};
      tick.symbol = symbols[taken % symbols.size()];
      tick.event_time_ns = 1'764'599'400'000'000'000 + taken;
      is_counting = true;
      const bool is_taken = producer.ingest(tick) == zepto::ok;
      is_counting = false;
      if (!is_taken) break;
      taken++;
    }
    if (producer.poll() != zepto::ok) return 1;
    if (round == 100) std::cerr << "sending" << std::endl;
  }
  if (!producer.flush(60s)) return 1;
  std::cout << "{\"ticks\": " << taken << ", \"allocations\": " << allocations << "}\n";
}
