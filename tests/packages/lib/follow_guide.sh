# Library that follows a guide on several machines: each command below a heading runs as it is
# written, where the comment behind it says.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the trials share variables.

# shellcheck source-path=tests/packages
. "$here/lib/lan.sh"
. "$here/lib/enrolment.sh"
tools=docs/guide/cluster-tools.md
tasks=docs/guide/tasks.md
commands=0

# follow FILE HEADING: runs the commands of a section. Without a comment, a command runs where the
# one before ran.
follow() {
    local line places=node1 name begin=$commands
    while IFS= read -r line <&3; do
        while [ "${line%\\}" != "$line" ]; do
            read -r name <&3
            line=${line%\\}$name
        done
        case $line in
        *'# on the arbiter host'*) places=${arbiter_host:-server} ;;
        *'# on every host'*) places=$machines ;;
        *'# on each node'* | *'# on every node'*) places=${nodes:-node1 node2} ;;
        *'# on one node'* | *'# on one of the others'*) places=node1 ;;
        *'# on the new '* | *'# on the node'*) places=$node ;;
        *'# on the monitoring machine'*) places=server ;;
        esac
        line=$(sed -E 's/ +# .*//' <<<"$line")
        for name in $places; do
            typed "$name" "$line"
            token=$(token_in_output | grep . || echo "${token:-}")
        done
    done 3< <(sed -n -e '/^```/,/^```/d' -e "/^##* $2\$/,/^#/s/^ \{4,\}//p" "$here/../../$1")
    [ "$commands" -gt "$begin" ] || check "$1 has commands below $2" false
}

# Three machines that can install the packages, and a running cluster.
fresh_machines() {
    local name
    lan_up || return
    deliver ours
    for name in $machines; do
        check "$name has a repository" on "$name" 'cd /root/give && apt-ftparchive packages . >Packages &&
            echo "deb [trusted=yes] file:/root/give ./" >/etc/apt/sources.list && apt-get -q update'
    done
    ssh_access
    for name in node2 server; do
        on node1 'tar -C /root -c .ssh' | on "$name" 'tar -C /root -x'
    done
}
# leads_to_vote FILE HEADING
leads_to_vote() {
    local commands=0 begin
    begin=$(date +%s)
    follow "$@"
    have_votes "$begin"
}
is_removed() { # COMMAND
    documented node1 "$1" $tasks
    soon "no node uses the server" votes 0
    soon "the cluster is quorate without a device" is_without_device
}
is_without_device() { on node1 'corosync-quorumtool -s | grep "Flags:.*Quorate" | grep -v Qdevice'; }

# Starts pcsd everywhere, and creates the cluster with pcs.
pcs_cluster() { # [NODE...]
    local members=${*:-node1 node2} name
    for name in $machines; do
        # Both programs ask for the password.
        on "$name" 'for program in bin/passwd sbin/pcs; do
                printf "#!/bin/sh\nyes trial-7 | /usr/$program \"\$@\"\n" >/usr/local/$program
                chmod 755 /usr/local/$program
            done
            systemctl start pcsd; passwd hacluster' >/dev/null 2>&1
    done
    check "pcs creates a cluster" on node1 "pcs host auth $members -u hacluster &&
        pcs cluster setup trial $members --force --start --wait"
}

have_three_arbiters() { # NODE...: all nodes of the cluster
    local name
    for name; do
        tries=120 soon "$name has the vote of three arbiters" on "$name" "corosync-qdevice-tool -s | grep 'for the vote:.*3 of 3' &&
            corosync-quorumtool -s | grep -A 12 '^Nodes:  *$#\$' | grep 'Flags:.*Quorate.*Qdevice'"
    done
}

copy_conf() { # NODE...
    local name
    for name; do on node1 'cat /etc/corosync/corosync.conf' | on "$name" 'cat >/etc/corosync/corosync.conf'; done
}

is_quorate_alone() { on node1 'corosync-quorumtool -s | grep -A 3 "^Nodes:  *1$" | grep "^Quorate:.*Yes"'; }
# has_served_since SECONDS: whether node1 is quorate and has always been. The journal must have the
# texts of today's corosync.
has_served_since() {
    is_quorate_alone && on node1 'journalctl -u corosync | grep "within the primary component"' &&
        lacks "non-primary component" on node1 "journalctl -u corosync --since @$1"
}
# The server's machine after a new installation.
becomes_new() {
    on server 'systemctl stop corosync-qnetd; apt-get purge -y -q corosync-qnetd
        rm -rf /etc/corosync/qnetd /var/lib/corosync-qnetd' >/dev/null
}
all_are_back() {
    local name
    for name in node1 node2; do documented $name "$tool wait --safe 300" docs/guide/drill.md; done
}
