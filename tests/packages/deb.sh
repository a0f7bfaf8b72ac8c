#!/bin/bash
# Tries Debian's packages under a real systemd.
# shellcheck disable=SC2016 # The machines expand these words.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/parts/installed.sh"
. "$here/parts/unusual_machines.sh"
. "$here/parts/resource_agent.sh"
. "$here/parts/fips.sh"
. "$here/lib/signing.sh"
. "$here/parts/signed_repositories.sh"

# What is left of the files and folders of both packages.
leftovers() {
    lacks . sh_inside 'find / -ignore_readdir_race -xdev \( -path /proc -o -path /sys -o -path /root -o -path /tmp -o -path /var/log -o -path "/var/tmp/systemd-private*" \) -prune -o \
        \( -name "*corosync-qnetd*" -o -name "*corosync-qdevice*" -o -path "/etc/corosync/q*" -o -path "/var/lib/corosync/q*" -o -path "*org.corosync.Q*" \) ! -path "*/heartbeat/*" ! -name "*ocf_heartbeat_*" -print'
}
certificates() { sh_inside 'cd /etc/corosync && find . -type f -path "*nssdb*" | sort | xargs sha256sum'; }
restarts() { inside systemctl show -P NRestarts "$1"; }
has_what_is_listed() { diff <(listed "$1") <(installed dpkg -L "corosync-$1"); }
# Whoever has a core file of the server finds its functions.
has_debug_information() {
    local build
    rm -rf "$work/x"
    dpkg-deb -x "$(ours qnetd)" "$work/x" || return
    build=$(readelf -n "$work/x/usr/bin/corosync-qnetd" | sed -n 's/.*Build ID: //p')
    [ -n "$build" ] || return
    dpkg-deb -f "$packages"/corosync-qnetd-dbgsym_*_"$(dpkg --print-architecture)".deb Build-Ids | grep -w "$build"
}
journal_meets() { inside journalctl -b -u "$1" -o json | jq -e -s "$2"; } # UNIT CONDITION
is_bus_name() { inside busctl --system status "$1"; }

lintian_is_content() {
    local root=$roots/lintian-root
    made_root "$root" trixie lintian || return
    rm -rf "$root/packages" && cp -r "$packages" "$root/packages" &&
        unshare -n -m -p -f --mount-proc="$root/proc" chroot "$root" sh -c 'lintian --allow-root --fail-on error,warning /packages/*.changes'
}

package_files() {
    say "lintian of Debian 13"
    check "lintian has nothing to say" lintian_is_content
    check "debug information is in a package of its own" has_debug_information
}

