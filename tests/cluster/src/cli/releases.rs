//! The commands `observe` and `compare`, which `tests/programs/released/compare.sh` uses.

use super::{count, number, programs};
use anyhow::{Context as _, Result, ensure};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use real_cluster::program::{Pairing, missing_system};
use real_cluster::scenario::comparison::{Cell, Record, Run, judge};
use real_cluster::{interrupt, pacemaker};
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

pub(super) fn observe_command() -> Command {
    let release = Arg::new("release").long("release").value_name("NAME");
    Command::new("observe")
        .about("Runs the table of situations with one release, and stores what it observes")
        .arg(path("FOLDER", "Directory for the observations"))
        .arg(cells())
        .arg(release.required(true).help("Name of the release"))
        .arg(path("plugin", "Its plugin for Nagios").long("plugin"))
        .arg(number("jobs", "12", "Number of clusters at a time"))
}

pub(super) fn compare_command() -> Command {
    Command::new("compare")
        .about("Compares the observations of two releases")
        .arg(path("EARLIER", "Observations of the earlier release"))
        .arg(path("LATER", "Observations of the later release"))
        .arg(cells())
        .arg(path("reasons", "List of the intended differences").long("reasons"))
}

fn path(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .required(true)
        .value_parser(value_parser!(PathBuf))
        .help(help)
}

fn cells() -> Arg {
    Arg::new("CELL")
        .action(ArgAction::Append)
        .help("Only cells whose name contains one of these texts")
}

pub(super) fn observe(words: &ArgMatches) -> Result<ExitCode> {
    let (programs, cells) = (programs(words)?, selected(words)?);
    let mut missing = missing_system();
    missing.extend(programs.missing(Pairing::WITH_OURS[0]));
    missing.extend(programs.missing(Pairing::CONTROL));
    missing.extend(pacemaker::missing());
    ensure!(missing.is_empty(), "{}", missing.join("\n     "));
    let release: &String = words.get_one("release").context("is required")?;
    let plugin = path_of(words, "plugin")?;
    let run = Run {
        programs,
        plugin: fs::canonicalize(plugin).with_context(|| plugin.display().to_string())?,
        record: Record::create(path_of(words, "FOLDER")?, release)?,
        jobs: count(words, "jobs")?,
    };
    interrupt::listen()?;
    let code = run.observe(cells);
    interrupt::check()?;
    Ok(code)
}

pub(super) fn compare(words: &ArgMatches) -> Result<ExitCode> {
    let earlier = Record::open(path_of(words, "EARLIER")?)?;
    let later = Record::open(path_of(words, "LATER")?)?;
    let path = path_of(words, "reasons")?;
    let reasons = fs::read_to_string(path).with_context(|| path.display().to_string())?;
    let judgement = judge(&earlier, &later, &selected(words)?, &reasons)?;
    println!("{judgement}");
    Ok(ExitCode::from(u8::from(!judgement.has_passed())))
}

fn path_of<'a>(words: &'a ArgMatches, name: &str) -> Result<&'a PathBuf> {
    words.get_one(name).context("is required")
}

fn selected(words: &ArgMatches) -> Result<Vec<Cell>> {
    let texts = words.get_many::<String>("CELL").unwrap_or_default();
    Cell::select(&texts.cloned().collect::<Vec<_>>())
}
