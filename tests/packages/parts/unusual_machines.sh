# Trials of quick.sh and deb.sh on machines that differ from a plain installation. Each runs with
# the C packages too, which shows that the machine is one on which they work.
# shellcheck disable=SC2016 # The machines expand these words.
# shellcheck disable=SC2154 # The libraries set these variables.

unusual_machines() {
    local maker
    c_packages || return
    for maker in theirs ours; do
        say "Unusual machines, with $([ "$maker" = ours ] && echo our || echo the C) packages"
        up unusual "$small_root" || return
        check "installs" install_debs "$($maker qnetd)" "$($maker qdevice)"
        check "the node gets a certificate" enrol
        corosync_ends
        without_systemd
        [ "$maker" = theirs ] || without_procps
        without_new_proc
        name_in_other_case
        [ "$maker" = ours ] || on_armv6
        down
    done
}

# A stand-in for uname shows the processor of a Raspberry Pi Zero.
on_armv6() {
    give "$(ours qnetd)"
    sh_inside 'printf "#!/bin/sh\necho armv6l\n" >/usr/local/bin/uname; chmod +x /usr/local/bin/uname; systemctl start corosync-qnetd'
    check "on ARMv6, our server refuses to replace that of C" sh_inside \
        'PATH=/usr/local/bin:$PATH dpkg -i /root/give/corosync-qnetd_4*.deb 2>&1 | grep "needs ARMv7"'
    check "which still runs" sh_inside 'corosync-qnetd -v | grep "version .3\." && systemctl is-active corosync-qnetd'
}

corosync_starts() { sh_inside 'wc -l </run/corosync-starts'; }
device_runs() { inside systemctl is-active corosync-qdevice; }

crash_corosync() {
    local starts
    starts=$(corosync_starts)
    check "corosync crashes" inside systemctl kill -s KILL corosync
    soon "its own unit restarts it" sh_inside "test \$(wc -l </run/corosync-starts) -gt $starts"
}

# Starts node 2 in a network namespace, with a newer configuration than that of node 1.
newer_node() {
    sh_inside 'set -e
        ip netns add two; ip link add one type veth peer name two netns two
        ip address add 192.0.2.1/24 dev one; ip link set one up
        ip -n two address add 192.0.2.2/24 dev two; ip -n two link set two up; ip -n two link set lo up
        cd /etc/corosync; cp corosync.conf alone.conf
        sed -i -e "s/ring0_addr: 127.0.0/ring0_addr: 192.0.2/" -e "s/^  version: 2/&\n  config_version: 1/" corosync.conf
        sed "s/config_version: 1/config_version: 2/" corosync.conf >newer.conf
        systemd-run --quiet --unit two -p NetworkNamespacePath=/run/netns/two -p TemporaryFileSystem="/run /var/lib/corosync" \
            corosync -f -c /etc/corosync/newer.conf'
}

# A corosync whose configuration is older than that of the cluster joins the membership, and exits.
corosync_ends() {
    local settings=/etc/systemd/system/corosync.service.d
    inside systemctl stop corosync
    sh_inside "mkdir -p $settings; cat >$settings/count.conf; systemctl daemon-reload" <<'UNIT'
[Service]
ExecStartPre=/bin/sh -c 'echo >>/run/corosync-starts'
UNIT
    check "another node runs with a newer corosync.conf" newer_node
    soon "it answers" inside ip netns exec two corosync-cmapctl -g totem.config_version
    inside systemctl start corosync-qdevice 2>/dev/null
    soon "a start of the device starts corosync, which exits" \
        sh_inside 'journalctl -t corosync | grep "Received config version (2) is different"'
    sleep 8
    echo "        corosync has been started $(corosync_starts) times"
    [ "$maker" = theirs ] || check "nothing starts that corosync again" test "$(corosync_starts)" = 1
    sh_inside 'systemctl stop two; cp /etc/corosync/alone.conf /etc/corosync/corosync.conf'
    if [ "$maker" = ours ]; then
        check "the administrator starts corosync" inside systemctl start corosync
        soon "and the device returns" is_quorate
    fi

    sh_inside "systemctl stop corosync; systemctl reset-failed; printf '[Service]\nRestart=on-failure\n' >$settings/restart.conf
        systemctl daemon-reload; systemctl start corosync-qdevice"
    soon "a device that is not enabled has the vote" is_quorate
    crash_corosync
    soon "the device returns" is_quorate
    check "an administrator stops the device and restarts corosync" sh_inside 'systemctl stop corosync-qdevice && systemctl restart corosync'
    sleep 1
    check "the device stays stopped" fails device_runs
    [ "$maker" = theirs ] || slow_resume
    sh_inside "rm -r $settings; systemctl daemon-reload"
}

