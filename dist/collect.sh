#!/bin/bash
# collect.sh TARBALL FILES [OPTION...]: puts the Debian packages into FILES/apt, and rpm packages of
# the same programs into FILES/rpm.
#
# dist/build-in-root must have built the Debian packages from TARBALL. The options are for rpmbuild.
# dist/sign makes repositories of the folders.
set -eu
tarball=$(readlink -f "$1") files=$2
shift 2
# shellcheck source=dist/build-root.sh
. "$(dirname "$0")/build-root.sh"
build=$work/build-root/build packages=${QDEVICE_BUILT_DEBS:-$packages}
require_own "$files"

say "Pack the same programs as rpm"
rm -rf "$build"
mkdir -p "$build"/{source,target/release,rpm/SOURCES,files/apt,files/rpm}
cp "$tarball" "$build/rpm/SOURCES"
tar -xJf "$tarball" -C "$build/source" --strip-components=1 --wildcards '*/rpm/corosync-qdevice.spec' '*/rpm/macros'
cp "$packages"/*.deb "$build/files/apt"
for part in qnetd qdevice; do
    dpkg-deb -x "$(ours $part)" "$build/programs"
done
mv "$build"/programs/usr/*bin/* "$build/target/release"
mv "$build/programs/usr/libexec/corosync-qnetd-mail" "$build/target/release/corosync-mail-hook"
# All files in the tarball have the time of the commit.
in_build_root env SOURCE_DATE_EPOCH="$(stat -c %Y "$build/source/rpm/macros")" \
    rpmbuild --quiet -bb --nodeps --nocheck --load /build/source/rpm/macros --define '_topdir /build/rpm' --define 'programs /build/target' \
    --define '_buildhost localhost' --define '__os_install_post %{nil}' --define 'use_source_date_epoch_as_buildtime 1' \
    --define 'clamp_mtime_to_source_date_epoch 1' "$@" /build/source/rpm/corosync-qdevice.spec
mv "$build"/rpm/RPMS/*/*.rpm "$build/files/rpm"
rm -rf "$files"
mv "$build/files" "$files"
rm -rf "$build"
