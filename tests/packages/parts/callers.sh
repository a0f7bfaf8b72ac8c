# Trials of quick.sh and cluster_tools.sh: pcs, crmsh and pvecm must print the same with our
# packages as with the C packages.
# shellcheck disable=SC2034,SC2154 # The other files of the trials set and read these variables.

# Boots machines that can log in to each other, and installs the packages of one make. No server has
# a CA yet.
caller_machines() { # MAKE
    local name
    cluster_conf=none lan_up || return
    deliver "$1"
    for name in $machines; do
        check "$name: installs" on "$name" 'DEBIAN_FRONTEND=noninteractive dpkg -i /root/give/*.deb'
        # Debian's C packages give the server's folder to root, and lack the node's. pcs and crmsh
        # fail with that.
        case $name in
        server*) on "$name" 'systemctl disable -q --now corosync-qnetd; cd /etc/corosync/qnetd && rm -r nssdb && chown coroqnetd: .' ;;
        *) on "$name" 'mkdir -p /etc/corosync/qdevice/net' ;;
        esac
    done
    ssh_access
    on node1 'echo "LogLevel ERROR" >>/root/.ssh/config'
    transcript=$work/transcript-$1
    : >"$transcript"
}

# records MACHINE COMMAND: adds a command with its output and its status to the transcript, without
# the chatter of NSS.
records() {
    echo "$1# $2" >>"$transcript"
    on "$1" "exec 2>&1; $2; echo \"[\$?]\"" </dev/null | grep -v -e '^$' -e '\[y/N\]?' -e '^password file contains no data' \
        -e '^Generating key\.' -e '^Notice: Trust flag u' | tee -a "$transcript" >"$work/output"
}
records_validity() { # NODE...
    local name
    for name; do records "$name" "certutil -V -u C -n 'Cluster Cert' -d /etc/corosync/qdevice/net/nssdb"; done
}
has_recorded() { check "it says $1 times: $2" test "$(grep -cF -- "$2" "$transcript")" = "$1"; }

# Runs the steps with the C packages, and then with ours.
same_transcripts() { # STEPS
    local make
    c_packages || return
    for make in theirs ours; do
        caller_machines $make || return
        "$1"
        lan_down
    done
    check "the output is that of the C packages" diff "$work"/transcript-{theirs,ours}
}

callers_root() {
    server_root=$roots/callers-root node_root=$roots/callers-root
    made_root "$node_root" bookworm corosync,libnss3-tools,openssh-server,openssh-client,crmsh >/dev/null
}

callers_pvecm() {
    local server_root node_root transcript
    say "pvecm sets the device up twice"
    callers_root && SHARED_PVE=$(shared_pve) same_transcripts pvecm_steps || return
    has_recorded 4 'certificate is valid'
    has_recorded 1 'already exists'
}
# The second set-up finds the files of the first on the server.
pvecm_steps() {
    local name
    machine=node1 give "$here/guest/pvecm"
    for _ in 1 2; do
        records node1 '/root/give/pvecm certificates server'
        records_validity node1 node2
        for name in node1 node2; do on $name 'rm -r /etc/corosync/qdevice'; done
    done
}

# The import must fail. Otherwise pvecm would finish the set-up, and the nodes could never connect.
callers_pvecm_other_server() {
    local machines="server node1 node2 node3 server2" server_root node_root transcript name fix
    local database=/etc/corosync/qdevice/net/nssdb
    say "pvecm, on nodes that have the certificates of another server"
    callers_root && SHARED_PVE=$(shared_pve) caller_machines ours || return
    machine=node1 give "$here/guest/pvecm"
    records node1 '/root/give/pvecm certificates server'
    records_validity node1 node2
    for name in node1 node2; do
        records node1 '/root/give/pvecm certificates server2'
        check "the set-up fails on $name" diff <(tail -n 4 "$work/output") <(printf '%s\n' \
            "corosync-qdevice-net-certutil: the database in $database and this certificate belong to different arbiters, so the database has to be replaced" \
            'Run: corosync-qdevice-net-certutil -i --replace -c qnetd-cacert.crt (copy this file from the arbiter host, and enrol this node again afterwards)' \
            '[1]' '[1]')
        fix=$(sed -n 's/^Run: \([^(]*\).*/\1/p' "$work/output")
        on server2 'cat /etc/corosync/qnetd/nssdb/qnetd-cacert.crt' | on $name 'cat >/root/give/qnetd-cacert.crt'
        step $name "$fix"
        says "The old database was moved to $database.old1"
    done
    step node1 './pvecm certificates server2'
    records_validity node1 node2
    has_recorded 4 'certificate is valid'
    lan_down
}

