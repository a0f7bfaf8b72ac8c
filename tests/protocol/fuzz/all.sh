#!/bin/sh
# all.sh SECONDS: fuzzes each target for this time. A finding does not stop the other targets.
set -eu
unset CDPATH
seconds=$1
cd "$(dirname "$0")"
if ! cargo +nightly fuzz --version >/dev/null 2>&1; then
    echo "skip  fuzz: cargo-fuzz or the nightly toolchain is not installed"
    exit 0
fi
status=0
for file in fuzz_targets/*.rs; do
    target=$(basename "$file" .rs)
    mkdir -p "corpus/$target"
    cargo +nightly fuzz run --fuzz-dir "$PWD" "$target" "corpus/$target" "seeds/$target" -- -max_total_time="$seconds" || status=1
done
exit $status
