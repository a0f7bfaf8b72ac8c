//! Options of both programs, for the parser, `--help`, completions and manual pages.

use clap::{Arg, Command};
use qdevice_system::help_options;
use qdevice_system::options::{Given, flag, script, valued, valued_word, word};

/// Returns the options of `corosync-qnetd-certutil`.
#[must_use]
pub fn server_command() -> Command {
    let about = "Creates the certificates of corosync-qnetd, and signs those of its clusters.";
    script("corosync-qnetd-certutil", about)
        .after_help(SERVER_EXAMPLES)
        .next_help_heading(OPERATIONS)
        .arg(flag("i", "Create the CA and the arbiter's certificate"))
        .arg(flag("I", "Add another CA and certificate (with -C and -S)"))
        .arg(flag("s", "Sign a cluster's request (with -c and -n)"))
        .arg(word(
            "bundle",
            "Print text to paste on nodes to enrol them (with -n)",
        ))
        .arg(valued_word(
            "backup",
            "file",
            "Back up this arbiter's identity to a file",
        ))
        .arg(valued_word(
            "restore",
            "file",
            "Restore the arbiter's identity from a file",
        ))
        .arg(valued_word(
            "move",
            "file",
            "Back up the identity and stop permanently",
        ))
        .next_help_heading("Certificates")
        .arg(valued("c", "certificate", "Request to sign"))
        .arg(valued("n", "cluster_name", "Name of the cluster"))
        .arg(valued_word(
            "days",
            "days",
            "Lifetime (with -s). Default: 100 years",
        ))
        .arg(valued(
            "C",
            "ca_nickname",
            "CA to create, or to sign with. Default: QNet CA",
        ))
        .arg(valued(
            "S",
            "serv_nickname",
            "Arbiter's new certificate. Default: QNetd Cert",
        ))
        .next_help_heading("Keys")
        .args(key_options())
        .arg(valued_word(
            "key-type",
            "type",
            "Both new keys: p256, rsa2048, rsa3072, rsa4096",
        ))
        .next_help_heading("Database")
        .arg(valued_word("database", "directory", DATABASE))
        .arg(flag("G", "Do not make new files group-writable"))
        .next_help_heading("Help")
        .args(help_options())
}

/// Returns the options of `corosync-qdevice-net-certutil`.
#[must_use]
pub fn node_command() -> Command {
    let about = "Creates, installs and renews the certificate of a cluster on its nodes.";
    script("corosync-qdevice-net-certutil", about)
        .after_help(NODE_EXAMPLES)
        .next_help_heading(OPERATIONS)
        .arg(valued_word(
            "join",
            "token",
            "Join using a token (- for standard input)",
        ))
        .arg(flag("Q", "Quick start: enrol all hosts over ssh (with -n)"))
        .arg(flag("i", "Create the node's database (with -c)"))
        .arg(flag(
            "r",
            "Create a key and a certificate request (with -n)",
        ))
        .arg(flag(
            "M",
            "Import the signed certificate, export it with its key",
        ))
        .arg(flag("m", "Import certificate and key from another node"))
        .arg(word("list", "List the certificates of this node"))
        .arg(word("check", "Check for problems and suggest fixes"))
        .arg(word(
            "renew",
            "Get (--join) or request a new key and certificate",
        ))
        .next_help_heading("Certificates")
        .arg(valued(
            "c",
            "certificate",
            "File to import (with -i, -M and -m)",
        ))
        .arg(valued("n", "cluster_name", "Name of the cluster"))
        .next_help_heading("Keys")
        .args(key_options())
        .arg(valued_word(
            "key-type",
            "type",
            "New keys: p256 (default), rsa2048, rsa3072, rsa4096",
        ))
        .next_help_heading("Database")
        .arg(valued_word("database", "directory", DATABASE))
        .arg(word(
            "replace",
            "Replace an existing database and keep the old one",
        ))
        .next_help_heading("Quick start")
        .arg(valued("S", "ssh_command", "Command to use in place of ssh"))
        .arg(valued("C", "scp_command", "Command to use in place of scp"))
        .next_help_heading("Output")
        .arg(word("json", "Print JSON (with --list and --check)"))
        .next_help_heading("Help")
        .args(help_options())
}

fn key_options() -> [Arg; 3] {
    [
        valued("k", "keytype", "Type of new keys: rsa, ec or mldsa"),
        valued("g", "keysize", "Size of RSA keys in bits. Default: 3072"),
        valued(
            "q",
            "paramset",
            "Curve or ML-DSA set, such as nistp384 or ml-dsa-65",
        ),
    ]
}

/// Returns the declaration of an option.
pub(super) fn declared<'a>(program: &'a Command, option: &Given) -> Option<&'a Arg> {
    program.get_arguments().find(|known| match &option.long {
        Some(long) => known.get_long() == Some(long),
        None => known.get_short() == Some(option.letter),
    })
}

pub(super) fn is_operation(program: &Command, option: &Given) -> bool {
    declared(program, option).and_then(Arg::get_help_heading) == Some(OPERATIONS)
}

const OPERATIONS: &str = "Operations";

const DATABASE: &str = "Use the database in this directory";

const SERVER_EXAMPLES: &str = "\
# Create the CA and the arbiter's certificate, once
corosync-qnetd-certutil -i
# Print text that enrols a node when it is pasted into a root shell there
corosync-qnetd-certutil --bundle -n CLUSTER
# Back up the arbiter's keys and certificates
corosync-qnetd-certutil --backup qnetd.tar";

const NODE_EXAMPLES: &str = "\
# Enrol this node with a token that corosync-qnetd-tool token prints
corosync-qdevice-net-certutil --join TOKEN
# Enrol the arbiter and all nodes over ssh
corosync-qdevice-net-certutil -Q -n CLUSTER qnetd.example.org node1 node2
# Re-enrol a node that was set up for another arbiter or cluster
corosync-qdevice-net-certutil -Q --replace -n CLUSTER qnetd.example.org node1
# Renew the certificate with a token from corosync-qnetd-tool certs renew
corosync-qdevice-net-certutil --join TOKEN --renew
# Replace a key that the nodes share. This prints the next steps
corosync-qdevice-net-certutil --renew
# Enrol without ssh: first on the arbiter host
corosync-qnetd-certutil -i
# Copy qnetd-cacert.crt to every node and run there
corosync-qdevice-net-certutil -i -c qnetd-cacert.crt
# On one node
corosync-qdevice-net-certutil -r -n CLUSTER
# Copy qdevice-net-node.crq to the arbiter host and run there
corosync-qnetd-certutil -s -c qdevice-net-node.crq -n CLUSTER
# Copy cluster-CLUSTER.crt to the same node and run there
corosync-qdevice-net-certutil -M -c cluster-CLUSTER.crt
# Copy qdevice-net-node.p12 to all other nodes and run there
corosync-qdevice-net-certutil -m -c qdevice-net-node.p12";
