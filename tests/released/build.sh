#!/bin/sh
# build.sh COMMIT OPTION...: builds a release with these options of cargo, and prints the directory with its programs.
set -eu
release=$1
shift
cd "$(dirname "$0")/../.."
sources=$PWD/target/released/$release
mkdir -p "$sources"
git archive "$release" | tar -x -C "$sources"
cargo build --locked --manifest-path "$sources/Cargo.toml" --target-dir "$sources/target" "$@"
echo "$sources/target/debug"
