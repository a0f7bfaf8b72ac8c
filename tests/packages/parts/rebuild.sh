# shellcheck shell=bash
# A trial of what the arbiter remembers: its clusters, its history, and all that a restore needs.
# shellcheck disable=SC2034,SC2154 # The other files of the trials set and read these variables.

rebuilt_arbiter() {
    local commands=0 token hooks=/etc/corosync/qnetd/hooks.d
    local settings="/etc/default/corosync-qnetd /etc/corosync/qdevice-mail.conf $hooks/*"
    local describe="stat -c '%N %U %G %a' $settings && cat $settings"
    local install_sendmail="printf '#!/bin/sh\\ncat | logger\\n' | install /dev/stdin /usr/sbin/sendmail"
    say "An arbiter is destroyed and rebuilt"
    installed_machines "$small_root" || return
    all_join
    step server "echo 'COROSYNC_QNETD_OPTIONS=\"-s req -m 77\"' >/etc/default/corosync-qnetd"
    step server '(echo to=ops@example.org; echo from=arbiter@example.org) >/etc/corosync/qdevice-mail.conf'
    step server "ln -s /usr/share/corosync-qnetd/hooks/mail $hooks/"
    step server "$install_sendmail"
    step server "printf '#!/bin/sh\\nlogger own-hook-ran\\n' | install -g coroqnetd -m 755 /dev/stdin $hooks/own"
    step server 'systemctl restart corosync-qnetd'
    step server 'corosync-qnetd-certutil --bundle -n gone >gone.sh'
    step server 'corosync-qnetd-certutil --bundle -n waiting >waiting.sh'
    soon "the nodes are back" votes 2
    check "the listing has every cluster" has_states 'gone enrolled trial connected waiting enrolled'

    for _ in 1 2; do
        documented server 'corosync-qnetd-tool backup /root/qnetd.tar --yes >/dev/null' docs/guide/tasks.md
    done
    documented server 'corosync-qnetd-tool restore /root/qnetd.tar --dry-run' docs/guide/tasks.md
    step server 'corosync-qnetd-tool backup qnetd.tar'
    step server 'corosync-qnetd-tool certs revoke gone --yes'
    check "the revocation asks for a backup" grep 'would undo' "$work/output"
    check "so does the doctor" finds server 'corosync-qnetd-tool doctor' backup-outdated
    check "the history has it" finds server 'corosync-qnetd-tool history gone' 'Revoked the certificate'
    step server 'cp -p /var/lib/corosync-qnetd/state.backup first.backup'
    step server 'corosync-qnetd-tool backup qnetd.tar --yes'
    check "a new backup satisfies the doctor" warns_only_about_clock
    step server 'cp -p first.backup /var/lib/corosync-qnetd/state.backup && systemctl stop corosync-qnetd'
    step server 'corosync-qnetd-tool restore qnetd.tar --yes'
    check "so does a current backup from another arbiter" lacks backup-outdated on server 'corosync-qnetd-tool doctor; test $? -le 2'
    on server "$describe" >"$work/before"
    on server 'cat /root/give/qnetd.tar' >"$work/qnetd.tar"

    "$here/lib/sysboot.sh" down server --wipe
    server_root=$small_root boots server || return
    machines=server deliver ours
    machine=server give "$work/qnetd.tar"
    documented server 'apt install ./corosync-qnetd.deb' docs/guide/lost-arbiter.md
    documented server 'corosync-qnetd-tool restore qnetd.tar' docs/guide/lost-arbiter.md
    cat "$work/output"
    check "it keeps the file that it replaces" on server 'grep "^#COROSYNC" /etc/default/.corosync-qnetd.old-*'
    check "options, mail settings and hooks are as before" diff "$work/before" <(on server "$describe")
    check "the daemon has the options" finds server 'corosync-qnetd-tool -s --json' '"maximum":77'
    check "the backup has the addresses, but no requirement of TLS" on server \
        'tar -xOf /root/give/qnetd.tar --wildcards "*settings.tar" | tar -xO clusters | grep "\"requires_tls\":false.*10.0.0.2"'
    soon "the nodes have the vote" votes 2
    soon "it learns again that the cluster requires TLS" on server \
        'grep "\"requires_tls\":true" /var/lib/corosync-qnetd/state.clusters'
    check "the doctor misses the mail server" finds server 'corosync-qnetd-tool doctor' 'has no mail server'
    step server "$install_sendmail"
    step server 'corosync-qnetd-tool test-hooks'
    soon "the hook runs" finds server 'journalctl' own-hook-ran
    soon "mail goes to the same address" finds server 'journalctl' 'To: ops@example.org'
    check "the cluster is still revoked" finds server 'corosync-qnetd-tool doctor' '1 certificate is revoked'

    step server 'systemctl stop corosync-qnetd && cp -p /var/lib/corosync-qnetd/state.json served && systemctl start corosync-qnetd'
    soon "the nodes are back" votes 2

    step node1 'mkdir -p /var/lib/prometheus/node-exporter && systemctl enable --now corosync-qdevice-textfile.timer'
    step node2 'corosync-qdevice-tool remove --yes'
    step node1 'corosync-qdevice-tool remove --yes'
    step node1 "$(sed -n 's/.*metrics timer.*run: //p' "$work/output" | grep .  || echo false)"
    check "the advice of remove stops the timer" fails on node1 'systemctl is-active corosync-qdevice-textfile.timer'
    step server 'corosync-qnetd-tool certs revoke trial --yes'
    check "the listing shows the revocation" has_states 'trial revoked waiting enrolled'
    step server 'corosync-qnetd-tool forget trial'
    soon "forget removes the cluster" has_states 'waiting enrolled'
    step server 'corosync-qnetd-tool token trial'
    step server 'systemctl stop corosync-qnetd'
    check "the history needs no daemon" finds server 'corosync-qnetd-tool history trial --events' 'node1 of cluster trial'
    unusable_options
    lan_down
}

