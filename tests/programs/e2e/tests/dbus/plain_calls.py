"""Calls both daemons with dbus-python, which sends no interface name by default."""

import dbus

ROOT = "/org/corosync/Qnetd1"
MANAGER = "org.corosync.Qnetd1.Manager"
bus = dbus.SystemBus()
server = bus.get_object("org.corosync.Qnetd1", ROOT)
cluster = bus.get_object("org.corosync.Qnetd1", server.GetCluster("loopback"))
device = bus.get_object("org.corosync.Qdevice1", "/org/corosync/Qdevice1")


def error(method, *arguments):
    try:
        method(*arguments)
    except dbus.DBusException as failure:
        return failure.get_dbus_name().removeprefix("org.freedesktop.DBus.Error.")


server.Ping()
assert MANAGER in server.Introspect()
assert cluster.object_path in server.GetManagedObjects()
assert server.Get(MANAGER, "ConnectedNodes") == 2
assert cluster.Get("", "Name") == "loopback"
assert device.Get("", "Vote") == "ack"
assert {"Result", "Cluster", "Vote"} <= set(device.GetAll(""))
assert server.GetAll("org.freedesktop.DBus.ObjectManager") == {}
assert error(server.Get, "", "Missing") == "UnknownProperty"
assert error(server.Get, "org.freedesktop.DBus.Peer", "Tls") == "UnknownProperty"
assert error(server.Set, "", "Tls", dbus.String("on", variant_level=1)) == "PropertyReadOnly"
assert error(server.GetCluster, 7) == "InvalidArgs"
assert error(server.Missing) == "UnknownMethod"
assert error(cluster.GetCluster, "loopback") == "UnknownMethod"
assert error(cluster.GetManagedObjects) == "UnknownMethod"
assert error(device.RunHeuristics) == "NotSupported"
server.DisconnectNode("loopback", dbus.UInt32(2))
