# Library for all trials: checks, roots, packages and a single machine. It is sourced with `set -u`.
#
# $here is tests/packages.
# $roots keeps the file systems of the machines between runs. $work belongs to one script, so that
# several can run at once.
# shellcheck disable=SC2016 # The machines expand these words.

unset CDPATH
here=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
export WORK=${WORK:-${here%/tests/packages}/target/packages}
# shellcheck source=dist/build-root.sh
. "$here/../../dist/build-root.sh"
roots=$(realpath -m "$WORK")
# The trials put this path into mount options, rpm macros and generated scripts.
if [[ $roots = *[][[:space:],:\;\&\|\<\>\(\)\{\}\$\`\\\"\'*?]* ]]; then
    echo "${0##*/}: the trials cannot run in a path that contains spaces or special characters. Move the clone: $roots" >&2
    exit 1
fi
work=$roots/work/$(basename "$0" .sh)${TRIALS:+-${TRIALS%% *}}
mkdir -p "$work"
packages=${SHIPPED:-${here%/tests/packages}/target/shipped}
export SB_DIR=$work/boot SB_OWNER=$$
# shellcheck disable=SC2034 # The trials read it.
options=/etc/default/corosync-qnetd
passed=0 failed=0

# check WHAT COMMAND...: counts and tells; a failure shows what the command said.
check() {
    local what=$1 out
    shift
    # In the condition of an "if", bash would ignore a "set -e" of the command.
    out=$("$@" 2>&1 </dev/null)
    # shellcheck disable=SC2181 # The command must stay outside the condition.
    if [ $? = 0 ]; then
        passed=$((passed + 1))
        echo "ok      $what"
    else
        failed=$((failed + 1))
        echo "FAILED  $what"
        printf '%s\n' "$out" | tail -n 15 | sed 's/^/        /'
        keep_logs "$what" "$out"
    fi
}

# keep_logs WHAT OUTPUT: saves the whole output of a failed check, and the journal and processes of
# each running machine.
keep_logs() {
    local logs=${TEST_LOGS:-${here%/tests/packages}/target/test-logs} name
    mkdir -p "$logs" && logs=$(mktemp -d "$logs/${work##*/}.$(date +%H%M%S).XXX") || return 0
    printf '%s\n' "$@" >"$logs/check"
    for name in "$SB_DIR"/*; do
        [ -e "$name" ] || continue
        name=${name##*/}
        cp "$SB_DIR/$name/log/console" "$logs/$name.console" 2>/dev/null
        timeout 10 "$here/lib/sysboot.sh" in "$name" sh -c 'journalctl --merge -o short-precise; ps axf' >"$logs/$name.journal" 2>&1 </dev/null
    done
    echo "        The logs are in $logs."
}
# Saves the logs if the script exits in the middle of a trial, as it does at its time limit. This
# belongs in the trap for EXIT, because bash would delay a trap for TERM until the hanging command
# has ended.
keep_logs_if_aborted() {
    [ -z "${running_trial:-}" ] || [ $BASHPID != $$ ] || keep_logs "$running_trial was aborted"
}

fails() { ! "$@"; }

# lacks PATTERN COMMAND...: the command succeeds, and no line of its output matches. "! COMMAND |
# grep" would also pass after a crash.
lacks() {
    local output
    output=$("${@:2}") && ! grep -E -- "$1" <<<"$output"
}
# doctor_lacks MACHINE TOOL CONDITION: the doctor prints a report, and none of its findings meets
# this condition of jq.
doctor_lacks() {
    "$here/lib/sysboot.sh" in "$1" "$2" doctor --json | jq -en \
        "input.findings | length > 0 and (map(select(.severity != \"ok\") | select($3) | debug) == [])"
}

# run_trial COMMAND...: counts a failure if a trial returns an error, because its remaining checks
# have not run.
run_trial() {
    local trial_root=${trial_root:-}
    "$@"
    # shellcheck disable=SC2181 # Before "||", bash would ignore a "set -e" of the trial.
    [ $? = 0 ] || check "the trial $1 runs to its end" false
}

# Runs the trials in $TRIALS, or else those that trials.txt has for this script. Fails if any check
# has failed.
run_trials() {
    local trial start trials=${TRIALS:-}
    [ -n "$trials" ] || trials=$(awk -v script="${0##*/}" '!/^#/ && $2 == script { $1 = $2 = ""; print }' "$here/trials.txt")
    [ -n "$trials" ] || check "trials.txt lists the trials of this script" false
    for trial in $trials; do
        start=$SECONDS
        running_trial=$trial
        run_trial "$trial"
        running_trial=
        echo "        $trial took $((SECONDS - start)) s"
    done
    summary
}

# locks PATH: waits until no other script works on PATH, and keeps them away until this subshell
# ends.
locks() { exec 9>"$1.lock" && flock 9; }

# soon WHAT COMMAND...: like check, once the command succeeds; half a minute at most, or $tries half
# seconds.
soon() {
    local what=$1
    shift
    for _ in $(seq "${tries:-60}"); do
        "$@" >/dev/null 2>&1 </dev/null && break
        sleep 0.5
    done
    check "$what" "$@"
}

# The machine under trial.
up() { # NAME ROOT
    machine=$1
    # An interrupted run may have left it.
    down
    trap 'keep_logs_if_aborted; down' EXIT
    "$here/lib/sysboot.sh" up "$1" "$2"
}
inside() { "$here/lib/sysboot.sh" in "$machine" "$@"; }
sh_inside() { inside sh -c "$1"; }
down() { "$here/lib/sysboot.sh" down "$machine" --wipe; }

# give FILE...: copies files to /root/give of the machine.
give() {
    local root
    root=$("$here/lib/sysboot.sh" root "$machine") || return
    mkdir -p "$root/root/give"
    cp "$@" "$root/root/give/"
}

summary() {
    echo
    echo "$passed passed, $failed failed"
    [ "$failed" = 0 ]
}

# made_root FOLDER SUITE PACKAGES [SCRIPT]: makes a root that can boot and runs the script there,
# unless the folder has one with these packages.
made_root() (
    locks "$1"
    recipe="$3 $(cksum <"$here/lib/mkroot.sh")"
    [ "$(cat "$1.made" 2>/dev/null)" = "$recipe" ] && exit
    rm -rf --one-file-system "$1" "$1.made"
    "$here/lib/mkroot.sh" "$1" "$2" "$3" >"$1.log" 2>&1 || { tail "$1.log"; exit 1; }
    chroot "$1" sh -ec "${4:-}" && echo "$recipe" >"$1.made"
)
small_root=$roots/small-root
small_root() { made_root "$small_root" bookworm corosync,libnss3-tools; }

# machines_have [PACKAGE...]: sets $trial_root to a minimal Debian 12 with corosync, ssh and these
# packages, whose services do not run.
# shellcheck disable=SC2120 # Some scripts need no further packages.
machines_have() {
    trial_root=$roots/$(printf '%s-' ssh "$@")root
    made_root "$trial_root" bookworm "$(printf '%s,' corosync libnss3-tools "$@")openssh-server" '
        for unit in ssh pcsd pcsd-ruby pacemaker sbd man-db.timer firewalld ufw systemd-timesyncd prometheus prometheus-node-exporter; do
            [ -z "$(systemctl list-unit-files --no-legend "$unit" "$unit.service")" ] || systemctl disable --quiet "$unit"
        done'
}

# A root with podman of Debian 13, made once: that of Debian 12 has no Quadlet units.
#
# Its storage must not be an overlay on the machine's own, and the kernel may have no limit of
# processes for cgroups.
podman_root() {
    local packages=git,podman,podman-compose,skopeo,crun,netavark,aardvark-dns,nftables,iptables,openssh-server,corosync,libnss3-tools,libpam-systemd
    made_root "$roots/podman-root" trixie $packages 'cd /etc/containers
        printf "[containers]\npids_limit = 0\n" >containers.conf
        printf "[storage]\ndriver = \"vfs\"\nrunroot = \"/run/containers/storage\"\ngraphroot = \"/var/lib/containers/storage\"\n" >storage.conf
        systemctl disable --quiet corosync'
}

install_debs() { # FILE...
    give "$@" && sh_inside "cd /root/give && DEBIAN_FRONTEND=noninteractive dpkg -i $(basename -a "$@" | xargs)"
}

# Downloads the C packages of Debian 12, whichever release this machine runs.
c_packages() (
    locks "$roots/c"
    theirs qnetd | grep -qF '*' || return 0
    mkdir -p "$roots/c/lists/partial"
    "$dist/sources" bookworm >"$roots/c/sources.list"
    local apt=(apt-get -qq -o Dir::Etc::SourceList="$roots/c/sources.list" -o Dir::Etc::SourceParts=-
        -o Dir::State::Lists="$roots/c/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$roots/c/lists" -o APT::Sandbox::User=root)
    cd "$roots/c" && "${apt[@]}" update && "${apt[@]}" download corosync-qnetd corosync-qdevice && rm -r lists
)
theirs() { echo "$roots"/c/corosync-"$1"_3*.deb; }

# collects FOLDER [OPTION...]: makes the folders apt and rpm of a repository from the packages.
collects() (
    locks "$roots/build-root"
    QDEVICE_BUILT_DEBS=$packages "$dist/collect.sh" "$packages"/*.tar.xz "$@"
)

# Puts the source of the latest release into $released, and packs its programs with its own scripts,
# into the folder "quick" there.
released=$work/released
pack_release() {
    local release programs
    release=$("$here/../programs/released/latest.sh") && programs=${RELEASE_PROGRAMS:-$("$here/../programs/released/build.sh" "$release" --bins)} || return
    rm -rf "$released" && mkdir "$released" && git -C "$here/../.." archive "$release" | tar -x -C "$released" || return
    # With this file and this trial, the script only packs.
    touch "$released/quick-root.made"
    touch "$released/$work_mark"
    WORK=$released TRIALS=true "$released/tests/packages/quick.sh" "$programs"
}

# installed COMMAND...: what a package that COMMAND lists has beside documents, in the words of
# dist/contents.
installed() {
    inside "$@" | inside xargs stat -c '%F|%a %n' |
        grep -v -e ' /usr/share/doc' -e ' /usr/share/licenses' -e ' /usr/share/lintian' -e /.build-id -e " /etc/init.d/" |
        sed -n -e 's/\.gz$//' -e 's#^directory|\([0-7]* /etc/corosync/.*\)#\1/#p' -e 's#^regular\( empty\)* file|##p' | sort
}
listed() { sed -n "s/^$1 //p" "$here/../../dist/contents" | sort; }

# Whether the installed guides have links to files, and all of these exist.
links_work() {
    sh_inside 'cd /usr/share/doc; find corosync-qnetd corosync-qdevice -name "*.md*" | while read -r guide; do
            zgrep -o "]([^):#][^):#]*[)#]" "$guide" | sed "s|^](\(.*\).|${guide%/*}/\1|"
        done | sort -u >/run/links; grep -q hooks.md /run/links && xargs ls -d </run/links >/dev/null'
}

# Node 1 of a cluster of two whose other node is down: with the arbiter's vote it is quorate.
corosync_conf() {
    cat <<'CONF'
totem {
  version: 2
  cluster_name: trial
  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
  key: 01234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901234567
}
nodelist {
  node {
    nodeid: 1
    name: one
    ring0_addr: 127.0.0.1
  }
  node {
    nodeid: 2
    name: two
    ring0_addr: 127.0.0.2
  }
}
quorum {
  provider: corosync_votequorum
  device {
    model: net
    votes: 1
    net {
      host: 127.0.0.1
      algorithm: ffsplit
      tls: required
    }
  }
}
logging {
  to_syslog: yes
}
CONF
}

# Configures the node and gives it the certificate of its cluster, with whatever programs are
# installed.
enrol() {
    corosync_conf | sh_inside 'cat >/etc/corosync/corosync.conf'
    sh_inside 'set -e
        corosync-qdevice-net-certutil -i -c /etc/corosync/qnetd/nssdb/qnetd-cacert.crt
        corosync-qdevice-net-certutil -r -n trial
        corosync-qnetd-certutil -s -c /etc/corosync/qdevice/net/nssdb/qdevice-net-node.crq -n trial
        corosync-qdevice-net-certutil -M -c /etc/corosync/qnetd/nssdb/cluster-trial.crt'
}

# The node's heuristics are one command, which takes long and does not care for SIGTERM.
slow_heuristics() {
    sh_inside 'cat >/usr/local/bin/slow; chmod 755 /usr/local/bin/slow' <<'SLOW'
#!/bin/sh
trap '' TERM
while :; do sleep 1; done
SLOW
    sh_inside 'sed -i "s#^    model: net#&\n    heuristics {\n      mode: on\n      sync_timeout: 1000\n      exec_slow: /usr/local/bin/slow\n    }#" /etc/corosync/corosync.conf
        systemctl restart corosync'
}
# What becomes of the device when it is stopped while its heuristics run. WORDS: how systemctl is
# told.
#
# It is ready after the first run of heuristics; MOMENT says whether it is stopped before or after.
stops_in_order() { # MOMENT WORDS...
    local start="systemctl start corosync-qdevice"
    [ "$1" = ready ] || start="$start --no-block"
    shift
    sh_inside "$start"' && for i in $(seq 100); do pgrep -f /bin/[s]low && exit; sleep 0.1; done; exit 1' || return
    inside systemctl "$@" || return
    sh_inside 'for i in $(seq 300); do
            systemctl show -P ActiveState corosync-qdevice | grep -qx -e inactive -e failed && break; sleep 0.1
        done
        systemctl status --no-pager corosync-qdevice
        test "$(systemctl show -P ActiveState -P Result corosync-qdevice | xargs)" = "success inactive" &&
            ! pgrep -f /bin/[s]low && ! pgrep -x corosync-qdevic'
}

is_connected() { sh_inside 'corosync-qnetd-tool -l -c trial -v | grep "Vote:.*(ACK)"'; }
is_quorate() { sh_inside 'corosync-quorumtool -s | grep "Flags:.*Quorate.*Qdevice"'; }
