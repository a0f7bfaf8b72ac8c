# Library for a server and two nodes in one network, and for the first steps on them.
# shellcheck disable=SC2154 # common.sh sets these variables.

lan=corosync-trial-$$
machines="server node1 node2"

# on MACHINE COMMAND: runs a shell command.
on() { "$here/lib/sysboot.sh" in "$1" sh -c "$2"; }
# online MACHINE COMMAND: the same with the network and the CAs of this machine, which lead to its
# mirrors.
online() {
    on "$1" 'mkdir -p /usr/local/share/ca-certificates'
    tar -C /usr/local/share/ca-certificates -ch . | on "$1" 'tar -C /usr/local/share/ca-certificates -x && update-ca-certificates' &&
        "$here/lib/sysboot.sh" online "$1" sh -c "$2"
}

# Starts the server and a running cluster of two nodes. The server's network namespace has the
# switch.
lan_up() {
    local n=0 name
    # A trial that has failed early has left its machines.
    lan_down
    trap 'keep_logs_if_aborted; lan_down' EXIT
    cat >"$work/names" <<'HOOK'
printf '%s\n' '127.0.0.1 localhost' '10.0.0.1 server qnetd.example.org' '10.0.0.2 node1' '10.0.0.3 node2' '10.0.0.4 node3' \
    '10.0.0.1 qnetd1' '10.0.0.5 server2 qnetd2' '10.0.0.6 server3 qnetd3' >etc/hosts
[ -z "${SHARED_PVE:-}" ] || { mkdir etc/pve && mount --bind "$SHARED_PVE" etc/pve; }
HOOK
    for name in $machines; do
        n=$((n + 1))
        plugs_in "$name" $n || return
        boots "$name" || return
    done
    [ "${cluster_conf:-}" != none ] || return 0
    for name in node1 node2; do
        ${cluster_conf:-two_nodes} | "$here/lib/sysboot.sh" in "$name" sh -c 'cat >/etc/corosync/corosync.conf; systemctl restart corosync'
    done
}

# Creates the network namespace of a machine. NUMBER is the last part of its address.
plugs_in() { # MACHINE NUMBER
    ip netns add "$lan-$1" && ip -n "$lan-$1" link set lo up || return
    if [ "$1" = server ]; then
        # Without an address of its own, the bridge takes that of a port, and changes it when that
        # node is unplugged.
        ip -n "$lan-server" link add lan address 02:00:00:00:00:01 type bridge
    else
        ip -n "$lan-server" link add "$1" type veth peer name lan netns "$lan-$1"
        ip -n "$lan-server" link set "$1" master lan up
    fi
    ip -n "$lan-$1" address add "10.0.0.$2/24" dev lan
    ip -n "$lan-$1" link set lan up
    ip -n "$lan-$1" route add default via 10.0.0.254
}

boots() { # MACHINE
    local root=${node_root:-$trial_root}
    [[ $1 != server* ]] || root=${server_root:-$trial_root}
    SB_HOOK=$work/names "$here/lib/sysboot.sh" up "$1" "$root" "$lan-$1"
}
reboots() { "$here/lib/sysboot.sh" down "$1" && boots "$1"; }
# The new network namespace knows none of the old connections.
loses_power() { # NODE NUMBER
    ip -n "$lan-server" link delete "$1"
    kill -KILL "$(cat "$SB_DIR/$1/init.pid")"
    "$here/lib/sysboot.sh" down "$1" 2>/dev/null
    ip netns delete "$lan-$1"
    plugs_in "$@"
}

# Lists the machines that have a namespace. $machines can be local to a trial that has ended.
plugged_in() { ip netns list | sed -n "s/^$lan-\([^ ]*\).*/\1/p" | sort -r; }

lan_down() {
    local name
    trap - EXIT
    for name in $(plugged_in); do
        "$here/lib/sysboot.sh" down "$name" --wipe
        ip netns delete "$lan-$name"
    done
}

# A cluster without a quorum device, as pcs and crmsh configure it.
two_nodes() {
    cat <<'CONF'
totem {
    version: 2
    cluster_name: trial
    transport: knet
}

nodelist {
    node {
        ring0_addr: 10.0.0.2
        name: node1
        nodeid: 1
    }

    node {
        ring0_addr: 10.0.0.3
        name: node2
        nodeid: 2
    }
}

quorum {
    provider: corosync_votequorum
    two_node: 1
}

logging {
    to_syslog: yes
}
CONF
}

# runs MACHINE COMMAND: runs a command beside the packages. Its output goes to $work/output.
runs() { on "$1" "cd /root/give; $2" >"$work/output" 2>&1 || { cat "$work/output"; return 1; }; }

# step MACHINE COMMAND: runs and counts a command as an administrator types it.
step() {
    local check=check
    commands=$((commands + 1))
    # corosync refuses it for a moment after a node has left.
    [ "$2" != 'corosync-cfgtool -R' ] || check=soon
    $check "$1: $2" runs "$1" "$2"
}

