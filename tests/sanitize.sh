#!/usr/bin/env bash
# Tests the crates with `unsafe` and the fuzz targets under AddressSanitizer, and the crates with
# threads under ThreadSanitizer: `tests/run.sh long sanitizers`. It compiles everything again.
#
# Sanitizers are options of nightly compilers; RUSTC_BOOTSTRAP=1 allows them on any compiler.
# ThreadSanitizer needs an instrumented standard library, whose locks and counters would look like
# races otherwise, and so its source: the component rust-src of a rustup toolchain. UCX is never
# instrumented. Its hooks of `mmap` would crash under either sanitizer, and its thread would look
# like a race, so ThreadSanitizer skips test files whose names begin with u.
set -euo pipefail
cd "$(dirname "$0")/.."

export RUSTC_BOOTSTRAP=1 CARGO_INCREMENTAL=0 CARGO_TERM_COLOR=never
export UCX_MEM_EVENTS=n UCX_HANDLE_ERRORS=none
# Some tests check that memory does not grow, so only a little freed memory is kept.
export ASAN_OPTIONS=quarantine_size_mb=1${ASAN_OPTIONS:+:$ASAN_OPTIONS}
host=$(rustc -vV | sed -n 's/^host: //p')
base=${CARGO_TARGET_DIR:-target}
broken=0

# Runs tests with a sanitizer: sanitized NAME ARGUMENTS...
sanitized() {
    local name=$1
    shift
    echo "== $name: cargo test $*"
    RUSTFLAGS="-Zsanitizer=$name" cargo test --target "$host" --target-dir "$base/$name" \
        --locked --no-fail-fast --lib "$@" || broken=1
}

# Skipped: a test whose process ends early and so leaks memory, a test that reads the beginning of
# `mmap`, which the sanitizer replaces, and one that would count the faults of its shadow memory.
sanitized address --tests -p zepto-store -p zepto-transport -p zepto-fuzz -- \
    --skip ucx_process_exits_during_calls \
    --skip ucx_reports_patched_mmap \
    --skip preparer_takes_the_faults

if [ -d "$(rustc --print sysroot)/lib/rustlib/src/rust/library" ]; then
    sanitized thread -Zbuild-std --test '[!u]*' -p zepto-store -p zepto-transport -- --skip ucx:: \
        --skip preparer_takes_the_faults
else
    echo "SKIPPED ThreadSanitizer: it needs the standard library's source (install: rust-src)"
fi
exit "$broken"
