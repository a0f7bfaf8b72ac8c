# Trials of the guides on three machines: each command below a heading runs as it is written, where the comment behind
# it says. deb.sh sources this file after guide.sh.

tools=docs/guide/cluster-tools.md
tasks=docs/guide/tasks.md
commands=0

# follow FILE HEADING: runs the commands of a section. Without a comment, a command runs where the one before ran.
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
        line=$(sed 's/  *# .*//' <<<"$line")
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

guide_pcs() {
    say "pcs"
    fresh_machines || return
    pcs_cluster
    leads_to_vote $tools pcs
    is_removed 'pcs quorum device remove'
    say "pcs, with a token"
    becomes_new
    on server 'systemctl stop pcsd'
    leads_to_vote $tools 'With a token'
    is_removed 'pcs quorum device remove'
    lan_down
}

# Debian's `crm cluster join` does not find the files of csync2, so they are written here.
guide_crmsh() {
    local name key
    say "crmsh"
    fresh_machines || return
    key=$(tr -dc a-z </dev/urandom | head -c 32)
    for name in node1 node2; do
        on $name "echo $key >/etc/csync2.key
            echo 'nossl * *; group trial { host node1 node2; key /etc/csync2.key; include /etc/corosync/corosync.conf; }' >/etc/csync2.cfg
            systemctl start csync2.socket pacemaker"
    done
    soon "pacemaker runs on both nodes" on node1 'crm_mon -1 | grep "Online:.*node1 node2"'
    leads_to_vote $tools crmsh
    is_removed 'crm cluster remove --qdevice -y'
    say "crmsh, with a token"
    becomes_new
    leads_to_vote $tools 'With a token'
    check "crmsh shows the device" on node1 'crm corosync status qdevice | grep "State:.*Connected"'
    follow $tasks 'Remove the device'
    soon "the cluster is quorate without a device" is_without_device
    lan_down
}

# Follows docs/guide/several-arbiters.md. The cluster has its device, with the first server.
two_more_arbiters() {
    local guide=docs/guide/several-arbiters.md name
    documented server 'corosync-qnetd-tool backup qnetd.tar' $guide
    for name in server2 server3; do
        step $name 'apt-get install -y -q corosync-qnetd'
        on server 'cat /root/give/qnetd.tar' | on $name 'cat >/root/give/qnetd.tar'
        documented $name 'corosync-qnetd-tool restore qnetd.tar' $guide
    done
    for name in node1 node2; do
        documented $name 'corosync-qdevice-tool arbiters set qnetd1 qnetd2 qnetd3' $guide
    done
    have_three_arbiters node1 node2
    shows node1 'corosync-qdevice-tool arbiters' $guide
}
have_three_arbiters() { # NODE...: all nodes of the cluster
    local name
    for name; do
        tries=120 soon "$name has the vote of three arbiters" on "$name" "corosync-qdevice-tool -s | grep 'for the vote:.*3 of 3' &&
            corosync-quorumtool -s | grep -A 12 '^Nodes:  *$#\$' | grep 'Flags:.*Quorate.*Qdevice'"
    done
}

three_arbiters_pcs() {
    local machines="server node1 node2 node3 server2 server3" list=/etc/corosync/corosync.conf
    say "pcs adds and removes a node of a cluster with three arbiters"
    fresh_machines || return
    pcs_cluster
    leads_to_vote $tools pcs
    step node1 'pcs quorum device update model algorithm=lms'
    two_more_arbiters
    step node3 'apt-get install -y -q corosync-qdevice && pcs cluster destroy'
    step node1 'pcs host auth qnetd1 node3 -u hacluster'
    check "pcs fails with the list in host" on node1 "cp $list /run/kept; sed -i 's/ host: qnetd1/&,qnetd2,qnetd3/' $list
        pcs cluster node add node3 2>&1 | grep 'qnetd1,qnetd2,qnetd3.* not known'; found=\$?; cp /run/kept $list; exit \$found"
    step node1 'pcs cluster node add node3 --start --wait'
    have_three_arbiters node1 node2 node3
    machine=node3 install_debs "$(theirs qdevice)" >/dev/null 2>&1
    check "a C node does not start, so it cannot vote with one arbiter" on node3 'systemctl stop corosync-qdevice
        timeout 20 corosync-qdevice -f 2>&1 | grep "force_ip_version must be"'
    # pcs asks the leaving node for the votes of the device.
    step node3 'dpkg -i corosync-qdevice_4*.deb && systemctl restart corosync-qdevice'
    have_three_arbiters node1 node2 node3
    step node1 'pcs cluster node remove node3'
    have_three_arbiters node1 node2
    is_removed 'pcs quorum device remove'
    lan_down
}

