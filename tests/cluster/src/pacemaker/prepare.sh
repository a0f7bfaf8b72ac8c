# Prepares the namespaces of a test host for Pacemaker. Arguments: host name, shared directory, test
# program.
set -eu
hostname "$1"

# Pacemaker reboots a node that it considers lost. The hosts share the kernel of the real machine.
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
mount --bind -o ro /proc/sys /proc/sys
for watchdog in /dev/watchdog*; do
    [ ! -e "$watchdog" ] || mount --bind /dev/null "$watchdog"
done

mkdir /run/shared /run/sbin /run/ocf /run/ocf/test
mount --bind "$2" /run/shared
ln -s "$3" /run/real-cluster
chmod 1777 /dev/shm

# Pacemaker looks for agents in fixed directories.
install /run/shared/fence_test /run/sbin
install /run/shared/writer /run/ocf/test
mount -t overlay -o ro,lowerdir=/run/sbin:/usr/sbin overlay /usr/sbin
mount -t overlay -o ro,lowerdir=/run/ocf:/usr/lib/ocf/resource.d overlay /usr/lib/ocf/resource.d

mount -t tmpfs tmpfs /var/log/pacemaker
mount -t tmpfs tmpfs /var/lib/pacemaker
cd /var/lib/pacemaker
install -d -o hacluster -g haclient . blackbox cib cores pengine
install -m 600 -o hacluster -g haclient /run/shared/cib.xml cib
