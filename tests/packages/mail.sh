#!/bin/bash
# Trials that count the mails and the D-Bus signals of each machine, with real mail servers.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/parts/mail_delivery.sh"

routine='quiet_routine quiet_outages quiet_boot'
failures='lost_node lost_arbiter lost_quorum silence power_cut'
delivery='broken_mail_server late_mail_server absent_mail_server restart_without_mail_server slow_mail_server
    strict_relay long_names removed_device'

exim_routine() { mail_trial bookworm exim4-daemon-light "$routine"; }
exim_failures() { mail_trial bookworm exim4-daemon-light "$failures"; }
exim_delivery() { mail_trial bookworm exim4-daemon-light "$delivery"; }
# Debian 13 also has another OpenSSL.
postfix_routine() { mail_trial trixie postfix "$routine"; }
postfix_failures() { mail_trial trixie postfix "$failures"; }
postfix_delivery() { mail_trial trixie postfix "$delivery"; }
postfix_planned() { mail_trial trixie postfix 'patch_day node_does_not_return'; }
postfix_limit() { mail_trial trixie postfix death_after_flaps; }
postfix_recipients() { recipients_trial trixie postfix; }
exim_recipients() { recipients_trial bookworm exim4-daemon-light; }

mail_trial() { # SUITE PACKAGE CASES
    local commands=0 token name root=$roots/$1-$2-root
    local server_root=$root node_root=$root
    say "Mails and signals: $2 on $1"
    made_root "$root" "$1" "corosync,libnss3-tools,$2" || return 1
    installed_machines "$root" || return
    for name in $machines; do
        record_signals "$name"
    done
    all_join
    set_up_mail
    for case in ${CASES:-$3}; do
        $case
    done
    check "no shutdown has warned about D-Bus" warns_of_nothing D-Bus
    lan_down
}

record_signals() { # MACHINE
    "$here/lib/sysboot.sh" in "$1" sh -c 'cat >/etc/systemd/system/signals.service; systemctl -q enable --now signals' <<'UNIT'
[Unit]
After=dbus.service
Before=corosync.service corosync-qnetd.service
[Service]
ExecStart=busctl monitor --json=short --match member=HealthChanged --match member=ClientRejected
StandardOutput=append:/var/log/signals
StandardError=null
[Install]
WantedBy=multi-user.target
UNIT
}