# Debian's `crm cluster join` fails with and without a device, unless it gets the files of csync2 in /etc/csync2, the old protocol of
# scp, and the hint that knet needs a node list.
three_arbiters_crmsh() {
    local machines="server node1 node2 node3 server2 server3" name
    say "crmsh adds and removes a node of a cluster with three arbiters"
    fresh_machines || return
    for name in node1 node2 node3; do
        on node1 'tar -C /root -c .ssh' | on $name 'tar -C /root -x --skip-old-files'
        on $name 'systemctl stop corosync; rm /etc/corosync/corosync.conf; mkdir /etc/csync2
            openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=trial \
                -keyout /etc/csync2_ssl_key.pem -out /etc/csync2_ssl_cert.pem 2>/dev/null
            sed -i "/^def is_unicast/a\\    return True" /usr/lib/python3/dist-packages/crmsh/corosync.py
            install -d -o hacluster -m 700 /var/lib/pacemaker/.ssh
            sed -i -e "/^CSYNC2_KEY/s#2.key#2/key#" -e "/^CSYNC2_CFG/s#/etc#/etc/csync2#" -e "s/scp root@/scp -O root@/" \
                /usr/lib/python3/dist-packages/crmsh/bootstrap.py
            mv /etc/csync2.cfg /etc/csync2/; ln -s csync2/csync2.cfg /etc/'
    done
    step node1 'crm cluster init -n trial -u -i lan -y'
    step node2 'crm cluster join -c node1 -i lan -y'
    leads_to_vote $tools crmsh
    # With "tls: on", crmsh looks for the CA in a folder with the name that the arbiter had at the set-up.
    for name in node1 node2; do step $name "sed -i 's/tls: on/tls: required/' $conf"; done
    two_more_arbiters
    step node3 'apt-get install -y -q corosync-qdevice && systemctl stop corosync'
    step server 'corosync-qnetd-tool token --add trial'
    step node3 "$(tail -n 1 "$work/output")"
    step node3 'crm cluster join -c node1 -i lan -y'
    have_three_arbiters node1 node2 node3
    step node1 'crm corosync status qnetd'
    step node1 'crm cluster remove node3 -y'
    have_three_arbiters node1 node2
    is_removed 'crm cluster remove --qdevice -y'
    lan_down
}

# The stand-in for pvecm runs Proxmox's commands.
guide_proxmox() {
    local name
    say "Proxmox VE"
    SHARED_PVE=$(shared_pve) cluster_conf=proxmox_conf fresh_machines || return
    start_pmxcfs
    machine=node1 give "$here/pvecm"
    on node1 'install -m 755 /root/give/pvecm /usr/local/bin/'
    leads_to_vote $tools 'Proxmox VE'
    is_removed 'pvecm qdevice remove'
    say "Proxmox VE, with pvecm"
    becomes_new
    leads_to_vote $tools 'Proxmox VE, with pvecm'
    follow $tasks 'Remove the device'
    soon "the cluster is quorate without a device" is_without_device
    lan_down
    rm -r "$work/pve"
}

