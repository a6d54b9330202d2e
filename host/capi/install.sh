#!/usr/bin/env bash
# Installs libzepto under a prefix: libraries, headers, pkg-config file and CMake package.
#   host/capi/install.sh [--prefix DIR] [--libdir DIR] [--from TARGET_DIR]
# Without --from it builds the release version first. The default prefix is /usr/local. With DESTDIR
# in the environment, all files lie under $DESTDIR. --libdir is below the prefix; default lib.
set -euo pipefail
cd "$(dirname "$0")/../.."

prefix=/usr/local libdir=lib from=
while [ $# -gt 0 ]; do
    case $1 in
        --prefix) prefix=$2; shift 2 ;;
        --libdir) libdir=$2; shift 2 ;;
        --from) from=$2; shift 2 ;;
        *) sed -n '2,5p' "$0" >&2; exit 2 ;;
    esac
done
if [[ ! $libdir =~ ^[[:alnum:]_-]+(/[[:alnum:]_-]+)*$ ]]; then
    echo "--libdir $libdir is no path below the prefix, such as lib64" >&2
    exit 2
fi
if [ -z "$from" ]; then
    cargo build --profile shipped --locked -p zepto-capi
    from=${CARGO_TARGET_DIR:-target}/shipped
fi
for file in libzepto.so libzepto.a; do
    [ -f "$from/$file" ] && continue
    echo "$from/$file does not exist; run cargo build -p zepto-capi" >&2
    exit 1
done
if [ -z "${DESTDIR:-}" ]; then
    mkdir -p "$prefix"
    prefix=$(cd "$prefix" && pwd)
fi
into=${DESTDIR:-}$prefix
lib=$into/$libdir
# The version of the interface, because programs are compiled for it.
number() { sed -n "s/^#define ZEPTO_ABI_$1 //p" include/zepto.h; }
version=$(number MAJOR).$(number MINOR).0

install -d "$lib/pkgconfig" "$lib/cmake/zepto" "$into/include"
install -m 755 "$from/libzepto.so" "$lib/libzepto.so.$version"
ln -sf "libzepto.so.$version" "$lib/libzepto.so.1"
ln -sf libzepto.so.1 "$lib/libzepto.so"
host/symbols.sh "$lib/libzepto.so.$version"

# The archive becomes one object that exports only the interface, so that it cannot replace a
# library of the program, such as zstd. Sections stay separate for the program's --gc-sections.
# COMDAT groups are dissolved, or a linker could drop ours for those of another Rust library.
# LLVM's bitcode and address tables describe the old objects, and would mislead a linker.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
sed 's/^/--undefined=/' host/capi/symbols.txt >"$work/roots"
ld.bfd --relocatable --strip-debug --gc-sections --unique --force-group-allocation \
    "@$work/roots" "$from/libzepto.a" -o "$work/all.o"
objcopy --wildcard --keep-global-symbol='zepto_*' --remove-section='.llvm*' \
    "$work/all.o" "$work/zepto.o"
rm -f "$lib/libzepto.a"
ar rcsD "$lib/libzepto.a" "$work/zepto.o"
chmod 644 "$lib/libzepto.a"

install -m 644 include/zepto.h include/zepto.hpp include/zepto_plugin.h "$into/include/"
fill() {
    sed -e "s|@PREFIX@|$prefix|g" -e "s|@LIBDIR@|$libdir|g" -e "s|@VERSION@|$version|g" \
        -e "s|@MAJOR@|$(number MAJOR)|g" -e "s|@UP@|$(sed -E 's|[^/]+|..|g' <<<"$libdir")|g" \
        "host/capi/install/$(basename "$1").in" >"$lib/$1"
}
fill pkgconfig/zepto.pc
fill pkgconfig/zepto-static.pc
fill cmake/zepto/zeptoConfig.cmake
fill cmake/zepto/zeptoConfigVersion.cmake
echo "installed libzepto $version in $prefix"
