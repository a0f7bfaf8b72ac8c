//! Installs the tools that only some parts need, and that Debian does not provide.

use super::parts::Part;
use crate::machine::succeeds;
use crate::run::{Outcome, status_of, step};
use std::process::Command;

pub(super) struct Tool<'a> {
    /// The part or group of parts that needs the tool.
    pub(super) part: &'a str,
    /// Line for `sh` that succeeds if the tool is installed.
    probe: &'a str,
    /// Line for `sh` that installs it.
    install: &'a str,
}

pub(super) const ALL: [Tool<'_>; 5] = [
    Tool {
        part: "advisories",
        probe: "cargo deny --version",
        install: "cargo install --locked cargo-deny",
    },
    Tool {
        part: "library",
        probe: "cargo semver-checks --version",
        install: "cargo install --locked cargo-semver-checks",
    },
    Tool {
        part: "search-mutants",
        probe: "cargo mutants --version",
        // Another version may create other mutants than those in tests/mutants/survivors.txt.
        install: "cargo install --locked cargo-mutants@27.1.0",
    },
    Tool {
        part: "search-fuzz",
        probe: "rustup run nightly rustc --version",
        install: "rustup toolchain install nightly --profile minimal --no-self-update",
    },
    Tool {
        part: "search-fuzz",
        probe: "cargo fuzz --version",
        install: "cargo install --locked cargo-fuzz",
    },
];

/// Installs those of `tools` that a part needs and that are missing.
pub(super) fn install(tools: &[Tool<'_>], part: &Part<'_>) -> Outcome {
    for tool in tools {
        if part.is_named(tool.part) && !succeeds("sh", &["-c", tool.probe]) {
            let mut shell = Command::new("sh");
            shell.args(["-c", tool.install]);
            step(tool.install, || status_of(shell, tool.install))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installs_missing_tool_of_the_part_once() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("tool");
        let probe = format!("test -e '{}'", file.display());
        let command = format!("echo installed >>'{}'", file.display());
        let tools = [("a", &*probe, &*command), ("b", "false", "exit 3")];
        let tools = tools.map(|(part, probe, install)| Tool {
            part,
            probe,
            install,
        });
        let install_for = |name| install(&tools, &Part { name, command: "" });
        assert_eq!(install_for("other"), Ok(()));
        assert!(!file.exists());
        assert_eq!([install_for("a-1"), install_for("a-2")], [Ok(()), Ok(())]);
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "installed\n");
        assert_eq!(install_for("b"), Err("exit 3: exit status: 3".to_owned()));
    }
}