callers_crmsh() {
    local machines="server node1 node2 node3" server_root node_root transcript word
    say "crmsh enrols the nodes, adds one, and removes the certificates"
    callers_root && same_transcripts crmsh_steps || return
    for word in enrolled joined removed; do
        check "it says: $word" grep -x $word "$transcript"
    done
    has_recorded 3 'certificate is valid'
}
# Calls the functions behind "crm cluster init qdevice", "join" and "remove --qdevice". The commands
# hide the output of the programs.
crmsh_steps() {
    local name
    on node1 'tar -C /root -c .ssh' | on node3 'tar -C /root -x'
    for name in node1 node3; do
        machine=$name give "$here"/guest/crmsh/*.py
        corosync_conf | sed -e 's/trial/hacluster/' -e 's/host: .*/host: server/' | on $name "cat >$conf"
    done
    records node1 'python3 /root/give/crmsh_init.py'
    records_validity node1 node2
    # crmsh shares these files with the joining node through csync2.
    on node1 'tar -C /etc/corosync -c qdevice/net' | on node3 'tar -C /etc/corosync -x'
    records node3 'python3 /root/give/crmsh_join.py'
    records_validity node3
    records node1 'python3 /root/give/crmsh_remove.py'
    for name in $machines; do
        records "$name" 'find /etc/corosync/q* -type f ! -name "replaced-*" | sort'
    done
}

callers_pcs() {
    local machines="server node1" transcript text
    say "pcs sets up, changes and destroys the device"
    machines_have pcs pacemaker-cli-utils pacemaker && same_transcripts pcs_steps || return
    for text in "Quorum device 'net' initialized" $'State:\t\t\tConnected' 'Cluster "trial":' 'certificate is valid' \
        'configuration files removed'; do
        check "it says: $text" grep -F "$text" "$transcript"
    done
}
pcs_steps() {
    local name
    pcs_cluster node1
    step node1 'pcs host auth server -u hacluster'
    on server "echo 'COROSYNC_QNETD_OPTIONS=\"-s req\"' >/etc/default/corosync-qnetd"
    records_pcs server 'qdevice setup model net --enable --start'
    records_pcs server 'qdevice setup model net'
    records_pcs server 'qdevice status net'
    records_pcs node1 'quorum device add model net host=server algorithm=ffsplit'
    soon "the node has the vote" on node1 'corosync-quorumtool -s | grep " A,V,"'
    records_pcs node1 'quorum device status'
    records_pcs node1 'quorum status'
    records_pcs server 'qdevice status net'
    records_pcs server 'qdevice status net trial'
    records_validity node1
    records_pcs node1 'quorum device update model algorithm=lms'
    soon "the node uses lms" on server 'corosync-qnetd-tool -l | grep LMS'
    records_pcs server 'qdevice stop net'
    records_pcs node1 'quorum device remove'
    records_pcs server 'qdevice destroy net'
    for name in $machines; do
        records "$name" 'find /etc/corosync/q* ! -name "*hooks.d" | sort'
    done
    sed -i -e '/^Date:/d' -e 's/\(Client address:.*:\)[0-9]*$/\1PORT/' "$transcript"
}
# Also records what pcs has done to the units.
records_pcs() { # MACHINE WORDS
    records "$1" "/usr/sbin/pcs $2"
    # A stop leaves the C daemon's unit failed if its heuristics worker happens to end first.
    [ "$make" = ours ] || on "$1" 'systemctl reset-failed corosync-qdevice' 2>/dev/null
    records "$1" 'systemctl show -p ActiveState,UnitFileState corosync-qnetd corosync-qdevice'
}
