//! Checks all clusters with `cargo run --profile campaign -p model` and prints the number of states.
//!
//! The first argument limits the states of a cluster. The second one selects the clusters whose names contain it.

use libqdevice::base::{Algorithm, Handover};
use model::{Small, c_rules, killed, search, worlds};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Instant;

#[expect(clippy::disallowed_methods, reason = "prints the duration")]
fn main() -> ExitCode {
    let limit = match std::env::args().nth(1).map(|word| word.parse()) {
        None => 20_000_000,
        Some(Ok(limit)) => limit,
        Some(Err(error)) => {
            eprintln!("The limit of states is not a number: {error}. Usage: model [LIMIT [NAME]]");
            return ExitCode::FAILURE;
        }
    };
    let part = std::env::args().nth(2).unwrap_or_default();
    let names: BTreeSet<&str> = Algorithm::ALL
        .into_iter()
        .flat_map(worlds)
        .map(|small| small.name)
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
            sound &= search.complete;
            println!(
                "{:<18} {name}: {} states, {} steps, {} ends, depth {}, {:.1} s{}",
                algorithm.title(),
                search.states,
                search.steps,
                search.ends,
                search.depth,
                begun.elapsed().as_secs_f32(),
                if search.complete { "" } else { ", incomplete" }
            );
            if let Some((how, path)) = search.counterexample {
                sound = false;
                println!("  {how}\n    {}", path.join("\n    "));
            }
        }
        println!("{:<18} {total} states in total", algorithm.title());
    }
    show_c(limit);
    if sound {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Prints the errors in the rules of the C programs.
fn show_c(limit: usize) {
    let Small { name, size, .. } = killed(Algorithm::FfSplit, Handover::AtOnce);
    if let Some((how, path)) = search(&size, limit).counterexample {
        println!(
            "With vote_handover=c, {name}: {how}\n    {}",
            path.join("\n    ")
        );
    }
    if let Some((how, path)) = search(&c_rules::C_PROGRAMS, limit).counterexample {
        println!(
            "C programs, 2 nodes split: {how} after {} steps",
            path.len()
        );
    }
    if let Some(votes) = c_rules::c_lms_tie_breaker(4, 1) {
        println!("C programs, lms, 2 of 4 nodes with the tie-breaker: {votes:?}");
    }
}
