// A test plugin with a global that has a constructor. Each event returns 100 for every run of the
// constructor, plus 10 if the global still has what `open` stored, plus the events so far.
#include "zepto_plugin.h"

ZP_PLUGIN(1u << ZP_KIND_SNAPSHOT, 0, 0, 1, 1, "constructed", "1.0", "zepto");

// With a macro of this name, the header calls another function. Headers before 1.4 called none.
#ifdef __wasm_call_ctors
extern "C" void __wasm_call_ctors(void) {}
#endif

// Volatile, so that the compiler cannot run the constructor itself.
static volatile int runs;

static struct State {
  int opened, events;
  State() : opened(0), events(0) { runs = runs + 1; }
} state;

int64_t zp_plugin_open_v1(zp_ctx, const void *, uint32_t) noexcept { return state.opened = 1; }

int32_t zp_plugin_event_v1(int64_t, const void *, uint32_t) noexcept {
  return 100 * runs + 10 * state.opened + ++state.events;
}

int32_t zp_plugin_close_v1(int64_t) noexcept { return ZP_OK; }
