#!/usr/bin/env bash
# Measures a lane between two machines beside ucx_perftest. Run it on both, with the address of the
# first one. It uses the ports PORT (13337) to PORT + 3, and UCX's variables; see docs/reference/ucx.md.
#   benches/rdma.sh serve ADDRESS
#   benches/rdma.sh measure ADDRESS
set -euo pipefail
cd "$(dirname "$0")/.."
[[ $# = 2 && $1 =~ ^(serve|measure)$ ]] || { sed -n '2,5s/^# //p' benches/rdma.sh >&2; exit 2; }

cargo build --release --locked -p zepto-transport --example lanes
lanes=${CARGO_TARGET_DIR:-target}/release/examples/lanes
address=$2 port=${PORT:-13337}
export UCX_LOG_FILE=stderr UCX_WARN_UNUSED_ENV_VARS=n

if [ "$1" = serve ]; then
    echo "waiting for: benches/rdma.sh measure $address"
    "$lanes" serve "$address:$port"
    for number in 1 2 3; do ucx_perftest -p $((port + number)) >/dev/null; done
    exit
fi

# Prints one figure of ucx_perftest, once its server listens: perftest NUMBER TEST BYTES COLUMN
perftest() {
    local table
    for _ in $(seq 30); do
        if table=$(ucx_perftest "$address" -p $((port + $1)) -t "$2" -s "$3" -n 20000 -f 2>&1); then
            awk -v column="$4" '$1 ~ /^[0-9]+$/ { found = $column } END { print found }' <<<"$table"
            return
        fi
        sleep 1
    done
    echo "$table" >&2
    return 1
}

ours=$("$lanes" ucx "$address:$port")
small=$(perftest 1 ucp_put_lat 64 2)
large=$(perftest 2 ucp_put_lat 4096 2)
puts=$(perftest 3 ucp_put_bw 4096 8)
awk '{
    printf "%-22s %14s %14s %10s\n", "", "64 B, one way", "4 KiB, one way", "slots/s"
    row = "%-22s %11.2f us %11.2f us %8.2f M\n"
    printf row, "a lane, by " $1, $2 / 1000, $3 / 1000, $4
    printf row, "ucx_perftest", $5, $6, $7 * 64 / 1e6
}' <<<"$ours $small $large $puts"
