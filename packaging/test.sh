#!/usr/bin/env bash
# Builds the packages from programs that exist already, and uses what is in them: a node takes ticks,
# answers queries, has the ticks again after a kill, and stops, as an ordinary user whose root file
# system is read-only.
#   packaging/test.sh [TARGET_DIR]
# The default is target/debug. It needs root, for mounts and a network of its own, and dpkg-dev.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ "$(id -u)" -ne 0 ] || ! command -v dpkg-shlibdeps >/dev/null; then
    echo 'SKIPPED packages: their test needs root and dpkg-dev'
    exit
fi
if [ "${1:-}" != inside ]; then
    # The notices need the sources of all crates, and there is no network inside.
    cargo fetch -q --locked --target "$(rustc --print host-tuple)"
    exec unshare --mount --net --pid --fork --kill-child "$0" inside "$@"
fi
from=${2:-${CARGO_TARGET_DIR:-target}/debug}
work=$(mktemp -d)
trap 'umount --lazy --recursive "$work"/*/ 2>/dev/null || true; rm -rf "$work"' EXIT
ip link set lo up
user=65532 at=127.0.0.1:9000 passed=0

ok() { passed=$((passed + 1)) && echo "test $1 ... ok"; }

# Fails with what was printed, unless it contains a text: shows TEXT COMMAND...
shows() {
    local text=$1 output
    shift
    output=$("$@" 2>&1) && [[ $output == *"$text"* ]] && return
    printf '%s\n' "failed, or printed no \"$text\": $*" "$output" >&2
    return 1
}

# Starts a node with the command in $inside, sets $node, and waits for it: start ARGUMENTS...
start() {
    "${inside[@]}" zepto-host run --node-id a "$@" 2>"$work/log" &
    node=$!
    local tries=0
    until "${inside[@]}" zepto-host query count --at $at >/dev/null 2>&1; do
        if ! kill -0 $node 2>/dev/null || [ $((tries += 1)) -gt 100 ]; then
            cat "$work/log"
            return 1
        fi
        sleep 0.2
    done
}

# Starts a node in $root, which becomes read-only, and uses it: use ARGUMENTS...
use() {
    mount --bind "$root" "$root"
    mount -o remount,bind,ro "$root"
    mount -t proc proc "$root/proc"
    mount -t tmpfs -o uid=$user,gid=$user tmpfs "$root/var/lib/zepto"
    local inside=(chroot "--userspec=$user:$user" "$root")
    local node
    start "$@"
    printf 'ts_ns,symbol,kind,price,size\n1723161600000000000,spot:BTCUSDT,trade,61700.5,0.25\n' |
        "${inside[@]}" zepto-host feed - --to $at
    kill -KILL "$node"
    wait "$node" 2>/dev/null || [ $? -eq 137 ]
    start "$@"
    shows 61700.5 "${inside[@]}" zepto-host query vwap spot:BTCUSDT --at $at
    [ ! -e "$root/usr/bin/feed" ] || shows 'acknowledged 100000, refused 0' "${inside[@]}" feed $at
    kill "$node"
    wait "$node"
}

packaging/image.sh --from "$from" --to "$work"
root=$work/image
mkdir "$root"
tar -xOf "$work"/zepto-image_*.tar layer.tar.gz | tar -xz -C "$root"
shows 'BEGIN CERTIFICATE' head -n 1 "$root/etc/ssl/certs/ca-certificates.crt"
cp -a "$root" "$work/system"
use --data-dir /var/lib/zepto
ok image

# The package lies over the files of the image, which have the libraries that it depends on.
DEBFULLNAME=Test DEBEMAIL=test@zepto.invalid DPKG_DEB_COMPRESSOR_TYPE=none \
    packaging/deb.sh --from "$from" --to "$work"
package=$(echo "$work"/zepto_*.deb)
shows 'libc6 (>= ' dpkg-deb --field "$package" Depends
shows /etc/zepto/node.toml dpkg-deb --info "$package" conffiles
root=$work/system
dpkg-deb --fsys-tarfile "$package" | tar -x -C "$root" --exclude='*.a'
shows 'Test <test@zepto.invalid>' dpkg-deb --field "$package" Maintainer
doc=$root/usr/share/doc/zepto
shows "$(dpkg-deb --field "$package" Version)" dpkg-parsechangelog -l "$doc"/changelog*.gz -S Version
shows 'Apache Software Foundation' zgrep -m 1 'Apache Software Foundation' "$doc/notices.gz"
shows zp_plan_begin grep -m 1 zp_plan_begin "$root/usr/include/zepto_plugin.h"
shows '# Writing plugins' head -n 1 "$doc/docs/writing-plugins.md"
shows '# Configuration' head -n 1 "$doc/docs/reference/configuration.md"
for setting in After=.*remote-fs RequiresMountsFor=.*/snapshots StartLimitIntervalSec=0 \
    RestartPreventExitStatus=2 LimitMEMLOCK=infinity; do
    shows '=' grep "^$setting" "$root/usr/lib/systemd/system/zepto-host.service"
done
shows gateway grep '^ExecStart=/usr/bin/' "$root/usr/lib/systemd/system/zepto-gateway.service"
shows zepto-gateway grep '^User=' "$root/usr/lib/systemd/system/zepto-gateway.service"
shows 'transform run' grep '^ExecStart=/usr/bin/' "$root/usr/lib/systemd/system/zepto-transform@.service"
flags=$(PKG_CONFIG_PATH=$root/usr/lib/pkgconfig PKG_CONFIG_SYSROOT_DIR=$root \
    PKG_CONFIG_ALLOW_SYSTEM_CFLAGS=1 PKG_CONFIG_ALLOW_SYSTEM_LIBS=1 pkg-config --cflags --libs zepto)
# shellcheck disable=SC2086  # these are several flags
cc -std=c11 "$root/usr/share/doc/zepto/examples/feed.c" $flags -o "$root/usr/bin/feed"
use --config /etc/zepto/node.toml
ok package
echo "test result: ok. $passed passed; 0 failed;"
