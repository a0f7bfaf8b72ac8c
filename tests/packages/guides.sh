#!/bin/bash
# Trials of the guides for monitoring, later tasks and recovery.
# shellcheck disable=SC2016 # The machines expand these words.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"

# The first steps over ssh, with the certificate program of each make.
over_ssh() {
    local make
    for make in ours theirs; do
        say "Quick start over ssh: $make"
        quick_start $make
        lan_down
    done
}

# Three fresh machines, set up with the README and the guide. Then each problem that the doctors
# solve with systemd's help.
three_machines() {
    machines_have firewalld nftables ufw systemd-timesyncd || return
    lan_up || return
    first_steps
    proposed_commands
    moved_server
    lan_down
}

# Commands in a text that need systemd or a clock. The tests of the programs run the
# others.
proposals() {
    sed -e 's/\. [A-Z][a-z]*/,/g' -e 's/ on the arbiter host//' |
        grep -oE '\b(systemctl|timedatectl|mv) [^,;:(]+'
}

# solved MACHINE REPORT CODE [OTHER [BY_HAND]]: follows the fix that a report has for a problem.
#
# The commands run on the machine OTHER. BY_HAND is what the fix describes in words.
solved() {
    local other=${4:-$1} proposed
    soon "$1: $2 finds: $3" reports "$1" "$2" "$3"
    proposed=$(fix_for "$3")
    check "$other: ${proposed//$'\n'/; }" on "$other" "set -ex; ${5:-true}; ${proposed:-false}"
    soon "which solves it" finds_no_more "$1" "$2" "$3"
    # The doctor gives other advice while the cluster is still recovering.
    soon "the nodes are together" are_together
    soon "both nodes have the vote" votes 2
}
reports() { on "$1" "$2" | tee "$work/report" && grep -qx " *Code: $3" "$work/report"; }
# A fix may continue with commands for firewalls, so only its first line is used.
fix_for() { awk -v code="$1" '$1 == "Fix:" { fix = $0 } $1 == "Code:" && $2 == code { print fix }' "$work/report" | proposals; }
finds_no_more() { ! reports "$@" && grep -q '^ok ' "$work/report"; }

proposed_commands() {
    local firewall
    local server='corosync-qnetd-tool doctor' node='corosync-qdevice-tool doctor'
    say "Commands that the doctors propose"
    # The switch is in the network namespace of the server, whose firewall must not separate the
    # nodes.
    ip netns exec "$lan-server" sysctl -qe net.bridge.bridge-nf-call-iptables=0
    for firewall in firewalld ufw; do
        check "$firewall starts" on server "$(starts $firewall)"
        soon "and blocks the port" on node1 '! nc -z -w 1 server 5403'
        opens_firewall $firewall 10.0.0.0/24 on node1 "$node"
        soon "which opens it" on node1 'nc -z -w 1 server 5403'
        check "started again" on server "$(starts $firewall)"
        check "it still lets nodes connect" on node1 'nc -z -w 1 server 5403'
        on server "$(stops $firewall)"
    done
    # systemd-timesyncd does not run in a container, so the command can only enable it.
    if reports server "$server" clock >/dev/null; then
        check "timedatectl set-ntp true" on server "$(fix_for clock)"
        check "enables the NTP client" on server 'systemctl is-enabled systemd-timesyncd'
    fi

    on server "echo 'COROSYNC_QNETD_OPTIONS=\"-l 127.0.0.1\"' >$options; systemctl restart corosync-qnetd"
    solved server "$server" loopback-only server "rm $options"
    on server "echo 'COROSYNC_QNETD_OPTIONS=\"-s off\"' >$options; systemctl restart corosync-qnetd"
    solved server "$server" tls-off server "rm $options"
    on server 'systemctl stop corosync-qnetd'
    solved server "$server" daemon-stopped
    on server 'systemctl stop corosync-qnetd'
    solved node1 "$node" server-unreachable server

    on node1 'systemctl stop corosync'
    solved node1 "$node" corosync-stopped
    on node1 'systemctl stop corosync-qdevice'
    solved node1 "$node" daemon-stopped
}

# The server's identity in a file and back, as the messages of the certificate program say.
moved_server() {
    local commands=0
    say "Back up, restore and move the server"
    documented server 'corosync-qnetd-tool backup qnetd.tar' docs/guide/tasks.md
    runs server 'corosync-qnetd-certutil --restore qnetd.tar'
    proposed_by_output
    check "finds its own identity" runs server 'corosync-qnetd-certutil --restore qnetd.tar'
    proposed_by_output
    soon "both nodes have the vote" votes 2
    check "stops for good" runs server 'corosync-qnetd-certutil --move moved.tar'
    proposed_by_output
    soon "both nodes have the vote" votes 2
}
proposed_by_output() {
    local proposed
    proposed=$(proposals <"$work/output")
    check "it proposes: ${proposed//$'\n'/; }" on server "set -ex; ${proposed:-false}"
}

