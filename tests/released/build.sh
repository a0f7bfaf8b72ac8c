#!/bin/sh
# build.sh COMMIT OPTION...: builds a release with these options of cargo, and prints the directory with its programs.
set -eu
release=$1
shift
cd "$(dirname "$0")/../.."
sources=$PWD/target/released/$release
mkdir -p "$sources"
git archive "$release" | tar -x -C "$sources"
# A release is built once, and the early ones would also get debug information.
export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
cargo build --locked --manifest-path "$sources/Cargo.toml" --target-dir "$sources/target" "$@"
echo "$sources/target/debug"
