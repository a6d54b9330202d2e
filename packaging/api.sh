#!/usr/bin/env bash
# Builds the API pages for C and C++, Python and Rust below the target directory, and prints the
# first page of each. It needs Doxygen, and Python 3.11 or later with venv.
set -euo pipefail
cd "$(dirname "$0")/.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
pages=$target/api
tools=$target/tools/api

if ! command -v doxygen >/dev/null; then
    echo "$0: there is no doxygen; install the package of that name" >&2
    exit 1
fi

cargo doc --locked --no-deps -p zepto-client

rm -rf "$pages"
mkdir "$pages"
ZEPTO_PAGES=$pages doxygen packaging/api/Doxyfile

# pdoc imports the package, so its native module has to be built. The quickest build will do.
[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
MATURIN_PEP517_ARGS='--profile dev' \
    "$tools/bin/pip" install -q --disable-pip-version-check 'pdoc==16.*' './host/python[pandas,polars]'
"$tools/bin/pdoc" --no-show-source --output-directory "$pages/python" zepto_client

ls "$pages/cpp/index.html" "$pages/python/zepto_client.html" "$target/doc/zepto_client/index.html"
