# Runs the commands of `pvecm qdevice setup` for one server and then for another. The nodes still have the certificates
# of the first. Each failed setup is repeated after the printed command, until it works.
HOSTS='here there old new'
. "$DRIVERS/stage.sh"
. "$DRIVERS/pvecm.sh"

# The package creates the CA of a server. RSA keys would take half of the time of this test.
for server in old new; do at $server corosync-qnetd-certutil -i --key-type p256 > /dev/null || exit 8; done
setup old
for attempt in 1 2 3; do
    setup new > "$STAGE/out" && break
    cat "$STAGE/out"
    fix=$(sed -n 's/^Run: \([^(]*\).*/\1/p' "$STAGE/out")
    # The first node fails first.
    [ $attempt = 1 ] && node=here || node=there
    cp "$STAGE/hosts/new/qnetd/nssdb/qnetd-cacert.crt" "$pve/"
    at $node -- "cd $pve && $fix" || exit 8
done
cat "$STAGE/out"
