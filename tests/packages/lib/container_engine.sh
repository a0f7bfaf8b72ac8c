# Library for Docker and podman: a stand-in for Debian's image, and questions to the container.
# shellcheck disable=SC2016,SC2034,SC2154 # The machines expand these words, and the trials share variables.

container_guide=dist/container/README.md
image=localhost/corosync-qnetd

docker_root() { made_root "$roots/docker-root" trixie docker.io,docker-cli,docker-compose,docker-buildx,iptables,git; }
packages_of_build() { sed -n 's/.*--no-install-recommends \([^&]*\).*/\1/p' "$here/../../dist/container/Containerfile" | xargs -n 1; }

# The machines reach no mirror, so this Debian has some packages in a local repository.
offline_debian() ( # FOLDER PACKAGES
    root=$roots/${1##*/} list="corosync-qnetd $2"
    locks "$root"
    if [ "$(cat "$root.made" 2>/dev/null)" != "$list" ]; then
        rm -rf --one-file-system "$root"
        bootstrap bookworm "$root" --variant=minbase --customize-hook="chroot \"\$1\" sh -c 'mkdir -p /srv/debs/partial &&
            apt-get install -y -d --reinstall -o Dir::Cache::Archives=/srv/debs --no-install-recommends $list'" || return
        (cd "$root/srv/debs" && dpkg-scanpackages . >Packages) || return
        echo 'deb [trusted=yes] file:/srv/debs ./' >"$root/etc/apt/sources.list"
        printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
        echo "$list" >"$root.made"
    fi
    rm -rf "$1" && cp -a "$root" "$1"
)

# Debian with stand-ins for cargo and rustc, which copy finished programs. They append the daemon's
# main.rs to the daemon, so that a change of that file gives another program.
prebuilt_image() (
    root=$work/prebuilt-image package=$work/compilers compilers='ca-certificates|cargo-web|rustc-web|gcc|pkg-config|libssl-dev'
    offline_debian "$root" "binutils libc6 $(packages_of_build | grep -Evx "$compilers" | xargs)" || exit
    rm -rf "$package"
    mkdir -p "$package"/{DEBIAN,usr/bin} "$root/opt/release"
    cp "$packages"/release/corosync-qnetd* "$root/opt/release" &&
        rustc --edition 2024 -o "$root/opt/take-database" "$here/../../dist/container/take-database/src/main.rs" || exit
    install /dev/stdin "$package/usr/bin/cargo" <<'SCRIPT'
#!/bin/sh -e
case $1 in
build) echo Compiling && mkdir target && cp -r /opt/release target && cat qnetd/src/main.rs >>target/release/corosync-qnetd ;;
tree) mkdir -p vendor/none-0 && echo 'none v0|MIT' ;;
esac
SCRIPT
    printf '#!/bin/sh\ncp /opt/take-database usr/bin\n' | install /dev/stdin "$package/usr/bin/rustc"
    printf '%s\n' 'Package: compilers' 'Version: 1' 'Architecture: all' 'Maintainer: none' 'Description: Stand-ins' \
        'Depends: binutils, libssl3' "Provides: ${compilers//|/, }" >"$package/DEBIAN/control"
    dpkg-deb -b "$package" "$root/srv/debs" && cd "$root/srv/debs" && dpkg-scanpackages . >Packages
)

# contained COMMAND: runs it in the container "qnetd".
contained() { on "${arbiter_host:-server}" "$engine exec qnetd $1"; }
container_serves() { tries=120 soon "the container serves" contained 'corosync-qnetd-tool -s'; }
container_votes() { test "$(contained 'corosync-qnetd-tool -l -v' | grep -c -e 'Vote:.*(ACK)' -e 'TLS active:.*Yes')" = 4; }
has_clean_doctor() { contained 'corosync-qnetd-tool doctor' | tee /dev/stderr | grep '^Summary: no errors, no warnings'; }
