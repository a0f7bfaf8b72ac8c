# Trial of the verdicts about a reboot: with systemd, and with machines that really boot.
# quick.sh and deb.sh source this file after commands.sh.

# follows MACHINE TOOL PROBLEM: runs the command that status names as the fix of a problem.
follows() {
    local fix
    soon "$1: status finds: $3" finds "$1" "$2 status" "$3"
    fix=$(finds "$1" "$2 status" "$3" | sed -n 's/^ *Fix: run \([^.(]*\).*/\1/p')
    check "$1: ${fix:-no command}" on "$1" "${fix:-false}"
}
survives() { on "$1" "$tool status" | grep -x 'The cluster survives any single failure.'; }
# Powers node1 off, expects Yes or No as the quorum of node2, and boots node1 again.
loses_node1() {
    "$here/sysboot.sh" down node1
    tries=120 soon "without node1, node2 is quorate: $1" is_alone "$1"
    boots node1
    tries=120 soon "the nodes are one cluster again" are_together
}
is_alone() { [ "$(quorum_of node2)" = "1 $1" ]; }

verdict_reboots() { # [ROOT]
    local commands=0 token server=corosync-qnetd-tool
    local server_root=${1:-$work/root} node_root=${1:-$work/root}
    say "What status says about a reboot"
    installed_machines "$node_root" || return
    all_join
    soon "node2 survives any single failure" survives node2

    step node2 'systemctl disable corosync-qdevice'
    step node2 "$tool status"
    says 'After a reboot, this node has NO VOTE'
    reboots node2
    tries=120 soon "the nodes are one cluster" are_together
    loses_node1 No
    follows node2 $tool 'Cannot connect to corosync-qdevice'
    follows node2 $tool 'corosync-qdevice does not. After a reboot'
    reboots node2
    tries=120 soon "after its reboot, node2 survives any single failure" survives node2

    step server 'systemctl disable corosync-qnetd'
    step server "$server status"
    says 'does not start at boot'
    reboots server
    tries=120 soon "the nodes have lost their vote" on node2 "$tool status | grep 'does NOT survive'"
    step server 'systemctl mask corosync-qnetd'
    follows server $server 'corosync-qnetd is masked'
    follows server $server 'Cannot connect to corosync-qnetd'
    follows server $server 'does not start at boot'
    reboots server
    tries=120 soon "after the reboot of the server, both nodes have the vote" votes 2
    soon "node2 survives any single failure" survives node2
    loses_node1 Yes
    lan_down
}