# Ansible runs on a node here.
guide_ansible() {
    say "Ansible"
    fresh_machines || return
    machine=node1 give "$here/../../examples/ansible/qdevice.yml"
    on node1 'printf "[cluster]\nnode1\nnode2\n" >/root/give/INVENTORY
        printf "[privilege_escalation]\nbecome_method=su\n" >/root/give/ansible.cfg'
    leads_to_vote $tools Ansible
    follow $tools Ansible
    check "the second run changes nothing" test "$(grep -c 'changed=0 .*failed=0' "$work/output")" = 2
    say "Remove the device"
    follow $tasks 'Remove the device'
    soon "the cluster is quorate without a device" is_without_device
    lan_down
}

# Ansible writes corosync.conf from a template, whose section quorum comes from the guide.
guide_template() {
    local guide=docs/guide/templates.md name token
    say "A template writes corosync.conf"
    fresh_machines || return
    on node1 'printf "[cluster]\nnode1\nnode2\n" >/root/give/INVENTORY; cat >/root/give/template.yml' <<'PLAY'
- hosts: cluster
  gather_facts: false
  tasks:
    - ansible.builtin.template: {src: corosync.conf.j2, dest: /etc/corosync/corosync.conf}
PLAY
    for name in node1 node2; do documented $name 'apt install ./corosync-qdevice.deb' $guide; done
    documented server 'apt install ./corosync-qnetd.deb' $guide
    documented server 'corosync-qnetd-tool token CLUSTER' $guide
    token=$(token_in_output)
    documented node1 'corosync-qdevice-tool join TOKEN --dry-run' $guide
    says 'remove quorum.two_node'
    { two_nodes | sed '/^quorum {/,/^}/d'; sed -n '/^   quorum {/,/^   }/s/^   //p' "$here/../../$guide"; } |
        on node1 'cat >/root/give/corosync.conf.j2'
    step node1 'ansible-playbook -i INVENTORY template.yml'
    documented node1 'corosync-cfgtool -R' $guide
    documented node1 'corosync-qdevice-tool join TOKEN' $guide
    documented node2 'corosync-qdevice-tool join TOKEN' $guide
    soon "both nodes have the vote" votes 2
    step node1 'ansible-playbook -i INVENTORY template.yml'
    check "join has left both files as they were" test "$(grep -c 'changed=0 .*failed=0' "$work/output")" = 2
    for name in node1 node2; do documented $name 'corosync-qdevice-tool doctor' $guide; done
    splits Yes No
    lan_down
}

