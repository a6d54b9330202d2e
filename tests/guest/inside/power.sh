# One boot between two power cuts. It checks what the earlier cuts have left. Then it finishes one
# feed, and has the power cut in the next: power.sh NODES EARLIER_CUTS [DURABILITY PERCENT]
# shellcheck shell=dash source=tests/guest/inside/nodes.sh
. /nodes.sh
nodes=$1 cuts=$2 data=/mnt
finished=4000 interrupted=60000

check "the disk is mounted" mount -t ext4 /dev/vda /mnt
chmod 777 /mnt
# Cuts should meet checkpoints, too.
printf '[journal]\ncheckpoint_bytes = "256KiB"\n' >>node.toml
# shellcheck disable=SC2046  # one word for each node
start $(seq "$nodes")

if [ "$cuts" -gt 0 ]; then
    check "the cut has lost a file that was not synced" [ ! -s "/mnt/unsynced-$cuts" ]
    safe=$((cuts * (finished + interrupted) - interrupted))
    rows=$safe
    next_file $interrupted
    check "finished feeds have lost no row" exports 1 $safe
    say "$(($(cat rows.log) - safe)) of $interrupted rows of the interrupted feed have survived"
    check "no file counts as damaged" [ -z "$(find /mnt -name 'damaged-*')" ]
    check "the interrupted feed is repeated" feed
    check "every row is there once" exports "$nodes"
fi
[ $# -gt 2 ] || exit 0

client_flags="--durability $3"
next_file $finished
check "a feed ends" feed
next_file $interrupted
echo lost >"/mnt/unsynced-$((cuts + 1))"
share=$((nodes == 1 ? interrupted : 2 * interrupted / nodes))
check "the next feed is at $4 %" feed_until 1 $((share * $4 / 100))
# The feed must not end while the host is on its way.
signal STOP feed
echo 'guest: cut the power'
read -r _
