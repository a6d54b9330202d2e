CFLAGS ?= -O2 -Wall -Wextra
WASM_CC ?= clang

all: @NAME@.wasm @NAME@.so

@NAME@.wasm: plugin.c zepto_plugin.h
	$(WASM_CC) -std=c11 $(CFLAGS) --target=wasm32 -nostdlib -ffreestanding -mbulk-memory \
	  -Wl,--no-entry $< -o $@

@NAME@.so: plugin.c zepto_plugin.h
	$(CC) -std=c11 $(CFLAGS) -fPIC -shared -fvisibility=hidden -Wl,-z,nodelete $< -o $@

clean:
	rm -f @NAME@.wasm @NAME@.so

.PHONY: all clean
