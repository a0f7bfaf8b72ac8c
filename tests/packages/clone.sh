#!/bin/bash
# clone.sh: follows the README from "git clone" to the vote, on a clean Debian 13. Then tries what
# it has built, also for ARM.
#
# It builds the last commit. Root and mmdebstrap are needed, and for ARM qemu-user-static and Linux
# 6.7.
# shellcheck disable=SC2016 # The machines expand these words.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/lan.sh"
. "$here/lib/enrolment.sh"
. "$here/parts/emulated_arbiter.sh"
server_root=$roots/clone-root node_root=$roots/clone-root
built=$roots/clone
commands=0

# builds COMMAND: runs it on node1. Prints its processor time and its memory, and leaves the latter
# in $kib. Mapped files do not count, because the kernel drops them as needed, and their share
# depends on the page cache.
builds() {
    local sampler
    on node1 ': >/run/times; touch /run/building'
    on node1 "while sleep 1 && [ -e /run/building ]; do
        for it in \$(ps -o pid= -C cargo,rustc,cc,ld,collect2); do grep -s RssAnon /proc/\$it/status; done |
            awk '{ sum += \$2 } END { print sum + 0 }'; done" >"$work/memory" &
    sampler=$!
    check "node1: $1" online node1 "cd /root/give && $1 && times >/run/times"
    on node1 'rm /run/building'
    wait $sampler
    kib=$(sort -n "$work/memory" | tail -n 1)
    echo "        $(on node1 'tail -n 1 /run/times') of processor time, $((kib / 1024)) MiB"
}
# The same on a machine that reports the memory of a small Raspberry Pi.
builds_in_2_gb() {
    local kib total=1900000 limit=1600000
    on node1 "sed 's/^MemTotal:.*/MemTotal: $total kB/' /proc/meminfo >/run/meminfo && mount --bind /run/meminfo /proc/meminfo"
    builds "$1"
    on node1 'umount /proc/meminfo'
    check "it leaves 300 MB to the system and the compiler's code" test "$kib" -gt 0 -a "$kib" -lt $limit
    builds "ln -sf /usr/bin/perl /tmp/rustc && /tmp/rustc -e 'vec(\$memory, $limit * 1024, 8) = 1; sleep 5'"
    check "a compiler that takes more would fail that check" test "$kib" -ge $limit
}
keeps() (set -o pipefail && on node1 "cd /root/give && tar -c $1" | tar -x -C "$built")

from_clone() {
    local line command name token before lines
    say "From a clone to the vote"
    mapfile -t lines < <(sed -n '/^## Install$/,/^```/s/^    //p' "$here/../../README.md")
    check "the README has ${#lines[@]} commands" test "${#lines[@]}" -ge 1 -a "${#lines[@]}" -le 8
    check "node1 has no compiler" on node1 '! command -v cargo && ! command -v rustc && ! command -v cc'
    before=$(on node1 'pidof corosync')
    for line in "${lines[@]}"; do
        command=$(sed -e 's/  *# .*//' -e 's#URL#/root/project#' -e 's/CLUSTER/trial/' -e "s#TOKEN#${token:-}#" <<<"$line")
        case $command in
        git\ *) step node1 "$command" ;;
        */build-deb) builds_in_2_gb "$command" ;;
        scp\ *) for name in server node2; do step node1 "${command/HOST:/$name:give}"; done ;;
        *qnetd*) step server "yes | $command" ;;
        *) for name in node1 node2; do step $name "yes | $command"; done ;;
        esac
        token=${token:-$(token_in_output)}
    done
    soon "the cluster has three votes" on node2 'corosync-quorumtool -s | grep "^Total votes: *3"'
    check "corosync has run throughout" test "$before" = "$(on node1 'pidof corosync')"
    check "the clone has no new file" lacks . on node1 'cd /root/give/corosync-qdevice && git status --porcelain'
    check "the package has the licences of its crates" on server 'cd /usr/share/doc/corosync-qnetd && grep "^| tokio " THIRD-PARTY.md &&
        grep "^Files: vendor/tokio" copyright'
    check "the package credits the C version" on server 'grep "Copyright (c) .* Red Hat" /usr/share/doc/corosync-qnetd/copyright'
    for name in server node2; do
        check "$name: apt offers the C packages, and an upgrade keeps ours" online $name 'apt-get update && apt-get -y full-upgrade &&
            apt-cache madison corosync-qnetd | grep " 3\." && dpkg-query -W "corosync-q*" | grep "	4\."'
    done
    check "the packages are copied" keeps '*.deb'
    splits Yes No
}

usual_build() {
    say "dpkg-buildpackage in a clone, without root and without optimisation"
    on node1 'useradd -m builder && cp -r /root/project /home/builder/project && chown -R builder /home/builder'
    check "it builds" online node1 'cd /home/builder && runuser -u builder -- sh -ec "git clone project clone; cd clone
        DEB_BUILD_OPTIONS=noopt dpkg-buildpackage -b -us -uc"'
    check "both packages, and their debug information" on node1 'ls /home/builder/corosync-q*.deb | wc -l | grep -x 4'
}

for_arm() {
    local command
    say "Packages for ARM, without optimisation"
    command=$(grep -o '[^ ]*build-deb --server --arch arm64' "$here/../../docs/guide/install.md") || return
    command="DEB_BUILD_OPTIONS=noopt $command"
    builds "${command/arm64/armhf}"
    builds "${command/ --server/}"
    rm -f "$built"/*-arm*.deb
    check "the packages are copied" keeps '*-arm*.deb'
}

on_arm() {
    local arm
    for arm in $arms; do
        say "An emulated arbiter on $arm"
        run_trial emulated_arbiter "$arm" "$built"/corosync-q*-"$arm".deb
    done
}

from_release() {
    local name since
    say "An update of the latest release"
    for name in $machines; do
        on "$name" 'dpkg -P corosync-qnetd corosync-qdevice; rm -f /root/give/*.deb' >/dev/null 2>&1
    done
    without_device
    check "the release is packed" pack_release
    packages=$released/quick deliver ours
    for name in $machines; do
        step "$name" 'apt-get install -y -q ./*.deb'
        machine=$name give "$built"/corosync-q{netd,device}.deb
    done
    all_join
    since=$(date +%s)
    for name in node1 node2; do
        step $name 'apt-get install -y -q ./corosync-qdevice.deb && corosync-qdevice-tool wait'
    done
    step server 'apt-get install -y -q ./corosync-qnetd.deb'
    soon "both nodes have the vote" votes 2
    check "the server runs the new program" on server 'dpkg-deb --fsys-tarfile /root/give/corosync-qnetd.deb | tar -xO ./usr/bin/corosync-qnetd |
        cmp - /proc/$(pidof corosync-qnetd)/exe'
    check "it knows both nodes" on server 'corosync-qnetd-tool certs list | grep -c "Node:" | grep -x 2'
    check "node1 never lost quorum" on node1 "journalctl -t corosync | grep 'the primary component' &&
        journalctl -t corosync --since @$since >/run/since && ! grep non-primary /run/since"
    splits Yes No
}

made_root "$node_root" trixie git,corosync,libnss3-tools,openssh-server,openssh-client || exit 1
mkdir -p "$built"
lan_up || exit 1
for name in $machines; do on "$name" 'mkdir -p /root/give'; done
ssh_access
git -C "$here" bundle create -q - HEAD | on node1 'cat >/root/project'
TRIALS=${TRIALS:-from_clone usual_build for_arm from_release on_arm} run_trials
