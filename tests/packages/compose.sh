#!/bin/bash
# Trials of the container's guide with real Docker and podman, on the last commit.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/lib/container_engine.sh"

compose_docker() { docker_root && engine=docker server_root=$roots/docker-root compose_trial prebuilt; }
compose_podman() { podman_root && engine=podman server_root=$roots/podman-root compose_trial prebuilt; }
# Only this trial compiles the programs. The others put the shipped ones into the image.
compose_compiled() { docker_root && CASES=fresh_container engine=docker server_root=$roots/docker-root compose_trial base; }

compose_trial() { # IMAGE
    local commands=0 token node_root=$roots/compose-root case name base=$1
    say "Compose with $engine"
    made_root "$node_root" bookworm corosync,libnss3-tools,openssh-server,openssh-client && c_packages || return
    check "a stand-in for Debian's image is made" "${base}_image"
    SHARED_PVE=$(shared_pve) cluster_conf=proxmox_conf lan_up || return
    start_pmxcfs
    machines='node1 node2' ssh_access
    check "$engine starts" starts_engine
    git -C "$here/../.." archive HEAD | on server 'mkdir -p /root/give && tar -x -C /root/give'
    check "and has that image" imports "$work/$base-image" docker.io/library/debian:12 -c 'ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin'
    on server "$engine image inspect docker.io/library/debian:12" >/dev/null || { lan_down; return 1; }
    for case in ${CASES:-fresh_container with_pvecm replaced_image links_in_database other_owners odd_starts old_kernel released_volume released_clone}; do
        "$case"
    done
    lan_down
    rm -r "$work/pve"
}

# Debian with the packages that the Containerfile names, and the crates in a cache. It does not
# optimise, to save time.
base_image() {
    local root=$work/base-image
    offline_debian "$root" "$(packages_of_build | xargs)" || return
    rm -f "$root/root/.cargo/config.toml"
    CARGO_HOME=$root/root/.cargo cargo fetch -q --locked --target host-tuple --manifest-path "$here/../../Cargo.toml" &&
        printf '[net]\noffline = true\n[build]\nrustflags = ["-Copt-level=0", "-Ccodegen-units=16"]\n' >"$root/root/.cargo/config.toml"
}

# Its storage cannot be on the overlay of the machine. Docker would also block the switch, which is
# a bridge of this machine.
starts_engine() {
    if [ "$engine" = podman ]; then
        # A build would raise these limits, which not every test machine permits.
        on server 'echo "default_ulimits = [\"nofile=4096:4096\", \"nproc=4096:4096\"]" >>/etc/containers/containers.conf'
        on server 'mkdir -p /var/lib/containers && mount -t tmpfs tmpfs /var/lib/containers && sed -i s/vfs/overlay/ /etc/containers/storage.conf'
    else
        on server 'systemctl stop docker.socket docker; mount -t tmpfs tmpfs /var/lib/docker && systemctl reset-failed && systemctl start docker &&
            iptables -I DOCKER-USER -i lan -o lan -j ACCEPT'
    fi
}
imports() { # FOLDER NAME OPTION...
    tar -C "$1" -c . | "$here/lib/sysboot.sh" in "${arbiter_host:-server}" "$engine" import "${@:3}" - "$2"
}
removes_container() { on server "$engine rm -f qnetd" >/dev/null 2>&1; }

fresh_container() {
    local begin=$SECONDS
    say "In a clone"
    deliver ours
    documented server 'docker compose up -d' $container_guide
    echo "        $((SECONDS - begin)) s"
    container_serves
    # The guide would wait without a limit.
    contained 'corosync-qnetd-tool -s' >/dev/null || exit 1
    follow $container_guide 'With Compose'
    soon "both nodes have the vote" container_votes
    check "the doctor finds nothing" has_clean_doctor
    backup_and_restore
    check "the service for the set-up is off" lacks setup on server "$engine ps -a"
    check "the image has no sshd" contained "sh -c 'test -e /usr/bin/start && ! command -v sshd && test ! -e /usr/sbin/sshd'"
    check "the daemon cannot gain rights" on server 'grep "NoNewPrivs:.*1" /proc/$(pidof corosync-qnetd)/status'
    refuses server "$engine exec -t qnetd corosync-qnetd-certutil --backup -" 'is a terminal'
    splits Yes No
    step node1 "$tool remove --yes"
    step node2 "$tool remove --yes"
}

