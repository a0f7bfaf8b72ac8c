#!/bin/bash
# playbook_faults.sh PLAYBOOK: runs the real Ansible against three imitated hosts, one of which
# fails, and checks what has happened on the others.
#
# All hosts are this machine. Stubs replace the programs that the playbook calls on them.
set -u
playbook=$(realpath "$1")
scratch=$(mktemp -d) || exit
trap 'rm -rf "$scratch"' EXIT
cd "$scratch" || exit
export SCRATCH=$scratch ANSIBLE_HOME=$scratch/ansible ANSIBLE_REMOTE_TEMP=$scratch/remote
export ANSIBLE_PIPELINING=1 LC_ALL=C.UTF-8

# A stub fails if $FAULT is "HOST PROGRAM", optionally followed by its first argument.
mkdir bin
cat >bin/stub <<'STUB'
#!/bin/sh
program=${0##*/}
case $FAULT in "$HOST $program" | "$HOST $program $1") exit 1 ;; esac
case "$program $1" in
"ssh "*) exit 255 ;;
"apt-get install" | "dnf install") echo "install:$HOST" >>"$SCRATCH/changes" ;;
*"-tool doctor") grep -qx "install:$HOST" "$SCRATCH/changes" ;;
*"-tool -s" | "systemctl "*) exit 1 ;;
*"-tool token") echo '{"notes": [], "details": {"token": "T"}}' ;;
*"-tool join")
    read -r _ || exit
    [ "$3" = --dry-run ] || echo "join:$HOST" >>"$SCRATCH/changes"
    echo "{\"steps\": [$STEPS]}"
    ;;
esac
STUB
chmod 755 bin/stub
for program in apt-get dnf getent ssh systemctl corosync-{cmapctl,qdevice-tool,qnetd-tool}; do
    ln -s stub "bin/$program"
done
for host in node1 node2 server; do
    printf '#!/bin/sh\nHOST=%s PATH=%s exec %s "$@"\n' \
        $host "$scratch/bin:/usr/bin:/bin" "$(command -v python3)" >"python-$host"
    chmod 755 "python-$host"
done

status=0
# expect RESULT CHANGES WORDS [ARGUMENT...]: runs the playbook, whose output must have the words.
# $NODE2 and $SERVER are further variables of these hosts.
expect() {
    local result=passes changes
    cat >inventory <<INVENTORY
server ansible_python_interpreter=$scratch/python-server ${SERVER:-}
[cluster]
node1 ansible_python_interpreter=$scratch/python-node1
node2 ansible_python_interpreter=$scratch/python-node2 ${NODE2:-}
[all:vars]
ansible_connection=local
ansible_become=false
ansible_ssh_executable=$scratch/bin/ssh
INVENTORY
    : >changes
    FAULT=${FAULT:-} STEPS=${STEPS-1} ansible-playbook -i inventory -e cluster_name=trial \
        -e qnetd=server "${@:4}" "$playbook" >output 2>&1 </dev/null || result=fails
    changes=$(sort changes | xargs)
    if [ "$result: $changes" = "$1: $2" ] && grep -q "$3" output; then
        echo "ok      $3"
    else
        tail -n 12 output
        echo "FAILED  $3: expected \"$1: $2\", but got \"$result: $changes\""
        status=1
    fi
}

nodes='install:node1 install:node2'
all="$nodes install:server"
expect passes "$all join:node1 join:node2" 'Wait until all nodes have the vote'
FAULT='node2 getent' expect fails '' 'cannot resolve'
NODE2=qdevice_packages=absent expect fails '' 'Could not find'
SERVER=qdevice_packages=absent expect fails '' 'Could not find'
SERVER=ansible_connection=ssh expect fails '' 'server.*UNREACHABLE'
FAULT='node1 apt-get' expect fails '' 'node1.*FAILED'
FAULT='node2 apt-get' expect fails 'install:node1' 'node2.*FAILED'
FAULT='server apt-get' expect fails "$nodes" 'server.*FAILED'
FAULT='server corosync-qnetd-tool token' expect fails "$all" 'does not support tokens'

# An unreachable node only prevents a first join.
NODE2=ansible_connection=ssh
others='install:node1 install:server'
expect fails "$others" 'Ansible cannot reach node2'
expect passes "$others join:node1" 'node1 .*failed=0' --limit node1,server
STEPS='' expect fails "$others join:node1" 'node1 .*failed=0'
exit $status