# mailbox MACHINE: prints its mails, and joins the lines that were wrapped for transport.
mailbox() { cat "$SB_DIR/$1"/upper/var/mail/* 2>/dev/null | sed -z -e 's/=\n//g' -e 's/\n / /g' -e 's/=20/ /g'; }
mailbox_has() { mailbox "$1" | grep -- "$2"; }

# These read the disk of a machine, which may be off. A signal ClientRejected shows as "rejected".
# Restarts are counted separately, because the speed of the boot decides whether they share a mail
# with the all-clear.
restarts_of() { mailbox_has "$1" '^Subject: .*(unplanned-restart)' | sed 's/.*/restart/' | xargs; }
mails_of() { mailbox "$1" | sed -n -e '/(unplanned-restart)$/d' -e 's/^Subject: corosync-.* //p' | tr -d '()' | xargs; }
signals_of() {
    sed -n -e 's/.*"HealthChanged".*"data":\["trial","[a-z]*","\([a-z]*\)".*/\1/p' -e 's/.*"ClientRejected".*/rejected/p' \
        "$SB_DIR/$1/upper/var/log/signals" | xargs
}
# has_news mails|signals|restarts 'SERVER|NODE1|NODE2': compares the levels that have arrived since
# the last case.
declare -A earlier_news
has_news() {
    local name all news=''
    for name in $machines; do
        all=$("$1"_of "$name")
        news+="|$(xargs <<<"${all#"${earlier_news[$1$name]:-}"}")"
    done
    echo "$1: ${news#|}"
    [ "${news#|}" = "$2" ]
}
# announces WHAT MAILS [SIGNALS]: waits for these levels, and then for longer than a further one
# could need.
announces() {
    tries=120 soon "$1: the mails are $2" has_news mails "$2"
    sleep 25
    check "and no more" has_news mails "$2"
    check "the signals are ${3:-$2}" has_news signals "${3:-$2}"
    forget_news
}
forget_news() {
    local name kind
    for name in $machines; do
        for kind in mails signals restarts; do
            earlier_news[$kind$name]=$(${kind}_of "$name")
        done
    done
}
# Mail about a problem that keeps returning is limited, so the failures of earlier cases must not be
# remembered.
forget_history() {
    local name
    for name in node1 node2; do
        step $name "systemctl stop corosync-qdevice; rm /var/lib/corosync/qdevice-servers.health; systemctl start corosync-qdevice; $tool wait"
    done
    step server 'systemctl stop corosync-qnetd; rm /var/lib/corosync-qnetd/state.health; systemctl start corosync-qnetd'
    soon "the arbiter knows the cluster again" on server 'grep trial /var/lib/corosync-qnetd/state.health'
}
# warns_of_nothing [WORD]
warns_of_nothing() {
    local name
    for name in $machines; do
        lacks "${1:-.}" on "$name" "journalctl -q --merge -t corosync-qnetd -t corosync-qdevice >/run/all && test -s /run/all &&
            journalctl -q --merge -t corosync-qnetd -t corosync-qdevice -p warning" || return
    done
}

link_mail_hook_of_server() {
    documented server 'ln -sf /usr/share/corosync-qnetd/hooks/mail /etc/corosync/qnetd/hooks.d/' docs/guide/monitoring.md
}
set_up_mail() {
    local name guide=docs/guide/monitoring.md
    earlier_news=()
    link_mail_hook_of_server
    documented server 'corosync-qnetd-tool test-hooks' $guide
    for name in node1 node2; do
        documented $name 'ln -sf /usr/share/corosync-qdevice/hooks/mail /etc/corosync/qdevice-hooks.d/' $guide
        documented $name "$tool test-hooks" $guide
    done
    # shellcheck disable=SC2016 # The machine expands these words.
    check "the arbiter runs in its sandbox" on server 'grep "NoNewPrivs:.*1" /proc/$(systemctl show -P MainPID corosync-qnetd)/status'
    announces "the test" 'hook-test|hook-test|hook-test' '||'
}

quiet_routine() {
    local name
    for name in $machines; do
        check "$name: the package is updated" on "$name" 'dpkg -i /root/give/*.deb'
    done
    announces "updates" '||'
    for _ in $(seq 15); do
        on node2 "systemctl stop corosync && systemctl start corosync && $tool wait" >/dev/null || check "node2 restarts" false
        sleep 1
    done
    announces "15 restarts of corosync" '||'
    check "no journal has a warning" warns_of_nothing
}

# drops MACHINE: drops its packets for 5 s. The server has the switch, and keeps forwarding.
drops() {
    if [ "$1" = server ]; then
        ip -n "$lan-server" route add blackhole 10.0.0.2/31 && sleep 5 && ip -n "$lan-server" route del blackhole 10.0.0.2/31
    else
        ip -n "$lan-server" link set "$1" nomaster && sleep 5 && ip -n "$lan-server" link set "$1" master lan
    fi
}
quiet_outages() {
    local name
    for name in $machines; do
        check "$name loses its network for 5 s" drops "$name"
        announces "that outage" '||'
    done
}

quiet_boot() {
    local name
    for name in $machines; do
        "$here/lib/sysboot.sh" down "$name"
    done
    boots server
    boots node1
    sleep 20
    boots node2
    tries=120 soon "both nodes have the vote" votes 2
    announces "a boot of all machines" '||'
    for name in $machines; do
        check "$name has had no unplanned restart so far" test -z "$(restarts_of "$name")"
    done
}

# last_mail_says MACHINE WORDS
last_mail_says() { mailbox_has "$1" '^Subject: corosync-' | tail -n 1 | grep -F "$2"; }

lost_node() {
    loses_power node1 2
    announces "node1 loses power" 'degraded||degraded'
    check "the server has seen a failure" last_mail_says server 'node1 stopped responding'
    check "and so has node2" last_mail_says node2 'node1 stopped responding'
    boots node1
    announces "it returns" 'ok||ok'

    # The server still has the old connection, and refuses the new one at first. Mails depend on the
    # speed of the boot.
    loses_power node1 2
    boots node1
    tries=120 soon "node1 returns at once" on node1 "$tool wait"
    check "and is not announced as rejected" lacks ClientRejected cat "$SB_DIR/server/upper/var/log/signals"
    # The all-clear for a problem that has returned takes two minutes.
    sleep 130
    forget_news
}

# Reboots each machine as the guide says. The hosts are away for long enough that hooks and D-Bus
# learn of it.
patch_day() {
    local name begin
    for name in node1 node2 server; do
        "$here/lib/sysboot.sh" down "$name"
        sleep 25
        boots $name
        tries=120 soon "$name is back" votes 2
        documented node1 "$tool wait --safe 300" docs/guide/patching.md
        sleep 15
    done
    announces "a patch day" '||' 'degraded ok degraded ok|degraded ok degraded ok|degraded ok degraded ok'

    begin=$SECONDS
    loses_power node1 2
    tries=120 soon "a power failure straight after it is mailed" has_news mails 'degraded||degraded'
    check "that took $((SECONDS - begin)) s, at most a minute" test $((SECONDS - begin)) -le 60
    boots node1
    announces "node1 returns" 'degraded ok||degraded ok'
    tries=120 soon "and reports its restart" last_mail_says node1 'restarted without a clean stop'
    forget_news
}

node_does_not_return() {
    "$here/lib/sysboot.sh" down node2
    sleep 840
    check "nothing is mailed for 14 minutes" has_news mails '||'
    sleep 40
    announces "node2 stays off" 'degraded|degraded|'
    check "the server has seen a shutdown" last_mail_says server 'node2 stopped corosync-qdevice and left'
    check "and so has node1" last_mail_says node1 'node2 stopped corosync-qdevice and left'
    boots node2
    announces "it returns" 'ok|ok|'
}

# The first four flaps reach the limit on mails, which must not hide the death of a node.
death_after_flaps() {
    local round name died
    for round in $(seq 10); do
        ip -n "$lan-server" link set node2 nomaster
        tries=120 soon "flap $round: the arbiter loses node2" votes 1
        [ "$round" -gt 4 ] || tries=120 soon "it is mailed" survivors_say '(degraded)'
        ip -n "$lan-server" link set node2 master lan
        tries=120 soon "node2 is back" votes 2
        tries=120 soon "and has joined node1" are_together
        # The all-clear for a problem that has returned takes two minutes.
        [ "$round" -gt 3 ] || tries=400 soon "the all-clear is mailed" survivors_say '(ok)'
        sleep 15
    done
    for name in server node1; do
        check "$name has said how long a flap lasted" mailbox_has $name 'healthy again at .*, after'
        check "and has announced the limit" mailbox_has $name 'only mailed after one hour'
    done
    forget_news

    died=$EPOCHSECONDS
    loses_power node2 3
    until has_news mails 'degraded|degraded|' >/dev/null || [ $((EPOCHSECONDS - died)) -gt 960 ]; do sleep 1; done
    check "the death of node2 is mailed" has_news mails 'degraded|degraded|'
    check "that took $((EPOCHSECONDS - died)) s, at most 16 minutes" test $((EPOCHSECONDS - died)) -le 960
    check "both mails name it" survivors_say 'node2 stopped responding'
    for name in server node1; do
        check "$name gives the time of the death" began_soon_after $name "$died"
    done
    boots node2
    tries=120 soon "it returns" votes 2
}
survivors_say() { last_mail_says server "$1" && last_mail_says node1 "$1"; }
# began_soon_after MACHINE SECONDS: the problem in its last mail began within 30 s of this time.
began_soon_after() {
    local began
    began=$(mailbox "$1" | sed -n 's/^The problem began at \([0-9-]* [0-9:]* [UTC0-9+-]*\).*/\1/p' | tail -n 1)
    echo "$began"
    [ -n "$began" ] && began=$(date -d "$began" +%s) && [ "$began" -ge "$2" ] && [ "$began" -le $(($2 + 30)) ]
}

lost_arbiter() {
    ip -n "$lan-server" route add blackhole 10.0.0.2/31
    kill -KILL "$(cat "$SB_DIR/server/init.pid")"
    "$here/lib/sysboot.sh" down server 2>/dev/null
    announces "the arbiter loses power" '|degraded|degraded'
    ip -n "$lan-server" route del blackhole 10.0.0.2/31
    boots server
    announces "it returns" '|ok|ok'
}

lost_quorum() {
    forget_history
    isolated on
    announces "a split" 'degraded|degraded|inquorate'
    check "the property agrees" on node2 \
        'busctl get-property org.corosync.Qdevice1 /org/corosync/Qdevice1 org.corosync.Qdevice1.Net HealthLevel | grep inquorate'
    isolated off
    announces "its end" 'ok|ok|ok'

    loses_power node1 2
    loses_power node2 3
    announces "both nodes lose power" 'gone||'
    "$here/lib/sysboot.sh" down server
    boots server
    soon "the server still misses them after a reboot" on server 'corosync-qnetd-tool status | grep "has LOST"'
    boots node1
    boots node2
    announces "they return" 'ok||'
}

silence() {
    local guide=docs/guide/monitoring.md
    forget_history
    documented node1 "$tool mute --for 4h" $guide
    documented server 'corosync-qnetd-tool mute CLUSTER --for 4h' $guide
    loses_power node2 3
    tries=120 soon "D-Bus is not muted" has_news signals 'degraded|degraded|'
    announces "node1 and the arbiter are muted" '||' 'degraded|degraded|'
    documented node1 "$tool unmute" $guide
    documented server 'corosync-qnetd-tool unmute CLUSTER' $guide
    announces "they then report the open problem" 'degraded|degraded|' '||'
    boots node2
    announces "and its end" 'ok|ok|'
}

power_cut() {
    forget_history
    forget_news
    kill -KILL "$(cat "$SB_DIR/server/init.pid")"
    loses_power node1 2
    loses_power node2 3
    "$here/lib/sysboot.sh" down server 2>/dev/null
    boots server
    boots node1
    boots node2
    tries=120 soon "each machine reports its restart" has_news restarts 'restart|restart|restart'
    check "the metrics show it" on node1 "$tool metrics | grep -x 'corosync_qdevice_unplanned_restart 1'"
    announces "a power cut that is over" '||'
}

run_trials