backup_and_restore() {
    local fix
    typed server 'docker exec qnetd corosync-qnetd-certutil --backup - >qnetd.tar'
    typed server 'docker compose down -v'
    for fix in 'cp qnetd.tar restore/old.tar|has an unexpected name' 'chmod 700 restore|Cannot read the directory'; do
        on server "cd /root/give && mkdir -p restore && ${fix%|*}"
        refuses server "$engine run --rm -v /root/give/restore:/restore -e INITIALIZE=1 $image" "${fix#*|}"
    done
    on server 'cd /root/give && rm restore/old.tar && chmod 755 restore'
    typed server 'docker compose up -d'
    container_serves
    refuses server "$engine exec -i qnetd corosync-qnetd-tool restore - --yes </root/give/qnetd.tar" 'requires stopping the arbiter'
    fix=$(on server "sed -e 's/.*on the host, run //' -e s/CONTAINER/qnetd/g -e 's#IMAGE#$image#' -e s/FILE/qnetd.tar/ /run/refusal")
    step server "${fix/qnetd.tar/missing.tar}"
    check "after a wrong name of the file, the arbiter runs again" on server "$engine exec qnetd sh -c :"
    step server "$fix"
    container_serves
    tries=120 soon "with the restored identity, both nodes have the vote" container_votes
}

with_pvecm() {
    local name
    say "C nodes, and pvecm"
    for name in node1 node2; do
        on $name 'dpkg -P corosync-qdevice; rm -f /root/give/*.deb' >/dev/null 2>&1
        machine=$name check "$name gets the C package" install_debs "$(theirs qdevice)"
    done
    machine=node1 give "$here/guest/pvecm"
    on node1 'install -m 755 /root/give/pvecm /usr/local/bin/; cat /root/.ssh/id_*.pub' | on server 'cat >/root/give/id_rsa.pub'
    # Between the commands of the guide, only that key may log in.
    on node1 'mv /usr/local/bin/pvecm /usr/local/bin/real-pvecm; cat >/usr/local/bin/pvecm; chmod 755 /usr/local/bin/pvecm' <<'SCRIPT'
#!/bin/sh
for n in $(seq 50); do ssh 10.0.0.1 true && break; sleep 0.2; done
ssh -o PubkeyAuthentication=no -o BatchMode=yes 10.0.0.1 true 2>&1 | grep 'Permission denied (publickey)' && exec real-pvecm "$@"
SCRIPT
    typed server 'SSH_KEY=$(cat id_rsa.pub) docker compose --profile setup up -d setup'
    check "that has compiled nothing again" lacks Compiling cat "$work/output"
    follow $container_guide 'With pvecm'
    soon "both nodes have the vote" container_votes
    check "the doctor finds nothing" has_clean_doctor
    check "the arbiter can back up what pvecm has left" runs server "$engine exec qnetd corosync-qnetd-certutil --backup - | tar -t | grep cluster-trial.crt"
    check "the port of ssh is closed again" on node1 '! nc -z -w 1 10.0.0.1 2222'
    typed server 'docker compose down'
}

