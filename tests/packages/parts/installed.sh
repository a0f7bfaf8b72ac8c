# Trials of quick.sh and deb.sh on an installed machine: daemons started by their units as their
# users, and what administrators and their programs do with them.
# shellcheck disable=SC2016 # The machines expand these words.
# shellcheck disable=SC2154 # The libraries set these variables.

# A server and a node of ours on one machine.
as_installed() {
    say "As installed: a server and a node"
    made_root "$roots/polkit-root" bookworm corosync,libnss3-tools,polkitd && up installed "$roots/polkit-root" || return
    # As where a cluster manager starts the server, so the unit has never run.
    inside systemctl mask --quiet corosync-qnetd
    check "installs" install_debs "$(ours qnetd)" "$(ours qdevice)"
    check "all links in the guides lead to a file" links_work
    check "the test in debian/tests passes, without root" smoke_test
    started_by_others
    sh_inside 'systemctl unmask --quiet corosync-qnetd; systemctl start corosync-qnetd'
    check "the node gets a certificate" enrol
    check "corosync and the device start" sh_inside 'systemctl restart corosync && systemctl start corosync-qdevice'
    soon "the node has the vote" is_connected
    monitoring_files
    hung_node
    example_options
    unusable_tokens
    wrong_label
    server_options
    drop_ins_of_rpm
    two_option_files
    permitted_users
    server_hooks
    node_hooks
    node_programs
    certificates_for_tools
    doctors_know_settings
    timers_after_removal
    down
}

smoke_test() { inside runuser -u nobody -- sh -c "$(cat "$here/../../dist/smoke-test")"; }

# The hook, the plugin and the timer of each package are off until the administrator enables them,
# and updates keep that choice.
monitoring_files() {
    local part timer textfiles=/var/lib/prometheus/node-exporter
    inside mkdir -p $textfiles
    for part in qnetd qdevice; do
        timer=corosync-$part-textfile.timer
        check "$part is updated" install_debs "$(ours $part)"
        check "it has no hook" sh_inside "corosync-$part-tool test-hooks | grep 'No hook has run'"
        check "its timer is off" sh_inside "systemctl is-enabled $timer | grep -x disabled && ! systemctl is-active $timer"
        check "the timer is enabled" inside systemctl enable --now $timer
        soon "and writes the metrics" inside grep -x "corosync_${part}_up 1" $textfiles/corosync-$part.prom
        check "$part is updated again" install_debs "$(ours $part)"
        check "the timer stays on" sh_inside "systemctl is-enabled $timer && systemctl is-active $timer"
    done
    soon "the node has the vote" is_connected
}
timers_after_removal() {
    check "the mail hooks are enabled" sh_inside "$(sed -n 's/^    \(ln -sf .*hooks.*\)/\1/p' "$here/../../docs/guide/monitoring.md")
        ls /etc/corosync/qdevice-hooks.d/mail /etc/corosync/qnetd/hooks.d/mail"
    check "the metrics cannot be written" sh_inside 'rm -r /var/lib/prometheus
        ! systemctl start corosync-qnetd-textfile && ! systemctl start corosync-qdevice-textfile'
    check "the packages are removed" inside dpkg -r corosync-qnetd corosync-qdevice
    check "their timers neither run nor have failed" lacks textfile inside systemctl list-units 'corosync-*.timer'
    check "a purge deletes their links" lacks textfile sh_inside 'dpkg -P corosync-qnetd corosync-qdevice >&2 && find /etc/systemd'
    check "and the links of the hooks" lacks hooks inside find /etc -path '/etc/corosync/*'
    check "no unit stays behind as failed" lacks corosync-q inside systemctl --failed
}

# Both files are on every host, as after the commands of the README.
downgrades_only_what_is_installed() {
    local command
    say "A downgrade on a node"
    up downgrade "$small_root" || return
    give "$(ours qnetd)" "$(ours qdevice)"
    check "the node has a later version" sh_inside 'cd /root && dpkg-deb -R give/corosync-qdevice*.deb later &&
        sed -i "s/^Version: .*/&+later/" later/DEBIAN/control && dpkg-deb -Znone -b later later.deb && dpkg -i later.deb'
    command=$(sed -n 's/.*`apt install \([^`]*--allow-downgrades[^`]*\)`.*/\1/p' "$here/../../docs/reference/packages.md")
    check "the documented command runs" sh_inside "cd /root/give && apt-get install -y $command"
    check "the node has the earlier version" lacks later inside dpkg-query -W corosync-qdevice
    check "and no arbiter" fails inside test -e /usr/bin/corosync-qnetd
    down
}

