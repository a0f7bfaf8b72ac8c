#!/bin/bash
# Trials with the cluster tools of today's Debian sid.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/parts/sbd.sh"

# crmsh waits without end for a cluster that does not run.
crm='timeout 400 crm cluster'

# Boots the machines, and lets crmsh make a cluster of node1 and node2 with diskless SBD.
crmsh_sbd_cluster() {
    local name
    MKROOT_APTOPT='Acquire::Check-Valid-Until "false"' made_root "$node_root" sid \
        corosync,libnss3-tools,pacemaker,sbd,crmsh,cpio,sudo,openssh-server,openssh-client \
        'systemctl disable --quiet corosync pacemaker sbd ssh' || return
    cluster_conf=none lan_up || return
    deliver ours
    for name in $machines; do
        check "$name: installs" on "$name" "rm $conf; DEBIAN_FRONTEND=noninteractive dpkg -i /root/give/*.deb"
    done
    ssh_access
    for name in ${machines#server }; do
        confine_sbd "$name" 2>/dev/null || return
        on node1 'tar -C /root -c .ssh' | on "$name" 'tar -C /root -x --skip-old-files'
        # crmsh expects the shell, the user hacluster and the template of sbd as SUSE has them.
        on "$name" 'ln -sf bash /usr/bin/sh; install -d -o hacluster -m 700 /var/lib/pacemaker/.ssh
            usermod --expiredate "" hacluster'
        on "$name" 'install -D -m 644 /etc/default/sbd /usr/share/fillup-templates/sysconfig.sbd'
        # crmsh accepts only a device that wdctl and sbd take for a watchdog.
        on "$name" 'ln -s /bin/true /usr/local/sbin/wdctl; echo "Defaults !secure_path" >/etc/sudoers.d/trial'
        on "$name" 'install /dev/stdin /usr/local/sbin/sbd' <<'SCRIPT'
#!/bin/sh
[ "$*" = query-watchdog ] || exec /usr/sbin/sbd "$@"
printf '\n[1] /dev/null\nIdentity: Trial\nDriver: none\n'
SCRIPT
    done
    step node1 "$crm init -n trial -i lan -S -w /dev/null -y"
    [ "$failed" = 0 ] || return
    step node2 "$crm join -c node1 -i lan -y"
    tries=240 soon "Pacemaker runs on both nodes" both_online
}

sbd_gets_node_with_crmsh() {
    local machines="server node1 node2 node3" server_root=$roots/sid-tools-root node_root=$roots/sid-tools-root token disk=''
    say "crmsh adds a node to a cluster with SBD"
    crmsh_sbd_cluster || return
    makes_token
    follow "$tools" 'The delay with crmsh'
    # The guide says how its commands differ for crmsh and for Pacemaker 3.0.2.
    sed -e 's/pcs property set stonith/crm configure property fencing/' -e "s/pcs cluster/$crm/" \
        -e 's/ --request-timeout=180//' "$here/../../$tools" >"$work/guide.md"
    leads_to_vote "$(realpath --relative-to="$here/../.." "$work/guide.md")" 'SBD without a disk'
    tries=240 soon "Pacemaker runs on both nodes" both_online
    step node1 'crm configure primitive service ocf:pacemaker:Dummy && crm configure location home service 100: node2'
    tries=120 soon "the service runs on node2" service_runs_on node2
    rejoins_after_reboot
    on node2 'systemctl start ssh'
    node=node3 follow "$tasks" 'Add a node with crmsh'
    check "crmsh has set its own delay" on node3 'grep -x "SBD_DELAY_START=\"\?[0-9][0-9]\"\?" /etc/default/sbd'
    check "the doctor proposes the delay of the guide" on node3 "$tool doctor | grep -F 'ExecStartPre=/bin/sleep 120'"
    nodes=node3 follow "$tools" 'The delay with crmsh'
    has_three_nodes
}

run_trials