# The image of the C programs runs as root, as most public ones do.
replaced_image() {
    local before own='cd /srv/own && docker compose up -d'
    say "A C container gets our image"
    on server 'mkdir -p /srv/own/data && cd /srv/own && cat >compose.yaml' <<'FILE'
services:
  qnetd:
    image: localhost/c-qnetd
    container_name: qnetd
    ports: ["5403:5403"]
    volumes: ["./data:/etc/corosync"]
FILE
    on server 'mkdir -p /srv/c && cat >/srv/c/Dockerfile' <<'FILE'
FROM docker.io/library/debian:12
RUN apt-get update && apt-get install -y --no-install-recommends corosync-qnetd
CMD ["corosync-qnetd", "-f"]
FILE
    step server "$engine build -t localhost/c-qnetd /srv/c"
    step server "$engine run --rm -v /srv/own/data:/etc/corosync localhost/c-qnetd corosync-qnetd-certutil -i"
    typed server "$own"
    container_serves
    check "the nodes get certificates of its CA" enrols_with_c
    soon "both nodes have the vote" container_votes
    before=$(on server 'sha256sum /srv/own/data/qnetd/nssdb/*.db')
    on server 'cp -a /srv/own/data /srv/of-c'

    documented server 'docker compose build qnetd' $container_guide
    on server "sed -i 's#localhost/c-qnetd#$image#' /srv/own/compose.yaml"
    typed server "$own"
    container_serves
    check "it runs our program" on server "$engine exec qnetd corosync-qnetd -v | grep \"version '4\""
    tries=120 soon "both nodes regain the vote" container_votes
    check "the database is the same" on server "echo '$before' | sha256sum --check"
    check "the doctor finds nothing" has_clean_doctor
    check "it makes a token" contained 'corosync-qnetd-tool token trial --add --host 10.0.0.1'
    typed server 'SSH_KEY=$(cat id_rsa.pub) docker compose --profile setup up -d setup'
    soon "the service for pvecm has the CA of this container" on server \
        "$engine exec qnetd-setup cat /etc/corosync/qnetd/nssdb/qnetd-cacert.crt | cmp - /srv/of-c/qnetd/nssdb/qnetd-cacert.crt"
    typed server 'docker rm -f qnetd-setup'
    splits Yes No
    on server "sed -i 's#$image#localhost/c-qnetd#' /srv/own/compose.yaml"
    typed server "$own"
    tries=120 soon "with the old image again, both nodes have the vote" container_votes
    typed server "${own/up -d/down}"

    for place in qnetd qnetd/nssdb; do
        on server 'rm -rf /srv/copy && cp -a /srv/of-c /srv/copy'
        step server "$engine run -d --name qnetd -p 5403:5403 -v /srv/copy/$place:/etc/corosync/$place --read-only --tmpfs /run -e INITIALIZE=1 $image"
        tries=120 soon "with a volume on /etc/corosync/$place, both nodes have the vote" container_votes
        removes_container
    done
    on server 'rm -rf /srv/copy && cp -a /srv/of-c /srv/copy && chown 5403 /srv/copy/qnetd'
    refuses server "$engine run --rm -v /srv/copy/qnetd:/data -e INITIALIZE=1 $image" 'There are certificates in /data/nssdb'
    check "and creates no CA" on server '! ls /srv/copy/qnetd/qnetd/nssdb'
    follows_owner_fix '--cap-drop all -v /srv/copy:/etc/corosync'
}
enrols_with_c() {
    local name server=/etc/corosync/qnetd/nssdb node=/etc/corosync/qdevice/net/nssdb
    contained "cat $server/qnetd-cacert.crt" >"$work/pve/ca.crt" || return
    for name in node1 node2; do
        on $name "systemctl stop corosync-qdevice; rm -r $node; corosync-qdevice-net-certutil -i -c /etc/pve/ca.crt" || return
    done
    on node1 "corosync-qdevice-net-certutil -r -n trial >&2 && cat $node/*.crq" | on server 'cat >/srv/own/data/request' &&
        contained 'corosync-qnetd-certutil -s -c /etc/corosync/request -n trial' &&
        contained "cat $server/cluster-trial.crt" >"$work/pve/trial.crt" &&
        on node1 "corosync-qdevice-net-certutil -M -c /etc/pve/trial.crt && cp $node/*.p12 /etc/pve && systemctl start corosync-qdevice" &&
        on node2 'corosync-qdevice-net-certutil -m -c /etc/pve/*.p12 && systemctl start corosync-qdevice'
}

