<!DOCTYPE node PUBLIC "-//freedesktop//DTD D-BUS Object Introspection 1.0//EN"
 "http://www.freedesktop.org/standards/dbus/1.0/introspect.dtd">
<!-- As the daemon shows it; docs/reference/dbus.md explains it. -->
<node>
  <interface name="org.corosync.Qnetd1.Manager">
    <!--
     Returns the object for a cluster that has at least one connected node.
     -->
    <method name="GetCluster">
      <arg name="cluster" type="s" direction="in"/>
      <arg name="object" type="o" direction="out"/>
    </method>
    <!--
     Returns the latest decisions for a cluster in the JSON format of corosync-qnetd-tool. The additional field
     `sentences` describes each decision in English.
     -->
    <method name="History">
      <arg name="cluster" type="s" direction="in"/>
      <arg name="json" type="s" direction="out"/>
    </method>
    <!--
     Simulates a split and returns the result in the JSON format of corosync-qnetd-tool. Specify the partitions in the form
     1,2/3 and list any nodes that cannot reach the arbiter, for example 2. Node names can be used instead of ids. The
     simulation does not change anything. The additional field `sentences` describes the result in English.
     -->
    <method name="WhatIf">
      <arg name="cluster" type="s" direction="in"/>
      <arg name="partitions" type="s" direction="in"/>
      <arg name="unreachable" type="s" direction="in"/>
      <arg name="json" type="s" direction="out"/>
    </method>
    <!--
     Reloads the certificates without closing existing connections. Polkit action: org.corosync.qnetd1.reload-certificates.
     -->
    <method name="ReloadCertificates">
    </method>
    <!--
     Disconnects a node, which may reconnect. Polkit action: org.corosync.qnetd1.disconnect-node.
     -->
    <method name="DisconnectNode">
      <arg name="cluster" type="s" direction="in"/>
      <arg name="node" type="u" direction="in"/>
    </method>
    <!--
     The vote sent to a node has changed.
     -->
    <signal name="VoteChanged">
      <arg name="cluster" type="s"/>
      <arg name="node" type="u"/>
      <arg name="old" type="s"/>
      <arg name="new" type="s"/>
      <arg name="ring" type="(ut)"/>
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The vote was assigned to a different partition, or to no partition.
     -->
    <signal name="PartitionChosen">
      <arg name="cluster" type="s"/>
      <arg name="nodes" type="au"/>
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The first node of a cluster connected.
     -->
    <signal name="ClusterAppeared">
      <arg name="cluster" type="s"/>
      <arg name="algorithm" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The last node of a cluster disconnected.
     -->
    <signal name="ClusterGone">
      <arg name="cluster" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     A node was admitted to its cluster.
     -->
    <signal name="NodeConnected">
      <arg name="cluster" type="s"/>
      <arg name="node" type="u"/>
      <arg name="address" type="s"/>
      <arg name="protection" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     A node disconnected.
     -->
    <signal name="NodeDisconnected">
      <arg name="cluster" type="s"/>
      <arg name="node" type="u"/>
      <arg name="address" type="s"/>
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     A node has joined with a token, but has not connected yet.
     -->
    <signal name="NodeEnrolled">
      <arg name="cluster" type="s"/>
      <arg name="host" type="s"/>
      <arg name="address" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The heuristics result of a node has changed.
     -->
    <signal name="HeuristicsChanged">
      <arg name="cluster" type="s"/>
      <arg name="node" type="u"/>
      <arg name="old" type="s"/>
      <arg name="new" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     A problem has appeared, become unstable or cleared. The `old` and `new` arguments are HealthLevel values and may be
     equal.
     The level gone means that no node is connected. The reason is healthy, node-missing, not-chosen, no-quorum, unstable
     or forgotten.
     The `text` entry in the details explains what has happened, what it means, and what to do.
     -->
    <signal name="HealthChanged">
      <arg name="cluster" type="s"/>
      <arg name="old" type="s"/>
      <arg name="new" type="s"/>
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     A client was rejected. Emitted at most once a second for each reason.
     -->
    <signal name="ClientRejected">
      <arg name="address" type="s"/>
      <arg name="cluster" type="s"/>
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     A certificate expires soon or has expired. `not_after` is in microseconds since 1970, UTC.
     -->
    <signal name="CertificateExpiring">
      <arg name="subject" type="s"/>
      <arg name="not_after" type="t"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The certificates were reloaded.
     -->
    <signal name="CertificatesReloaded">
      <arg name="directory" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     Reloading the certificates failed, so the old ones remain in use.
     -->
    <signal name="CertificatesKept">
      <arg name="directory" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The given number of events were dropped because the bus was too slow. The objects' properties are still up to date.
     -->
    <signal name="EventsMissed">
      <arg name="count" type="t"/>
    </signal>
    <!--
     Clusters that have used this arbiter but currently have no connected nodes, each with its state: lost, shut-down, or
     not-connected while its nodes still have time to return. Changes are not signalled.
     -->
    <property name="AbsentClusters" type="a(ss)" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="false"/>
    </property>
    <!--
     Certificates in use, each with its subject and its expiry time in microseconds since 1970, UTC.
     -->
    <property name="Certificates" type="a(st)" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="invalidates"/>
    </property>
    <!--
     Whether TLS clients must present the certificate of their cluster.
     -->
    <property name="ClientCertificateRequired" type="b" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Number of clusters with a connected node.
     -->
    <property name="ConnectedClusters" type="u" access="read"/>
    <!--
     Number of connected nodes that were admitted to their cluster.
     -->
    <property name="ConnectedNodes" type="u" access="read"/>
    <!--
     Names of the AbsentClusters that are lost or shut down.
     -->
    <property name="LostClusters" type="as" access="read"/>
    <!--
     Unique id of this daemon instance. Event sequence numbers are reset whenever the daemon restarts.
     -->
    <property name="InstanceId" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Listening address: host:port, with * for any host.
     -->
    <property name="Listen" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     TLS mode: off, on or required.
     -->
    <property name="Tls" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Version of the daemon.
     -->
    <property name="Version" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
  </interface>
  <interface name="org.corosync.Qnetd1.Cluster">
    <!--
     Algorithm: test, ffsplit, 2nodelms or lms.
     -->
    <property name="Algorithm" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Nodes in the most recently chosen partition, whether connected or not. Empty if no partition is eligible for the vote.
     -->
    <property name="Chosen" type="au" access="read"/>
    <!--
     English sentence that says which partition wins and why, or why it has to wait for the vote. The wording may change.
     -->
    <property name="Explanation" type="s" access="read"/>
    <!--
     Last reported health level: starting, ok, degraded, inquorate or gone. It is derived from the problems reported by
     HealthChanged.
     -->
    <property name="HealthLevel" type="s" access="read"/>
    <!--
     Name of the cluster. Invalid UTF-8 is replaced and control characters are escaped.
     -->
    <property name="Name" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Ids and names of the nodes whose names are known, connected or not.
     -->
    <property name="NodeNames" type="a(us)" access="read"/>
    <!--
     Why that partition was chosen: one of the vote reasons.
     -->
    <property name="Reason" type="s" access="read"/>
    <!--
     Winner of a tie: lowest, highest or a node id.
     -->
    <property name="TieBreaker" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
  </interface>
  <interface name="org.corosync.Qnetd1.Node">
    <!--
     Address of the node: address:port.
     -->
    <property name="Address" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Name of the cluster.
     -->
    <property name="Cluster" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Configured nodes.
     -->
    <property name="Configured" type="au" access="read"/>
    <!--
     Time at which the node connected, in microseconds since 1970, UTC. Changes are not signalled.
     -->
    <property name="ConnectedSince" type="t" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="false"/>
    </property>
    <!--
     Latest heuristics result: undefined, pass or fail.
     -->
    <property name="Heuristics" type="s" access="read"/>
    <!--
     Time of the last message from the node, in microseconds since 1970, UTC. Changes are not signalled.
     -->
    <property name="LastHeard" type="t" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="false"/>
    </property>
    <!--
     Nodes in the ring.
     -->
    <property name="Membership" type="au" access="read"/>
    <!--
     Id of the node.
     -->
    <property name="NodeId" type="u" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Protection of the connection: plain, encrypted or verified.
     -->
    <property name="Protection" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Whether the node reports that its partition has quorum.
     -->
    <property name="Quorate" type="b" access="read"/>
    <!--
     Ring reported by the node, given as the id of its representative and its sequence number.
     -->
    <property name="Ring" type="(ut)" access="read"/>
    <!--
     Last vote sent to the node: none, ack, nack, ask-later or wait-for-reply.
     -->
    <property name="Vote" type="s" access="read"/>
  </interface>
</node>
