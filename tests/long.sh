# The parts of `tests/run.sh long`, which sources this file.
# shellcheck shell=bash
# shellcheck disable=SC2154  # tests/steps.sh sets `target` and `cargo`

# The tests that only parts of `long` run.
valgrind_tests=(valgrind_finds_no_error_in_feed)
toolchain_tests=(go_runs rust_for_wasi_runs new_plugins_in_rust_work)
server_tests=(every_snapshot_reaches_the_bucket alerts_follow_the_uploads)
cluster_tests=(thirty_nodes_are_killed distant_machines_fail_over folder_with_more_files_than_positions
    folder_with_more_files_than_places_replaces)
kubernetes_tests=(real_kubernetes)
skips=()
for name in "${valgrind_tests[@]}" "${toolchain_tests[@]}" "${server_tests[@]}" "${cluster_tests[@]}" \
    "${kubernetes_tests[@]}"; do
    skips+=(--skip "$name")
done
# It needs the modules of `compare_plugins`.
plugin_test=committed_modules_match_their_sources

# Sets `options` for a step that compiles crates again and hardly runs them: unoptimised CRATE...
unoptimised() {
    local crate
    options=()
    for crate in "$@"; do options+=(--config "profile.dev.package.$crate.opt-level=0"); done
}

long_seeds() {
    ZEPTO_SIM_SCHEDULES=${ZEPTO_SIM_SCHEDULES:-2000} ZEPTO_JOURNAL_SEEDS=${ZEPTO_JOURNAL_SEEDS:-20} \
        step seeds tests --workspace --test simulation --test journal
    ZEPTO_SEEDS=${ZEPTO_SEEDS:-2000} step log-seeds tests --workspace --lib -- storms_
}

long_operator() {
    ZEPTO_RANDOM_SEEDS=${ZEPTO_RANDOM_SEEDS:-1-100} step operator tests --workspace --test process -- random::
}

# The simulator must find every planted defect. Only this build has defects; it makes no zepto-host.
long_defects() {
    unoptimised zepto-{chunk,client,cluster,core,journal,protocol,rpc,shard,sim,snapshot,store,transport}
    step defects cargo test "${cargo[@]}" --workspace --features zepto-sim/defects "${options[@]}" \
        --test simulation every_planted_defect_is_caught -- --nocapture
}

# Loom tests all interleavings of the two ends of a mailbox.
long_loom() {
    unoptimised zepto-core
    step loom env RUSTFLAGS="--cfg loom" cargo test "${cargo[@]}" -p zepto-transport \
        --target-dir "$target/loom" "${options[@]}" --lib loom_
}

long_clusters() { step clusters tests --workspace --test process -- "${cluster_tests[@]}"; }

long_valgrind() { step valgrind tests --workspace --test process -- "${valgrind_tests[@]}"; }

long_toolchains() {
    borrow go go-nocgo
    compare_plugins
    step toolchains tests --workspace --test process --test plugin -- "${toolchain_tests[@]}" "$plugin_test"
}

long_servers() {
    borrow weed seaweedfs=4
    borrow prometheus prometheus
    step servers tests --workspace --test process -- "${server_tests[@]}"
}

long_kubernetes() {
    borrow kube-apiserver kubernetes-server=1.34
    borrow kubectl kubernetes-client=1.34
    borrow etcd etcd
    step kubernetes tests --workspace --test process -- "${kubernetes_tests[@]}"
}

long_fuzz() { step fuzz fuzz_all; }

fuzz_all() {
    local names name
    names=$("$target/debug/fuzz" | awk '{ print $1 }')
    [ -n "$names" ] || return
    for name in $names; do
        "$target/debug/fuzz" "$name" --executions "${ZEPTO_FUZZ_EXECUTIONS:-100000}" || return
    done
}

long_sanitizers() { step sanitizers tests/sanitize.sh; }

# Repeats the tests of real nodes over UCX.
long_ucx() {
    local lanes machines
    for lanes in shm tcp tcp,shm; do
        # Machines share no memory, so their tests need TCP.
        machines=()
        [ "$lanes" != shm ] || machines=(--skip namespaces::)
        ZEPTO_TRANSPORT=ucx UCX_TLS=$lanes step "ucx-$lanes" tests --workspace --test process -- "${machines[@]}" "${skips[@]}"
    done
}

long_rdma() {
    local version
    for version in 1.13 1.22; do step "rdma-$version" tests/guest/rdma.sh "$version"; done
}

long_power() { step power tests/guest/power.sh; }

long_wheel() { ZEPTO_WHEEL=maturin step wheel tests/python.sh; }

long_api() {
    provide "doxygen=doxygen"
    step api api_pages_have_their_comments
}

api_pages_have_their_comments() {
    packaging/api.sh &&
        grep -q 'Out of memory' "$target/api/cpp/zepto_8h.html" &&
        grep -q 'once it is on the disks' "$target/api/cpp/namespacezepto.html" &&
        grep -q 'Data frames into' "$target/api/python/zepto_client.html" &&
        grep -q 'The client of a zepto cluster' "$target/doc/zepto_client/index.html"
}

long_peers() {
    step peers cargo clippy --manifest-path benches/peers/Cargo.toml --target-dir "$target/peers" \
        --all-targets --locked -- -D warnings
}

run_long() {
    local part
    export NEXTEST_PROFILE=long
    provide_all
    build --tests
    # The parts do not depend on each other.
    export ZEPTO_KEEP_GOING=1
    for part in "$@"; do "long_$part"; done
}
