//! Compares the performance of our server, the C server and the floor with many clusters.
//!
//! The tests include only a short run: real measurements need an idle machine and a release build.
//! `README.md` says how to measure, and what the figures mean.

mod bus;
mod clock;
mod encrypted;
mod figures;
mod fleet;
mod hostile;
mod keys;
mod load;
mod member;
mod page;
mod plot;
mod server;

use anyhow::{Context as _, Result, ensure};
use clap::builder::RangedU64ValueParser;
use clap::{Arg, ArgMatches, Command, value_parser};
use clock::{MILLISECOND, Micros};
use figures::Figures;
use keys::Keys;
use libqdevice::certs::KeyKind;
use load::Load;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use server::Program;
use std::path::{Path, PathBuf};

fn main() -> Result<()> {
    let words = command().get_matches();
    let csv: Option<&PathBuf> = words.get_one("csv");
    let mut figures = Figures::default();
    if let Some(csv) = csv.filter(|csv| csv.is_file()) {
        figures.read(&std::fs::read_to_string(csv)?);
    }
    let what: &String = words.get_one("what").context("is required")?;
    match what.as_str() {
        "table" => {}
        "page" => return page::update(&figures, Path::new("docs/reference")),
        _ => run(&words, what, csv, &mut figures)?,
    }
    println!("{}", figures.table());
    Ok(())
}

/// Measures all programs in turn, round after round.
fn run(words: &ArgMatches, what: &str, csv: Option<&PathBuf>, figures: &mut Figures) -> Result<()> {
    raise_descriptor_limit()?;
    let mut programs = vec![program(words, "C")?, program(words, "ours")?];
    if matches!(what, "load" | "storm") {
        programs.push(Program {
            name: "floor",
            path: std::env::current_exe()?.with_file_name("floor"),
        });
    }
    let only: Option<&String> = words.get_one("only");
    let programs = programs
        .iter()
        .filter(|program| only.is_none_or(|only| only == program.name));
    let rounds: usize = *words.get_one("rounds").context("has a default")?;
    let splits: usize = *words.get_one("splits").context("has a default")?;
    let neighbours: &String = words.get_one("neighbours").context("has a default")?;
    let millis: Micros = *words.get_one("steady").context("has a default")?;
    let clients: Vec<usize> = words
        .get_many("clients")
        .context("has a default")?
        .copied()
        .collect();
    let kinds = [("RSA-2048", KeyKind::Rsa(2048)), ("P-256", KeyKind::P256)];
    let keys = match what {
        "tls" => kinds
            .iter()
            .map(|(name, kind)| Ok((*name, Keys::make(*kind)?)))
            .collect::<Result<Vec<_>>>()?,
        _ => Vec::new(),
    };
    for round in 0..rounds {
        for &clients in &clients {
            for program in programs.clone() {
                let name = program.name;
                eprintln!("round {}: {what}, {clients} clients, {name}", round + 1);
                let steady = millis * MILLISECOND;
                let load = Load {
                    clients,
                    steady,
                    splits,
                    storm_only: what == "storm",
                };
                match what {
                    "real" => load.real_storm(program, figures)?,
                    "dbus" if name == "ours" => load.on_bus(program, figures)?,
                    "dbus" => {}
                    "hostile" => {
                        hostile::measure(clients, steady, neighbours, program, figures)?;
                    }
                    "tls" => {
                        for (kind, keys) in &keys {
                            encrypted::storm(clients, keys, kind, program, figures)?;
                        }
                    }
                    _ => load.measure(program, figures)?,
                }
                if let Some(csv) = csv {
                    std::fs::write(csv, figures.csv())?;
                }
            }
        }
    }
    Ok(())
}

fn command() -> Command {
    let positive = || RangedU64ValueParser::<usize>::new().range(1..);
    let path = |name, default: &'static str| {
        Arg::new(name)
            .long(name)
            .default_value(default)
            .value_parser(value_parser!(PathBuf))
            .help("Path of the server")
    };
    Command::new("bench")
        .about("Compares our server and the C server with many clusters")
        .arg(Arg::new("what").required(true).value_parser([
            "load", "storm", "real", "dbus", "hostile", "tls", "table", "page",
        ]))
        .arg(
            Arg::new("clients")
                .long("clients")
                .default_value("100,1000")
                .value_delimiter(',')
                .value_parser(positive())
                .help("Number of clients, two per cluster"),
        )
        .arg(
            Arg::new("rounds")
                .long("rounds")
                .default_value("3")
                .value_parser(positive())
                .help("Number of measurements per program"),
        )
        .arg(
            Arg::new("csv")
                .long("csv")
                .value_parser(value_parser!(PathBuf))
                .help("File to which the values are added"),
        )
        .arg(
            Arg::new("steady")
                .long("steady")
                .default_value("10000")
                .value_parser(value_parser!(Micros))
                .help("Duration of the heartbeat measurement in milliseconds"),
        )
        .arg(
            Arg::new("splits")
                .long("splits")
                .default_value("100")
                .value_parser(value_parser!(usize))
                .help("Number of clusters to partition"),
        )
        .arg(
            Arg::new("only")
                .long("only")
                .value_parser(["ours", "C", "floor"])
                .help("Measures only this program"),
        )
        .arg(
            Arg::new("neighbours")
                .long("neighbours")
                .default_value("")
                .help("Measures only groups of hostile clients whose name starts with this"),
        )
        .arg(path("ours", "target/release/corosync-qnetd"))
        .arg(path("C", "/usr/bin/corosync-qnetd"))
}

fn program(words: &ArgMatches, name: &'static str) -> Result<Program> {
    let path: &PathBuf = words.get_one(name).context("has a default")?;
    ensure!(path.is_file(), "{name}: {} does not exist", path.display());
    Ok(Program {
        name,
        path: path.clone(),
    })
}

/// Raises the limit of open files for this process and the servers that it starts.
fn raise_descriptor_limit() -> Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    Ok(setrlimit(Resource::Nofile, raised)?)
}
