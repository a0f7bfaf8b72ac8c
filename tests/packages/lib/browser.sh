# shellcheck shell=bash
# Library for a headless Chromium, which the functions control through WebDriver.
# shellcheck disable=SC2154 # common.sh sets these variables.

# starts_browser NAMESPACE: starts Chromium in this network namespace. It ends with this script.
starts_browser() {
    browser_network=$1 browser_session=
    # A new namespace for processes takes Chromium down with its driver.
    HOME=$work setpriv --pdeathsig KILL nsenter --net="/run/netns/$1" \
        unshare --pid --mount-proc --kill-child chromedriver --port=9515 >"$work/chromedriver.log" 2>&1 9>&- &
    browser_process=$!
    soon "the browser's driver is ready" webdriver GET status
    local options='"--headless", "--no-sandbox", "--disable-gpu", "--window-size=1400,900",
        "--disable-background-networking", "--disable-component-update", "--no-proxy-server"'
    rm -rf "$work/browser"
    browser_session=$(webdriver POST session "{\"capabilities\": {\"alwaysMatch\": {
        \"acceptInsecureCerts\": true,
        \"goog:chromeOptions\": {\"args\": [$options, \"--user-data-dir=$work/browser\"]}}}}" | jq -er .sessionId)
}
stops_browser() { { kill -KILL "$browser_process"; wait "$browser_process"; } 2>/dev/null; }

# webdriver METHOD PATH [JSON]: prints the value of the reply, and fails if that is an error.
webdriver() {
    local reply
    reply=$(ip netns exec "$browser_network" curl -sS --noproxy '*' --fail-with-body --max-time 60 \
        -X "$1" ${3:+--data "$3"} "http://127.0.0.1:9515/$2") || { echo "$reply" >&2; return 1; }
    jq -cr .value <<<"$reply"
}
browser() { webdriver POST "session/$browser_session/$1" "$2"; }

# element SELECTOR [STRATEGY]: prints the reference to the first element that matches.
element() {
    browser element "$(jq -n --arg value "$1" --arg using "${2:-css selector}" '$ARGS.named')"
}
# to_element ACTION JSON SELECTOR [STRATEGY]
to_element() {
    local found
    found=$(element "${@:3}") && browser "element/$(jq -r '.[]' <<<"$found")/$1" "$2"
}
clicks() { to_element click '{}' "$1"; }
clicks_button() { to_element click '{}' "//button[normalize-space() = '$1']" xpath; }
types() { to_element value "$(jq -n --arg text "$2" '$ARGS.named')" "$1"; }
evaluates() { browser execute/sync "$(jq -n --arg script "$1" '{$script, args: []}')"; }

# user WHAT ACTION...: a check that repeats an action until its element is there, and no further.
user() { check "$1" until_done "${@:2}"; }
until_done() {
    for _ in $(seq 60); do
        "$@" 2>/dev/null && return
        sleep 0.5
    done
    "$@"
}
