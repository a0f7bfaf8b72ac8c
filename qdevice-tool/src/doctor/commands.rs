use super::conf::Edit;
use libqdevice::client::{ClientConfig, HeuristicsPlan, QdeviceSettings, split_command};
use libqdevice::report::{Code, CommandEnd, HeuristicsMode, HeuristicsRun};
use qdevice_cli::doctor::{is_denied, no_permission};
use qdevice_health::checks::Finding;
use qdevice_health::remedy::Remedy;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// Checks that the heuristics commands can be executed, and that they ended in the last run.
pub(crate) fn check(
    config: &ClientConfig,
    settings: &QdeviceSettings,
    last_run: Option<&HeuristicsRun>,
    edit: Edit,
) -> Vec<Finding> {
    let plan = &config.heuristics;
    if plan.mode == HeuristicsMode::Off {
        return vec![Finding::ok("Heuristics are off")];
    }
    if plan.commands.is_empty() {
        return vec![Finding::warning(
            Code::HeuristicsCommand,
            "Heuristics are on, but no command is configured",
            edit.remedy("add a command as quorum.device.heuristics.exec_NAME, or set quorum.device.heuristics.mode to off"),
        )];
    }
    let check = |(name, command): (&String, &Vec<u8>)| {
        let words = split_command(command);
        let program = words.first().map(Vec::as_slice).unwrap_or_default();
        let path = Path::new(OsStr::from_bytes(program));
        let shown = path.display();
        if fs::metadata(path).is_err_and(|error| is_denied(&error)) {
            return no_permission(format_args!("heuristics command {name}"));
        }
        let fault = if settings.heuristics_use_execvp {
            fault_with_search(path)
        } else {
            fault(path)
        };
        match fault {
            None if last_run.is_some_and(|run| is_endless(name, run, plan)) => {
                let command = String::from_utf8_lossy(command).escape_debug().to_string();
                let cost = if plan.mode == HeuristicsMode::On {
                    "If the cluster splits, a half whose nodes pass the heuristics will win over this one".to_owned()
                } else {
                    let limit = plan.sync_timeout.0.div_ceil(1000);
                    format!(
                        "After each failure, the cluster stalls for up to {limit} s until this command is killed"
                    )
                };
                Finding::warning(
                    Code::HeuristicsSlow,
                    format!("Heuristics command {name} timed out: {shown}. {cost}"),
                    edit.remedy(Remedy::ByHand(match edit {
                        Edit::EachNode | Edit::BeforeStart => format!(
                            "correct the command, or set exec_{name}: /usr/bin/timeout 2 {command}"
                        ),
                        // Proxmox cannot read a value with a blank.
                        Edit::Proxmox => format!(
                            "correct the command, or put \"/usr/bin/timeout 2 {command}\" into a script on every node and set \
                             exec_{name} to that script"
                        ),
                    })),
                )
            }
            None => Finding::ok(format!("Heuristics command {name} is executable: {shown}")),
            Some(why) => Finding::error(
                Code::HeuristicsCommand,
                format!("Heuristics command {name} always fails: {shown} {why}"),
                edit.remedy(Remedy::ByHand(format!(
                    "set quorum.device.heuristics.exec_{name} to the absolute path of an executable"
                ))),
            ),
        }
    };
    plan.commands.iter().map(check).collect()
}

/// Whether a command was still running when the time limit of the last run ended.
fn is_endless(name: &str, run: &HeuristicsRun, plan: &HeuristicsPlan) -> bool {
    // The last run had one of these limits. A command also remains unfinished when another one
    // fails.
    let limit = u64::from(plan.timeout.min(plan.sync_timeout).0);
    let mut commands = run.commands.iter();
    commands.any(|command| {
        command.name == name
            && command.end == CommandEnd::Unfinished
            && command.took_ms >= limit / 10 * 9
    })
}

/// Like [`fault`], but looks for a bare name in `PATH`, as `execvp` does.
fn fault_with_search(path: &Path) -> Option<&'static str> {
    if path.components().count() != 1 {
        return fault(path);
    }
    which::which(path)
        .is_err()
        .then_some("was not found in PATH")
}

/// Returns why a program cannot be executed.
fn fault(path: &Path) -> Option<&'static str> {
    if !path.is_absolute() {
        return Some("is not an absolute path");
    }
    match fs::metadata(path) {
        Err(_) => Some("does not exist"),
        Ok(program) if !program.is_file() => Some("is not a file"),
        Ok(program) if program.permissions().mode() & 0o111 == 0 => Some("is not executable"),
        Ok(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::site::cmap_of;
    use qdevice_health::checks;
    use qdevice_system::corosync_conf::CorosyncConf;

    #[test]
    fn warns_about_command_that_never_ends() {
        let heuristics =
            "heuristics {\n mode: on\n exec_disk: /bin/true\n exec_ping: /bin/cat x\n }\n net {";
        let conf = include_str!("example.conf").replacen("net {", heuristics, 1);
        let cmap = cmap_of(&CorosyncConf::parse(conf.as_bytes()));
        let mut config = ClientConfig::from_cmap(&cmap, &QdeviceSettings::default()).unwrap();
        let mut run = crate::fixture::run();
        let found = |config: &ClientConfig, run: &HeuristicsRun| {
            checks::text(
                &check(
                    config,
                    &QdeviceSettings::default(),
                    Some(run),
                    Edit::EachNode,
                ),
                "Fix",
            )
        };
        let text = found(&config, &run);
        assert!(!text.contains("WARNING"), "{text}");
        (run.commands[1].end, run.commands[1].took_ms) = (CommandEnd::Unfinished, 5_001);
        let text = found(&config, &run);
        assert!(
            text.contains("WARNING  Heuristics command ping timed out"),
            "{text}"
        );
        assert!(text.contains("a half whose nodes pass"), "{text}");
        assert!(
            text.contains("exec_ping: /usr/bin/timeout 2 /bin/cat x"),
            "{text}"
        );
        let text = checks::text(
            &check(
                &config,
                &QdeviceSettings::default(),
                Some(&run),
                Edit::Proxmox,
            ),
            "Fix",
        );
        assert!(text.contains("/bin/cat x\" into a script"), "{text}");
        config.heuristics.mode = HeuristicsMode::Sync;
        let text = found(&config, &run);
        assert!(text.contains("for up to 15 s"), "{text}");
    }

    #[test]
    fn command_must_be_absolute_and_executable() {
        let fault = |path| fault(Path::new(path));
        let searched = |path| fault_with_search(Path::new(path));
        assert_eq!(fault("/bin/sh"), None);
        assert_eq!(fault("sh"), Some("is not an absolute path"));
        assert_eq!(searched("sh"), None);
        assert_eq!(searched("no-such"), Some("was not found in PATH"));
        assert_eq!(searched("/no/such"), Some("does not exist"));
        assert_eq!(fault("/etc"), Some("is not a file"));
        assert_eq!(fault("/etc/passwd"), Some("is not executable"));
    }
}
