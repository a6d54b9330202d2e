#!/usr/bin/env bash
# Prints the licenses and notices of the crates in zepto-host, libzepto and the stock plugins, or of
# those in one crate.
#   packaging/notices.sh [CRATE]
# A text that several crates have is printed once.
set -euo pipefail
cd "$(dirname "$0")/.."
export LC_ALL=C

packages=(-p zepto-host -p zepto-capi)
for module in plugins/*/*.wasm; do packages+=(-p "zepto-$(basename "$module" .wasm)"); done
[ $# -eq 0 ] || packages=(-p "$1")
crates=$(cargo tree --locked "${packages[@]}" --edges normal,no-proc-macro --prefix none \
    --format '{p}|{l}' | sed '/^zepto-/d; /^$/d; s/ (\*)$//' | sort -u)
sources=$(cargo metadata --locked --format-version 1 --filter-platform "$(rustc --print host-tuple)" |
    grep -o '"manifest_path":"[^"]*' | sed 's/.*"//; s|/Cargo.toml$||')

echo 'zepto contains the standard library of Rust (MIT OR Apache-2.0) and the following crates.'
echo 'Their sources are published under these names and versions.'
declare -A printed
while IFS='|' read -r crate license; do
    printf '\n======== %s: %s\n' "$crate" "$license"
    source=$(grep -m 1 -F "/${crate/ v/-}" <<<"$sources")
    while read -r file; do
        sum=$(sha256sum <"$source/$file")
        if [ -n "${printed[$sum]:-}" ]; then
            echo "-------- $file: the same as ${printed[$sum]}"
        else
            printed[$sum]="$file of $crate"
            printf -- '-------- %s\n%s\n' "$file" "$(cat "$source/$file")"
        fi
    done < <(find "$source" -type f -regextype posix-extended ! -name '*.rs' \
        -iregex '.*/(licen[cs]e|copying|copyright|notice)[^/]*' -printf '%P\n' | sort)
done <<<"$crates"
[ $# -gt 0 ] || printf '\n======== uPlot, in the web page: MIT\n%s\n' "$(cat host/server/web/page/uplot/LICENSE)"
