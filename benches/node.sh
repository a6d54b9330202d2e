# Starts and stops nodes, for scripts that source this file.
# shellcheck shell=bash

node=

# start_member ZEPTO_HOST DIRECTORY [FLAG...]: starts a node, and sets `at` to its address.
start_member() {
    local host=$1 directory=$2
    shift 2
    mkdir -p "$directory"
    rm -f "$directory/announced"
    "$host" --listen 127.0.0.1:0 --data-dir "$directory/data" \
        --announce "$@" >"$directory/announced" 2>"$directory/log" &
    node=$!
    until [ -s "$directory/announced" ]; do
        kill -0 "$node" || { cat "$directory/log" >&2; exit 1; }
        sleep 0.05
    done
    # shellcheck disable=SC2034  # the caller uses it
    at=$(jq -r .address "$directory/announced")
}

# The same for the only node of a cluster.
start_node() { start_member "$@" --node-id a --copies 1; }

# Stops the last node, if it runs, and waits until it has ended.
stop_node() {
    [ -z "$node" ] || { kill "$node" && wait "$node"; } 2>/dev/null || true
    node=
}
