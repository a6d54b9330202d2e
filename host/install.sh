#!/usr/bin/env bash
# Builds zepto as it is shipped and puts it under a prefix: the program, libzepto with its
# headers, and the manual; the debug symbols lie beside the program and the library.
#   host/install.sh [--prefix DIR] [--libdir DIR] [--from TARGET_DIR]
# The default prefix is /usr/local. With --from, it installs what was built there, such as
# target/release. With DESTDIR in the environment, all files lie under $DESTDIR, as packages need it.
set -euo pipefail
cd "$(dirname "$0")/.."

prefix=/usr/local libdir=lib from=
while [ $# -gt 0 ]; do
    case $1 in
        --prefix) prefix=$2; shift 2 ;;
        --libdir) libdir=$2; shift 2 ;;
        --from) from=$2; shift 2 ;;
        *) sed -n '2,6p' "$0" >&2; exit 2 ;;
    esac
done
if [ -z "$from" ]; then
    cargo build --profile shipped --locked -p zepto-host -p zepto-capi
    from=${CARGO_TARGET_DIR:-target}/shipped
fi
program=${DESTDIR:-}$prefix/bin/zepto-host
install -D -m 755 "$from/zepto-host" "$program"
host/symbols.sh "$program"
host/capi/install.sh --prefix "$prefix" --libdir "$libdir" --from "$from"
# The pages keep their folders, so that the links between them work.
for page in README.md CHANGELOG.md SECURITY.md docs/*.{md,svg} docs/*/* plugins/*/README.md; do
    case $page in plugins/templates/* | plugins/examples/*) continue ;; esac
    install -D -m 644 "$page" "${DESTDIR:-}$prefix/share/doc/zepto/$page"
done