# The unit that brings the device back takes longer than corosync waits for its restart, as on a
# busy machine.
slow_resume() {
    local resume=/etc/systemd/system/corosync-qdevice-resume.service.d
    sh_inside "mkdir -p $resume; printf '[Service]\nExecStartPost=/bin/sleep 4\n' >$resume/slow.conf
        echo RestartSec=3 >>$settings/restart.conf
        systemctl daemon-reload; systemctl reset-failed; systemctl start corosync-qdevice"
    soon "the device has the vote again" is_quorate
    crash_corosync
    soon "the device also returns on a slow machine" is_quorate
    sh_inside "systemctl stop corosync-qdevice-resume corosync-qdevice; systemctl reset-failed; rm -r $resume"
}

# in_container COMMAND: runs it as a container would, which has no systemd and whose root lacks
# CAP_SYS_PTRACE.
in_container() {
    inside unshare -m sh -c 'mount -t tmpfs tmpfs /run/systemd; exec setpriv --bounding-set=-sys_ptrace sh -ec "$0"' "$1"
}

# The entry script of an image calls the init scripts.
without_systemd() {
    sh_inside "systemctl stop corosync-qnetd; rm -rf /run/corosync-q* /var/lib/corosync-qnetd
        echo 'COROSYNC_QNETD_OPTIONS=\"-m 66\"' >$options"
    check "without systemd, service starts the server" in_container 'service corosync-qnetd start'
    soon "with its options" sh_inside 'corosync-qnetd-tool -s -v | grep "allowed clients:.*66"'
    check "as coroqnetd" inside pgrep -u coroqnetd -x corosync-qnetd
    check "and the device" in_container 'service corosync-qdevice start'
    soon "which has the vote" is_quorate
    if [ "$maker" = theirs ]; then
        # Its script does not find a daemon of another user in a container.
        sh_inside 'corosync-qdevice-tool -H; corosync-qnetd-tool -H'
    else
        init_script_actions
    fi
    soon "both have stopped" sh_inside 'pgrep "^corosync-q"; test $? = 1'
    inside rm "$options"
    check "with systemd, service starts the units" sh_inside 'for name in corosync-qnetd corosync-qdevice; do
        service $name start && systemctl is-active $name || exit 1; done'
}

init_script_actions() {
    local name pid
    for name in corosync-qnetd corosync-qdevice; do
        pid="\$(cat /run/$name/$name.pid)"
        check "start, reload and status keep $name running" in_container "old=$pid
            for action in start reload status; do service $name \$action; done; test $pid = \$old"
        check "restart replaces it" in_container "old=$pid; service $name restart; test $pid != \$old"
        check "so does an update of its package" in_container "old=$pid
            RUNLEVEL=2 dpkg -i /root/give/${name}_4*.deb; service $name status; test $pid != \$old"
    done
    soon "the node has the vote" is_quorate
    for name in corosync-qdevice corosync-qnetd; do
        check "stop ends $name, and status says so" in_container "service $name stop; service $name stop
            service $name try-restart; service $name status && exit 1; test \$? = 3"
    done
    check "the server has saved its state" inside test -s /var/lib/corosync-qnetd/state.json
}

# /bin/kill belongs to procps.
without_procps() {
    local name
    inside mv /bin/kill /bin/kill.away
    for name in corosync-qnetd corosync-qdevice; do
        check "without procps, $name reloads" inside systemctl reload $name
        soon "and has got the signal" sh_inside "journalctl -u $name | grep 'Certificates reloaded'"
    done
    inside mv /bin/kill.away /bin/kill
}

# The AppArmor profile of an LXC container without nesting answers a new mount of proc with EACCES.
# A library does so here.
without_new_proc() {
    cc -shared -fPIC -o "$work/no-proc.so" -x c - <<'LIBRARY'
#include <errno.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

int mount(const char *source, const char *target, const char *type, unsigned long flags, const void *data) {
    if (type && !strcmp(type, "proc")) {
        errno = EACCES;
        return -1;
    }
    return syscall(SYS_mount, source, target, type, flags, data);
}
LIBRARY
    sh_inside 'cat >/usr/lib/no-proc.so; echo /usr/lib/no-proc.so >/etc/ld.so.preload; systemctl daemon-reexec' <"$work/no-proc.so"
    check "the machine forbids a new mount of proc" sh_inside 'systemd-run --wait -p ProtectKernelTunables=yes true; test $? = 226'
    check "both daemons start there" inside systemctl restart corosync-qnetd corosync-qdevice
    soon "and the node has the vote" is_quorate
    [ "$maker" = theirs ] || check "their units mount nothing at all" sh_inside 'for name in corosync-qnetd corosync-qdevice; do
        test "$(readlink /proc/$(systemctl show -P MainPID $name)/ns/mnt)" = "$(readlink /proc/1/ns/mnt)" || exit 1; done'
}

# The certificate is for "trial".
name_in_other_case() {
    sh_inside 'systemctl stop corosync; sed -i "s/cluster_name: trial/cluster_name: Trial/" /etc/corosync/corosync.conf
        systemctl start corosync-qdevice'
    soon "a certificate admits to the cluster with its name in another case" sh_inside 'corosync-qnetd-tool -l -v -c Trial | grep "Vote:.*(ACK)"'
    [ "$maker" = theirs ] || check "and the node finds no fault with it" inside corosync-qdevice-net-certutil --check
}
