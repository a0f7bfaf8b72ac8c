#!/bin/sh
# compare.sh [EARLIER [LATER [CELL...]]]: runs one table of situations with two releases, and fails
# for a difference that has no reason. comparison/README.md explains it.
set -eu
unset CDPATH
root=$(cd "$(dirname "$0")/../../.." && pwd)
plugin=dist/check_corosync_qdevice
results=${RESULTS:-$root/target/compared}
mkdir -p "$results"
results=$(realpath "$results")
mark=$results/.corosync-qdevice-results
if [ ! -e "$mark" ] && [ "$results" != "$(realpath -m "$root/target/compared")" ] && [ -n "$(ls -A "$results")" ]; then
    echo "compare.sh: $results already contains files, which this script might delete. Fix: set RESULTS to a new directory" >&2
    exit 1
fi
touch "$mark"

real_cluster() {
    # shellcheck disable=SC2086
    (cd "$root" && ${REAL_CLUSTER:-cargo xtask cluster} "$@")
}

# observe SIDE RELEASE CELL...: sets $observations to the directory with the observations of a
# release.
observe() {
    observations=$results/$1 release=$2
    name=$(basename "$release")
    shift 2
    if [ -f "$release/release" ]; then
        observations=$(realpath "$release")
        return
    elif [ "$release" = today ]; then
        programs=${CARGO_TARGET_DIR:-$root/target}/debug
    elif [ -d "$release" ]; then
        programs=$(realpath "$release")
    else
        programs=$("$root/tests/programs/released/build.sh" "$release" --bins)
    fi
    rm -rf "$observations"
    mkdir "$observations"
    if git -C "$root" cat-file -e "$name:$plugin" 2>/dev/null; then
        git -C "$root" show "$name:$plugin" >"$observations/plugin"
    else
        cp "$root/$plugin" "$observations/plugin"
    fi
    echo "Observing $name, into $observations"
    # The comparison reports each cell that could not be observed.
    real_cluster observe --release "$name" --programs "$programs" --plugin "$observations/plugin" --jobs "${JOBS:-12}" \
        "$observations" "$@" || [ $? = 101 ]
}

earlier=${1:-$("$root/tests/programs/released/latest.sh")} later=${2:-today}
shift $(($# < 2 ? $# : 2))
observe earlier "$earlier" "$@"
earlier=$observations
observe later "$later" "$@"
real_cluster compare --reasons tests/programs/released/comparison/reasons.txt "$earlier" "$observations" "$@"
