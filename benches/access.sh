#!/bin/bash
# What roles and TLS cost a tick: benches/access.sh target/shipped/zepto-host
# It needs root for a second host on this machine, valgrind and openssl.
set -euo pipefail
host=$(realpath "$1") work=$(mktemp -d) node=
trap '[ -z "$node" ] || kill -KILL "$node"; rm -rf "$work"' EXIT
cd "$work"
umask 077

issue() { openssl req -x509 -newkey ed25519 -nodes -keyout "$1.private" -out "$1.crt" -subj "/CN=$1" "${@:2}" 2>/dev/null; }
signed=(-CA ca.crt -CAkey ca.private -addext basicConstraints=CA:FALSE -addext)
issue ca
issue node "${signed[@]}" subjectAltName=IP:127.0.0.1
issue tls "${signed[@]}" subjectAltName=DNS:tls
cat tls.crt tls.private ca.crt >tls.key
openssl rand -hex 32 >secret.key
add() { "$host" access add "$@" --role producer --file access.toml >/dev/null; }
add restricted --symbols 'S*' --table 0 --key-file restricted.key
add noise --key-file noise.key
add tls --certificate tls
rows=2000000
awk -v rows=$rows 'BEGIN { print "ts_ns,symbol,kind,price,size"
    for (n = 0; n < rows; n++) printf "1723075200%09d,S%d,trade,%d,1\n", n, n % 16, 100 + n % 7 }' >ticks.csv

# Starts a new node behind a command.
start() {
    rm -rf data announced
    "$@" "$host" --node-id a --listen 127.0.0.1:0 --announce --data-dir data --shards 1 --secret-file secret.key \
        --access-file access.toml --tls-cert node.crt --tls-key node.private --tls-ca ca.crt >announced 2>log &
    node=$!
    until [ -s announced ]; do kill -0 "$node"; sleep 0.1; done
    at=$(grep -o '127.0.0.1:[0-9]*' announced)
}
stop() { kill "$node"; wait "$node"; node=; }
feed() { "$host" feed ticks.csv --again --json --to "$at" --secret-file "$1.key" --table "${2:-0}"; }

for key in secret restricted; do
    start valgrind --tool=callgrind --fair-sched=yes --callgrind-out-file=counts '--toggle-collect=*IngestLanes<T>::drain::{{closure}}'
    feed $key >/dev/null
    stop
    awk -v key=$key -v rows=$rows '/^totals:/ { printf "%s: %.1f instructions a tick\n", key, $2 / rows }' counts
done

# With another boot id, the node shares no memory with the feed.
echo other >boot
start unshare --mount sh -c 'mount --bind boot /proc/sys/kernel/random/boot_id && exec "$@"' sh
table=0
for _ in 1 2 3 4 5 6 7 8 9; do
    for key in noise tls; do
        table=$((table + 1))
        feed $key $table | grep -oP '"ticks_per_s":\K[0-9]+' >>$key.rates
    done
done
stop
for key in noise tls; do
    sort -n $key.rates | paste -s | awk -v key=$key '{ print key ": " $5 " ticks/s (" $1 " to " $9 ")" }'
done
