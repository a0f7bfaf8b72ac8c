#!/bin/bash
# Publishes two versions in turn on a web server on loopback, as the release workflow does, and uses
# them on a clean Debian 13.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the sourced files share variables.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/lib/signing.sh"
clone=$work/clone publish=$work/clone/dist/publish

set_version() { sed -i "s/^version = .*/version = \"$1\"/" "$clone/Cargo.toml"; }
# refuses REASON COMMAND...
refuses() {
    local output
    output=$("${@:2}" 2>&1) && return 1
    echo "$output"
    grep -q -- "$1" <<<"$output"
}

# Puts the files of a release into $work/first, and the same programs with the version $next into
# $work/second.
make_releases() (
    set -e
    locks "$roots/build-root"
    export QDEVICE_BUILT_DEBS=$packages
    touch "$work/corosync-qdevice-$first.cdx.json"
    "$dist/release.sh" "$packages"/*.tar.xz "$work/corosync-qdevice-$first.cdx.json" "$work/first"
    "$dist/collect.sh" "$packages"/*.tar.xz "$work/second" --define 'dist .next'
    rm "$work"/second/apt/*
    for part in qnetd qdevice; do
        rm -rf "$work/x"
        dpkg-deb -R "$(ours $part)" "$work/x"
        sed -i "s/^Version: .*/Version: $next-1/" "$work/x/DEBIAN/control"
        dpkg-deb -Znone -b "$work/x" "$work/second/apt"
    done
    for file in "$work"/first/corosync-*; do
        name=${file##*/}
        cp "$file" "$work/second/${name/"$first"/"$next"}"
    done
    (cd "$work/second" && find apt rpm corosync-* -type f -exec sha256sum {} + >SHA256SUMS)
    touch "$work"/first/{secret.key,apt/secret.deb,secret.tar.xz}
)

new_key() { with_new_key gpg --armor --export-secret-keys corosync-qdevice; }
# signs_as KEY RELEASE
signs_as() { rm -rf "$work/signed" && SIGNING_KEY=$1 "$publish" sign corosync-qdevice "$work/$2" "$work/signed"; }
deploys() {
    # apt asks only for files that are newer than its own.
    sleep 1
    tar -C "$work/signed/site" -c . | sh_inside 'find /srv/site -mindepth 1 -delete && tar -C /srv/site -x --touch'
}
# The web server shares the loopback interface with this script, and ends with the machine. Sets
# $url.
starts_web_server() {
    inside mkdir /srv/site /root/give
    # Without setsid, the shutdown would suspend nsenter together with the web server, and never
    # finish.
    "$here/lib/sysboot.sh" online "$machine" setsid -f python3 -u -m http.server --bind 127.0.0.1 --directory /srv/site 0 >"$work/web.log" 2>&1
    soon "the web server starts" grep 'port [0-9]' "$work/web.log"
    url=http://127.0.0.1:$(sed -n 's/.* port \([0-9]*\) .*/\1/p' "$work/web.log")
}

# administrator COMMAND: runs it with access to the web server and to Debian's mirror.
administrator() { "$here/lib/sysboot.sh" online "$machine" env DEBIAN_FRONTEND=noninteractive sh -ec "yes | $1"; }
from_manual() {
    check "the manual has: $1" grep -F -- "    $1" "$here/../../$install"
    check "it works" administrator "${1/VERSION/$first-1}"
}
runs_version() { sh_inside "dpkg-query -W corosync-qnetd | grep '[[:space:]]$1-1\$' && corosync-qnetd-tool -s"; }
updates_itself() { administrator 'apt-get update --error-on=any && unattended-upgrade --verbose'; }

before_first_release() {
    rm -rf "$clone" && mkdir "$clone" && cp -R "$here"/../../{dist,debian,Cargo.toml} "$clone" || return
    sed -i -e 's/^Maintainer: .*/Maintainer: A <a@example.org>/' -e "s,^\(Homepage\|Vcs-Browser\): .*,\1: $url," "$clone/debian/control"
    check "the first version may be published" "$publish" check "v$version"
    check "but not with another tag" refuses "use the tag v$version" "$publish" check v1.0.0
    SITE_URL=$url/other check "or on another site" refuses 'correct Homepage' "$publish" check
    sed -i 's/@example.org/@example.invalid/' "$clone/debian/control"
    check "or with a placeholder" refuses placeholders "$publish" check
    sed -i 's/@example.invalid/@example.org/' "$clone/debian/control"
    check "or without the key" refuses 'SIGNING_KEY has no key' signs_as '' first
}

first_release() {
    local command lines
    check "the first version is signed" signs_as "$key" first
    check "and deployed" deploys
    mapfile -t lines < <(curl -fsS "$url/" | sed -n '/^<pre>/,/^<\/pre>/{ /pre>/!p; }')
    check "the site has no file that is not part of the release" test -z "$(find "$work/signed" -name 'secret*')"
    check "the index page has four commands" test "${#lines[@]}" = 4
    sh_inside "echo 'deb $url/missing stable main' >/etc/apt/sources.list.d/broken.list"
    for command in "${lines[@]}"; do
        if [ "$command" = 'apt update' ]; then
            check "$command fails for another source" refuses 'missing.*Release file' administrator "$command"
        else
            check "$command" administrator "$command"
        fi
    done
    inside rm /etc/apt/sources.list.d/broken.list
    check "the arbiter runs" runs_version "$first"
    check "the page has the fingerprint of the installed key" administrator \
        "wget -q -O - $url/ | grep -F \"<code>\$(gpg --show-keys /etc/apt/keyrings/corosync-qdevice.asc | grep -Eo '[0-9A-F]{40}')</code>\""
    check "the version cannot be published again" refuses 'already has the version' signs_as "$key" first
    set_version 3.9.9
    check "nor can a lower one" refuses 'already has the version' "$publish" check
}

second_release() {
    set_version "${next/\~/-}"
    check "the next version needs its own files" refuses 'does not have the version' signs_as "$key" first
    check "and the same key" refuses 'not signed with the key' signs_as "$(new_key 2>/dev/null)" second
    sh_inside 'for file in /srv/site/apt/corosync-qnetd_*.deb; do echo >>"$file"; done'
    check "a changed earlier package is not signed" refuses 'files above differ' signs_as "$key" second
    sh_inside 'truncate -s -1 /srv/site/apt/corosync-qnetd_*.deb; mv /srv/site/rpm /srv/rpm'
    check "and a missing one is not dropped" refuses 'cannot download' signs_as "$key" second
    inside mv /srv/rpm /srv/site/rpm
    check "the next version is signed" signs_as "$key" second
    check "an existing directory is not replaced" refuses 'already exists' "$publish" sign corosync-qdevice "$work/second" "$work/signed"
    check "its jobs may publish it" "$publish" newest
    check "the next version is deployed" deploys
    check "its jobs can be repeated" "$publish" newest
    set_version "$version"
    check "but not those of the first version" refuses 'too late' "$publish" newest

    check "unattended-upgrades runs" updates_itself
    check "and leaves the arbiter alone" runs_version "$first"
    from_manual "echo 'Unattended-Upgrade::Origins-Pattern { \"origin=corosync-qdevice\"; };' >/etc/apt/apt.conf.d/51corosync-qdevice"
    check "unattended-upgrades runs again" updates_itself
    check "and updates the arbiter" runs_version "$next"
    from_manual 'apt list --all-versions corosync-qnetd'
    from_manual 'apt install --allow-downgrades corosync-qnetd=VERSION'
    from_manual 'apt-mark hold corosync-qnetd'
    check "unattended-upgrades runs once more" updates_itself
    check "the earlier version stays" runs_version "$first"

    set_version 99.0.0-rc.1
    check "a pre-release cannot follow a release" refuses 'publish only final versions' "$publish" check
}

other_files() {
    give "$work"/signed/assets/* "$here/../../rpm/macros"
    check "the assets have names without a version, and signed checksums" sh_inside 'cd /root/give && gpg --no-autostart --import key.asc &&
        gpg --verify SHA256SUMS.asc SHA256SUMS && for name in qnetd.deb qdevice.deb qnetd.rpm qdevice.rpm qdevice.src.rpm qdevice.tar.xz; do
            grep " corosync-$name$" SHA256SUMS | sha256sum --check || exit; done'
    check "the tools of packagers are installed" administrator 'apt-get install --no-install-recommends devscripts libwww-perl dnf rpm skopeo xz-utils'
    check "the rpm packages are signed" sh_inside 'cd /root/give && rpm --import key.asc && test "$(rpm -K ./*.rpm | grep -c "signatures OK")" = 3'
    check "the source rpm unpacks" sh_inside 'cd /root/give && rpmbuild -rp --nodeps --load macros corosync-qdevice.src.rpm'
    check "dnf offers both versions" administrator "dnf --releasever 1 --repofrompath site,$url/rpm repoquery corosync-qnetd | grep -c x86_64 | grep -x 2"
    check "uscan finds the next version" administrator "tar -xf /srv/site/corosync-qdevice-$first.tar.xz -C /root --wildcards '*/debian'
        cd /root/corosync-qdevice-*; sed -i 's|^http[^ ]*|$url/|' debian/watch; uscan; ls ../corosync-qdevice_$next.orig.tar.xz"
    give "$work/second/corosync-qnetd-$next.oci.tar"
    set_version "$next"
    tar -C "$clone" -c . | inside tar -C /root/give -x
    check "the image gets both tags" sh_inside 'cd /root/give && dist/publish image . v1 oci:registry &&
        skopeo inspect oci:registry:v1 && skopeo inspect oci:registry:latest'
}

two_releases() {
    local url key version first next=98.0.0
    version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$here/../../Cargo.toml") first=${version/-/\~}
    say "Two releases on a web server"
    check "their files are made" make_releases
    key=$(new_key 2>/dev/null) && made_root "$roots/publication-root" trixie wget,gpg,unattended-upgrades &&
        up publication "$roots/publication-root" || return
    starts_web_server
    before_first_release
    first_release
    second_release
    other_files
    down
    check "a site that does not answer is not taken for an empty one" refuses 'cannot read' "$publish" check
    rm -rf "$work"/{first,second,signed,x}
}

run_trials