# systemd stops the daemon both for an update and after a crash of corosync.
update_and_crash() {
    say "The history of an update and of a crash"
    up history "$small_root" || return
    check "installs" install_debs "$(ours qnetd)" "$(ours qdevice)"
    check "the node gets a certificate" enrol
    # A missing node would make everything one incident.
    inside sed -zi 's/node {\s*nodeid: 2[^}]*}//' /etc/corosync/corosync.conf
    check "corosync and the device start" sh_inside 'systemctl restart corosync && systemctl start corosync-qdevice'
    soon "the node has the vote" is_connected
    # A failure within five seconds would belong to the start.
    sleep 7
    check "the package is updated" install_debs "$(ours qdevice)"
    soon "the arbiter shows a restart" sh_inside 'corosync-qnetd-tool history | grep "restarted corosync-qdevice"'
    for name in qnetd qdevice; do
        soon "$name counts one planned stop" sh_inside "corosync-$name-tool history --json | grep '\"planned_stops\":1'"
    done
    sleep 7
    sh_inside 'systemctl kill -s KILL corosync'
    soon "the daemon ends with corosync" sh_inside 'pgrep -f "/usr/sbin/corosync-[q]device"; test $? = 1'
    soon "both start again" sh_inside 'systemctl start corosync corosync-qdevice'
    soon "the node reports an unplanned restart" sh_inside \
        'corosync-qdevice-tool history --events | grep "had not recorded a clean stop"'
    soon "the node has the vote" is_connected
    for name in qnetd qdevice; do
        check "$name counts no further one" sh_inside "corosync-$name-tool history --json | grep '\"planned_stops\":1'"
    done
    down
}

# The watchdog of the unit would take a minute.
hung_node() {
    local pid
    pid=$(inside systemctl show --value -p MainPID corosync-qdevice)
    sh_inside "kill -STOP $pid"
    soon "a daemon that hangs is replaced within 30 s" sh_inside \
        "test \$(systemctl show --value -p MainPID corosync-qdevice) != $pid && systemctl is-active corosync-qdevice"
    soon "the node has the vote" is_connected
}

# A server that a cluster manager or an init script starts.
started_by_others() {
    local state=/var/lib/corosync-qnetd/state.json
    check "/etc/default has the options of both, with an example" sh_inside \
        'for name in qnetd qdevice; do grep "^#COROSYNC_.*_OPTIONS=\"-" /etc/default/corosync-$name || exit 1; done'
    check "the package requires certutil, which cluster tools call" sh_inside \
        'dpkg-query -W -f "\${Depends}\n" corosync-qnetd corosync-qdevice | grep -c libnss3-tools | grep -x 2'
    check "a server that the unit has never started saves its state" sh_inside "
        runuser -u coroqnetd -- corosync-qnetd && corosync-qnetd-tool -s && pkill -x corosync-qnetd || exit
        for i in \$(seq 50); do pgrep -x corosync-qnetd || break; sleep 0.1; done; ls $state"
}

# restarts_with OPTIONS...: restarts the server with these options.
restarts_with() {
    sh_inside "echo 'COROSYNC_QNETD_OPTIONS=\"$*\"' >$options; systemctl restart corosync-qnetd"
}
# drop_in LINES: restarts the server with lines of an administrator in its unit; without them,
# removes the last ones.
drop_in() {
    local dir=/etc/systemd/system/corosync-qnetd.service.d
    sh_inside "rm -rf $dir; [ -z '$1' ] || { mkdir $dir; printf '[Service]\n$1\n' >$dir/own.conf; }
        systemctl daemon-reload; systemctl restart corosync-qnetd"
}

