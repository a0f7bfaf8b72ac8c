#!/bin/bash
# Trials with clusters that crmsh 5 has created, on Debian 13.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"

crmsh_root() {
    # As on SUSE, only crmsh enables anything.
    made_root "$roots/crmsh-root" trixie corosync,libnss3-tools,pacemaker,crmsh,csync2,cpio,sudo,openssh-server,openssh-client \
        'systemctl disable --quiet corosync pacemaker ssh'
}

# Boots the machines, and lets crmsh make a cluster of node1 and node2. The nodes cannot log in to
# the server.
crmsh_cluster() {
    local name
    crmsh_root && cluster_conf=none lan_up || return
    deliver ours
    for name in $machines; do
        check "$name: installs" on "$name" "rm $conf; DEBIAN_FRONTEND=noninteractive dpkg -i /root/give/*.deb"
    done
    machines=${machines#server } ssh_access
    for name in ${machines#server }; do
        on node1 'tar -C /root -c .ssh' | on "$name" 'tar -C /root -x --skip-old-files'
        # crmsh expects the shell and the home of hacluster as SUSE has them.
        on "$name" 'ln -sf bash /usr/bin/sh; install -d -o hacluster -m 700 /var/lib/pacemaker/.ssh'
    done
    # Debian's crmsh does not find the files of csync2.
    step node1 "SKIP_CSYNC2_SYNC=yes $crm init -n trial -i lan -y"
    step node2 "$crm join -c node1 -i lan -y"
    soon "the nodes are one cluster" are_together
}
# crmsh waits without end for a cluster that does not run.
crm='timeout 300 crm cluster'

opens_server() { on node1 'cat /root/.ssh/id_ed25519.pub' | on server 'mkdir -p /root/.ssh; cat >/root/.ssh/authorized_keys; systemctl start ssh'; }

# The steps of the guide for node3, in three parts.
gets_certificate() {
    documented server 'corosync-qnetd-tool token --add CLUSTER' $tasks
    token=$(token_in_output)
    documented node3 'corosync-qdevice-tool join TOKEN' $tasks
}
crmsh_adds_node() {
    documented node3 'crm cluster join -c OTHER -y' $tasks
    tries=120 soon "all three nodes have the vote" votes 3
}
gets_own_key() {
    documented node3 'corosync-qdevice-tool join TOKEN --renew' $tasks
    documented node3 'systemctl restart corosync-qdevice' $tasks
    soon "all three nodes have the vote" votes 3
    check "no node uses the key of another one" doctor_lacks server corosync-qnetd-tool '.code == "wrong-certificate"'
}

locks_node3_out() {
    step server "$revoke_node3"
    soon "node3 is locked out, and no other node" on server 'corosync-qnetd-tool -l | grep -o "Node ID [0-9]*" | sort | xargs |
        grep -x "Node ID 1 Node ID 2"'
}
revoke_node3='corosync-qnetd-tool certs revoke trial --node node3 --yes'

crmsh_with_token() {
    local machines="server node1 node2 node3" server_root=$roots/crmsh-root node_root=$roots/crmsh-root commands=0 token name
    say "crmsh 5: the nodes join with a token, and reboot"
    crmsh_cluster || return
    check "only Pacemaker is enabled" on node1 'systemctl is-enabled pacemaker && ! systemctl is-enabled corosync'
    all_join
    # corosync 3.1.9 refuses a reload with the exit code 0. Only the last daemon's removal reloads.
    on node2 'systemctl stop corosync-qdevice'
    refuses_reload $conf 'remove --yes'
    for name in node1 node2; do check "$name reboots" reboots $name; done
    tries=120 soon "both nodes have the vote" votes 2
    on node2 'systemctl stop pacemaker corosync-qdevice corosync'
    tries=120 soon "node1 is quorate alone" on node1 'corosync-quorumtool -s | grep -A 12 "^Nodes: *1$" | grep "^Quorate: *Yes"'
    step node2 'systemctl start pacemaker'

    on node1 'systemctl disable corosync-qdevice; systemctl start corosync-qdevice'
    soon "the doctor finds a device that the next boot would lack" on node1 "$tool doctor --json | grep '\"not-enabled\"'"
    step node1 "$tool join"
    check "join has cured that" doctor_lacks node1 "$tool" '.code == "not-enabled"'
    on node1 'systemctl disable pacemaker'
    check "node1 reboots without Pacemaker" reboots node1
    check "the device has not made corosync start" on node1 '! systemctl is-active corosync'
    step node1 "$tool join"
    says 'crm cluster start --all'
    for name in node1 node2; do on $name 'systemctl start ssh'; done
    step node1 "$crm start --all"
    tries=120 soon "Pacemaker runs on both nodes" on node1 'crm_mon -1 | grep "Online:.*node1 node2"'

    say "crmsh 5 adds a node to that cluster"
    gets_certificate
    crmsh_adds_node
    gets_own_key
    locks_node3_out
    lan_down
}

crmsh_copies_key() {
    local machines="server node1 node2 node3" server_root=$roots/crmsh-root node_root=$roots/crmsh-root commands=0 token name
    local fingerprint renewal
    say "crmsh 5 adds the device itself, and gives a new node the key of the old ones"
    crmsh_cluster || return
    opens_server
    step node1 "$crm init qdevice --qnetd-hostname=qnetd.example.org -y"
    tries=120 soon "both nodes have the vote" votes 2
    gets_certificate
    crmsh_adds_node
    refuses server "$revoke_node3" 'would not lock it out'
    fingerprint=$(on server 'grep -o -- "--fingerprint [^, ]*" /run/refusal')
    step server 'corosync-qnetd-tool certs renew trial'
    renewal=$(tail -n 1 "$work/output")
    for name in node1 node2; do step $name "$renewal && systemctl restart corosync-qdevice"; done
    step server "corosync-qnetd-tool certs revoke $fingerprint --yes"
    soon "node3 loses the vote" votes 2
    locks_node3_out
    lan_down
}

run_trials
