//! The demo. Installs and builds only what it runs.

use crate::run::{Outcome, beside_xtask, cargo_command, status_of};
use crate::{machine, setup};
use std::path::Path;
use std::process::Command;

/// Runs the demo with real corosync if the machine permits it, else with a simulated one.
pub(crate) fn run(root: &Path) -> Outcome {
    let obstacle = prepare()?;
    // The default features are D-Bus and the validator of JSON reports.
    let mut build = vec!["build", "--no-default-features"];
    let (choice, program, args) = if let Some(obstacle) = obstacle {
        build.extend(["-p", "e2e", "--bin", "loopback-demo"]);
        let choice = format!("a simulated corosync, because {obstacle}");
        (choice, "loopback-demo", &[][..])
    } else {
        build.extend(["-p", "corosync-qnetd", "-p", "corosync-qnetd-tool"]);
        build.extend(["-p", "corosync-qdevice", "-p", "corosync-qdevice-tool"]);
        build.extend(["-p", "real-cluster"]);
        ("real corosync".to_owned(), "real-cluster", &["demo"][..])
    };
    let mut cargo = cargo_command(root, &build);
    // The cache for later builds slows the first one, and a demo is built once.
    cargo.env("CARGO_INCREMENTAL", "0");
    status_of(cargo, "cargo build")?;
    println!("\nThis demo uses {choice}.\n");
    let mut demo = Command::new(beside_xtask(program)?);
    demo.args(args).env("PATH", machine::path());
    status_of(demo, program)
}

/// Installs the packages for the demo. Returns why real corosync cannot run, if it cannot.
fn prepare() -> Result<Option<String>, String> {
    if !machine::may_create_namespaces() {
        setup::install_or_name(&[setup::BUILD])?;
        return Ok(Some("it has no permission to create namespaces".to_owned()));
    }
    setup::install_or_name(&[setup::BUILD, setup::CLUSTER])?;
    let missing = setup::missing(&[setup::CLUSTER]);
    if !missing.is_empty() {
        return Ok(Some(format!(
            "these packages are missing: {}",
            missing.join(" ")
        )));
    }
    let no_networks = "it cannot create a bridge, a veth pair or an iptables rule";
    Ok((!machine::may_create_networks()).then(|| no_networks.to_owned()))
}
