//! The command `outages`.

use super::{keep, number, pairings, programs};
use anyhow::{Context as _, Result, ensure};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use real_cluster::interrupt;
use real_cluster::pacemaker::campaign::{Campaign, Length};
use real_cluster::pacemaker::{self, outage::Fault};
use real_cluster::program::missing_system;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

pub(super) fn command() -> Command {
    let list = |name: &'static str, default: &'static str, help: &'static str| {
        Arg::new(name)
            .long(name)
            .value_delimiter(',')
            .value_name("LIST")
            .default_value(default)
            .help(help)
    };
    let settings = |name: &'static str, help: &'static str| {
        Arg::new(name)
            .long(name)
            .action(ArgAction::Append)
            .value_name("NAME=VALUE")
            .help(help)
    };
    let millis = |name, default, help| {
        number(name, default, help)
            .value_name("MS")
            .value_parser(value_parser!(u32).range(100..))
    };
    let faults = "Outages: of everything; of the active or the passive node; stall: of the way to the arbiter while \
                  the passive node dies; arbiter: of its machine while the passive node is off; \
                  death: of the active node, for good; reboot: of the active node";
    let lengths = "Lengths of the outages. A range such as 5-10 gives each run a random length";
    let record = Arg::new("record")
        .long("record")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("Appends the result of each run to this file, as a line of JSON");
    let plot = Arg::new("plot")
        .long("plot")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("Runs nothing, but prints an SVG of failover time against survived outage from a file of --record");
    Command::new("outages")
        .about("Counts how often outages stop a service of Pacemaker or fence a node, with our programs and C's")
        .arg(list("fault", "everything,active,stall", faults).value_parser(Fault::ALL.map(Fault::name)))
        .arg(list("seconds", "1,3,5,7,9,11,13,15", lengths).value_parser(value_parser!(Length)))
        .arg(list("active", "1,2", "Nodes that run the service. Node 1 wins ties").value_parser(value_parser!(u32).range(1..=2)))
        .arg(list("pairing", "ours-ours,c-c", "Programs to combine: ours-ours, c-ours, ours-c, c-c"))
        .arg(number("repeat", "10", "Number of runs of each outage"))
        .arg(number("jobs", "16", "Number of clusters at a time; each needs 0.2 GB of memory"))
        .arg(settings("setting", "Setting (-S) of our corosync-qdevice"))
        .arg(settings("qnetd-setting", "Setting (-S) of our corosync-qnetd"))
        .arg(millis("token", "3000", "totem.token"))
        .arg(millis("sync-timeout", "30000", "quorum.device.sync_timeout"))
        .arg(record)
        .arg(plot)
        .arg(keep("Copies the files of runs that failed, stopped the service or fenced a node to this directory"))
}

pub(super) fn run(words: &ArgMatches) -> Result<ExitCode> {
    if let Some(path) = words.get_one::<PathBuf>("plot") {
        let record = fs::read_to_string(path).with_context(|| path.display().to_string())?;
        print!("{}", pacemaker::plot::svg(&record)?);
        return Ok(ExitCode::SUCCESS);
    }
    let number = |name| {
        words
            .get_one::<u32>(name)
            .copied()
            .context("a number has a default")
    };
    let faults: Vec<String> = values(words, "fault");
    let is_chosen = |fault: &Fault| faults.iter().any(|name| name == fault.name());
    let mut chosen_pairings = Vec::new();
    for text in values::<String>(words, "pairing") {
        chosen_pairings.extend(pairings(&text)?);
    }
    let campaign = Campaign {
        faults: Fault::ALL.into_iter().filter(is_chosen).collect(),
        lengths: values(words, "seconds"),
        active_nodes: values(words, "active"),
        pairings: chosen_pairings,
        repeat: number("repeat")?,
        jobs: number("jobs")?,
        qdevice_settings: values(words, "setting"),
        qnetd_settings: values(words, "qnetd-setting"),
        token: Duration::from_millis(number("token")?.into()),
        sync_timeout: Duration::from_millis(number("sync-timeout")?.into()),
        record: words.get_one("record").cloned(),
        keep: words.get_one("keep").cloned(),
    };
    let programs = programs(words)?;
    let mut missing = [missing_system(), pacemaker::missing()].concat();
    for &pairing in &campaign.pairings {
        missing.extend(programs.missing(pairing));
    }
    ensure!(missing.is_empty(), "{}", missing.join("\n     "));
    interrupt::listen()?;
    let is_good = campaign.run(&programs)?;
    interrupt::check()?;
    Ok(if is_good {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn values<T: Clone + Send + Sync + 'static>(words: &ArgMatches, name: &str) -> Vec<T> {
    words
        .get_many(name)
        .into_iter()
        .flatten()
        .cloned()
        .collect()
}
