# Nodes, feeds and checks for the scripts in the guest. Nodes are numbered from 1. It is sourced.
# shellcheck shell=dash disable=SC2086  # flags are split into words

data=/tmp node_flags='' client_flags=''
header=symbol,time,kind,price,size
# The rows that have been given to feeds.
rows=0
# All processes share one slow processor.
printf '[idle]\nyield_us = 0\n' >node.toml

# Sets `now` to the seconds since the boot.
clock() { IFS=. read -r now _ </proc/uptime; }

say() { clock && echo "[$now s] $*"; }

# Ends the script with the last lines of all logs, unless a command succeeds: check TEXT COMMAND...
check() {
    local text="$1"
    shift
    "$@" && say "ok: $text" && return
    say "FAILED: $text"
    timeout 10 zepto-host status --at "$(at 1)" >status.log 2>&1
    dmesg | tail -n 3 >kernel.log
    tail -n 25 ./*.log | cut -c 1-300
    exit 1
}

# Repeats a command until it succeeds: within SECONDS COMMAND...
within() {
    clock
    local end=$((now + $1))
    shift
    until "$@"; do
        clock
        [ "$now" -lt $end ] || return
        usleep "${pause_us:-500000}"
    done
}

# Starts a program as if on another machine. Each has an RDMA device, and a user, since processes of
# one user would share memory. It writes NAME.out and NAME.log: spawn NAME MACHINE COMMAND...
spawn() {
    local name="$1" device="rxe$2:1" user="user$2"
    shift 2
    UCX_NET_DEVICES=$device unshare -i su -p "$user" -c "renice 0 -p \$\$; exec $*" \
        >"$name.out" 2>>"$name.log" &
    echo $! >"$name.pid"
}

signal() { kill "-$1" "$(cat "$2.pid")"; }
is_running() { grep -qs ^VmRSS "/proc/$(cat "$1.pid")/status"; }
has_ended() { ! is_running "$1"; }

# ends_with CODE NAME
ends_with() {
    within 90 has_ended "$2" || return
    wait "$(cat "$2.pid")"
    local code=$?
    [ $code -eq "$1" ] || { say "$2 has the exit code $code" && false; }
}

at() { echo "192.0.2.1:900$1"; }
page() { wget -qO- "http://127.0.0.1:990$1/$2" 2>/dev/null; }

# The sum of the samples that match a pattern: metric NODE PATTERN
metric() { page "$1" metrics | grep -E "^$2" | awk '{ sum += $NF } END { print sum + 0 }'; }

flags_of() {
    echo --node-id "n$1" --listen "$(at "$1")" --admin "127.0.0.1:990$1" --insecure-bind --shards 1 \
        --memory 256MiB --partition-bits 5 --config node.toml --data-dir "$data/n$1" $node_flags \
        "$([ "$1" -eq 1 ] || echo --seed "$(at 1)")"
}

launch() { spawn "n$1" "$1" zepto-host run "$(flags_of "$1")"; }
is_ready() { page "$1" readyz >/dev/null; }
has_started() { is_ready "$1" || has_ended "n$1"; }
gets_ready() { within 90 has_started "$1" && is_running "n$1"; }

is_settled() {
    is_ready 1 && [ "$(metric 1 'zepto_partitions_(moving|offline|short_of_copies)')" -eq 0 ]
}

start() {
    local node
    for node in "$@"; do launch "$node"; done
    for node in "$@"; do check "n$node is ready" gets_ready "$node"; done
    check "all copies are in place" within 60 is_settled
}

# Writes the next rows to the file that feeds send: next_file ROWS
next_file() {
    file=from-$rows.csv
    { echo $header && ticks write $rows $((rows + $1)); } >$file
    rows=$((rows + $1))
}

begin_feed() { spawn feed 0 zepto-host feed $file --to "$(at 1)" $client_flags; }
feed() { begin_feed && ends_with 0 feed; }
stored() { metric "$1" 'zepto_store_ticks '; }
has_stored() { [ "$(stored "$1")" -ge "$2" ]; }

# Begins a feed, and returns when a node has stored some of it: feed_until NODE TICKS
feed_until() {
    local goal=$(($(stored "$1") + $2))
    begin_feed
    pause_us=200000 within 60 has_stored "$1" $goal && is_running feed
}

# Whether a node exports every row once, or at least the first ones: exports NODE [ROWS]
exports() {
    timeout 60 zepto-host export --at "$(at "$1")" --format csv 2>export.log |
        ticks check "${2:-$rows}" $rows >rows.log
}
