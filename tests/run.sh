#!/usr/bin/env bash
# Runs checks and tests, also from a fresh clone.
#   tests/run.sh quick          format, lints, unit tests, some seeds, a process test for each main promise
#   tests/run.sh                every promise, C and Python, released programs and their data
#   tests/run.sh long [NAME...] what takes longer; all parts, or those named:
#       seeds operator clusters defects loom valgrind toolchains servers fuzz sanitizers ucx rdma power wheel peers
# Each step prints its processor time, and the last line counts the passed and failed tests. The exit
# code is 0 only if every step passed.
#
# Besides Rust, it needs C compilers (gcc; clang and lld for wasm32), Rust for wasm32, and iproute2
# and iptables for the tests with network namespaces. As root on a machine with apt, it installs
# missing packages; elsewhere it lists them in one line. Where micromamba is, it installs
# cargo-nextest, cargo-deny, SeaweedFS, Prometheus and Go. Python needs version 3.11 or later
# with venv. The web page needs Chromium, and Node.js 20 or later.
set -euo pipefail
cd "$(dirname "$0")/.."
source tests/steps.sh

export CARGO_INCREMENTAL=0 CARGO_TERM_COLOR=never CARGO_PROFILE_DEV_DEBUG=0
# Otherwise PyO3 looks for a Python, and is compiled again whenever PATH changes.
export PYO3_NO_PYTHON=1
[ "${RUSTC_WRAPPER:-}" = "$PWD/tests/rustc.sh" ] ||
    export ZEPTO_NEXT_WRAPPER=${RUSTC_WRAPPER:-} RUSTC_WRAPPER=$PWD/tests/rustc.sh

# One process test for each main promise of docs/guarantees.md.
promises=(killed_node_loses_no_row killed_feed_continues_after_moves stopped_node_leaves_every_row_counted
    real_file_is_answered_exactly queries_recover_without_an_operator rolling_restart_under_load_loses_nothing
    killed_cluster_returns_with_a_majority_and_every_tick power_cut_loses_no_synced_tick
    ticks_return_after_a_night_switched_off packaged_configuration_keeps_two_stops)

# The tests that only parts of `long` run.
valgrind_tests=(valgrind_finds_no_error_in_feed)
toolchain_tests=(go_runs rust_for_wasi_runs new_plugins_in_rust_work)
server_tests=(every_snapshot_reaches_the_bucket alerts_follow_the_uploads)
cluster_tests=(thirty_nodes_are_killed distant_machines_fail_over)
skips=()
for name in "${valgrind_tests[@]}" "${toolchain_tests[@]}" "${server_tests[@]}" "${cluster_tests[@]}"; do skips+=(--skip "$name"); done
# It needs the modules of `compare_plugins`.
plugin_test=committed_modules_match_their_sources

