# Trial of deb.sh: apt and dnf install from the signed repositories, and refuse what was changed.
# shellcheck disable=SC2154 # The libraries set these variables.

# Prints the folder of a root that has both package managers, and all that our packages depend on.
installing_root() { made_root "$roots/$1" "$1" corosync,libnss3-tools,wget,gpg,dnf,rpm >&2 && echo "$roots/$1"; } # SUITE

signed_repositories() {
    # shellcheck disable=SC2034 # step counts the commands in it.
    local commands=0 url=http://127.0.0.1 suite root manager
    check "the repositories are made and signed" make_sites
    rm -rf "$site-foreign" && cp -r "$site-next" "$site-foreign"
    check "another key signs a copy of the update" signs "$site-foreign"
    for suite in bookworm trixie; do
        root=$(installing_root $suite) || return
        for manager in apt dnf; do
            say "Signed repository: $manager on $suite"
            up signed "$root" || return
            publishes signed "$site"
            installs_with_$manager
            down
        done
    done
    rm -rf "$site-foreign"
}

# Changes two bytes in the server's package on the web server. Its size stays.
changes_package() { # ENDING
    check "somebody changes the published package" sh_inside "file=\$(ls /srv/site/*/corosync-qnetd[-_]4*.$1) && cp \$file /run/before &&
        printf '\\377\\000' | dd of=\$file bs=1 seek=100000 conv=notrunc && ! cmp \$file /run/before"
}
# is_refused COMMAND REASON
is_refused() {
    check "refused: $1 ($2)" sh_inside "! $1 >/run/refusal 2>&1 && grep -E '$2' /run/refusal || ! cat /run/refusal"
}

installs_with_apt() {
    local version="dpkg-query -W -f '\${Version}\n' corosync-qnetd" update='apt-get install -y -q corosync-qnetd'
    sh_inside ': >/etc/apt/sources.list; mkdir /root/give'
    adds_repository signed
    documented signed 'apt install corosync-qnetd' "$install"
    documented signed 'apt install corosync-qdevice' "$install"
    check "the server runs, and will after a boot" sh_inside 'systemctl is-active corosync-qnetd && systemctl is-enabled corosync-qnetd'
    check "the node gets a certificate" enrol
    check "corosync and the device start" inside systemctl restart corosync corosync-qdevice
    soon "its cluster is quorate" is_quorate

    publishes signed "$site-foreign"
    is_refused 'apt-get update --error-on=any' 'NO_PUBKEY|Missing key'
    publishes signed "$site-next"
    changes_package deb
    documented signed 'apt update' "$install"
    is_refused "$update" 'Hash Sum mismatch'
    sh_inside 'cd /srv/site/apt && apt-ftparchive packages . >Packages && rm Packages.xz /var/lib/apt/lists/127*'
    is_refused 'apt-get update --error-on=any' 'Hash Sum mismatch|unexpected size'
    check "the first version is still installed" sh_inside "$version | grep -v next"

    publishes signed "$site-next"
    documented signed 'apt update' "$install"
    step signed "$update corosync-qdevice"
    check "the update is installed" sh_inside "$version | grep next"
    soon "the node has the vote" is_connected
}

# Debian's dnf does not know what dpkg has installed. So a package without files provides what ours
# require.
provides_requirements() {
    {
        printf '%s\n' 'Name: debian' 'Version: 1' 'Release: 1' 'Summary: Stand-in' 'License: BSD-3-Clause'
        rpm -qp --nosignature --requires "$site"/rpm/*.rpm | sed -e '/^rpmlib(/d' -e '/^config(/d' -e 's/ .*//' -e 's/^/Provides: /'
        printf '%s\n' %description %files
    } >"$work/debian.spec"
    rpmbuild --define "_topdir $work/stand-in" -bb "$work/debian.spec" && give "$work"/stand-in/RPMS/*/*.rpm &&
        sh_inside 'dnf -y --disablerepo corosync-qdevice install /root/give/debian-*.rpm'
}
installs_with_dnf() {
    local update='dnf -y --refresh upgrade corosync-qnetd' version='dnf -C -q --disablerepo corosync-qdevice list --installed corosync-qnetd'
    sed -n -e "s#=URL/#=$url/#" -e '/^    \[corosync-qdevice\]/,/^$/s/^    //p' "$here/../../$install" |
        sh_inside 'mkdir -p /etc/yum.repos.d /etc/dnf/vars /root/give && cat >/etc/yum.repos.d/corosync-qdevice.repo
            echo 1 >/etc/dnf/vars/releasever'
    check "the dependencies count as installed" provides_requirements
    step signed 'dnf -y install corosync-qnetd corosync-qdevice'
    check "the server starts" sh_inside 'corosync-qnetd-certutil -i && systemctl daemon-reload && systemctl start corosync-qnetd'
    check "the node gets a certificate" enrol
    check "corosync and the device start" inside systemctl restart corosync corosync-qdevice
    soon "its cluster is quorate" is_quorate

    publishes signed "$site-foreign"
    sh_inside 'cat >/srv/site/key.asc' <"$site/key.asc"
    is_refused "$update" 'repomd.xml GPG signature verification error'
    # The packages have signatures of their own.
    is_refused "$update --setopt corosync-qdevice.repo_gpgcheck=0" 'GPG check FAILED'
    publishes signed "$site-next"
    changes_package rpm
    inside dnf -q clean all
    is_refused "$update" "checksum doesn.t match"
    check "the first version is still installed" sh_inside "$version | grep corosync-qnetd | grep -v next"

    publishes signed "$site-next"
    step signed "$update corosync-qdevice"
    check "the update is installed" sh_inside "$version | grep next"
    soon "the node has the vote" is_connected
}
