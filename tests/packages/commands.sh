# Trials of the commands token, join, arbiters set and remove: from the packages, with systemd, on a server and two nodes.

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
# splits QUORATE QUORATE: separates the nodes for a while, and expects Yes or No of each. Both still reach the server.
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
        check "$name has no device, daemon or certificate" on $name "! grep device $conf && ! pidof corosync-qdevice &&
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

# Gives a file a change that only a reload shows to be impossible. join must say so, and leave the file as it is.
refuses_reload() { # FILE ARGUMENTS
    on node1 "cp $1 /run/good; sed 's/^totem {/&\n interface {\n linknumber: 0\n knet_transport: sctp\n }/' /run/good >/run/bad; cp /run/bad $1"
    soon "corosync has that file" on node1 "cmp /run/bad $conf"
    refuses node1 "$tool $2" 'Cannot configure new interface'
    check "the files are as before" on node1 "cmp /run/bad $1 && cmp /run/bad $conf"
    on node1 "cp /run/good $1"
    soon "corosync has the old file" on node1 "cmp /run/good $conf"
}

commands_plain() {
    local commands=0 set_up=docs/reference/commands.md token name
    say "One command on each machine: plain corosync"
    installed_machines "$small_root" || return
    shows server 'corosync-qnetd-tool token trial' $set_up
    token=$(token_in_output)
    refuses node1 "runuser -u nobody -- $tool join $token" 'as root'
    on node1 'systemctl mask -q corosync-qdevice'
    refuses node1 "$tool join $token" 'corosync-qdevice is masked'
    on node1 'systemctl unmask -q corosync-qdevice'
    shows node1 "$tool join TOKEN" $set_up
    check "systemctl status says what is missing" on node1 'systemctl status corosync-qdevice | grep "Status:.*join TOKEN on node2"'
    documented node2 "$tool join TOKEN"
    says 'The cluster is quorate, and every node has the vote of 10.0.0.1.'
    check "both daemons are enabled" sh -c "for name in node1 node2; do '$here/sysboot.sh' in \$name systemctl is-enabled corosync-qdevice || exit; done"
    splits Yes No
    step node2 'systemctl stop corosync && systemctl start corosync'
    soon "the device starts whenever corosync does" on node2 'corosync-quorumtool -s | grep -x ".* A,V,.*(local)"'

    refuses server 'corosync-qnetd-tool token trial' 'token --add trial'
    step server 'corosync-qnetd-tool certs renew'
    step server 'corosync-qnetd-tool certs renew trial'
    step node1 "$(tail -n 1 "$work/output")"
    says 'Get a certificate'
    refuses server 'corosync-qnetd-tool certs revoke trial --node node2' 'requires confirmation'
    step server 'corosync-qnetd-tool certs revoke trial --node node2 --dry-run'
    check "the dry run has revoked nothing" lacks 'State:.*revoked' on server 'corosync-qnetd-tool certs list'
    step server 'corosync-qnetd-tool certs revoke trial --node node2 --yes'
    soon "node2 is locked out" votes 1
    makes_token --add
    # A new machine gets its certificate before its corosync.conf, as with crmsh.
    on node2 "systemctl stop corosync-qdevice corosync; rm -r /etc/corosync/qdevice/net/nssdb; mv $conf /root/"
    step node2 "$tool join $token"
    says 'add it to its cluster'
    on node2 "mv /root/corosync.conf $conf"
    step node2 "$tool join"
    says 'Start corosync'
    soon "both nodes have the vote again" votes 2

    step server 'corosync-qnetd-tool backup qnetd.tar'
    refuses server 'corosync-qnetd-tool restore /root/give/qnetd.tar --yes' 'already using this arbiter'
    step server 'corosync-qnetd-tool backup moved.tar --move --yes'
    check "an update gives the moved server no database" \
        on server '/var/lib/dpkg/info/corosync-qnetd.postinst configure 4.0.0 && ! ls /etc/corosync/qnetd/nssdb/cert9.db'
    step server 'corosync-qnetd-tool restore moved.tar --yes'
    soon "both nodes have the vote again" votes 2
    all_remove
    check "nothing proves fence devices, so two_node stays away" on node1 "! grep two_node $conf"

    say "The same with init scripts"
    on node2 'systemctl stop corosync; mv /run/systemd/system /run/systemd/hidden; service corosync start' >/dev/null
    soon "the nodes are one cluster" are_together
    all_join --add
    check "the init script runs at boot" on node2 'ls /etc/rc2.d/S*corosync-qdevice'
    all_remove
    on node2 'service corosync stop; mv /run/systemd/hidden /run/systemd/system' >/dev/null
    lan_down
}

# Boots nodes that share /etc/pve, with a stand-in for pmxcfs.
proxmox_machines() { # ROOT
    SHARED_PVE=$(shared_pve) cluster_conf=proxmox_conf installed_machines "$1" && start_pmxcfs
}
# Creates the directory that the nodes mount as /etc/pve, and prints its path.
shared_pve() {
    rm -rf "$work/pve"
    mkdir "$work/pve" && proxmox_conf >"$work/pve/corosync.conf" && echo "$work/pve"
}
start_pmxcfs() {
    local name
    for name in node1 node2; do
        machine=$name give "$here/pmxcfs"
        on $name 'systemd-run --quiet /root/give/pmxcfs'
    done
}
proxmox_conf() { two_nodes | sed -e '/two_node/d' -e 's/^totem {/&\n    config_version: 1/'; }
# all_files_have TEXT: whether the shared file and its copies are the same, and contain a text.
all_files_have() {
    local name
    for name in ${nodes:-node1 node2}; do
        on "$name" "cmp /etc/pve/corosync.conf $conf && grep '$1' $conf" || return
    done
}

commands_proxmox() {
    local commands=0 token name
    say "One command on each machine: /etc/pve"
    proxmox_machines "$small_root" || return
    makes_token
    refuses_reload /etc/pve/corosync.conf "join $token"
    all_join --add
    check "config_version has risen once" all_files_have 'config_version: 2$'
    check "there is one section device" on node1 "test \$(grep -c 'device {' $conf) = 1"
    changes_nothing node1 "$tool join $token"
    splits Yes No

    say "The arbiter gets another address while node2 is down"
    on node2 'systemctl stop corosync-qdevice corosync'
    on server 'ip address del 10.0.0.1/24 dev lan; ip address add 10.0.0.9/24 dev lan'
    tries=120 soon "/etc/pve is read-only" on node1 '! mkdir -p /etc/pve/look || ! rmdir /etc/pve/look'
    refuses node1 "$tool arbiters set 10.0.0.9" 'again with --take-over'
    step node1 "$tool arbiters set 10.0.0.9 --take-over"
    says 'This partition is quorate and has the vote of 10.0.0.9'
    nodes=node1 check "the shared file has the address" all_files_have 'host: 10.0.0.9$'
    on node2 'systemctl start corosync corosync-qdevice'
    tries=120 soon "node2 can return" are_together
    soon "and gets the file, whose config_version has stayed" all_files_have 'config_version: 2$'
    step node2 "$tool arbiters set 10.0.0.9"
    says 'every node has the vote of 10.0.0.9'
    splits Yes No

    all_remove
    check "config_version has risen again" all_files_have 'config_version: 3$'
    check "the file is as before the device" diff <(proxmox_conf | grep -v config_version) <(on node1 "grep -v config_version $conf")
    splits No No
    lan_down
    rm -rf "$work/pve"
}
