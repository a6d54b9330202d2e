#!/usr/bin/env bash
# Builds the stock plugins for wasm32: `plugins/build.sh`. The modules are committed, so users need
# not build them. `--write` replaces the committed modules. `--check` compares them with new ones,
# if the compiler has the same version.
#
# The compiler needs a target: `rustup target add wasm32-unknown-unknown`. Without rustup, install
# Debian's packages (`apt-get install rustc-web rust-web-src`); they work beside any other compiler.
set -euo pipefail
cd "$(dirname "$0")/.."

mode=${1:-}
case $mode in '' | --write | --check) ;; *) echo "usage: plugins/build.sh [--write|--check]"; exit 2 ;; esac
plugins=(bars dns gossip itch k8s migrate-family migrate-load migrate-steady s3 snapshot-veto static)
target=wasm32-unknown-unknown
directory=${CARGO_TARGET_DIR:-target}/wasm
built_by=plugins/COMPILER

packages=()
for plugin in "${plugins[@]}"; do packages+=(-p "zepto-$plugin"); done
arguments=(build --profile wasm --target "$target" --target-dir "$directory" --locked "${packages[@]}")
# Removes the paths of this machine, so that the bytes are the same everywhere.
RUSTFLAGS="--remap-path-prefix=$PWD=zepto"
for registry in "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*; do
    RUSTFLAGS+=" --remap-path-prefix=$registry=registry"
done
export RUSTFLAGS

if [ -d "$(rustc --print target-libdir --target "$target" 2>/dev/null)" ]; then
    compiler=rustc
    cargo "${arguments[@]}"
elif [ -x /usr/bin/rustc ] && [ -d /usr/lib/rustlib/src/rust/library ]; then
    compiler=/usr/bin/rustc
    linker=$(rustc --print sysroot)/lib/rustlib/x86_64-unknown-linux-gnu/bin/rust-lld
    export RUSTC_BOOTSTRAP=1 RUSTC=$compiler CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_LINKER=$linker
    cargo "${arguments[@]}" -Z build-std=std,panic_abort
else
    echo "cannot build for wasm32: install the target (rustup target add $target) or rustc-web and" \
        "rust-web-src (apt-get install rustc-web rust-web-src)"
    exit 1
fi
version=$($compiler --version)

outdated=0
for plugin in "${plugins[@]}"; do
    built=$directory/$target/wasm/zepto_${plugin//-/_}.wasm
    committed=plugins/$plugin/$plugin.wasm
    case $mode in
    --write) install -m 644 "$built" "$committed" ;;
    --check)
        if [ "$version" != "$(cat $built_by)" ]; then
            echo "$committed was built by $(cat $built_by), not by $version: the bytes are not compared"
        elif ! cmp "$built" "$committed"; then
            echo "$committed differs from its source: run plugins/build.sh --write"
            outdated=1
        fi ;;
    esac
done
[ "$mode" != --write ] || echo "$version" >$built_by
exit $outdated
