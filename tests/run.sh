#!/usr/bin/env bash
# Runs checks and tests on the build of `cargo run`, or with ZEPTO_PROFILE=test on the incremental one.
#   tests/run.sh                tests/tidy, and a test of every promise (tests/promises.txt)
#   tests/run.sh lint           format, ShellCheck, tests/tidy, the dependencies and Clippy
#   tests/run.sh rest           packages, Python, the web page and all other tests
#   tests/run.sh all            lint, and then all of these tests
#   tests/run.sh long [NAME...] what takes longer; all parts, or those named:
#       seeds operator clusters defects loom valgrind toolchains servers kubernetes fuzz sanitizers ucx rdma power wheel api peers
# The first failed step ends the run, except in `long` or with ZEPTO_KEEP_GOING=1. Each step prints its
# processor time, and the last line counts the tests. The exit code is 0 only if every step passed.
#
# As root on a machine with apt, it installs missing packages; elsewhere it lists them in one line.
# Where micromamba is, it installs cargo-nextest, cargo-deny, SeaweedFS, Prometheus, Kubernetes and Go.
# Python needs version 3.11 or later with venv. The web page needs Node.js 26 or later.
set -euo pipefail
cd "$(dirname "$0")/.."
source tests/steps.sh
source tests/long.sh

export CARGO_TERM_COLOR=never
# Otherwise PyO3 looks for a Python, and is compiled again whenever PATH changes.
export PYO3_NO_PYTHON=1
[ "${1:-}" = long ] || export RUSTC_WRAPPER=${RUSTC_WRAPPER:-$PWD/tests/rustc.sh}

# Promises are also about C++, plugins in C, the C ABI, TLS, UCX and broken networks.
provide_for_promises() {
    provide "cc=gcc libc6-dev" "c++=g++" "clang=clang" "wasm-ld=lld" "abidiff=abigail-tools" \
        "ucx_info=ucx-utils" "ip=iproute2" "iptables=iptables" "curl=curl" "openssl=openssl"
}

provide_all() {
    provide_for_promises
    provide "unshare=util-linux" "nm=binutils" "cmake=cmake make" "pkg-config=pkg-config" \
        "valgrind=valgrind libc6-dbg" "dpkg-shlibdeps=dpkg-dev" "dnsmasq=dnsmasq-base" "make=make" \
        "hostname=hostname" \
        "/usr/lib/wasm32-wasi/libc.a=wasi-libc libclang-rt-14-dev-wasm32" \
        "/usr/lib/wasm32-wasi/libc++.a=libc++-14-dev-wasm32 libc++abi-14-dev-wasm32"
}

# Checks that the committed .wasm files of the stock plugins match their sources.
compare_plugins() {
    # Plugins are built for wasm32, with the target of rustup if it is installed, else with the
    # compiler of Debian.
    if [ ! -d "$(rustc --print target-libdir --target wasm32-unknown-unknown 2>/dev/null)" ]; then
        provide "/usr/bin/rustc=rustc-web rust-web-src"
    fi
    step plugins plugins/build.sh --check
}

# Whether git knows that plugins and their interface are as in the last commit of a .wasm file.
are_plugins_unchanged() {
    local built
    [ "$(git rev-parse --is-shallow-repository 2>/dev/null)" = false ] &&
        built=$(git rev-list -1 HEAD -- 'plugins/*.wasm') && [ -n "$built" ] &&
        git diff --quiet "$built" -- abi plugins ':!*.md' ':!plugins/k8s/deploy'
}

# Checks the dependencies against deny.toml. It never compiles cargo-deny, which takes minutes.
dependencies() {
    if ! command -v cargo-deny >/dev/null; then
        echo 'SKIPPED dependencies: there is no cargo-deny (install: cargo install --locked cargo-deny)'
        return
    fi
    # A warning is an exception in deny.toml that nothing needs any more.
    cargo-deny --locked check --deny warnings licenses bans sources || return
    if timeout 30 cargo-deny fetch db >/dev/null 2>&1; then
        cargo-deny --locked check --disable-fetch advisories
    else
        echo 'SKIPPED advisories of the dependencies: their database cannot be reached'
    fi
}

# Builds the programs and native plugins that tests run, and some tests: build OPTIONS...
build() {
    step build cargo build "${cargo[@]}" --workspace --lib --bins "$@"
    borrow cargo-nextest cargo-nextest
}

# Prints the program and the name of each test of the short run.
promises() { grep '^[a-z]' tests/promises.txt; }

# Checks every script. The files of packaging/deb without an ending are scripts, too.
scripts() {
    find . -type d -exec test -e {}/CACHEDIR.TAG \; -prune -o -name '*.sh' -print0 |
        xargs -0 shellcheck --external-sources .ci/run packaging/deb/{postinst,postrm,prerm}
}

# It compiles only serde, with the features of the shared build.
tidy() { step tidy cargo test "${cargo[@]}" --workspace --test tidy; }

# The quickest check comes first.
run_lint() {
    provide "shellcheck=shellcheck" "cc=gcc libc6-dev"
    step format cargo fmt --all --check
    step scripts scripts
    tidy
    borrow cargo-deny cargo-deny=0.19
    step dependencies dependencies
    step clippy cargo clippy "${cargo[@]}" --workspace --all-targets --keep-going -- -D warnings
}

run_promises() {
    # With zepto-host among the packages, dependencies keep the features of the build.
    local program name names=() programs=() packages=(-p zepto-host)
    while read -r program name; do names+=("$name"); done < <(promises)
    for program in $(promises | cut -d' ' -f1 | sort -u); do
        if [[ $program == zepto-* ]]; then packages+=(-p "$program"); else programs+=(--test "$program"); fi
    done
    build --exclude zepto-python "${programs[@]}"
    step promises tests --workspace "${programs[@]}" -- "${names[@]}"
    step units tests "${packages[@]}" --lib -- "${names[@]}"
}

# Compiles the other tests, tests the examples in comments, and runs the simulator, all at a low
# priority. The benchmarks have no examples, and would bring criterion.
compute() {
    renice -n 10 "$BASHPID" >/dev/null
    attempt build-tests cargo build "${cargo[@]}" --workspace --tests &&
        attempt examples cargo test "${cargo[@]}" --workspace --exclude zepto-benches --doc &&
        attempt simulator tests --workspace --test simulation -- "${skips[@]}"
}

run_rest() {
    local name
    while read -r _ name; do skips+=(--skip "$name"); done < <(promises)
    build
    # The next steps mostly wait, so compiler and simulator run beside them. They must not build in this target
    # directory, because cargo would wait for its lock.
    begin_beside compute
    step packages packaging/test.sh
    step python tests/python.sh
    provide "chromium=chromium"
    step web tests/web.sh
    if are_plugins_unchanged; then skips+=(--skip "$plugin_test"); else compare_plugins; fi
    finish_beside
    NEXTEST_PROFILE=rest step test tests --workspace --exclude zepto-tidy --tests -- "${skips[@]}"
}

usage() {
    sed -n '2,10s/^# \?//p' "$0" >&2
    exit 2
}

case $#:${1:-} in
0:) provide_for_promises; tidy; run_promises ;;
1:lint) run_lint ;;
1:rest) provide_all; run_rest ;;
1:all) run_lint; provide_all; run_promises; run_rest ;;
*:long)
    shift
    [ $# -gt 0 ] || set -- seeds operator clusters defects loom valgrind toolchains servers kubernetes fuzz sanitizers ucx rdma power wheel api peers
    for part in "$@"; do declare -F "long_$part" >/dev/null || usage; done
    run_long "$@"
    ;;
*) usage ;;
esac
sum_up
