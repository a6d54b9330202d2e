#!/usr/bin/env bash
# Measures what grows with the length of a history, on one node with 300 and with 3,000 days. It
# needs jq and curl, and prints a column for each length.
#   benches/growth.sh PROGRAM [DAYS...]
set -euo pipefail
# shellcheck source=benches/node.sh
source "$(dirname "$0")/node.sh"
host=$(realpath "$1")
shift
[ $# -gt 0 ] || set -- 300 3000
work=$(mktemp -d)
trap '{ jobs -p | xargs -r kill -9 || true; wait; } 2>/dev/null; rm -rf "$work"' EXIT

FIRST_DAY=15000
TICKS_A_DAY=20000
SYMBOLS=500
printf '[journal]\ncheckpoint_bytes = "4MiB"\n' >"$work/node.toml"
printf '[snapshots]\ndir = "%s"\n' "$work/a/snapshots" >"$work/shared.toml"

start() {
    start_node "$host" "$work/a" --memory 64MiB --shards 1 --partition-bits "${bits:-12}" \
        --config "$work/node.toml" --admin 127.0.0.1:0
    export ZEPTO_AT=$at
    admin=$(jq -r .admin "$work/a/announced")
    until curl --noproxy '*' -fs "$admin/readyz" >/dev/null; do sleep 0.05; done
}
metric() { curl --noproxy '*' -fs "$admin/metrics" | awk -v name="$1" '$1 == name { print $2 + 0 }'; }
date_of() { date -ud "@$(((FIRST_DAY + $1) * 86400))" +%F; }

# rows FIRST DAYS SYMBOLS NEW: each day has so many symbols, and with NEW=1 none of the day before.
rows() {
    awk -v first=$((FIRST_DAY + $1)) -v days="$2" -v symbols="$3" -v new="$4" -v n=$TICKS_A_DAY 'BEGIN {
        print "ts_ns,symbol,price,size"
        for (day = first; day < first + days; day++) for (i = 0; i < n; i++)
            printf "%d%09d,S%d,%d,%d\n", day * 86400 + 50400 + i, rand() * 1e9,
                new * day * symbols + i % symbols, 10000 + rand() * 200, 1 + rand() * 500
    }'
}
feed() { rows "$@" | "$host" feed - >/dev/null; }

# Waits until no checkpoint has come for five seconds.
rest() {
    local before=-1
    until [ "$before" = "$(metric zepto_journal_checkpoints_total)" ]; do
        before=$(metric zepto_journal_checkpoints_total)
        sleep 5
    done
}

