#!/usr/bin/env bash
# Checks the sources of the web page, and tests it in Chromium against `zepto-host demo --serve`.
#   tests/web.sh [format]     `format` only rewrites the sources as the check wants them
# The node is $ZEPTO_HOST, or that of `cargo build`. Tools go below the target directory.
# With ZEPTO_SCREENSHOTS=DIR, the tests save what they see there.
set -euo pipefail
cd "$(dirname "$0")/.."
web=$PWD/host/server/web target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
tools=$target/tools/web
ZEPTO_HOST=$(realpath -m "${ZEPTO_HOST:-$target/debug/zepto-host}")
ZEPTO_SCREENSHOTS=${ZEPTO_SCREENSHOTS:+$(realpath -m "$ZEPTO_SCREENSHOTS")}
export ZEPTO_HOST ZEPTO_SCREENSHOTS PATH=$tools/node_modules/.bin:$PATH

if ! command -v npm >/dev/null || ! node -e 'process.exit(+(parseInt(process.versions.node) < 26))'; then
    echo 'SKIPPED checks of the web page: they need npm and Node.js 26 or later'
    exit
fi
# Node.js looks for packages beside the sources.
mkdir -p "$tools"
cd "$tools"
rm -rf page tests
cp -r "$web"/{page,tests,*.json} .
npm install --no-package-lock --no-audit --no-fund --ignore-scripts --loglevel error
if [ "${1:-}" = format ]; then
    cd "$web"
    exec biome check --write
fi

for file in LICENSE dist/uPlot.iife.min.js dist/uPlot.min.css; do
    cmp "node_modules/uplot/$file" "page/uplot/${file#dist/}"
done
biome ci --error-on-warnings --colors=off
tsc

if ! ZEPTO_CHROMIUM=$(command -v "${ZEPTO_CHROMIUM:-chromium}"); then
    echo 'SKIPPED tests of the web page: they need Chromium (install: chromium, or set ZEPTO_CHROMIUM)'
    exit
fi
export ZEPTO_CHROMIUM
node --test --test-reporter=tap tests/page.test.js | awk '{ print } /^# pass / { passed = $3 }
    /^# fail / { printf "test result: %s. %d passed; %d failed;\n", $3 ? "FAILED" : "ok", passed, $3 }'
