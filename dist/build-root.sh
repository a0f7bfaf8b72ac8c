# shellcheck shell=bash
# The clean Debian 12 in which a release or a repository is built. The scripts beside this file and
# the trials source it.

unset CDPATH
dist=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# Succeeds for a directory that is missing, empty or below the clone's directory "target".
is_disposable() { [[ -z $(ls -A -- "$1" 2>/dev/null) || $(realpath -m -- "$1") = "$(realpath -m "$dist/../target")"/* ]]; }
refuse_directory() { # DIRECTORY FIX
    echo "${0##*/}: $1 already contains files, which this script might delete. Fix: $2" >&2
    exit 1
}

# require_own DIRECTORY: exits unless these scripts may replace an output directory. They may if it
# is disposable, or if an earlier run with the same WORK has written to it and all its files have
# names that these scripts use.
require_own() {
    local path others names='build(-arm64|-armhf)?\.log|key\.asc|SHA256SUMS(\.asc)?|apt(/InRelease|/Packages(\.xz)?)?|rpm(/repodata(/.*)?)?'
    names+='|(apt/|rpm/)?corosync-q[^/]*\.(deb|rpm|changes|buildinfo|tar\.xz|cdx\.json|(oci|docker-[a-z0-9]*)\.tar)'
    path=$(realpath -m -- "$1") || exit
    if grep -qxF -- "$path" "$work/$work_mark"; then
        is_disposable "$path" && return
        others=$(cd "$path" && find . -regextype posix-extended -mindepth 1 ! -regex "\./($names)" -printf %P -quit) || exit
        [ -z "$others" ] || refuse_directory "$1" "move $others elsewhere, or use a new directory"
    else
        is_disposable "$path" || refuse_directory "$1" "use a new directory"
        echo "$path" >>"$work/$work_mark"
    fi
}

work=${WORK:?a folder for roots and packages}
# This file marks a working directory, and lists the output directories of its runs.
work_mark=.corosync-qdevice-work
[ -e "$work/$work_mark" ] || is_disposable "$work" || refuse_directory "$work" "set WORK to a new directory"
mkdir -p "$work" && touch "$work/$work_mark" || exit
packages=$work/deb
# Debian's names of the processors that a release has beside x86-64.
arms='arm64 armhf'

say() { printf '\n== %s\n' "$*"; }

# with_progress LOG COMMAND...: runs a long command with its output in a file, and shows the last
# line twice a minute.
with_progress() {
    local log=$1 begin=$SECONDS ticker status=0
    shift
    echo "   The whole output is in $log."
    (
        trap 'kill $!; exit' TERM
        while sleep 30 & wait $! && kill -0 $$ 2>/dev/null; do
            printf '   %2d:%02d  %.100s\n' $(((SECONDS - begin) / 60)) $(((SECONDS - begin) % 60)) "$(tail -n 1 "$log" | sed 's/^ *//')"
        done
    ) &
    ticker=$!
    "$@" >"$log" 2>&1 || status=$?
    kill $ticker
    wait $ticker || :
    [ $status = 0 ] || tail -n 20 "$log"
    return $status
}

# A clean Debian root that builds packages, made once.
build_root() {
    local list=ca-certificates,debhelper,cargo-web,rustc-web,libssl-dev,pkgconf,fakeroot,libnss3,rpm,umoci,jq,tini
    local architectures arm
    architectures=$(dpkg --print-architecture)
    if [ -n "${ARM:-}" ]; then
        list+=,gcc-aarch64-linux-gnu,gcc-arm-linux-gnueabihf
        for arm in $arms; do
            architectures+=,$arm
            list+=,libc6-dev:$arm,libssl-dev:$arm,libstd-rust-web-dev:$arm,libnss3:$arm,libselinux1:$arm,libcap-ng0:$arm
        done
    fi
    # A root that was made for ARM also serves the other builds.
    [[ $(cat "$work/build-root.made" 2>/dev/null) = "$list"* ]] && return
    rm -rf --one-file-system "$work/build-root" "$work/build-root.made"
    bootstrap bookworm "$work/build-root" --variant=buildd --architectures="$architectures" --include="$list" || return
    # The container needs these programs, which cannot be installed for two processors.
    for arm in ${ARM:+$arms}; do
        bootstrap bookworm "$work/build-root/opt/$arm" --variant=extract --architectures="$arm" --include=dash,coreutils,tini,util-linux || return
    done
    echo "$list" >"$work/build-root.made"
}
# bootstrap SUITE FOLDER OPTION...: runs mmdebstrap with the mirrors of this machine, or else with
# its own.
bootstrap() {
    local mirrors
    mapfile -t mirrors < <("$dist/sources" "$1")
    # It mounts parts of this machine's /dev in the root, and they must not stay there if it is
    # killed.
    unshare -m mmdebstrap --mode=root --dpkgopt=force-unsafe-io --components=main "${@:3}" "$1" "$2" "${mirrors[@]}" </dev/null
}
# in_build_root COMMAND...: runs a command there, without a network. No process is left behind.
in_build_root() {
    unshare -n -m -p -f --mount-proc="$work/build-root/proc" chroot "$work/build-root" \
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS:-}" nice "$@"
}

# Our Debian packages.
ours() { echo "$packages"/corosync-"$1"_*_"$(dpkg --print-architecture)".deb; }
