#!/bin/sh
# Runs cargo-mutants over the state machines and the certificate checks.
# Fails if a mutant survives that survivors.txt does not list.
# The arguments go to cargo-mutants, for example "--shard 0/6" or "--in-diff FILE".
set -eu
unset CDPATH
cd "$(dirname "$0")/../../.."
export LC_ALL=C
results=target/mutants.out

if ! cargo mutants --version >/dev/null 2>&1; then
    echo "cargo-mutants is not installed. Fix: cargo install --locked cargo-mutants" >&2
    exit 1
fi

rm -rf "$results"
mkdir -p target
status=0
# A failed property test need not find its shortest input.
PROPTEST_MAX_SHRINK_ITERS=0 cargo mutants --package libqdevice --package qdevice-pki --output target "$@" || status=$?
# 2 means that mutants have survived. 3 means that some have made a test hang, which counts as
# caught.
case $status in
0 | 2 | 3) ;;
*) exit "$status" ;;
esac
if ! grep -qs . "$results/caught.txt" "$results/missed.txt" "$results/timeout.txt"; then
    echo "No mutant was tested. Fix: check the arguments with cargo mutants --list" >&2
    exit 1
fi

# Line numbers change with every edit. So a name is listed as often as mutants with that name
# survive.
sed -E 's#^(libqdevice|crates/pki)/src/##; s/:[0-9]+:[0-9]+:/:/' "$results/missed.txt" | sort >"$results/names.txt"
sort tests/sim/mutants/survivors.txt | comm -13 - "$results/names.txt" >"$results/unlisted.txt"
if [ -s "$results/unlisted.txt" ]; then
    echo "No test notices these mutants. Fix: add a test, delete the code, or give a reason in tests/sim/mutants/survivors.txt" >&2
    cat "$results/unlisted.txt" >&2
    exit 1
fi
