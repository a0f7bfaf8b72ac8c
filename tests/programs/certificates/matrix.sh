#!/bin/bash
# Creates the databases for one line of tests/programs/certificates/matrix.txt with NSS's certutil,
# and runs the four pairings on them. It must run in namespaces of its own. Arguments: the directory
# of our programs, and the commands of the line.
# shellcheck disable=SC2119,SC2120 # The lines of the table pass the arguments.
set -eu
ours=$1
S=/etc/corosync/qnetd/nssdb N=/etc/corosync/qdevice/net/nssdb
mount --make-rprivate /
ip link set lo up
for dir in /run /var/lib/corosync /var/log/corosync; do mount -t tmpfs none $dir; done
mkdir -p /run/corosync-qdevice /run/corosync-qnetd $S
cd /run
exec 3>&1 >&2
corosync -f >corosync.log 2>&1 &

# The variables that a line may change.
format=sql issuer='QNet CA' flags=CT,c,c qnetd_options=''
head -c 64 /dev/urandom >noise
printf '\x30\x03\x01\x01\xff' >yes
printf '\x30\x06\x01\x01\xff\x02\x01\x00' >last
printf '\x30\x00' >no
# shellcheck disable=SC2034
CA='--extGeneric 2.5.29.19:critical:yes' LAST_CA='--extGeneric 2.5.29.19:critical:last' NO_CA='--extGeneric 2.5.29.19:critical:no' \
    UNKNOWN='--extGeneric 1.2.3.4:critical:no' EC='-k ec -q nistp256'

# Creates a key and a certificate in the arbiter's database. Arguments: nickname, subject, and
# options of certutil.
issue() {
    local nickname=$1 subject=$2 by=(-c "$issuer")
    shift 2
    [[ " $* " != *' -x '* ]] || by=()
    [ -e $S/pkcs11.txt ] || [ -e $S/secmod.db ] || certutil -N --empty-password -d "$format:$S"
    serial=$((${serial:-0} + 1))
    certutil -S -d "$format:$S" -z noise -m $serial -v 120 -n "$nickname" -s "$subject" -t ,, "${by[@]}" "$@"
    certutil -L -d "$format:$S" -n "$nickname" -a >"$nickname.crt"
}

# The steps of a setup. Each runs the earlier ones that the line has left out, and passes its
# arguments to certutil.
ca() {
    root=$issuer
    issue "$root" 'CN=QNet CA' -x -t CT,, "$@"
}

# Creates a certificate with this nickname, which then issues the following ones.
signer() {
    [ -v root ] || ca
    local nickname=$1
    shift
    issue "$nickname" "CN=$nickname" "$@"
    issuer=$nickname
}

arbiter() {
    [ -v root ] || ca
    issue 'QNetd Cert' 'CN=Qnetd Server' "$@"
}

cluster() {
    [ -e 'QNetd Cert.crt' ] || arbiter
    issue 'Cluster Cert' CN=c "$@"
}

# Issues the latest signer again with the same key. NICKNAME.crt is then the new certificate, and
# NICKNAME.old the previous one.
renew_signer() {
    local nickname=$issuer both
    mv "$nickname.crt" "$nickname.old"
    issuer=$root
    signer "$nickname" -k "$nickname" "$@"
    both=$(<"$nickname.crt")
    echo "${both/"$(<"$nickname.old")"/}" >"$nickname.crt"
}

# Moves the cluster's key to the node, which also gets the root unless $flags is empty.
node() {
    [ -e 'Cluster Cert.crt' ] || cluster
    cp -a $S $N
    for file in *.crt; do
        [ "$file" != 'Cluster Cert.crt' ] || continue
        while certutil -L -d "$format:$N" -n "${file%.crt}" >/dev/null 2>&1; do certutil -F -d "$format:$N" -n "${file%.crt}"; done
    done
    certutil -F -d "$format:$S" -n 'Cluster Cert'
    [ -z "$flags" ] || add $N "$root" "$flags"
}

# Imports a certificate, or changes its trust flags. Arguments: database, nickname and flags.
add() {
    certutil -A -d "$format:$1" -n "$2" -t "$3" -a -i "$2.crt"
    certutil -M -d "$format:$1" -n "$2" -t "$3"
}

# Stores a revocation list in the arbiter's database. Arguments: the nickname of its issuer, the
# serial numbers, the year of the revocation, and further lines for crlutil.
revoke() {
    printf '%s\n' update=20200101000000Z "${@:4}" "addcert $2 ${3:-2020}0101000000Z" |
        crlutil -G -d "$format:$S" -n "$1" -o list.crl
}

