# Runs the units of a node in a real service manager. Arguments: control group, unit of
# corosync-qdevice, its program, then the command that confines the manager.
#
# It is a user's manager with only these units, so it changes nothing on the real machine.
set -eu
group=$1 unit=$2 program=$3
shift 3

mkdir -p /run/systemd/system /run/user/0 /run/units
cd /run/units
cp /lib/systemd/system/corosync.service /lib/systemd/system/pacemaker.service .
cp "$unit" corosync-qdevice.service
for name in basic.target exit.target shutdown.target systemd-exit.service; do cp "/usr/lib/systemd/user/$name" .; done
echo '[Unit]' >network-online.target
printf '[Unit]\nWants=corosync-qdevice.service pacemaker.service\n' >default.target
mkdir corosync.service.d corosync-qdevice.service.d
printf '[Service]\nPrivateTmp=no\n' >corosync.service.d/test.conf
printf '[Service]\nExecStart=\nExecStart="%s" -f\n' "$program" >corosync-qdevice.service.d/test.conf

echo $$ >"$group/cgroup.procs"
export HOME=/run/user/0 XDG_RUNTIME_DIR=/run/user/0 SYSTEMD_UNIT_PATH=/run/units
export SYSTEMD_GENERATOR_PATH=/run/none SYSTEMD_ENVIRONMENT_GENERATOR_PATH=/run/none
exec unshare --cgroup sh -ec 'mount -t cgroup2 cgroup2 /sys/fs/cgroup; exec "$@"' sh \
    "$@" /lib/systemd/systemd --user --log-target=console
