//! Runs small parts in a repository of their own.

use super::*;
use crate::run::output;
use tempfile::TempDir;

/// Command that leaves a line for each run.
const COUNTED: &str = "echo run >>target/runs; test ! -e target/broken";

struct Repository(TempDir);

impl Repository {
    /// Creates a repository with these names and commands of parts. `None` without git.
    fn with(parts: &[(&str, &str)]) -> Option<Self> {
        if test_support::skip::without(&["git"]) {
            return None;
        }
        let repository = Self(tempfile::tempdir().unwrap());
        repository.git(&["init", "--quiet"]);
        repository.write(".gitignore", "/target");
        repository.write("target/runs", "");
        repository.write("code.rs", "");
        repository.set_parts(parts);
        Some(repository)
    }

    fn root(&self) -> &Path {
        self.0.path()
    }

    fn git(&self, words: &[&str]) {
        let author = ["-c", "user.name=Test", "-c", "user.email=test@test.invalid"];
        let unsigned = ["-c", "commit.gpgsign=false"];
        output(
            self.root(),
            "git",
            &[&author[..], &unsigned, words].concat(),
        )
        .unwrap();
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.root().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    fn commit(&self, file: &str, text: &str) {
        self.write(file, text);
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--message", "Change"]);
    }

    fn set_parts(&self, parts: &[(&str, &str)]) {
        let row = |(name, command): &(&str, &str)| format!("| `{name}` | `{command}` | text |");
        let rows: Vec<String> = parts.iter().map(row).collect();
        let table = format!("## Longer campaigns\n|\n|\n{}", rows.join("\n"));
        self.commit("tests/README.md", &table);
    }

    /// Runs `cargo xtask nightly` with these words. The tool of the part `no-tool` cannot be installed.
    fn nightly(&self, words: &[&str]) -> Results {
        let line = [&["xtask", "nightly"], words].concat();
        let crate::Task::Nightly(options) = clap::Parser::parse_from(line) else {
            panic!("{words:?}");
        };
        let text = parts::read_table(self.root()).unwrap();
        let parts = parts::select(&parts::parse(&text).unwrap(), &options.names).unwrap();
        let install = |part: &Part<'_>| match part.name {
            "no-tool" => Err("no network".to_owned()),
            _ => Ok(()),
        };
        run_parts(self.root(), &parts, &options, install).unwrap()
    }

    fn runs(&self) -> usize {
        let runs = fs::read_to_string(self.root().join("target/runs"));
        runs.unwrap().lines().count()
    }

    fn unproven(&self) -> String {
        unproven(self.root()).unwrap().join(" ")
    }

    fn table(&self) -> String {
        let text = parts::read_table(self.root()).unwrap();
        let records = Records::read(self.root()).unwrap();
        records.table(&parts::parse(&text).unwrap())
    }
}

#[test]
fn failure_or_skip_fails_but_stops_nothing() {
    let Some(repository) = Repository::with(&[
        ("fails", "false; true"),
        ("skips", "echo 'ok    a'; echo 'skip  b: no tool' >&2"),
        ("both", "echo 'skip  b: no root'; false"),
        ("empty", "echo 'test result: ok. 0 passed; 0 failed'"),
        ("no-tool", COUNTED),
        ("passes", "printf 'test result: ok. %s passed;\\n' 1 0"),
    ]) else {
        return;
    };
    let expected = "
skipped:
    no network: no-tool
    no tool: skips

failed:
    fails
    both
    empty

1 passed, 3 failed, 2 skipped";
    assert_eq!(repository.nightly(&[]).summary(), expected);
    assert_eq!(repository.runs(), 0);
    assert_eq!(repository.unproven(), "fails skips both empty no-tool");
    let code = |name| repository.nightly(&[name]).conclude_strictly();
    assert_eq!(code("fails"), ExitCode::FAILURE);
    assert_eq!(code("skips"), ExitCode::FAILURE);
    assert_eq!(code("passes"), ExitCode::SUCCESS);
}

#[test]
fn newest_result_decides_whether_part_repeats() {
    let Some(repository) = Repository::with(&[("a", COUNTED), ("b", COUNTED)]) else {
        return;
    };
    repository.nightly(&["a"]);
    assert_eq!(repository.unproven(), "b");
    repository.nightly(&[]);
    assert_eq!((repository.runs(), &*repository.unproven()), (2, ""));
    repository.write("target/broken", "");
    repository.nightly(&["--again", "a"]);
    assert_eq!((repository.runs(), &*repository.unproven()), (3, "a"));
    repository.nightly(&[]);
    assert_eq!(repository.runs(), 4);
}

#[test]
fn lanes_run_at_the_same_time() {
    let meet = "echo run >>target/runs; timeout 60 sh -c 'until test $(wc -l <target/runs) = 3; do sleep 0.1; done'";
    let parts = ["model", "packages-a", "packages-b"].map(|name| (name, meet));
    let Some(repository) = Repository::with(&parts) else {
        return;
    };
    repository.nightly(&[]);
    assert_eq!(repository.unproven(), "");
}

