# Trial of deb.sh: OpenSSL's FIPS mode, with the FIPS module of Debian 13.
# shellcheck disable=SC2154 # The libraries set these variables.

fips_mode() {
    local root=$roots/fips-root db=/etc/corosync/qdevice/net/nssdb server=/etc/corosync/qnetd/nssdb file
    say "OpenSSL in FIPS mode"
    [ -e "$root/usr/bin/pk12util" ] || "$here/lib/mkroot.sh" "$root" trixie libnss3-tools,openssl,openssl-provider-fips || return
    rm -rf "$root/etc/corosync" "$root/root/nss" "$root/etc/ssl/openssl.cnf"
    for file in "$(ours qnetd)" "$(ours qdevice)"; do dpkg-deb --fsys-tarfile "$file" | tar -x -C "$root" ./usr ./etc; done
    in_fips_root 'openssl fipsinstall -quiet -module /usr/lib/*/ossl-modules/fips.so -out /etc/ssl/fipsmodule.cnf'
    cat >"$root/etc/ssl/openssl.cnf" <<'CONF'
openssl_conf = init
.include /etc/ssl/fipsmodule.cnf
[init]
providers = providers
alg_section = algorithms
[providers]
fips = fips_sect
base = base
[base]
activate = 1
[algorithms]
default_properties = fips=yes
CONF
    corosync_conf >"$root/etc/corosync/corosync.conf"
    check "OpenSSL has SHA-256, but no PKCS12KDF" lacks PKCS12KDF in_fips_root 'echo | openssl sha256 && openssl list -kdf-algorithms'
    check "the server makes its certificates" in_fips_root 'corosync-qnetd-certutil -i'
    local create="corosync-qdevice-net-certutil -i -c $server/qnetd-cacert.crt"
    enrols_with -M "$create; corosync-qdevice-net-certutil -r -n trial
        corosync-qnetd-certutil -s -c $db/qdevice-net-node.crq -n trial
        corosync-qdevice-net-certutil -M -c $server/cluster-trial.crt"
    check "NSS imports our file, and exports its own" in_fips_root "cd /root; cp $db/qdevice-net-node.p12 ours.p12
        mkdir nss; certutil -N -d nss --empty-password; pk12util -i ours.p12 -d nss -W ''
        pk12util -o nss.p12 -d nss -n 'Cluster Cert' -W ''"
    enrols_with "-m with our file" "$create; corosync-qdevice-net-certutil -m -c /root/ours.p12"
    enrols_with "-m with the file of NSS" "$create; corosync-qdevice-net-certutil -m -c /root/nss.p12"
    enrols_with --join 'corosync-qnetd-tool token --add trial --host 127.0.0.1 >/root/token
        tail -n 1 /root/token | corosync-qdevice-net-certutil --join -'
    enrols_with --bundle 'corosync-qnetd-certutil --bundle -n trial | sh'
}
in_fips_root() { # COMMANDS
    # shellcheck disable=SC2016 # The inner shell expands these words.
    unshare -n -m -p -f --mount-proc="$root/proc" sh -c 'ip link set lo up &&
        exec chroot "$0" env -i PATH=/usr/sbin:/usr/bin sh -ec "$1"' "$root" "$1"
}
enrols_with() { # WHAT COMMANDS
    check "$1 enrols a node" in_fips_root "rm -rf $db /run/corosync-qnetd; mkdir -p /run/corosync-qnetd /var/lib/corosync-qnetd
        corosync-qnetd -s req; $2
        corosync-qdevice-net-certutil --check | grep \"accepts this node's certificate\""
}
