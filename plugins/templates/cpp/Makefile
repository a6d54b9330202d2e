CXXFLAGS ?= -O2 -Wall -Wextra
# With the WASI SDK: make WASM_CXX=/opt/wasi-sdk/bin/clang++
WASM_CXX ?= clang++

all: @NAME@.wasm @NAME@.so

@NAME@.wasm: plugin.cpp zepto_plugin.h
	$(WASM_CXX) -std=c++17 $(CXXFLAGS) --target=wasm32-wasi -mexec-model=reactor -fno-exceptions \
	  -Wl,--strip-debug $< -o $@

@NAME@.so: plugin.cpp zepto_plugin.h
	$(CXX) -std=c++17 $(CXXFLAGS) -fPIC -shared -fvisibility=hidden -Wl,-z,nodelete $< -o $@

clean:
	rm -f @NAME@.wasm @NAME@.so

.PHONY: all clean