links_in_database() {
    local take="$engine run --rm -v /srv/copy:/etc/corosync --entrypoint take-database $image"
    say "Links in the database of another image"
    on server 'rm -rf /srv/copy && cp -a /srv/of-c /srv/copy && cd /srv/copy && mkdir other && touch other/soft other/hard &&
        ln -s ../../other ../../other/soft qnetd/nssdb && ln other/hard qnetd/nssdb'
    refuses server "$take /etc/corosync/other" 'takes no arguments'
    step server "$take"
    check "the keys have a new owner" on server 'stat -c %u /srv/copy/qnetd/nssdb/key4.db | grep -x 5403'
    step server "rm -r /srv/copy/qnetd/nssdb && ln -s ../other /srv/copy/qnetd/nssdb && $take"
    step server "rm -r /srv/copy/qnetd && ln -s other /srv/copy/qnetd && $take"
    check "the targets of all links have kept theirs" on server 'find /srv/copy/other -user root | wc -l | grep -x 3'
}

# follows_owner_fix OPTIONS: the start fails with one message, whose command helps.
follows_owner_fix() {
    refuses server "timeout 60 $engine run --name qnetd $1 $image" 'must be writable and belong to that user'
    check "the message has three lines, and proposes no new CA" on server 'test "$(wc -l </run/refusal)" = 3 && ! grep INITIALIZE /run/refusal'
    step server "$(on server 'tail -n 1 /run/refusal')"
    step server "$engine start qnetd"
    container_serves
    removes_container
}
other_owners() {
    say "Volumes of other users"
    on server 'mkdir /srv/nas /srv/empty'
    follows_owner_fix '-v /srv/empty:/etc/corosync/qnetd/nssdb -e INITIALIZE=1'
    follows_owner_fix '-v /srv/nas:/data -e INITIALIZE=1'
    follows_owner_fix '-v /srv/nas:/data --user 1026'
}

odd_starts() {
    local fix
    say "Arguments, and the doctor's advice"
    on server 'chown -R 5403 /srv/nas && chown 0 /srv/nas/state && chmod 755 /srv/nas/state'
    step server "$engine run -d --name qnetd --cap-drop all -v /srv/nas:/data $image -ds on -c off"
    container_serves
    check "-s overrides the default" on server "$engine exec qnetd corosync-qnetd-tool -s | grep 'TLS:.*Supported'"
    runs server "$engine exec qnetd corosync-qnetd-tool doctor" >/dev/null
    says "set the option -c on in the container's arguments"
    check "the doctor names nothing that the image lacks" lacks 'systemctl|/etc/default|as root' cat "$work/output"
    fix=$(sed -n -e 's/CONTAINER/qnetd/' -e "s#IMAGE#$image#" -e "s/^ *Fix: run \($engine run .*'\).*/\1/p" "$work/output")
    step server "${fix:-false}"
    removes_container
    step server "$engine run -d --name qnetd --cap-drop all -v /srv/nas:/data $image -d"
    container_serves
    check "other arguments keep -s req" on server "$engine exec qnetd corosync-qnetd-tool -s | grep 'TLS:.*Required'"
    check "the start does not warn" lacks Warning on server "$engine logs qnetd 2>&1"
    check "and the doctor finds nothing" has_clean_doctor
    step server "$engine stop qnetd"
    runs server "$engine run --rm -v /srv/nas:/data --entrypoint corosync-qnetd-tool $image doctor" >/dev/null
    says "Fix: run $engine start CONTAINER"
    refuses server "$engine run --rm -t -v /srv/nas:/data --entrypoint corosync-qnetd-certutil $image --move -" 'is a terminal'
    step server "$engine start qnetd"
    container_serves
    removes_container
}

