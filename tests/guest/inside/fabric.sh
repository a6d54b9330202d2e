# An RDMA network of Soft-RoCE devices on one switch, and what the kernel counts of it. rxe0 is for
# clients, and rxe1 to rxe3 are for the nodes. TCP does not pass the switch. It is sourced.
# shellcheck shell=dash

tracing=/sys/kernel/tracing

# Without their folder, ip and tc would be those of busybox.
build_fabric() {
    local n other opcode
    echo 1 >/proc/sys/net/ipv4/conf/all/accept_local
    {
        echo link add switch up type bridge
        for n in 0 1 2 3; do
            echo link add card$n address 02:00:00:00:00:0$n mtu 9000 type veth peer name port$n
            echo link set port$n mtu 9000 master switch up
            echo link set card$n up
            echo address add 198.51.100.1$n/24 dev card$n
            for other in 0 1 2 3; do
                echo neighbour add 198.51.100.1$other lladdr 02:00:00:00:00:0$other dev card$n
            done
        done
    } | /bin/ip -batch - || return
    {
        # Behind IP and UDP comes the opcode. 6 to 11 are the packets of RDMA writes.
        for n in 0 1 2 3; do
            echo actions add action pass index 1$n
            echo qdisc add dev port$n ingress
            for opcode in '6 0xfe' '8 0xfc'; do
                echo filter add dev port$n ingress protocol ip u32 match ip dport 4791 0xffff \
                    match u8 "$opcode" at 28 action gact index 1$n
            done
        done
    } | /bin/tc -batch - || return
    for n in 0 1 2 3; do rdma link add rxe$n type rxe netdev card$n || return; done
    chmod 666 /dev/infiniband/*
}

# The link stays up, and loses every packet.
cut_path() { /bin/ip link set "port$1" nomaster; }
repair_path() { /bin/ip link set "port$1" master switch; }

# The bytes of RDMA writes that one device has sent, or all: written_bytes [DEVICE]
written_bytes() {
    /bin/tc -s actions list action gact | awk -v wanted="^1${1:-}" '
        $1 == "index" { counts = $2 ~ wanted }
        $1 == "Sent" && counts { sum += $2 }
        END { print sum + 0 }'
}

# With headers, and with the heartbeats over UDP.
tcp_bytes() { cat /sys/class/net/lo/statistics/tx_bytes; }

count_registrations() {
    mount -t tracefs tracing $tracing &&
        echo 'p:registration rxe_reg_user_mr' >$tracing/kprobe_events &&
        echo 1 >$tracing/events/kprobes/registration/enable
}

registrations() { awk '{ print $2 }' $tracing/kprobe_profile; }
