# Trials of both SBD guides, with the real sbd, fence_sbd and Pacemaker.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # The machines expand these words, and the trials share variables.

guide_sbd() { follows_sbd_guide 'SBD without a disk' 90; }
guide_sbd_disk() { follows_sbd_guide 'SBD with a disk' 90; }
# Fedora's systemd ends a start after 45 s.
guide_sbd_45() { follows_sbd_guide 'SBD without a disk' 45; }
guide_sbd_disk_45() { follows_sbd_guide 'SBD with a disk' 45; }

follows_sbd_guide() { # HEADING DEFAULT_START_LIMIT
    local name token disk='' holder
    say "$1, with a default start limit of $2 s"
    machines_have pcs pacemaker-cli-utils pacemaker sbd fence-agents || return
    fresh_machines || return
    for name in node1 node2; do
        confine_sbd $name 2>/dev/null || return
        check "$name has that limit" on $name "echo DefaultTimeoutStartSec=$2s >>/etc/systemd/system.conf &&
            systemctl daemon-reexec && busctl get-property org.freedesktop.systemd1 \
                /org/freedesktop/systemd1/unit/sbd_2eservice org.freedesktop.systemd1.Service TimeoutStartUSec | grep -x 't ${2}000000'"
    done
    [ "$1" = 'SBD without a disk' ] || shares_disk || return
    sbd_cluster
    step server 'apt-get install -y -q corosync-qnetd'
    for name in node1 node2; do step $name 'apt-get install -y -q corosync-qdevice'; done
    makes_token
    follow "$tools" SBD
    leads_to_vote "$tools" "$1"
    tries=240 soon "Pacemaker runs on both nodes" both_online
    tries=120 soon "the service runs on node2" service_runs_on node2
    for name in node1 node2; do check "the doctor of $name has no warning" doctor_lacks $name "$tool" true; done
    rejoins_after_reboot
    warns_about_start
    lan_down
    [ -z "$disk" ] || exec {holder}<&-
}

# pcs copies the delay to the new node, but no drop-in.
sbd_gets_node_with_pcs() {
    local machines="server node1 node2 node3" name token disk=''
    say "pcs adds a node to a cluster with SBD"
    machines_have pcs pacemaker-cli-utils pacemaker sbd fence-agents || return
    fresh_machines || return
    for name in node1 node2 node3; do
        confine_sbd $name 2>/dev/null || return
        step $name 'apt-get install -y -q corosync-qdevice'
    done
    step server 'apt-get install -y -q corosync-qnetd'
    sbd_cluster
    makes_token
    follow "$tools" SBD
    leads_to_vote "$tools" 'SBD without a disk'
    tries=240 soon "Pacemaker runs on both nodes" both_online
    step node3 'pcs cluster destroy'
    for name in node1 node2; do documented $name 'corosync-qdevice-tool remove' "$tasks"; done
    step node1 'pcs host auth node3 -u hacluster'
    step node1 'pcs property set no-quorum-policy=suicide'
    step node1 'pcs cluster node add node3 watchdog=/dev/null --no-watchdog-validation'
    check "the guide has the next command" grep -F 'pcs cluster start NODE --request-timeout=180' "$here/../../$tasks"
    step node1 'pcs cluster start node3 --request-timeout=180'
    documented server 'corosync-qnetd-tool token --add CLUSTER' "$tasks"
    token=$(token_in_output)
    for name in node1 node2 node3; do step $name "$tool join $token --algorithm lms"; done
    check "node3 has the delay" on node3 'grep -x SBD_DELAY_START=120 /etc/default/sbd'
    has_three_nodes
}

has_three_nodes() {
    local name
    tries=240 soon "Pacemaker runs on all nodes" on node3 'crm_mon -1 | grep "Online:.*node1 node2 node3"'
    tries=120 soon "all nodes have the vote" votes 3
    for name in node1 node2 node3; do
        check "the doctor of $name accepts the delay" doctor_lacks $name "$tool" '.code == "timeouts"'
    done
    lan_down
}

# The machines share the kernel of the host, so sbd gets /dev/null as its watchdog, and neither it
# nor Pacemaker may reboot. With -ZZ, sbd only logs that it would reset its node.
confine_sbd() { # NODE
    on "$1" 'cd /lib/systemd/system && mkdir -p sbd.service.d pacemaker.service.d &&
        printf "%s\n" [Service] "CapabilityBoundingSet=~CAP_SYS_BOOT CAP_SYS_ADMIN CAP_SYS_NICE CAP_SYS_RAWIO" |
            tee sbd.service.d/trial.conf >pacemaker.service.d/trial.conf &&
        printf "%s\n" ExecStart= "ExecStart=env SBD_MOVE_TO_ROOT_CGROUP=no /usr/sbin/sbd -ZZ -R \$SBD_OPTS -p /run/sbd.pid watch" \
            >>sbd.service.d/trial.conf && systemctl daemon-reload && ! ls /dev/watchdog*'
}