# The server is the monitoring machine, too. Its packages are installed, but do not run yet.
guide_prometheus() {
    local name
    say "Prometheus"
    fresh_machines || return
    first_steps
    for name in $machines; do on "$name" 'systemctl start prometheus-node-exporter'; done
    on server 'systemctl start prometheus'
    machine=server give "$here"/alerts.yml "$here"/../../examples/monitoring/*.yml
    follow examples/monitoring/README.md Prometheus
    check "promtool test rules" runs server 'promtool test rules alerts.yml'
    check "promtool accepts the server's metrics" on server 'corosync-qnetd-tool --prometheus | grep . | promtool check metrics'
    check "and a node's" on node1 'corosync-qdevice-tool --prometheus | grep . | promtool check metrics'
    soon "Prometheus sees both nodes connected" has_result 'count(corosync_qdevice_connected==1)' 2
    soon "and the server with one cluster" has_result corosync_qnetd_clusters 1
    check "the server's own metrics unit serves them" on server 'cd /usr/share/doc/corosync-qnetd/examples/monitoring &&
        cp corosync-qnetd-metrics.service /etc/systemd/system && systemctl enable --now corosync-qnetd-metrics &&
        sleep 2 && wget -q -O - http://127.0.0.1:9643/metrics | grep "^corosync_qnetd_clusters 1"'
    sleep 90
    check "no alert fires" has_result 'count(ALERTS{alertstate="firing"})or+vector(0)' 0
    on server 'systemctl stop corosync-qnetd'
    tries=600 soon "without the server, CorosyncQnetdDown fires" has_result 'ALERTS{alertname="CorosyncQnetdDown",alertstate="firing"}' 1
    tries=600 soon "and CorosyncQdeviceNotConnected for both nodes" \
        has_result 'count(ALERTS{alertname="CorosyncQdeviceNotConnected",alertstate="firing"})' 2
    lan_down
}
has_result() { # QUERY VALUE
    on server "wget -q -O - 'http://localhost:9090/api/v1/query?query=$1' | jq -e '.data.result[0].value[1] == \"$2\"'"
}

# A third node comes, the second gets a new machine, the server gets a new address, and the third node goes.
guide_tasks() {
    local machines="server node1 node2 node3" nodes="node1 node2" node=node3 address=10.0.0.9 name
    say "Tasks of the first year"
    fresh_machines || return
    first_steps
    step node3 'apt-get install -y -q ./corosync-qdevice_*.deb'
    on node1 'sed -i "s/^nodelist {/&\n    node {\n        ring0_addr: 10.0.0.4\n        name: node3\n        nodeid: 3\n    }/" \
        /etc/corosync/corosync.conf'
    copy_conf node2 node3
    follow $tasks 'Add a node'
    nodes="node1 node2 node3"
    soon "three nodes have the vote" votes 3

    node=node2
    on node2 'apt-get purge -y -q corosync-qdevice; rm -rf /etc/corosync/qdevice' >/dev/null
    step node2 'apt-get install -y -q ./corosync-qdevice_*.deb'
    follow $tasks 'Replace a node'
    soon "the new machine has the vote" votes 3
    check "the old certificate is revoked" on server 'test "$(corosync-qnetd-certutil --list | grep -c "State:.*revoked")" = 1'

    on server "ip address add $address/24 dev lan"
    follow $tasks 'Change the address of the arbiter'
    soon "all nodes use the new address" votes 3
    for name in $nodes; do
        soon "$name uses it" on "$name" "corosync-qdevice-tool -s | grep 'QNetd host:.*$address:'"
    done

    follow $tasks 'Renew certificates'
    name=$(grep '^corosync-qdevice-tool join' "$work/output")
    for node in $nodes; do step "$node" "$name"; done
    check "each node has two valid certificates" on server \
        'test "$(corosync-qnetd-certutil --list | grep -A 8 "Node:" | grep -c "State:.*valid")" = 6'

    on server 'echo "COROSYNC_QNETD_OPTIONS=\"-s req\"" >/etc/default/corosync-qnetd'
    follow $tasks 'Require TLS'
    soon "all nodes have the vote with TLS required" votes 3
    check "the server requires TLS" on server 'corosync-qnetd-tool -s | grep "TLS:.*Required"'

    node=node3
    documented node3 'systemctl mask --now corosync-qdevice corosync' $tasks
    on node1 'sed -i "/^nodelist {/,/^    }/{/^nodelist/!d}" /etc/corosync/corosync.conf'
    copy_conf node2
    step node1 'corosync-cfgtool -R'
    documented server 'corosync-qnetd-tool certs revoke CLUSTER --node NODE' $tasks
    soon "two nodes are left" votes 2
    soon "which find no problem" on node1 'corosync-qdevice-tool doctor'
    # The unit of pmxcfs wants corosync.
    check "another unit cannot start the removed node" on node3 'systemd-run --wait -p Wants=corosync.service -p After=corosync.service true &&
        ! pidof corosync'
    check "its doctor does not bring it back" on node3 'corosync-qdevice-tool doctor | grep "corosync is masked"'
    check "nor does join" on node3 'corosync-qdevice-tool join --yes 2>&1 | grep "corosync is masked"'
    check "unless it is unmasked" on node3 'systemctl unmask corosync corosync-qdevice &&
        corosync-qdevice-tool doctor | grep "systemctl start corosync$"'
    lan_down
}
copy_conf() { # NODE...
    local name
    for name; do on node1 'cat /etc/corosync/corosync.conf' | on "$name" 'cat >/etc/corosync/corosync.conf'; done
}

# Upgrades a cluster from the C version as the README describes, revokes its shared certificate, and rolls back.
guide_upgrade() {
    local name token
    say "The upgrade in the README"
    quick_start theirs || return
    for name in $machines; do
        check "$name has a repository with the C package" on "$name" 'mkdir /srv/c && cd /srv/c && mv /root/give/*.deb . &&
            apt-ftparchive packages . >Packages && echo "deb [trusted=yes] file:/srv/c ./" >/etc/apt/sources.list'
    done
    deliver ours
    for name in node1 node2; do
        documented $name 'apt install ./corosync-qdevice.deb'
        soon "$name is connected" on $name 'corosync-qdevice-tool -s | grep "State:.*Connected"'
    done
    documented server 'apt install ./corosync-qnetd.deb'
    tries=120 soon "both nodes have the vote" votes 2
    revokes_shared_certificate

    say "Roll back"
    publishes_metrics
    follow docs/guide/upgrade.md 'Roll back'
    tries=120 soon "both nodes have the vote" votes 2
    check "the arbiter runs the C version" on server 'corosync-qnetd -v | grep "version .3\."'
    left_no_metrics
    lan_down
}
revokes_shared_certificate() {
    local fingerprint
    say "Revoke a shared certificate"
    refuses server 'corosync-qnetd-tool certs revoke trial --node node2 --yes' 'share'
    fingerprint=$(on server 'corosync-qnetd-tool certs list' | sed -n '/Role: *cluster/,/^$/s/ *Fingerprint: *//p')
    follow $tasks 'Revoke a shared certificate'
    check "one certificate is revoked" on server 'test "$(corosync-qnetd-tool certs list | grep -c "State:.*revoked")" = 1'
    # The restart makes both nodes present their certificates again.
    step server 'systemctl restart corosync-qnetd'
    tries=120 soon "both nodes have the vote" votes 2
    step server 'corosync-qnetd-tool certs revoke trial --node node2 --dry-run'
}

