//! The script with which the packages move a node's hooks out of their old directory.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::bus::top;
use bed::namespaces::IsolatedTest;
use std::fs;
use std::process::Command;

const OLD: &str = "/etc/corosync/qdevice/hooks.d";
const NEW: &str = "/etc/corosync/qdevice-hooks.d";

/// Runs a script, and returns its output.
fn sh(script: &str) -> String {
    let script = format!("umask 022; {script}");
    let output = Command::new("sh").args(["-ec", &script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the secrets that a user can read in a directory.
fn readable(dir: &str, user: u32, group: u32) -> String {
    sh(&format!(
        "setpriv --reuid {user} --regid {group} --clear-groups \
         cat {dir}/hook {dir}/.hidden {dir}/data/secret 2>/dev/null || :"
    ))
}

#[test]
fn moved_hooks_have_the_same_readers() {
    let test = IsolatedTest {
        options: &[],
        programs: &["setpriv"],
    };
    if !test.is_inside("moved_hooks_have_the_same_readers") {
        return;
    }
    let users = [(0, 0), (7, 0), (7, 7), (8, 8)];
    for (change, readers) in [
        ("", 4),
        ("chmod 700 .", 1),
        ("chmod 700 .; chown 7 .hidden", 1),
        ("chmod 750 .", 2),
        ("chgrp 7 .; chmod 750 .", 2),
        ("chmod 700 ..", 1),
    ] {
        sh(&format!(
            "rm -rf /etc/corosync/*; mkdir -p {OLD}/data {NEW}; cd {OLD}; \
             echo a >hook; chmod 755 hook; echo b >.hidden; echo c >data/secret; {change}"
        ));
        let before = users.map(|(user, group)| readable(OLD, user, group));
        let complete = before.iter().filter(|text| *text == "a\nb\nc\n");
        assert_eq!(complete.count(), readers, "{change}");
        sh(&top("dist/move-hooks").display().to_string());
        let after = users.map(|(user, group)| readable(NEW, user, group));
        assert_eq!(after, before, "{change}");
    }
}

/// Updates a package that owns the old directory to one that runs the script where ours does.
#[test]
fn link_survives_an_update_with_rpm() {
    let test = IsolatedTest {
        options: &[],
        programs: &["rpm", "rpmbuild"],
    };
    if !test.is_inside("link_survives_an_update_with_rpm") {
        return;
    }
    let spec = fs::read_to_string(top("rpm/corosync-qdevice.spec.in")).unwrap();
    let (before, _) = spec.split_once("/move-hooks || :").unwrap();
    let mut scriptlets = before.lines().filter(|line| line.starts_with("%p"));
    let scriptlet = scriptlets.next_back().unwrap();
    let script = top("dist/move-hooks");
    let call = format!("{scriptlet}\n{}", script.display());
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().display();
    let places = format!("--dbpath {dir}/db -D '_topdir {dir}' -D '_tmppath {dir}'");
    for (version, owned, scriptlet) in [(1, OLD, ""), (2, NEW, &call)] {
        let spec = format!(
            "Name: hooks\nVersion: {version}\nRelease: 1\nSummary: x\nLicense: x\n\
             BuildArch: noarch\n%description\n%install\nmkdir -p %{{buildroot}}{owned}\n\
             %files\n%dir {owned}\n{scriptlet}\n"
        );
        fs::write(format!("{dir}/spec"), spec).unwrap();
        sh(&format!(
            "rpmbuild {places} -bb {dir}/spec; \
             rpm {places} -U --nodeps --noplugins {dir}/RPMS/noarch/hooks-{version}-1.noarch.rpm; \
             [ {version} = 2 ] || echo kept >{OLD}/hook"
        ));
    }
    assert_eq!(sh(&format!("cat {OLD}/hook {NEW}/hook")), "kept\nkept\n");
}
