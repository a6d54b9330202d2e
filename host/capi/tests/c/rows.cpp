// Writes and reads the rows of the table `wide`, whose fields are a,b:0,c:18,d:float,e:2,f:float,g:0.
//   rows ADDRESS
#include <zepto.hpp>

#include <malloc.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>

#define EXPECT(condition)                                                      \
  do {                                                                         \
    if (!(condition)) {                                                        \
      std::fprintf(stderr, "%s:%d: failed: %s\n", __FILE__, __LINE__, #condition); \
      std::exit(1);                                                            \
    }                                                                          \
  } while (0)

// Counts the allocations of each thread, also those of the library.
static thread_local size_t allocations;
extern "C" void *__libc_malloc(size_t);
extern "C" void *malloc(size_t bytes) noexcept {
  ++allocations;
  return __libc_malloc(bytes);
}

// The text of the error that a call throws.
template <class Call>
static std::string refusal(Call call) {
  try {
    call();
  } catch (const zepto::error &why) {
    return why.what();
  }
  return "";
}

int main(int argc, char **argv) {
  EXPECT(argc == 2);
  constexpr int64_t rows = 1000;
  constexpr uint64_t start_ns = 1723197600000000000;
  zepto::client_options options;
  options.seeds = {argv[1]};
  const zepto::client client = zepto::client::open(options);
  zepto::producer producer = client.producer();
  const uint32_t es = producer.symbol("ES");
  zepto::row_encoder wide = client.open_rows("wide");
  EXPECT(wide.field("e") == 4);

  for (int64_t row = 0; row < rows; ++row) {
    const size_t before = allocations;
    const auto ticks = wide.ticks(es, start_ns + static_cast<uint64_t>(row),
                                  {5300.25, row, zepto::decimal(5, 18), 0.1, std::nullopt, 2, 7});
    EXPECT(allocations == before && ticks.size == 2);
    for (const zepto::tick &tick : ticks)
      EXPECT(producer.ingest_wait(tick, std::chrono::seconds(30)) == ZEPTO_OK);
  }
  EXPECT(producer.flush(std::chrono::seconds(30)).acknowledged == 2 * rows);

  const auto has = [](const std::string &text, const char *words) {
    return text.find(words) != std::string::npos;
  };
  const size_t before = allocations;
  EXPECT(has(refusal([&] { (void)wide.ticks(es, start_ns, {1, 0.5}); }), "0.5 has more decimals"));
  EXPECT(allocations > before);
  EXPECT(has(refusal([&] { (void)wide.ticks(es, 1, {1, 1, 1, 1, 1, 1, 1, 1}); }), "8 values"));
  EXPECT(has(refusal([&] { (void)wide.field("h"); }), "no field \"h\""));
  EXPECT(has(refusal([&] { (void)client.open_rows("0"); }), "has plain ticks"));

  zepto::selection which;
  which.table = client.find_table("wide");
  which.symbols = {"ES"};
  zepto::arrow_stream stream = client.scan_rows(which);
  ArrowSchema schema;
  stream.schema(&schema);
  EXPECT(schema.n_children == 9 && std::strcmp(schema.children[2]->format, "d:19,9") == 0);
  schema.release(&schema);
  int64_t read = 0;
  for (ArrowArray batch; stream.next(&batch); batch.release(&batch)) {
    const auto *numbers = static_cast<const int64_t *>(batch.children[3]->buffers[1]);
    for (int64_t row = 0; row < batch.length; ++row) EXPECT(numbers[row] == read++);
    EXPECT(batch.children[6]->null_count == batch.length);
  }
  EXPECT(read == rows);
}
