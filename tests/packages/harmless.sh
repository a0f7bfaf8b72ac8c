#!/bin/bash
# harmless.sh PROGRAMS: runs and interrupts the build, demo and test commands among a user's files,
# on what looks like a live arbiter and node. No file may change, no hook may run, and no socket may
# get a connection.
#
# "cargo xtask test --all" runs it. Everything happens in a copy of this system that exists only in
# memory.
# Of the quick tests, it repeats a few of each harness. With ALL_QUICK_TESTS=1, it repeats all that
# start a program, and the usual scenarios.
# shellcheck disable=SC2016 # The stand-ins expand these words.
set -u
unset CDPATH
project=$(cd "$(dirname "$0")/../.." && pwd -P) programs=$(readlink -f "$1")
failed=0

start() {
    local program tests
    unshare -m -n -p -f true 2>/dev/null || skip "no permission to create namespaces"
    for program in dh git python3 corosync; do
        command -v $program >/dev/null || skip "$program is not installed"
    done
    cd "$project" && mkdir -p target/harmless || exit
    tests=$(cargo test --quiet --locked --workspace --all-features --no-run --message-format=json \
        --test daemon --test failover --test certificates --test scripts |
        sed -n 's/.*"executable":"\([^"]*\/deps\/[^"]*\)".*/\1/p' | grep .) || exit
    exec unshare -m -n -i -p -f --kill-child "$project/tests/packages/harmless.sh" "$programs" copy "$tests"
}
skip() { echo "skip  harmless commands: $1"; exit 0; }

# /layers gets every change of /etc, /usr and /var.
enter_copy() { # TESTS
    local name cargo=${CARGO:-$(rustc --print sysroot)/bin/cargo}
    set -e
    mount -t tmpfs -o mode=755 none target/harmless
    git ls-files -z -c -o --exclude-standard | tar --null -T - --ignore-failed-read -cf target/harmless/source.tar
    cd target/harmless
    mkdir -p dev/shm proc run/lock srv tmp root old
    chmod 1777 tmp dev/shm
    for name in etc usr var; do
        mkdir -p $name layers/$name run/overlay/$name
        mount -t overlay -o lowerdir=/$name,upperdir=layers/$name,workdir=run/overlay/$name none $name
    done
    for name in bin sbin lib lib64; do ln -s usr/$name $name; done
    cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev
    mount -t proc proc proc
    mkdir -p ".$programs" ".$project"
    tar -xf source.tar -C ".$project"
    mount --bind -o ro "$programs" ".$programs"
    ip link set lo up
    pivot_root . old
    umount -l /old
    exec env -i PATH=/usr/sbin:/usr/bin HOME=/root LC_ALL=C.UTF-8 ALL_QUICK_TESTS="${ALL_QUICK_TESTS:-}" \
        "$project/tests/packages/harmless.sh" "$programs" inside "$1" "$cargo"
}

check() { # WHAT COMMAND...
    if "${@:2}" >/run/output 2>&1 </dev/null; then
        echo "ok      $1"
    else
        failed=1
        echo "FAILED  $1"
        tail -n 20 /run/output | sed 's/^/        /'
    fi
}

# Lists all files except the documented results of a build.
files() {
    find / -xdev \( -path /run -o -path /tmp -o -path /dev/shm -o -name target -o -name .git -o -name .debhelper \
        -o -regex '.*/debian/\(corosync-q[a-z]*\|files\|.*debhelper.*\|.*substvars\)' \
        -o -regex '.*/corosync-q[^/]*\.\(deb\|rpm\|changes\|buildinfo\)' \) -prune -o ! -type d -printf '%p %m %U %s %T@\n' | sort
}
harmless() { # COMMAND...
    local before status=0
    before=$(files)
    : >/run/alarms
    "$@" || status=1
    diff <(echo "$before") <(files) || status=1
    sort /run/alarms | uniq -c
    [ -e /run/alarms ] && [ ! -s /run/alarms ] && return $status
}
# interrupted SIGNAL PROGRAM COMMAND...: sends the signal to all processes of the command, once it
# runs that stand-in.
interrupted() {
    local signal=$1 pid
    rm -f /run/stalled
    STALL=$2 setsid env --default-signal "${@:3}" &
    pid=$!
    until [ -e /run/stalled ]; do
        kill -0 $pid || return
        sleep 0.1
    done
    kill -s "$signal" -- -$pid
    ! wait $pid
}
interrupts() { # PROGRAM COMMAND...
    local signal
    for signal in INT KILL; do check "${*:2}: SIG$signal during $1" harmless interrupted $signal "$@"; done
}
tries() { # PROGRAM COMMAND...
    interrupts "$@"
    check "${*:2}" harmless "${@:2}"
}
says() { "${@:2}" 2>&1 | tee -a /dev/stderr | grep -F -- "$1"; }

