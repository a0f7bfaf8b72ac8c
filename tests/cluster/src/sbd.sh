#!/bin/sh
# Runs the real sbd in /run/sbd so that it cannot reset anything: the hosts share the kernel of the
# real machine.
#
# It gets a /dev without a watchdog, no sysrq, and no capability to reboot. With -ZZ, it only logs
# "Would have fenced".
set -eu
if [ -z "${SBD_IS_CONFINED:-}" ]; then
    SBD_IS_CONFINED=1 exec unshare --mount "$0" "$@"
fi
dev=$(mktemp -d /run/dev.XXXXXX)
mount -t tmpfs tmpfs "$dev"
cp -a /dev/null /dev/zero /dev/urandom "$dev"
for disk in /dev/loop[0-9]*; do [ ! -b "$disk" ] || cp -a "$disk" "$dev"; done
mkdir "$dev/shm"
mount --bind /dev/shm "$dev/shm"
ln -s /var/lib/corosync/sbd.socket "$dev/log"
mount --rbind "$dev" /dev
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
mount --bind -o ro /proc/sys /proc/sys
rights=-sys_boot,-sys_admin,-sys_nice,-sys_rawio
export SBD_PACEMAKER="${SBD_PACEMAKER:-no}" SBD_SYNC_RESOURCE_STARTUP=no SBD_MOVE_TO_ROOT_CGROUP=no
# Only the package trials wait for the delay.
unset SBD_DELAY_START
exec setpriv --bounding-set $rights --inh-caps $rights /run/sbd/usr/sbin/sbd -ZZ -R -w /dev/null "$@"
