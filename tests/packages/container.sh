#!/bin/bash
# The life of a container from its first start to its removal, with the commands of its guide and
# the files of the last commit.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/lib/container_engine.sh"

container_docker_12() {
    made_root "$roots/docker-12-root" bookworm docker.io,docker-compose,iptables,git &&
        engine=docker compose_command=docker-compose container_life "$roots/docker-12-root"
}
container_docker_13() { docker_root && engine=docker container_life "$roots/docker-root"; }
container_podman() { podman_root && engine=podman container_life "$roots/podman-root"; }

# The arbiter moves from server2 to server3. The machine "server" has only the switch and a mirror
# for updates.
container_life() { # ROOT_WITH_ENGINE
    local node_root=$small_root server_root=$small_root arbiter_host=server2 address=10.0.0.5 commands=0 token stage
    say "The life of a container, with ${1##*/}"
    check "a stand-in for Debian's image is made" prebuilt_image
    lan_up || return
    deliver ours
    rm -rf "$work/updates" && mkdir "$work/updates" && touch "$work/updates/Packages"
    # It ends with the machine, because it is among its processes.
    nsenter -t "$(cat "$SB_DIR/server/init.pid")" -n -p setsid -f python3 -m http.server -d "$work/updates" 80 >/dev/null 2>&1
    server_root=$1
    # The storage of an engine must survive a reboot, and cannot be on the overlay of the machine.
    echo 'for it in docker containers; do mkdir -p ../$it var/lib/$it; mount --bind ../$it var/lib/$it; done' >>"$work/names"
    check "the first machine has a clone" engine_machine server2 5
    for stage in life_start life_process life_setup life_backup life_reboot life_update life_move life_further_arbiter life_removal; do
        "$stage" || return
    done
    lan_down
}

# Boots a machine, and gives it Debian's image and a clone that only root can read.
engine_machine() { # MACHINE NUMBER
    plugs_in "$@" && boots "$1" || return
    if [ "$engine" = podman ]; then
        # A build would raise these limits, which not every test machine permits.
        on "$1" 'echo "default_ulimits = [\"nofile=4096:4096\", \"nproc=4096:4096\"]" >>/etc/containers/containers.conf &&
            rm -rf /var/lib/containers/* && sed -i s/vfs/overlay/ /etc/containers/storage.conf && systemctl enable podman-restart' || return
    fi
    echo 'deb [trusted=yes] http://10.0.0.1 ./' | install -D -m 644 /dev/stdin "$work/mirror/etc/apt/sources.list.d/updates.list"
    tar -c -C "$work/prebuilt-image" . -C "$work/mirror" ./etc/apt/sources.list.d/updates.list |
        on "$1" "$engine import -c 'ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin' - docker.io/library/debian:12" || return
    git -C "$here/../.." archive HEAD | on "$1" 'set -e; mkdir /root/project; cd /root/project; tar -x
        git config --global user.name trial; git config --global user.email trial@example.org
        git init -q; git add -f .; git commit -q -m first; umask 077; git clone -q . /root/give'
}
# As after a real reboot, the machine has no bridges and no firewall rules of its last run.
boots_again() { # MACHINE NUMBER
    "$here/lib/sysboot.sh" down "$1" && ip -n "$lan-server" link delete "$1" && ip netns delete "$lan-$1" && plugs_in "$@" && boots "$1"
}
daemon_on() { on "$1" "cd /proc/\$(pidof corosync-qnetd) && $2"; }
regain_votes() { tries=120 soon "both nodes have the vote" container_votes; }

life_start() {
    say "Start and join"
    typed server2 'umask 077 && docker compose up -d'
    container_serves
    # The guide would wait without a limit.
    contained 'corosync-qnetd-tool -s' >/dev/null || return
    follow "$container_guide" 'With Compose'
    regain_votes
    check "the doctor finds nothing" has_clean_doctor
}

life_process() {
    say "The process and its files"
    check "the daemon has no capabilities" daemon_on server2 'grep -x "CapEff:.0*" status'
    check "no command in the container can gain rights" contained \
        "sh -c 'while read -r key value; do [ \$key\$value != NoNewPrivs:1 ] || exit 0; done </proc/self/status; exit 1'"
    check "only take-database is setuid" daemon_on server2 'test "$(find root/ -xdev -type f -perm /6000)" = root/usr/bin/take-database'
    check "the image is read-only" daemon_on server2 'touch root/usr/x 2>&1 | grep Read-only'
    check "it has no library of corosync, D-Bus or systemd" daemon_on server2 \
        'find root/usr -name "lib*" >/run/libraries && grep libc.so /run/libraries && ! grep -E "cmap|quorum|dbus|systemd" /run/libraries'
    check "a command leaves a process behind" contained "sh -c '(while [ -e /proc/\$\$ ]; do :; done) & echo \$! >/data/orphan'"
    tries=10 soon "which process 1 reaps" contained "sh -c 'read -r id </data/orphan && [ ! -e /proc/\$id ]'"
    refuses server2 "$engine exec qnetd corosync-qnetd-certutil --move /data/moved.tar" 'main process of this container'
    check "SIGTERM ends the daemon in order" on server2 "$engine stop qnetd && $engine wait qnetd | grep -x 0 && $engine start qnetd"
    check "and also the first start" on server2 "$engine run -d --name early -e INITIALIZE=1 $image && $engine stop -t 60 early &&
        $engine wait early | grep -vx 137 && $engine rm -v early"
    refuses server2 "$engine run --rm $image" 'start once with INITIALIZE=1'
}

has_sshd() { on node1 "nc -w 1 $address 2222 </dev/null | grep SSH"; }
life_setup() {
    local start='SSH_KEY=$(cat id_rsa.pub) docker compose --profile setup up -d --build setup'
    say "The login for pvecm"
    on server2 'echo ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB >/root/give/id_rsa.pub'
    typed server2 "SETUP_TIME_LIMIT=15s $start"
    soon "it answers" has_sshd
    soon "and ends after its time limit" fails has_sshd
    typed server2 'docker rm -f qnetd-setup'
    documented server2 "$start" "$container_guide"
    soon "it answers" has_sshd
    typed server2 'docker compose down'
    soon "and ends with the arbiter" fails has_sshd
    typed server2 'docker compose up -d'
    regain_votes
}

life_backup() {
    local command
    say "Backup"
    follow "$container_guide" 'Back up and restore'
    check "only root can read it" runs server2 'stat -c %a qnetd.tar | grep -x 600'
    command=$(sed -n "/--backup/s/docker/$engine/p" "$here/../../$container_guide")
    step server2 "$engine stop qnetd"
    check "the backup of a stopped container fails" fails runs server2 "$command"
    check "and keeps the previous file" runs server2 'tar -tf qnetd.tar | grep key4.db'
    step server2 "$engine start qnetd"
    check "the next backup keeps it too" runs server2 "${command%%#*} && tar -tf qnetd.tar.~1~ | grep key4.db"
}

life_reboot() {
    say "Reboot, after the clone has been renamed"
    on server2 'mv /root/give /root/renamed'
    check "the machine reboots" boots_again server2 5
    regain_votes
    on server2 'rm -rf /root/give && ln -s renamed /root/give'
}

# Puts a newer C library on the mirror. Debian's image already has that package, so only an upgrade
# installs it.
publishes_libc() ( # NUMBER
    cd "$work/updates" && rm -rf ./* && dpkg-deb -R "$work"/prebuilt-image/srv/debs/libc6_*.deb libc || exit
    sed -i "s/^Version: .*/&+$1/" libc/DEBIAN/control
    echo "update $1 of the trial" | tee -a libc/lib/*/libc.so.6
    dpkg-deb -Z none -b libc . && dpkg-scanpackages . >Packages
)
life_update() {
    say "Update of a library"
    check "Debian has a new C library" publishes_libc 1
    follow "$container_guide" Update
    regain_votes
    check "the container has that library" daemon_on server2 'grep "update 1 of the trial" root/usr/lib/*/libc.so.6'
    say "Update of the program"
    runs server2 "sed -i '1s/\$/ Edited./' compose.yaml"
    on server2 'cd /root/project && echo "// changed by the trial" >>qnetd/src/main.rs && echo >>compose.yaml && git commit -q -a -m second'
    follow "$container_guide" Update
    regain_votes
    check "the changed program runs" daemon_on server2 'grep "changed by the trial" exe'
    typed server2 'docker exec qnetd corosync-qnetd-tool certs renew CLUSTER'
    step node1 "$(tail -n 1 "$work/output")"
    check "the machine reboots" boots_again server2 5
    regain_votes
}

