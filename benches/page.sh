#!/usr/bin/env bash
# Times the answers of the web page in a large cluster on this machine.
#   benches/page.sh PROGRAM [NODES [SYMBOLS]]
set -euo pipefail
host=$(realpath "$1") nodes=${2:-30} symbols=${3:-1000000}
export ZEPTO_AT=127.0.0.1:26001
page=http://127.0.0.1:26000
work=$(mktemp -d)
trap '{ jobs -p | xargs -r kill -9 || true; wait; } 2>/dev/null; rm -rf "$work"' EXIT
get() { curl -sf --noproxy '*' "$@"; }

more=(--admin "${page#*//}")
for number in $(seq "$nodes"); do
    "$host" --node-id "node-$number" --listen "127.0.0.1:$((26000 + number))" --data-dir "$work/$number" \
        --shards 1 --partition-bits 8 --announce "${more[@]}" >"$work/$number.out" 2>"$work/$number.log" &
    until [ -s "$work/$number.out" ]; do
        kill -0 $! || { cat "$work/$number.log"; exit 1; }
        sleep 0.1
    done
    more=(--seed "$ZEPTO_AT")
done
until get "$page/status" | grep '"short_of_copies":0,"moving":0' >/dev/null; do sleep 1; done
{ echo ts_ns,symbol,price,size; seq -f '1723161600000000000,S%.0f,1,1' "$symbols"; } | "$host" feed -

echo 'route, median seconds of nine, bytes'
for route in cluster clients catalogue symbols?text=99 {ticks,bars,book}?symbol=S1; do
    # Visitors share a view of the cluster for a second.
    for _ in {1..9}; do
        sleep 1.1
        get -o /dev/null -w "$route %{time_total} %{size_download}\n" "$page/page/$route"
    done | sort -k2 -g | sed -n 5p
done