# documented MACHINE COMMAND [FILE]: the same with a command of the README or another document.
documented() {
    local file=${3:-README.md}
    grep -qF -- " $2" "$here/../../$file" || check "$file has: $2" false
    typed "$1" "$2"
}
# typed MACHINE COMMAND: replaces the words in capitals.
typed() {
    local command=${2/#apt install /apt-get install -y -q }
    command=${command/#apt purge /apt-get purge -y -q }
    if [ "${engine:-}" = podman ]; then
        command=${command/--profile/--podman-run-args=\'--volumes-from qnetd\' --profile}
        command=${command/docker compose/podman-compose}
        command=${command//docker /podman }
    fi
    command=${command/docker compose/${compose_command:-docker compose}}
    # The files of a release have a version in their names.
    command=${command/.\/corosync-qnetd.deb/./corosync-qnetd*.deb}
    command=${command/.\/corosync-qdevice.deb/./corosync-qdevice*.deb}
    command=${command/CLUSTER/trial}
    command=${command/ ADDRESS/ ${address:-10.0.0.1}}
    command=${command/%--node NODE/--node ${node:-}}
    command=${command/%-e NODES/-e 1}
    command=${command/ OTHER/ node1}
    command=${command/%--fingerprint SHA256/--fingerprint ${fingerprint:-}}
    command=${command/ URL/ ${url:-}}
    command=${command/ DISK/ ${disk:-}}
    # An administrator would answer the question of these commands on the terminal.
    case $command in
    *-tool\ remove | *-tool\ restore\ * | *-tool\ certs\ revoke\ * | *-tool\ force-quorum | *-tool\ backup\ *--move) command+=' --yes' ;;
    esac
    step "$1" "${command/ TOKEN/ ${token:-}}"
}
# Prints the token in the output of the last command.
token_in_output() { sed -n 's/.*join \([^ "]*\/[^ "]*\).*/\1/p' "$work/output"; }

# Copies the packages of one make, ours or theirs, to the machines.
deliver() {
    local machine
    for machine in $machines; do
        if [[ $machine = server* ]]; then give "$("$1" qnetd)"; else give "$("$1" qdevice)"; fi
    done
}

# Checks that both nodes have the vote over TLS, and prints what it took.
have_votes() { # BEGIN
    soon "both nodes have the vote" votes 2
    echo "        $commands commands, $(($(date +%s) - $1)) s"
    # shellcheck disable=SC2016 # The machine expands these words.
    check "over TLS" on server 'test "$(corosync-qnetd-tool -l -v | grep -c "TLS active:.*Yes")" = 2'
    check "the cluster is quorate with it" on node1 'corosync-quorumtool -s | grep "Flags:.*Quorate.*Qdevice"'
}
votes() { on server "test \"\$(corosync-qnetd-tool -l -v | grep -c 'Vote:.*(ACK)')\" = $1"; }

first_steps() {
    local commands=0 token begin name
    say "First steps: a server and two nodes"
    deliver ours
    begin=$(date +%s)
    documented server 'apt install ./corosync-qnetd.deb'
    documented node1 'apt install ./corosync-qdevice.deb'
    documented node2 'apt install ./corosync-qdevice.deb'
    documented server 'corosync-qnetd-tool token CLUSTER'
    token=$(token_in_output)
    documented node1 'corosync-qdevice-tool join TOKEN'
    documented node2 'corosync-qdevice-tool join TOKEN'
    have_votes "$begin"
    for name in node1 node2; do
        step $name 'corosync-qdevice-tool doctor'
        step $name 'corosync-qdevice-tool forecast'
    done
    check "server: corosync-qnetd-tool doctor" warns_only_about_clock
    step server 'corosync-qnetd-tool status'
    step server 'corosync-qnetd-tool explain trial'
}

# The clock belongs to the kernel of the machine that runs the trial, which may have no NTP client.
warns_only_about_clock() {
    doctor_lacks server corosync-qnetd-tool '.severity == "error" or .code != "clock"'
}

# Sets up the machines over ssh, with the certificate program of one make.
quick_start() { # MAKE
    local commands=0 begin name
    lan_up || return
    deliver "$1"
    begin=$(date +%s)
    step server 'apt-get install -y -q ./corosync-qnetd_*.deb'
    step node1 'apt-get install -y -q ./corosync-qdevice_*.deb'
    step node2 'apt-get install -y -q ./corosync-qdevice_*.deb'
    ssh_access
    step node1 'corosync-qdevice-net-certutil -Q -n trial server node1 node2'
    for name in node1 node2; do
        step $name "sed -i 's/two_node: 1/device {\n model: net\n votes: 1\n net {\n host: server\n algorithm: ffsplit\n }\n }/' \
            /etc/corosync/corosync.conf"
    done
    step node1 'corosync-cfgtool -R'
    step node1 'systemctl enable --now corosync-qdevice'
    step node2 'systemctl enable --now corosync-qdevice'
    have_votes "$begin"
}

# Lets root of the first node log in everywhere: ssh-keygen and three times ssh-copy-id.
ssh_access() {
    local name key
    commands=$((commands + 4))
    key=$(on node1 'ssh-keygen -q -t ed25519 -N "" -f /root/.ssh/id_ed25519 && cat /root/.ssh/id_ed25519.pub')
    on node1 'echo "StrictHostKeyChecking accept-new" >/root/.ssh/config'
    for name in $machines; do
        on "$name" "mkdir -p /root/.ssh; echo '$key' >/root/.ssh/authorized_keys; systemctl start ssh"
    done
}

finds() { on "$1" "$2" | grep -F -A 1 -- "$3"; }
starts() { if [ "$1" = ufw ]; then echo 'ufw --force enable && ufw reload'; else echo 'systemctl restart firewalld'; fi; }
# opens_firewall FIREWALL NETWORK COMMAND...: runs on the server what the command proposes.
opens_firewall() {
    local proposed
    proposed=$("${@:3}" 2>&1 | sed -n "s#^ *$1: \(.*\)ADDRESS#\1$2#p")
    check "server: ${proposed:-a command for $1}" on server "${proposed:-false}"
}
stops() { if [ "$1" = ufw ]; then echo 'ufw disable'; else echo 'systemctl stop firewalld'; fi; }
