# Trials of deb.sh: the resource agent corosync-qnetd, with which a cluster manager runs the server.

# ocf AGENT ACTION [OCF_RESKEY_NAME=VALUE...]: calls a resource agent of Debian's resource-agents.
ocf() {
    local type=$1 action=$2
    shift 2
    inside env OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=trial OCF_RESOURCE_TYPE="$type" OCF_RESOURCE_PROVIDER=heartbeat \
        "$@" "/usr/lib/ocf/resource.d/heartbeat/$type" "$action"
}
agent() { ocf corosync-qnetd "$1" OCF_RESKEY_port=5503; }
is_not_running() { agent monitor; test $? = 7; }

# The agent beside the server's unit.
resource_agent() {
    local socket=/run/corosync-qnetd/corosync-qnetd-trial.sock
    sh_inside 'systemctl stop corosync-qnetd'
    check "agent: validate-all" agent validate-all
    check "agent: monitor says that it does not run" is_not_running
    check "agent: start" agent start
    check "agent: monitor" agent monitor
    check "agent: it runs as coroqnetd, without -f" sh_inside 'pgrep -u coroqnetd -x corosync-qnetd && ! pgrep -f "[c]orosync-qnetd -f"'
    inside rm -f /var/lib/corosync-qnetd/state.json
    check "agent: stop" agent stop
    check "agent: it saves the votes" inside test -s /var/lib/corosync-qnetd/state.json
    check "agent: then monitor says that it does not run" is_not_running
    check "agent: because the tool ends with 3" sh_inside "corosync-qnetd-tool -s -p $socket; test \$? = 3"
}

# Two hosts of another cluster run the server for two nodes, of which one is down. The certificates
# were copied once.
agent_moves_server() {
    # shellcheck disable=SC2034 # lan_up reads it.
    local machines="server node1 node2 standby" token
    say "The resource agent moves the server between two hosts"
    machines_have resource-agents || return
    lan_up || return
    for machine in server standby; do
        check "$machine: installs" install_debs "$(ours qnetd)"
        inside systemctl disable --now --quiet corosync-qnetd
    done
    for machine in node1 node2; do check "$machine: installs" install_debs "$(ours qdevice)"; done
    on standby 'rm -r /etc/corosync/qnetd/nssdb'
    on server 'tar -C /etc/corosync/qnetd -c nssdb' | on standby 'tar -C /etc/corosync/qnetd -x'
    check "starts" runs_at server
    token=$(on server 'corosync-qnetd-tool token trial --host 10.0.0.9 -p /run/corosync-qnetd/corosync-qnetd-trial.sock' |
        sed -n 's/.*-tool join //p')
    check "the token has not enabled the unit" fails on server 'systemctl is-enabled corosync-qnetd'
    for machine in node1 node2; do
        check "$machine joins" inside corosync-qdevice-tool join "$token"
    done
    soon "the cluster has the vote" on node1 'corosync-quorumtool -s | grep "Total votes:  *3"'
    on node2 'systemctl stop corosync-qdevice corosync'
    soon "node1 is quorate alone" is_quorate_alone
    moves_to server standby
    # This host still has the state of its last run.
    moves_to standby server
    lan_down
}
virtual_address() { ocf IPaddr2 "$1" OCF_RESKEY_ip=10.0.0.9 OCF_RESKEY_cidr_netmask=24 OCF_RESKEY_nic=lan; }
runs_at() { machine=$1 virtual_address start && machine=$1 ocf corosync-qnetd start; }
moves_to() { # FROM TO
    local begin
    begin=$(date +%s)
    check "$1: stops" eval "machine=$1 ocf corosync-qnetd stop && machine=$1 virtual_address stop"
    check "$2: starts" runs_at "$2"
    soon "node1 is connected to it" on "$2" 'corosync-qnetd-tool -l -p /run/corosync-qnetd/corosync-qnetd-trial.sock | grep "Node ID 1"'
    # Longer than every lease.
    sleep 20
    check "node1 has kept its quorum" has_served_since "$begin"
}
