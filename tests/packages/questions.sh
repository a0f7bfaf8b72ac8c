#!/bin/bash
# Trials of the drill, and of the answers in docs/guide/questions.md.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"

status_says() { tries=120 soon "$1: status says: $2" on "$1" "$tool status | grep -F '$2'"; }

guide_drill() {
    local guide=docs/guide/drill.md name line begin
    say "The drill"
    machines_have nftables || return
    fresh_machines || return
    first_steps
    begin=$SECONDS
    all_are_back
    documented server 'systemctl stop corosync-qnetd' $guide
    for name in node1 node2; do
        status_says $name 'is quorate in cluster "trial": it has 2 of 3 votes'
        status_says $name 'does NOT survive'
    done
    documented server 'systemctl start corosync-qnetd' $guide
    all_are_back

    loses_power node1 2
    status_says node2 'is quorate in cluster "trial": it has 2 of 3 votes'
    boots node1
    all_are_back

    while read -r line; do step node2 "$line"; done < <(grep '^    nft .\?add' "$here/../../$guide")
    status_says node2 'NO QUORUM'
    status_says node1 'is quorate in cluster "trial": it has 2 of 3 votes'
    step server 'corosync-qnetd-tool explain trial'
    says 'The partition of node1 wins'
    documented node2 'nft delete table inet drill' $guide
    all_are_back
    echo "        $((SECONDS - begin)) s"
    lan_down
}

guide_daily_questions() {
    local name since
    say "The node that wins a tie"
    fresh_machines || return
    first_steps
    on node1 "sed -i 's/^\s*net {/&\n            tie_breaker: 2/' $conf"
    copy_conf node2
    step node1 'corosync-cfgtool -R'
    for name in node1 node2; do documented $name 'systemctl restart corosync-qdevice' "$tasks"; done
    all_are_back
    documented node1 "$tool forecast" "$tasks"
    says 'If the nodes lose contact  node2 continues'
    splits No Yes

    say "node2 is off for the night, and node1 reboots"
    all_are_back
    since=$(date +%s)
    "$here/lib/sysboot.sh" down node2
    soon "node1 keeps its quorum" has_served_since "$since"
    reboots node1
    tries=120 soon "also after its reboot" is_quorate_alone
    boots node2
    all_are_back

    say "A UPS shuts the hosts down"
    since=$(date +%s)
    "$here/lib/sysboot.sh" down node2
    sleep 20
    check "the last node keeps its quorum" has_served_since "$since"
    for name in node1 server; do "$here/lib/sysboot.sh" down $name; done
    for name in node1 server; do boots $name; done
    tries=120 soon "one node and the arbiter give a quorum" is_quorate_alone
    for name in node1 server; do "$here/lib/sysboot.sh" down $name; done
    for name in node2 node1; do boots $name; done
    tries=120 soon "so do both nodes" are_together
    lan_down
}

guide_debian_13() {
    local name token
    say "The upgrade to Debian 13"
    installed_machines "$trial_root" || return
    all_join
    for name in node2 server; do
        all_are_back
        "$dist/sources" trixie | on $name 'cat >/etc/apt/sources.list'
        check "$name: apt full-upgrade" online $name 'apt-get update && DEBIAN_FRONTEND=noninteractive apt-get -y full-upgrade &&
            apt-get -y autoremove && grep "^13" /etc/debian_version'
        [ $name != server ] || revokes_node2
        reboots $name
        documented $name "dpkg-query -W 'corosync-q*'" docs/guide/patching.md
        says "$(printf '\t4.')"
    done
    all_are_back
    splits Yes No
    lan_down
}

# The running arbiter can no longer open its database, because apt has replaced NSS.
revokes_node2() {
    step server 'corosync-qnetd-tool certs revoke trial --node node2 --yes'
    soon "node2 has lost the vote" votes 1
    makes_token --add
    step node2 "$tool join $token"
}

machines_have && run_trials