stand_in() { # PATH SCRIPT
    printf '%s\n' '#!/bin/sh -e' '[ "${0##*/}" != "$STALL" ] || [ "$1" = --version ] || { touch /run/stalled; sleep 600; }' "$2" |
        install -D /dev/stdin "$1"
}
stand_ins() { # CARGO
    local name
    for name in "$1" /usr/bin/cargo /usr/bin/rustc; do
        stand_in "$name" 'case $1 in
            --version) echo "${0##*/} 1.100.0" ;;
            --print) echo /usr ;;
            -vV) echo "host: x86_64-unknown-linux-gnu" ;;
            test) printf "running 1 test\ntest one ... ok\ntest result: ok. 1 passed; 0 failed\n" ;;
            nextest) case $* in *misspelt*) ;; *) echo "xtask::scripts one" ;; esac ;;
            vendor) mkdir vendor ;;
            --edition) until [ "$1" = -o ]; do shift; done; install /bin/true "$2" ;;
            tree) mkdir -p "$CARGO_HOME/registry/src/all/some-1.0" && echo "some v1.0|MIT" ;;
            build) for name in qnetd-tool qnetd-certutil qdevice qdevice-tool qdevice-net-certutil mail-hook; do
                install -D /bin/true "${CARGO_TARGET_DIR:-target}/release/corosync-$name"; done
                install /run/daemon "${CARGO_TARGET_DIR:-target}/release/corosync-qnetd" ;;
            esac'
    done
    stand_in /run/daemon "echo \"version '4'\""
    for name in apt-get dpkg-checkbuilddeps; do mv /usr/bin/$name /usr/bin/$name.real; done
    for name in apt-get dnf rpm dpkg-checkbuilddeps; do stand_in /usr/bin/$name :; done
    stand_in /usr/bin/rpmbuild 'cd target/rpm/packages; mkdir -p RPMS/all; version=$(sed -n "s/^Version: *//p" ./*.spec)
        touch RPMS/all/corosync-qnetd-$version-1.rpm RPMS/all/corosync-qdevice-$version-1.rpm'
    stand_in /usr/bin/mmdebstrap 'until [ "$1" = bookworm ]; do shift; done; mkdir -p "$2/proc"'
    stand_in /usr/sbin/chroot 'cd "$1/source"; touch corosync-qdevice.deb corosync-qdevice.changes corosync-qdevice.buildinfo'
    # xtask runs the programs beside it. The real ones have their turn in live_machine.
    install -D "$programs/xtask" /run/bin/xtask
    for name in real-cluster loopback-demo; do stand_in /run/bin/$name 'echo "ok      scenario"'; done
    PATH=/run/bin:$PATH
    # xtask opens this file to test its permission, which would copy it to /layers.
    touch /var/lib/dpkg/status
    rm -rf /usr/sbin/policy-rc.d /usr/bin/pkg-config /usr/bin/rpmsign /usr/share/rustc /var/log/apt/history.log*
}

plant() { for file; do install -D -m 600 /etc/passwd "$file"; done; }
enter_clone() { # DIRECTORY
    mkdir -p "$1" && cd "$1" && tar -xf /source.tar || exit
    plant qnetd.tar 'qnetd.tar.~1~' compose.yaml.bak .env.orig restore/qnetd.tar~ backup-stamp debian/control.bak ../notes
    plant /srv/cluster/{notes,deb/own.deb,build-root/notes,quick/notes,dist/notes,target/debian/packages/own.deb}
}

# dpkg describes pkg-config as on Ubuntu 22.04, where apt would have to remove it to install
# pkgconf.
builds_with_pkg_config() {
    local PATH=/run/ubuntu:$PATH
    stand_in /run/ubuntu/apt-get false
    stand_in /run/ubuntu/dpkg-checkbuilddeps 'dpkg-checkbuilddeps.real --admindir=/run/ubuntu "$@"'
    printf 'Package: %s\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n%s\n\n' pkg-config 'Multi-Arch: foreign' \
        build-essential 'Provides: ca-certificates, debhelper-compat (= 13), libssl-dev' >/run/ubuntu/status
    dist/build-deb
}

