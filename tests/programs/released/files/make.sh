#!/bin/sh
# Makes the files that the programs of a release store: make.sh PROGRAMS FOLDER
#
# PROGRAMS is the release's target/debug, FOLDER receives the files and must be new or empty. Needs root, for namespaces of its own.
set -eu
programs=$(realpath "$1")
mkdir -p "$2"
folder=$(realpath "$2")
if [ -n "$(ls -A "$folder")" ]; then
    echo "make.sh: $folder already contains files, which this script might overwrite. Fix: use a new directory" >&2
    exit 1
fi
# The rest writes to system directories, so it runs only as the first process of a private host. The
# daemons end with that process.
if [ "$$:${3-}" != 1:inside ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    mkdir -p "$work/etc/qnetd" "$work/etc/qdevice/net" "$work/lib/corosync" "$work/lib/corosync-qnetd" "$work/run/corosync-qnetd" "$work/node"
    env -i PATH="$PATH" "$(dirname "$0")/../../../bed/enter" '--net --pid --fork --kill-child --mount-proc' \
        "$work/etc" /etc/corosync "$work/lib" /var/lib "$work/run" /run -- "$0" "$programs" "$folder" inside "$work"
    exit
fi

ip link set lo up
work=$4
server=/etc/corosync/qnetd/nssdb
node=/etc/corosync/qdevice/net/nssdb
on_server() { "$programs/corosync-qnetd-certutil" "$@"; }
tool() { "$programs/corosync-qnetd-tool" "$@"; }
on_node() { "$programs/corosync-qdevice-net-certutil" "$@"; }

on_server -i
on_node -i -c $server/qnetd-cacert.crt
on_node -r -n demo
on_server -s -c $node/qdevice-net-node.crq -n demo
on_node -M -c $server/cluster-demo.crt
tool certs revoke --yes --fingerprint "$(printf '%064d' 1)"
printf '# Stolen from the rack, says Zoe\n%064d backup of 2019\n' 2 >> $server/revoked.txt
on_server --bundle -n pasted > "$work/bundle"
"$programs/corosync-qnetd" -f -S state_file="$work/first-state.json" &
arbiter=$!
until tool -s; do sleep 0.1; done
tool token new --host 127.0.0.1 --ttl 30d | sed -n 's/.*-tool join //p' > "$folder/token.txt"
kill "$arbiter"
wait "$arbiter"
on_server --backup "$folder/backup.tar"
tool certs list --json > "$folder/server.json"
on_node --list --json > "$folder/node.json"

# The mail server is down, so any mail stays in the health files.
for hooks in /etc/corosync/qnetd/hooks.d "$work/node/hooks.d"; do
    printf '#!/bin/sh\n# corosync-hook: mail\nexit 75\n' | install -D /dev/stdin "$hooks/mail"
done

# Node 2 is down, so node 1 needs the vote.
"$programs/corosync-qnetd" -f -s off &
arbiter=$!
while [ ! -e /run/corosync-qnetd/corosync-qnetd.sock ]; do sleep 0.1; done
mkfifo "$work/events"
"$programs/fake-node" --node 1 --nodes 1,2 --server 127.0.0.1:5403 --dir "$work/node" < "$work/events" > "$work/reports" &
device=$!
exec 3> "$work/events"
echo 'ring 1/4 sees 1' >&3
until grep -q 'cast for' "$work/reports"; do sleep 0.1; done
# Both daemons raise an alarm about node 2.
for file in "$work/node/servers.health" /var/lib/corosync-qnetd/state.health; do
    until grep -qs '"open":{' "$file"; do sleep 1; done
done
kill "$arbiter"
wait "$arbiter"
# The device restarts and leaves its vote. 73f043d has no such signal and just ends.
kill -USR1 "$device"
wait "$device" || true

cp -rL $server "$folder/server"
cp -rL $node "$folder/node"
cp /var/lib/corosync-qnetd/state.* "$folder"
for file in servers.json servers.health lock.vote; do
    [ ! -e "$work/node/$file" ] || cp "$work/node/$file" "$folder"
done

# Two nodes agree on three arbiters. Then node 1 is alone with a fourth, which takes over.
start_arbiter() {
    "$programs/corosync-qnetd" -f -l "127.0.0.$1" -S "lock_file=$work/lock$1,local_socket_file=$work/socket$1,state_file=$work/state$1.json" &
    started="$started $!"
    while [ ! -e "$work/socket$1" ]; do sleep 0.1; done
}
start_node() {
    mkdir -p "$work/node$1"
    mkfifo "$work/node$1/events"
    "$programs/fake-node" --node "$1" --nodes 1,2 --server 127.0.0.1:5403 --set "quorum.device.net.host=$2" --dir "$work/node$1" <> "$work/node$1/events" &
    started="$started $!"
    echo "$3" > "$work/node$1/events"
}
stop_all() {
    # shellcheck disable=SC2086 # This is a list.
    kill $started
    wait
    started=
    rm "$work"/node?/events
}
stored=$work/node1/servers.json
started=
for number in 1 2 3; do start_arbiter $number; done
for number in 1 2; do start_node $number '127.0.0.1, 127.0.0.2, 127.0.0.3' 'ring 1/4 sees 1 2'; done
until grep -qs '"127.0.0.3","id".*"heartbeats":{"' "$stored"; do sleep 0.1; done
sleep 2
cp "$stored" "$folder/agreement.json"
stop_all
start_arbiter 4
start_node 1 127.0.0.4 'ring 1/8 sees 1'
until tool -p "$work/socket4" take-over loopback --yes; do sleep 1; done
until grep -q '"former"' "$stored"; do sleep 0.1; done
cp "$stored" "$folder/agreement-taken-over.json"
stop_all

# Node 2 drops out until both daemons call the problem unstable.
rm -f "$work"/state1.* "$work"/node?/servers.*
start_arbiter 1
for number in 1 2; do start_node $number 127.0.0.1 'ring 1/4 sees 1 2'; done
sleep 30
for ring in 8 16 24 32 40; do
    for number in 1 2; do echo "ring $number/$ring sees $number" > "$work/node$number/events"; done
    sleep 15
    for number in 1 2; do echo "ring 1/$((ring + 4)) sees 1 2" > "$work/node$number/events"; done
    sleep 15
done
stop_all
cp "$work/node1/servers.health" "$folder/unstable-servers.health"
cp "$work/state1.health" "$folder/unstable-state.health"

# The mail server accepts the alarm about node 2, so both daemons record it for their mail limit.
# Releases before 0130039a have no such limit. A daemon of root runs its hooks as another user.
chmod 711 "$work"
rm -f "$work"/state1.* "$work"/node?/servers.*
for hooks in /etc/corosync/qnetd/hooks.d "$work/node1/hooks.d"; do
    printf '#!/bin/sh\n# corosync-hook: mail\ncat > /dev/null\n' | install -D /dev/stdin "$hooks/mail"
done
start_arbiter 1
start_node 1 127.0.0.1 'ring 1/4 sees 1'
for _ in $(seq 180); do
    [ "$(grep -ls '"limits"' "$work/node1/servers.health" "$work/state1.health" | wc -l)" != 2 ] || break
    sleep 1
done
stop_all
cp "$work/node1/servers.health" "$folder/limited-servers.health"
cp "$work/state1.health" "$folder/limited-state.health"

# Node 1 starts with the first agreement on a real corosync, and adds its addresses.
mount -t tmpfs tmpfs /dev/shm
ip link add ring type veth peer name ring-peer
ip address add 192.0.2.1/24 dev ring
ip link set ring up
ip link set ring-peer up
cat > /etc/corosync/corosync.conf <<END
totem {
    version: 2
    cluster_name: loopback
}
quorum {
    provider: corosync_votequorum
    device {
        model: net
        votes: 1
        net {
            host: 127.0.0.1, 127.0.0.2, 127.0.0.3
        }
    }
}
nodelist {
    node {
        nodeid: 1
        ring0_addr: 192.0.2.1
    }
}
END
corosync -f &
started=$!
until corosync-quorumtool -l; do sleep 0.1; done
stored=/var/lib/corosync/qdevice-servers.json
cp "$folder/agreement.json" "$stored"
"$programs/corosync-qdevice" -f -S "lock_file=$work/lock,local_socket_file=$work/socket" &
device=$!
until grep -q '"addresses"' "$stored"; do sleep 0.1; done
cp "$stored" "$folder/agreement-with-addresses.json"
kill "$device"
wait "$device"
# shellcheck disable=SC2086 # This is a list.
kill $started
wait

# A node with TLS and host names uses the arbiter, which is then backed up with all its settings.
sed -i 's/loopback/demo/; s/host: .*/host: 127.0.0.1\n            tls: required/; s/ring0_addr: .*/ring0_addr: db1/' /etc/corosync/corosync.conf
echo '192.0.2.1 db1' > "$work/hosts"
mount --bind "$work/hosts" /etc/hosts
rm "$stored"
echo 'COROSYNC_QNETD_OPTIONS="-m 100"' > /etc/default/corosync-qnetd
echo 'to=root@example.org' > /etc/corosync/qdevice-mail.conf
"$programs/corosync-qnetd" -f &
started=$!
corosync -f &
started="$started $!"
until tool -s && corosync-quorumtool -l; do sleep 0.1; done
"$programs/corosync-qdevice" -f -S "lock_file=$work/lock,local_socket_file=$work/socket" &
device=$!
until grep -qs '"verified"' "$stored"; do sleep 0.1; done
until grep -qs '"requires_tls":true' /var/lib/corosync-qnetd/state.clusters; do sleep 0.1; done
tool backup "$folder/backup-with-settings.tar"
kill "$device"
wait "$device"
# shellcheck disable=SC2086 # This is a list.
kill $started
wait
cp "$stored" "$folder/verified-servers.json"
cp /var/lib/corosync/qdevice-servers.history "$folder/servers.history"
for extension in backup clusters history; do
    cp "/var/lib/corosync-qnetd/state.$extension" "$folder"
done
