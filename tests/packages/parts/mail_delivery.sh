# Cases of mail.sh in which the mail server is away, slow or strict.
# shellcheck disable=SC2016,SC2154 # The machines expand their commands, and mail.sh sets the variables.

mail_settings=/etc/corosync/qdevice-mail.conf

mail_server() { on "$1" "if [ -d /etc/postfix ]; then systemctl $2 postfix; else systemctl $2 exim4; fi"; }
# configure_mail MACHINE POSTFIX EXIM: runs the command for the mail server of that machine, and
# restarts it.
configure_mail() { on "$1" "if [ -d /etc/postfix ]; then $2; else $3; fi" && mail_server "$1" restart; }

# Causes the alarm certificates-kept at once, and returns 2 s later.
fails_to_reload() {
    step server 'cd /etc/corosync/qnetd; mv nssdb away; systemctl reload corosync-qnetd; sleep 2; mv away nssdb; systemctl reload corosync-qnetd'
}

broken_mail_server() {
    mail_server server stop
    check "without a mail server, the test fails" on server '! corosync-qnetd-tool test-hooks'
    check "the doctor says so" on server 'corosync-qnetd-tool doctor | grep "Code: hook-failed"'
    check "the journal has the reason" on server 'journalctl -t corosync-mail | grep "Cannot connect to the mail server"'
    mail_server server start
    soon "the mail server listens again" on server 'ss -Hltn sport 25 | grep .'
    check "with one, the test succeeds" on server 'corosync-qnetd-tool test-hooks'
    check "the doctor says so" on server 'corosync-qnetd-tool doctor | grep "^ok .*mail succeeded"'
    announces "the failed test is not repeated" 'hook-test||' '||'
}

# The arbiter has an alarm as soon as it starts.
late_mail_server() {
    mail_server server stop
    step server 'systemctl restart corosync-qnetd'
    fails_to_reload
    mail_server server start
    announces "the mail server starts 2 s after the arbiter" 'certificates-kept||' '||'
}

absent_mail_server() {
    mail_server server stop
    forget_history
    loses_power node2 3
    tries=120 soon "the arbiter has no mail server, so only node1 sends an alarm" has_news mails '|degraded|'
    mail_server node1 stop
    sleep 5
    boots node2
    sleep 130
    mail_server server start
    mail_server node1 start
    announces "the mail servers return after two minutes" 'ok|degraded ok|' 'degraded ok|degraded ok|'
    check "the arbiter's all-clear includes the missed alarm" mailbox_has server ' ago: node2 stopped responding'
}

restart_without_mail_server() {
    local has_failed='corosync-qnetd-tool doctor | grep "Code: hook-failed"'
    forget_history
    mail_server server stop
    loses_power node2 3
    tries=120 soon "the arbiter cannot send its alarm" on server "$has_failed"
    step server 'systemctl restart corosync-qnetd'
    soon "the doctor still says so after a restart" on server "$has_failed"
    mail_server server start
    announces "the mail server returns" 'degraded|degraded|'
    boots node2
    announces "so does node2" 'ok|ok|'
}

slow_mail_server() {
    local macros=/etc/exim4/exim4.conf.localmacros begin
    check "the mail server greets after 12 s" configure_mail server \
        'postconf smtpd_delay_reject=no "smtpd_client_restrictions=sleep 12"' "echo 'acl_smtp_connect = accept delay=12s' >$macros"
    begin=$SECONDS
    step server 'corosync-qnetd-tool test-hooks'
    check "the test took at least that long" test $((SECONDS - begin)) -ge 12
    fails_to_reload
    announces "an alarm" 'hook-test certificates-kept||' '||'
    configure_mail server 'postconf -X smtpd_delay_reject smtpd_client_restrictions' "rm $macros"
}

