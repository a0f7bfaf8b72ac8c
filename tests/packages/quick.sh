#!/bin/bash
# quick.sh [PROGRAMS]: packs programs that are already built, by default those in $BUILT, and tries
# the packages on a booted machine.
#
# "cargo xtask test --all" runs it. Root, mmdebstrap and debhelper are needed. WORK keeps the
# machine's files between runs.
set -u
programs=$(readlink -f "${1:-$BUILT}")
. "$(dirname "$0")/lib/common.sh"
. "$here/parts/installed.sh"
. "$here/parts/unusual_machines.sh"
. "$here/lib/follow_guide.sh"
. "$here/parts/join_and_remove.sh"
. "$here/parts/callers.sh"
. "$here/parts/rebuild.sh"
packages=$roots/quick

# Only debian/rules and dist/install run, so the packages have the files, dependencies and scripts
# of a release.
pack() (
    set -e -o pipefail
    cd "$here/../.."
    rm -rf "$packages"
    tree=$packages/tree
    built=$tree/target/debian
    mkdir -p "$built/release"
    tar -c debian dist man completions cockpit docs examples ./*.md LICENSE ./*compose.yaml | tar -x -C "$tree"
    for name in corosync-qnetd{,-tool,-certutil} corosync-qdevice{,-tool,-net-certutil} corosync-mail-hook; do
        strip -o "$built/release/$name" "$programs/$name"
    done
    cd "$tree"
    touch "$built"/{THIRD-PARTY.md,crates.copyright}
    # debhelper does not build what is named here.
    printf '%s\n' corosync-qnetd corosync-qdevice >debian/debhelper-build-stamp
    printf '%s\n\n' 'corosync-qdevice (4.0.0~quick) unstable; urgency=low' '  * For a trial.' \
        ' -- Corosync Qdevice maintainers <corosync-qdevice@packages.invalid>  Thu, 01 Jan 2026 00:00:00 +0000' >debian/changelog
    sed 's/@VERSION@/4.0.0/' dist/corosync-qdevice.pc.in >"$built/corosync-qdevice.pc"
    DEB_BUILD_OPTIONS=nostrip DPKG_DEB_COMPRESSOR_TYPE=none debian/rules binary
)

aborted_trial() {
    say "A trial that ends early"
    (machines="server node3" cluster_conf=none server_root=$small_root node_root=$small_root lan_up) || return
    check "leaves no namespace" test -z "$(ip netns list | grep "^$lan-")"
}

isolated_machine() {
    say "A machine and its host"
    # The host's /dev/null is a copy here, in case the check fails.
    # shellcheck disable=SC2016 # The inner shell expands these words.
    check "the machine cannot change the owner of the host's /dev/null" unshare -m bash -ec '
        mount -t tmpfs none /dev/shm; cp -a /dev/null /dev/shm; mount --bind /dev/shm/null /dev/null
        before=$(stat -c %u /dev/null)
        "$0" down isolated --wipe; "$0" up isolated "$1"
        "$0" in isolated chown 5403 /dev/null /dev/stdin /proc/1/fd/0 </dev/null || :
        test "$(stat -c %u /dev/null)" = "$before"' "$here/lib/sysboot.sh" "$small_root"
    machine=isolated
    check "of the kernel's settings, it can change only those of its network" sh_inside \
        'true >>/proc/sys/net/ipv4/ip_forward && ! true >>/proc/sys/kernel/core_pattern'
    check "its users can mount proc, as rootless podman does" inside setpriv --reuid 65534 unshare -r -p -f --mount-proc true
    down

    sleep 600 &
    local other=$!
    mkdir -p "$SB_DIR/isolated" && echo $other >"$SB_DIR/isolated/init.pid"
    check "a stale process id does not lead to the host" fails inside true
    down
    check "and that process gets no signal" kill -0 $other
    SB_OWNER=$other up isolated "$small_root" || return
    { kill -KILL $other; wait $other; } 2>/dev/null
    soon "the machine of a killed trial powers off" fails inside true
    down
}

skip() { echo "skip  installed packages: $1"; exit 0; }
unshare -m -p -f -C true 2>/dev/null || skip "no permission to create namespaces"
[ -w "$(awk '$3 == "cgroup2" { print $2; exit }' /proc/mounts)" ] || skip "no permission to create cgroups"
for program in mmdebstrap dh; do
    command -v $program >/dev/null || skip "$program is not installed"
done

check "the packages are built" pack
# The trials of later releases only want the packages.
[ "${TRIALS:-}" = true ] || check "a machine is installed" small_root
[ "$failed" = 0 ] || { summary; exit 1; }
run_trials
