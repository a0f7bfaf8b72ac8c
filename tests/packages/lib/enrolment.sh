# Library that enrols and removes nodes with the commands token, join and remove, also on Proxmox.
# shellcheck disable=SC2154 # common.sh and lan.sh set these variables.

tool=corosync-qdevice-tool
conf=/etc/corosync/corosync.conf

# Boots the machines from a root, and installs the packages.
installed_machines() { # ROOT
    local name
    server_root=$1 node_root=$1 lan_up || return
    deliver ours
    for name in $machines; do
        check "$name: installs" on "$name" 'DEBIAN_FRONTEND=noninteractive dpkg -i /root/give/*.deb'
    done
    soon "the nodes are one cluster" are_together
}

# shows MACHINE COMMAND FILE: runs a command, and compares its output with the sample in a document.
#
# A sample starts with the line "MACHINE# COMMAND". Tokens and times may differ.
shows() {
    typed "$1" "$2"
    check "$3 shows its output" diff <(sample "$@" | comparable) <(comparable <"$work/output")
}
sample() { awk -v first="$1# $2" '$0 == first { found = 1; next } found && /^(```|[a-z0-9]+# )/ { exit } found' "$here/../../$3"; }
comparable() {
    sed -E -e 's#/[a-z2-7]{40,}#/TOKEN#' -e 's/conf\.[0-9]{14}/conf.TIME/' -e 's/[0-9]{4}-[0-9-]{5}[ T][0-9:]+/TIME/' -e '/^$/d'
}

says() { check "it says: $1" grep -F -- "$1" "$work/output"; }
# refuses MACHINE COMMAND REASON
refuses() {
    check "$1 refuses: $2" on "$1" "! $2 >/run/refusal 2>&1 && grep -F -- '$3' /run/refusal || ! cat /run/refusal"
}
changes_nothing() { check "$1: a second run changes nothing" on "$1" "$2 --json | grep '\"steps\":\[\]'"; }

quorum_of() { on "$1" 'corosync-quorumtool -s' | awk '/^Nodes:/ { nodes = $2 } /^Quorate:/ { print nodes, $2 }'; }
are_together() { [ "$(quorum_of node1) $(quorum_of node2)" = '2 Yes 2 Yes' ]; }
are_apart() { [ "$(quorum_of node1) $(quorum_of node2)" = "1 $1 1 $2" ]; }
isolated() { for port in node1 node2; do ip netns exec "$lan-server" bridge link set dev $port isolated "$1"; done; }
# splits QUORATE QUORATE: separates the nodes for a while, and expects Yes or No of each. Both still
# reach the server.
splits() {
    isolated on
    tries=120 soon "after a split, node1 is quorate: $1, and node2: $2" are_apart "$@"
    isolated off
    tries=120 soon "the nodes are one cluster again" are_together
}

makes_token() { # [OPTION]
    step server "corosync-qnetd-tool token trial ${1:-}"
    token=$(token_in_output)
}
# Runs one command on the server, and one on each node.
# shellcheck disable=SC2120 # Most trials pass no options.
all_join() { # [OPTION]
    makes_token "${1:-}"
    step node1 "$tool join $token"
    says 'run the same command on node2'
    step node2 "$tool join $token"
    says 'every node has the vote of'
    soon "the server sees both votes" votes 2
}
all_remove() {
    step node1 "$tool remove --yes"
    step node2 "$tool remove --yes"
    says 'The cluster has no quorum device'
    for name in node1 node2; do
        check "$name has no device, daemon or certificate" on "$name" "! grep device $conf && ! pidof corosync-qdevice &&
            ! systemctl is-enabled corosync-qdevice && ! ls /etc/corosync/qdevice/net/nssdb"
    done
}
# Starts both nodes anew as a cluster that has never had a device.
without_device() {
    local name
    for name in node1 node2; do
        on $name 'systemctl stop corosync; rm -rf /etc/corosync/qdevice/net/nssdb /var/lib/corosync/qdevice*'
        two_nodes | on $name "cat >$conf"
    done
    for name in node1 node2; do on $name 'systemctl start corosync'; done
    soon "the nodes are one cluster" are_together
}

# Gives a file a change that only a reload shows to be impossible. join must say so, and leave the
# file as it is.
refuses_reload() { # FILE ARGUMENTS
    on node1 "cp $1 /run/good; sed 's/^totem {/&\n interface {\n linknumber: 0\n knet_transport: sctp\n }/' /run/good >/run/bad; cp /run/bad $1"
    soon "corosync has that file" on node1 "cmp /run/bad $conf"
    refuses node1 "$tool $2" 'Cannot configure new interface'
    check "the files are as before" on node1 "cmp /run/bad $1 && cmp /run/bad $conf"
    on node1 "cp /run/good $1"
    soon "corosync has the old file" on node1 "cmp /run/good $conf"
}

# Creates the directory that the nodes mount as /etc/pve, and prints its path.
shared_pve() {
    rm -rf "$work/pve"
    mkdir "$work/pve" && proxmox_conf >"$work/pve/corosync.conf" && echo "$work/pve"
}
start_pmxcfs() {
    local name
    for name in node1 node2; do
        machine=$name give "$here/guest/pmxcfs"
        on $name 'systemd-run --quiet /root/give/pmxcfs'
    done
}
proxmox_conf() { two_nodes | sed -e '/two_node/d' -e 's/^totem {/&\n    config_version: 1/'; }