# The hosts have short names. node3 is a relay that rejects such senders.
strict_relay() {
    local root=$roots/trixie-postfix-root
    check "the relay is installed" made_root "$root" trixie corosync,libnss3-tools,postfix
    plugs_in node3 4 && node_root=$root boots node3
    check "it requires full domain names" configure_mail node3 'postconf myhostname=relay.example.org mydestination=example.org \
        inet_interfaces=all smtpd_peername_lookup=no smtpd_sender_restrictions=reject_non_fqdn_sender' false
    sends_through_relay server corosync-qnetd-tool
    sends_through_relay node1 corosync-qdevice-tool
}
sends_through_relay() { # MACHINE TOOL
    step "$1" "echo $1 >/etc/mailname"
    check "$1 uses the relay" configure_mail "$1" 'postconf "relayhost=[10.0.0.4]" myorigin=/etc/mailname default_transport=smtp' \
        "sed -i -e \"/^dc_eximconfig_configtype/s/=.*/='smarthost'/\" -e \"/^dc_smarthost/s/=.*/='10.0.0.4'/\" /etc/exim4/update-exim4.conf.conf"
    documented "$1" "echo to=root@example.org >$mail_settings" docs/guide/monitoring.md
    check "without any domain name, the test fails and names the setting" on "$1" \
        "! $2 test-hooks >/run/said && grep from=ADDRESS /run/said"
    soon "the relay does reject that mail" on node3 "journalctl | grep '@$1>: Sender address rejected'"

    step "$1" "echo from=$1@example.net >>$mail_settings; $2 test-hooks"
    soon "with that setting, the mail arrives" on node3 "grep -r '^Return-Path: <$1@example.net>' /var/mail"

    step "$1" "sed -i /^from=/d $mail_settings; echo $1.example.net >/etc/mailname"
    mail_server "$1" restart
    step "$1" "$2 test-hooks"
    soon "so it does with the domain of the mail server" on node3 "grep -r '^Return-Path: <.*@$1.example.net>' /var/mail"
}

# relayed PATTERN: whether a mail of a node has reached the relay of strict_relay with such a
# subject.
relayed() { mailbox_has node3 '^Subject: corosync-qdevice' | grep "$1"; }

# node1 starts alone, as one of four nodes with names of 30 letters.
long_names() {
    local conf=/etc/corosync/corosync.conf name=production-database-in-berlin id
    forget_history
    step node2 'systemctl stop corosync'
    step node1 "systemctl stop corosync; cp $conf /root/two-nodes; sed -i 's/name: node/name: $name/' $conf"
    step server 'systemctl stop corosync-qnetd'
    for id in 3 4; do
        step node1 "sed -i '/^nodelist/a node {\\nname: $name$id\\nnodeid: $id\\nring0_addr: 10.0.0.1$id\\n}' $conf"
    done
    step node1 'systemctl start corosync corosync-qdevice'
    tries=320 soon "the relay gets an alarm with long lines" relayed '(inquorate)$'
    step server 'systemctl start corosync-qnetd'
    step node1 "systemctl stop corosync; cp /root/two-nodes $conf; systemctl start corosync corosync-qdevice"
    step node2 'systemctl start corosync corosync-qdevice'
    tries=120 soon "and its all-clear" relayed '(ok)$'
}

removed_device() {
    check "the hook fails if a wrapper passes it a single event" fails on node1 \
        'COROSYNC_EVENT=health-changed COROSYNC_EVENT_SOURCE=qdevice /usr/share/corosync-qdevice/hooks/mail'
    soon "and says why" finds node1 journalctl 'Add that line to your wrapper'
    step node2 'ip route add blackhole 10.0.0.1/32'
    tries=120 soon "node1 reports that node2 has lost the arbiter" relayed 'node2 is not connected to'
    step node2 "$tool remove --yes"
    # The daemon must keep notifying systemd while it waits for a hook that takes longer than its
    # watchdog timeout.
    printf '#!/bin/sh\n# corosync-hook: mail\n/usr/share/corosync-qdevice/hooks/mail; sleep 30\n' |
        "$here/lib/sysboot.sh" in node1 install /dev/stdin /etc/corosync/qdevice-hooks.d/mail
    step node1 "$tool remove --yes"
    check "systemd has not killed the daemon" lacks '[Ww]atchdog timeout' on node1 'journalctl -u corosync-qdevice'
    # systemd kills a delivery that Exim has started within the unit, so the mail may have to wait
    # for a queue run.
    step node1 'sendmail -q'
    check "the wait for the mail is not mistaken for a stalled disk" warns_of_nothing 'stalled disk'
    soon "the removal of its own device closes that alarm" relayed 'no longer monitored (ok)$'
}

