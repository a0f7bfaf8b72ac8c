//! Command line of the test program.

mod outages;
mod releases;

use anyhow::{Context as _, Result, bail, ensure};
use clap::{
    Arg, ArgAction, ArgMatches, Command, CommandFactory as _, FromArgMatches as _, value_parser,
};
use real_cluster::model_comparison::{self, Sequence};
use real_cluster::pacemaker::writes;
use real_cluster::program::{Pairing, Programs, missing_system};
use real_cluster::{
    demo, fake_server, harness, host, idle, interrupt, messages, run_folder, scenario, watcher,
};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

pub(crate) fn main() -> ExitCode {
    let words = command().get_matches();
    match run(&words) {
        Ok(code) => code,
        Err(error) if error.root_cause().is::<interrupt::Interrupted>() => {
            interrupt::EXIT_CODE.into()
        }
        Err(error) => {
            eprintln!("real-cluster: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn command() -> Command {
    let programs = Arg::new("programs")
        .long("programs")
        .value_name("FOLDER")
        .value_parser(value_parser!(PathBuf))
        .help("Directory with our programs [default: the directory of real-cluster]");
    let run = harness::Options::command().name("run");
    let demo = Command::new("demo")
        .about("Shows how a cluster of two nodes gets its third vote, splits and heals")
        .arg(pairing("ours-ours"))
        .arg(programs.clone());
    let idle = Command::new("idle")
        .about("Measures the resources that idle devices use, ours and C's")
        .arg(number("minutes", "3", "Duration of the measurement"))
        .arg(
            Arg::new("setting")
                .long("setting")
                .value_name("NAME=VALUE")
                .action(ArgAction::Append)
                .help("Also measure our device with this setting (-S)"),
        )
        .arg(programs.clone());
    Command::new("real-cluster")
        .about("Real corosync clusters on one machine, with C or our programs on either side")
        .subcommand_required(true)
        .subcommand(run)
        .subcommand(demo)
        .subcommand(idle)
        .subcommand(outages::command().arg(programs.clone()))
        .subcommand(releases::observe_command().arg(programs))
        .subcommand(releases::compare_command())
        .subcommand(votequorum_command())
        .subcommand(
            Command::new("list").about("Lists the scenarios, with their tiers and purposes"),
        )
        .subcommand(Command::new("clean").about("Removes leftovers of killed runs"))
        .subcommands(host_commands())
}

/// Returns the commands that the tests run inside their hosts.
fn host_commands() -> [Command; 6] {
    [
        Command::new("scripted-device")
            .hide(true)
            .about("Makes the calls of a quorum device that it reads"),
        Command::new("hold")
            .hide(true)
            .about("Keeps the namespaces of a host open")
            .arg(
                Arg::new("folder")
                    .required(true)
                    .value_parser(value_parser!(PathBuf)),
            ),
        Command::new("fake-server")
            .hide(true)
            .about("Runs a fake server on the port of qnetd")
            .arg(Arg::new("fake_server").required(true)),
        Command::new("watch")
            .hide(true)
            .about("Prints the quorum status of this node when it changes")
            .arg(
                Arg::new("millis")
                    .required(true)
                    .value_parser(value_parser!(u64)),
            ),
        Command::new("send")
            .hide(true)
            .about("Sends messages to a process group, and prints when they are delivered")
            .arg(Arg::new("group").required(true)),
        Command::new("write")
            .hide(true)
            .about("Runs the test service of Pacemaker")
            .arg(
                Arg::new("file")
                    .required(true)
                    .value_parser(value_parser!(PathBuf)),
            ),
    ]
}

fn votequorum_command() -> Command {
    let seed = Arg::new("seed").long("seed").value_name("N");
    Command::new("votequorum")
        .about("Compares the simulator's model of votequorum with real corosync")
        .arg(number("sequences", "500", "Number of random sequences"))
        .arg(
            seed.default_value("0")
                .value_parser(value_parser!(u64))
                .help("Seed of the first sequence"),
        )
        .arg(number("jobs", "12", "Number of sequences at a time"))
        .arg(
            Arg::new("trace")
                .value_name("TRACE")
                .action(ArgAction::Append)
                .value_parser(value_parser!(PathBuf))
                .help("Takes the steps of these files instead of random ones"),
        )
        .arg(keep("Writes the trace of each sequence to this directory"))
}

fn keep(help: &'static str) -> Arg {
    Arg::new("keep")
        .long("keep")
        .value_name("FOLDER")
        .value_parser(value_parser!(PathBuf))
        .help(help)
}

fn pairing(default: &'static str) -> Arg {
    Arg::new("pairing")
        .long("pairing")
        .value_name("QDEVICE-QNETD")
        .default_value(default)
        .help("Programs to combine: ours-ours, c-ours, ours-c, c-c; `outages` also accepts all, and ours for all but c-c")
}

fn number(name: &'static str, default: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .value_name("N")
        .default_value(default)
        .value_parser(value_parser!(u32).range(1..=1000))
        .help(help)
}

fn run(words: &ArgMatches) -> Result<ExitCode> {
    match words.subcommand() {
        Some(("run", words)) => return play(words),
        Some(("outages", words)) => return outages::run(words),
        Some(("observe", words)) => return releases::observe(words),
        Some(("compare", words)) => return releases::compare(words),
        Some(("votequorum", words)) => return compare_model(words),
        Some(("scripted-device", _)) => model_comparison::device::serve()?,
        Some(("demo", words)) => show(words)?,
        Some(("idle", words)) => measure_idle(words)?,
        Some(("list", _)) => {
            for scenario in scenario::all() {
                let tier = scenario.tier(Pairing::WITH_OURS[0]);
                println!("{tier:<7} {:<18} {}", scenario.name, scenario.about);
            }
        }
        Some(("clean", _)) => {
            for line in run_folder::clean()? {
                println!("{line}");
            }
        }
        Some(("hold", words)) => {
            let folder: &PathBuf = words.get_one("folder").context("no folder")?;
            host::hold(folder)?;
        }
        Some(("fake-server", words)) => {
            let fake_server: &String = words.get_one("fake_server").context("no fake server")?;
            fake_server::serve(fake_server.parse()?)?;
        }
        Some(("watch", words)) => {
            let millis = words.get_one("millis").context("no interval")?;
            watcher::watch(Duration::from_millis(*millis))?;
        }
        Some(("send", words)) => {
            messages::send(words.get_one::<String>("group").context("no group")?)?;
        }
        Some(("write", words)) => {
            writes::write(words.get_one::<PathBuf>("file").context("no file")?)?;
        }
        _ => bail!("unknown command"),
    }
    Ok(ExitCode::SUCCESS)
}

fn play(words: &ArgMatches) -> Result<ExitCode> {
    let helper = std::env::current_exe().context("cannot find the path of this program")?;
    let built = helper.parent().context("no directory with programs")?;
    harness::main(harness::Options::from_arg_matches(words)?, built)
}

fn compare_model(words: &ArgMatches) -> Result<ExitCode> {
    let missing = missing_system();
    ensure!(missing.is_empty(), "{}", missing.join("\n     "));
    let first: u64 = *words.get_one("seed").context("has a default")?;
    let seeds = (first..).take(count(words, "sequences")?);
    let campaign = model_comparison::Campaign {
        sequences: match words.get_many("trace") {
            Some(paths) => paths.cloned().map(Sequence::Trace).collect(),
            None => seeds.map(Sequence::Seed).collect(),
        },
        jobs: count(words, "jobs")?,
        keep: words.get_one("keep").cloned(),
    };
    interrupt::listen()?;
    let agrees = campaign.run(&std::env::current_exe()?)?;
    interrupt::check()?;
    Ok(ExitCode::from(u8::from(!agrees)))
}

fn show(words: &ArgMatches) -> Result<()> {
    let pairing = pairings(words.get_one::<String>("pairing").context("no pairing")?)?;
    let &[pairing] = pairing.as_slice() else {
        bail!("the demo needs a single pairing");
    };
    let programs = programs(words)?;
    let mut missing = missing_system();
    missing.extend(programs.missing(pairing));
    ensure!(missing.is_empty(), "{}", missing.join("\n     "));
    interrupt::listen()?;
    demo::show(&programs, pairing)
}

fn measure_idle(words: &ArgMatches) -> Result<()> {
    let programs = programs(words)?;
    let mut missing = missing_system();
    missing.extend(programs.missing(Pairing::ALL[0]));
    missing.extend(programs.missing(Pairing::CONTROL));
    ensure!(missing.is_empty(), "{}", missing.join("\n     "));
    interrupt::listen()?;
    let minutes: u32 = *words.get_one("minutes").context("has a default")?;
    let settings: Vec<_> = words
        .get_many::<String>("setting")
        .unwrap_or_default()
        .cloned()
        .collect();
    idle::measure(&programs, Duration::from_secs(60) * minutes, &settings)
}

fn programs(words: &ArgMatches) -> Result<Programs> {
    let helper = std::env::current_exe().context("cannot find the path of this program")?;
    let beside = helper.parent().map(Path::to_path_buf);
    let given = words.get_one::<PathBuf>("programs").cloned();
    let folder = given.or(beside).context("no directory with programs")?;
    let ours = folder
        .canonicalize()
        .with_context(|| folder.display().to_string())?;
    Ok(Programs { helper, ours })
}

fn pairings(text: &str) -> Result<Vec<Pairing>> {
    match text {
        "all" => return Ok(Pairing::ALL.to_vec()),
        "ours" => return Ok(Pairing::WITH_OURS.to_vec()),
        _ => {}
    }
    let pairing = text.parse().map_err(|why: String| anyhow::anyhow!(why))?;
    Ok(vec![pairing])
}

fn count(words: &ArgMatches, name: &str) -> Result<usize> {
    let number: u32 = *words.get_one(name).context("a number has a default")?;
    Ok(number.try_into()?)
}
