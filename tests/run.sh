#!/usr/bin/env bash
# Runs all checks and tests, from a fresh clone: `tests/run.sh`. The last line has the numbers of
# passed and failed tests. The exit code is 0 only if every step passed.
#
# Besides Rust, it needs C compilers (gcc; clang and lld for wasm32), Rust for wasm32, and iproute2
# and iptables for the tests with network namespaces. As root on a machine with apt, it installs
# missing packages; elsewhere it lists them in one line. Some checks need cargo-deny, SeaweedFS or Go,
# or micromamba to install them, and those of Python need version 3.11 or later with venv.
set -euo pipefail
cd "$(dirname "$0")/.."

export CARGO_INCREMENTAL=0
# Otherwise PyO3 looks for a Python, and is compiled again whenever PATH changes.
export PYO3_NO_PYTHON=1
export CARGO_TERM_COLOR=never
log=$(mktemp)
trap 'rm -f "$log"' EXIT
broken=() besides=()

# Installs the packages whose commands or files are missing: provide COMMAND=PACKAGES...
provide() {
    local missing=() commands=() need
    for need in "$@"; do
        if command -v "${need%%=*}" >/dev/null || [[ $need == /* && -e ${need%%=*} ]]; then continue; fi
        commands+=("${need%%=*}")
        # shellcheck disable=SC2206  # one word per package is meant
        missing+=(${need#*=})
    done
    [ ${#missing[@]} -eq 0 ] && return
    if [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null; then
        echo "installing ${missing[*]}"
        apt-get update -q >"$log" 2>&1 || true
        if apt-get install -q -y --no-install-recommends "${missing[@]}" >>"$log" 2>&1; then
            return
        fi
    fi
    echo "missing: ${commands[*]} (install: ${missing[*]}); what needs them fails or is skipped"
}

# Runs a step and shows its output. A failure does not end the script: step NAME COMMAND...
step() {
    local name=$1 begun=$SECONDS
    shift
    echo "== $name: $*"
    local code=0
    "$@" 2>&1 | tee "$log.step" || code=$?
    close "$name" "$code" $((SECONDS - begun)) "$log.step"
}

# Records the result of a step: close NAME CODE SECONDS OUTPUT
close() {
    if [ "$2" -eq 0 ]; then
        echo "== $1: passed in $3 s"
    else
        broken+=("$1")
        echo "== $1: FAILED in $3 s"
        # A step that fails without a failed test counts as one failure.
        grep -q '^test result: FAILED' "$4" ||
            echo 'test result: FAILED. 0 passed; 1 failed;' >>"$4"
    fi
    cat "$4" >>"$log.all"
    rm -f "$4"
}

# Runs a step beside the tests of the next step, which wait more than they compute. It starts when
# the next step has compiled, and runs at low priority: beside NAME COMMAND...
beside() {
    local name=$1
    shift
    besides+=("$name")
    : >"$log.step"
    {
        until grep -q '^ *Running ' "$log.step" || [ ! -e "$log.step" ]; do sleep 1; done 2>/dev/null
        local begun=$SECONDS code=0
        echo "== $name: $*"
        nice -n 19 "$@" || code=$?
        echo "$code $((SECONDS - begun))" >"$log.$name.end"
    } >"$log.$name" 2>&1 &
}

# Waits for the steps that run beside the tests, and shows their output.
join() {
    local name code seconds
    wait
    for name in "${besides[@]}"; do
        cat "$log.$name"
        read -r code seconds <"$log.$name.end"
        close "$name" "$code" "$seconds" "$log.$name"
    done
}

# Sets `quick` to arguments for a step that compiles crates again and hardly runs them: unoptimised CRATE...
unoptimised() {
    local crate
    quick=()
    for crate in "$@"; do quick+=(--config "profile.ci.package.$crate.opt-level=0"); done
}

# Installs a missing command from conda-forge, below the target directory: borrow COMMAND PACKAGE
borrow() {
    local tools
    tools=$(realpath -m "${CARGO_TARGET_DIR:-target}/tools/$1")
    PATH=$PATH:$tools/bin
    if ! command -v "$1" >/dev/null && command -v micromamba >/dev/null; then
        echo "installing $2"
        timeout 240 micromamba create -q -y -p "$tools" -c conda-forge "$2" || rm -rf "$tools"
    fi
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

# Repeats what each failed test has printed, for logs that keep only their end: failures OUTPUT
# Of a long text it shows the lines from the first panic on.
failures() {
    awk -v most=25 '
        function show(    first, i) {
            first = (count > most && panic) ? panic : 1
            if (name) print name
            for (i = first; i <= count && i < first + most; i++) print substr(lines[i], 1, 500)
            if (count > most) printf "(%d of %d lines)\n", i - first, count
            name = ""; count = panic = 0
        }
        /^---- .* stdout ----$/ { show(); name = $0; next }
        /^(failures:$|test result:)/ { show() }
        name && NF { lines[++count] = $0; if (!panic && /panicked at/) panic = count }
        END { show() }' "$1"
}

provide "cc=gcc libc6-dev" "c++=g++" "ip=iproute2" "iptables=iptables" "unshare=util-linux" "clang=clang" "wasm-ld=lld" \
    "nm=binutils" "cmake=cmake make" "pkg-config=pkg-config" "valgrind=valgrind libc6-dbg" \
    "abidiff=abigail-tools" "ucx_info=ucx-utils" "dpkg-shlibdeps=dpkg-dev" "dnsmasq=dnsmasq-base" \
    "curl=curl" "make=make" "hostname=hostname"
# The C and C++ libraries for WASI.
provide "/usr/lib/wasm32-wasi/libc.a=wasi-libc libclang-rt-14-dev-wasm32" \
    "/usr/lib/wasm32-wasi/libc++.a=libc++-14-dev-wasm32 libc++abi-14-dev-wasm32"
# Plugins are built for wasm32, with the target of rustup if it is installed, else with the compiler
# of Debian.
if [ ! -d "$(rustc --print target-libdir --target wasm32-unknown-unknown 2>/dev/null)" ]; then
    provide "/usr/bin/rustc=rustc-web rust-web-src"
fi
for component in fmt clippy; do
    cargo "$component" --version >/dev/null 2>&1 || echo "missing: cargo $component; its step fails"
done

trap 'kill $(jobs -p) 2>/dev/null || true; rm -f "$log" "$log".*' EXIT
: >"$log.all"

step format cargo fmt --all --check
# One build for everything, so that every crate is compiled once: another selection of packages or
# targets would change the features of shared crates. Tests run the programs and native plugins.
targets=(--lib --bins --tests)
step build cargo build --profile ci --workspace "${targets[@]}" --locked
# After the build: cargo marks the target directory as a cache only if it creates it.
borrow cargo-deny cargo-deny=0.19
borrow weed seaweedfs=4
borrow go go-nocgo
step dependencies dependencies
step packages packaging/test.sh
# The committed .wasm files of the stock plugins match their sources.
step plugins plugins/build.sh --check
beside lint cargo clippy --profile ci --workspace --all-targets --locked --keep-going -- -D warnings
# Loom tests all interleavings of the two ends of a mailbox.
unoptimised zepto-core regex-automata tracing-subscriber
beside loom env RUSTFLAGS="--cfg loom" cargo test --profile ci -p zepto-transport --locked \
    --target-dir "${CARGO_TARGET_DIR:-target}/loom" "${quick[@]}" --lib loom_
step test cargo test --profile ci --workspace "${targets[@]}" --locked --no-fail-fast
join
step python tests/python.sh
step examples cargo test --profile ci --workspace --doc --locked
# The simulator must find every planted defect. Only this build has defects; it makes no zepto-host.
unoptimised zepto-{client,console,core,feed,journal,load,protocol,rpc,shard,snapshot,store,tests,transport}
step defects cargo test --profile ci --workspace --features zepto-tests/defects --locked "${quick[@]}" \
    --test simulation every_planted_defect_is_caught -- --nocapture

grep -o 'SKIPPED.*' "$log.all" | sort -u || true
failures "$log.all"
[ ${#broken[@]} -eq 0 ] || echo "failed steps: ${broken[*]}"
awk '/^test result:/ { passed += $4; failed += $6 }
     /^([0-9]+ failed, )?[0-9]+ passed.* in [0-9.]+s/ { passed += $2 == "failed," ? $3 : $1 }
     END { printf "%d passed, %d failed\n", passed, failed }' "$log.all"
[ ${#broken[@]} -eq 0 ]
