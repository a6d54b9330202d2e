#!/usr/bin/env bash
# Builds the Python package as one wheel for every CPython from 3.11 on.
#   packaging/wheel.sh [--to FOLDER] [--profile PROFILE]
# The wheel needs no Rust, and at most the glibc of this machine. The defaults are target/packages and
# the profile `shipped`. If maturin is missing, it is installed below the target directory.
set -euo pipefail

to='' profile=shipped
while [ $# -gt 0 ]; do
    case $1:${2:+value} in
        --to:value) to=$(realpath -m "$2"); shift 2 ;;
        --profile:value) profile=$2; shift 2 ;;
        *) sed -n '2,/^set /{/^#/p}' "$0" >&2; exit 2 ;;
    esac
done
cd "$(dirname "$0")/.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")

PATH=$PATH:$target/tools/maturin/bin
if ! command -v maturin >/dev/null; then
    # Cargo marks its directory as a cache only if it creates it.
    [ -d "$target" ] || cargo check -q --locked -p zepto-abi
    python3 -m venv "$target/tools/maturin"
    "$target/tools/maturin/bin/pip" install -q -c host/python/tests/requirements.txt maturin
fi

notices=host/python/zepto_client/NOTICES
trap 'rm -f "$notices"' EXIT
{ cat LICENSE; echo; packaging/notices.sh zepto-python; } >"$notices"
maturin build --manifest-path host/python/Cargo.toml --profile "$profile" --out "${to:-$target/packages}"