guide_uninstall() {
    local name
    fresh_machines || return
    first_steps
    say "Debug logging"
    for name in server node1; do
        step $name "sed -i '/^COROSYNC_/s/=\"/&-d /' /etc/default/$(daemon_of $name) && systemctl restart $(daemon_of $name)"
        soon "$name logs debug messages" on $name "journalctl -q -t $(daemon_of $name) PRIORITY=7 | grep ."
    done
    tries=120 soon "both nodes have the vote" votes 2

    say "Uninstall"
    publishes_metrics
    follow $tasks 'Remove the device'
    follow docs/guide/install.md Uninstall
    soon "the cluster is quorate without a device" is_without_device
    for name in $machines; do
        check "$name has no daemon, keys or options left" on "$name" '! pidof corosync-qnetd corosync-qdevice &&
            ! ls -d /etc/corosync/qnetd /etc/corosync/qdevice /etc/default/corosync-q* | grep .'
    done
    left_no_metrics
    lan_down
}
daemon_of() { if [ "$1" = server ]; then echo corosync-qnetd; else echo corosync-qdevice; fi; }
publishes_metrics() {
    local name directory=/var/lib/prometheus/node-exporter
    for name in $machines; do
        step "$name" "mkdir -p $directory && systemctl enable --now $(daemon_of "$name")-textfile.timer"
        soon "$name publishes its metrics" on "$name" "grep '^corosync_q.*_up 1' $directory/corosync-q*.prom"
    done
}
left_no_metrics() {
    local name
    for name in $machines; do
        check "$name has no stale metrics" on "$name" '! ls /var/lib/prometheus/node-exporter/corosync-q*.prom'
    done
}

guide_lost_arbiter() {
    local lost=docs/guide/lost-arbiter.md begin token
    say "The arbiter is lost"
    fresh_machines || return
    first_steps
    say "Without a backup"
    becomes_new
    leads_to_vote $lost 'Without a backup'
    say "From a backup, while a node is down"
    documented server 'corosync-qnetd-tool backup qnetd.tar' $tasks
    on node2 'systemctl stop corosync-qdevice corosync'
    soon "node1 is quorate alone" is_quorate_alone
    becomes_new
    follow $lost 'From a backup'
    soon "node1 is quorate alone" is_quorate_alone
    say "Without a backup, while a node is down"
    becomes_new
    step server 'apt-get install -y -q corosync-qnetd'
    makes_token
    refuses node1 "corosync-qdevice-tool join $token" 'again with --take-over'
    soon "node1 is connected, without the vote" on node1 'corosync-qdevice-tool -s | grep "State:.*Connected" &&
        corosync-quorumtool -s | grep "^Quorate:.*No"'
    begin=$(date +%s)
    follow $lost 'If a node is down'
    soon "node1 is quorate alone" is_quorate_alone
    echo "        $(($(date +%s) - begin)) s"
    say "Without another machine"
    becomes_new
    soon "node1 has stopped" on node1 'corosync-quorumtool -s | grep "^Quorate:.*No"'
    nodes=node1 follow $lost 'If a node is down and there is no other machine'
    soon "node1 is quorate alone" is_quorate_alone
    lan_down
}