# The server is the monitoring machine, too. Its packages are installed, but do not run yet.
guide_prometheus() {
    local name
    say "Prometheus"
    machines_have prometheus prometheus-node-exporter wget || return
    fresh_machines || return
    first_steps
    for name in $machines; do on "$name" 'systemctl start prometheus-node-exporter'; done
    on server 'systemctl start prometheus'
    machine=server give "$here"/guest/alerts.yml "$here"/../../examples/monitoring/*.yml
    follow examples/monitoring/README.md Prometheus
    check "promtool test rules" runs server 'promtool test rules alerts.yml'
    check "promtool accepts the server's metrics" on server 'corosync-qnetd-tool --prometheus | grep . | promtool check metrics'
    check "and a node's" on node1 'corosync-qdevice-tool --prometheus | grep . | promtool check metrics'
    soon "Prometheus sees both nodes connected" has_result 'count(corosync_qdevice_connected==1)' 2
    soon "and the server with one cluster" has_result corosync_qnetd_clusters 1
    check "the server's own metrics unit starts" on server 'cd /usr/share/doc/corosync-qnetd/examples/monitoring &&
        cp corosync-qnetd-metrics.service /etc/systemd/system && systemctl enable --now corosync-qnetd-metrics'
    soon "and serves them" on server 'wget -q -O - http://127.0.0.1:9643/metrics | grep "^corosync_qnetd_clusters 1"'
    sleep 90
    check "no alert fires" has_result 'count(ALERTS{alertstate="firing"})or+vector(0)' 0
    on server 'systemctl stop corosync-qnetd'
    tries=600 soon "without the server, CorosyncQnetdDown fires" has_result 'ALERTS{alertname="CorosyncQnetdDown",alertstate="firing"}' 1
    tries=600 soon "and CorosyncQdeviceNotConnected for both nodes" \
        has_result 'count(ALERTS{alertname="CorosyncQdeviceNotConnected",alertstate="firing"})' 2
    lan_down
}
has_result() { # QUERY VALUE
    on server "wget -q -O - 'http://localhost:9090/api/v1/query?query=$1'" | jq -en "input.data.result[0].value[1] == \"$2\""
}

# A third node comes, the second gets a new machine, the server gets a new address, and the third
# node goes.
guide_tasks() {
    local machines="server node1 node2 node3" nodes="node1 node2" node=node3 address=10.0.0.9 name
    say "Tasks of the first year"
    fresh_machines || return
    first_steps
    step node3 'apt-get install -y -q ./corosync-qdevice_*.deb'
    on node1 'sed -i "s/^nodelist {/&\n    node {\n        ring0_addr: 10.0.0.4\n        name: node3\n        nodeid: 3\n    }/" \
        /etc/corosync/corosync.conf'
    copy_conf node2 node3
    follow $tasks 'Add a node'
    nodes="node1 node2 node3"
    soon "three nodes have the vote" votes 3

    node=node2
    on node2 'apt-get purge -y -q corosync-qdevice; rm -rf /etc/corosync/qdevice' >/dev/null
    step node2 'apt-get install -y -q ./corosync-qdevice_*.deb'
    follow $tasks 'Replace a node'
    soon "the new machine has the vote" votes 3
    check "the old certificate is revoked" on server 'test "$(corosync-qnetd-tool certs list | grep -c "State:.*revoked")" = 1'

    on server "ip address add $address/24 dev lan"
    follow $tasks 'Change the address of the arbiter'
    soon "all nodes use the new address" votes 3
    for name in $nodes; do
        soon "$name uses it" on "$name" "corosync-qdevice-tool -s | grep 'QNetd host:.*$address:'"
    done

    follow $tasks 'Renew certificates'
    name=$(grep '^corosync-qdevice-tool join' "$work/output")
    for node in $nodes; do step "$node" "$name"; done
    check "each node has two valid certificates" on server \
        'test "$(corosync-qnetd-tool certs list | grep -A 8 "Node:" | grep -c "State:.*valid")" = 6'

    on node1 "sed -i 's/tls: required/tls: off/' /etc/corosync/corosync.conf"
    copy_conf node2 node3
    step node1 'corosync-cfgtool -R'
    follow $tasks 'Turn TLS off'
    soon "all nodes have the vote without TLS" votes 3
    check "no node uses TLS" lacks 'TLS active:.*Yes' on server 'corosync-qnetd-tool -lv'
    follow $tasks 'Turn TLS on'
    soon "all nodes have the vote with TLS" votes 3
    check "all nodes are verified" on server 'test "$(corosync-qnetd-tool -lv | grep -c "certificate verified")" = 3'

    node=node3
    documented node3 'systemctl mask --now corosync-qdevice corosync' $tasks
    on node1 'sed -i "/^nodelist {/,/^    }/{/^nodelist/!d}" /etc/corosync/corosync.conf'
    copy_conf node2
    step node1 'corosync-cfgtool -R'
    documented server 'corosync-qnetd-tool certs revoke CLUSTER --node NODE' $tasks
    soon "two nodes are left" votes 2
    soon "which find no problem" on node1 'corosync-qdevice-tool doctor'
    # The unit of pmxcfs wants corosync.
    check "another unit cannot start the removed node" on node3 'systemd-run --wait -p Wants=corosync.service -p After=corosync.service true &&
        ! pidof corosync'
    check "its doctor does not bring it back" on node3 'corosync-qdevice-tool doctor | grep "corosync is masked"'
    check "nor does join" on node3 'corosync-qdevice-tool join --yes 2>&1 | grep "corosync is masked"'
    check "unless it is unmasked" on node3 'systemctl unmask corosync corosync-qdevice &&
        corosync-qdevice-tool doctor | grep "systemctl start corosync$"'
    lan_down
}
# Upgrades a cluster from the C version as the README describes, revokes its shared certificate, and
# rolls back.
guide_upgrade() {
    local name token
    say "The upgrade in the README"
    quick_start theirs || return
    for name in $machines; do
        check "$name has a repository with the C package" on "$name" 'mkdir /srv/c && cd /srv/c && mv /root/give/*.deb . &&
            apt-ftparchive packages . >Packages && echo "deb [trusted=yes] file:/srv/c ./" >/etc/apt/sources.list'
    done
    deliver ours
    for name in node1 node2; do
        documented $name 'apt install ./corosync-qdevice.deb'
        soon "$name is connected" on $name 'corosync-qdevice-tool -s | grep "State:.*Connected"'
    done
    documented server 'apt install ./corosync-qnetd.deb'
    tries=120 soon "both nodes have the vote" votes 2
    revokes_shared_certificate

    say "Roll back"
    publishes_metrics
    follow docs/guide/upgrade.md 'Roll back'
    tries=120 soon "both nodes have the vote" votes 2
    check "the arbiter runs the C version" on server 'corosync-qnetd -v | grep "version .3\."'
    left_no_metrics
    lan_down
}
revokes_shared_certificate() {
    local fingerprint
    say "Revoke a shared certificate"
    refuses server 'corosync-qnetd-tool certs revoke trial --node node2 --yes' 'share'
    fingerprint=$(on server 'corosync-qnetd-tool certs list' | sed -n '/Role: *cluster/,/^$/s/ *Fingerprint: *//p')
    follow $tasks 'Revoke a shared certificate'
    check "one certificate is revoked" on server 'test "$(corosync-qnetd-tool certs list | grep -c "State:.*revoked")" = 1'
    # The restart makes both nodes present their certificates again.
    step server 'systemctl restart corosync-qnetd'
    tries=120 soon "both nodes have the vote" votes 2
    step server 'corosync-qnetd-tool certs revoke trial --node node2 --dry-run'
}

