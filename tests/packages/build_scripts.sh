#!/bin/bash
# Trials of dist/build-rpm, of the search for Rust, and of Ansible, on the last commit.
#
# A stand-in for Rust copies the shipped programs. clone.sh and rpm.sh compile them.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/lib/signing.sh"

# Debian 12 with both package managers.
dnf_root() {
    local list=corosync,libnss3-tools,openssh-server,openssh-client,git,gpg,wget,binutils,xz-utils,dnf,rpm
    made_root "$roots/dnf-root" bookworm $list,ansible-core,firewalld,nftables,ufw 'systemctl disable --quiet firewalld ufw'
}

# Gives a machine the project in /root/project, and the stand-in for Rust in /opt/rust/bin.
gets_project() { # MACHINE
    git -C "$here" bundle create -q - HEAD | on "$1" 'mkdir -p /root/give /opt/rust/bin && cat >/root/project'
    tar -C "$packages" -c release | on "$1" 'tar -C /opt -x'
    on "$1" 'cd /opt/rust/bin && cat >cargo && chmod 755 cargo && cp cargo rustc' <<'SCRIPT'
#!/bin/sh -e
case $1 in
--version) echo "${0##*/} 1.100.0 (stand-in)" ;;
--print) dirname "${0%/*}" ;;
build) mkdir -p "$CARGO_TARGET_DIR" && cp -r /opt/release "$CARGO_TARGET_DIR" ;;
tree) mkdir -p "${CARGO_HOME:-$HOME/.cargo}/registry/src/all/some-1.0-beta" && echo 'some v1.0-beta|MIT' ;;
esac
SCRIPT
}

empty_rpm() { # NAME VERSION LINE...
    printf '%s\n' "Name: $1" "Version: $2" 'Release: 1' 'Summary: Stand-in' 'License: MIT' "${@:3}" %description %files >"$work/empty.spec"
    [ "$1" != rust ] || printf '%s\n' %post 'cp /opt/rust/bin/* /usr/bin' >>"$work/empty.spec"
    rpmbuild --quiet --define "_topdir $work/distribution" -bb "$work/empty.spec"
}
# Debian's dnf does not know what dpkg has installed. So it gets a repository of packages without
# files, with the names of RHEL.
gets_distribution() { # VERSION_OF_RUST
    local name base
    rm -rf "$work/distribution"
    base=$(/usr/lib/rpm/elfdeps --requires "$packages"/release/* | sort -u | xargs)
    empty_rpm base 1 "Provides: $base /bin/bash /bin/sh /usr/bin/certutil /usr/bin/systemd-sysusers /usr/bin/pkg-config systemd libsoftokn3.so()(64bit)" &&
        empty_rpm corosync 3.1.9 'Provides: libcmap.so.4()(64bit) libcpg.so.4()(64bit) libvotequorum.so.8()(64bit)' &&
        empty_rpm tools 1 'Provides: git gcc rpm-build systemd-rpm-macros' &&
        empty_rpm openssl-libs 1 && empty_rpm openssl-libs 2 &&
        empty_rpm openssl-devel 2 'Provides: pkgconfig(openssl)' 'Requires: openssl-libs = 2' &&
        empty_rpm corosync-qnetd 3.0.3 && empty_rpm corosync-qdevice 3.0.3 &&
        empty_rpm rust "$1" && empty_rpm cargo "$1" && createrepo_c -q "$work/distribution/RPMS" || return
    for name in $machines; do
        tar -C "$work/distribution" -c RPMS | on "$name" 'set -e; tar -C /srv -x; mkdir -p /root/give /etc/yum.repos.d /etc/dnf/vars
            echo 9 >/etc/dnf/vars/releasever; printf "[base]\nname=base\nbaseurl=file:///srv/RPMS\ngpgcheck=0\n" >/etc/yum.repos.d/base.repo
            dnf -q clean all; dnf -y install openssl-libs-1' || return
    done
}

clone_with_dnf() {
    local node_root=$roots/dnf-root server_root=$roots/dnf-root commands=0 lines line command name token
    say "From a clone to the vote, with dnf"
    dnf_root && lan_up || return
    ssh_access
    gets_project node1
    check "the distribution has an old Rust" gets_distribution 1.84.1
    refuses node1 '(git clone -q /root/project /tmp/clone && /tmp/clone/dist/build-rpm)' 'needs Rust 1.87 or newer. Fix: '
    check "and then a newer one" gets_distribution 1.88.0
    # The firewall must not filter the switch, which is a bridge of the server.
    on server 'sysctl -q -e net.bridge.bridge-nf-call-iptables=0'
    check "firewalld runs on the server" on server 'systemctl start firewalld && firewall-cmd --state'
    mapfile -t lines < <(sed -n '/^## Fedora and RHEL$/,/^#/s/^    //p' "$here/../../docs/guide/install.md")
    check "the guide has ${#lines[@]} commands, beside that for the firewall" test "${#lines[@]}" -ge 1 -a "${#lines[@]}" -le 8
    for line in "${lines[@]}"; do
        command=$(sed -e 's/  *# .*//' -e 's#URL#/root/project#' -e 's/^dnf/dnf -y/' <<<"$line")
        case $command in
        *git*) step node1 "umask 077; $command" ;;
        */build-rpm) step node1 "$command" && says 'will also upgrade these packages: openssl-libs' ;;
        scp\ *) for name in server node2; do step node1 "${command/HOST:/$name:give}"; done ;;
        *' token '*) typed server "$command" && token=$(token_in_output) ;;
        *qnetd*) step server "$command" ;;
        *' join '*)
            opens_firewall firewalld 10.0.0.0/24 on node1 "${command/TOKEN/$token}"
            for name in node1 node2; do typed $name "$command"; done
            ;;
        *) for name in node1 node2; do typed $name "$command"; done ;;
        esac
    done
    soon "the cluster has three votes" on node2 'corosync-quorumtool -s | grep "^Total votes: *3"'
    check "the clone has no new file" lacks . on node1 'cd /root/give/corosync-qdevice && git status --porcelain'
    check "the package names its crates" on server 'rpm -q --provides corosync-qnetd | grep -Fx "bundled(crate(some)) = 1.0~beta"'
    check "everybody can read its guides" lacks . on server 'cd /usr/share/doc/corosync-qnetd && find . ! -perm -4'
    rm -rf "$work/rpms" && mkdir "$work/rpms" && on node1 'cd /root/give && tar -c *.rpm' | tar -C "$work/rpms" -x
    tokens_over_ipv6
    for name in $machines; do on "$name" 'echo assumeyes=1 >>/etc/dnf/dnf.conf'; done
    # The first round ends with the C version, so the second begins with an upgrade.
    for _ in 1 2; do follow docs/guide/upgrade.md 'Fedora and RHEL'; done
    for name in $machines; do
        check "$name has downgraded our package" on "$name" 'dnf history info last | grep "Downgraded *corosync-q.*-4\."'
        check "$name has the C version again" on "$name" 'rpm -qa "corosync-q*" | grep -e -3.0.3-'
    done
    lan_down
}
tokens_over_ipv6() {
    local firewall
    on server 'systemctl stop firewalld; ip address add fd00::1/64 dev lan nodad'
    on node1 'ip address add fd00::2/64 dev lan nodad'
    for firewall in firewalld ufw; do
        check "$firewall starts" on server "$(starts $firewall)"
        soon "and blocks the port over IPv6" on node1 '! nc -z -w 1 fd00::1 5403'
        step server 'corosync-qnetd-tool token trial --add --host [fd00::1]'
        opens_firewall $firewall fd00::2 on node1 "corosync-qdevice-net-certutil --database /root/v6 --join $(token_in_output)"
        soon "which opens it" on node1 'nc -z -w 1 fd00::1 5403'
        on server "$(stops $firewall)"
    done
}