life_move() {
    local node=server3 name
    say "Move to another machine"
    check "the second machine has a clone" engine_machine server3 6
    typed server3 'docker compose build qnetd'
    follow "$container_guide" 'Move to another machine'
    on server2 'cat /root/give/moved.tar' | on server3 'cat >/root/give/qnetd.tar'
    follow "$container_guide" Restore
    arbiter_host=server3 address=10.0.0.6
    container_serves
    for name in node1 node2; do typed $name 'corosync-qdevice-tool arbiters set ADDRESS'; done
    regain_votes
    typed server3 'docker exec qnetd corosync-qnetd-tool token CLUSTER --add'
    says 'is the address inside this container'
    typed server3 'docker exec qnetd corosync-qnetd-tool token CLUSTER --add --host fd00::6'
    says 'has no IPv6 address'
    check "the old machine reboots" boots_again server2 5
    check "and starts no container" on server2 "running=\$($engine ps -q) && test -z \"\$running\""
    typed server2 'install -D -o 5403 -m 400 qnetd.tar restore/qnetd.tar && docker compose up -d'
    soon "its arbiter also refuses a start by hand, with a forgotten backup" on server2 "$engine logs qnetd 2>&1 | grep 'has moved'"
    check "and does not answer" on node1 '! nc -z -w 1 10.0.0.5 5403'
    arbiter_host=server2 follow "$container_guide" Remove
}

life_further_arbiter() {
    local node=server2 arbiter_host=server2
    say "A further arbiter, from the backup"
    runs server2 'install -D -m 400 qnetd.tar restore/qnetd.tar'
    refuses server2 "$engine run --rm -v /root/give/restore:/restore $image" 'chown 5403'
    follow "$container_guide" 'A second and third arbiter'
    container_serves
    check "with the CA of the first" daemon_on server2 \
        'tar -xOf /root/give/qnetd.tar qnetd-cacert.crt | cmp - root/data/qnetd/nssdb/qnetd-cacert.crt'
    check "its log warns about later revocations" on server2 "$engine logs qnetd 2>&1 | grep 'are undone'"
}

life_removal() {
    say "Removal"
    follow "$tasks" 'Remove the device'
    follow "$container_guide" Remove
    check "no container and no key is left" lacks . on server3 "$engine ps -a -q &&
        find /var/lib -ignore_readdir_race -path '*/qnetd/nssdb*/key4.db'"
    soon "the cluster is quorate without a device" is_without_device
}

small_root && run_trials
