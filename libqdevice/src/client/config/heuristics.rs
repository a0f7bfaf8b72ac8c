use super::{CmapSnapshot, CmapValue, ConfigFault, QdeviceSettings, split_command};
use crate::base::Millis;
use crate::client::diagnostics::notice::Notice;
use crate::report::HeuristicsMode;
use crate::settings::{bool_word, number};
use std::collections::BTreeMap;

/// Heuristics settings: `quorum.device.heuristics.*`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HeuristicsPlan {
    /// When heuristics run.
    pub mode: HeuristicsMode,
    pub timeout: Millis,
    /// Time limit for a run while corosync forms a membership.
    pub sync_timeout: Millis,
    /// Time between the end of a run and the next regular one.
    pub interval: Millis,
    /// Commands by name; empty if the mode is off.
    pub commands: BTreeMap<String, Vec<u8>>,
}

impl HeuristicsPlan {
    /// Reads the heuristics settings from cmap. Adds a notice for each key that is ignored. [C:
    /// qdevice-instance.c, `qdevice_instance_configure_from_cmap_heuristics`]
    pub(super) fn from_cmap(
        cmap: &CmapSnapshot,
        settings: &QdeviceSettings,
        poll_timeouts: PollTimeouts,
        notices: &mut Vec<Notice>,
    ) -> Result<Self, ConfigFault> {
        let PollTimeouts { normal, sync } = poll_timeouts;
        let short = (
            settings.heuristics_min_timeout,
            settings.heuristics_max_timeout,
        );
        let long = (
            settings.heuristics_min_interval,
            settings.heuristics_max_interval,
        );
        let mut plan = Self {
            timeout: millis(cmap, "heuristics.timeout", short, Millis(normal.0 / 2))?,
            sync_timeout: millis(cmap, "heuristics.sync_timeout", short, Millis(sync.0 / 2))?,
            interval: millis(
                cmap,
                "heuristics.interval",
                long,
                Millis(normal.0.saturating_mul(3)),
            )?,
            mode: mode(cmap)?,
            commands: BTreeMap::new(),
        };
        if plan.mode != HeuristicsMode::Off {
            plan.commands = commands(cmap, notices);
            plan.disable_if_invalid(settings.heuristics_max_execs, notices);
        }
        Ok(plan)
    }

    /// Disables heuristics that have no commands or too many.
    fn disable_if_invalid(&mut self, most: u64, notices: &mut Vec<Notice>) {
        let found = self.commands.len();
        if found == 0 {
            notices.push(Notice::NoHeuristicsExecs);
        } else if found as u64 > most {
            notices.push(Notice::TooManyHeuristicsExecs { found, most });
        } else {
            return;
        }
        self.mode = HeuristicsMode::Off;
        self.commands.clear();
    }
}

/// How long votequorum keeps a vote without a poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct PollTimeouts {
    /// Timeout in normal operation: `quorum.device.timeout`.
    pub normal: Millis,
    /// Timeout while corosync forms a membership: `quorum.device.sync_timeout`.
    pub sync: Millis,
}

impl PollTimeouts {
    /// Returns the interval between polls.
    pub(super) const fn cast_interval(self) -> Millis {
        Millis(self.normal.0 / 2)
    }
}

/// Reads a duration in milliseconds from the string key `quorum.device.<name>`, and checks that it
/// is between `min` and `max`. If the key is missing, returns `default` without checking it.
fn millis(
    cmap: &CmapSnapshot,
    name: &'static str,
    (min, max): (Millis, Millis),
    default: Millis,
) -> Result<Millis, ConfigFault> {
    match cmap.text(&format!("quorum.device.{name}")) {
        None => Ok(default),
        Some(text) => in_range(&text, min, max).ok_or(ConfigFault::OutOfRange {
            key: name,
            min,
            max,
        }),
    }
}

/// Parses a number. `None` if it is not between `min` and `max`.
pub(super) fn in_range(text: &str, min: Millis, max: Millis) -> Option<Millis> {
    let value = Millis(u32::try_from(number(text, 10)?).ok()?);
    (min..=max).contains(&value).then_some(value)
}

fn mode(cmap: &CmapSnapshot) -> Result<HeuristicsMode, ConfigFault> {
    const KEY: &str = "quorum.device.heuristics.mode";
    let Some(text) = cmap.text(KEY) else {
        return Ok(HeuristicsMode::Off);
    };
    match bool_word(&text) {
        Some(true) => Ok(HeuristicsMode::On),
        Some(false) => Ok(HeuristicsMode::Off),
        None if text.eq_ignore_ascii_case("sync") => Ok(HeuristicsMode::Sync),
        None => Err(ConfigFault::NotValid(KEY)),
    }
}

