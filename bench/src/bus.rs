use crate::clock;
use crate::server::ToolReply;
use anyhow::{Context as _, Result, bail};
use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// A private bus. Dropping it stops the bus.
pub(crate) struct Bus {
    child: Child,
    address: String,
    _scratch: TempDir,
}

impl Bus {
    pub(crate) fn start() -> Result<Self> {
        let scratch = TempDir::new()?;
        let (config, socket) = (scratch.path().join("conf"), scratch.path().join("bus"));
        let address = format!("unix:path={}", socket.display());
        let text = format!(
            "<busconfig><type>system</type><listen>{address}</listen><auth>EXTERNAL</auth><policy context=\"default\">\
             <allow own=\"*\"/><allow user=\"*\"/><allow send_destination=\"*\"/><allow receive_sender=\"*\"/>\
             </policy></busconfig>"
        );
        fs::write(&config, text)?;
        // The kernel kills the bus when the benchmark ends, even after SIGKILL.
        let child = Command::new("setpriv")
            .args(["--pdeathsig", "KILL", "--", "dbus-daemon", "--nofork"])
            .arg(format!("--config-file={}", config.display()))
            .stdin(Stdio::null())
            .spawn()
            .context("setpriv (util-linux) dbus-daemon")?;
        Ok(Self {
            child,
            address,
            _scratch: scratch,
        })
    }

    /// Returns the environment variable that makes a server use this bus.
    pub(crate) fn variable(&self) -> (&'static str, String) {
        ("DBUS_SYSTEM_BUS_ADDRESS", self.address.clone())
    }

    /// Waits until the server has registered.
    #[expect(
        clippy::disallowed_methods,
        reason = "there is no notification while a process starts"
    )]
    pub(crate) fn wait_for_server(&self) -> Result<()> {
        for _ in 0..400 {
            let ping = ["org.freedesktop.DBus.Peer", "Ping"];
            if call(&self.address, ping).is_ok() {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        bail!("the server does not register on the bus")
    }

    /// Returns a function that lists all objects of the server.
    pub(crate) fn listing(&self) -> impl FnOnce() -> Result<ToolReply> + Send + use<> {
        let address = self.address.clone();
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

impl Drop for Bus {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
