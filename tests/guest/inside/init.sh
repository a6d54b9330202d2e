#!/bin/busybox sh
# The first process of the guest. Runs a script, and tells the host how it ended.
# shellcheck shell=dash
/bin/busybox --install -s /bin
export PATH=/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mkdir -m 1777 /dev/shm
chmod 1777 /tmp
chmod 755 /
stty -onlcr
for module in /modules/*; do insmod "$module"; done
echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6
ip link set lo up
# On a loopback address, a node would keep UCX away from other devices.
ip address add 192.0.2.1/32 dev lo
ulimit -l unlimited
ulimit -n 65536
cd /tmp || exit
# The script goes before the programs, so that it can act in the middle of their work.
renice -n -15 -p $$
script=$1
shift
sh -u "/$script" "$@"
echo "guest: exit $?"
read -r _