# Each of these packages conflicts with the Rust that dist/build-deb would install.
beside_other_rust() {
    local machines=server cluster_conf=none build='cd /root/give && clone/dist/build-deb' toolchain=/root/.rustup/toolchains/stable
    say "dist/build-deb beside the rustup of Debian 13"
    made_root "$roots/trixie-root" trixie git && server_root=$roots/trixie-root machine_with rustup || return
    says 'Fix: rustup toolchain install stable'
    on server "mkdir -p $toolchain && cp -r /opt/rust/bin $toolchain"
    check "it builds with a toolchain of rustup" online server "$build && ls corosync-qnetd.deb corosync-qdevice.deb /usr/bin/rustup"

    say "dist/build-deb beside the cargo of Debian 12"
    server_root=$small_root machine_with cargo || return
    # Only the security updates have a cargo-web that is new enough.
    says 'Fix: install it from https://rustup.rs'
    "$dist/sources" bookworm | on server 'cat >/etc/apt/sources.list'
    check "the machine gets the security updates" online server 'apt-get update && apt-get -y upgrade'
    online server "$build" >"$work/output" 2>&1
    says 'Fix: apt install cargo-web rustc-web'
    check "the proposed command works" online server "$(tail -n 1 "$work/output" | sed 's/.*Fix: //') -y --no-install-recommends"
    # dpkg now reports an old OpenSSL, and the build ends before it compiles.
    on server 'sed -i "/^Package: libssl3$/,/^$/s/^Version: .*/&~old/" /var/lib/dpkg/status; ln -s /bin/false /usr/local/bin/dpkg-buildpackage'
    online server "$build" >"$work/output" 2>&1
    says 'will also upgrade these packages: libssl3'
    says 'in /usr/bin, and pack'
    lan_down
}
machine_with() { # PACKAGE
    lan_up && gets_project server || return
    check "the machine has $1" online server "apt-get update && apt-get install -y --no-install-recommends git $1 &&
        git clone /root/project /root/give/clone"
    online server "$build" >"$work/output" 2>&1
    check "the last line asks for a newer Rust" sh -c 'tail -n 1 "$0" | tee /dev/stderr | grep "needs Rust 1.87"' "$work/output"
}

