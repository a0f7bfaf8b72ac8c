//! Compares the performance of our server, the C server and the floor with many clusters.
//!
//! The tests include only a short run: real measurements need an idle machine and a release build.
//! `README.md` says how to measure, and what the figures mean.

mod bus;
mod clock;
#[cfg(feature = "commands")]
mod commands;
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
mod tls_client;

use anyhow::{Context as _, Result, ensure};
use clap::builder::RangedU64ValueParser;
use clap::{Arg, ArgMatches, Command, value_parser};
use clock::{MILLISECOND, Micros};
use figures::Figures;
use keys::Keys;
use load::Load;
use qdevice_pki::certs::KeyKind;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use server::Program;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

fn main() -> Result<()> {
    #[cfg(feature = "commands")]
    if std::env::args().nth(1).as_deref() == Some("commands") {
        raise_descriptor_limit()?;
        return commands::run(&commands::command().get_matches_from(std::env::args().skip(1)));
    }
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
    if matches!(what, "load" | "storm" | "tls") {
        programs.push(Program {
            name: "floor",
            path: std::env::current_exe()?.with_file_name("floor"),
        });
    }
    let only: Vec<&String> = words.get_many("only").context("has a default")?.collect();
    let programs = programs
        .iter()
        .filter(|program| only.iter().any(|name| *name == program.name));
    let rounds: usize = *words.get_one("rounds").context("has a default")?;
    let splits: usize = *words.get_one("splits").context("has a default")?;
    let neighbours: &String = words.get_one("neighbours").context("has a default")?;
    let millis: Micros = *words.get_one("steady").context("has a default")?;
    let clients: Vec<usize> = words
        .get_many("clients")
        .context("has a default")?
        .copied()
        .collect();
    let share: u32 = *words.get_one("share").context("has a default")?;
    let mut keys = BTreeMap::new();
    if matches!(what, "tls" | "overload") {
        // One more cluster is connected before the others.
        let clusters = clients.iter().max().context("has a default")? / 2 + 1;
        for program in programs.clone() {
            let (of_authority, kind) = key_kinds(words, program);
            keys.insert(program.name, Keys::make(of_authority, kind, clusters)?);
        }
    }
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
                    "tls" => encrypted::storm(clients, &keys[name], program, figures)?,
                    "overload" => {
                        encrypted::overload(clients, share, &keys[name], program, figures)?;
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

/// Returns the key types of the CA and of the daemons. By default, these are what the certificate
/// programs of that version create.
fn key_kinds(words: &ArgMatches, program: &Program) -> (KeyKind, KeyKind) {
    let chosen: Option<&String> = words.get_one("key-type");
    match chosen.and_then(|name| KeyKind::named(name)) {
        Some(kind) => (KeyKind::OF_AUTHORITY, kind),
        None if program.name == "C" => (KeyKind::Rsa(2048), KeyKind::Rsa(2048)),
        None => (KeyKind::OF_AUTHORITY, KeyKind::default()),
    }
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
            "load", "storm", "real", "dbus", "hostile", "tls", "overload", "table", "page",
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
                .default_value("C,ours,floor")
                .value_delimiter(',')
                .value_parser(["ours", "C", "floor"])
                .help("Measures only these programs"),
        )
        .arg(
            Arg::new("neighbours")
                .long("neighbours")
                .default_value("")
                .help("Measures only groups of hostile clients whose name starts with this"),
        )
        .arg(
            Arg::new("key-type")
                .long("key-type")
                .value_parser(KeyKind::NAMES.map(|(name, _)| name))
                .help("Key type of the servers and the clients [default: that of each version]"),
        )
        .arg(
            Arg::new("share")
                .long("share")
                .default_value("10")
                .value_parser(value_parser!(u32).range(1..))
                .help("In an overload, the server gets one core divided by this number"),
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
