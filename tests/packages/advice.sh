#!/bin/bash
# Trials of the verdicts about a reboot: with systemd, and with machines that really boot.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"

# follows MACHINE TOOL PROBLEM: runs the command that status names as the fix of a problem.
follows() {
    local fix
    soon "$1: status finds: $3" finds "$1" "$2 status" "$3"
    fix=$(finds "$1" "$2 status" "$3" | sed -n 's/^ *Fix: run \([^.(]*\).*/\1/p')
    check "$1: ${fix:-no command}" on "$1" "${fix:-false}"
}
survives() { on "$1" "$tool status" | grep -x 'The cluster keeps its quorum after any single failure.'; }
# Powers node1 off, expects Yes or No as the quorum of node2, and boots node1 again.
loses_node1() {
    "$here/lib/sysboot.sh" down node1
    tries=120 soon "without node1, node2 is quorate: $1" is_alone "$1"
    boots node1
    tries=120 soon "the nodes are one cluster again" are_together
}
is_alone() { [ "$(quorum_of node2)" = "1 $1" ]; }

verdict_reboots() {
    local commands=0 token server=corosync-qnetd-tool
    say "What status says about a reboot"
    installed_machines "$node_root" || return
    all_join
    soon "node2 survives any single failure" survives node2

    step node2 'systemctl disable corosync-qdevice'
    step node2 "$tool status"
    says 'After a reboot, this node will get NO VOTE'
    reboots node2
    tries=120 soon "the nodes are one cluster" are_together
    loses_node1 No
    follows node2 $tool 'Cannot connect to corosync-qdevice'
    follows node2 $tool 'corosync-qdevice does not, so this node will not have'
    reboots node2
    tries=120 soon "after its reboot, node2 survives any single failure" survives node2

    step server 'systemctl disable corosync-qnetd'
    step server "$server status"
    says 'is not enabled at boot'
    reboots server
    tries=120 soon "the nodes have lost their vote" on node2 "$tool status | grep 'does NOT survive'"
    step server 'systemctl mask corosync-qnetd'
    follows server $server 'corosync-qnetd is masked'
    follows server $server 'Cannot connect to corosync-qnetd'
    follows server $server 'is not enabled at boot'
    reboots server
    tries=120 soon "after the reboot of the server, both nodes have the vote" votes 2
    soon "node2 survives any single failure" survives node2
    loses_node1 Yes
    lan_down
}

# As on Proxmox VE, ifupdown2 configures the network of node2. Its gateway is node1, and the arbiter
# is behind that.
verdict_gateway() {
    local commands=0 token root=$roots/ifupdown2-root
    say "A node as the gateway to the arbiter"
    made_root "$root" bookworm corosync,libnss3-tools,ifupdown2 && installed_machines "$root" || return
    on server 'ip address add 192.0.2.1/32 dev lan'
    on node1 'ip route add 192.0.2.1 via 10.0.0.1; cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects' >/dev/null
    on node2 'printf "auto lan\niface lan inet static\n address 10.0.0.3/24\n gateway 10.0.0.2\n" >/etc/network/interfaces'
    step node2 'ip route del default && ifup lan && ip route'
    says 'default via 10.0.0.2 dev lan proto kernel'
    all_join '--host 192.0.2.1'
    refuses node2 "$tool wait --safe 5" 'node1'
    "$here/lib/sysboot.sh" down node1
    # The network namespace outlives its machine.
    ip -n "$lan-node1" link set lan down
    tries=120 soon "without node1, node2 has no quorum" is_alone No
    lan_down
}

# A missing key is a finding. A file that was only written again is not.
verdict_key_file() {
    local commands=0 token name key=/etc/corosync/authkey
    say "What status says about the key of corosync"
    installed_machines "$node_root" || return
    step node1 corosync-keygen
    copies_key node1 node2
    for name in node1 node2; do
        step $name "sed -i 's/^totem {/&\n    secauth: on/' $conf && systemctl restart corosync"
    done
    tries=120 soon "the nodes are one cluster" are_together
    all_join
    soon "node1 survives any single failure" survives node1

    step node1 "rm $key"
    step node1 "$tool status"
    says 'Fix: copy this key file from another node'
    copies_key node2 node1
    soon "with the copy, node1 survives any single failure" survives node1
    reboots node1
    tries=120 soon "after its reboot, node1 survives any single failure" survives node1
    lan_down
}
copies_key() { check "$2 gets the key of $1" on "$2" "echo $(on "$1" "base64 -w 0 $key") | base64 -d >$key"; }

# The timer for node_exporter, also beside a program that no SIGTERM ends.
metrics_timer() {
    local commands=0 token name folder=/var/lib/prometheus/node-exporter
    say "The timer for metrics"
    installed_machines "$node_root" || return
    all_join
    for name in server node1; do
        step $name "mkdir -p $folder"
    done
    check "the arbiter reports its daemon" reports_up server 'corosync_qnetd_up 1'
    check "so does the node" reports_up node1 'corosync_qdevice_up 1'

    step node1 "printf '#!/bin/sh\ntrap \"\" TERM; exec sleep 99\n' | install /dev/stdin /usr/local/sbin/corosync-cmapctl"
    for name in first second; do
        check "the $name run ends beside a program that hangs" reports_up node1 'corosync_qdevice_up 1'
    done
    # shellcheck disable=SC2016 # The machine expands these words.
    check "that program has started once" on node1 '[ "$(pgrep -cfx "sleep 99")" = 1 ]'
    check "the verdict is still there" on node1 "grep -x 'corosync_qdevice_survives_failure 1' $folder/*.prom"

    step node1 'systemctl stop corosync-qdevice'
    check "a node reports its stopped daemon" reports_up node1 'corosync_qdevice_up 0'
    step server 'systemctl stop corosync-qnetd'
    check "so does the arbiter" reports_up server 'corosync_qnetd_up 0'
    lan_down
}
reports_up() { # MACHINE LINE
    local part=${2#corosync_}
    diff <(echo "$2") <(on "$1" "timeout 10 systemctl start corosync-${part%%_*}-textfile && grep -h '^corosync_[a-z]*_up ' $folder/*.prom")
}

server_root=$small_root node_root=$small_root
small_root && run_trials
