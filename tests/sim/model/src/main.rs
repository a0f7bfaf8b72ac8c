//! Checks all clusters with `cargo run --profile campaign -p model` and prints the number of
//! states.

use clap::Parser;
use libqdevice::base::{Algorithm, Handover};
use model::{Search, Small, agreement, killed, search, worlds};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Instant;

/// Visits every state of small clusters
#[derive(Debug, Parser)]
struct Arguments {
    /// Most states of one cluster
    #[arg(default_value_t = 20_000_000)]
    limit: usize,
    /// Checks only the clusters whose names contain this text
    #[arg(value_name = "NAME", default_value = "")]
    part: String,
}

#[expect(clippy::disallowed_methods, reason = "prints the duration")]
fn main() -> ExitCode {
    let Arguments { limit, part } = Arguments::parse();
    let agreements = agreement::QUICK.iter().chain(agreement::LONG);
    let names: BTreeSet<&str> = Algorithm::ALL
        .into_iter()
        .flat_map(worlds)
        .map(|small| small.name)
        .chain(agreements.clone().map(|bounds| bounds.name))
        .collect();
    if !names.iter().any(|name| name.contains(&part)) {
        eprintln!("No cluster has '{part}' in its name. Fix: use a part of one of these names:");
        for name in names {
            eprintln!("  {name}");
        }
        return ExitCode::FAILURE;
    }
    let mut sound = true;
    for algorithm in Algorithm::ALL {
        let mut total = 0;
        let worlds = worlds(algorithm).into_iter();
        for Small { name, size, .. } in worlds.filter(|one| one.name.contains(&part)) {
            let begun = Instant::now();
            let search = search(&size, limit);
            total += search.states;
            sound &= report(&format!("{:<18} {name}", algorithm.title()), &search, begun);
        }
        println!("{:<18} {total} states in total", algorithm.title());
    }
    for bounds in agreements.filter(|bounds| bounds.name.contains(&part)) {
        let begun = Instant::now();
        sound &= report(bounds.name, &bounds.search(limit), begun);
    }
    show_c_handover(limit);
    if sound {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Prints the result of a search. Returns whether it is complete and has found no broken rule.
fn report(name: &str, search: &Search, begun: Instant) -> bool {
    println!(
        "{name}: {} states, {} steps, {} ends, depth {}, {:.1} s{}",
        search.states,
        search.steps,
        search.ends,
        search.depth,
        begun.elapsed().as_secs_f32(),
        if search.complete { "" } else { ", incomplete" }
    );
    if let Some((how, path)) = &search.counterexample {
        println!("  {how}\n    {}", path.join("\n    "));
    }
    search.complete && search.counterexample.is_none()
}

/// Prints how `vote_handover=c` leads to split brain.
fn show_c_handover(limit: usize) {
    let Small { name, size, .. } = killed(Algorithm::FfSplit, Handover::AtOnce);
    if let Some((how, path)) = search(&size, limit).counterexample {
        println!(
            "With vote_handover=c, {name}: {how}\n    {}",
            path.join("\n    ")
        );
    }
}
