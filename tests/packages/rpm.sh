#!/bin/bash
# Tries the shipped rpm packages under a real systemd, and builds the spec without a network.
# "rpm.sh TARBALL" only builds it.
#
# Root, rpm, rpmlint and mmdebstrap are needed. The root is a Debian one, because no other can be
# had from Debian's mirror: dependencies are not resolved (--nodeps), and what systemd's package
# does on Fedora is done by a stand-in.
# shellcheck disable=SC2016 # The machines expand these words.
set -u
. "$(dirname "$0")/lib/common.sh"
top=$roots/rpm files=$work/files

build() { # TARBALL
    local tarball=$1
    rm -rf "$top"
    mkdir -p "$top/SOURCES" "$top/SPECS"
    cp "$tarball" "$top/SOURCES/"
    tar -xJf "$tarball" -C "$top/SPECS" --strip-components=2 --wildcards '*/rpm/corosync-qdevice.spec' '*/rpm/rpmlint.toml' '*/rpm/macros'
    # --with rustup, and no dependencies: the host's rpm knows none of the host's Debian packages.
    with_progress "$top/build.log" unshare -n sh -c 'ip link set lo up && exec nice "$@"' sh rpmbuild --define "_topdir $top" --with rustup --nodeps \
        --load "$top/SPECS/macros" -bb "$top/SPECS/corosync-qdevice.spec"
}

stand_in() {
    sh_inside 'cat >/usr/lib/systemd/systemd-update-helper; chmod 755 /usr/lib/systemd/systemd-update-helper' <<'HELPER'
#!/bin/sh
command=$1; shift
systemctl daemon-reload
case $command in
install-system-units) systemctl preset "$@" ;;
remove-system-units) systemctl disable --now "$@" ;;
mark-restart-system-units) systemctl try-restart "$@" ;;
esac
HELPER
}
rpm_in() { sh_inside "cd /root/give && rpm $*"; }
# rpm's places differ.
listed_for_rpm() {
    { listed "$1"; echo "644 /usr/lib/systemd/system/corosync-$1.service.d/00-directories.conf"
        [ "$1" != qnetd ] || echo 644 /usr/lib/systemd/system/corosync-qnetd.service.d/selinux.conf; } |
        sed -e 's#vendor-completions/#site-functions/#' -e 's#/usr/share/corosync-qdevice/default#/etc/sysconfig#' \
            -e "s#/usr/lib/nagios#$(rpm -E '%{_libdir}')/nagios#" | sort
}
has_what_is_listed() { diff <(listed_for_rpm "$1") <(installed rpm -ql "corosync-$1"); }
leftovers() {
    lacks . sh_inside 'find / -ignore_readdir_race -xdev \( -path /proc -o -path /sys -o -path /root -o -path /tmp -o -path /var/log -o -path "/var/tmp/systemd-private*" \) -prune -o \
        \( -name "*corosync-qnetd*" -o -name "*corosync-qdevice*" \) ! -name "*.rpmsave" ! -path "/var/lib/corosync-qnetd*" \
        ! -path "*/heartbeat/*" ! -name "*ocf_heartbeat_*" -print'
}