guide_uninstall() {
    local name
    fresh_machines || return
    first_steps
    say "Debug logging"
    for name in server node1; do
        step $name "sed -i '/^COROSYNC_/s/=\"/&-d /' /etc/default/$(daemon_of $name) && systemctl restart $(daemon_of $name)"
        soon "$name logs debug messages" on $name "journalctl -q -t $(daemon_of $name) PRIORITY=7 | grep ."
    done
    tries=120 soon "both nodes have the vote" votes 2

    say "Uninstall"
    publishes_metrics
    follow $tasks 'Remove the device'
    follow docs/guide/install.md Uninstall
    soon "the cluster is quorate without a device" is_without_device
    for name in $machines; do
        check "$name has no daemon, keys or options left" lacks . on "$name" 'pidof corosync-qnetd corosync-qdevice; test $? = 1 &&
            find /etc -path /etc/corosync/qnetd -o -path /etc/corosync/qdevice -o -path "/etc/default/corosync-q*"'
    done
    left_no_metrics
    lan_down
}
daemon_of() { if [ "$1" = server ]; then echo corosync-qnetd; else echo corosync-qdevice; fi; }
publishes_metrics() {
    local name directory=/var/lib/prometheus/node-exporter
    for name in $machines; do
        step "$name" "mkdir -p $directory && systemctl enable --now $(daemon_of "$name")-textfile.timer"
        soon "$name publishes its metrics" on "$name" "grep '^corosync_q.*_up 1' $directory/corosync-q*.prom"
    done
}
left_no_metrics() {
    local name
    for name in $machines; do
        check "$name has no stale metrics" on "$name" '! ls /var/lib/prometheus/node-exporter/corosync-q*.prom'
    done
}

