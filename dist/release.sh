#!/bin/bash
# release.sh TARBALL BILL FILES: puts everything that a release publishes into the folder FILES.
# dist/sign comes next.
#
# TARBALL and BILL are the source and its bill of materials. rpm packages and the container get the
# programs of the Debian packages, which dist/build-in-root has built in the same root.
set -eu
tarball=$(readlink -f "$1") bill=$(readlink -f "$2") files=$3
# shellcheck source=dist/build-root.sh
. "$(dirname "$0")/build-root.sh"
build=$work/build-root/build

"$dist/collect.sh" "$tarball" "$files"
mkdir "$build"
mv "$files" "$build/files"
cp "$tarball" "$bill" "$build/files"
say "Pack the source rpm and the container images"
in_build_root sh -eu <<'SCRIPT'
cd /build
mkdir source
tar -xJf files/*.tar.xz -C source --strip-components=1
# All files in the tarball have the time of the commit.
SOURCE_DATE_EPOCH=$(stat -c %Y source/Cargo.toml)
export SOURCE_DATE_EPOCH
same_times() { find "$1" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +; }
umask 022
rpmbuild --quiet -bs --load source/rpm/macros --define '_topdir /build/rpm' --define '_sourcedir /build/files' --define '_srcrpmdir /build/files' \
    --define '_buildhost localhost' --define 'use_source_date_epoch_as_buildtime 1' --define 'clamp_mtime_to_source_date_epoch 1' \
    source/rpm/corosync-qdevice.spec
time=$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
name=$(basename files/*.tar.xz .tar.xz)
name=corosync-qnetd-${name#corosync-qdevice-}
tag=org.opencontainers.image.ref.name
archive() { tar --sort=name --owner=0 --group=0 --numeric-owner -C "$1" -c .; }
# Docker's classic image store reads only manifest.json, which cannot offer a choice of processors
# under one name.
docker_archive() { # PROCESSOR
    manifest=$(jq -r --arg tag $tag --arg name "$1" '.manifests[] | select(.annotations[$tag] == $name).digest[7:]' oci/index.json)
    rm -rf docker
    mkdir docker
    cp "oci/blobs/sha256/$(jq -r '.config.digest[7:]' "oci/blobs/sha256/$manifest")" docker/config.json
    cp layer.tar docker/
    jq -c -n '[{Config: "config.json", Layers: ["layer.tar"],
        RepoTags: ["localhost/corosync-qnetd:latest", "corosync-qnetd:latest"]}]' >docker/manifest.json
    same_times docker
    archive docker
}
umoci init --layout oci
for package in files/apt/corosync-qnetd_*.deb; do
    debian=$(dpkg-deb -f "$package" Architecture)
    rm -rf programs image
    dpkg-deb -x "$package" programs
    mv programs/usr/bin programs/release
    [ "$debian" = amd64 ] && tools=/ || tools=/opt/$debian
    source/dist/container/image programs image "$tools"
    same_times image
    processor=${debian%hf}
    image=oci:$processor
    umoci new --image "$image"
    # The archive that "umoci insert" writes lacks its end.
    archive image >layer.tar
    umoci raw add-layer --image "$image" --history.created "$time" layer.tar
    umoci config --image "$image" --no-history --created "$time" --architecture "$processor" \
        --config.user 5403:5403 --config.env PATH=/usr/bin --config.exposedports 5403/tcp --config.volume /data \
        --config.entrypoint /usr/bin/start --config.cmd=-s --config.cmd=req --config.stopsignal SIGTERM
    docker_archive "$processor" >"files/$name.docker-$processor.tar"
done
umoci gc --layout oci
# One name for all images: an index with their platforms, which umoci cannot write.
type=application/vnd.oci.image.index.v1+json
jq -c --arg type $type --arg tag $tag '{schemaVersion, mediaType: $type, manifests: [.manifests[] | {mediaType, digest, size,
    platform: {os: "linux", architecture: .annotations[$tag]}} | select(.platform.architecture == "arm").platform.variant = "v7"]}' \
    oci/index.json >platforms
digest=$(sha256sum <platforms | cut -d ' ' -f 1)
jq -c -n --arg type $type --arg tag $tag --arg digest "sha256:$digest" --argjson size "$(wc -c <platforms)" \
    --arg name localhost/corosync-qnetd:latest '{schemaVersion: 2, manifests: [{mediaType: $type, $digest, $size,
    annotations: {($tag): $name, "io.containerd.image.name": $name}}]}' >oci/index.json
mv platforms "oci/blobs/sha256/$digest"
same_times oci
archive oci >"files/$name.oci.tar"

cd files
find . -type f ! -name SHA256SUMS -printf '%P\n' | sort | xargs sha256sum >SHA256SUMS
SCRIPT
mv "$build/files" "$files"
chmod -R a+rX "$files"
rm -rf "$build"
find "$files" -type f -exec ls -l {} +
