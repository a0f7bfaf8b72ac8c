# Trials of quick.sh: the commands token, join, arbiters set and remove, on a server and two nodes.
# shellcheck disable=SC2154 # The libraries set these variables.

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
    check "both daemons are enabled" sh -c "for name in node1 node2; do '$here/lib/sysboot.sh' in \$name systemctl is-enabled corosync-qdevice || exit; done"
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

# all_files_have TEXT: whether the shared file and its copies are the same, and contain a text.
all_files_have() {
    local name
    for name in ${nodes:-node1 node2}; do
        on "$name" "cmp /etc/pve/corosync.conf $conf && grep '$1' $conf" || return
    done
}

commands_proxmox() {
    # shellcheck disable=SC2034 # step counts the commands in it.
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