# The container lacks the system calls that Linux has got since 3.10. It keeps getrandom, because
# OpenSSL does without that only if uname shows an old kernel.
old_kernel() {
    local name calls='renameat2 memfd_create execveat membarrier copy_file_range preadv2 pwritev2 statx rseq pidfd_open
        pidfd_send_signal clone3 close_range openat2 faccessat2 epoll_pwait2 fchmodat2 sched_getattr'
    say "The system calls of Linux 3.10"
    xargs jq -n '{defaultAction: "SCMP_ACT_ALLOW", syscalls: [{action: "SCMP_ACT_ERRNO", errnoRet: 38, names: $ARGS.positional}]}' \
        --args <<<"$calls" | on server 'cat >/srv/old.json'
    # They would fail at the new CA, which the doctor reports.
    for name in node1 node2; do on $name 'systemctl stop corosync-qdevice'; done
    step server "$engine run -d --name qnetd -p 5403:5403 --security-opt seccomp=/srv/old.json -e INITIALIZE=1 $image"
    container_serves
    check "backup FILE works" contained 'corosync-qnetd-tool backup /data/qnetd.tar'
    check "the doctor finds nothing" has_clean_doctor
    our_nodes_join
    removes_container
}
our_nodes_join() {
    local name
    for name in node1 node2; do
        on $name 'systemctl stop corosync-qdevice; rm -rf /etc/corosync/qdevice/net/nssdb /var/lib/corosync/qdevice*'
        machine=$name install_debs "$(ours qdevice)" >/dev/null 2>&1
    done
    step server "$engine exec qnetd corosync-qnetd-tool token trial --host 10.0.0.1"
    token=$(token_in_output)
    for name in node1 node2; do step $name "$tool join $token"; done
    soon "both nodes have the vote" container_votes
}

released_volume() {
    local options='-d --name qnetd -p 5403:5403 -v old:/data --read-only --tmpfs /run/corosync-qnetd:mode=0777 --cap-drop all'
    say "A volume of the latest release"
    check "that release is packed" pack_release
    [ "$engine" = docker ] || options+=' --read-only-tmpfs=false'
    rm -rf "$work/image"
    check "its image is made" "$released/dist/container/image" "$released/quick/tree/target/debian" "$work/image"
    check "and imported" imports "$work/image" localhost/released -c 'ENTRYPOINT ["/usr/bin/start"]' -c 'USER 5403:5403' -c 'ENV PATH=/usr/bin'
    step server "$engine run $options -e INITIALIZE=1 localhost/released -s req"
    container_serves
    our_nodes_join
    step server "$engine stop qnetd && $engine rm qnetd && $engine run $options $image"
    tries=120 soon "with the new image, both nodes have the vote" container_votes
    check "it knows both nodes" on server "$engine exec qnetd corosync-qnetd-tool certs list | grep -c Node: | grep -x 2"
    check "the doctor finds nothing" has_clean_doctor
    removes_container
}

released_clone() {
    local latest update
    on server 'cp -a /root/give /root/new'
    latest=$("$here/../programs/released/latest.sh")
    mapfile -t update < <(git -C "$here" show "$latest:$container_guide" |
        sed -n -e 's/git pull [^&]*&& //' -e '/^## Update$/,/^#/s/^    //p')
    update_clone "$latest" "${update[@]}"
}
update_clone() { # RELEASE COMMAND...
    local command
    say "The Compose file of $1, and its commands for an update"
    typed server "docker rm -f qnetd-setup; docker compose down -v; docker rmi -f $image"
    git -C "$here/../.." archive "$1" | on server 'rm -r /root/give && mkdir /root/give && tar -x -C /root/give'
    typed server 'docker compose up -d'
    container_serves
    our_nodes_join
    on server 'cp -a /root/new/. /root/give'
    for command in "${@:2}"; do typed server "$command"; done
    tries=120 soon "both nodes have the vote" container_votes
    check "the container has the new image" on server \
        "test \"\$($engine container inspect -f '{{.Image}}' qnetd)\" = \"\$($engine image inspect -f '{{.Id}}' $image)\" &&
        cmp /root/new/dist/container/start /proc/\$(pidof corosync-qnetd)/root/usr/bin/start"
    typed server 'docker compose down'
}

run_trials
