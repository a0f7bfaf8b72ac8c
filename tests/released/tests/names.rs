//! Everything that scripts and other programs could use in earlier releases still exists.

use libqdevice::certs::{CertError, Database};
use released::{Names, missing, released, today};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn names_of_every_release_exist() {
    // The names of the certificate programs come from a database of NSS.
    let folder = tempfile::tempdir().unwrap();
    if let Err(missing @ CertError::NoLibrary { .. }) = Database::create(folder.path()) {
        return test_support::skip::because(missing);
    }
    let today = today(Path::new(env!("CARGO_BIN_EXE_released"))).unwrap();
    let lists = released().unwrap();
    assert!(lists.len() >= 3, "a list is missing");
    let missing: BTreeSet<&str> = lists
        .iter()
        .flat_map(|names| missing(names, &today))
        .collect();
    assert!(
        missing.is_empty(),
        "public names of earlier releases are missing; CONTRIBUTING.md says how to retire one:\n{}",
        Vec::from_iter(missing).join("\n")
    );
}

#[test]
fn comparison_finds_missing_names() {
    let today = names("option corosync-qnetd -f\njson qnetd-list.clusters array");
    let old = names("option corosync-qnetd -x\njson qnetd-list.clusters array");
    assert_eq!(missing(&old, &today), ["option corosync-qnetd -x"]);
    // Without root, the daemons do not run, and their names are not compared.
    let hook = names("hook COROSYNC_EVENT");
    assert!(missing(&hook, &today).is_empty());
    assert_eq!(missing(&hook, &names("hook COROSYNC_OTHER")).len(), 1);
    // A setting may accept more than before.
    let settings = "setting corosync-qnetd listen_backlog=7\nsetting corosync-qnetd unknown=7";
    assert_eq!(missing(&names(settings), &today).len(), 1);
}

#[test]
fn list_of_a_release_never_changes() {
    if test_support::skip::without_namespaces()
        || test_support::skip::without(&["dbus-daemon", "busctl", "ip"])
    {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("1.0.txt");
    // As `cargo xtask release` runs it.
    let add = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_released"));
        command
            .args(["add", "1.0"])
            .arg(folder.path())
            .output()
            .unwrap()
    };
    let (added, list) = (add(), fs::read_to_string(&file));
    fs::write(&file, "option of the release\n").unwrap();
    let (refused, kept) = (add(), fs::read_to_string(&file));
    assert!(added.status.success(), "{added:?}");
    let list = names(&list.unwrap());
    assert!(list.contains("hook COROSYNC_EVENT") && list.contains("option corosync-qnetd -f"));
    let error = String::from_utf8(refused.stderr).unwrap();
    assert!(error.contains("a list never changes"), "{error}");
    assert_eq!(kept.unwrap(), "option of the release\n");
}

fn names(text: &str) -> Names {
    text.lines().map(str::to_owned).collect()
}
