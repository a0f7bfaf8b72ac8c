#!/bin/sh
# beside.sh COMMIT [record]: runs the programs of a release beside today's, each daemon with the
# tool of the other release. With "record", stores the replies of its daemons in reports/COMMIT, for
# tests/older_programs.rs.
set -eu
unset CDPATH
cd "$(dirname "$0")/../../.."
RELEASE_PROGRAMS=$(tests/programs/released/build.sh "$1" --package e2e)
export RELEASE_PROGRAMS
cargo xtask build
if [ "${2:-}" = record ]; then
    exec "${CARGO_TARGET_DIR:-target}/debug/released" record "$1"
fi
cargo test --locked --workspace --all-features --test older_programs -- --ignored beside
