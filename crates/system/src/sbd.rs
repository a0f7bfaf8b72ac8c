//! Finds the processes of a running sbd, whose titles show what it watches. [sbd: `set_proc_title`
//! in src/sbd-*.c]

use std::fs;
use std::path::Path;
use std::time::Duration;

/// File with the process id of sbd, as its systemd unit specifies it.
pub const PID_FILE: &str = "/run/sbd.pid";

/// Child process of a running sbd.
#[derive(Debug)]
pub struct Watcher {
    /// Name of the watched thing, such as `Cluster` or `/dev/sdb - slot: 0 - uuid: …`.
    pub title: String,
    /// Time from the start of sbd to the start of this process.
    pub delay: Duration,
}

impl Watcher {
    pub fn is_of_disk(&self) -> bool {
        self.title.starts_with('/')
    }
}

/// Whether sbd is running and watches no disk. Pacemaker then fences a node by assuming that the
/// node has reset itself.
pub fn runs_without_disk() -> bool {
    watchers(Path::new(PID_FILE)).is_some_and(|watchers| !watchers.iter().any(Watcher::is_of_disk))
}

/// Returns the children of sbd, or `None` if sbd is not running.
pub fn watchers(pid_file: &Path) -> Option<Vec<Watcher>> {
    let pid = fs::read_to_string(pid_file).ok()?;
    let inquisitor = Path::new("/proc").join(pid.trim());
    sbd_title(&inquisitor)?;
    let sbd_start = Stat::read(&inquisitor)?.start;
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let watchers = processes.filter_map(|entry| {
        let stat = Stat::read(&entry.path())?;
        // Reading the command line of an unrelated process could block, for example while that
        // process waits for a disk.
        if stat.parent != pid.trim() {
            return None;
        }
        let title = sbd_title(&entry.path())?;
        Some(Watcher {
            title: title.strip_prefix("watcher: ")?.to_owned(),
            delay: stat.start.saturating_sub(sbd_start),
        })
    });
    Some(watchers.collect())
}

/// Returns the command line in a directory of `/proc`, without its prefix `sbd: `. Returns `None`
/// for a process of another program.
fn sbd_title(process: &Path) -> Option<String> {
    let line = fs::read_to_string(process.join("cmdline")).ok()?;
    let title = line.strip_prefix("sbd: ")?.trim_end_matches(['\0', ' ']);
    Some(title.to_owned())
}

/// Fields of `/proc/PID/stat`.
#[derive(Debug)]
struct Stat {
    parent: String,
    /// Time since the boot.
    start: Duration,
}

impl Stat {
    fn read(process: &Path) -> Option<Self> {
        let stat = fs::read_to_string(process.join("stat")).ok()?;
        // These are the fields from the third on. [Linux: proc_pid_stat(5)]
        let fields: Vec<_> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let ticks: u64 = fields.get(19)?.parse().ok()?;
        Some(Self {
            parent: (*fields.get(1)?).to_owned(),
            start: Duration::from_millis(ticks.saturating_mul(MILLISECONDS_PER_TICK)),
        })
    }
}

/// Unit of the times in `/proc` (`USER_HZ`).
const MILLISECONDS_PER_TICK: u64 = 10;