# node2 is off while node1 gets a new device. Then it returns, without or with its network.
guide_outdated_node() {
    local lost=docs/reference/recovery.md node=node2 network token
    for network in down up; do
        say "The device was removed while a node was off, which returns with its network $network"
        fresh_machines || return
        first_steps
        on node2 'systemctl stop corosync'
        two_nodes | sed /two_node/d | on node1 "cat >$conf"
        step node1 'corosync-cfgtool -R'
        soon "node1 has no device" on node1 '! pidof corosync-qdevice'
        becomes_new
        step server 'apt-get install -y -q corosync-qnetd'
        on server 'ip address del 10.0.0.1/24 dev lan; ip address add 10.0.0.9/24 dev lan; ip route replace default via 10.0.0.254'
        makes_token
        # join does not add a device while a node is down, but cluster tools and editors do.
        step node1 "rm -r /etc/corosync/qdevice/net/nssdb; corosync-qdevice-net-certutil --join $token"
        on node2 "sed s/10.0.0.1/10.0.0.9/ $conf" | on node1 "cat >$conf"
        step node1 'corosync-cfgtool -R'
        step node1 'systemctl restart corosync-qdevice'
        soon "node1 is quorate alone" is_quorate_alone

        ip -n "$lan-server" link set node2 $network
        on node2 'systemctl start corosync corosync-qdevice'
        [ $network = down ] || soon "node2 has met node1" are_together
        sleep 15
        documented node2 'systemctl stop corosync' $lost
        documented node2 'rm -f /var/lib/corosync/qdevice-servers.json' $lost
        [ $network = down ] || step node1 "$tool take-over --yes"
        soon "node1 is quorate alone" is_quorate_alone
        ip -n "$lan-server" link set node2 up
        soon "node2 has its network" on node2 'ping -c 1 -W 1 node1'
        documented node2 'scp OTHER:/etc/corosync/corosync.conf /etc/corosync/' $lost
        documented server 'corosync-qnetd-tool token --add CLUSTER' $lost
        token=$(token_in_output)
        documented node2 'corosync-qdevice-tool join TOKEN' $lost
        soon "both nodes have the vote" votes 2
        splits Yes No
        lan_down
    done
}
is_quorate_alone() { on node1 'corosync-quorumtool -s | grep -A 3 "^Nodes:  *1$" | grep "^Quorate:.*Yes"'; }
# has_served_since SECONDS: whether node1 is quorate and has always been. The journal must have the texts of today's corosync.
has_served_since() {
    is_quorate_alone && on node1 'journalctl -u corosync | grep "within the primary component"' &&
        ! on node1 "journalctl -u corosync --since @$1" | grep "non-primary component"
}
# The server's machine after a new installation.
becomes_new() {
    on server 'systemctl stop corosync-qnetd; apt-get purge -y -q corosync-qnetd
        rm -rf /etc/corosync/qnetd /var/lib/corosync-qnetd' >/dev/null
}

