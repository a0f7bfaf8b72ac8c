//! Plants a fault for each gate that is our own code. The gate must pass without the fault, and
//! name it afterwards.

use super::{OF_BUILDS, OF_SOURCES};
use crate::run::Outcome;
use crate::{circles, files, version};
use bed::skip;
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// A small repository and the gate that checks it.
struct Trial {
    root: TempDir,
    check: fn(&Path) -> Outcome,
}

impl Trial {
    fn of(name: &str) -> Self {
        let mut gates = OF_SOURCES.iter().chain(OF_BUILDS);
        Self {
            root: tempfile::tempdir().unwrap(),
            check: gates.find(|gate| gate.name == name).unwrap().check,
        }
    }

    fn write(&self, file: impl AsRef<Path>, text: &str) {
        let path = self.root.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.root.path().join(file)).unwrap()
    }

    /// Copies all files of this repository.
    fn with_repository(self) -> Self {
        let top = crate::workspace_root();
        for file in files::below(&top).unwrap() {
            let copy = self.root.path().join(&file);
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            fs::copy(top.join(file), copy).unwrap();
        }
        self
    }

    /// Adds a package without dependencies.
    fn with_package(self) -> Self {
        let package = "name = \"a\"\nversion = \"1.0.0\"\n";
        let manifest = format!("[workspace]\n[package]\n{package}edition = \"2024\"\n");
        self.write("Cargo.toml", &format!("{manifest}license = \"MIT\"\n"));
        let lock = format!("version = 4\n\n[[package]]\n{package}");
        self.write("Cargo.lock", &lock);
        self.write("src/lib.rs", "");
        self
    }

    /// Asserts that the gate passes with the text `good` in a file, and names the fault in `bad`.
    #[track_caller]
    fn finds(&self, file: &str, good: &str, bad: &str, message: &str) {
        self.write(file, good);
        assert_eq!((self.check)(self.root.path()), Ok(()));
        self.write(file, bad);
        let error = (self.check)(self.root.path()).expect_err(bad);
        assert!(error.contains(message), "{error}");
        self.write(file, good);
    }

    /// Like [`finds`](Self::finds), for a line that is added to an existing file.
    #[track_caller]
    fn finds_added(&self, file: &str, line: &str, message: &str) {
        let good = self.read(file);
        self.finds(file, &good, &format!("{good}{line}\n"), message);
    }
}

const TESTS_ELSEWHERE: &str = "#[cfg(test)]\nmod tests;\n";

#[test]
fn sizes_count_code_after_the_tests() {
    let trial = Trial::of("file sizes");
    let code = |lines| TESTS_ELSEWHERE.to_owned() + &"const _: () = ();\n".repeat(lines);
    trial.finds("qnetd/src/a.rs", &code(500), &code(501), "a.rs: 501 lines");
    let commented = |lines| code(lines) + &"// A comment.\n".repeat(100);
    trial.finds(
        "qnetd/src/a.rs",
        &commented(500),
        &commented(501),
        "501 lines",
    );
}

#[test]
fn prose_must_fit_unless_it_cannot_be_broken() {
    let trial = Trial::of("width of comments");
    let words = "word ".repeat(20);
    for (file, start) in [("a.rs", "    /// "), ("a.sh", "# "), ("a.md", "")] {
        let fitting = format!("{start}{}", &words[..100 - start.len()]);
        let wide = format!("{fitting}s");
        for good in [
            fitting,
            format!("{start}| {words} |"),
            format!("{start}    {words}"),
            format!("{start}- [{words}](link)"),
            format!("{start}`{words}`"),
            format!("{start}```\n{start}{words}s\n{start}```"),
        ] {
            trial.finds(file, &good, &wide, &format!("{file}:1: wrap this"));
        }
    }
}

#[test]
fn circles_include_code_after_the_tests() {
    let trial = Trial::of("files in circles");
    for name in circles::CRATES {
        trial.write(format!("{name}/src/lib.rs"), "");
    }
    let exports = format!("{TESTS_ELSEWHERE}pub use a::A;\n");
    trial.write("qnetd/src/lib.rs", &exports);
    trial.write("qnetd/src/a.rs", "use crate::b::B;\n");
    let bad = format!("{TESTS_ELSEWHERE}use super::A;\n");
    trial.finds("qnetd/src/b.rs", "", &bad, "qnetd::a, qnetd::b");
}

#[test]
fn layers_reject_each_form_of_a_use() {
    let trial = Trial::of("layers");
    let good = "use crate::{base::Time, wire::Message};";
    for file in ["libqdevice/src/wire/mod.rs", "libqdevice/src/wire.rs"] {
        for (bad, message) in [
            (
                "use crate::{base::Time,\nvote::Judge};",
                ":2: wire must not use vote",
            ),
            ("use super::vote::Judge;", "wire must not use vote"),
            (
                "fn f() { dbg!(crate::vote::f()); }",
                "wire must not use vote",
            ),
            ("use crate::*;", "wire must not use the whole crate"),
        ] {
            trial.finds(file, good, bad, message);
        }
    }
}

#[test]
fn pure_crates_reject_the_system() {
    let trial = Trial::of("pure crates");
    for name in ["libqdevice", "crates/health"] {
        trial.write(format!("{name}/Cargo.toml"), "[dependencies]\n");
        trial.write(format!("{name}/src/lib.rs"), "");
    }
    for (bad, message) in [
        ("use std::{fmt, fs::File};", "std::fs"),
        ("use std::io::stdout;", "std::io"),
        ("fn f() { std::thread::park(); }", "std::thread"),
    ] {
        trial.finds("crates/health/src/a.rs", "use std::fmt;", bad, message);
    }
    let good = "[dependencies]\nserde.workspace = true\n\n[dev-dependencies]\ntokio = \"1\"\n";
    trial.finds(
        "libqdevice/Cargo.toml",
        good,
        "[dependencies]\ntokio = \"1\"\n",
        "tokio",
    );
}

