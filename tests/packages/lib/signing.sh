# Library that signs and publishes repositories, with keys that last for one run.
# shellcheck disable=SC2154 # common.sh sets these variables.

site=$work/site
install=docs/reference/repository.md

# signs FOLDER: signs it with a new key, which is made as the guide says and then deleted.
signs() { with_new_key "$here/../../dist/sign" corosync-qdevice "$1"; }
with_new_key() ( # COMMAND...
    GNUPGHOME=$(mktemp -d) && export GNUPGHOME || exit
    trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
    command=$(grep -o 'gpg --quick-generate-key [^#]*' "$here/../../$install") &&
        eval "${command/gpg/gpg --batch --passphrase ''}" && "$@"
)

# Makes $site as "cargo xtask repository" does, and with the same key $site-next, whose packages
# have a higher version.
make_sites() {
    local part
    collects "$site" && collects "$site-next" --define 'dist .next' && rm "$site-next"/apt/* || return
    for part in qnetd qdevice; do
        rm -rf "$work/x" && dpkg-deb -R "$(ours $part)" "$work/x" && sed -i 's/^Version: .*/&+next/' "$work/x/DEBIAN/control" &&
            dpkg-deb -Znone -b "$work/x" "$site-next/apt" || return
    done
    # shellcheck disable=SC2016 # The inner shell expands these words.
    with_new_key sh -ec 'for folder; do "$0" corosync-qdevice "$folder"; done' "$here/../../dist/sign" "$site" "$site-next"
}

# publishes MACHINE FOLDER: puts a folder on the web server of a machine, which ends with that
# machine.
publishes() {
    # apt asks only for files that are newer than its own.
    sleep 1
    tar -C "$2" -c . | on "$1" 'rm -rf /srv/site && mkdir /srv/site && tar -C /srv/site -x --touch
        systemctl is-active --quiet site || systemd-run --quiet --unit site python3 -m http.server --directory /srv/site 80'
    soon "$1 publishes ${2##*/}" on "$1" 'wget -q -O /dev/null http://127.0.0.1/key.asc'
}

# adds_repository MACHINE: adds the repository at $url.
adds_repository() {
    documented "$1" 'wget -O /etc/apt/keyrings/corosync-qdevice.asc URL/key.asc' $install
    documented "$1" 'gpg --show-keys /etc/apt/keyrings/corosync-qdevice.asc' $install
    documented "$1" "echo 'deb [signed-by=/etc/apt/keyrings/corosync-qdevice.asc] URL/apt ./' >/etc/apt/sources.list.d/corosync-qdevice.list" $install
    documented "$1" 'apt update' $install
}
