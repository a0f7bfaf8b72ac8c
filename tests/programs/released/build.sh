#!/bin/sh
# build.sh COMMIT OPTION...: builds a release with these options of cargo, unless that was done
# before. Prints the directory with its programs.
set -eu
unset CDPATH
cd "$(dirname "$0")/../../.."
release=$(git rev-parse --short=8 "$1^{commit}")
shift
cache=$PWD/target/released
programs=$cache/$release$(printf %s "$@")
mkdir -p "$cache"
# All releases share one build directory, because they have nearly the same dependencies.
exec 9>"$cache/lock"
[ -d "$programs" ] || flock 9
if [ ! -d "$programs" ]; then
    rm -rf "$cache/source" "$cache/new"
    mkdir "$cache/source" "$cache/new"
    # Files get the present time, because cargo would otherwise keep the code of another release.
    git archive "$release" | tar -x -m -C "$cache/source"
    CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false \
        cargo build --locked --manifest-path "$cache/source/Cargo.toml" --target-dir "$cache/target" "$@"
    find "$cache/target/debug" -maxdepth 1 -type f -executable -exec cp -t "$cache/new" {} +
    mv "$cache/new" "$programs"
fi
echo "$programs"