# Restores a backup of another arbiter, whose options would harm this one.
unusable_options() {
    local options=/etc/default/corosync-qnetd other=/srv/other/nssdb state=/var/lib/corosync-qnetd/state.json
    step server "cp $options own && mkdir /srv/other && corosync-qnetd-certutil --database $other -i"
    step server "echo 'COROSYNC_QNETD_OPTIONS=\"-S nss_db_dir=$other\"' >$options && corosync-qnetd-tool backup other.tar"
    step server "echo 'COROSYNC_QNETD_OPTIONS=\"-l 192.0.2.9\"' >$options && corosync-qnetd-tool backup address.tar"
    step server "echo 'COROSYNC_QNETD_OPTIONS=\"-m 5\"' >$options && corosync-qnetd-tool backup limit.tar"
    step server "cp own $options"
    check "another database does not replace one in use" finds server \
        'corosync-qnetd-tool restore /root/give/other.tar --yes 2>&1' 'has signed certificates'
    step server 'rm -r /etc/corosync/qnetd/nssdb && corosync-qnetd-tool restore address.tar --yes'
    check "a foreign address is not activated" on server "cmp /root/give/own $options && grep 192.0.2.9 $options.from-backup"
    step server "systemctl stop corosync-qnetd && rm -f $state && rm -r /etc/corosync/qnetd/nssdb"
    step server 'corosync-qnetd-tool restore limit.tar --yes'
    check "the arbiter's own options stay" on server "cmp /root/give/own $options && grep 'm 5' $options.from-backup"
    step server "systemctl stop corosync-qnetd && cp -p served $state && : >$options && rm -r /etc/corosync/qnetd/nssdb"
    step server 'corosync-qnetd-tool restore limit.tar --yes'
    check "so do the defaults of an arbiter that has served" on server "test ! -s $options"
    step server "systemctl stop corosync-qnetd && rm -rf /srv/other /etc/corosync/qnetd/nssdb $state"
    step server 'corosync-qnetd-tool restore other.tar --yes'
    check "a new arbiter gets the database that the options name" on server "grep $other $options && corosync-qnetd-tool -s"
}

has_states() { # NAMES AND STATES
    diff <(echo "$1") <(on server 'corosync-qnetd-tool clusters' | awk 'NR > 1 { print $1, $2 }' | xargs)
}