# Ubuntu 24.04 has packages for some versions of Rust, but not for the oldest one that suffices.
proposes_packaged_rust() {
    local PATH=/run/noble:/usr/sbin:/usr/bin:/sbin:/bin name
    stand_in /run/noble/apt-cache 'printf "cargo-%s\n" 1.80 1.89 1.89-doc 1.85'
    stand_in /run/noble/apt-get 'case $* in *"cargo-1.89 (>="* | *rustup*) ;; *) exit 1 ;; esac'
    for name in cargo rustc; do stand_in /run/noble/$name 'echo "${0##*/} 1.75.0"'; done
    unshare -m sh -ec 'for name in cargo rustc; do mount --bind /run/noble/$name /usr/bin/$name; done
        mount -t tmpfs none "$(getent passwd 0 | cut -d : -f 6)"; RUSTUP_HOME=/nonexistent dist/build-deb'
}

builds() {
    local -x DEB_FOLDER=/srv/cluster PACKAGE_FOLDER=/srv/cluster ENVIRONMENT=production CARGO_HOME=/run/cargo
    enter_clone /srv/plain/clone
    check "dist/build-deb ignores CDPATH" harmless interrupted KILL cargo env CDPATH=/srv/cluster dist/build-deb
    tries cargo dist/build-deb
    check "it prints no error without Debian's Rust" test "$(grep -c 'dh: error' /run/output)" = 0
    check "it accepts pkg-config instead of pkgconf" builds_with_pkg_config
    check "it proposes a Rust that Ubuntu has" says 'Fix: apt install cargo-1.89 rustc-1.89' proposes_packaged_rust
    tries cargo dist/build-rpm
    stand_in /run/rhel8/rpm 'echo 1.1.1k'
    PATH=/run/rhel8:$PATH check "it stops at once on RHEL 8" says 'need OpenSSL 3' dist/build-rpm
    check "core.autocrlf changes no file" sh -c 'git init -q && git add -A && git -c core.autocrlf=true checkout-index -a --prefix=/run/crlf/ &&
        diff -rq dist /run/crlf/dist'
    enter_clone '/srv/cluster tools/clone'
    tries cargo dpkg-buildpackage -b --no-sign
    interrupts cargo dpkg-buildpackage -b --no-sign -Ppkg.corosync-qdevice.system-crates
    check "dist/system-crates changes only its copy" harmless dist/system-crates /run/copy
    check "and refuses an existing directory" harmless says 'File exists' dist/system-crates /srv/cluster
    enter_clone '/srv/cluster&tools/clone'
    interrupts cargo dpkg-buildpackage -b --no-sign
    check "dist/build-rpm refuses a path with &" harmless says 'Move the clone' dist/build-rpm

    enter_clone /srv/plain/clone
    mkdir -p target/packages /run/new
    tar -cJf /run/source.tar.xz LICENSE
    WORK=$PWD/target/packages tries mmdebstrap dist/build-in-root /run/source.tar.xz
    enter_clone /srv/plain/clone
    WORK=/srv/cluster check "it refuses a WORK with other files" harmless says 'set WORK to a new' dist/build-in-root /run/source.tar.xz
    WORK=/srv/cluster check "so do the trials" harmless says 'set WORK to a new' tests/packages/quick.sh "$programs"
    for _ in 1 2; do WORK=/run/new check "it accepts a WORK of its own" harmless dist/build-in-root /run/source.tar.xz; done
    WORK=/run/new check "a release refuses a directory with other files" harmless says 'use a new' dist/release.sh /run/source.tar.xz LICENSE /srv/cluster

    local build=(dist/build-in-root /run/source.tar.xz)
    for _ in 1 2; do WORK=/run/new check "a build replaces its own output" harmless "${build[@]}" /run/built; done
    plant /run/built/notes /run/new/www/key.asc
    WORK=/run/new check "but not after a user has added a file" says 'move notes elsewhere' "${build[@]}" /run/built
    WORK=/run/new check "it refuses a user's directory inside WORK" says 'use a new' "${build[@]}" /run/new/www
    WORK=/run/other check "also with another WORK" says 'use a new' "${build[@]}" /run/new/www
    WORK=/run/new/www check "and as WORK" says 'set WORK to a new' "${build[@]}"
    check "the user's files are still there" ls /run/built/notes /run/new/www/key.asc
}

# The engine's stand-in runs the build stage in a copy of the clone. It isolates nothing, so a write
# outside that copy and the image shows.
container() {
    local name
    local -x CARGO_HOME=/run/cargo
    enter_clone /srv/plain/clone
    stand_in /run/bin/docker 'rm -rf /run/engine; mkdir -p /run/engine/src; cd /run/engine/src; tar -xf /source.tar
        sed -n "/^FROM.* AS build/,/^FROM/{s, /image, ../image,; s/^RUN //p; /^ /p}" dist/container/Containerfile >../steps
        sh -e ../steps; test -x ../image/usr/bin/corosync-qnetd'
    # The image needs programs with an ELF header, and the licences of their packages.
    for name in /run/daemon /usr/bin/tini; do install /bin/true $name; done
    plant /usr/share/doc/tini/copyright
    tries cargo docker compose build qnetd
}

