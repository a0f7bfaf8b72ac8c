"""Enrols a cluster as crmsh does when it adds a quorum device."""

import crmsh_here
from crmsh import qdevice

device = qdevice.QDevice("server", cluster_name="hacluster")
device.certificate_process_on_init()
print("enrolled")
# Repeat it with an initialized server and existing databases on the nodes.
try:
    device.init_db_on_qnetd()
    device.init_db_on_cluster()
except ValueError as error:
    # crmsh queries the nodes in parallel and shows the first reply.
    print(str(error).replace("node2", "node1"))
