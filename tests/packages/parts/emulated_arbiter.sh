# Part of clone.sh: an arbiter for ARM, installed with apt and run by qemu. It takes the place of
# the server's own.
# shellcheck disable=SC2154 # The libraries set these variables.

# Starts $holder, whose user namespace has the emulators. So the kernel of this machine does not use
# them anywhere else.
starts_emulator() { # ROOT
    local map
    unshare --user --mount sleep infinity &
    holder=$!
    while [ "$(readlink "/proc/$holder/ns/user")" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.1; done
    for map in uid_map gid_map; do echo '0 0 65536' >"/proc/$holder/$map"; done
    # shellcheck disable=SC2016
    nsenter -t "$holder" -U -m sh -ec 'mount -t binfmt_misc none /proc/sys/fs/binfmt_misc
        for name in arm aarch64; do cat /usr/lib/binfmt.d/qemu-$name.conf >/proc/sys/fs/binfmt_misc/register; done
        for folder in dev proc; do mount --rbind /$folder "$0/$folder"; done' "$1"
}
in_emulator() { nsenter -t "$holder" -U -m chroot "$work/arm-root" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive sh -c "$1"; }
# as_arbiter COMMAND: the same in the network of the server.
as_arbiter() { ip netns exec "$lan-server" nsenter -t "$holder" -U -m chroot "$work/arm-root" env -i PATH=/usr/sbin:/usr/bin sh -c "$1"; }

emulated_arbiter() { # ARCHITECTURE PACKAGE...
    local arm=$1 root=$work/arm-root holder token name
    shift
    without_device
    on server 'systemctl stop corosync-qnetd' 2>/dev/null
    rm -rf "$root"
    cp -a "$node_root" "$root" && cp "$@" "$root/root" && cp -L /etc/resolv.conf "$root/etc" || return
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
    check "the emulator starts" test -e /usr/lib/binfmt.d/qemu-arm.conf
    starts_emulator "$root"
    check "apt installs ${*##*/}" in_emulator "dpkg --add-architecture $arm && apt-get update && apt-get install -y --no-install-recommends /root/*.deb"
    check "the server is for ARM" sh -c "readelf -h '$root/usr/bin/corosync-qnetd' | grep -E 'Machine: *(ARM|AArch64)$'"
    check "it starts as its user" as_arbiter 'install -d -o coroqnetd /run/corosync-qnetd /var/lib/corosync-qnetd &&
        setpriv --reuid coroqnetd --regid coroqnetd --clear-groups corosync-qnetd -f -s req >/root/log 2>&1 &'
    tries=120 soon "and answers" as_arbiter 'corosync-qnetd-tool -s'
    as_arbiter 'corosync-qnetd-tool token trial --host 10.0.0.1' >"$work/output"
    token=$(token_in_output)
    for name in node1 node2; do step $name "$tool join $token"; done
    says 'every node has the vote of'
    splits Yes No
    check "it stops" as_arbiter 'corosync-qnetd-tool -H'
    kill "$holder"
    wait "$holder"
    rm -rf "$root"
}