release_scripts() {
    local make=tests/programs/released/files/make.sh compare=(tests/programs/released/compare.sh today today) command
    local -x REAL_CLUSTER=real-cluster
    enter_clone "$project"
    git init -q && git add -A && git -c user.name=test -c user.email=test@example.org commit -q -m test || exit
    plant /srv/results/{earlier/notes,later/notes,server.json}
    RESULTS=/srv/results check "compare.sh refuses a RESULTS with other files" harmless says 'set RESULTS to a new' "${compare[@]}"
    RESULTS=/run/results tries real-cluster "${compare[@]}"

    # CDPATH would lead the scripts to /srv/other. Its "target" is a link, because "files" skips
    # directories of that name.
    mkdir -p /srv/other/{built,tests/{programs/released,sim/take-back}} && ln -s built /srv/other/target
    for command in programs/released/{build,beside,compare}.sh sim/take-back/run.sh; do
        CDPATH=/srv/other check "$command ignores CDPATH" harmless interrupted KILL cargo "tests/$command" HEAD
    done

    stand_in /srv/release/corosync-qnetd-certutil 'cat /etc/default/corosync-qnetd || echo "no options"; exit 1'
    check "make.sh refuses a directory with other files" harmless says 'use a new' $make /srv/release /srv/results
    check "it hides the machine's options" harmless says 'no options' $make /srv/release /tmp/stored
    INSIDE=1 check "it ignores INSIDE" unshare -m sh -c '"$@"; ! mountpoint /etc/corosync' - $make /srv/release /tmp/stored
}

publication() {
    local script
    local PATH=/run/site:$PATH
    enter_clone /srv/plain/clone
    stand_in /run/site/gpg 'touch "${GNUPGHOME:-$HOME}/imported"'
    stand_in /run/site/gpgconf :
    for script in publication sid; do interrupts mmdebstrap tests/packages/$script.sh; done

    stand_in /run/site/cargo '[ "$1" != install ] || echo "cargo $*" >>/run/alarms'
    check "xtask/install-tool keeps an installed tool" harmless xtask/install-tool deny

    stand_in /run/site/curl 'printf 404; exit 22'
    sed -i 's/\.invalid/.test/' debian/control
    plant "/run/files/corosync-qdevice-$(dpkg-parsechangelog -S Version | sed 's/-1$//').tar.xz"
    (cd /run/files && sha256sum corosync-* >SHA256SUMS)
    check "dist/publish refuses an existing directory" harmless says 'already exists' dist/publish sign KEY /run/files /srv/cluster
    SIGNING_KEY=key check "it leaves the user's keyring alone" harmless says 'no folder apt' dist/publish sign KEY /run/files /run/signed
}

long_tests() { # TEST_PROGRAM
    local stage long=(/run/bin/deps/scripts)
    local -x CARGO_HOME=/run/cargo
    enter_clone "$project"
    # From there, it runs the stand-ins in /run/bin, with which some of its tests fail.
    install -D "$1" "${long[0]}"
    for stage in release::source search; do
        check "the long tests of the stage $stage" harmless says 'filtered out' "${long[@]}" $stage::
    done
    check "their list has only lines that nextest accepts" sh -c '"$0" --list >/run/list && ! grep -v "^[^ ]*: test$" /run/list' "${long[0]}"
    check "a long test passes" passes "${long[@]}" source::sim-worlds
    check "it fails if it hangs and is terminated" harmless interrupted TERM cargo "${long[@]}" source::sim-worlds
    check "and keeps its log" ls target/test-logs/release.source.sim-worlds.*/output
    stand_in /run/skipping/cargo 'echo "skip  something: a tool is missing"'
    local PATH=/run/skipping:$PATH
    check "one that skips is ignored" says '0 passed; 0 failed; 1 ignored' "${long[@]}" source::sim-worlds
    NEXTEST=1 check "but fails in the release check" says '0 passed; 1 failed' "${long[@]}" source::sim-worlds
}

