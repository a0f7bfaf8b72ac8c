//! Output of `-h`. The first line is the synopsis of the C scripts of 3.0.5.

use qdevice_admin::shared::env::Env;
use qdevice_pki::certs::Side;

/// Returns the usage text of the arbiter's program.
pub(crate) fn server(program: &str) -> String {
    format!(
        "\
{program}: [-I|-i|-s] [-C ca_nickname] [-c certificate] [-G] [-g keysize] [-k keytype] [-n cluster_name] [-q paramset] [-S serv_nickname]

 -i                Create the arbiter's CA and its own certificate
 -I                Add another CA and certificate (requires -C and -S)
 -s                Issue a certificate to a cluster (requires -c and -n)

 -C ca_nickname    CA to create, or to sign with (default: QNet CA)
 -S serv_nickname  New certificate of the arbiter (default: QNetd Cert)
 -c certificate    File with the cluster's certificate request
 -G                With -i, keep the database read-only for its group
 -n cluster_name   Cluster that the certificate is for
 -k keytype        Type of the new keys: rsa, ec or mldsa
 -g keysize        Size of RSA keys in bits
 -q paramset       Curve or ML-DSA set, such as nistp384 or ml-dsa-65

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
{program}: [-i|-M|-m|-Q|-r] [-C scp_command] [-c certificate] [-g keysize] [-k keytype] [-n cluster_name] [-S ssh_command] [-q paramset]

 -i               Create this node's database, trusting the arbiter's CA
 -r               Create the cluster's key and a certificate request
 -M               Install the issued certificate, and export it with the key
 -m               Install the file that -M has exported on another node
 -Q               Set up the arbiter and all nodes over ssh

 -c certificate   Input file for -i, -M or -m
 -n cluster_name  Value of totem.cluster_name in corosync.conf, for -r or -Q
 -S ssh_command   Program with which -Q runs commands (default: ssh)
 -C scp_command   Program with which -Q copies files (default: scp)
 -k keytype       Type of the key that -r creates: rsa, ec or mldsa
 -g keysize       Size of an RSA key in bits
 -q paramset      Curve or ML-DSA set, such as nistp384 or ml-dsa-65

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