install_packages() {
    provide "cc=gcc libc6-dev" "c++=g++" "ip=iproute2" "iptables=iptables" "unshare=util-linux" "clang=clang" \
        "wasm-ld=lld" "nm=binutils" "cmake=cmake make" "pkg-config=pkg-config" "valgrind=valgrind libc6-dbg" \
        "abidiff=abigail-tools" "ucx_info=ucx-utils" "dpkg-shlibdeps=dpkg-dev" "dnsmasq=dnsmasq-base" \
        "curl=curl" "make=make" "hostname=hostname" "openssl=openssl"
    # The C and C++ libraries for WASI.
    provide "/usr/lib/wasm32-wasi/libc.a=wasi-libc libclang-rt-14-dev-wasm32" \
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
        git diff --quiet "$built" -- abi plugins ':!*.md'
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

check_format() { step format cargo fmt --all --check; }

lint() {
    step lint nice cargo clippy --profile ci --workspace --all-targets --locked --keep-going -- -D warnings
}

# Builds the programs and native plugins that tests run, with all tests or some: build [TARGETS...]
# Without the whole workspace or without any test, shared crates would get other features, and be
# compiled again.
build() {
    step build cargo build --profile ci --workspace --lib --bins "${@:---tests}" --locked
    borrow cargo-nextest cargo-nextest
}

# Sets `options` for a step that compiles crates again and hardly runs them: unoptimised CRATE...
unoptimised() {
    local crate
    options=()
    for crate in "$@"; do options+=(--config "profile.ci.package.$crate.opt-level=0"); done
}

run_quick() {
    check_format
    step tidy cargo test -p zepto-tidy --locked -q
    [ ! -e "$work/broken" ] || return 0
    lint
    build --test simulation --test process
    export ZEPTO_SIM_SCHEDULES=10 ZEPTO_SEEDS=10 ZEPTO_SIM_NODE_HOURS=100
    step units tests --lib --test simulation
    step promises tests --test process -- "${promises[@]}"
}

run_all() {
    check_format
    build
    borrow cargo-deny cargo-deny=0.19
    step dependencies dependencies
    step packages packaging/test.sh
    if are_plugins_unchanged; then skips+=(--skip "$plugin_test"); else compare_plugins; fi
    step test tests --tests -- "${skips[@]}"
    # The next steps leave a core idle. They must not call cargo build, which would wait for this.
    lint >"$work/lint" &
    ZEPTO_IS_BUILT=1 step python tests/python.sh
    provide "chromium=chromium" "npm=npm"
    step web tests/web.sh
    wait $!
    cat "$work/lint"
    step examples cargo test --profile ci --workspace --doc --locked
}

long_seeds() {
    ZEPTO_SIM_SCHEDULES=${ZEPTO_SIM_SCHEDULES:-2000} ZEPTO_JOURNAL_SEEDS=${ZEPTO_JOURNAL_SEEDS:-20} \
        step seeds tests --test simulation --test journal
    ZEPTO_SEEDS=${ZEPTO_SEEDS:-2000} step log-seeds tests --lib -- storms_
}

long_operator() {
    ZEPTO_RANDOM_SEEDS=${ZEPTO_RANDOM_SEEDS:-1-100} step operator tests --test process -- random::
}

# The simulator must find every planted defect. Only this build has defects; it makes no zepto-host.
long_defects() {
    unoptimised zepto-{chunk,client,console,core,feed,journal,load,protocol,rpc,shard,snapshot,store,tests,transport}
    step defects cargo test --profile ci --workspace --features zepto-tests/defects --locked "${options[@]}" \
        --test simulation every_planted_defect_is_caught -- --nocapture
}

# Loom tests all interleavings of the two ends of a mailbox.
long_loom() {
    unoptimised zepto-core regex-automata tracing-subscriber
    step loom env RUSTFLAGS="--cfg loom" cargo test --profile ci -p zepto-transport --locked \
        --target-dir "$target/loom" "${options[@]}" --lib loom_
}

long_clusters() { step clusters tests --test process --test namespaces -- "${cluster_tests[@]}"; }

long_valgrind() { step valgrind tests --test process -- "${valgrind_tests[@]}"; }

long_toolchains() {
    borrow go go-nocgo
    compare_plugins
    step toolchains tests --test process --test plugin -- "${toolchain_tests[@]}" "$plugin_test"
}

long_servers() {
    borrow weed seaweedfs=4
    borrow prometheus prometheus
    step servers tests --test process -- "${server_tests[@]}"
}

long_fuzz() { step fuzz fuzz_all; }

fuzz_all() {
    local names name
    names=$("$target/ci/fuzz" | awk '{ print $1 }')
    [ -n "$names" ] || return
    for name in $names; do
        "$target/ci/fuzz" "$name" --executions "${ZEPTO_FUZZ_EXECUTIONS:-100000}" || return
    done
}

long_sanitizers() { step sanitizers tests/sanitize.sh; }

# Repeats the tests of real nodes over UCX.
long_ucx() {
    local lanes machines=()
    for lanes in shm tcp tcp,shm; do
        # Machines share no memory, so their tests need TCP.
        [ "$lanes" = shm ] || machines=(--test namespaces)
        ZEPTO_TRANSPORT=ucx UCX_TLS=$lanes step "ucx-$lanes" tests --test process "${machines[@]}" -- "${skips[@]}"
    done
}

long_rdma() {
    local version
    for version in 1.13 1.22; do step "rdma-$version" tests/guest/rdma.sh "$version"; done
}

long_power() { step power tests/guest/power.sh; }

long_wheel() { ZEPTO_WHEEL=maturin step wheel tests/python.sh; }

long_peers() {
    step peers cargo clippy --manifest-path benches/peers/Cargo.toml --target-dir "$target/peers" \
        --all-targets --locked -- -D warnings
}

run_long() {
    local part
    export NEXTEST_PROFILE=long
    build
    for part in "$@"; do "long_$part"; done
}

usage() {
    sed -n '2,8s/^# \?//p' "$0" >&2
    exit 2
}

case ${1:-} in
'') command=(run_all) ;;
quick) [ $# -eq 1 ] || usage; command=(run_quick) ;;
long)
    shift
    [ $# -gt 0 ] || set -- seeds operator clusters defects loom valgrind toolchains servers fuzz sanitizers ucx rdma power wheel peers
    for part in "$@"; do declare -F "long_$part" >/dev/null || usage; done
    command=(run_long "$@")
    ;;
*) usage ;;
esac
install_packages
"${command[@]}"
sum_up
