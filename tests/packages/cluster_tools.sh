#!/bin/bash
# Trials of the guides for pcs, crmsh 4 and pvecm.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/parts/callers.sh"
. "$here/parts/sbd.sh"

guide_pcs() {
    say "pcs"
    machines_have pcs pacemaker-cli-utils pacemaker || return
    fresh_machines || return
    pcs_cluster
    leads_to_vote $tools pcs
    is_removed 'pcs quorum device remove'
    say "pcs, with a token"
    becomes_new
    on server 'systemctl stop pcsd'
    leads_to_vote $tools 'With a token'
    is_removed 'pcs quorum device remove'
    lan_down
}

# Debian's `crm cluster join` does not find the files of csync2, so they are written here.
guide_crmsh() {
    local name key
    say "crmsh"
    machines_have crmsh pacemaker csync2 || return
    fresh_machines || return
    key=$(tr -dc '[:lower:]' </dev/urandom | head -c 32)
    for name in node1 node2; do
        on $name "echo $key >/etc/csync2.key
            echo 'nossl * *; group trial { host node1 node2; key /etc/csync2.key; include /etc/corosync/corosync.conf; }' >/etc/csync2.cfg
            systemctl start csync2.socket pacemaker"
    done
    soon "pacemaker runs on both nodes" on node1 'crm_mon -1 | grep "Online:.*node1 node2"'
    leads_to_vote $tools crmsh
    is_removed 'crm cluster remove --qdevice -y'
    say "crmsh, with a token"
    becomes_new
    leads_to_vote $tools 'With a token'
    check "crmsh shows the device" on node1 'crm corosync status qdevice | grep "State:.*Connected"'
    follow $tasks 'Remove the device'
    soon "the cluster is quorate without a device" is_without_device
    lan_down
}

# Follows docs/guide/several-arbiters.md. The cluster has its device, with the first server.
two_more_arbiters() {
    local guide=docs/guide/several-arbiters.md name
    documented server 'corosync-qnetd-tool backup qnetd.tar' $guide
    for name in server2 server3; do
        step $name 'apt-get install -y -q corosync-qnetd'
        on server 'cat /root/give/qnetd.tar' | on $name 'cat >/root/give/qnetd.tar'
        documented $name 'corosync-qnetd-tool restore qnetd.tar' $guide
    done
    for name in node1 node2; do
        documented $name 'corosync-qdevice-tool arbiters set qnetd1 qnetd2 qnetd3' $guide
    done
    have_three_arbiters node1 node2
    shows node1 'corosync-qdevice-tool arbiters' $guide
}
three_arbiters_pcs() {
    local machines="server node1 node2 node3 server2 server3" list=/etc/corosync/corosync.conf
    say "pcs adds and removes a node of a cluster with three arbiters"
    machines_have pcs pacemaker-cli-utils pacemaker || return
    fresh_machines || return
    pcs_cluster
    leads_to_vote $tools pcs
    step node1 'pcs quorum device update model algorithm=lms'
    two_more_arbiters
    step node3 'apt-get install -y -q corosync-qdevice && pcs cluster destroy'
    step node1 'pcs host auth qnetd1 node3 -u hacluster'
    check "pcs fails with the list in host" on node1 "cp $list /run/kept; sed -i 's/ host: qnetd1/&,qnetd2,qnetd3/' $list
        pcs cluster node add node3 2>&1 | grep 'qnetd1,qnetd2,qnetd3.* not known'; found=\$?; cp /run/kept $list; exit \$found"
    step node1 'pcs cluster node add node3 --start --wait'
    have_three_arbiters node1 node2 node3
    machine=node3 install_debs "$(theirs qdevice)" >/dev/null 2>&1
    check "a C node does not start, so it cannot vote with one arbiter" on node3 'systemctl stop corosync-qdevice
        timeout 20 corosync-qdevice -f 2>&1 | grep "force_ip_version must be"'
    # pcs asks the leaving node for the votes of the device.
    step node3 'dpkg -i corosync-qdevice_4*.deb && systemctl restart corosync-qdevice'
    have_three_arbiters node1 node2 node3
    step node1 'pcs cluster node remove node3'
    have_three_arbiters node1 node2
    is_removed 'pcs quorum device remove'
    lan_down
}

