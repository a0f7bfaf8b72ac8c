//! Tests with certificate files as people and other programs save them.

use crate::host::{
    AUTHORITY, BUNDLE, Host, NICKNAME, NODE_DB, OURS, Programs, REQUEST, SCRIPTS, SERVER_DB,
    enrolled, signed,
};
use std::fs;

/// Directory for the saved files.
const FILES: &str = "/etc/corosync";

/// Saves the CA's certificate in several forms.
const SAVE: &str = "
openssl x509 -in $1 -out pem
openssl x509 -in pem -outform der -out der
sed 's/$/\\r/' pem > crlf
tr '\\n' '\\r' < pem > cr
sed G pem > blank
sed 's/$/  /' pem > trailing
(echo text; cat pem; echo text) > text
(cat pem pem) > twice
openssl crl2pkcs7 -nocrl -certfile pem -outform der -out pkcs7
(printf '\\357\\273\\277'; cat pem) > mark
iconv -t UTF-16 pem > utf16
sed 's/^/> /' pem > quoted
";

/// Files that the C scripts accept, then files that only our program accepts.
const SAVED: [&[&str]; 2] = [
    &[
        "der", "crlf", "cr", "blank", "trailing", "text", "twice", "pkcs7",
    ],
    &["mark", "utf16", "quoted"],
];

#[test]
fn authority_can_be_saved_in_any_form() {
    let Some(host) = Host::new() else {
        return;
    };
    host.run_ok(OURS.server, &["-i"]);
    let save = format!("set -e; cd {FILES}; {SAVE}");
    host.run_ok("sh", &["-c", &save, "sh", AUTHORITY]);
    let list = ["-L", "-a", "-n", "QNet CA", "-d"];
    let expected = host.run_ok("certutil", &[&list[..], &[SERVER_DB]].concat());
    let mut programs: Vec<(Programs, &[&str])> = SAVED.map(|files| (OURS, files)).to_vec();
    if Host::with_scripts().is_some() {
        programs.push((SCRIPTS, SAVED[0]));
    }
    for (programs, files) in programs {
        for file in files {
            let node = host.clone_host();
            node.run_ok(programs.node, &["-i", "-c", &format!("{FILES}/{file}")]);
            let imported = node.run_ok("certutil", &[&list[..], &[NODE_DB]].concat());
            assert_eq!(imported, expected, "{file}");
        }
    }
}

#[test]
fn errors_name_the_file_and_its_content() {
    let Some(host) = enrolled() else {
        return;
    };
    let server = format!("{FILES}/server");
    let export = [
        "-L",
        "-a",
        "-n",
        "QNetd Cert",
        "-d",
        SERVER_DB,
        "-o",
        &server,
    ];
    host.run_ok("certutil", &export);
    fs::write(host.path("empty"), "").unwrap();
    let empty = format!("{FILES}/empty");
    for (program, args, expected) in [
        (
            OURS.node,
            ["-i", "-c", &server],
            "this is the certificate of CN=Qnetd Server, not that of its CA, CN=QNet CA",
        ),
        (
            OURS.node,
            ["-M", "-c", REQUEST],
            "this is a certificate request, not a certificate",
        ),
        (
            OURS.node,
            ["-m", "-c", AUTHORITY],
            "this is a certificate, not a PKCS#12 file",
        ),
        (
            OURS.node,
            ["-m", "-c", &empty],
            "this is an empty file, not a PKCS#12 file",
        ),
        (
            OURS.server,
            ["-s", "-c", BUNDLE],
            "this is a PKCS#12 file, not a certificate request",
        ),
    ] {
        let host = host.clone_host();
        if args[0] == "-i" {
            fs::remove_dir_all(host.path("qdevice/net/nssdb")).unwrap();
        }
        let result = host.run(program, &[&args[..], &["-n", "c"]].concat());
        assert_ne!(result.exit, Some(0), "{result:?}");
        let expected = format!("{}: {expected}", args[2]);
        assert!(result.err.contains(&expected), "{result:?}");
    }
}

/// openssl and other programs give the certificate a name of its own. NSS keeps it.
#[test]
fn bundle_can_have_any_nickname() {
    let Some(host) = enrolled() else {
        return;
    };
    let other = format!("{FILES}/other.p12");
    let rename = format!(
        "set -e; cd {FILES}; openssl pkcs12 -in {BUNDLE} -passin pass: -nodes -out all
         openssl x509 -inform der -in {} -out cert; openssl pkey -in all -out key
         openssl pkcs12 -export -in cert -inkey key -name other -passout pass: -out {other}",
        signed("c")
    );
    host.run_ok("sh", &["-c", &rename]);
    let old = host.clone_host();
    fs::remove_dir_all(host.path("qdevice/net/nssdb")).unwrap();
    host.run_ok(OURS.node, &["-i", "-c", AUTHORITY]);
    host.run_ok(OURS.node, &["-m", "-c", &other]);
    let listed = host.run_ok(OURS.node, &["--list"]);
    assert!(
        listed.contains("other\n") && listed.contains("used by the daemon"),
        "{listed}"
    );
    host.run_ok(OURS.node, &["--renew"]);
    // As in NSS, a new certificate of the same subject gets the nickname of the old one.
    old.tool_ok(&["certs", "renew", "c", "--shared"]);
    old.run_ok("sh", &["-c", &rename]);
    old.run_ok(OURS.node, &["-m", "-c", &other]);
    let named = old.run_ok("certutil", &["-L", "-d", NODE_DB]);
    assert_eq!(named.matches(NICKNAME).count(), 2, "{named}");
}