fresh_installation() {
    say "A clean root: the server installed, a node of C"
    machines_have man-db polkitd resource-agents || return
    up fresh "$trial_root" || return
    check "installs" install_debs "$(ours qnetd)"
    check "has what dist/contents lists" has_what_is_listed qnetd
    check "hooks belong to root" sh_inside 'test "$(stat -c "%U:%G %a" /etc/corosync/qnetd/hooks.d)" = "root:root 755"'
    check "man finds its pages" inside man -w corosync-qnetd corosync-qnetd-tool corosync-qnetd-certutil corosync-qnetd-settings org.corosync.Qnetd1
    check "the server runs" inside systemctl is-active corosync-qnetd
    check "and will after a boot" inside systemctl is-enabled corosync-qnetd
    check "it runs as coroqnetd" sh_inside 'test "$(ps -o user= -C corosync-qnetd)" = coroqnet+ || ps -o user= -C corosync-qnetd | grep -x coroqnetd'
    check "its certificates are made" sh_inside 'certutil -L -d /etc/corosync/qnetd/nssdb -n "QNetd Cert"'
    check "its folder belongs to it" sh_inside 'test "$(stat -c "%U:%G %a" /etc/corosync/qnetd)" = "coroqnetd:coroqnetd 770"'
    check "so does the one of its state" sh_inside 'test "$(stat -c "%U:%G %a" /var/lib/corosync-qnetd)" = "coroqnetd:coroqnetd 750"'
    check "the tool is answered" inside corosync-qnetd-tool -s
    check "the node's package of C installs" install_debs "$(theirs qdevice)"
    check "the node gets a certificate" enrol
    check "corosync starts with it" inside systemctl restart corosync
    check "the node's daemon of C starts" inside systemctl start corosync-qdevice
    soon "and has the vote" is_connected
    soon "so its cluster is quorate" is_quorate
    soon "the unit's status line counts it" sh_inside 'systemctl show -P StatusText corosync-qnetd | grep "1 cluster, 1 client"'
    check "the server restarts" inside systemctl restart corosync-qnetd
    soon "and the node has the vote again" is_connected
    check "a reload keeps the connection" sh_inside 'systemctl reload corosync-qnetd && corosync-qnetd-tool -l -c trial | grep -q trial'
    check "the journal has its lines with their priority" \
        journal_meets corosync-qnetd 'map(select(.SYSLOG_IDENTIFIER == "corosync-qnetd" and .PRIORITY != null)) | length > 0'
    check "and none twice" journal_meets corosync-qnetd 'map(.MESSAGE) | map(select(type == "string" and test("Cluster trial|cluster trial"))) | group_by(.) | map(length) | max | . > 0 and . < 4'
    soon "its name is on the bus" is_bus_name org.corosync.Qnetd1
    check "anybody reads there who has the vote" sh_inside 'runuser -u nobody -- busctl get-property org.corosync.Qnetd1 \
        /org/corosync/Qnetd1/cluster/trial/node/1 org.corosync.Qnetd1.Node Vote | grep -w ack'
    check "not everybody may disconnect a node" sh_inside '! runuser -u nobody -- busctl call org.corosync.Qnetd1 \
        /org/corosync/Qnetd1 org.corosync.Qnetd1.Manager DisconnectNode su trial 1'
    check "polkit knows the actions" sh_inside 'for action in disconnect-node reload-certificates; do
        pkaction --action-id org.corosync.qnetd1.$action || exit 1; done'
    check "/etc/sysconfig has options, too, as crmsh writes them" sh_inside 'set -e
        echo "COROSYNC_QNETD_OPTIONS=\"-m 55\"" >/etc/sysconfig/corosync-qnetd; systemctl restart corosync-qnetd
        corosync-qnetd-tool -s -v | grep "allowed clients:.*55"; rm /etc/sysconfig/corosync-qnetd; systemctl restart corosync-qnetd'
    soon "and the node has the vote again" is_connected
    check "systemd finds no fault with the unit" sh_inside 'test -z "$(systemd-analyze verify --man=no corosync-qnetd.service 2>&1)"'
    check "its exposure is 4.1 at most" inside systemd-analyze security --no-pager --threshold=41 corosync-qnetd
    inside systemd-analyze security --no-pager corosync-qnetd | tail -n 1
    check "the doctor's commands repair and start the server" sh_inside 'systemctl stop corosync-qnetd
        chown -R root:root /etc/corosync/qnetd/nssdb
        corosync-qnetd-tool doctor | sed -n "s/^ *Fix: run \(chown\|systemctl\)\([^,(]*\).*/\1\2/p" | sh -ex
        systemctl is-active corosync-qnetd'
    soon "and the node has the vote again" is_connected
    check "the server is suspended" sh_inside 'systemctl kill -s STOP corosync-qnetd'
    for _ in $(seq 100); do [ "$(restarts corosync-qnetd)" -gt 0 ] && break; sleep 0.5; done
    check "systemd notices that and starts it again" test "$(restarts corosync-qnetd)" -gt 0
    soon "and the node has the vote again" is_connected
    resource_agent
    check "removing it stops it" sh_inside 'dpkg -r corosync-qnetd && ! pidof corosync-qnetd'
    check "and keeps the certificates" inside test -e /etc/corosync/qnetd/nssdb/key4.db
    check "purging it succeeds" inside dpkg -P corosync-qnetd corosync-qdevice
    sh_inside 'rm -r /etc/corosync/qdevice' # C's package leaves it
    check "and leaves nothing" leftovers
    down
}

