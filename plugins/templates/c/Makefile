CFLAGS ?= -O2 -Wall -Wextra
WASM_CC ?= clang
# The stack in Wasm. It comes first in the memory, so that an overflow traps.
STACK_BYTES ?= 1048576

# A node refuses a file that other users may change, hence chmod.
all: @NAME@.wasm @NAME@.so

@NAME@.wasm: plugin.c zepto_plugin.h
	$(WASM_CC) -std=c11 $(CFLAGS) --target=wasm32 -nostdlib -ffreestanding -mbulk-memory \
	  -Wl,--no-entry,--stack-first,-z,stack-size=$(STACK_BYTES) $< -o $@
	chmod go-w $@

@NAME@.so: plugin.c zepto_plugin.h
	$(CC) -std=c11 $(CFLAGS) -fPIC -shared -fvisibility=hidden -Wl,-z,nodelete $< -o $@
	chmod go-w $@

clean:
	rm -f @NAME@.wasm @NAME@.so

.PHONY: all clean