#[test]
fn packages_of_other_code_are_not_current() {
    let Some(repository) = Repository::with(&[("a", "true")]) else {
        return;
    };
    repository.write(
        "target/shipped/commit",
        &code::head(repository.root()).unwrap(),
    );
    for (file, is_current) in [("tests/packages/lib.sh", true), ("debian/rules", false)] {
        repository.commit(file, "new");
        assert_eq!(
            shipped::check_current(repository.root()).is_ok(),
            is_current,
            "{file}"
        );
    }
}

#[test]
fn search_takes_new_seeds_until_it_fails() {
    let search = "echo $SEED >>target/runs; test $(wc -l <target/runs) -lt 4";
    let Some(repository) = Repository::with(&[("a", "true"), ("search-b", search)]) else {
        return;
    };
    let run = |words| {
        (
            repository.nightly(words).conclude_strictly(),
            repository.runs(),
        )
    };
    assert_eq!(run(&["check"]), (ExitCode::SUCCESS, 0));
    assert_eq!(run(&["--minutes", "0"]), (ExitCode::SUCCESS, 1));
    assert_eq!(run(&["search"]), (ExitCode::FAILURE, 4));
    assert_eq!(repository.unproven(), "");
    let seeds = fs::read_to_string(repository.root().join("target/runs")).unwrap();
    assert_eq!(seeds.lines().collect::<BTreeSet<_>>().len(), 4);
}

#[test]
fn record_survives_only_unread_files() {
    let Some(repository) = Repository::with(&[
        ("model", "true"),
        ("packages", ": tests/packages/deb.sh"),
        ("search", ": tests/packages/rpm.sh"),
    ]) else {
        return;
    };
    for (file, unproven) in [
        ("ARCHITECTURE.md", ""),
        ("CHANGELOG.md", ""),
        ("docs/guide/picture.svg", "packages"),
        ("bench/README.md", ""),
        ("tests/model/src/lib.rs", "model"),
        ("tests/packages/rpm.sh", ""),
        ("tests/packages/lib.sh", "packages"),
        ("qdevice/src/main.rs", "packages"),
        ("tests/packages/deb.sh", "packages"),
        ("libqdevice/src/lib.rs", "model packages"),
        ("tests/data/table.txt", "model packages"),
    ] {
        repository.nightly(&["check"]);
        repository.commit(file, "new");
        assert_eq!(repository.unproven(), unproven, "{file}");
    }
    repository.nightly(&["check"]);
    repository.set_parts(&[("model", "true --deeper")]);
    assert_eq!(repository.unproven(), "model");
}

#[test]
fn run_with_uncommitted_code_does_not_count() {
    for (before, command) in [
        ("code.rs", "true"),
        ("new.rs", "true"),
        ("code.rs", "git checkout code.rs"),
        ("target/ignored", "echo edit >code.rs"),
    ] {
        let Some(repository) = Repository::with(&[("a", command)]) else {
            return;
        };
        repository.write(before, "changed");
        let code = repository.nightly(&[]).conclude_strictly();
        assert_eq!(code, ExitCode::SUCCESS);
        repository.git(&["stash", "--include-untracked"]);
        assert_eq!(repository.unproven(), "a", "{before}, {command}");
        assert!(repository.table().contains("passed with uncommitted"));
    }
}

#[test]
fn passed_part_runs_with_uncommitted_code() {
    let Some(repository) = Repository::with(&[("a", COUNTED)]) else {
        return;
    };
    repository.nightly(&[]);
    repository.write("code.rs", "changed");
    repository.write("target/broken", "");
    repository.nightly(&[]);
    assert_eq!((repository.runs(), &*repository.unproven()), (2, ""));
}

#[test]
fn table_has_result_commit_and_duration() {
    let all = [("old", "true"), ("slow", "sleep 1; false"), ("new", "true")];
    let Some(repository) = Repository::with(&all) else {
        return;
    };
    let first = code::head(repository.root()).unwrap();
    repository.nightly(&["old"]);
    repository.commit("code.rs", "changed");
    let second = code::head(repository.root()).unwrap();
    repository.nightly(&["slow"]);
    let table = repository.table();
    for row in [
        format!("| `old` | passed with other code | {first:.8} | 0 min "),
        format!("| `slow` | failed | {second:.8} | 0 min "),
        "| `new` | not run | | |".to_owned(),
    ] {
        assert!(table.contains(&row), "{table}");
    }
    assert!(
        !table.contains(&format!("{second:.8} | 0 min 0 s")),
        "{table}"
    );
}

#[test]
fn damaged_record_is_reported() {
    let Some(repository) = Repository::with(&[("a", "true")]) else {
        return;
    };
    repository.write(records::FILE, "{\"part\":\"a\",");
    let error = unproven(repository.root()).unwrap_err();
    assert!(error.starts_with("target/nightly.jsonl:1: "), "{error}");
}

#[test]
fn tools_and_groups_name_existing_parts() {
    let all = parts::parse(include_str!("../../../tests/README.md")).unwrap();
    parts::select(&all, &tools::ALL.map(|tool| tool.part)).unwrap();
    parts::select(&all, &code::WITHOUT_DOCUMENTS).unwrap();
    parts::select(&all, &code::WITHOUT_PROGRAMS).unwrap();
    parts::select(&all, &code::USERS.map(|(_, users)| users).concat()).unwrap();
    parts::select(&all, &lanes::COMPUTING).unwrap();
}
