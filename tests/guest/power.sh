#!/usr/bin/env bash
# Cuts the power of an emulated machine in the middle of feeds. It needs Debian 12 on x86-64.
#   tests/guest/power.sh [NODES...]     three cuts for each size of cluster [default: 1 3]
#   ZEPTO           the zepto-host to test [default: that of cargo build]
set -euo pipefail
# shellcheck source=tests/guest/machine.sh
source "$(dirname "$0")/machine.sh"

[ $# -gt 0 ] || set -- 1 3
[[ "$* " =~ ^([1-9]\ )+$ ]] || { sed -n '2,4s/^# \?//p' "$0" >&2 && exit 2; }
begin_guest
provide mkfs.ext4=e2fsprogs
add_modules crc32c_generic virtio_pci virtio_blk ext4
for nodes in "$@"; do
    disk=$(mktemp)
    mkfs.ext4 -q -E lazy_itable_init=0 "$disk" 2G
    boot "power.sh $nodes 0 replicated 50" "$disk"
    boot "power.sh $nodes 1 synced 40" "$disk"
    boot "power.sh $nodes 2 replicated 10" "$disk"
    boot "power.sh $nodes 3" "$disk"
done
