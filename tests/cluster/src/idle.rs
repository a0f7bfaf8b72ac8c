//! Measures the resources that our device and the C device use while the cluster is idle.

use crate::clock::Moment;
use crate::cluster::{Cluster, EVENT_TIMEOUT};
use crate::conf::{Conf, Device};
use crate::interrupt;
use crate::program::{Pairing, Programs, Side};
use crate::run_folder::RunFolder;
use anyhow::{Context as _, Result};
use std::fmt;
use std::fs;
use std::iter::{once, repeat};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Measures the resource usage of our device and the C device at the same time, each in its own
/// cluster. Prints the results.
///
/// With `settings`, a third cluster runs our device with these settings. All clusters use our qnetd
/// and corosync's default timeouts.
pub fn measure(programs: &Programs, rest: Duration, settings: &[String]) -> Result<()> {
    let folder = RunFolder::new()?;
    let mut contenders = vec![(Side::C, &[][..]), (Side::Ours, &[])];
    if !settings.is_empty() {
        contenders.push((Side::Ours, settings));
    }
    let mut clusters = contenders
        .iter()
        .map(|(qdevice, settings)| start_cluster(&folder, programs, *qdevice, settings))
        .collect::<Result<Vec<_>>>()?;
    let starts = clusters
        .iter_mut()
        .map(start_up)
        .collect::<Result<Vec<_>>>()?;
    // Work that follows a start would distort the measurement.
    interrupt::pause(SETTLE_TIME)?;
    let devices = clusters
        .iter()
        .map(|cluster| processes_of(cluster.node(NODE)?.qdevice()?.id()))
        .collect::<Result<Vec<_>>>()?;
    let usages = || devices.iter().map(|device| usages(device));
    let before = usages().collect::<Result<Vec<_>>>()?;
    interrupt::pause(rest)?;
    let after = usages().collect::<Result<Vec<_>>>()?;
    println!("{:<NAMES$} {}", "", Figures::TITLES);
    for (at, (side, settings)) in contenders.into_iter().enumerate() {
        let (before, after) = (&before[at], &after[at]);
        let spent = figures(&sum(before), &sum(after), rest)?;
        let name = once(format!("{side:?}"))
            .chain(settings.iter().cloned())
            .collect::<Vec<_>>()
            .join(" ");
        println!(
            "{name:<NAMES$} {spent} | {:>17.2}",
            starts[at].as_secs_f64()
        );
        if before.len() > 1 {
            let roles = once("  daemon").chain(repeat("  helper"));
            for ((role, before), after) in roles.zip(before).zip(after) {
                println!("{role:<NAMES$} {}", figures(before, after, rest)?);
            }
        }
    }
    Ok(())
}

fn start_cluster(
    folder: &RunFolder,
    programs: &Programs,
    qdevice: Side,
    settings: &[String],
) -> Result<Cluster> {
    let device = Device::with_default_times();
    let qnetd = Side::Ours;
    let pairing = Pairing { qdevice, qnetd };
    let mut cluster = Cluster::new(folder, programs, pairing, Conf::of_nodes(2, device))?;
    // Without `-d`, which only the scenarios need.
    let settings = settings.iter().flat_map(|setting| ["-S", setting]);
    let options: Vec<_> = once("-f").chain(settings).collect();
    cluster.set_qdevice_options(&options);
    cluster.boot()?;
    Ok(cluster)
}

/// Returns the median time from the start of a device until its node has all votes.
fn start_up(cluster: &mut Cluster) -> Result<Duration> {
    let mut took = Vec::new();
    for _ in 0..STARTS {
        let running = cluster.node_mut(NODE)?.take_qdevice()?;
        running.terminate()?;
        running.wait(EVENT_TIMEOUT)?;
        let device_votes = cluster.conf().expected_votes() - 1;
        cluster
            .votes()
            .settle("no vote of the device", EVENT_TIMEOUT, |now| {
                now.all(&[NODE], |quorum_status| quorum_status.total == device_votes)
            })?;
        let started = Moment::now();
        cluster.start_qdevice(NODE)?;
        took.push(cluster.wait_for_all_votes()?.since(started));
    }
    took.sort();
    took.get(took.len() / 2).copied().context("no start")
}

/// Resource usage of a process.
#[derive(Debug, Default)]
struct Usage {
    cpu: Duration,
    /// Number of voluntary context switches: how often a thread of the process went to sleep.
    wakes: u64,
    /// Anonymous memory in KiB. Memory shared by several processes is divided among them.
    anonymous: i64,
}

/// Returns the process ids of a daemon and its helpers. The C device always has a helper for
/// heuristics.
fn processes_of(daemon: u32) -> Result<Vec<u32>> {
    let mut processes = vec![daemon];
    let mut visited = 0;
    while let Some(parent) = processes.get(visited) {
        visited += 1;
        for task in fs::read_dir(proc_dir(*parent).join("task"))? {
            let children = fs::read_to_string(task?.path().join("children"))?;
            for child in children.split_ascii_whitespace() {
                processes.push(child.parse()?);
            }
        }
    }
    Ok(processes)
}

/// Returns the CPU time that the threads of a process have used.
pub(crate) fn cpu_time(process: u32) -> Result<Duration> {
    Ok(usage(process)?.cpu)
}

