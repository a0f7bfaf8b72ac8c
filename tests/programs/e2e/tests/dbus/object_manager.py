"""Follows the server with GLib's GDBusObjectManagerClient. Prints its objects as JSON after each change."""

import json

from gi.repository import Gio, GLib

manager = Gio.DBusObjectManagerClient.new_for_bus_sync(
    Gio.BusType.SYSTEM,
    Gio.DBusObjectManagerClientFlags.NONE,
    "org.corosync.Qnetd1",
    "/org/corosync/Qnetd1",
)


def properties(proxy):
    return {name: proxy.get_cached_property(name).unpack() for name in proxy.get_cached_property_names()}


def show():
    objects = {
        one.get_object_path(): {proxy.get_interface_name(): properties(proxy) for proxy in one.get_interfaces()}
        for one in manager.get_objects()
    }
    print(json.dumps(objects), flush=True)


for signal in ["object-added", "object-removed", "interface-proxy-properties-changed"]:
    manager.connect(signal, lambda *_: GLib.idle_add(show))
show()
GLib.MainLoop().run()
