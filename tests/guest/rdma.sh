#!/usr/bin/env bash
# Runs zepto over RDMA verbs, in an emulated machine with Soft-RoCE. It needs Debian 12 on x86-64.
#   tests/guest/rdma.sh 1.13|1.22 [SCENARIO...]     all scenarios, or those named:
#       start transport cluster kills owner cut
#   ZEPTO           the zepto-host to test [default: that of cargo build]
#   ZEPTO_UCX_TEST  the program of host/net/transport/tests/ucx [default: cargo builds it]
#   ZEPTO_UCX       the folder of UCX 1.22 [default: micromamba installs it]
# Variables that begin with UCX_, and ZEPTO_LOG, apply in the guest.
set -euo pipefail
# shellcheck source=tests/guest/machine.sh
source "$(dirname "$0")/machine.sh"

usage() {
    sed -n '2,8s/^# \?//p' "$0" >&2
    exit 2
}

# Adds UCX with its verbs and the driver of Soft-RoCE: add_ucx PREFIX LIBRARIES ETC
add_ucx() {
    local found loaded=("$2"/{libucp.so.0,ucx/libuct_ib.so.0} "$2"/libibverbs/librxe-*.so)
    found=$("$1/bin/ucx_info" -v)
    [[ $found == *" $version."* ]] || { echo "$1 has no UCX $version: $found" >&2 && exit 1; }
    add_files "${loaded[@]}" "$3/libibverbs.d/rxe.driver"
    LD_LIBRARY_PATH=$2 add_needs "${loaded[@]}"
    echo "export LD_LIBRARY_PATH='$2:$2/libibverbs'" >"$root/environment"
    export -p | sed -nE 's/^declare -x (UCX_|ZEPTO_LOG)/export \1/p' >>"$root/environment"
}

build_transport_test() {
    (cd "$top" && cargo test --profile "${ZEPTO_PROFILE:-dev}" --workspace --locked --test ucx --no-run \
        --message-format json-render-diagnostics) | grep -oP '"executable":"\K[^"]*/ucx-[^"]*'
}

[[ ${1:-} == 1.13 || ${1:-} == 1.22 ]] || usage
version=$1
shift
[ $# -gt 0 ] || set -- start transport cluster kills owner cut
for name in "$@"; do grep -q "^scenario_$name()" "$here/inside/rdma.sh" || usage; done

begin_guest
provide rdma=iproute2
# The wc of busybox is slow.
for name in ip rdma tc wc; do add_program "$(command -v $name)" $name; done
add_modules crc32_generic veth bridge sch_ingress cls_u32 act_gact rdma_rxe
if [ "$version" = 1.13 ]; then
    provide ucx_info=ucx-utils /etc/libibverbs.d/rxe.driver=ibverbs-providers
    add_ucx /usr /usr/lib/x86_64-linux-gnu /etc
else
    ucx=$(realpath -m "${ZEPTO_UCX:-$target/tools/ucx-$version}")
    [ -n "${ZEPTO_UCX:-}" ] || [ -d "$ucx" ] || borrow "ucx-$version" "ucx=$version"
    add_ucx "$ucx" "$ucx/lib" "$ucx/etc"
fi
[[ $* != *transport* ]] || add_program "${ZEPTO_UCX_TEST:-$(build_transport_test)}" transport-test

for name in "$@"; do
    if [ "$name" = cluster ]; then
        # On a slow processor, heartbeats alone come near a byte for each tick.
        slowness=0 boot "rdma.sh $name" || code=1
    else
        boot "rdma.sh $name" || code=1
    fi
done
exit "${code:-0}"