# The microseconds of the processor that some threads have used.
micros() { for thread; do cat "$thread/schedstat"; done | awk '{ sum += $1 } END { printf "%d\n", sum / 1e3 }'; }
written() { awk '$1 == "wchar:" { print $2 }' "$1/io"; }
checkpointer() { dirname "$(grep -l zepto-save /proc/"$node"/task/*/comm)"; }
median() { sort -n | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
row() { printf '%s\t%s\n' "$@"; }

# Prints the KiB that checkpoints write for a command.
written_by() {
    local before
    before=$(written "$(checkpointer)")
    "$@" >/dev/null
    rest
    echo $((($(written "$(checkpointer)") - before) / 1024))
}
written_by_deletion() { written_by "$host" delete "$@" --yes; }

# measure_days DAYS BITS: the node has 2^BITS partitions.
measure_days() {
    local days=$1 bits=$2 thread ticks=$(($1 * TICKS_A_DAY))
    row partitions $((1 << bits))
    start
    feed 0 "$days" $SYMBOLS 0
    rest
    # Merges come in rounds of all sizes, so only the whole history has its share of each.
    thread=$(checkpointer)
    row 'checkpoints and merges, bytes written for a tick' $(($(written "$thread") / ticks))
    row 'the same, ns of the processor' $(($(micros "$thread") * 1000 / ticks))
    row 'a day on disk, KiB' $(($(metric zepto_journal_checkpoint_bytes) / days / 1024))
    : >"$work/starts"
    for _ in {1..9}; do
        stop_node
        start
        echo "$(micros /proc/"$node"/task/*) $(awk '$1 == "RssAnon:" { print $2 }' "/proc/$node/status")" >>"$work/starts"
    done
    row 'a start, ms of the processor' $(($(cut -d' ' -f1 "$work/starts" | median) / 1000))
    row 'memory after it, MiB' $(($(cut -d' ' -f2 "$work/starts" | median) / 1024))
    row 'deleting three evicted ticks, KiB written' \
        "$(written_by_deletion S$((SYMBOLS - 1)) --from "$(date_of 99)" --to "$(date_of 99)T14:25:01")"
    row 'expiring a day, KiB written' "$(written_by_deletion --all-symbols --to "$(date_of 1)")"
    row 'deleting a day in the middle, KiB written' \
        "$(written_by_deletion --all-symbols --from "$(date_of 150)" --to "$(date_of 151)")"
    rows 200 1 $SYMBOLS 0 >"$work/day.csv"
    row 'replacing a day, KiB written' "$(written_by "$host" feed "$work/day.csv" --overlap replace)"
    stop_node
}

# Each day has 10,000 new symbols, and there is a day for every 30 of the other history.
measure_symbols() {
    local last=$(($1 / 30 - 1)) before
    start
    feed 0 $((last + 1)) 10000 1
    rest
    stop_node
    start
    row 'expired symbols: a start, ms of the processor' $(($(micros /proc/"$node"/task/*) / 1000))
    row 'memory after it, MiB' $(($(awk '$1 == "RssAnon:" { print $2 }' "/proc/$node/status") / 1024))
    rest
    before=$(micros /proc/"$node"/task/*)
    for _ in {1..20}; do
        "$host" export --from "$(date_of $last)T14:00" --to "$(date_of $last)T14:01" >/dev/null 2>&1
    done
    row 'a minute of all symbols, µs of the processor' $((($(micros /proc/"$node"/task/*) - before) / 20))
    stop_node
}

# The bytes of the snapshots of some nodes, each file counted once.
snapshot_bytes() {
    for name; do find "$work/$name" -path '*/snapshots/*' -type f -printf '%i %s\n'; done |
        sort -u | awk '{ sum += $2 } END { print sum + 0 }'
}

settle() {
    until "$host" status --json | jq -e ".moving + .short_of_copies == 0 and
        ([.members[] | select(.copies > 0)] | length) == $1" >/dev/null; do sleep 1; done
}

# Three nodes with two copies have a snapshot. A fourth one joins, and they make another. With
# flags, they share the directory of the first one.
measure_join() {
    local days=$1 name full nodes=() seeds=()
    shift
    for name in a b c d; do
        if [ $name = d ]; then
            settle 3
            feed 0 "$days" $SYMBOLS 0
            "$host" snapshot create >/dev/null
            full=$(snapshot_bytes a b c)
        fi
        start_member "$host" "$work/$name" --node-id $name --shards 1 --memory 256MiB "${seeds[@]}" "$@"
        nodes+=("$node") seeds=(--seed "$at")
        export ZEPTO_AT=$at
    done
    settle 4 && sleep 5 && settle 4
    "$host" snapshot create >/dev/null
    local old=$((($(snapshot_bytes a b c) - full) * 1000 / full))
    if [ $# -gt 0 ]; then
        row 'the same, all nodes in a shared directory' $old
    else
        row 'a snapshot after a join, ‰ of a full one: old nodes' $old
        row 'the same, the new node' $(($(snapshot_bytes d) * 1000 / full))
    fi
    { kill -9 "${nodes[@]}" && wait "${nodes[@]}"; } 2>/dev/null || true
}

columns=()
for days; do
    {
        row days "$days"
        for partition_bits in 12 2; do
            measure_days "$days" $partition_bits
            rm -rf "$work/a"
        done
        measure_symbols "$days"
        rm -rf "$work/a"
        measure_join "$days"
        rm -rf "$work"/[a-d]
        measure_join "$days" --config "$work/shared.toml"
        rm -rf "$work"/[a-d]
    } >"$work/$days.column"
    columns+=("$work/$days.column")
done
awk -F'\t' '{ name[FNR] = $1; values[FNR] = values[FNR] sprintf("%10s", $2) }
    END { for (i = 1; i in name; i++) printf "%-56s%s\n", name[i], values[i] }' "${columns[@]}"
