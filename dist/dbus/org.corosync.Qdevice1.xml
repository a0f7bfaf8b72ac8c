<!DOCTYPE node PUBLIC "-//freedesktop//DTD D-BUS Object Introspection 1.0//EN"
 "http://www.freedesktop.org/standards/dbus/1.0/introspect.dtd">
<!-- As the daemon shows it; docs/reference/dbus.md explains it. -->
<node>
  <interface name="org.corosync.Qdevice1.Heuristics">
    <!--
     Runs the heuristics now, unless they are already running. Polkit action: org.corosync.qdevice1.run-heuristics.
     -->
    <method name="RunHeuristics">
    </method>
    <!--
     The heuristics result has changed.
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
     Number of the last run that has ended, or 0 if there is none. Changes are not signalled.
     -->
    <property name="LastRun" type="u" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="false"/>
    </property>
    <!--
     When the heuristics run: off, sync or on. Changes are not signalled.
     -->
    <property name="Mode" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="false"/>
    </property>
    <!--
     Latest result: undefined, pass or fail.
     -->
    <property name="Result" type="s" access="read"/>
  </interface>
  <interface name="org.corosync.Qdevice1.Manager">
    <!--
     Reloads the certificates without closing existing connections. Does nothing if TLS is disabled. Polkit action:
     org.corosync.qdevice1.reload-certificates.
     -->
    <method name="ReloadCertificates">
    </method>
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
     The given number of events were dropped because the bus was too slow. The object's properties are still up to date.
     -->
    <signal name="EventsMissed">
      <arg name="count" type="t"/>
    </signal>
    <!--
     Name of the cluster.
     -->
    <property name="Cluster" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Unique id of this daemon instance. Event sequence numbers are reset whenever the daemon restarts.
     -->
    <property name="InstanceId" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Id of this node.
     -->
    <property name="NodeId" type="u" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Name of this node in corosync.conf, or its host name.
     -->
    <property name="NodeName" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Version of the daemon.
     -->
    <property name="Version" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
  </interface>
  <interface name="org.corosync.Qdevice1.Net">
    <!--
     Casts the vote without an arbiter, as corosync-qdevice-tool force-quorum does. By calling this method, you confirm that
     the absent nodes are powered off. The call fails if the arbiter is still responding, even if it rejects this node, and
     checking this can take several seconds. The method returns before the vote is cast. Polkit action:
     org.corosync.qdevice1.force-quorum.
     -->
    <method name="ForceQuorum">
    </method>
    <!--
     The Forced property has changed. When it returns to off, the reason is ring-changed, server-answers, granted, refused,
     shutdown or abandoned. Otherwise the reason is empty.
     -->
    <signal name="ForceChanged">
      <arg name="cluster" type="s"/>
      <arg name="node" type="u"/>
      <arg name="old" type="s"/>
      <arg name="new" type="s"/>
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The vote being cast has changed.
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
     The arbiter has accepted this node.
     -->
    <signal name="ServerConnected">
      <arg name="host" type="s"/>
      <arg name="port" type="q"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     The connection to the arbiter was lost.
     -->
    <signal name="ServerDisconnected">
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     An attempt to connect to the arbiter failed. The signal is not repeated until a connection succeeds.
     -->
    <signal name="ServerUnavailable">
      <arg name="reason" type="s"/>
      <arg name="sequence" type="t"/>
      <arg name="details" type="a{sv}"/>
    </signal>
    <!--
     This partition became quorate or inquorate.
     -->
    <signal name="QuorumChanged">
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
     The reason is the state shown in the Health property.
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
     Algorithm used by the arbiter: test, ffsplit, 2nodelms or lms.
     -->
    <property name="Algorithm" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Arbiters of this node, each with its host, its port and whether it has accepted this node. Changes are not signalled.
     -->
    <property name="Arbiters" type="a(sqb)" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="false"/>
    </property>
    <!--
     Whether the arbiter has accepted this node.
     -->
    <property name="Connected" type="b" access="read"/>
    <!--
     Whether an administrator has forced the vote: off, pending (the leases of the absent nodes may not have expired yet) or
     cast.
     -->
    <property name="Forced" type="s" access="read"/>
    <!--
     The node's most urgent problem, given as a state (see corosync-qdevice-tool(8)), a cause and a fix. Changes
     are not signalled.
     -->
    <property name="Health" type="(sss)" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="false"/>
    </property>
    <!--
     Last reported health level: starting, ok, degraded or inquorate. It is derived from the problems reported by
     HealthChanged.
     -->
    <property name="HealthLevel" type="s" access="read"/>
    <!--
     Configured host name or address of the arbiter.
     -->
    <property name="Host" type="s" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Port of the arbiter.
     -->
    <property name="Port" type="q" access="read">
      <annotation name="org.freedesktop.DBus.Property.EmitsChangedSignal" value="const"/>
    </property>
    <!--
     Quorum of this partition: quorate or inquorate.
     -->
    <property name="Quorum" type="s" access="read"/>
    <!--
     Why the vote is cast or withheld: one of the vote reasons.
     -->
    <property name="Reason" type="s" access="read"/>
    <!--
     Current votequorum ring, given as the id of its representative and its sequence number.
     -->
    <property name="Ring" type="(ut)" access="read"/>
    <!--
     Vote being cast: ack (for this partition) or nack (against it). The values none, ask-later and wait-for-reply mean that
     no vote is cast.
     -->
    <property name="Vote" type="s" access="read"/>
  </interface>
</node>
