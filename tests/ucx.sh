#!/usr/bin/env bash
# Repeats the tests of real nodes over UCX, for each value of UCX_TLS. Takes a quarter of an hour,
# so only `run.sh long` has it.   tests/ucx.sh [FILTER...]   (filters of cargo test: failover::)
set -euo pipefail
cd "$(dirname "$0")/.."

export CARGO_INCREMENTAL=0 CARGO_TERM_COLOR=never ZEPTO_TRANSPORT=ucx
cargo build --profile ci --workspace --lib --bins --tests --locked
failed=()
for lanes in shm tcp tcp,shm; do
    echo "== over $lanes"
    # Machines share no memory, so their tests need TCP.
    machines=$([ "$lanes" = shm ] || echo "--test namespaces")
    # shellcheck disable=SC2086  # two words or none are meant
    UCX_TLS=$lanes cargo test --profile ci --workspace --locked --test process $machines -- "$@" ||
        failed+=("$lanes")
done
[ ${#failed[@]} -eq 0 ] || { echo "failed over: ${failed[*]}"; exit 1; }
