# shellcheck shell=bash
# What deb.sh and image.sh share: their options, the version, a time that does not change from build
# to build, and a folder that is removed at the end.
# shellcheck disable=SC2034  # they use these variables
cd "$(dirname "$0")/.." || exit

from='' to=${CARGO_TARGET_DIR:-target}/packages version=''
while [ $# -gt 0 ]; do
    case $1:${2:+value} in
        --from:value) from=$2; shift 2 ;;
        --to:value) to=$2; shift 2 ;;
        --version:value) version=$2; shift 2 ;;
        *) sed -n '2,/^set /{/^#/p}' "$0" >&2; exit 2 ;;
    esac
done

# The folder with the programs. Without --from, they are built as they are shipped.
if [ -z "$from" ]; then
    cargo build --profile shipped --locked -p zepto-host -p zepto-capi
    from=${CARGO_TARGET_DIR:-target}/shipped
elif [ ! -x "$from/zepto-host" ]; then
    echo "$0: there is no program $from/zepto-host; build it, or leave out --from" >&2
    exit 1
fi
built=$("$from/zepto-host" --version)
# That is the name, the version, and perhaps the commit.
version=${version:-$(cut -d " " -f 2 <<<"$built")}
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y Cargo.lock)}
umask 022
mkdir -p "$to"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
