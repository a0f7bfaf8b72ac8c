#!/bin/bash
# processors.sh FILES: the server of a release enrols a node and gives it the vote, on each
# processor.
#
# podman picks each image from the archive. qemu runs the programs for ARM. This needs Linux 6.7,
# which can register an emulator for one user namespace.
# shellcheck disable=SC2016 # The inner shells expand these words.
set -u
files=$(readlink -f "$1")
. "$(dirname "$0")/lib/common.sh"
root=$work/emulated

# emulated COMMAND...: runs a command in $root as user 5403, in the network of the machine.
emulated() {
    nsenter -t "$(cat "$SB_DIR/$machine/init.pid")" -n env -i PATH=/usr/bin:/bin:/usr/sbin:/sbin ${INITIALIZE:+INITIALIZE=1} \
        unshare --user --map-root-user --mount sh -c 'set -e
            cd "$0"
            mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
            for name in arm aarch64; do cat /usr/lib/binfmt.d/qemu-$name.conf >/proc/sys/fs/binfmt_misc/register; done
            for folder in dev proc; do mkdir -p $folder; mount --rbind /$folder $folder; done
            exec unshare --user --map-user=5403 --map-group=5403 --root=. --wd=/ "$@"' "$root" "$@"
}
contained() { inside podman exec qnetd "$@"; }

# gives_vote RUNNER: the server that RUNNER reaches enrols the node anew.
gives_vote() {
    tries=240 soon "the server starts" "$1" corosync-qnetd-tool -s
    check "a node joins with a token" joins "$1"
    inside systemctl start corosync corosync-qdevice
    tries=120 soon "the server gives it the vote, over TLS" has_vote "$1"
    soon "its cluster is quorate" is_quorate
    check "the server reads when its certificate expires" knows_expiry "$1"
    sh_inside 'systemctl stop corosync; rm -rf /etc/corosync/qdevice/net/nssdb /var/lib/corosync/qdevice*'
}
joins() {
    local command
    command=$("$1" corosync-qnetd-tool token trial --host 127.0.0.1) &&
        inside corosync-qdevice-net-certutil --join "${command##* }"
}
has_vote() { test "$("$1" corosync-qnetd-tool -l -v | grep -c -e 'Vote:.*(ACK)' -e 'TLS active:.*Yes')" = 2; }
# In 100 years, beyond a time_t of 32 bits.
knows_expiry() {
    local end
    end=$("$1" corosync-qnetd-tool -s --json | grep -o '"not_after_ms": *[0-9]*' | head -n 1) && echo "$end" &&
        test $(((${end##*:} / 1000 - $(date +%s)) / 86400 / 365)) = 100
}

# serves COMMAND...: starts an emulated server, tries it, and stops it.
serves() {
    local server
    emulated "$@" >"$work/emulated.log" 2>&1 &
    server=$!
    gives_vote emulated
    stops_emulated
    wait $server
    check "SIGTERM ends it in order" test $? = 0
}
stops_emulated() { [ -n "$(jobs -pr)" ] && kill -TERM "$(cat "$root/run/corosync-qnetd/corosync-qnetd.pid")"; }
is_for() { readelf -h "$root/usr/bin/corosync-qnetd" | grep "Machine: *$1\$"; }

unpacks_image() { # PLATFORM
    rm -rf "$root" && mkdir "$root" &&
        sh_inside "podman export \$(podman create \$(podman pull -q --platform $1 oci-archive:$archive))" | tar -x -C "$root" --no-same-owner
}
# apt selects the libraries by the dependencies of the package. Its scripts are the same on all
# processors.
unpacks_package() { # ARCHITECTURE SUITE
    rm -rf "$root"
    bootstrap "$2" "$root" --variant=extract --architectures="$1" --include=systemd-standalone-sysusers \
        --include "$files"/apt/corosync-qnetd_*_"$1".deb --setup-hook="mkdir -p '$root$files' && cp -r '$files/apt' '$root$files'" \
        --setup-hook='mkdir -p "$1/usr/lib" && ln -s usr/lib "$1/lib"' &&
        mkdir -p "$root"/{run/corosync-qnetd,var/lib/corosync-qnetd} && ln -sfn /run "$root/var/run"
}
restores() { emulated corosync-qnetd-certutil --restore - <"$work/x86.tar"; }

podman_root && up processors "$roots/podman-root" || exit 1
trap 'stops_emulated 2>/dev/null; down; rm -rf "$root" "$work/x86.tar"' EXIT
check "the node is installed" install_debs "$files"/apt/corosync-qdevice_*_amd64.deb
corosync_conf | sh_inside 'cat >/etc/corosync/corosync.conf'
give "$files"/*.oci.tar
archive=/root/give/$(basename "$files"/*.oci.tar)

say "Image for x86-64"
check "podman loads it" inside podman load -i "$archive"
check "and runs it" inside podman run -d --pull never --name qnetd --network host --cap-drop all -e INITIALIZE=1 corosync-qnetd
soon "it makes its certificates" contained corosync-qnetd-tool -s
contained corosync-qnetd-certutil --backup - >"$work/x86.tar"
gives_vote contained
sh_inside 'podman rm -f qnetd; podman rmi -a' >/dev/null

for arm in $arms; do
    case $arm in
    arm64) platform=linux/arm64 elf=AArch64 ;;
    armhf) platform=linux/arm/v7 elf=ARM ;;
    esac
    say "Image for $platform"
    check "podman finds it" unpacks_image "$platform"
    check "its programs are for $elf" is_for "$elf"
    INITIALIZE=1 serves /usr/bin/start -s req
    for suite in bookworm trixie; do
        say "Package for $arm on $suite"
        check "Debian has its dependencies" unpacks_package "$arm" $suite
        check "its programs are for $elf" is_for "$elf"
        check "it restores the backup of x86-64" restores
        serves corosync-qnetd -f -s req
    done
done

say "Archives for Docker"
give "$files"/*.docker-*.tar
for processor in arm arm64 amd64; do
    check "podman loads the one for $processor" sh_inside "podman rmi -a -f && podman load -i /root/give/*.docker-$processor.tar &&
        podman image inspect -f '{{.Architecture}}' localhost/corosync-qnetd | grep -x $processor"
done
check "and runs the last one" inside podman run --rm --pull never --network host --entrypoint corosync-qnetd corosync-qnetd --version
summary
