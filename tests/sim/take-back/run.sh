#!/bin/bash
# run.sh [NAME...]: puts each of these faults back into a copy of the library, and fails unless the
# checks find it.
#
# The world with the seed in the patch must break a rule, and be correct without the patch. A failed
# assertion does not count, because it may have come with the fix. The check of all small
# corosync.conf files must find a fault whose name begins with "advice", and the model checker one
# whose name begins with "model" or "agreement". The rule about statements must find one whose name
# begins with "says", and the worlds of --tls and --edits those that begin with "tls" and "ring".
# shellcheck disable=SC2317 # The searches are called through a variable.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
work=$(realpath -m -- "${CARGO_TARGET_DIR:-$root/target}")/take-back
export CARGO_TARGET_DIR=$work/target CARGO_INCREMENTAL=1

build_sim() { cargo build --quiet -p sim 2>"$work/build.log" || { cat "$work/build.log" >&2; exit 1; }; }

search_worlds() {
    local seed
    seed=$(sed -n 's/^Seed: //p' "$here/$name.patch")
    build_sim
    "$work/correct-sim" --from "$seed" --worlds 1 "$@" >/dev/null &&
        "$CARGO_TARGET_DIR/debug/sim" --from "$seed" --worlds 1 "$@" 2>/dev/null | grep '^seed' | grep -v NoPanic
}

search_statements() { search_worlds --statements; }

search_tls_worlds() { search_worlds --tls; }

search_edits() { search_worlds --edits; }

search_files() {
    cargo test -p qdevice-system --lib no_advice_allows_split_brain 2>&1 | grep -A 1 'panicked at' | tail -n 1 | grep .
}

search_states() {
    cargo test -p model --test guards after_server_crash 2>&1 | grep -o -m 1 -E 'Two (partitions serve|rings are quorate)[^"]*'
}

search_agreements() {
    cargo test -p model --test states change_arbiters 2>&1 | grep -o -m 1 'Disjoint majorities[^"]*'
}

rm -rf "$work/tree"
mkdir -p "$work/tree"
# Files get the present time, because cargo would otherwise keep what it has built from a patched
# one.
git -C "$root" ls-files -z | tar -c -C "$root" --null -T - | tar -x -m -C "$work/tree"
cd "$work/tree"
build_sim
cp "$CARGO_TARGET_DIR/debug/sim" "$work/correct-sim"

# shellcheck disable=SC2046 # The names have no spaces.
[ $# -gt 0 ] || set -- $(basename -s .patch "$here"/*.patch)
missed=0
for name; do
    patch --quiet --fuzz=0 -p1 <"$here/$name.patch"
    case $name in
    advice*) search=search_files ;;
    agreement*) search=search_agreements ;;
    model*) search=search_states ;;
    ring*) search=search_edits ;;
    says*) search=search_statements ;;
    tls*) search=search_tls_worlds ;;
    *) search=search_worlds ;;
    esac
    if finding=$($search); then
        echo "found   $name: $finding"
    else
        echo "MISSED  $name: $(head -n 1 "$here/$name.patch")"
        missed=1
    fi
    patch --quiet -p1 --reverse <"$here/$name.patch"
done
exit $missed