# Machines whose servers have podman, and the archive of an image as in a release.
container_machines() {
    local folder=$here/../../dist/container archive=corosync-qnetd-VERSION.oci.tar name
    podman_root || return
    server_root=$work/podman-root fresh_machines || return
    rm -rf "$work/x" "$work/image"
    dpkg-deb -x "$(ours qnetd)" "$work/x" && mv "$work/x/usr/bin" "$work/x/release"
    check "the file system is made" "$folder/image" "$work/x" "$work/image"
    tar -C "$work/image" -cf "$work/image.tar" .
    for name in $machines; do
        [[ $name = server* ]] || continue
        machine=$name give "$work/image.tar" "$folder"/{corosync-qnetd.container,compose.yaml,../../podman-compose.yaml}
        check "the archive is made" runs "$name" "podman import -c 'ENTRYPOINT [\"/usr/bin/start\"]' -c 'CMD [\"-s\", \"req\"]' \
            -c USER=5403:5403 -c ENV=PATH=/usr/bin image.tar corosync-qnetd &&
            podman save --format oci-archive -o $archive corosync-qnetd && podman rmi corosync-qnetd"
        on "$name" 'printf "#!/bin/sh\nexec podman exec qnetd corosync-qnetd-tool \"\$@\"\n" >/usr/local/bin/corosync-qnetd-tool
            chmod 755 /usr/local/bin/corosync-qnetd-tool'
    done
}

guide_container() {
    local run='podman run --rm -v qnetd:/data'
    say "Container"
    container_machines || return
    leads_to_vote dist/container/README.md 'Without Compose'
    follow dist/container/README.md 'Start at boot'
    soon "systemd runs it" on server 'systemctl is-active corosync-qnetd && podman ps | grep qnetd'
    soon "both nodes have the vote" votes 2
    container_made_anew
    on server 'systemctl stop corosync-qnetd'
    documented server "$run --log-driver none --entrypoint corosync-qnetd-certutil corosync-qnetd --move - >qnetd.tar" docs/reference/enrolment.md
    on server 'podman volume rm qnetd'
    documented server "${run/--rm/--rm -i} --entrypoint corosync-qnetd-certutil corosync-qnetd --restore - <qnetd.tar" docs/reference/enrolment.md
    on server 'systemctl start corosync-qnetd'
    soon "both nodes have the vote with a new volume" votes 2
    lan_down
}
# A new container has the certificates, but not the state. A node is down meanwhile.
container_made_anew() {
    local begin
    on node2 'systemctl stop corosync-qdevice corosync'
    soon "node1 is quorate alone" is_quorate_alone
    begin=$(date +%s)
    check "the container is made anew without its state" on server 'systemctl stop corosync-qnetd && ! podman ps -a | grep qnetd &&
        rm -r "$(podman volume inspect -f "{{.Mountpoint}}" qnetd)/state" && systemctl start corosync-qnetd'
    # Longer than every lease.
    sleep 20
    check "node1 has kept its quorum" has_served_since "$begin"
    on node2 'systemctl start corosync corosync-qdevice'
    soon "both nodes have the vote" votes 2
}

# Three arbiters from compose.yaml. The second and third start from a backup of the first.
guide_compose() {
    local machines="server node1 node2 node3 server2 server3" guide=dist/container/README.md engine=podman name node
    say "Compose"
    container_machines || return
    for name in server server2 server3; do
        documented $name 'podman load -i corosync-qnetd-VERSION.oci.tar' $guide
    done
    follow $guide 'With Compose'
    follow $guide 'Back up and restore'
    for node in server2 server3; do
        on server 'cat /root/give/qnetd.tar' | on $node 'cat >/root/give/qnetd.tar'
        follow $guide 'A second and third arbiter'
    done
    for name in node1 node2; do step $name 'corosync-qdevice-tool arbiters set qnetd1 qnetd2 qnetd3'; done
    have_three_arbiters node1 node2
    check "its health check passes" on server 'podman healthcheck run qnetd'
    step server 'podman-compose down && podman-compose up -d'
    check "an arbiter starts again as at boot, without the backup" runs server2 \
        'rm restore/qnetd.tar && podman stop qnetd && systemctl restart podman-restart'
    for name in server server2 server3; do
        soon "$name serves both nodes" on $name 'corosync-qnetd-tool -s | grep "Connected clients:.*2$"'
    done
    have_three_arbiters node1 node2
    lan_down
}
