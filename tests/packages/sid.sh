#!/bin/bash
# Builds the last commit in today's Debian sid from Debian's crates alone, and tests the installed
# packages.
# shellcheck disable=SC2016,SC2154 # The root expands these words, and the sourced file sets the variables.
set -u
. "$(dirname "$0")/lib/common.sh"
root=$work/root profile=pkg.corosync-qdevice.system-crates

# online COMMAND: runs a command in the root. No process is left behind.
online() {
    unshare -m -p -f --mount-proc="$root/proc" ${isolation:+"$isolation"} chroot "$root" \
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive nice sh -ec "$1"
}
offline() { isolation=--net online "ip link set lo up; $1"; }

installs_dependencies() {
    bootstrap sid "$root" --variant=buildd --include=iproute2 --aptopt='Acquire::Check-Valid-Until "false"' &&
        printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d" &&
        git -C "$here/../.." archive --prefix=source/ HEAD | tar -x -C "$root" &&
        online "apt-get update; apt-get build-dep -y --no-install-recommends -P $profile /source"
}

system_crates() {
    say "Debian sid, with its own crates and without optimisation"
    rm -rf --one-file-system "$root"
    check "the build dependencies are installed" installs_dependencies
    check "the packages build without a network" offline \
        "cd /source; DPKG_DEB_COMPRESSOR_TYPE=none DEB_BUILD_OPTIONS='noopt noautodbgsym' dpkg-buildpackage -b -us -uc -P$profile"
    check "they list the source packages of their crates" offline \
        'for package in /*.deb; do dpkg-deb -f $package Static-Built-Using | grep "rust-tokio (= .*rustc (= "; done'
    check "they install" online 'apt-get install -y --no-install-recommends /*.deb'
    check "and pass the smoke test" offline /source/dist/smoke-test
    [ "$failed" != 0 ] || rm -rf --one-file-system "$root"
}

run_trials