# Gives both nodes the loop device $disk, also after a reboot. The kernel frees it once the
# descriptor $holder is closed, even if the trial is killed.
shares_disk() {
    local loop numbers name
    truncate -s 4M "$work/disk" && loop=$(losetup --find --show "$work/disk") || return
    exec {holder}<"$loop"
    losetup --detach "$loop" && rm "$work/disk" || return
    disk=/dev/shared numbers=$(stat -c '0x%t 0x%T' "$loop")
    echo "mknod .$disk b $numbers" >>"$work/names"
    for name in node1 node2; do on $name "mknod $disk b $numbers" || return; done
}

# Creates a cluster that fences with the default timeouts of sbd, and has a service on node2.
sbd_cluster() {
    pcs_cluster
    step node1 'pcs cluster enable --all && pcs cluster stop --all'
    [ -z "$disk" ] || step node1 "sbd -d $disk create"
    step node1 "pcs stonith sbd enable watchdog=/dev/null ${disk:+device=$disk} --no-watchdog-validation"
    step node1 'pcs cluster start --all --wait'
    if [ -n "$disk" ]; then
        step node1 "pcs stonith create disk fence_sbd devices=$disk"
    else
        step node1 'pcs property set stonith-watchdog-timeout=10'
    fi
    step node1 'pcs resource create service ocf:pacemaker:Dummy && pcs constraint location service prefers node2'
}
both_online() { on node1 'crm_mon -1 | grep "Online:.*node1 node2"'; }
service_runs_on() { on node1 "crm_resource --locate --resource service | grep -w $1"; }

# A node that returns before the other one has declared it fenced must not start Pacemaker yet.
rejoins_after_reboot() {
    local begin=$SECONDS name
    say "A node reboots after 30 s"
    loses_power node2 3
    sleep $((begin + 30 - SECONDS))
    boots node2 &
    tries=240 soon "node1 declares node2 fenced" on node1 'journalctl -t pacemaker-controld | grep "node2 was terminated"'
    echo "        $((SECONDS - begin)) s after the power failure"
    [ -z "$disk" ] || check "with fence_sbd" on node1 "journalctl -t pacemaker-fenced | grep 'targeting node2 using disk returned 0'"
    # The boot lasts longer than the minute for which `boots` waits.
    wait $!
    tries=240 soon "node2 then starts Pacemaker" on node2 'systemctl is-active pacemaker'
    echo "        $((SECONDS - begin)) s after the power failure"
    tries=120 soon "and rejoins" both_online
    tries=120 soon "the service returns to it" service_runs_on node2
    sleep 30
    check "its Pacemaker stays up" on node2 'systemctl is-active pacemaker && systemctl show -P NRestarts pacemaker | grep -x 0'
    check "and keeps the service" service_runs_on node2
    for name in node1 node2; do
        check "$name has neither learnt of its own fencing nor asked for a reset" \
            lacks 'allegedly just fenced|Would have fenced|instead of panicking' on $name 'journalctl --merge'
    done
}

warns_about_start() {
    local own=/etc/systemd/system/sbd.service.d/override.conf
    say "A delay that is too short, and one that is too long for systemd"
    step node1 'echo SBD_DELAY_START=yes >>/etc/default/sbd'
    only_warns 'delays its start by 70 s, but fencing can take'
    step node1 "mkdir -p ${own%/*} && printf '[Service]\nTimeoutStartSec=90\n' >$own && systemctl daemon-reload"
    only_warns 'TimeoutStartSec=150 in a drop-in for sbd.service'
    step node1 'echo SBD_DELAY_START=120 >>/etc/default/sbd'
    only_warns 'delays its start by 120 s, but systemd'
    step node1 "rm $own && systemctl daemon-reload"
    nodes=node1 follow "$tools" SBD
    check "the guide ends the warning" doctor_lacks node1 "$tool" true
}
only_warns() { # WORDS
    step node1 "$tool join"
    says "$1"
    says 'SBD_DELAY_START=120 in /etc/default/sbd'
    check "the doctor warns too" on node1 "$tool doctor --json | grep '\"result\":\"warning\"' | grep -F '$1'"
    step node1 "$tool wait --safe 60"
}