# Debian's `crm cluster join` fails with and without a device, unless it gets the files of csync2 in
# /etc/csync2, the old protocol of scp, and the hint that knet needs a node list.
three_arbiters_crmsh() {
    local machines="server node1 node2 node3 server2 server3" name
    say "crmsh adds and removes a node of a cluster with three arbiters"
    machines_have crmsh pacemaker csync2 || return
    fresh_machines || return
    for name in node1 node2 node3; do
        on node1 'tar -C /root -c .ssh' | on $name 'tar -C /root -x --skip-old-files'
        on $name 'systemctl stop corosync; rm /etc/corosync/corosync.conf; mkdir /etc/csync2
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=trial \
                -keyout /etc/csync2_ssl_key.pem -out /etc/csync2_ssl_cert.pem 2>/dev/null
            sed -i "/^def is_unicast/a\\    return True" /usr/lib/python3/dist-packages/crmsh/corosync.py
            install -d -o hacluster -m 700 /var/lib/pacemaker/.ssh
            sed -i -e "/^CSYNC2_KEY/s#2.key#2/key#" -e "/^CSYNC2_CFG/s#/etc#/etc/csync2#" -e "s/scp root@/scp -O root@/" \
                /usr/lib/python3/dist-packages/crmsh/bootstrap.py
            mv /etc/csync2.cfg /etc/csync2/; ln -s csync2/csync2.cfg /etc/'
    done
    step node1 'crm cluster init -n trial -u -i lan -y'
    step node2 'crm cluster join -c node1 -i lan -y'
    leads_to_vote $tools crmsh
    # With "tls: on", crmsh looks for the CA in a folder with the name that the arbiter had at the
    # set-up.
    for name in node1 node2; do step $name "sed -i 's/tls: on/tls: required/' $conf"; done
    two_more_arbiters
    step node3 'apt-get install -y -q corosync-qdevice && systemctl stop corosync'
    step server 'corosync-qnetd-tool token --add trial'
    step node3 "$(tail -n 1 "$work/output")"
    step node3 'crm cluster join -c node1 -i lan -y'
    have_three_arbiters node1 node2 node3
    step node1 'crm corosync status qnetd'
    step node1 'crm cluster remove node3 -y'
    have_three_arbiters node1 node2
    is_removed 'crm cluster remove --qdevice -y'
    lan_down
}

# The stand-in for pvecm runs Proxmox's commands.
guide_proxmox() {
    local name
    say "Proxmox VE"
    SHARED_PVE=$(shared_pve) cluster_conf=proxmox_conf fresh_machines || return
    start_pmxcfs
    machine=node1 give "$here/guest/pvecm"
    on node1 'install -m 755 /root/give/pvecm /usr/local/bin/'
    leads_to_vote $tools 'Proxmox VE'
    is_removed 'pvecm qdevice remove'
    say "Proxmox VE, with pvecm"
    becomes_new
    leads_to_vote $tools 'Proxmox VE, with pvecm'
    follow $tasks 'Remove the device'
    soon "the cluster is quorate without a device" is_without_device
    lan_down
    rm -r "$work/pve"
}

guide_pcs_new_node() {
    local machines="server node1 node2 node3" name token
    say "pcs adds a node, and the server has no pcsd"
    machines_have pcs pacemaker-cli-utils pacemaker || return
    fresh_machines || return
    pcs_cluster
    on server 'systemctl stop pcsd'
    leads_to_vote "$tools" 'With a token'
    step node1 'pcs quorum device update model tie_breaker=2 heuristics mode=sync exec_own=/bin/true'
    all_are_back
    step node3 'apt-get install -y -q corosync-qdevice && pcs cluster destroy'
    for name in node1 node2; do
        documented $name "$tool remove" "$tasks"
        says 'quorum.device.net.tie_breaker: 2'
        says 'quorum.device.heuristics.exec_own: /bin/true'
    done
    step node1 'pcs host auth node3 -u hacluster && pcs cluster node add node3 --start --wait'
    makes_token --add
    for name in node1 node2 node3; do step $name "$tool join $token --algorithm lms"; done
    step node1 'pcs quorum device update model tie_breaker=2'
    tries=120 soon "three nodes have the vote" votes 3
    check "with that tie-breaker" on server 'corosync-qnetd-tool -l | grep "Tie-breaker:.*Node with node ID 2"'
    lan_down
}

commands_pcs() {
    local commands=0 token name
    say "One command on each machine: pcs"
    machines_have pcs pacemaker-cli-utils pacemaker || return
    installed_machines "$trial_root" || return
    pcs_cluster
    on server 'systemctl stop pcsd'
    all_join
    check "pcs shows the device" on node1 'pcs quorum device status | grep "State:.*Connected" && pcs quorum config | grep "Model: net"'
    check "pcs stops and starts the cluster with it" on node1 'pcs cluster stop --all && pcs cluster start --all --wait'
    soon "both nodes have the vote" votes 2
    all_remove
    check "without fence devices, two_node stays away" on node1 "! grep two_node $conf"

    all_join --add
    for name in node1 node2; do
        machine=$name give "$here/../cluster/src/pacemaker/fence_test"
        on $name 'install /root/give/fence_test /usr/sbin/'
    done
    step node1 'pcs stonith create power fence_test pcmk_host_list=node1,node2 --force'
    soon "Pacemaker has a fence device" on node2 'stonith_admin --list node1 | grep power'
    all_remove
    for name in node1 node2; do
        check "with it, $name has two_node again" on $name 'corosync-quorumtool -s | grep "Flags:.*2Node"'
    done
    lan_down
}

machines_have && c_packages && run_trials