runs_with() { sh_inside "ps -o args= \$(systemctl show -P MainPID corosync-$1) | grep -e ' $2\$'"; }
example_options() {
    local example part file
    for example in 'qnetd -s req' 'qdevice -d'; do
        part=${example%% *} example=${example#* } file=/etc/default/corosync-$part
        sh_inside "sed -i 's/^#COROSYNC/COROSYNC/' $file; systemctl reset-failed; systemctl restart corosync-$part"
        check "the example for $part works once it is uncommented" runs_with "$part" "$example"
        sh_inside "echo 'COROSYNC_${part^^}_OPTIONS=\"\"' >>$file"
        check "the doctor names a line that overrides it" sh_inside "corosync-$part-tool doctor | grep 'Line 6 of $file overrides line 5 .*: $example'"
        sh_inside "cp /usr/share/corosync-qdevice/default/corosync-$part $file; systemctl restart corosync-$part"
    done
    restarts_with -S event_hook_user=daemon
    soon "the server logs that it cannot change the user of hooks" sh_inside 'journalctl -u corosync-qnetd | grep "Ignoring event_hook_user=daemon"'
}

unusable_tokens() {
    local token='corosync-qnetd-tool token --add trial --host 127.0.0.1' owner command
    for command in "$token" "$token --json"; do
        check "$command fails if it cannot print" sh_inside "$command && ! $command >/dev/full &&
            mkfifo /run/pipe && exec 3<>/run/pipe 4>/run/pipe 3<&- && rm /run/pipe && ! $command >&4"
    done
    for owner in root daemon; do
        sh_inside "cd /etc/corosync/qnetd; chown $owner:coroqnetd . nssdb; chmod 770 . nssdb"
        check "token refuses a token that only $owner could read" sh_inside "! $token 2>/run/refusal && grep 'cannot use the tokens' /run/refusal"
        check "after its fix, a node can join" sh_inside "sed -n 's/.*Fix: run //p' /run/refusal | sh -ex &&
            corosync-qdevice-net-certutil --database /run/$owner/nssdb --join \$($token | sed -n 's/.*-tool join //p')"
    done
}

# This machine has no SELinux, so a stand-in for restorecon reports the label.
wrong_label() {
    sh_inside "echo COROSYNC_QNETD_OPTIONS=-d >$options; cat >/usr/local/bin/restorecon; chmod 755 /usr/local/bin/restorecon" <<'SCRIPT'
#!/bin/sh
if [ "$1" = -nv ]; then ls -l /proc/$$/fd | tee /run/inherited; else rm "$0"; fi
SCRIPT
    check "the doctor proposes restorecon for options with a wrong label" sh_inside \
        'corosync-qnetd-tool doctor | grep -o "restorecon /.*" | sh -ex && test ! -e /usr/local/bin/restorecon'
    check "which then take effect" runs_with qnetd -d
    check "the programs that it runs do not inherit its lock" sh_inside 'grep "0 -> /dev/null" /run/inherited && ! grep corosync-tools /run/inherited'
}

# Options and lines for the unit that the C package accepts.
server_options() {
    sh_inside 'groupadd watchers; install -d -o coroqnetd /srv/qnetd
        cp -a /etc/corosync/qnetd/nssdb /srv/qnetd/; cp -a /etc/corosync/qnetd/nssdb /home/'
    check "a group without the server's user is refused" fails restarts_with -S local_socket_gid=watchers
    # journald cannot find the unit of a process that has ended before its line is read, so -u may
    # miss the line.
    check "the journal has the fix" sh_inside \
        'journalctl --sync; journalctl -n 15
        fix=$(journalctl -t corosync-qnetd -o cat | sed -n "s/.*Fix: \(usermod.*\)/\1/p" | tail -n 1)
        test -n "$fix" && sh -exc "$fix"'
    check "the local socket can have another group" restarts_with -S local_socket_gid=watchers
    check "which owns it" sh_inside 'test "$(stat -c %G /run/corosync-qnetd/corosync-qnetd.sock)" = watchers'
    check "files can be in other directories" restarts_with \
        -S local_socket_file=/srv/qnetd/socket -S lock_file=/srv/qnetd/pid -S state_file=/srv/qnetd/state.json
    check "the tool is answered there" inside corosync-qnetd-tool -s -p /srv/qnetd/socket
    check "the doctor finds the server, too" sh_inside 'corosync-qnetd-tool doctor | grep "^ok .*qnetd is running"'
    check "the local socket can be in /tmp" restarts_with -S local_socket_file=/tmp/qnetd.sock
    check "the tool is answered there" inside corosync-qnetd-tool -s -p /tmp/qnetd.sock
    check "certificates can be in a home directory" restarts_with -S nss_db_dir=/home/nssdb
    inside rm "$options"
    check "a port below 1024 needs only the capability" \
        drop_in 'Environment=COROSYNC_QNETD_OPTIONS="-p 443"\nAmbientCapabilities=CAP_NET_BIND_SERVICE'
    check "the server listens there" sh_inside 'corosync-qnetd-tool -s -v | grep ":443$"'
    check "the server can run as root" drop_in User=root
    soon "the node has the vote" is_connected
    check "the unit is as before" drop_in ''
    soon "the node has the vote" is_connected
}

drop_ins_of_rpm() {
    local units=/usr/lib/systemd/system dirs='/run/corosync-qnetd /var/lib/corosync-qnetd'
    give "$here"/../../rpm/*.conf
    sh_inside "cd /root/give; install -D -m 644 -t $units/corosync-qnetd.service.d 00-directories.conf selinux.conf
        systemctl reset-failed; systemctl stop corosync-qnetd; rm -r /run/corosync-qnetd"
    check "with the drop-ins of the rpm, the server starts without its runtime directory" drop_in ''
    check "with the default modes" sh_inside "stat -c %a $dirs | xargs | grep -x '770 750'"
    check "as root" drop_in 'User=root\nGroup=watchers\nRuntimeDirectoryMode=0775'
    check "with the group and mode of the unit" sh_inside 'stat -c "%U %G %a" /run/corosync-qnetd | grep -x "root watchers 775"'
    check "and as its own user again" drop_in ''
    check "who gets the files back" lacks . sh_inside "find $dirs ! -user coroqnetd"
    check "the commands in selinux.conf restore the sandbox" sh_inside 'sed -n "s/^#   //p" /root/give/selinux.conf | sh -ex &&
        grep "NoNewPrivs:.*1" /proc/$(systemctl show -P MainPID corosync-qnetd)/status'
    inside rm -r $units/corosync-qnetd.service.d
    drop_in ''
}

# crmsh creates /etc/sysconfig/corosync-qnetd on Debian, too.
two_option_files() {
    local crmsh=/etc/sysconfig/corosync-qnetd
    sh_inside "cat >$options; printf '# B\\374ro\\n' >>$options; systemctl restart corosync-qnetd" <<'OPTIONS'
; COROSYNC_QNETD_OPTIONS=-d
 COROSYNC_QNETD_OPTIONS = "-s \
  req -S 'local_socket_file=/srv/qnetd/a b'
  -m "\
77
OPTIONS
    check "systemd reads continued lines, quotes and Latin-1" sh_inside \
        'corosync-qnetd-tool -s -v -p "/srv/qnetd/a b" | grep "allowed clients:.*77"'
    check "and so does the doctor" sh_inside 'corosync-qnetd-tool doctor | grep "^ok .*qnetd is running"'
    sh_inside "echo 'COROSYNC_QNETD_OPTIONS=\"\"' >$crmsh; systemctl restart corosync-qnetd"
    check "TLS stays required beside crmsh's empty options" sh_inside 'corosync-qnetd-tool -s | grep "TLS:.*Required"'
    check "the journal says so" sh_inside 'journalctl --sync; journalctl -u corosync-qnetd | grep "only -s req is kept"'
    check "the doctor names the other options" sh_inside 'corosync-qnetd-tool doctor | grep "omits the following: -s req -S .*/a b -m 77$"'
    sh_inside "echo 'COROSYNC_QNETD_OPTIONS=\"-s on\"' >$crmsh; systemctl restart corosync-qnetd"
    check "-s in /etc/sysconfig counts" sh_inside 'corosync-qnetd-tool -s | grep "TLS:.*Supported"'
    sh_inside "rm $crmsh $options; systemctl restart corosync-qnetd"
    soon "the node has the vote" is_connected
}

# call USER OBJECT INTERFACE METHOD ARGUMENTS...: calls a daemon on the bus.
call() {
    local user=$1 name
    name=$(cut -d / -f 4 <<<"$2")
    shift
    inside runuser -u "$user" -- busctl call "org.corosync.$name" "$@"
}
# Users that polkit's rules allow to change something.
permitted_users() {
    local server=/org/corosync/Qnetd1 node=/org/corosync/Qdevice1
    sh_inside 'useradd -N keeper; mkdir -p /etc/polkit-1/rules.d; cat >/etc/polkit-1/rules.d/50-trial.rules' <<'RULES'
polkit.addRule(function(action, subject) {
    if (action.id.indexOf("org.corosync.q") == 0 && subject.user == "keeper") return polkit.Result.YES;
});
RULES
    soon "polkit lets a user load the server's certificates" \
        call keeper $server org.corosync.Qnetd1.Manager ReloadCertificates
    check "and disconnect a node" call keeper $server org.corosync.Qnetd1.Manager DisconnectNode su trial 1
    soon "which connects again" is_connected
    check "root may, too" call root $server org.corosync.Qnetd1.Manager DisconnectNode su trial 1
    check "others may not" fails call nobody $server org.corosync.Qnetd1.Manager DisconnectNode su trial 1
    check "the user loads the node's certificates" \
        call keeper $node org.corosync.Qdevice1.Manager ReloadCertificates
    check "others may not" fails call nobody $node org.corosync.Qdevice1.Manager ReloadCertificates
    soon "the node has the vote" is_connected
}

# Programs of the administrator for events of the server.
server_hooks() {
    sh_inside 'cat >/etc/corosync/qnetd/hooks.d/trial; chmod 755 /etc/corosync/qnetd/hooks.d/trial' <<'HOOK'
#!/bin/sh
echo "$COROSYNC_EVENT $(id -un)" >>/srv/qnetd/events
HOOK
    inside systemctl restart corosync-qnetd
    soon "hooks of the server run as its user and write where it may" \
        sh_inside 'grep "node-connected coroqnetd" /srv/qnetd/events'
    inside rm /etc/corosync/qnetd/hooks.d/trial
}

# Hooks of a node, which run as an unprivileged user.
node_hooks() {
    local old=/etc/corosync/qdevice/hooks.d new=/etc/corosync/qdevice-hooks.d
    sh_inside "install -d -m 1777 /tmp/events; install -D /dev/stdin $old/trial; cp $old/trial $old/twice
        install /bin/true $new/twice; ln -sr /bin/true $old/link
        install /bin/true $old/linked; ln -s $old/linked $new/" <<'HOOK'
#!/bin/sh
echo "$COROSYNC_EVENT $(id -un)" >>/tmp/events/node
HOOK
    check "the package is updated" install_debs "$(ours qdevice)"
    soon "a hook from the old directory runs as nobody, and writes to /tmp" \
        sh_inside 'grep "server-connected nobody" /tmp/events/node'
    check "its old path, a relative link and a namesake still work" sh_inside \
        "test -x $old/trial && $new/link && $new/linked && cmp /bin/true $new/twice && test -e $new/twice.old"
    sh_inside "rm -r $old /tmp/events/node; systemctl restart corosync-qdevice"
    soon "it survives what pvecm deletes" sh_inside 'grep "server-connected nobody" /tmp/events/node'
    sh_inside "rm $new/*"
}

# configure_heuristics COMMAND: one command, asked now and then.
configure_heuristics() {
    sh_inside "sed -i -e '/^    heuristics {/,/^    }/d' -e 's#^    model: net#&\n    heuristics {\n      mode: on\n      exec_trial: $1\n    }#' \
        /etc/corosync/corosync.conf; systemctl restart corosync; systemctl start corosync-qdevice"
}
heuristics_are() { sh_inside "corosync-qdevice-tool -s -v | grep -i 'heuristics.*$1'"; }

# Heuristics and hooks of a node run as without a sandbox.
node_programs() {
    # The example of corosync-qdevice(8).
    configure_heuristics '/usr/bin/test -f /tmp/test.txt'
    soon "heuristics fail without their file" heuristics_are fail
    inside touch /tmp/test.txt
    soon "and pass with it" heuristics_are pass
    sh_inside 'cat >/usr/local/bin/view; chmod 755 /usr/local/bin/view' <<'VIEW'
#!/bin/sh
# The command runs several times in a row, so the file is replaced only when it is complete.
exec >/run/view.$$ 2>&1
grep -e ^Cap -e ^NoNewPrivs -e "^Seccomp:" -e ^Umask -e ^Uid -e ^Groups /proc/self/status
for name in mnt uts ipc net user; do
    [ "$(readlink /proc/self/ns/$name)" = "$(readlink /proc/1/ns/$name)" ] && echo "$name of the machine"
done
ulimit -a
pwd
[ -e /dev/trial ] || mknod /dev/trial b 7 0
dd if=/dev/trial of=/dev/null count=0 && echo "reads devices"
mv /run/view.$$ /run/view
VIEW
    configure_heuristics /usr/local/bin/view
    soon "they see the machine as a command of root does" sh_inside 'grep "reads devices" /run/view &&
        test "$(grep -c "of the machine" /run/view)" = 5 && grep "NoNewPrivs:.*0" /run/view && grep "Seccomp:.*0" /run/view &&
        { diff /run/view /proc/self/status >/run/difference; test $? = 1; } && ! grep "^< Cap" /run/difference'
}

# What NSS's own tool says of the certificates.
certificates_for_tools() {
    local use
    for use in V C; do
        check "certutil -V -u $use accepts the certificate of the node" inside certutil -V -u $use -n 'Cluster Cert' \
            -d /etc/corosync/qdevice/net/nssdb
        check "and of the server" inside certutil -V -u $use -n 'QNetd Cert' -d /etc/corosync/qnetd/nssdb
    done
}

# has_certificates TOOL: whether its doctor finds the certificates and proposes nothing for them.
has_certificates() {
    sh_inside "$1 doctor >/run/report; cat /run/report
        grep -q '^ok .*certificate' /run/report && ! grep -e certutil -e 'Code: keys-unreadable' /run/report"
}

# Daemons whose certificates are elsewhere.
doctors_know_settings() {
    local node=/etc/corosync/qdevice/net
    # The C package leaves such a file.
    sh_inside 'cd /etc/corosync/qnetd/nssdb; touch noise.txt; chown root:root noise.txt; chmod 600 noise.txt'
    check "the server's doctor accepts a file that only root reads" has_certificates corosync-qnetd-tool
    sh_inside "mv /etc/corosync/qnetd/nssdb /srv/qnetd/keys; mv $node/nssdb /srv/keys
        echo 'COROSYNC_QDEVICE_OPTIONS=\"-S net_nss_db_dir=/srv/keys\"' >/etc/default/corosync-qdevice"
    check "the server uses another directory" restarts_with -S nss_db_dir=/srv/qnetd/keys
    check "so does the node" inside systemctl restart corosync-qdevice
    soon "the node has the vote" is_connected
    check "the server's doctor finds its certificates" has_certificates corosync-qnetd-tool
    check "and the node's" has_certificates corosync-qdevice-tool
    inside systemctl stop corosync-qdevice corosync-qnetd
    check "the server's doctor finds them when it is down" has_certificates corosync-qnetd-tool
    check "and the node's" has_certificates corosync-qdevice-tool
    sh_inside 'cp -a /srv/qnetd/keys /srv/copy; chown -R root:root /srv/copy; chmod 700 /srv/copy'
    sh_inside "echo 'COROSYNC_QNETD_OPTIONS=\"-S nss_db_dir=/srv/copy\"' >$options"
    check "the doctor knows the user of a stopped server" sh_inside 'corosync-qnetd-tool doctor | grep "Code: keys-unreadable"'
    # As an init script does, which knows other options than the unit.
    check "a server in the background starts" sh_inside \
        "rm $options; runuser -u coroqnetd -- corosync-qnetd -S nss_db_dir=/srv/qnetd/keys"
    check "its doctor finds its certificates, too" has_certificates corosync-qnetd-tool
    inside pkill -x corosync-qnetd
}
