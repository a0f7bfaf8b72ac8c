//! The mode `commands`: times every command of the tools on a real cluster of the usual size, and
//! with many more nodes, clusters or certificates. See docs/reference/command-times.md.

mod certificates;
mod clusters;
mod list;
mod site;

use anyhow::{Context as _, Result, ensure};
use clap::{Arg, ArgMatches, Command, value_parser};
use libqdevice::base::Algorithm;
use list::Timed;
use real_cluster::program::{Programs, missing_system};
use site::{Sample, Site, Size};
use std::path::PathBuf;

pub(crate) fn command() -> Command {
    let sizes = |name, default: &'static str, help: &'static str| {
        Arg::new(name)
            .long(name)
            .default_value(default)
            .value_delimiter(',')
            .value_parser(value_parser!(u32).range(2..))
            .help(help)
    };
    Command::new("commands")
        .about("Times every command of the tools. The first of each list of sizes is the usual one")
        .arg(
            Arg::new("programs")
                .long("programs")
                .default_value("target/release")
                .value_parser(value_parser!(PathBuf))
                .help("Directory with the six programs"),
        )
        .arg(sizes("nodes", "2,32", "Nodes of the real cluster"))
        .arg(sizes("clusters", "100,1000", "Other connected clusters"))
        .arg(sizes("certificates", "1000,10000", "Signed certificates"))
        .arg(
            Arg::new("algorithm")
                .long("algorithm")
                .default_value("ffsplit")
                .value_parser(["ffsplit", "lms"]),
        )
        .arg(
            Arg::new("rounds")
                .long("rounds")
                .default_value("3")
                .value_parser(value_parser!(u32).range(1..))
                .help("Number of runs of each command"),
        )
        .arg(
            Arg::new("only")
                .long("only")
                .default_value("")
                .help("Times only the commands that contain this text"),
        )
        .arg(
            Arg::new(clusters::OPTION)
                .long(clusters::OPTION)
                .value_parser(value_parser!(u32))
                .hide(true),
        )
}

/// Prints the table.
pub(crate) fn run(words: &ArgMatches) -> Result<()> {
    if let Some(count) = words.get_one(clusters::OPTION) {
        return clusters::keep_connected(*count);
    }
    let missing = missing_system();
    ensure!(missing.is_empty(), "{}", missing.join("\n"));
    let dir: &PathBuf = words.get_one("programs").context("has a default")?;
    let programs = Programs {
        helper: std::env::current_exe()?.with_file_name("real-cluster"),
        ours: std::path::absolute(dir)?,
    };
    ensure!(programs.helper.is_file(), "run cargo build -p real-cluster");
    let algorithm = match words.get_one::<String>("algorithm").map(String::as_str) {
        Some("lms") => Algorithm::Lms,
        Some(_) | None => Algorithm::FfSplit,
    };
    let rounds: u32 = *words.get_one("rounds").context("has a default")?;
    let only: &String = words.get_one("only").context("has a default")?;
    let mut commands = list::all();
    commands.retain(|command| command.title.contains(only));
    let mut rows = vec!["| Command |".to_owned(), "|---|".to_owned()];
    rows.extend(commands.iter().map(|one| format!("| {} |", one.title)));
    for (title, size) in columns(words)? {
        eprintln!("{size:?}");
        let mut site = Site::start(&programs, size, algorithm)?;
        let mut cells = vec![format!(" {title} "), "--:".to_owned()];
        for command in &commands {
            let cell = measure(&mut site, command, rounds)?;
            eprintln!("  {}: {cell}", command.title);
            cells.push(format!(" {cell} "));
        }
        for (row, cell) in rows.iter_mut().zip(cells) {
            *row = format!("{row}{cell}|");
        }
    }
    println!("Medians in ms: CPU time of the command + that of the daemons (elapsed time)\n");
    println!("{}", rows.join("\n"));
    Ok(())
}

/// Returns the usual size, and the sizes that differ from it in one number.
fn columns(words: &ArgMatches) -> Result<Vec<(String, Size)>> {
    let all = |name| words.get_many::<u32>(name).into_iter().flatten().copied();
    let first = |name| all(name).next().context("has a default");
    let usual = Size {
        nodes: first("nodes")?,
        clusters: first("clusters")?,
        certificates: first("certificates")?,
    };
    let mut columns = vec![("usual".to_owned(), usual)];
    for nodes in all("nodes").skip(1) {
        columns.push((format!("{nodes} nodes"), Size { nodes, ..usual }));
    }
    for clusters in all("clusters").skip(1) {
        columns.push((format!("{clusters} clusters"), Size { clusters, ..usual }));
    }
    for certificates in all("certificates").skip(1) {
        let size = Size {
            certificates,
            ..usual
        };
        columns.push((format!("{certificates} certificates"), size));
    }
    Ok(columns)
}

/// Returns the cell of a command. It shows an exit status other than 0, because the command may
/// then have skipped some of its work.
fn measure(site: &mut Site, command: &Timed, rounds: u32) -> Result<String> {
    let samples = (0..rounds).map(|round| site.time(command, round));
    let samples = samples.collect::<Result<Vec<Sample>>>()?;
    let median = |seconds: fn(&Sample) -> f64| {
        let mut all: Vec<f64> = samples.iter().map(seconds).collect();
        all.sort_by(f64::total_cmp);
        all[all.len() / 2] * 1e3
    };
    let failed = samples.iter().find(|one| one.exit != 0);
    if let Some(failed) = failed {
        eprintln!("{}", failed.output);
    }
    Ok(format!(
        "{:.0} + {:.0} ({:.0}){}",
        median(|one| one.command),
        median(|one| one.daemons),
        median(|one| one.elapsed),
        failed.map_or(String::new(), |one| format!(", exit {}", one.exit))
    ))
}
