#!/usr/bin/env bash
# Measures the cost of a tick in C++ with libzepto and in Rust, both to the same node, and in C++ to
# a node in the same process. Prints medians; see benches/README.md.
#   benches/capi.sh [RUNS]
set -euo pipefail
cd "$(dirname "$0")/.."

runs=${1:-9} rounds=100
cargo build --release --locked -p zepto-host -p zepto-capi
cargo build --release --locked -p zepto-client --example ingest
target=${CARGO_TARGET_DIR:-target}/release
work=$(mktemp -d)
# shellcheck source=benches/node.sh
. benches/node.sh
trap 'stop_node; rm -rf "$work"' EXIT
host/capi/install.sh --prefix "$work/prefix" --from "$target" >/dev/null
c++ -std=c++17 -O2 -I"$work/prefix/include" benches/capi/ingest.cpp -o "$work/ingest" \
    -L"$work/prefix/lib" -lzepto -Wl,-rpath,"$work/prefix/lib"

start_node "$target/zepto-host" "$work/node" --memory 4GiB
for run in $(seq "$runs"); do
    "$target/examples/ingest" "$at" "$rounds"
    "$work/ingest" "$at" "$rounds"
    "$work/ingest" own "$work/own-$run" "$rounds"
    rm -rf "$work/own-$run"
done >>"$work/all"

median() { awk -v what="$1" -v place="$2" '$1 == what { print $place }' "$work/all" | sort -n |
    awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
for what in rust cpp own; do
    echo "$what: ingest $(median $what 2) ns, of a batch of 256 $(median $what 3) ns," \
        "flush of one $(median $what 4) ns"
done
echo "vwap over 1,000,000 ticks: $(median vwap 2) ns"
