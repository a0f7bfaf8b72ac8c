//! Runs many simulations with `cargo run --release -p sim -- --worlds 100000`. `-- --seed 17` shows one.

use sim::{Extra, Flaw, Limit, Plan, World, judge, scenarios, simulate_all};
use std::collections::BTreeSet;
use std::process::ExitCode;

const USAGE: &str = "\
usage: sim [--worlds COUNT] [--from SEED] [--threads COUNT] [KIND]
       sim --seed SEED [--whole] [--c] [KIND]
       sim --limit NAME
       sim --scenario NAME|all [--log]

    --worlds   number of simulations (default 2000), starting with seed --from (default 0)
    --threads  number of threads (default 2)
    --seed     shows the events of one simulation; one that fails or ends worse than with the C programs
               is first reduced to few faults, unless --whole is given. --c shows it with the C programs
    --limit    shows the events of the world in which a limit of docs/split-brain.md occurs
    --scenario plays a named plan with our programs and with C programs, and shows how long two
               partitions serve, or none; --log also shows all events

By default, settings, programs, faults and the steps of administrators are all random. These kinds have default settings:

    --servers  number of servers of each cluster
    --replace  other servers replace some or all of them
    --short-fault  some nodes are lost for good, and one short fault must not cost the quorum
    --stored   administrators set up again, clone, roll back, fill disks and swap in C servers
    --with     adds faults of these kinds, separated by commas:
               lists, steps, take-overs, timeouts, flaps, ragged, rings, c-nodes, c-servers,
               wait-for-all, burst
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
    if let Some(at) = words.iter().position(|word| word == "--limit") {
        return show_limit(words.get(at + 1).map_or("", String::as_str));
    }
    let servers = usize::try_from(number("--servers").unwrap_or(1)).unwrap_or(1);
    let replace = words.iter().any(|word| word == "--replace");
    let kinds = words
        .iter()
        .position(|word| word == "--with")
        .and_then(|at| words.get(at + 1))
        .map_or("", String::as_str)
        .split(',')
        .filter(|kind| !kind.is_empty());
    let Some(extras) = kinds.map(Extra::named).collect::<Option<Vec<Extra>>>() else {
        eprint!("--with has an unknown kind.\n{USAGE}");
        return ExitCode::FAILURE;
    };
    let has_short_fault = words.iter().any(|word| word == "--short-fault");
    let changes_stored = words.iter().any(|word| word == "--stored");
    let plan = |seed| {
        if changes_stored {
            return Plan::with_stored_state(seed);
        }
        if has_short_fault {
            return Plan::with_short_fault(seed);
        }
        let plan = match servers {
            1 if !replace && extras.is_empty() && number("--servers").is_none() => {
                return Plan::with_administration(seed);
            }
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
        let mut plan = plan(seed);
        if !words.iter().any(|word| word == "--whole") {
            plan = plan.shrunk();
        }
        if words.iter().any(|word| word == "--c") {
            plan = plan.with_c_programs();
        }
        return show(&plan);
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
                .map(|(at, violation)| format!(" (ends at {at}: {violation})"))
                .unwrap_or_default();
            println!("  {programs:<4} two serve for {two}, nobody for {nobody}{violation}");
            if shows_log {
                print!("{plan}");
                for line in &outcome.trace {
                    println!("{line}");
                }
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
    for (limit, seeds) in &findings.limits {
        println!("Limit {}: {}", limit.name(), count_of(seeds));
    }
    for (difference, seeds) in &findings.differences {
        println!(
            "Only C serves, by difference {}: {}",
            difference.number(),
            count_of(seeds)
        );
    }
    if !findings.unlucky.is_empty() {
        println!("Only C serves, by chance: {}", count_of(&findings.unlucky));
    }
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

fn count_of(seeds: &BTreeSet<u64>) -> String {
    let first: Vec<String> = seeds.iter().take(3).map(u64::to_string).collect();
    format!("{} worlds, such as {}", seeds.len(), first.join(", "))
}

fn show_limit(name: &str) -> ExitCode {
    let Some(limit) = Limit::named(name) else {
        let names = Limit::ALL.map(Limit::name).join(", ");
        eprintln!("There is no limit '{name}'. Fix: name one of {names}.");
        return ExitCode::FAILURE;
    };
    let plan = limit.world();
    let outcome = judge(&plan, Flaw::None);
    let shown = show(&plan);
    if outcome.limits.contains(&limit) {
        return shown;
    }
    eprintln!(
        "The limit {name} does not occur in its world. Fix: correct the world, or remove the limit."
    );
    ExitCode::FAILURE
}

fn show(plan: &Plan) -> ExitCode {
    print!("{plan}");
    for line in World::new(plan, Flaw::None).traced().run().trace {
        println!("{line}");
    }
    let outcome = judge(plan, Flaw::None);
    println!("Limits: {:?}\n{:?}", outcome.limits, outcome.end);
    match outcome.violation {
        Some((at, violation)) => {
            println!("{at:>7}  VIOLATION {violation}");
            ExitCode::FAILURE
        }
        None => ExitCode::SUCCESS,
    }
}