#[test]
fn layers_reject_unlisted_module() {
    let trial = Trial::of("layers");
    trial.write("libqdevice/src/new/mod.rs", "");
    let error = (trial.check)(trial.root.path()).unwrap_err();
    assert!(error.contains("new is in no layer"), "{error}");
}

#[test]
fn syntax_error_fails_in_each_kind_of_script() {
    let trial = Trial::of("syntax of scripts");
    for (file, good, fault) in [
        ("tests/packages/deb.sh", "#!/bin/bash\na=(1)\n", "if true"),
        ("tests/packages/lib/common.sh", "a=(1)\n", "if true"),
        (".ci/run", "#!/usr/bin/env bash\n", "fi"),
        ("new/folder/hook", "#!/bin/sh\n", "fi"),
        ("new/sourced.sh", "", "fi"),
    ] {
        trial.finds(file, good, &format!("{good}{fault}\n"), file);
    }
}

#[test]
fn shellcheck_finds_unquoted_variable() {
    if skip::without(&["shellcheck"]) {
        return;
    }
    let trial = Trial::of("lints of scripts");
    let (good, bad) = ("#!/bin/sh\nrm \"$1\"\n", "#!/bin/sh\nrm $1\n");
    trial.finds("dist/new", good, bad, "SC2086");
    trial.finds("tests/packages/new.sh", good, bad, "SC2086");
}

#[test]
fn units_need_known_keys_and_a_sandbox() {
    if skip::without(&["systemd-analyze"]) {
        return;
    }
    let trial = Trial::of("units").with_repository();
    let node = "dist/corosync-qdevice.service";
    trial.finds_added(node, "[Service]\nRestard=always", "Restard");
    let server = "dist/corosync-qnetd.service";
    let open = "[Service]\nExecStart=/bin/true\n";
    trial.finds(server, &trial.read(server), open, "exposure above");
}

#[test]
fn take_back_rejects_patch_that_needs_fuzz() {
    if skip::without(&["patch"]) {
        return;
    }
    let trial = Trial::of("take-back patches");
    let patch = "--- a/code\n+++ b/code\n@@ -1,3 +1,3 @@\n before\n-right\n+wrong\n after\n";
    trial.write("tests/sim/take-back/fault.patch", patch);
    let (moved, changed) = ("new\nbefore\nright\nafter\n", "changed\nright\nafter\n");
    trial.finds("code", moved, changed, "fault.patch does not apply");
}

#[test]
fn version_must_not_be_repeated() {
    let trial = Trial::of("single version number").with_repository();
    let number = version::package_version(env!("CARGO_PKG_VERSION"));
    trial.finds_added("debian/control", &number, "debian/control");
    let good = trial.read("qnetd/Cargo.toml");
    let bad = good.replace("version.workspace = true", "version = \"1.0.0\"");
    trial.finds("qnetd/Cargo.toml", &good, &bad, "qnetd/Cargo.toml");
}

#[test]
fn skip_must_not_only_be_printed() {
    let bad = "eprintln!(\"skipped: x\");";
    Trial::of("one way to skip").finds("a.rs", "", bad, "a.rs:1:");
}

#[test]
fn ignored_test_needs_an_expected_reason() {
    let good = "#[ignore = \"needs programs of a release: beside.sh\"]";
    for bad in ["#[ignore]", "    #[ignore = \"flaky\"]"] {
        Trial::of("one way to skip").finds("a.rs", good, bad, "a.rs:1:");
    }
}

#[test]
fn fix_must_not_be_part_of_a_text() {
    let text = "const TEXT: &str = \"It fails. Fix: wait\";";
    let good = format!("#[cfg(test)]\nmod tests {{\n{text}\n}}\n");
    let (file, bad) = ("qnetd-tool/src/a.rs", format!("{good}{text}\n"));
    Trial::of("fixes are data").finds(file, &good, &bad, "a.rs:5:");
}

#[test]
fn contents_must_match_the_installed_files() {
    let trial = Trial::of("contents of packages").with_repository();
    let list = "dist/contents";
    trial.finds_added(list, "qnetd 644 /usr/share/planted", "/usr/share/planted");
    let good = trial.read(list);
    let page = good.lines().find(|line| line.contains("/man8/")).unwrap();
    trial.finds(list, &good, &good.replacen(page, "", 1), page);
}

#[test]
fn licence_must_be_allowed() {
    if !crate::machine::succeeds(env!("CARGO"), &["deny", "--version"]) {
        return skip::because("deny is not installed");
    }
    let trial = Trial::of("licences and sources of crates").with_package();
    trial.write("deny.toml", include_str!("../../../deny.toml"));
    let good = trial.read("Cargo.toml");
    let bad = good.replace("MIT", "GPL-3.0");
    trial.finds("Cargo.toml", &good, &bad, "cargo deny: exit status");
}

#[test]
fn table_of_dependencies_must_match() {
    let trial = Trial::of("reasons of dependencies").with_package();
    let table = "docs/design/dependencies.md";
    trial.finds(table, "", "| `unused` | nothing |\n", "remove unused");
}

#[test]
fn documentation_must_have_no_broken_link() {
    let trial = Trial::of("documentation").with_package();
    let (good, bad) = ("//! [`Vec`]\n", "//! [`Planted`]\n");
    trial.finds("src/lib.rs", good, bad, "cargo doc: exit status");
}
