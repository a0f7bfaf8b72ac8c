use crate::clock;
use crate::server::ToolReply;
use anyhow::{Context as _, Result, bail};
use bed::bus::Bus;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Starts a private bus that allows everything, with its files in `scratch`.
pub(crate) fn start(scratch: &Path) -> Result<Bus> {
    let config = scratch.join("conf");
    let text = format!(
        "<busconfig><type>system</type><listen>unix:path={}/bus</listen><auth>EXTERNAL</auth><policy context=\"default\">\
         <allow own=\"*\"/><allow user=\"*\"/><allow send_destination=\"*\"/><allow receive_sender=\"*\"/>\
         </policy></busconfig>",
        scratch.display()
    );
    fs::write(&config, text)?;
    // The kernel kills the bus when the benchmark ends, even after SIGKILL.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--", "dbus-daemon"]);
    Ok(Bus::start(command, &config)?)
}

/// Waits until the server has registered.
#[expect(
    clippy::disallowed_methods,
    reason = "there is no notification while a process starts"
)]
pub(crate) fn wait_for_server(bus: &Bus) -> Result<()> {
    for _ in 0..400 {
        let ping = ["org.freedesktop.DBus.Peer", "Ping"];
        if call(bus.address(), ping).is_ok() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    bail!("the server does not register on the bus")
}

/// Returns a function that lists all objects of the server.
pub(crate) fn listing(bus: &Bus) -> impl FnOnce() -> Result<ToolReply> + Send + use<> {
    let address = bus.address().to_owned();
    move || {
        let begin = clock::now();
        let objects = ["org.freedesktop.DBus.ObjectManager", "GetManagedObjects"];
        call(&address, objects)?;
        Ok(ToolReply {
            took: clock::now() - begin,
            lines: 0,
        })
    }
}

fn call(address: &str, method: [&str; 2]) -> Result<()> {
    let output = Command::new("busctl")
        .args(["--quiet", &format!("--address={address}"), "call"])
        .args(["org.corosync.Qnetd1", "/org/corosync/Qnetd1"])
        .args(method)
        .output()
        .context("busctl")?;
    if !output.status.success() {
        bail!("busctl: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(())
}