# Boots only the arbiter host, and enables its mail hook.
lone_arbiter() { # ROOT
    machines=server cluster_conf=none server_root=$1 lan_up || return
    machines=server deliver ours
    step server 'DEBIAN_FRONTEND=noninteractive dpkg -i ./*.deb'
    link_mail_hook_of_server
    step server 'systemctl restart corosync-qnetd'
}

# has_mails MACHINE USER COUNT
has_mails() { on "$1" "grep -c ^Subject: /var/mail/$2 | grep -x $3"; }

recipients_trial() { # SUITE PACKAGE
    local root=$roots/$1-$2-root macros=/etc/exim4/exim4.conf.localmacros
    say "A deferred and an unknown recipient: $2 on $1"
    made_root "$root" "$1" "corosync,libnss3-tools,$2" && lone_arbiter "$root" || return
    step server "useradd -m late && useradd -m ops && echo \"o'brien: ops\" >>/etc/aliases && newaliases"
    step server "printf 'to=%s\\n' late@localhost unknown@localhost \"o'brien@localhost\" >$mail_settings"
    check "the mail server defers one recipient" configure_mail server \
        'postconf "smtpd_recipient_restrictions=check_recipient_access inline:{late@localhost=DEFER}"' \
        "echo 'MAIN_ACL_CHECK_RCPT = \${if eq{\$local_part}{late}{defer}{accept verify = recipient}}' >$macros"
    soon "it listens" on server 'ss -Hltn sport 25 | grep .'
    fails_to_reload
    soon "another one gets the alarm" has_mails server ops 1
    fails_to_reload
    soon "and the next one" has_mails server ops 2
    check "the deferred one has neither" on server 'test ! -s /var/mail/late'
    check "the doctor warns" finds server 'corosync-qnetd-tool doctor' hook-failed
    step server 'systemctl restart corosync-qnetd'
    check "the mail server accepts it again" configure_mail server 'postconf -X smtpd_recipient_restrictions' "rm $macros"
    tries=120 soon "it gets both, despite the restart" has_mails server late 2
    sleep 35
    check "and no more" has_mails server late 2
    check "the other one has no duplicate" has_mails server ops 2
    lan_down
}

installs() { online server "DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $1"; }

# These have only a sendmail program. node3 is their relay.
small_mail_servers() {
    local relay=$roots/trixie-postfix-root
    say "Mail servers in the arbiter's sandbox"
    small_root && made_root "$relay" trixie corosync,libnss3-tools,postfix && lone_arbiter "$small_root" || return
    plugs_in node3 4 && node_root=$relay boots node3
    check "the relay is set up" configure_mail node3 \
        'useradd ops; postconf myhostname=relay.example.org mydestination=example.org inet_interfaces=all smtpd_peername_lookup=no' false
    step server "printf '%s\\n' to=ops@example.org from=arbiter@example.org >$mail_settings"
    check "without a mail server, the doctor warns" finds server 'corosync-qnetd-tool doctor' 'has no mail server'
    check "apt knows the packages" online server 'apt-get update'

    check "ssmtp is installed" installs ssmtp
    step server 'echo mailhub=10.0.0.4 >/etc/ssmtp/ssmtp.conf'
    group_cures 1
    check "dma is installed" installs dma
    step server 'echo SMARTHOST 10.0.0.4 >>/etc/dma/dma.conf'
    group_cures 2

    check "nullmailer is installed" installs nullmailer
    check "the group does not help it, and the test says why" finds server 'corosync-qnetd-tool test-hooks' \
        "nullmailer cannot send from the arbiter's systemd sandbox"
    check "Exim replaces it" installs exim4-daemon-light
    step server "systemctl restart exim4; echo to=root >$mail_settings"
    soon "the test then succeeds" on server 'corosync-qnetd-tool test-hooks'
    check "and so does the doctor" doctor_lacks server corosync-qnetd-tool '.code == "hook-failed"'
    lan_down
}
group_cures() { # NUMBER OF THE MAIL
    step server 'usermod -G "" coroqnetd && systemctl restart corosync-qnetd'
    step server '! corosync-qnetd-tool test-hooks'
    says 'systemd sandbox'
    documented server "$(sed -n 's/.*Run "\(usermod[^"]*\)".*/\1/p' "$work/output" | grep . || echo false)" docs/guide/monitoring.md
    step server 'corosync-qnetd-tool test-hooks'
    soon "the mail arrives" has_mails node3 ops "$1"
}
