#!/bin/bash
# Trials of the container's guide with the archive of an image, as a release has it.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"

# Machines whose servers have podman, and the archive of an image as in a release.
container_machines() {
    local folder=$here/../../dist/container archive=corosync-qnetd-VERSION.oci.tar name
    podman_root || return
    server_root=$roots/podman-root fresh_machines || return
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
    check "the container is made anew without its state" on server 'systemctl stop corosync-qnetd &&
        podman ps -a >/run/containers && ! grep qnetd /run/containers &&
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

# shellcheck disable=SC2119 # The nodes need no further packages.
machines_have && run_trials
