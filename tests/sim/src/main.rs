//! Runs many simulations with `cargo run --release -p sim -- --worlds 100000`. `-- --seed 17` shows one.

use sim::{Extra, Flaw, Plan, World, scenarios, shrink, simulate_all};
use std::process::ExitCode;

const USAGE: &str = "\
usage: sim [--worlds COUNT] [--from SEED] [--threads COUNT] [--servers COUNT] [--replace]
           [--with KINDS] [--short-fault] [--stored] [--admin]
       sim --seed SEED [--whole] [--servers COUNT] [--replace] [--with KINDS]
       sim --scenario NAME|all [--log]

    --worlds   number of simulations (default 2000), starting with seed --from (default 0)
    --threads  number of threads (default 2)
    --servers  number of servers of each cluster (default 1)
    --replace  other servers replace some or all of them
    --short-fault  some nodes are lost for good, and one short fault must not cost the quorum
    --stored   administrators set up again, clone, roll back, fill disks and swap in C servers
    --admin    votes, expected_votes and wait_for_all are random; nodes boot while cut off; administrators
               change keys, add and remove nodes, and take over, with faults between their steps
    --with     adds faults of these kinds, separated by commas:
               lists, steps, take-overs, timeouts, flaps, ragged, rings, c-nodes, c-servers,
               wait-for-all, burst (default: some of flaps, ragged, rings, c-nodes, wait-for-all
               in each simulation). With c-servers two partitions may serve, as they do with
               real ones
    --seed     shows the events of one simulation; a failing one is first reduced to
               few faults, unless --whole is given
    --scenario plays a named plan with our programs and with C programs, and shows how long two
               partitions serve, or none; --log also shows all events
";

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let number = |name: &str| {
        let at = words.iter().position(|word| word == name)?;
        words.get(at + 1)?.parse::<u64>().ok()
    };
    if words.iter().any(|word| word == "--help" || word == "-h") {
        print!("{USAGE}");
        return ExitCode::SUCCESS;
    }
    if let Some(at) = words.iter().position(|word| word == "--scenario") {
        let name = words.get(at + 1).map_or("all", String::as_str);
        return show_scenarios(name, words.iter().any(|word| word == "--log"));
    }
    let servers = usize::try_from(number("--servers").unwrap_or(1)).unwrap_or(1);
    let replace = words.iter().any(|word| word == "--replace");
    let kinds = words.iter().position(|word| word == "--with");
    let kinds = kinds
        .and_then(|at| words.get(at + 1))
        .map_or("", String::as_str);
    let kinds = kinds.split(',').filter(|kind| !kind.is_empty());
    let Some(extras) = kinds.map(Extra::named).collect::<Option<Vec<Extra>>>() else {
        eprint!("--with has an unknown kind.\n{USAGE}");
        return ExitCode::FAILURE;
    };
    let has_short_fault = words.iter().any(|word| word == "--short-fault");
    let changes_stored = words.iter().any(|word| word == "--stored");
    let has_administration = words.iter().any(|word| word == "--admin");
    let plan = |seed| {
        if has_administration {
            return Plan::with_administration(seed);
        }
        if changes_stored {
            return Plan::with_stored_state(seed);
        }
        if has_short_fault {
            return Plan::with_short_fault(seed);
        }
        let plan = match servers {
            _ if replace => Plan::with_new_servers(seed, servers),
            1 => Plan::of_seed(seed),
            _ => Plan::with_servers(seed, servers),
        };
        if extras.is_empty() {
            plan.with_some_of(&Extra::USUAL)
        } else {
            plan.with(&extras)
        }
    };
    if let Some(seed) = number("--seed") {
        return show(plan(seed), words.iter().any(|word| word == "--whole"));
    }
    let from = number("--from").unwrap_or(0);
    let count = number("--worlds").unwrap_or(2_000);
    let threads = usize::try_from(number("--threads").unwrap_or(2)).unwrap_or(2);
    campaign(from..from + count, threads, plan)
}

fn show_scenarios(name: &str, shows_log: bool) -> ExitCode {
    let mut all = scenarios();
    all.retain(|one| name == "all" || name == one.name);
    if all.is_empty() {
        eprintln!("There is no scenario '{name}'. Fix: --scenario all lists them.");
        return ExitCode::FAILURE;
    }
    for one in all {
        println!("{}: {}", one.name, one.about);
        for (programs, plan) in [
            ("ours", one.plan.clone()),
            ("C", one.plan.with_c_programs()),
        ] {
            let outcome = World::new(&plan, Flaw::None).measuring().traced().run();
            let [two, nobody] = [outcome.times.two_serve, outcome.times.nobody_serves]
                .map(|millis| format!("{}.{} s", millis / 1_000, millis % 1_000 / 100));
            let violation = outcome
                .violation
                .map(|(at, violation)| format!(" (ends at {at}: {violation})"));
            let violation = violation.unwrap_or_default();
            println!("  {programs:<4} two serve for {two}, nobody for {nobody}{violation}");
            if shows_log {
                print!("{plan}");
                outcome.trace.iter().for_each(|line| println!("{line}"));
            }
        }
    }
    ExitCode::SUCCESS
}

fn campaign(
    seeds: std::ops::Range<u64>,
    threads: usize,
    plan: impl Fn(u64) -> Plan + Sync,
) -> ExitCode {
    let count = seeds.end - seeds.start;
    let findings = simulate_all(seeds, threads, plan);
    for failure in &findings.failures {
        let (seed, at) = (failure.plan.seed, failure.at);
        let algorithm = failure.plan.algorithm.title();
        println!("seed {seed} ({algorithm}) at {at}: {}", failure.violation);
    }
    println!(
        "{count} simulations, {} events, {} with a violation",
        findings.steps,
        findings.failures.len()
    );
    let (claim, seed) = findings.longest_claim;
    println!(
        "A forming node claimed quorum beside a serving partition for up to {claim} ms (seed {seed})"
    );
    if findings.failures.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn show(mut plan: Plan, whole: bool) -> ExitCode {
    let found = sim::simulate(&plan, Flaw::None).violation;
    if let (Some((_, violation)), false) = (&found, whole) {
        plan = shrink(&plan, Flaw::None, violation.rule);
    }
    print!("{plan}");
    let outcome = World::new(&plan, Flaw::None).traced().run();
    for line in &outcome.trace {
        println!("{line}");
    }
    match outcome.violation {
        Some((at, violation)) => {
            println!("{at:>7}  VIOLATION {violation}");
            ExitCode::FAILURE
        }
        None => ExitCode::SUCCESS,
    }
}
