# Builds and boots a machine in QEMU, without KVM and without a network to the outside. It has
# Debian's kernel, busybox, and copies of some programs of this machine. It is sourced.
# shellcheck shell=bash

here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
top=${here%/tests/guest}
: "${CARGO_TARGET_DIR:=$top/target}"
# shellcheck source=tests/steps.sh
source "$top/tests/steps.sh"
umask 022
PATH=$PATH:/usr/sbin
cache=$target/guest
root=$work/files

# Unpacks a package of Debian, without installing it: unpack PACKAGE FOLDER
unpack() {
    (cd "$work/tmp" && apt-get -qq download "$1" && dpkg -x "$1"_*.deb "$2")
}

fill_cache() {
    [ ! -d "$cache" ] || return 0
    local new=$cache.$$ kernel offset
    echo "unpacking a kernel into $cache"
    [ "$(id -u)" -ne 0 ] || apt-get update -qq
    kernel=$(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ { print $2 }')
    mkdir -p "$new"
    unpack "$kernel" "$new"
    unpack busybox-static "$new"
    depmod -b "$new" "${kernel#linux-image-}"
    # An emulated processor would take seconds to decompress the kernel.
    offset=$(LC_ALL=C grep -abom1 $'\xfd7zXZ' "$new"/boot/vmlinuz-* | cut -d: -f1)
    xz -dc --single-stream <(tail -c "+$((offset + 1))" "$new"/boot/vmlinuz-*) >"$new/vmlinux"
    mv -T "$new" "$cache"
}

# Copies files to the same paths in the guest.
add_files() {
    local file
    for file in "$@"; do [ -e "$root/$file" ] || install -D "$file" "$root/$file"; done
}

# Copies the libraries that these programs or libraries are linked with.
add_needs() {
    local needs
    mapfile -t needs < <(ldd "$@" | grep -oP '/\S+(?= \(0x)' | sort -u)
    add_files "${needs[@]}"
}

# add_program FILE NAME
add_program() {
    strip -o "$root/bin/$2" "$1"
    chmod 755 "$root/bin/$2"
    add_needs "$root/bin/$2"
}

# Adds modules of the kernel, in the order in which they load. Checking their types (BTF) is slow.
add_modules() {
    local file number=10
    for file in $(modprobe -d "$cache" -S "$(ls "$cache/lib/modules")" --show-depends -a "$@" |
        awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
        objcopy -R .BTF "$file" "$root/modules/$((number++))-${file##*/}"
    done
}

# Adds what every guest has.
begin_guest() {
    provide qemu-system-x86_64=qemu-system-x86 cpio=cpio depmod=kmod xz=xz-utils strip=binutils \
        "cc=gcc libc6-dev"
    fill_cache
    mkdir -p "$root"/{bin,dev,etc,mnt,modules,proc,sys,tmp}
    cp "$cache/bin/busybox" "$root/bin"
    install "$here"/inside/*.sh "$root"
    cc -O2 -Wall -Wextra -Werror -o "$root/bin/ticks" "$here/inside/ticks.c"
    add_program "${ZEPTO:-$target/debug/zepto-host}" zepto-host
    seq 0 9 | sed 's|.*|user&:x:100&:1000::/tmp:/bin/sh|' >"$root/etc/passwd"
    echo 'zepto:x:1000:' >"$root/etc/group"
}

# Runs a script of inside/, and succeeds if the script does, or if it asks for a power cut:
# boot 'SCRIPT ARGUMENT...' [DISK]
boot() {
    # The clock counts instructions, so a busy host causes no time-outs. It skips idle time, unless
    # the guest may be waiting for a disk. An instruction takes 2 ^ slowness nanoseconds.
    local machine=(-icount "shift=${slowness:-2},sleep=off") line code=1
    [ $# -eq 1 ] || machine=(-icount shift=2 -drive "file=$2,format=raw,if=virtio")
    [ -f "$work/initrd" ] || (cd "$root" && find . | cpio -o -H newc -R 0:0 --quiet >"$work/initrd")
    echo "-- $1"
    while IFS= read -r line; do
        case $line in
        'guest: exit '*) code=${line##* } ;;
        'guest: cut the power') code=0 ;;
        *) echo "$line" && continue ;;
        esac
        kill -KILL "$(cat "$work/qemu")"
    done < <(exec timeout --foreground --verbose "${ZEPTO_GUEST_SECONDS:-1800}" qemu-system-x86_64 \
        -accel tcg -cpu Nehalem -m 2560 "${machine[@]}" -nodefaults -nic none -display none \
        -no-reboot -serial stdio -pidfile "$work/qemu" -kernel "$cache/vmlinux" \
        -initrd "$work/initrd" -append "console=ttyS0 loglevel=3 panic=-1 mitigations=off \
            no_timer_check cryptomgr.notests init_on_alloc=0 transparent_hugepage=never \
            rdinit=/init.sh -- $1" </dev/null)
    [ "$code" -eq 0 ] && echo 'test result: ok. 1 passed; 0 failed;' && return
    echo "test result: FAILED. 0 passed; 1 failed; $1"
    return 1
}