playbook='ansible-playbook -i INVENTORY -e cluster_name=trial -e qnetd=server -e qnetd_address=10.0.0.1 qdevice.yml'

# Ansible runs on node1, and node2 has the C package.
playbook_machines() {
    local node_root=$roots/dnf-root server_root=$roots/dnf-root name
    dnf_root && c_packages && lan_up || return
    ssh_access
    gets_playbook
    machine=node2 check "node2 has the C package" install_debs "$(theirs qdevice)"
}
gets_playbook() {
    machine=node1 give "$here/../../examples/ansible/qdevice.yml" "$(ours qnetd)" "$(ours qdevice)"
    runs node1 'for file in *.deb; do mv $file ${file%%_*}.deb; done; printf "[cluster]\nnode1\nnode2\n" >INVENTORY
        printf "[privilege_escalation]\nbecome_method=su\n" >ansible.cfg'
    for name in $machines; do on "$name" ': >/etc/apt/sources.list'; done
}

# The playbook installs the rpm packages that the clone has built.
clone_and_playbook_with_dnf() { clone_with_dnf && playbook_other_sources; }

playbook_other_sources() {
    local play="$playbook --tags install --limit node2" source
    say "The playbook with a repository, and with dnf"
    rm -rf "$site" && mkdir -p "$site/apt" && cp -r "$work/rpms" "$site/rpm" && cp "$(ours qdevice)" "$site/apt"
    check "a repository is signed" signs "$site"
    playbook_machines || return
    publishes server "$site"
    on node1 'echo "not the key" >/root/give/key.asc'
    refuses node1 "(cd /root/give && $play -e qdevice_repository=http://10.0.0.1)" 'is not signed'
    machine=node1 give "$site/key.asc" "$work"/rpms/*
    refuses node1 "(cd /root/give && $play -e qdevice_repository=http://10.0.0.1:1)" 'Failed to fetch'
    on node2 'echo "deb http://10.0.0.1/absent ./" >/etc/apt/sources.list'
    # As unattended-upgrades would, another program holds the lock of dpkg.
    on node2 'systemd-run -q python3 -c "import fcntl, time; lock = open(\"/var/lib/dpkg/lock-frontend\", \"w\"); fcntl.lockf(lock, fcntl.LOCK_EX); time.sleep(50)"'
    step node1 "$play -e qdevice_repository=http://10.0.0.1"
    check "apt has replaced the C package" on node2 'dpkg -s corosync-qdevice | grep "^Version: 4" && dpkg -P corosync-qdevice'
    machines=node2 check "dnf knows a distribution" gets_distribution 1.88.0
    # Ansible takes the package manager from the name of the distribution.
    on node2 'rm /etc/debian_version; printf "NAME=\"Fedora\"\nID=fedora\nVERSION_ID=38\n" >/etc/os-release; mkdir -p /etc/pki/rpm-gpg'
    for source in qdevice_packages=. qdevice_repository=http://10.0.0.1; do
        step node1 "$play -e $source"
        check "dnf has installed our package" on node2 'rpm -e corosync-qdevice'
    done
    lan_down
}

playbook_with_files() {
    local play="$playbook -e qdevice_packages=."
    say "The playbook with package files"
    playbook_machines || return
    refuses node1 "(cd /root/give && $playbook --limit node2)" 'This host has the C package'
    on node1 'cd /root/give && sed "1i alias ansible_host=server" INVENTORY >ALIAS'
    refuses node1 "(cd /root/give && ansible-playbook -i ALIAS -e cluster_name=trial -e qnetd=alias -e qdevice_packages=. qdevice.yml)" \
        'add -e qnetd_address=ADDRESS'
    changes 3 "$play --check"
    check "which installs nothing" on node1 '! command -v corosync-qdevice'
    changes 3 "$play --tags install"
    changes 2 "$play --check"
    changes 2 "$play"
    soon "both nodes have the vote" votes 2
    check "from the given address" on node2 'grep "host: 10.0.0.1" /etc/corosync/corosync.conf'
    changes 0 "$play --check"
    step node2 'systemctl stop corosync'
    changes 0 "$play"
    check "a node under maintenance stays stopped" fails on node2 'systemctl is-active corosync'
    step node2 'systemctl start corosync'
    step node1 "$playbook --limit cluster --tags install"
    says 'node1 -> server'
    on node1 'systemctl stop ssh; rm -rf /root/.ansible/cp'
    runs node1 "$play --check" >/dev/null
    check "an unreachable node does not stop the others" test "$(grep -c -e '^node1 .*unreachable=1' -e '^node2 .*unreachable=0 *failed=0' "$work/output")" = 2
    lan_down
}

playbook_failures() {
    say "The playbook when one host fails"
    dnf_root && up playbook "$roots/dnf-root" || return
    give "$here/../../examples/ansible/qdevice.yml" "$here/guest/playbook_faults.sh"
    check "a failure stops all hosts" sh_inside 'cd /root/give && ./playbook_faults.sh qdevice.yml'
    down
}

playbook_upgrade() {
    local node_root=$roots/dnf-root server_root=$roots/dnf-root play="$playbook -e qdevice_packages=." commands=0 begin name
    say "The playbook on a cluster with the C version"
    dnf_root && c_packages && quick_start theirs || return
    on node1 'rm /root/give/*.deb'
    gets_playbook
    node2_leaves
    begin=$(($(date +%s) + 1))
    refuses node1 "(cd /root/give && $play)" 'Only 1 of 2 nodes are up'
    check "no host was upgraded" has_versions 3 3 3
    check "node1 has kept its quorum" has_served_since $begin
    node2_returns
    refuses node1 "(cd /root/give && $play --limit node1,server)" 'may still run the C version: 2 of trial'
    check "only node1 was upgraded" has_versions 3 4 3
    node2_leaves
    refuses node1 "(cd /root/give && $play)" 'Node 2 of trial is not connected'
    node2_returns
    step node1 "$play --check"
    step node1 "$play"
    check "all hosts are upgraded" has_versions 4 4 4
    check "both nodes have the vote" votes 2

    check "node2 is up, but has lost its package and certificates" on node2 'dpkg -P corosync-qdevice'
    raises_version qnetd
    step node1 "$play"
    check "the arbiter is upgraded" has_raised_version server
    soon "and node2 has joined" votes 2

    on node2 'systemctl stop ssh'
    runs node1 "rm -rf /root/.ansible/cp; $play" >/dev/null
    says 'Wait until all nodes have the vote'
    node2_leaves
    raises_version qdevice
    refuses node1 "(cd /root/give && $play)" 'Only 1 of 2 nodes are up'
    node2_returns

    check "the arbiter is lost" on server 'dpkg -P corosync-qnetd'
    step node1 "$play"
    for name in $machines; do check "$name has the newer package" has_raised_version "$name"; done
    soon "both nodes have the vote of the new arbiter" votes 2
    lan_down
}
raises_version() { # PART
    step node1 "dpkg-deb -R corosync-$1.deb $1 && sed -i 's/^Version: .*/&+next/' $1/DEBIAN/control && dpkg-deb -Znone -b $1 corosync-$1.deb"
}
has_raised_version() { on "$1" 'dpkg-query -W "corosync-q*" | grep +next'; }
node2_leaves() {
    on node2 'systemctl stop ssh corosync'
    on node1 'rm -rf /root/.ansible/cp'
    soon "node1 is quorate alone" is_quorate_alone
}
node2_returns() {
    on node2 'systemctl start ssh corosync-qdevice'
    soon "node2 is back" votes 2
}
has_versions() { # SERVER NODE1 NODE2
    test "$(for name in $machines; do on "$name" 'dpkg-query -W -f "\${Version}\n" "corosync-q*"'; done | cut -c 1 | xargs)" = "$*"
}
changes() { # HOSTS COMMAND
    step node1 "$2"
    check "it reports changes on $1 hosts" test "$(grep -c 'changed=0 ' "$work/output")" = $((3 - $1))
}

# Ansible runs on a node here.
guide_ansible() {
    say "Ansible"
    machines_have ansible-core && fresh_machines || return
    machine=node1 give "$here/../../examples/ansible/qdevice.yml"
    on node1 'printf "[cluster]\nnode1\nnode2\n" >/root/give/INVENTORY
        printf "[privilege_escalation]\nbecome_method=su\n" >/root/give/ansible.cfg'
    leads_to_vote $tools Ansible
    follow $tools Ansible
    check "the second run changes nothing" test "$(grep -c 'changed=0 .*failed=0' "$work/output")" = 3
    say "Remove the device"
    follow $tasks 'Remove the device'
    soon "the cluster is quorate without a device" is_without_device
    lan_down
}

# Ansible writes corosync.conf from a template, whose section quorum comes from the guide.
guide_template() {
    local guide=docs/guide/templates.md name token
    say "A template writes corosync.conf"
    machines_have ansible-core && fresh_machines || return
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

small_root && run_trials
