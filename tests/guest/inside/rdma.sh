# The scenarios over RDMA, one for each boot: rdma.sh SCENARIO
# shellcheck shell=dash source-path=SCRIPTDIR
. /nodes.sh
. /fabric.sh
node_flags='--transport ucx --ucx-clients' client_flags='--transport ucx'
# The processes must not share memory. With its check, UCX drops all datagrams of Soft-RoCE.
export UCX_TLS=rc_verbs,ud_verbs UCX_UD_VERBS_ETH_DGID_CHECK=n
# shellcheck source=/dev/null
. /environment

# Whether a node has lanes to such peers, and all go this way: goes_by WAY NODE PEER...
goes_by() {
    local way="$1" peer
    page "$2" metrics | grep '^zepto_ucx_lanes{.* [1-9]' >lanes.log
    shift 2
    for peer in "$@"; do
        [ "$(grep "peer=\"$peer\"" lanes.log | grep -o 'way="[a-z]*"')" = "way=\"$way\"" ] || return
    done
}

all_put_to() { goes_by puts 1 "$@" && goes_by puts 2 "$@" && goes_by puts 3 "$@"; }
has_line() { grep -qE "$2" "$1" || { cat "$1" && false; }; }

subscribe() { spawn watch 0 zepto-host watch "'*'" --from 0 --csv --at "$(at 1)" "$client_flags"; }
has_watched() { [ "$(/bin/wc -l <watch.out)" -gt "$rows" ]; }
watches_all() { within 60 has_watched && ticks check "$rows" "$rows" <watch.out >rows.log; }

# Begins a feed that stays, and reads what `stream` writes.
open_stream() {
    mkfifo -m 666 stream
    spawn feed 0 zepto-host feed - --to "$(at 1)" "$client_flags" '<stream'
    exec 3>stream
    echo "$header" >&3
}

# Sends more rows, and waits until the subscriber has them: stream ROWS
stream() {
    rows=$((rows + $1))
    timeout 60 ticks write $((rows - $1)) $rows >&3 && within 60 has_watched
}

close_stream() {
    exec 3>&-
    check "the feed ends" ends_with 0 feed
    check "the subscriber has every row once" watches_all
}

begin_streaming_cluster() {
    start 1 2 3
    subscribe
    open_stream
    check "ticks reach the subscriber" stream 20000
    check "all lanes go by puts" within 30 all_put_to replica owner producer subscriber
}

ends_healthy() {
    next_file 4000
    check "another feed ends" feed
    check "copies go by puts" within 30 all_put_to replica owner
    check "every row is there once" exports 3
}

# doctor EXIT_CODE PATTERN
doctor() {
    spawn doctor 1 zepto-host doctor "$(flags_of 1)"
    ends_with "$1" doctor || { cat doctor.out && return 1; }
    has_line doctor.out "$2"
}

scenario_start() {
    unset UCX_TLS
    start 1
    check "doctor finds the device, beside the node" doctor 0 'RDMA devices: .*rxe1'
    signal TERM n1
    check "n1 stops cleanly" ends_with 0 n1

    ulimit -l 8192
    launch 1
    check "with 8 MiB of locked memory, n1 refuses to start" ends_with 1 n1
    tail -n 1 n1.log >refusal
    check "it names the amount and the remedy" has_line refusal 'MiB.*ulimit -l|ulimit -l.*MiB'
    check "so does doctor" doctor 1 '^error .*ulimit -l'
    ulimit -l unlimited

    /bin/ip link set card2 down
    chmod 600 /dev/infiniband/uverbs3
    check "doctor finds a port that is down" doctor 0 '^warning .*rxe2:1 is DOWN'
    check "and a device that it cannot open" has_line doctor.out '^warning .*rxe3.*uverbs3'
}

scenario_transport() {
    ZEPTO_UCX_WAY=puts spawn tests 1 transport-test --test-threads 1 --nocapture paired:: '>&2'
    check "the tests end" within 600 has_ended tests
    check "they pass" ends_with 0 tests
    check "$(grep -o '[0-9]* passed' tests.log | tail -n 1)" has_line tests.log 'ok\. [1-9][0-9]* passed'
}

scenario_cluster() {
    local ticks=100000 written tcp registered
    check "the kernel counts registrations" count_registrations
    # As much as the manual asks for.
    ulimit -l $((128 * 1024))
    begin_streaming_cluster
    written=$(written_bytes) tcp=$(tcp_bytes) registered=$(registrations)
    check "$ticks more ticks reach the subscriber" stream $ticks
    written=$((($(written_bytes) - written) / ticks)) tcp=$(($(tcp_bytes) - tcp))
    # To the owner, the replica and the subscriber.
    check "RDMA writes carry $written bytes a tick" [ $written -ge $((3 * 64)) ]
    check "TCP carries $tcp bytes in all" [ $tcp -lt $ticks ]
    check "$registered registrations came before, and $(($(registrations) - registered)) since" \
        [ $((registered > 0 && $(registrations) == registered)) -eq 1 ]
    say "n1 has locked $(awk '/^VmPin/ { print $2 }' "/proc/$(cat n1.pid)/status") KiB"
    zepto-host status --at "$(at 1)" >status.log
    check "status shows the lanes" has_line status.log 'lanes by puts: [1-9]'
    close_stream
    check "every row is there once" exports 1
    # The copies that the others have got now answer.
    signal KILL n3
    check "also without n3" within 60 exports 2
}

scenario_kills() {
    start 1 2 3
    subscribe
    next_file 30000
    check "a feed is under way" feed_until 3 4000
    signal KILL watch
    signal KILL feed
    check "after kills of subscriber and producer, the feed is repeated" feed
    check "copies still go by puts" all_put_to replica owner
    next_file 30000
    check "a feed is under way" feed_until 3 4000
    signal KILL n3
    check "it survives the kill of n3, which reads and writes lanes" ends_with 0 feed
    start 3
    ends_healthy
}

scenario_owner() {
    start 1 2 3
    next_file 30000
    check "a feed is under way" feed_until 3 4000
    # Its device goes on filling its rings, so it will wake up with ticks to copy.
    signal STOP n3
    check "it ends while n3 is paused" ends_with 0 feed
    next_file 30000
    check "a feed to the new owners is under way" feed_until 1 4000
    local before
    before=$(written_bytes 3)
    signal CONT n3
    check "n3 wakes up, and ends by itself" ends_with 1 n3
    local written=$(($(written_bytes 3) - before))
    check "it has sent $written bytes of RDMA writes as a former owner" [ $written -gt 0 ]
    check "the feed ends" ends_with 0 feed
    start 3
    ends_healthy
}

# A producer changes its lanes only while its thread calls it.
streams_by_puts() { stream 40 && all_put_to replica owner producer subscriber; }

scenario_cut() {
    begin_streaming_cluster
    cut_path 3
    clock
    local cut="$now" written
    check "ticks arrive while the path to n3 is cut" stream 4000
    check "that took $((now - cut)) s, and a failover takes 10 s" [ $((now - cut)) -le 10 ]
    check "the lanes of n3 go over TCP" within 5 goes_by tcp 3 replica owner producer subscriber
    sleep $((cut + 60 - now))
    check "ticks arrive after a minute" stream 4000
    repair_path 3
    check "all lanes return to puts" within 40 streams_by_puts
    written=$(written_bytes)
    check "ticks arrive after the repair" stream 4000
    check "as RDMA writes" [ $(($(written_bytes) - written)) -ge $((4000 * 3 * 64)) ]
    close_stream
    check "every row is there once" exports 3
}

check "the RDMA network is up" build_fabric
"scenario_$1"
