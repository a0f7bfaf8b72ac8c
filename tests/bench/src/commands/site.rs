//! A real cluster and its arbiter in namespaces, on which the commands run.

use super::list::{Place, Timed};
use super::{certificates, clusters};
use anyhow::{Context as _, Result, bail};
use libqdevice::base::Algorithm;
use real_cluster::bus::{BusWithPolkit, wait_for_name};
use real_cluster::cluster::{Cluster, EVENT_TIMEOUT};
use real_cluster::conf::{Conf, Tls};
use real_cluster::daemon::Daemon;
use real_cluster::host::Host;
use real_cluster::interrupt;
use real_cluster::program::{Pairing, Programs};
use real_cluster::run_folder::RunFolder;
use std::fs;
use std::time::Duration;

#[derive(Debug, Clone, Copy)]
pub(super) struct Size {
    pub(super) nodes: u32,
    pub(super) clusters: u32,
    pub(super) certificates: u32,
}

/// One run of a command. Times are in seconds.
#[derive(Debug)]
pub(super) struct Sample {
    /// CPU time of the command and its children.
    pub(super) command: f64,
    /// CPU time of the arbiter, its children, and the daemon of node 1.
    pub(super) daemons: f64,
    pub(super) elapsed: f64,
    pub(super) exit: i32,
    /// The start of what the command has printed.
    pub(super) output: String,
}

/// The fields are dropped in their order: programs before their hosts.
pub(super) struct Site {
    others: Option<Daemon>,
    arbiter: Option<Daemon>,
    _buses: [BusWithPolkit; 2],
    cluster: Cluster,
    _folder: RunFolder,
}

impl Site {
    pub(super) fn start(programs: &Programs, size: Size, algorithm: Algorithm) -> Result<Self> {
        let mut conf = Conf::with_default_times(size.nodes);
        conf.device.algorithm = algorithm;
        conf.device.tls = Tls::Required;
        let folder = RunFolder::new()?;
        let mut cluster = Cluster::new(&folder, programs, Pairing::WITH_OURS[0], conf)?;
        cluster.watch_rarely()?;
        cluster.set_qdevice_options(&["-f"]);
        let (host, node) = (cluster.qnetd_host(), cluster.node(1)?.host());
        for (host, daemon, hooks) in [
            (host, "qnetd", "qnetd/hooks.d"),
            (node, "qdevice", "qdevice-hooks.d"),
        ] {
            host.install_systemctl()?;
            let install =
                format!("systemctl enable corosync-{daemon} && install -D /bin/true {hooks}/true");
            shell(&cluster, host, &install)?;
        }
        shell(&cluster, node, "hostname n1")?;
        shell(&cluster, host, "corosync-qnetd-certutil -i")?;
        certificates::issue(&cluster, size.certificates)?;
        let buses = [BusWithPolkit::start(host)?, BusWithPolkit::start(node)?];
        let arbiter = Daemon::start(host, &programs.ours.join("corosync-qnetd"), &["-f"])?;
        wait_for_name(host, "org.corosync.Qnetd1")?;
        let options = [
            "commands",
            &format!("--{}={}", clusters::OPTION, size.clusters),
        ];
        let mut others = Daemon::start(host, &std::env::current_exe()?, &options)?;
        interrupt::until("connection of the other clusters", EVENT_TIMEOUT, || {
            others.check()?;
            let output = fs::read_to_string(others.output())?;
            Ok(output.contains(clusters::READY).then_some(()))
        })?;
        cluster.start_cluster()?;
        cluster.wait_for_all_votes()?;
        Ok(Self {
            others: Some(others),
            arbiter: Some(arbiter),
            _buses: buses,
            cluster,
            _folder: folder,
        })
    }

    pub(super) fn time(&mut self, command: &Timed, round: u32) -> Result<Sample> {
        if command.place == Place::StoppedArbiter {
            (self.others, self.arbiter) = (None, None);
            // Otherwise `restore` would start it, and refuse the next time.
            let disable = "systemctl disable corosync-qnetd";
            shell(&self.cluster, self.cluster.qnetd_host(), disable)?;
        }
        let cluster = &self.cluster;
        let prepared = shell(cluster, cluster.qnetd_host(), command.preparation)?;
        let host = match command.place {
            Place::Node => cluster.node(1)?.host(),
            Place::Arbiter | Place::StoppedArbiter => cluster.qnetd_host(),
        };
        host.write("/etc/corosync/prepared", &prepared)?;
        let script = format!(
            "R={round} PREPARED=$(cat prepared) TIMEFORMAT='%3R %3U %3S'; \
             {{ time {} >/run/output 2>&1; }} 2>&1; echo $?; head -c 600 /run/output",
            command.line
        );
        let daemons = self.arbiter.iter().chain(cluster.node(1)?.qdevice());
        let before: Vec<_> = daemons.map(|one| (one.id(), cpu_time(one.id()))).collect();
        let text = shell(cluster, host, &script)?;
        // `join` may restart the daemon of the node, whose time is then lost.
        let spent = |&(id, before): &(u32, Option<f64>)| Some((cpu_time(id)? - before?).max(0.0));
        let daemons = before
            .iter()
            .filter_map(spent)
            .fold(0.0, |sum, one| sum + one);
        let parts: Vec<&str> = text.splitn(5, [' ', '\n']).collect();
        let [elapsed, user, system, exit, output] = parts[..] else {
            bail!("{}: unexpected output: {text}", command.title);
        };
        Ok(Sample {
            command: user.parse::<f64>()? + system.parse::<f64>()?,
            daemons,
            elapsed: elapsed.parse()?,
            exit: exit.parse()?,
            output: output.to_owned(),
        })
    }
}

/// Runs a script of bash in `/etc/corosync` of a host, and returns its output.
fn shell(cluster: &Cluster, host: &Host, script: &str) -> Result<String> {
    let mut command = host.command("bash");
    let start = "PATH=/run/bin:$0:$PATH; cd /etc/corosync || exit";
    command.args(["-c", &format!("{start}; {script}")]);
    command.arg(&cluster.programs().ours);
    let finished = real_cluster::process::finish(&mut command, Duration::from_secs(600))?;
    finished.success("bash").context(script.to_owned())
}

/// Returns the CPU time of a process's running threads and ended children, in seconds. `None` if it
/// has ended.
fn cpu_time(process: u32) -> Option<f64> {
    let mut seconds = 0.0;
    for thread in fs::read_dir(format!("/proc/{process}/task"))
        .ok()?
        .flatten()
    {
        // The thread may have ended meanwhile.
        if let Ok(times) = fs::read_to_string(thread.path().join("schedstat")) {
            seconds += times.split(' ').next()?.parse::<f64>().ok()? / 1e9;
        }
    }
    // The fields cutime and cstime, in hundredths of a second. [proc_pid_stat(5)]
    let status = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    for ticks in status.rsplit_once(") ")?.1.split(' ').skip(13).take(2) {
        seconds += ticks.parse::<f64>().ok()? / 100.0;
    }
    Some(seconds)
}