# What pcs does on the host of the server; Debian's package fails there, because its folder is
# root's.
pcs_sets_up() {
    say "pcs on a server"
    machines_have pcs pacemaker-cli-utils pacemaker || return
    up pcs "$trial_root" || return
    check "installs" install_debs "$(ours qnetd)" "$(ours qdevice)"
    check "pcs qdevice status net" inside pcs qdevice status net --full
    check "pcs qdevice stop" inside pcs qdevice stop net
    check "pcs qdevice destroy" inside pcs qdevice destroy net
    check "which leaves no certificates" sh_inside '! ls /etc/corosync/qnetd/nssdb/cert9.db'
    check "pcs qdevice setup --start" inside pcs qdevice setup model net --enable --start
    check "the server runs" inside systemctl is-active corosync-qnetd
    check "it will after a boot" inside systemctl is-enabled corosync-qnetd
    check "the node gets a certificate of the new authority" enrol
    check "corosync and the device start" inside systemctl restart corosync corosync-qdevice
    soon "the node has the vote" is_connected
    check "pcs qdevice status net shows its cluster" sh_inside 'pcs qdevice status net --full | grep "trial"'
    check "pcs quorum device status" inside pcs quorum device status
    check "pcs qdevice kill" inside pcs qdevice kill net
    soon "systemd starts the server again" inside systemctl is-active corosync-qnetd
    soon "the node has the vote" is_connected
    check "purges" inside dpkg -P corosync-qnetd corosync-qdevice
    check "and leaves nothing" leftovers
    down
}

# Stopping the device at any moment of its heuristics.
heuristics() {
    say "The device stopped while its heuristics run"
    machines_have man-db polkitd || return
    up heuristics "$trial_root" || return
    check "installs" install_debs "$(ours qnetd)" "$(ours qdevice)"
    check "has what dist/contents lists" has_what_is_listed qdevice
    check "hooks belong to root" sh_inside 'test "$(stat -c "%U:%G %a" /etc/corosync/qdevice-hooks.d)" = "root:root 755"'
    check "man finds its pages" inside man -w corosync-qdevice corosync-qdevice-tool corosync-qdevice-net-certutil corosync-qdevice-settings org.corosync.Qdevice1
    check "does not start by itself" sh_inside '! systemctl is-enabled corosync-qdevice && ! systemctl is-active corosync-qdevice'
    check "the node gets a certificate" enrol
    check "its heuristics take long" slow_heuristics
    for n in 1 2 3 4 5; do
        check "stop $n: no failed unit, no process left" stops_in_order ready stop corosync-qdevice
        check "before it is ready: the same" stops_in_order starting stop corosync-qdevice
    done
    check "SIGTERM to all of it: no failed unit" stops_in_order ready kill --kill-who=all corosync-qdevice
    check "SIGTERM to all of it at once, as KillMode=control-group does" sh_inside 'mkdir -p /etc/systemd/system/corosync-qdevice.service.d
        printf "[Service]\nKillMode=control-group\n" >/etc/systemd/system/corosync-qdevice.service.d/trial.conf; systemctl daemon-reload'
    for n in 1 2 3; do
        check "stop $n: no failed unit, no process left" stops_in_order ready stop corosync-qdevice
    done
    sh_inside 'rm -r /etc/systemd/system/corosync-qdevice.service.d; systemctl daemon-reload'
    check "restarts while they run" sh_inside 'systemctl start corosync-qdevice && sleep 1 &&
        systemctl restart corosync-qdevice && systemctl is-active corosync-qdevice'
    soon "its name is on the bus" is_bus_name org.corosync.Qdevice1
    check "polkit knows the actions" sh_inside 'for action in run-heuristics reload-certificates; do
        pkaction --action-id org.corosync.qdevice1.$action || exit 1; done'
    check "the journal has its lines with their priority" \
        journal_meets corosync-qdevice 'map(select(.SYSLOG_IDENTIFIER == "corosync-qdevice" and .PRIORITY != null)) | length > 0'
    check "systemd finds no fault with the unit" sh_inside 'test -z "$(systemd-analyze verify --man=no corosync-qdevice.service 2>&1)"'
    inside systemd-analyze security --no-pager corosync-qdevice | tail -n 1
    check "corosync stopped stops it in order" sh_inside 'systemctl stop corosync
        test "$(systemctl show -P ActiveState -P Result corosync-qdevice | xargs)" = "success inactive"'
    down
}