installed_rpm() {
    say "Installed, started, verified, erased"
    up rpm "$trial_root" || return
    stand_in
    give "$files"/rpm/*.rpm
    check "installs" rpm_in --nodeps -i ./*.rpm
    check "the user of the server was made before its files" sh_inside 'test "$(stat -c "%U:%G %a" /etc/corosync/qnetd)" = "coroqnetd:coroqnetd 770"'
    check "the server's package has what dist/contents lists" has_what_is_listed qnetd
    check "so has the device's" has_what_is_listed qdevice
    check "verifies" rpm_in --nodeps -V corosync-qnetd corosync-qdevice
    check "certificates are made by hand" inside corosync-qnetd-certutil -i
    check "the server starts" inside systemctl start corosync-qnetd
    check "without NoNewPrivileges, with which SELinux would refuse it" sh_inside \
        'grep "NoNewPrivs:.*0" /proc/$(systemctl show -P MainPID corosync-qnetd)/status'
    check "both name their crates" sh_inside \
        'test "$(rpm -q --provides corosync-qnetd corosync-qdevice | grep -c "^bundled(crate(tokio)) = 1")" = 2'
    check "all links in the guides lead to a file" links_work
    check "the node gets a certificate" enrol
    check "corosync and the device start" inside systemctl restart corosync corosync-qdevice
    soon "the node has the vote" is_connected
    soon "its cluster is quorate" is_quorate
    check "the timers are off" sh_inside '! systemctl is-enabled corosync-qnetd-textfile.timer corosync-qdevice-textfile.timer'
    check "and can be enabled" inside systemctl enable corosync-qnetd-textfile.timer corosync-qdevice-textfile.timer
    check "verifies while it runs" rpm_in --nodeps -V corosync-qnetd corosync-qdevice
    sh_inside 'sed -i "s/OPTIONS=.*/OPTIONS=\"-m 77\"/" /etc/sysconfig/corosync-qnetd'
    # As from the C packages, which have no scriptlet that restarts a daemon.
    check "an update restarts both and keeps the options" sh_inside 'cd /root/give &&
        pids() { systemctl show -P MainPID corosync-qnetd corosync-qdevice; } && old=$(pids | grep .) &&
        rpm --nodeps -U --force --nopostun *.rpm && pids >/run/pids && ! grep -x "$old" /run/pids &&
        corosync-qnetd-tool -s -v | grep "allowed clients:.*77"'
    soon "the node has the vote" is_connected
    check "erases" rpm_in --nodeps -e corosync-qnetd corosync-qdevice
    check "nothing of it runs" sh_inside '! pidof corosync-qnetd corosync-qdevice'
    check "the changed options are kept aside" inside test -e /etc/sysconfig/corosync-qnetd.rpmsave
    # rpm has no purge: data stays, as with the C packages.
    check "the certificates stay, and which votes were given" inside ls /etc/corosync/qnetd/nssdb/key4.db /var/lib/corosync-qnetd/state.json
    check "and nothing else does" leftovers
    down
}

# A stand-in for the C packages of openSUSE: they do not own the options, but their last script
# deletes them.
update_from_suse() {
    say "Update from a package of openSUSE"
    cat >"$work/suse.spec" <<'SPEC'
Name: corosync-qnetd
Version: 3.0.3
Release: 0
Summary: Stand-in
License: BSD-3-Clause
%description
%files
%postun
rm -f /etc/sysconfig/corosync-qnetd
systemctl try-restart corosync-qnetd
SPEC
    check "the stand-in is built" rpmbuild --define "_topdir $work/suse" -bb "$work/suse.spec"
    up suse "$trial_root" || return
    give "$files"/rpm/corosync-qnetd-4*.rpm "$work"/suse/RPMS/*/*.rpm
    check "installs" rpm_in --nodeps -i corosync-qnetd-3*.rpm
    sh_inside 'mkdir -p /etc/sysconfig; echo "COROSYNC_QNETD_OPTIONS=\"-s req\"" >/etc/sysconfig/corosync-qnetd'
    check "updates" rpm_in --nodeps -U corosync-qnetd-4*.rpm
    check "TLS is still required" sh_inside \
        'corosync-qnetd-certutil -i && systemctl start corosync-qnetd && corosync-qnetd-tool -s | grep "TLS:.*Required"'
    down
}

compiled_spec() {
    say "Build without a network, and without optimisation"
    RUSTFLAGS='-C opt-level=0 -C codegen-units=16' build "$packages"/*.tar.xz || return
    check "rpmlint has no error" rpmlint -c "$top/SPECS/rpmlint.toml" "$top/SPECS/corosync-qdevice.spec" "$top"/RPMS/*/*.rpm
    rm "$files"/rpm/* && cp "$top"/RPMS/*/*.rpm "$files/rpm" && installed_rpm
}

if [ $# = 1 ]; then
    build "$1" && ls -l "$top"/RPMS/*/*.rpm
else
    machines_have rpm && collects "$files" && run_trials
fi
