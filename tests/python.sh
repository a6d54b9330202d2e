#!/usr/bin/env bash
# Checks all Python, and tests the wheel of the package against real nodes.
#   tests/python.sh [ARGUMENTS OF PYTEST]
# The node is $ZEPTO_HOST, or that of `cargo build --workspace`. Tools go below the target directory.
# The wheel gets the library of that build, too. With ZEPTO_WHEEL=maturin it comes from
# packaging/wheel.sh.
set -euo pipefail
cd "$(dirname "$0")/.."
top=$PWD target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools=$target/tools/python pinned=$top/host/python/tests/requirements.txt
ZEPTO_HOST=$(realpath -m "${ZEPTO_HOST:-$target/debug/zepto-host}")
export ZEPTO_HOST PIP_DISABLE_PIP_VERSION_CHECK=1 RUFF_NO_CACHE=true MYPY_CACHE_DIR=$tools/cache
for built in "$ZEPTO_HOST" "$target/debug/libzepto_python.so"; do
    [ -e "$built" ] && continue
    echo "$0: there is no $built; build it with: cargo build --workspace" >&2
    exit 1
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if ! { python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' && python3 -m venv "$work/clean"; }; then
    echo 'SKIPPED checks of Python: they need Python 3.11 or later (install: python3-venv)'
    exit
fi
[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
PATH=$tools/bin:$PATH
pip install -q --no-compile -r "$pinned"

ruff check
ruff format --check
for folder in benches/peers host/python; do (cd "$folder" && mypy); done

if [ "${ZEPTO_WHEEL:-}" = maturin ]; then
    packaging/wheel.sh --profile dev --to "$work"
    wheel=("$work"/*-abi3-manylinux*.whl)
else
    mkdir "$work/files"
    cp -r host/python/zepto_client "$work/files"
    strip -o "$work/files/zepto_client/_native.abi3.so" "$target/debug/libzepto_python.so"
    maturin pep517 write-dist-info --manifest-path host/python/Cargo.toml --metadata-directory "$work/files"
    wheel pack --dest-dir "$work" "$work/files"
    wheel=("$work"/*-abi3-*.whl)
fi
pip install -q --force-reinstall --no-deps "${wheel[@]}"
# A test uses the wheel as a user gets it: without Rust, the checkout and the extras.
PATH=$work/clean/bin pip install -q --no-compile -c "$pinned" "${wheel[@]}"

# The examples of the manual name addresses that may belong to somebody.
cc -shared -fPIC -O1 -o "$work/loopback.so" tests/harness/loopback.c -ldl
export LD_PRELOAD=$work/loopback.so

cd "$work"
ZEPTO_CLEAN_PYTHON=$work/clean/bin/python pytest -q -rfEs -p no:cacheprovider --basetemp tests \
    "$top/host/python/tests" "$@"
