//! Runs many simulations with `cargo run --profile campaign -p sim -- --worlds 100000`.
//! `-- --seed 17` shows one.

use clap::{Args, Parser};
use sim::{
    Audit, Budgets, Extra, Findings, Flaw, Limit, Plan, Survey, World, judge, scenarios,
    simulate_all,
};
use std::num::NonZeroUsize;
use std::process::ExitCode;

/// Simulates clusters. By default, settings, programs, faults and the steps of administrators are
/// all random.
#[derive(Parser)]
#[expect(clippy::struct_excessive_bools, reason = "options of the command line")]
struct Cli {
    /// Number of worlds
    #[arg(long, default_value_t = 2_000, conflicts_with = "one")]
    worlds: u64,
    /// First seed
    #[arg(long, default_value_t = 0, conflicts_with = "one")]
    from: u64,
    /// Number of threads
    #[arg(long, default_value = "2")]
    threads: NonZeroUsize,
    /// Shows the events of one world, reduced to its fewest faults
    #[arg(long, group = "one")]
    seed: Option<u64>,
    /// Does not reduce that world
    #[arg(long, requires = "seed")]
    whole: bool,
    /// Shows that world with the C programs
    #[arg(long = "c", requires = "seed")]
    has_c_programs: bool,
    /// Shows the events of the world in which a limit of docs/design/split-brain.md occurs
    #[arg(long, group = "one", value_parser = parse_limit)]
    limit: Option<Limit>,
    /// Plays a named plan, or all, with our programs and with C programs. Shows how long two
    /// partitions serve, or none
    #[arg(long, group = "one")]
    scenario: Option<String>,
    /// Also shows all events of the scenario
    #[arg(long, requires = "scenario")]
    log: bool,
    /// Checks what the daemons say about their cluster, instead of the votes
    #[arg(long, conflicts_with_all = ["limit", "scenario", "has_c_programs", "Kind"])]
    statements: bool,
    /// Worlds in which TLS settings differ and change, and other clusters have the same name
    #[arg(long, conflicts_with_all = ["limit", "scenario", "Kind"])]
    tls: bool,
    /// Worlds in which corosync.conf changes on one node at a time, and clones connect
    #[arg(long, conflicts_with_all = ["limit", "scenario", "statements", "tls", "Kind"])]
    edits: bool,
    #[command(flatten, next_help_heading = "Kinds of worlds with default settings")]
    kind: Kind,
}

#[derive(Args)]
struct Kind {
    /// Number of servers of each cluster
    #[arg(long)]
    servers: Option<NonZeroUsize>,
    /// Other servers replace some or all of them
    #[arg(long)]
    replace: bool,
    /// Adds faults of these kinds
    #[arg(long, value_delimiter = ',')]
    with: Vec<Extra>,
    /// Some nodes are lost for good, and one short fault must not cost the quorum
    #[arg(long, conflicts_with_all = ["servers", "replace", "with", "stored"])]
    short_fault: bool,
    /// Administrators set up again, clone, roll back, fill disks and swap in C servers
    #[arg(long, conflicts_with_all = ["servers", "replace", "with"])]
    stored: bool,
}

impl Cli {
    fn plan(&self, seed: u64) -> Plan {
        match (self.statements, self.tls) {
            (true, true) => Plan::with_outages(seed).with_tls_faults(),
            (true, false) => Plan::with_outages(seed),
            (false, true) => Plan::with_tls(seed),
            (false, false) if self.edits => Plan::with_edits(seed),
            (false, false) => self.kind.plan(seed),
        }
    }

    fn budgets(&self) -> Option<Budgets> {
        if self.tls {
            Budgets::of("tls")
        } else if self.edits {
            Budgets::of("edits")
        } else {
            self.kind.budgets()
        }
    }
}

impl Kind {
    fn plan(&self, seed: u64) -> Plan {
        if self.stored {
            return Plan::with_stored_state(seed);
        }
        if self.short_fault {
            return Plan::with_short_fault(seed);
        }
        let plan = match self.servers.map(NonZeroUsize::get) {
            servers if self.replace => Plan::with_new_servers(seed, servers.unwrap_or(1)),
            None if self.with.is_empty() => return Plan::with_administration(seed),
            None | Some(1) => Plan::of_seed(seed),
            Some(servers) => Plan::with_servers(seed, servers),
        };
        if self.with.is_empty() {
            plan.with_some_of(&Extra::USUAL)
        } else {
            plan.with(&self.with)
        }
    }

    /// Returns the budgets of this kind. Only the nightly campaigns have them.
    fn budgets(&self) -> Option<Budgets> {
        if self.servers.is_some() || self.replace || self.stored {
            return None;
        }
        match self.with[..] {
            [] if self.short_fault => Budgets::of("short-fault"),
            [] => Budgets::of("worlds"),
            [Extra::Lists] => Budgets::of("lists"),
            _ => None,
        }
    }
}

