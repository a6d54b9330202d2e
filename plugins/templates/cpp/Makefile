CXXFLAGS ?= -O2 -Wall -Wextra
# With the WASI SDK: make WASM_CXX=/opt/wasi-sdk/bin/clang++
WASM_CXX ?= clang++
# The stack in Wasm. It comes first in the memory, so that an overflow traps.
STACK_BYTES ?= 1048576

# A node refuses a file that other users may change, hence chmod.
all: @NAME@.wasm @NAME@.so

@NAME@.wasm: plugin.cpp zepto_plugin.h
	$(WASM_CXX) -std=c++17 $(CXXFLAGS) --target=wasm32-wasi -mexec-model=reactor -fno-exceptions \
	  -Wl,--strip-debug,--stack-first,-z,stack-size=$(STACK_BYTES) $< -o $@
	chmod go-w $@

@NAME@.so: plugin.cpp zepto_plugin.h
	$(CXX) -std=c++17 $(CXXFLAGS) -fPIC -shared -fvisibility=hidden -Wl,-z,nodelete $< -o $@
	chmod go-w $@

clean:
	rm -f @NAME@.wasm @NAME@.so

.PHONY: all clean