fn usages(processes: &[u32]) -> Result<Vec<Usage>> {
    processes.iter().map(|id| usage(*id)).collect()
}

fn usage(process: u32) -> Result<Usage> {
    let proc_dir = proc_dir(process);
    let (mut cpu, mut wakes) = (0, 0);
    for task in fs::read_dir(proc_dir.join("task"))? {
        let task = task?.path();
        wakes += field(&task.join("status"), "voluntary_ctxt_switches:")?;
        let spent = fs::read_to_string(task.join("schedstat"))?;
        let nanos = spent.split_ascii_whitespace().next();
        cpu += nanos.context("no time in schedstat")?.parse::<u64>()?;
    }
    Ok(Usage {
        cpu: Duration::from_nanos(cpu),
        wakes,
        anonymous: field(&proc_dir.join("smaps_rollup"), "Pss_Anon:")?.try_into()?,
    })
}

fn sum(usages: &[Usage]) -> Usage {
    usages.iter().fold(Usage::default(), |sum, one| Usage {
        cpu: sum.cpu + one.cpu,
        wakes: sum.wakes + one.wakes,
        anonymous: sum.anonymous + one.anonymous,
    })
}

fn proc_dir(process: u32) -> PathBuf {
    PathBuf::from(format!("/proc/{process}"))
}

/// Reads a number from a file in /proc. [proc(5)]
fn field(file: &Path, name: &str) -> Result<u64> {
    let status = fs::read_to_string(file)?;
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let number = line.and_then(|rest| rest.split_ascii_whitespace().next());
    Ok(number.with_context(|| format!("no {name}"))?.parse()?)
}

/// Resource usage of an idle device.
struct Figures {
    /// CPU time per hour.
    cpu: Duration,
    /// Wake-ups per minute.
    wakes: f64,
    anonymous: i64,
    grown: i64,
}

fn figures(before: &Usage, after: &Usage, rest: Duration) -> Result<Figures> {
    let wakes = u32::try_from(after.wakes.saturating_sub(before.wakes))?;
    Ok(Figures {
        cpu: (after.cpu.saturating_sub(before.cpu)).div_f64(rest.as_secs_f64() / HOUR),
        wakes: f64::from(wakes) / (rest.as_secs_f64() / MINUTE),
        anonymous: after.anonymous,
        grown: after.anonymous - before.anonymous,
    })
}

impl Figures {
    const TITLES: &'static str =
        "CPU per hour (s) | wake-ups per minute | memory (KiB) | grown (KiB) | start to vote (s)";
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cpu = self.cpu.as_secs_f64();
        let (wakes, memory, grown) = (self.wakes, self.anonymous, self.grown);
        write!(
            f,
            "{cpu:>16.2} | {wakes:>19.1} | {memory:>12} | {grown:>11}"
        )
    }
}

/// Width of the first column of the printed table.
const NAMES: usize = 24;

/// Id of the node whose device is measured.
const NODE: u32 = 1;

const STARTS: u32 = 3;

const SETTLE_TIME: Duration = Duration::from_secs(20);

const HOUR: f64 = 3600.0;
const MINUTE: f64 = 60.0;

#[cfg(test)]
mod tests {
    use super::*;
    use bed::process::Process;
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::process::{ChildStdin, ChildStdout, Command, Stdio};

    /// Shell whose resource usage a test measures.
    ///
    /// The test process itself is unsuitable, because its threads start and stop at any time.
    struct Shell {
        child: Process,
        input: ChildStdin,
        output: BufReader<ChildStdout>,
    }

    impl Shell {
        fn new(script: &str) -> Self {
            let mut command = Command::new("sh");
            command.args(["-c", script]);
            command.stdin(Stdio::piped()).stdout(Stdio::piped());
            let mut child = Process::start(&mut command).unwrap();
            Self {
                input: child.stdin.take().unwrap(),
                output: BufReader::new(child.stdout.take().unwrap()),
                child,
            }
        }

        fn line(&mut self) -> String {
            let mut line = String::new();
            self.output.read_line(&mut line).unwrap();
            line.trim().to_owned()
        }

        /// Sends a line to `cat` and reads the copy. `cat` wakes up exactly once for this.
        fn echo(&mut self) {
            self.input.write_all(b"echo\n").unwrap();
            assert_eq!(self.line(), "echo");
        }
    }

    #[test]
    fn counts_wake_ups() {
        let mut shell = Shell::new("exec cat");
        shell.echo();
        let id = shell.child.id();
        let before = usage(id).unwrap();
        let is_counted = (0..1000).any(|_| {
            shell.echo();
            usage(id).unwrap().wakes > before.wakes
        });
        let after = usage(id).unwrap();
        assert!(is_counted && after.cpu > before.cpu && after.anonymous > 0);
    }

    #[test]
    fn includes_helper_processes() {
        // Without descriptor 3, a shell gives background programs /dev/null as input.
        let mut daemon = Shell::new("exec 3<&0; cat <&3 & echo $!; wait");
        let helper = daemon.line().parse().unwrap();
        daemon.echo();
        let processes = processes_of(daemon.child.id()).unwrap();
        assert_eq!(processes, [daemon.child.id(), helper]);
        let used = usages(&processes).unwrap();
        assert_eq!(sum(&used).anonymous, used[0].anonymous + used[1].anonymous);
    }
}
