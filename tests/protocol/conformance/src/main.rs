//! `conformance`: runs the protocol test cases against a server and prints the results.

use anyhow::Context as _;
use bed::daemon::Server;
use bed::servers::Release;
use clap::{Arg, ArgAction, ArgMatches, Command};
use conformance::{Case, Dialect, cases, run};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::Path;
use std::process::ExitCode;

fn main() -> ExitCode {
    match run_command(&command().get_matches()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("conformance: {error:#}");
            ExitCode::from(2)
        }
    }
}

fn command() -> Command {
    Command::new("conformance")
        .about("Test the wire protocol of a corosync-qnetd server")
        .arg(
            Arg::new("address")
                .long("address")
                .value_name("HOST:PORT")
                .required_unless_present_any(["start", "list"])
                .help("Test this running server; skips cases that need special server options"),
        )
        .arg(
            Arg::new("start")
                .long("start")
                .value_name("PROGRAM")
                .conflicts_with("address")
                .help("Start this corosync-qnetd program, once for each set of server options"),
        )
        .arg(
            Arg::new("filter")
                .long("filter")
                .value_name("X")
                .default_value("")
                .help("Run only cases whose name contains X or whose rule is X"),
        )
        .arg(
            Arg::new("theirs")
                .long("theirs")
                .value_name("VERSION")
                .num_args(0..=1)
                .require_equals(true)
                .default_missing_value(Release::NEWEST.version())
                .value_parser(Release::ALL.map(Release::version))
                .help("Expect the replies of the C server, by default of its newest known version"),
        )
        .arg(flag(
            "trace",
            "Print the messages in the format of libqdevice/tests/vectors",
        ))
        .arg(flag("list", "List the cases without running them"))
}

fn flag(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::SetTrue)
        .help(help)
}

/// Runs the selected cases. Returns whether all passed.
fn run_command(args: &ArgMatches) -> anyhow::Result<bool> {
    let filter = args.get_one::<String>("filter").map_or("", String::as_str);
    let theirs = args.get_one::<String>("theirs").and_then(|version| {
        Release::ALL
            .into_iter()
            .find(|release| release.version() == version)
    });
    let dialect = theirs.map_or(Dialect::Ours, Dialect::Theirs);
    let mut report = Report {
        dialect,
        trace: args.get_flag("trace"),
        passed: 0,
        failed: 0,
    };
    let groups = cases::by_server(filter);
    if args.get_flag("list") {
        for case in groups.values().flatten() {
            report.line("case", case);
        }
        return Ok(true);
    }
    if let Some(program) = args.get_one::<String>("start") {
        for (options, cases) in &groups {
            let options = [dialect.options(), options].concat();
            let mut server = Server::start(Path::new(program), &options)?;
            for case in cases {
                report.run_case(case, server.address());
            }
            if let Some(end) = server.daemon.end() {
                anyhow::bail!("the server exited early: {end}");
            }
        }
    } else {
        let name = args.get_one::<String>("address").context("no address")?;
        let address = resolve(name)?;
        for (options, cases) in &groups {
            for case in cases {
                if options.is_empty() {
                    report.run_case(case, address);
                } else {
                    report.line("skip", case);
                    println!(
                        "     needs a server started with options {}",
                        options.join(" ")
                    );
                }
            }
        }
    }
    println!("{} passed, {} failed", report.passed, report.failed);
    Ok(report.failed == 0)
}

fn resolve(name: &str) -> anyhow::Result<SocketAddr> {
    name.to_socket_addrs()
        .with_context(|| format!("cannot resolve {name}"))?
        .next()
        .with_context(|| format!("{name} has no address"))
}

struct Report {
    dialect: Dialect,
    trace: bool,
    passed: u32,
    failed: u32,
}

impl Report {
    fn run_case(&mut self, case: &Case, address: SocketAddr) {
        let trace = self.trace;
        let mut print = |frame: &str| {
            if trace {
                println!("{frame}");
            }
        };
        match run(&case.script(self.dialect), address, &mut print) {
            Ok(()) => {
                self.passed += 1;
                self.line("pass", case);
            }
            Err(failure) => {
                self.failed += 1;
                self.line("FAIL", case);
                println!("     {failure}");
            }
        }
    }

    fn line(&self, word: &str, case: &Case) {
        let Case {
            name, rule, shows, ..
        } = case;
        let script = case.script(self.dialect);
        let differs = match script.differences() {
            [] => String::new(),
            differences => format!(" (differs: {})", differences.join("; ")),
        };
        println!("{word} {name} [{rule}] {shows}{differs}");
    }
}
