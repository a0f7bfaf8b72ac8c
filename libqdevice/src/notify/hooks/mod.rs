//! Hooks: programs of the administrator that run for every event. See docs/reference/hooks.md.
//!
//! A thread runs the hooks for one event at a time, so they see the events in order. Each hook has a time
//! limit. If hooks are too slow, the oldest events are skipped, and the log says how many.

mod find;
mod run;

use super::Records;
use crate::base::{Facts, Level, Repeats};
use crate::io::log::{tell, tell_of};
pub use find::{Found, Refusal, lasting_directory};
use nix::unistd::{User, geteuid};
use run::Runner;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

/// Hook settings.
#[derive(Debug, Clone)]
pub struct HookOptions {
    /// A program, or a directory of programs.
    pub path: PathBuf,
    /// User that runs the hooks if the daemon runs as root.
    pub user: String,
    /// Time limit for each hook.
    pub patience: Duration,
}

/// Finds the hooks that the daemon of this host runs at `path`: a program, or a directory of programs.
pub fn installed(path: &Path) -> Found {
    find::hooks(path, OWNER)
}

/// Starts the thread that runs the hooks. Logs an error if this fails. An empty path disables
/// hooks.
pub fn start(options: HookOptions, records: Records) {
    if options.path.as_os_str().is_empty() {
        return;
    }
    if let Err(error) = start_thread(options, records) {
        tell!(Error, "Can't start event hooks: {error}");
    }
}

/// Starts the thread that runs the hooks. The thread ends when the event feed is closed.
fn start_thread(options: HookOptions, records: Records) -> io::Result<()> {
    let hooks = Hooks {
        runner: Runner::new(account(&options.user)?, options.patience),
        path: options.path,
        owner: OWNER,
        logged: BTreeSet::new(),
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    thread::Builder::new()
        .name("hooks".to_owned())
        .spawn(move || runtime.block_on(hooks.serve(records)))?;
    Ok(())
}

/// Returns the user and group that run the hooks.
///
/// `None` if the daemon does not run as root. Hooks then run as the daemon's user.
fn account(name: &str) -> io::Result<Option<(u32, u32)>> {
    if !geteuid().is_root() {
        return Ok(None);
    }
    let missing = || {
        let text = format!("user {name} (event_hook_user) does not exist");
        io::Error::new(io::ErrorKind::NotFound, text)
    };
    let user = User::from_name(name)?.ok_or_else(missing)?;
    Ok(Some((user.uid.as_raw(), user.gid.as_raw())))
}

#[derive(Debug)]
struct Hooks {
    path: PathBuf,
    /// Required owner of the hooks.
    owner: u32,
    runner: Runner,
    /// Messages about unusable hooks that were already logged.
    logged: BTreeSet<String>,
}

impl Hooks {
    async fn serve(mut self, mut records: Records) {
        while let Some((events, missed)) = records.batch().await {
            if missed > 0 {
                tell_of(
                    Level::Warning,
                    &Facts {
                        reason: Some("missed"),
                        repeats: Repeats::Counted,
                        ..Facts::default()
                    },
                    &format_args!("Hooks are too slow: skipped {missed} events"),
                );
            }
            for record in events
                .iter()
                .filter(|record| record.event.kind.runs_hooks())
            {
                let found = find::hooks(&self.path, self.owner);
                let refused = found.refused.iter().map(ToString::to_string);
                self.log_once(Level::Error, refused.collect());
                self.log_once(Level::Info, found.skipped);
                if found.hooks.is_empty() {
                    // The directory is not searched again for each of the events that arrive together.
                    records.pause_hooks();
                    break;
                }
                self.runner.run(&found.hooks, record).await;
            }
        }
    }

    fn log_once(&mut self, level: Level, texts: Vec<String>) {
        for text in texts {
            if self.logged.len() < MAX_LOGGED && self.logged.insert(text.clone()) {
                tell(level, &text);
            }
        }
    }
}

/// Required owner of the hooks: root.
const OWNER: u32 = 0;

/// Maximum number of remembered messages. Further ones are not logged.
const MAX_LOGGED: usize = 64;

#[cfg(test)]
mod tests;