guide_lost_arbiter() {
    local lost=docs/guide/lost-arbiter.md begin token
    say "The arbiter is lost"
    fresh_machines || return
    first_steps
    say "Without a backup"
    becomes_new
    leads_to_vote $lost 'Without a backup'
    say "From a backup, while a node is down"
    documented server 'corosync-qnetd-tool backup qnetd.tar' $tasks
    on node2 'systemctl stop corosync-qdevice corosync'
    soon "node1 is quorate alone" is_quorate_alone
    becomes_new
    follow $lost 'From a backup'
    soon "node1 is quorate alone" is_quorate_alone
    say "Without a backup, while a node is down"
    becomes_new
    step server 'apt-get install -y -q corosync-qnetd'
    makes_token
    refuses node1 "corosync-qdevice-tool join $token" 'again with --take-over'
    soon "node1 is connected, without the vote" on node1 'corosync-qdevice-tool -s | grep "State:.*Connected" &&
        corosync-quorumtool -s | grep "^Quorate:.*No"'
    begin=$(date +%s)
    follow $lost 'If a node is down'
    soon "node1 is quorate alone" is_quorate_alone
    echo "        $(($(date +%s) - begin)) s"
    say "Without another machine"
    becomes_new
    soon "node1 has stopped" on node1 'corosync-quorumtool -s | grep "^Quorate:.*No"'
    nodes=node1 follow $lost 'If a node is down and there is no other machine'
    soon "node1 is quorate alone" is_quorate_alone
    lan_down
}

# node2 is off while node1 gets a new device. Then it returns, without or with its network.
guide_outdated_node() {
    local lost=docs/reference/recovery.md node=node2 network token
    for network in down up; do
        say "The device was removed while a node was off, which returns with its network $network"
        fresh_machines || return
        first_steps
        on node2 'systemctl stop corosync'
        two_nodes | sed /two_node/d | on node1 "cat >$conf"
        step node1 'corosync-cfgtool -R'
        soon "node1 has no device" on node1 '! pidof corosync-qdevice'
        becomes_new
        step server 'apt-get install -y -q corosync-qnetd'
        on server 'ip address del 10.0.0.1/24 dev lan; ip address add 10.0.0.9/24 dev lan; ip route replace default via 10.0.0.254'
        makes_token
        # join does not add a device while a node is down, but cluster tools and editors do.
        step node1 "rm -r /etc/corosync/qdevice/net/nssdb; corosync-qdevice-net-certutil --join $token"
        on node2 "sed s/10.0.0.1/10.0.0.9/ $conf" | on node1 "cat >$conf"
        step node1 'corosync-cfgtool -R'
        step node1 'systemctl restart corosync-qdevice'
        soon "node1 is quorate alone" is_quorate_alone

        ip -n "$lan-server" link set node2 $network
        on node2 'systemctl start corosync corosync-qdevice'
        [ $network = down ] || soon "node2 has met node1" are_together
        sleep 15
        documented node2 'systemctl stop corosync' $lost
        documented node2 'rm -f /var/lib/corosync/qdevice-servers.json' $lost
        [ $network = down ] || step node1 "$tool take-over --yes"
        soon "node1 is quorate alone" is_quorate_alone
        ip -n "$lan-server" link set node2 up
        soon "node2 has its network" on node2 'ping -c 1 -W 1 node1'
        documented node2 'scp OTHER:/etc/corosync/corosync.conf /etc/corosync/' $lost
        documented server 'corosync-qnetd-tool token --add CLUSTER' $lost
        token=$(token_in_output)
        documented node2 'corosync-qdevice-tool join TOKEN' $lost
        soon "both nodes have the vote" votes 2
        splits Yes No
        lan_down
    done
}

machines_have && c_packages && run_trials