/// Reads the `exec_NAME` keys. Adds a notice for each invalid one.
fn commands(cmap: &CmapSnapshot, notices: &mut Vec<Notice>) -> BTreeMap<String, Vec<u8>> {
    const PREFIX: &str = "quorum.device.heuristics.exec_";
    let mut commands = BTreeMap::new();
    for (key, value) in cmap.starting_with(PREFIX) {
        let name = &key[PREFIX.len()..];
        if let CmapValue::Str(command) = value {
            if name.is_empty() || name.contains('.') {
                notices.push(Notice::BadExecName {
                    key: key.to_owned(),
                });
            } else {
                if split_command(command).is_empty() {
                    notices.push(Notice::EmptyExec {
                        key: key.to_owned(),
                    });
                }
                commands.insert(name.to_owned(), command.clone());
            }
        } else {
            notices.push(Notice::ExecNotText {
                key: key.to_owned(),
            });
        }
    }
    commands
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUTS: PollTimeouts = PollTimeouts {
        normal: Millis(10_000),
        sync: Millis(30_000),
    };

    fn plan(keys: &[(&str, CmapValue)]) -> (Result<HeuristicsPlan, ConfigFault>, Vec<String>) {
        let cmap = keys
            .iter()
            .map(|(key, value)| (format!("quorum.device.heuristics.{key}"), value.clone()))
            .collect();
        let mut notices = Vec::new();
        let settings = QdeviceSettings::default();
        let plan = HeuristicsPlan::from_cmap(&cmap, &settings, TIMEOUTS, &mut notices);
        (plan, notices.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn heuristics_defaults_follow_poll_timeouts() {
        let (plan, notices) = plan(&[]);
        let plan = plan.unwrap();
        assert_eq!(plan.mode, HeuristicsMode::Off);
        assert_eq!(plan.timeout, Millis(5_000));
        assert_eq!(plan.sync_timeout, Millis(15_000));
        assert_eq!(plan.interval, Millis(30_000));
        assert!(notices.is_empty());
    }

    #[test]
    fn mode_accepts_bool_or_sync() {
        let mode = |text: &str| {
            plan(&[("mode", text.into()), ("exec_a", "/bin/true".into())])
                .0
                .map(|plan| plan.mode)
        };
        assert_eq!(mode("ON"), Ok(HeuristicsMode::On));
        assert_eq!(mode("Sync"), Ok(HeuristicsMode::Sync));
        assert_eq!(mode("no"), Ok(HeuristicsMode::Off));
        assert_eq!(
            mode("maybe").unwrap_err().to_string(),
            "quorum.device.heuristics.mode value is not valid."
        );
    }

    #[test]
    fn missing_commands_disable_heuristics() {
        let (plan, notices) = plan(&[("mode", "on".into())]);
        assert_eq!(plan.unwrap().mode, HeuristicsMode::Off);
        assert_eq!(
            notices,
            ["No valid heuristics execs defined. Disabling heuristics."]
        );
    }

    #[test]
    fn too_many_commands_disable_heuristics() {
        let mut keys: Vec<(String, CmapValue)> = (0..33)
            .map(|n| (format!("exec_{n}"), "/bin/true".into()))
            .collect();
        keys.push(("mode".into(), "sync".into()));
        let keys: Vec<(&str, CmapValue)> = keys
            .iter()
            .map(|(key, value)| (key.as_str(), value.clone()))
            .collect();
        let (plan, notices) = plan(&keys);
        assert_eq!(plan.unwrap().mode, HeuristicsMode::Off);
        let text = "Too much (33) heuristics execs defined (max is 32). Disabling heuristics.";
        assert_eq!(notices, [text]);
    }

    #[test]
    fn invalid_command_keys_are_ignored() {
        let (plan, notices) = plan(&[
            ("mode", "on".into()),
            ("exec_", "/bin/a".into()),
            ("exec_a.b", "/bin/b".into()),
            ("exec_n", CmapValue::U32(1)),
            ("exec_ok", "/bin/ok".into()),
        ]);
        assert_eq!(
            plan.unwrap().commands.into_keys().collect::<Vec<_>>(),
            ["ok"]
        );
        let key = |name| format!("quorum.device.heuristics.{name} key is not");
        assert_eq!(
            notices,
            [
                format!("{} correct heuristics exec name. Ignoring", key("exec_")),
                format!("{} correct heuristics exec name. Ignoring", key("exec_a.b")),
                format!("{} of string type. Ignoring", key("exec_n")),
            ]
        );
    }

    #[test]
    fn blank_command_is_kept_and_logged() {
        let (plan, notices) = plan(&[("mode", "on".into()), ("exec_a", " \t".into())]);
        assert_eq!(plan.unwrap().mode, HeuristicsMode::On);
        let text = "quorum.device.heuristics.exec_a is empty, so the heuristics will always fail. Set a command or remove the key.";
        assert_eq!(notices, [text]);
    }

    #[test]
    fn rejects_heuristics_times_out_of_range() {
        let text = |key, value: &str| {
            plan(&[(key, value.into())])
                .0
                .map(|_| ())
                .map_err(|fault| fault.to_string())
        };
        assert_eq!(text("timeout", "1000"), Ok(()));
        assert_eq!(text("sync_timeout", " 120000"), Ok(()));
        assert_eq!(text("interval", "3600000"), Ok(()));
        let short = |key| {
            Err(format!(
                "heuristics.{key} must be valid number in range <1000,120000>"
            ))
        };
        assert_eq!(text("timeout", "999"), short("timeout"));
        assert_eq!(text("sync_timeout", "120001"), short("sync_timeout"));
        assert_eq!(text("sync_timeout", "5s"), short("sync_timeout"));
        assert_eq!(
            text("interval", ""),
            Err("heuristics.interval must be valid number in range <1000,3600000>".to_owned())
        );
    }

    #[test]
    fn most_commands_are_allowed() {
        let (plan, _) = plan(&[("mode", "on".into()), ("exec_a", "/bin/true".into())]);
        let mut plan = plan.unwrap();
        plan.disable_if_invalid(1, &mut Vec::new());
        assert_eq!(plan.mode, HeuristicsMode::On);
    }
}
