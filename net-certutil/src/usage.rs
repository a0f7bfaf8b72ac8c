//! Output of `-h`. The first line is the synopsis of the C scripts, which callers may match.

use qdevice_admin::shared::env::Env;
use qdevice_pki::certs::Side;

/// Returns the usage text of the arbiter's program.
pub(crate) fn server(program: &str) -> String {
    format!(
        "\
{program}: [-i|-s] [-c certificate] [-G] [-n cluster_name]

 -i               Create the arbiter's CA and its own certificate
 -s               Issue a certificate to a cluster (requires -c and -n)

 -c certificate   File with the cluster's certificate request
 -G               With -i, keep the database read-only for its group
 -n cluster_name  Cluster that the certificate is for

Run {program} --help for all options."
    )
}

/// Returns the usage text of the node's program.
pub(crate) fn node(env: &Env<'_>) -> String {
    let program = &env.program;
    let exported = env.database(Side::Server).join("qnetd-cacert.crt");
    let authority = exported.display();
    format!(
        "\
{program}: [-i|-m|-M|-r|-s|-Q] [-c certificate] [-S ssh_command] [-C scp_command] [-n cluster_name]

 -i               Create this node's database, trusting the arbiter's CA
 -r               Create the cluster's key and a certificate request
 -M               Install the issued certificate, and export it with the key
 -m               Install the file that -M has exported on another node
 -Q               Set up the arbiter and all nodes over ssh

 -c certificate   Input file for -i, -M or -m
 -n cluster_name  Value of totem.cluster_name in corosync.conf, for -r or -Q
 -S ssh_command   Program with which -Q runs commands (default: ssh)
 -C scp_command   Program with which -Q copies files (default: scp)

If you can log in to all hosts as root, one command sets up the certificates:
  {program} -Q -n NAME ARBITER NODE...

Otherwise run these commands, and copy each input file to the host that needs it.
The first one creates {authority}.
  arbiter:      corosync-qnetd-certutil -i
  all nodes:    {program} -i -c qnetd-cacert.crt
  first node:   {program} -r -n NAME
  arbiter:      corosync-qnetd-certutil -s -n NAME -c qdevice-net-node.crq
  first node:   {program} -M -c cluster-NAME.crt
  other nodes:  {program} -m -c qdevice-net-node.p12

Run {program} --help for all options."
    )
}
