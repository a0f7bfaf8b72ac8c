#!/bin/bash
# repository.sh FILES: signs the files of a release, serves them over HTTP and installs from them.
#
# A running cluster with the C packages changes to ours and back, as docs/guide/upgrade.md says.
# Then processors.sh runs.
set -u
files=$(readlink -f "$1")
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/lib/signing.sh"
upgrade=docs/guide/upgrade.md

# Prints how many seconds a node had no quorum since $since, from the log of its corosync.
without_quorum() {
    on "$1" 'journalctl -b -t corosync -o short-unix' | awk -v since="$since" -v now="$(date +%s)" '
        /the primary component/ { seen = 1; if (lost) sum += $1 - lost; lost = 0 }
        /non-primary component/ && $1 > since && !lost { lost = $1 }
        END { if (seen) printf "%.2f\n", sum + (lost ? now - lost : 0) }'
}
kept_quorum() { without_quorum "$1" && test "$(without_quorum "$1")" = 0.00; }
is_connected_to_server() { on "$1" 'corosync-qdevice-tool -s | grep "State:.*Connected"'; }
# Debian's own packages, which the machines cannot reach.
add_c_packages() {
    on "$1" 'cd /root/give && apt-ftparchive packages . >Packages &&
        echo "deb [trusted=yes] file:/root/give ./" >/etc/apt/sources.list && apt-get -q update'
}

# Installs packages while node 2 is down, so that node 1 needs the vote. Prints how long it had no
# quorum.
without_node2() { # SERVER'S_COMMAND NODE'S_COMMAND
    local machine=server command
    on node2 'systemctl stop corosync-qdevice corosync'
    for command in "$@"; do
        soon "node1 is quorate alone" is_quorate_alone
        sleep 10
        since=$(date +%s)
        step $machine "$command"
        # An update of the C package leaves it stopped.
        on node1 'systemctl start corosync-qdevice; sleep 2'
        soon "node1 is quorate alone" is_quorate_alone
        echo "        seconds without quorum: $(without_quorum node1)"
        [ "${must_keep_quorum:-}" = "" ] || check "node1 never lost quorum" kept_quorum node1
        machine=node1
    done
    on node2 'systemctl start corosync corosync-qdevice'
    soon "both nodes have the vote" votes 2
}

from_repository() {
    local name commands=0 since url=http://10.0.0.1
    local downgrade='--allow-downgrades -o Dpkg::Options::=--force-confold'
    say "C packages on a running cluster"
    quick_start theirs || return
    publishes server "$site"
    say "From the repository: the server, then one node after the other"
    for name in $machines; do
        check "$name has Debian's packages" add_c_packages "$name"
        adds_repository "$name"
    done
    since=$(date +%s)
    for name in node1 node2; do
        documented $name 'apt install corosync-qdevice' $install
        soon "$name is connected" is_connected_to_server $name
        soon "both nodes have the vote" votes 2
        # shellcheck disable=SC2016 # The machine expands these words.
        check "it runs our program" on $name '/proc/$(pidof corosync-qdevice)/exe --help'
    done
    documented server 'apt install corosync-qnetd' $install
    soon "both nodes have the vote" votes 2
    check "so has the server" on server 'corosync-qnetd -v | grep "version .4\."'
    check "node1 never lost quorum" kept_quorum node1
    check "node2 never lost quorum" kept_quorum node2
    say "An update while node 2 is down"
    must_keep_quorum=1 without_node2 "$(reinstall qnetd)" "$(reinstall qdevice)"
    say "Back to the C packages"
    on server 'echo "COROSYNC_QNETD_OPTIONS=\"-m 77\"" >/etc/default/corosync-qnetd'
    since=$(date +%s)
    for name in $machines; do
        documented "$name" 'rm -f /etc/apt/sources.list.d/corosync-qdevice.list' $upgrade
        documented "$name" 'apt update' $upgrade
    done
    documented server "apt install $downgrade 'corosync-qnetd=3.*'" $upgrade
    soon "both nodes have the vote" votes 2
    for name in node1 node2; do
        documented $name "apt install $downgrade 'corosync-qdevice=3.*'" $upgrade
        documented $name 'systemctl restart corosync-qdevice' $upgrade
        soon "$name is connected" is_connected_to_server $name
        soon "both nodes have the vote" votes 2
    done
    check "the server has C's program" on server 'corosync-qnetd -v | grep "version .3\."'
    check "and keeps its options" on server 'grep "m 77" /etc/default/corosync-qnetd'
    check "node1 never lost quorum" kept_quorum node1
    say "An update of the C packages while node 2 is down"
    without_node2 "$(reinstall qnetd)" "$(reinstall qdevice)"
    say "From the C packages to ours while node 2 is down"
    adds_repository server
    adds_repository node1
    without_node2 'apt-get install -y -q corosync-qnetd' 'apt-get install -y -q corosync-qdevice'
    lan_down
}
reinstall() { echo "apt-get install -y -q --reinstall corosync-$1=\$(dpkg-query -W -f '\${Version}' corosync-$1)"; }

rm -rf "$site" && cp -r "$files" "$site"
say "Signature"
check "dist/sign signs" signs "$site"
check "the checksums are right" sh -c "cd '$site' && gpg --dearmor <key.asc >../key.gpg && gpgv --keyring ../key.gpg SHA256SUMS.asc SHA256SUMS &&
    sha256sum --quiet -c SHA256SUMS"
machines_have wget gpg
c_packages
from_repository || check "the cluster boots" false
rm -rf "$site"
summary && "$here/processors.sh" "$files"