# Deletes a certificate and its key from the arbiter's database.
forget() { certutil -F -d "$format:$S" -n "$1"; }

# Creates the node's database again with our program, from the files that the C scripts exchange.
reimport() {
    pk12util -o node.p12 -W '' -n 'Cluster Cert' -d $N
    rm -r $N
    "$ours/corosync-qdevice-net-certutil" -i -c "$root.crt"
    "$ours/corosync-qdevice-net-certutil" -m -c node.p12
}

# Creates the node's database again with a token of our arbiter.
rejoin() {
    rm -r $N
    "$ours/corosync-qnetd" -f &
    local server=$!
    soon corosync-qnetd-tool -s
    "$ours/corosync-qnetd-tool" token --add c --host 127.0.0.1 | tail -n 1 >token.txt
    "$ours/corosync-qdevice-net-certutil" --join - <token.txt
    stop $server
}

# Renews the arbiter's certificate. The new one must start later than the old one, and the dates
# count whole seconds.
renew() {
    sleep 1
    "$ours/corosync-qnetd-tool" certs renew | grep "valid until $(($(date +%Y) + 9))\|valid until $(($(date +%Y) + 10))"
}

# Runs the fix that the arbiter's doctor proposes for its error, which must contain these words.
repair() {
    "$ours/corosync-qnetd-tool" doctor >found || true
    grep "^ERROR.*$1" found
    # A replacement must start later than the old certificate, and the dates count whole seconds.
    sleep 1
    PATH=$ours:$PATH sh -ec "$(grep -A1 "^ERROR.*$1" found | sed -n 's/^ *Fix: run //p' | head -n 1)"
}

soon() {
    for _ in $(seq 600); do
        "$@" >/dev/null 2>&1 && return
        sleep 0.1
    done
    echo "timed out: $*"
    tail ./*.log
    exit 1
}

stop() {
    kill "$1" 2>/dev/null || true
    wait "$1" || true
}

is_gone() { ! kill -0 "$1"; }
has_corosync() { corosync-quorumtool -s | grep -q '^Nodes:'; }
has_started() { corosync-qnetd-tool -s || is_gone "$server"; }
has_vote() { corosync-qnetd-tool -lv | grep -q 'Vote:.*[^N]ACK'; }
knows_quorum() { "$ours/corosync-qnetd-tool" -lv --json | grep -q '"quorate": *true'; }
has_failed() { is_gone "$server" || is_gone "$client" || grep -qE 'before reconnect|Reconnecting|TLS handshake|rejected this' node.log; }
has_result() { has_vote || has_failed; }

# Prints the results of the commands in its arguments.
diagnose() {
    for command; do
        # shellcheck disable=SC2086
        echo "report $command: $("$ours"/$command --json | tr -d '\n')" >&3
    done
}

# Prints + if the node gets its vote over TLS, otherwise -, and then the logs. Arguments: the
# versions of node and arbiter.
pairing() {
    local qdevice=corosync-qdevice qnetd=corosync-qnetd
    [ "$1" = c ] || qdevice=$ours/$qdevice
    [ "$2" = c ] || qnetd=$ours/$qnetd
    rm -rf node.log /var/lib/corosync-q*/* /run/corosync-q*/*
    # shellcheck disable=SC2086
    "$qnetd" -f -s req $qnetd_options >arbiter.log 2>&1 &
    server=$!
    soon has_started
    "$qdevice" -f -d >node.log 2>&1 &
    client=$!
    soon has_result
    if has_vote >/dev/null 2>&1; then
        echo 'result +' >&3
        # The node reports its quorum a moment after the vote, and doctor complains until then.
        [ "$2" = c ] || soon knows_quorum
        [ "$1" = c ] || diagnose 'corosync-qdevice-net-certutil --check' 'corosync-qdevice-tool doctor'
        [ "$2" = c ] || diagnose 'corosync-qnetd-tool doctor'
    else
        echo 'result -' >&3
    fi
    stop $client
    stop $server
    grep -hv -e ' debug ' -e ' info ' node.log arbiter.log | sed "s/^/log $1-$2: /" >&3
}

eval "$2"
[ -e $N ] || node
chmod -R o= $S $N
soon has_corosync
pairing c c
pairing c ours
pairing ours c
pairing ours ours