tasks() {
    local task policy=/usr/sbin/policy-rc.d
    local -x CARGO_HOME=/run/cargo
    enter_clone "$project"
    for task in demo test setup; do tries apt-get xtask $task; done
    stand_in /run/bin/xz cat
    tries xz xtask dist
    for task in nightly 'packages container'; do
        # shellcheck disable=SC2086
        interrupts mmdebstrap xtask $task
    done
    # With stand-ins, the packages for the second stage cannot be built.
    check "xtask nightly" harmless says '<== source: done' xtask nightly source cluster
    check "it rejects a misspelt name before the first stage" sh -c '! xtask nightly source misspelt >/run/rejected 2>&1 &&
        grep "^xtask: .*misspelt" /run/rejected && ! grep "==> source" /run/rejected'
    rm /run/bin/xz
    # shellcheck disable=SC2086
    for task in 'test --all' 'packages rpm --build-only' 'repository KEY' release; do interrupts apt-get xtask $task; done

    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin /run/policy
    cp /run/policy $policy
    check "an existing policy-rc.d stays" harmless xtask setup
    rm $policy
    check "with the real apt, a new package starts no service" starts_no_service
}
starts_no_service() {
    local name
    mv /usr/bin/apt-get.real /usr/bin/apt-get
    for name in sbin/invoke-rc.d bin/deb-systemd-invoke; do stand_in /usr/$name '[ -e /usr/sbin/policy-rc.d ] || touch /run/started'; done
    stand_in /run/apt/it/DEBIAN/postinst 'invoke-rc.d it start; deb-systemd-invoke start it; touch /run/configured'
    printf '%s\n' 'Package: pkg-config' 'Version: 999' 'Architecture: all' 'Maintainer: none' 'Description: none' >/run/apt/it/DEBIAN/control
    (cd /run/apt && dpkg-deb -b it . && dpkg-scanpackages . >Packages) || return
    rm -f /etc/apt/sources.list.d/*
    echo 'deb [trusted=yes] file:/run/apt ./' >/etc/apt/sources.list
    xtask demo && test -e /run/configured && test ! -e /run/started
}

becomes_live() {
    local name
    for name in qnetd/hooks.d qdevice-hooks.d; do
        stand_in /etc/corosync/$name/mail 'echo "hook $*" >>/etc/alarms'
    done
    chmod -R a+rX /etc/corosync
    # A simulated host has its own /run.
    touch /etc/alarms && mount --bind /run/alarms /etc/alarms
    plant /var/lib/corosync-qnetd/state.json /var/lib/corosync/qdevice-servers.json /etc/pve/{corosync.conf,.version} /var/lib/pve-cluster/config.db
    echo 'COROSYNC_QNETD_OPTIONS="-S nss_db_dir=/srv/nssdb"' >/etc/default/corosync-qnetd
    mkdir -p /run/{dbus,corosync-qnetd,corosync-qdevice}
    python3 -B - <<'PYTHON'
import os, select, socket
paths = "dbus/system_bus_socket", "corosync-qnetd/corosync-qnetd.sock", "corosync-qdevice/corosync-qdevice.sock"
listeners = [socket.create_server(("", 5403))] + [socket.create_server("/run/" + path, family=socket.AF_UNIX) for path in paths]
if os.fork() == 0:
    while True:
        for listener in select.select(listeners, [], [])[0]:
            with open("/run/alarms", "a") as alarms:
                print("connection to", listener.getsockname(), file=alarms)
            listener.accept()[0].close()
PYTHON
}
live_machine() { # TESTS
    local test names=(way_down:: arbiter_without_its_state reports_each_problem tool::) scenarios=(ours-ours::doctor)
    [ -z "$ALL_QUICK_TESTS" ] || names=() scenarios=(::ours-ours:: --skip release:: --skip manual:: --test-threads 6)
    enter_clone "$project"
    check "the machine has hooks and sockets" becomes_live
    while read -r test; do
        check "the tests in ${test##*/}" harmless passes "$test" "${names[@]}"
    done <<<"$1"
    check "scenarios on real corosync" harmless "$programs/real-cluster" run "${scenarios[@]}"
    check "the simulated demo" harmless "$programs/loopback-demo"
    # The certificate programs ask a running daemon which database it uses.
    rm /run/corosync-q*/*.sock
    check "the test of the packages" harmless dist/smoke-test "$programs"
}
passes() { "$@" 2>&1 | tee -a /dev/stderr | grep '^test result: ok. [1-9]'; }

# The later stages change the system, so they run only as the first process of the new namespaces.
case $$:${2:-} in
1:copy) enter_copy "$3" ;;
1:inside)
    [ -d /layers/etc ] || exit
    install -m 666 /dev/null /run/alarms
    live_machine "$(grep -v /deps/scripts- <<<"$3")"
    stand_ins "$4"
    builds
    container
    release_scripts
    publication
    long_tests "$(grep /deps/scripts- <<<"$3")"
    tasks
    exit $failed
    ;;
*) start ;;
esac
