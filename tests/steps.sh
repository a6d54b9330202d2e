# What tests/run.sh needs to install tools, run steps and sum them up. It is sourced at the top of
# the repository.
# shellcheck shell=bash

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
profile=${ZEPTO_PROFILE:-dev}
# The options of every command that compiles the workspace.
cargo=(--locked --profile "$profile")
# Whatever a test leaves behind goes with this directory. Some tests run programs as another user.
work=$(mktemp -d)
# The process group of what `begin_beside` has started.
beside=
trap '[ -z "$beside" ] || kill -- "-$beside" 2>/dev/null || true; rm -rf "$work"' EXIT
chmod 755 "$work"
mkdir -m 1777 "$work/tmp"
export TMPDIR=$work/tmp
# Hundreds of nodes load the same Wasm plugins.
export ZEPTO_PLUGIN_CACHE=$TMPDIR
: >"$work/all"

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
        apt-get update -q >/dev/null 2>&1 || true
        if apt-get install -q -y --no-install-recommends "${missing[@]}" >/dev/null 2>&1; then
            return
        fi
    fi
    echo "missing: ${commands[*]} (install: ${missing[*]}); what needs them fails or is skipped"
}

# Installs a missing command from conda-forge, below the target directory: borrow COMMAND PACKAGE
# Call it after cargo, which marks that directory as a cache only if it creates it.
borrow() {
    local tools=$target/tools/$1
    PATH=$PATH:$tools/bin
    if ! command -v "$1" >/dev/null && command -v micromamba >/dev/null; then
        echo "installing $2"
        timeout 240 micromamba create -q -y -p "$tools" -c conda-forge "$2" || rm -rf "$tools"
    fi
}

# Sets `spent` to the processor seconds of all children that have ended.
count_processor() {
    local file=$work/times-$BASHPID
    times >"$file"
    spent=$(LC_ALL=C awk -F'[ms ]+' 'NR == 2 { printf "%d", 60 * ($1 + $3) + $2 + $4 }' "$file")
}

# Runs a step, shows its output, and notes its result for `sum_up`: attempt NAME COMMAND...
# It is a subshell, so that the processor time is that of this step alone.
attempt() (
    name=$1 begun=$SECONDS result=passed
    shift
    echo "== $name: $*"
    if ! "$@" 2>&1 | tee "$work/step-$name"; then
        result=FAILED
        printf ' %s' "$name" >>"$work/broken"
        # A step that fails without a failed test counts as one failure.
        grep -qE '^test result: FAILED' "$work/step-$name" ||
            echo 'test result: FAILED. 0 passed; 1 failed;' >>"$work/step-$name"
    fi
    flock "$work/lock" cat "$work/step-$name" >>"$work/all"
    count_processor
    echo "== $name: $result in $((SECONDS - begun)) s, $spent s of the processor" | tee -a "$work/steps"
    [ $result = passed ]
)

# Ends the script after a failure, unless ZEPTO_KEEP_GOING is set.
stop() {
    [ -z "${ZEPTO_KEEP_GOING:-}" ] || return 0
    sum_up || true
    exit 1
}

# Runs a step, whose failure ends the script: step NAME COMMAND...
step() { attempt "$@" || stop; }

# Runs a command in the background, until `finish_beside` or the end of the script: begin_beside COMMAND...
begin_beside() {
    # Job control gives it a process group, by which its children can be ended too.
    set -m
    "$@" </dev/null &>"$work/beside" &
    beside=$!
    set +m
}

# Waits for that command, and shows its output. Its failure ends the script.
finish_beside() {
    local code=0
    wait "$beside" || code=$?
    beside=
    cat "$work/beside"
    [ "$code" -eq 0 ] || stop
}

# Runs the tests whose names contain a word, or all of them, apart from those
# after --skip. Without cargo-nextest, that takes longer: tests OPTIONS... -- [WORD | --skip WORD]...
tests() {
    if ! command -v cargo-nextest >/dev/null; then
        cargo test "${cargo[@]}" --no-fail-fast "$@"
        return
    fi
    local code=0 report=target/nextest/${NEXTEST_PROFILE:-default}/junit.xml
    rm -f "$report"
    cargo nextest run --locked --cargo-profile "$profile" --test-threads $((2 * $(nproc) + 1)) \
        "$@" || code=$?
    grep -oh 'SKIPPED[: ][^<]*' "$report" | sed "s/&apos;/'/g; s/&quot;/\"/g" | sort -u || true
    awk -F'"' '/<testsuites / {
        for (i = 1; i < NF; i += 2) { key = $i; gsub(/.* |=/, "", key); count[key] = $(i + 1) }
        failed = count["failures"] + count["errors"]
        printf "test result: %s. %d passed; %d failed;\n", failed ? "FAILED" : "ok",
            count["tests"] - count["skipped"] - failed, failed }' "$report" || code=1
    module_times "$report"
    return $code
}

# Prints how long the tests of each module have taken together, the dearest first: module_times JUNIT
# These are times by the clock, so tests that ran side by side count in full.
module_times() {
    echo 'seconds  tests  program and module'
    LC_ALL=C awk -F'"' '/<testcase / {
        for (i = 1; i < NF; i += 2) { key = $i; gsub(/.* |=/, "", key); field[key] = $(i + 1) }
        module = field["classname"]
        if (split(field["name"], path, "::") > 1) module = module " " path[1]
        seconds[module] += field["time"]; count[module]++ }
        END { for (module in count) printf "%7.1f  %5d  %s\n", seconds[module], count[module], module }' "$1" |
        LC_ALL=C sort -rn
}

# Repeats what each failed test has printed, for logs that keep only their end: failures OUTPUT
# Of a long text it shows the lines from the first panic on.
failures() {
    awk -v most=25 '
        function show(    first, i) {
            first = (count > most && panic) ? panic : 1
            if (name && count) print name
            for (i = first; i <= count && i < first + most; i++) print substr(lines[i], 1, 500)
            if (count > most) printf "(%d of %d lines)\n", i - first, count
            name = ""; count = panic = 0
        }
        /^---- .* stdout ----$|^ +(FAIL|TIMEOUT|SIG[A-Z]+) \[/ { show(); name = $0; next }
        /^(failures:$|test result:|error: test run failed)/ { show() }
        name && NF { lines[++count] = $0; if (!panic && /panicked at/) panic = count }
        END { show() }' "$1"
}

# Prints what was skipped, the times, the failures and the counts. Fails if a step has failed.
sum_up() {
    grep -o 'SKIPPED.*' "$work/all" | sort -u || true
    cat "$work/steps"
    count_processor
    echo "== in all: $SECONDS s, $spent s of the processor"
    failures "$work/all"
    [ ! -e "$work/broken" ] || echo "failed steps:$(cat "$work/broken")"
    awk '/^test result:/ { passed += $4; failed += $6 }
         /^([0-9]+ failed, )?[0-9]+ passed.* in [0-9.]+s/ { passed += $2 == "failed," ? $3 : $1 }
         END { printf "%d passed, %d failed\n", passed, failed }' "$work/all"
    [ ! -e "$work/broken" ]
}