fn parse_limit(name: &str) -> Result<Limit, String> {
    let names = Limit::ALL.map(Limit::name).join(", ");
    Limit::named(name).ok_or_else(|| format!("name one of {names}"))
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    let has_passed = if let Some(name) = &cli.scenario {
        show_scenarios(name, &cli)
    } else if let (true, Some(seed)) = (cli.statements, cli.seed) {
        show_statements(cli.plan(seed), &cli)
    } else if cli.statements {
        survey_statements(&cli)
    } else if let Some(limit) = cli.limit {
        show(&limit.world())
    } else if let Some(seed) = cli.seed {
        let mut plan = cli.plan(seed);
        if !cli.whole {
            plan = plan.shrunk();
        }
        if cli.has_c_programs {
            plan = plan.with_c_programs();
        }
        show(&plan)
    } else {
        campaign(&cli)
    };
    if has_passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn show_scenarios(name: &str, cli: &Cli) -> bool {
    let mut all = scenarios();
    all.retain(|scenario| name == "all" || name == scenario.name);
    if all.is_empty() {
        eprintln!("There is no scenario '{name}'. Fix: --scenario all lists them.");
        return false;
    }
    for scenario in all {
        println!("{}: {}", scenario.name, scenario.about);
        for (programs, plan) in [
            ("ours", scenario.plan.clone()),
            ("C", scenario.plan.with_c_programs()),
        ] {
            let outcome = World::new(&plan, Flaw::None).measuring().traced().run();
            let [two, nobody] = [outcome.times.two_serve, outcome.times.nobody_serves]
                .map(|millis| format!("{}.{} s", millis / 1_000, millis % 1_000 / 100));
            let violation = outcome
                .violation
                .map(|(at, violation)| format!(" (ends at {at}: {violation})"))
                .unwrap_or_default();
            println!("  {programs:<4} two serve for {two}, nobody for {nobody}{violation}");
            if cli.log {
                print!("{plan}");
                for line in &outcome.trace {
                    println!("{line}");
                }
            }
        }
    }
    true
}

/// Returns whether no world breaks a rule, and no exception exceeds its budget.
fn campaign(cli: &Cli) -> bool {
    let seeds = cli.from..cli.from + cli.worlds;
    let findings = simulate_all(seeds, cli.threads.get(), |seed| cli.plan(seed));
    for failure in &findings.failures {
        println!(
            "seed {} ({}) at {}: {}",
            failure.plan.seed,
            failure.plan.algorithm.title(),
            failure.at,
            failure.violation
        );
    }
    println!(
        "{} simulations, {} of them plain, {} events, {} with a violation",
        cli.worlds,
        findings.plain,
        findings.steps,
        findings.failures.len()
    );
    let (claim, seed) = findings.longest_claim;
    println!(
        "A forming node claimed quorum beside a serving partition for up to {claim} ms (seed {seed})"
    );
    print_exceptions(&findings, cli.worlds);
    let excess = cli.budgets().map_or_else(Vec::new, |budgets| {
        budgets.exceeded_by(&findings, cli.worlds)
    });
    for text in &excess {
        println!("{text}");
    }
    findings.failures.is_empty() && excess.is_empty()
}

fn print_exceptions(findings: &Findings, worlds: u64) {
    for (exception, seeds) in &findings.exceptions {
        let share = seeds.len() as u64 * 100_000 / worlds;
        let first: Vec<String> = seeds.iter().take(3).map(u64::to_string).collect();
        println!(
            "{:<32} {:>2}.{:03} % {:>7} worlds, such as {}",
            exception.to_string(),
            share / 1_000,
            share % 1_000,
            seeds.len(),
            first.join(", ")
        );
    }
}

/// Prints the events of a world. Returns whether it keeps every rule.
fn show(plan: &Plan) -> bool {
    print!("{plan}");
    for line in World::new(plan, Flaw::None).traced().run().trace {
        println!("{line}");
    }
    let outcome = judge(plan, Flaw::None);
    println!("Limits: {:?}", outcome.limits);
    println!("{:?}\n{:?}", outcome.times, outcome.end);
    if let Some((at, violation)) = &outcome.violation {
        println!("{at:>7}  VIOLATION {violation}");
    }
    outcome.violation.is_none()
}

/// Prints a small world for each kind of false statement. Returns whether there is none.
fn survey_statements(cli: &Cli) -> bool {
    let seeds = cli.from..cli.from + cli.worlds;
    let survey = Survey::of(seeds, cli.threads.get(), |seed| cli.plan(seed));
    for (kind, seeds) in &survey.wrong {
        let plans = seeds.iter().map(|seed| cli.plan(*seed));
        let Some(plan) = plans.min_by_key(|plan| plan.faults.len()) else {
            continue;
        };
        let plan = plan.shrunk_to_statement(kind);
        let (seed, count) = (plan.seed, seeds.len());
        let some: Vec<_> = seeds.iter().take(5).collect();
        println!("seed {seed}: {kind}, in {count} worlds, such as {some:?}");
        println!("  {}", Audit::of(&plan).wrong[kind]);
        println!(
            "  {} nodes, {} servers, {}, token {}",
            plan.nodes,
            plan.servers,
            plan.algorithm.title(),
            plan.token
        );
        for fault in &plan.faults {
            println!(
                "  {:>7} for {:>6} {:?}",
                fault.at, fault.duration, fault.kind
            );
        }
    }
    println!("No daemon has said: {:?}", survey.unreached());
    println!(
        "{} simulations, {} kinds of violations",
        cli.worlds,
        survey.wrong.len()
    );
    survey.wrong.is_empty()
}

/// Prints the events and statements of a world. Returns whether all statements are true.
fn show_statements(mut plan: Plan, cli: &Cli) -> bool {
    if let (Some(kind), false) = (Audit::of(&plan).wrong.keys().next(), cli.whole) {
        plan = plan.shrunk_to_statement(kind);
    }
    let audit = Audit::traced(&plan);
    print!("{plan}");
    for line in &audit.trace {
        println!("{line}");
    }
    audit.wrong.is_empty()
}
