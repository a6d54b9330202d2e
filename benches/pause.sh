#!/usr/bin/env bash
# Times `rebalance pause` while a fourth node gets its share: from the start of the command until
# `status` shows that nothing moves. It needs jq.
#   benches/pause.sh PROGRAM
set -euo pipefail
# shellcheck source=benches/node.sh
source "$(dirname "$0")/node.sh"
host=$(realpath "$1")
work=$(mktemp -d)
trap '{ jobs -p | xargs -r kill -9 || true; wait; } 2>/dev/null; rm -rf "$work"' EXIT

# Waits until the status meets a condition of jq.
await() {
    local end=$((SECONDS + 60))
    until "$host" status --json | jq -e "$1" >/dev/null; do
        [ $SECONDS -lt $end ] || { echo "after a minute, the status lacks: $1" >&2; exit 1; }
    done
}

start_member "$host" "$work/a" --node-id a
export ZEPTO_AT=$at
for name in b c; do start_member "$host" "$work/$name" --node-id "$name" --seed "$ZEPTO_AT"; done
await '.short_of_copies == 0 and .moving == 0'
{ echo ts_ns,symbol,price,size; seq 1000000 | awk '{ printf "1723161600%09d,S%d,1,1\n", $1, $1 % 1000 }'; } |
    "$host" feed - >/dev/null
"$host" rebalance limit 64KiB >/dev/null
start_member "$host" "$work/d" --node-id d --seed "$ZEPTO_AT"

echo 'milliseconds of nine pauses, in ascending order'
for _ in {1..9}; do
    await '.moving > 0'
    begun=$(date +%s%3N)
    "$host" rebalance pause >/dev/null
    await '.moving == 0'
    echo $(($(date +%s%3N) - begun))
    "$host" rebalance resume >/dev/null
done | sort -n | xargs