upgrade() {
    local part
    say "C packages with an enrolled cluster: upgrade, downgrade, upgrade, purge"
    up upgrade "$trial_root" || return
    check "C packages install" install_debs "$(theirs qnetd)" "$(theirs qdevice)"
    check "the node gets a certificate" enrol
    sh_inside 'sed -i "s/^COROSYNC_QNETD_OPTIONS=.*/COROSYNC_QNETD_OPTIONS=\"-m 77\"/" /etc/default/corosync-qnetd'
    check "C daemons start" sh_inside 'systemctl restart corosync-qnetd corosync && systemctl enable --now corosync-qdevice'
    soon "and the node has the vote" is_connected
    before=$(certificates)
    check "both have a key database" test "$(grep -c /nssdb/key4.db <<<"$before")" = 2
    check "upgrades without a question" install_debs "$(ours qnetd)" "$(ours qdevice)"
    check "the server is ours" sh_inside 'corosync-qnetd -v | grep "version .4\."'
    check "both run" sh_inside 'systemctl is-active corosync-qnetd && systemctl is-active corosync-qdevice'
    check "both will after a boot" sh_inside 'systemctl is-enabled corosync-qnetd && systemctl is-enabled corosync-qdevice'
    soon "the node has the vote" is_connected
    soon "its cluster is quorate" is_quorate
    check "the certificates are the same" test "$before" = "$(certificates)"
    check "the administrator's options are kept and used" sh_inside 'grep -q "m 77" /etc/default/corosync-qnetd && corosync-qnetd-tool -s -v | grep "allowed clients:.*77"'
    check "the folder belongs to the server" sh_inside 'test "$(stat -c %U /etc/corosync/qnetd)" = coroqnetd'
    for part in qnetd qdevice; do
        check "the doctor of $part accepts the files of the C packages" doctor_lacks "$machine" corosync-$part-tool \
            '(.code | IN("keys-unreadable", "no-permission", "no-database", "database-unusable", "no-certificate", "wrong-certificate"))
                or (.remedy // "" | contains("certutil"))'
    done
    check "dpkg finds every file as it was shipped" sh_inside 'dpkg -V corosync-qnetd corosync-qdevice >/run/verified 2>&1 &&
        ! grep -v " /etc/default/corosync-qnetd$" /run/verified'
    check "the device stops in order" sh_inside 'systemctl stop corosync-qdevice && test "$(systemctl show -P Result corosync-qdevice)" = success'
    check "and starts" inside systemctl start corosync-qdevice
    soon "with the vote" is_connected
    soon "its status line says so" sh_inside 'systemctl show -P StatusText corosync-qdevice | grep "Connected to 127.0.0.1:5403, voting yes"'
    check "the node has stored its server's id" inside grep '"127.0.0.1":[0-9]' /var/lib/corosync/qdevice-servers.json
    check "no new CA is made while the node uses the old one" sh_inside \
        'mv /etc/corosync/qnetd/nssdb /root/kept; corosync-qnetd-certutil -i 2>&1 | grep "nodes still use them"'
    check "certificates made anew by root are read" sh_inside 'set -e
        systemctl stop corosync-qnetd; corosync-qnetd-certutil -i; systemctl start corosync-qnetd
        rm -r /etc/corosync/qnetd/nssdb; mv /root/kept /etc/corosync/qnetd/nssdb; systemctl restart corosync-qnetd'
    check "downgrades" install_debs "$(theirs qnetd)" "$(theirs qdevice)"
    check "the server is C's" sh_inside 'corosync-qnetd -v | grep "version .3\."'
    check "the device of C is started" inside systemctl restart corosync-qdevice
    soon "the node has the vote" is_connected
    check "the certificates are the same" test "$before" = "$(certificates)"
    check "upgrades again" install_debs "$(ours qnetd)" "$(ours qdevice)"
    soon "the node has the vote" is_connected
    check "removes" inside dpkg -r corosync-qnetd corosync-qdevice
    check "and stops both" sh_inside '! pidof corosync-qnetd corosync-qdevice'
    check "the certificates are the same" test "$before" = "$(certificates)"
    check "installs again" install_debs "$(ours qnetd)" "$(ours qdevice)"
    check "with the certificates of before" test "$before" = "$(certificates)"
    check "purges" inside dpkg -P corosync-qnetd corosync-qdevice
    check "and leaves nothing" leftovers
    down
}

small_root && machines_have && c_packages && run_trials
