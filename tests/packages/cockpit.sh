#!/bin/bash
# Trials that sign in to Cockpit with a password, and use both pages beside real systemd and
# corosync. Chromium runs outside the machines, in the network of the server.
set -u
. "$(dirname "$0")/lib/common.sh"
. "$here/lib/follow_guide.sh"
. "$here/lib/browser.sh"

cockpit_of_debian_12() { cockpit_trial bookworm; }
cockpit_of_debian_13() { cockpit_trial trixie; }

password='trial-password'

cockpit_trial() { # SUITE
    local commands=0 token root=$roots/$1-cockpit-root
    say "Cockpit on $1"
    made_root "$root" "$1" corosync,libnss3-tools,cockpit-ws,cockpit-bridge,cockpit-system,sudo,polkitd,libpam-systemd "
        useradd -m -G sudo -s /bin/bash admin && echo admin:$password | chpasswd
        systemctl enable --quiet cockpit.socket" || return
    installed_machines "$root" || return
    all_join
    starts_browser "$lan-server" || return
    page_starts_daemon server 10.0.0.1 qnetd '2 nodes'
    # Debian 12's Cockpit ends the whole session when the bus stops.
    [ "$1" = bookworm ] || page_survives_bus server qnetd '2 nodes'
    page_starts_daemon node1 10.0.0.2 qdevice 'it has 3 of 3 votes'
    [ "$1" = bookworm ] || page_survives_bus node1 qdevice 'it has 3 of 3 votes'
    page_follows_hung_corosync
    user "the user turns administrative access off" clicks_button 'Administrative access'
    user "and confirms that" clicks_button 'Limit access'
    soon "the page says so" page_has 'With limited access'
    page_follows_hung_corosync
    page_follows_arbiter
    stops_browser
    lan_down
}

page_starts_daemon() { # MACHINE ADDRESS PACKAGE TEXT
    step "$1" "systemctl stop corosync-$3"
    check "the browser opens Cockpit" browser url "{\"url\": \"https://$2:9090/$3\"}"
    user "it asks for a user" types '#login-user-input' admin
    user "and for a password" types '#login-password-input' $password
    user "the user signs in" clicks '#login-button'
    soon "the page has limited access" page_has 'With limited access'
    user "it offers to start the daemon" in_page clicks '#start'
    soon "systemd refuses that" page_has 'You may need administrative access'
    check "the daemon is still stopped" fails on "$1" "systemctl is-active corosync-$3"

    user "the user asks for administrative access" clicks_button 'Limited access'
    user "Cockpit asks for the password" types '[role=dialog] input[type=password]' $password
    user "the user authenticates" clicks_button Authenticate
    soon "the error and the note about access disappear" page_lacks 'administrative'
    user "the user starts the daemon" in_page clicks '#start'
    soon "systemd runs it" on "$1" "systemctl is-active corosync-$3"
    tries=120 soon "the page shows the cluster" page_has "$4"
    soon "and offers no start" page_lacks "Start corosync-$3"
}

page_survives_bus() { # MACHINE PACKAGE TEXT
    step "$1" 'systemctl restart dbus'
    step "$1" "systemctl stop corosync-$2"
    soon "the page sees that on the new bus" page_has "corosync-$2 is not running, or"
    step "$1" "systemctl start corosync-$2"
    soon "and the daemon's return" page_has ' · version '
    tries=120 soon "it shows the cluster" page_has "$3"
}

page_follows_hung_corosync() {
    step node1 'systemctl kill -s STOP corosync'
    soon "the page does not know the quorum" page_has 'Quorum unknown'
    soon "and claims nothing else" page_lacks 'Quorate|is quorate in|has the vote|No problems'
    step node1 'systemctl kill -s CONT corosync'
    tries=180 soon "the node has the vote again" votes 2
    soon "the page shows its quorum" page_has Quorate
    soon "and nothing of the hang" page_lacks 'unknown|cannot read'
}

page_follows_arbiter() {
    step server 'systemctl stop corosync-qnetd'
    soon "the page misses the arbiter" page_has '5403, not connected'
    step server 'systemctl start corosync-qnetd'
    soon "the page sees its return" page_has 'This node has the vote'
    soon "and has no earlier problem" page_lacks 'not connected|Cannot|as root'
}

# in_page COMMAND...: runs a command of the browser in the frame that Cockpit shows.
in_page() {
    local frame status
    frame=$(element 'iframe[name$="/qnetd"], iframe[name$="/qdevice"]') || return
    browser frame "{\"id\": $frame}" || return
    "$@"
    status=$?
    browser frame '{"id": null}' >/dev/null && return $status
}
page_text() { in_page evaluates 'return document.body.innerText'; }
page_has() {
    local text
    text=$(page_text) && echo "$text" && grep -qF -- "$1" <<<"$text"
}
page_lacks() { lacks "$1" page_text; }

run_trials
