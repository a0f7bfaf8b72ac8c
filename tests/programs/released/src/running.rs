//! Names that only running daemons show: D-Bus members, hook variables, journal fields and the
//! start of `watch`.

use crate::Names;
use anyhow::{Context, Result, bail, ensure};
use bed::bus::Bus;
use bed::namespaces::{empty, isolate};
use bed::{script, skip};
use e2e::stage::{Programs, TOGETHER, Testbed};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

/// Kinds of names that need root, because the daemons run in their own namespaces.
pub(crate) const KINDS: [&str; 4] = ["dbus", "hook", "journal", "watch"];

/// Returns the names that [`print_names`] prints in its own namespaces. Returns none if it must
/// skip them.
pub(crate) fn names(program: &Path) -> Result<Names> {
    if skip::without_namespaces() || skip::without(&["dbus-daemon", "busctl", "ip"]) {
        return Ok(Names::new());
    }
    let output = isolate(&["--net"], program).arg("running").output()?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{error}");
    Ok(String::from_utf8(output.stdout)?
        .lines()
        .map(str::to_owned)
        .collect())
}

/// Runs daemons and prints the names that they show. Must run in its own namespaces.
///
/// # Errors
///
/// A daemon does not start or does not show what is expected.
pub fn print_names(program: &Path) -> Result<()> {
    ensure!(std::process::id() < 10, "this command is for the tests");
    empty(&["/run"]);
    succeed("ip", &["link", "set", "lo", "up"])?;
    fs::create_dir_all("/run/systemd/journal")?;
    let socket = UnixDatagram::bind("/run/systemd/journal/socket")?;
    let journal = thread::spawn(move || journal_fields(&socket));
    let _bus = Bus::system()?;
    install_hook()?;
    let mut testbed = start(program)?;
    let mut names = Names::new();
    for (name, objects) in OBJECTS {
        for object in objects {
            names.extend(members(&introspect(name, object)?));
        }
    }
    names.extend(hook_variables()?);
    names.insert(first_event(program, &testbed)?);
    provoke_repeated_line(&testbed)?;
    testbed.kill_arbiter()?;
    drop(testbed);
    UnixDatagram::unbound()?.send_to(END, "/run/systemd/journal/socket")?;
    names.extend(
        journal
            .join()
            .map_err(|_| anyhow::anyhow!("cannot read the journal"))??,
    );
    for name in names {
        println!("{name}");
    }
    Ok(())
}

/// Objects of the daemons on the bus. Their paths are public, too.
const OBJECTS: [(&str, &[&str]); 2] = [
    (
        "org.corosync.Qnetd1",
        &[
            "/org/corosync/Qnetd1",
            "/org/corosync/Qnetd1/cluster/loopback",
            "/org/corosync/Qnetd1/cluster/loopback/node/1",
        ],
    ),
    ("org.corosync.Qdevice1", &["/org/corosync/Qdevice1"]),
];

/// Starts an arbiter and two nodes that have the vote. The heuristics of node 2 fail.
fn start(program: &Path) -> Result<Testbed> {
    let arbiter = ["qnetd", "-S", "event_hook=/run/hook"];
    let words = |words: &[&str]| {
        let words = words.iter().map(PathBuf::from);
        [program.to_owned()].into_iter().chain(words).collect()
    };
    let mut testbed = Testbed::new(Programs {
        arbiter: words(&arbiter),
        node: words(&["node"]),
        timeout: Some(4_000),
    })?;
    testbed.start_arbiter()?;
    let heuristics = [
        "--set",
        "quorum.device.heuristics.mode=on",
        "--set",
        "quorum.device.heuristics.exec_bad=/bin/false",
    ];
    for (node, extra) in [(1, &[][..]), (2, &heuristics)] {
        testbed.start_node(node, &[1, 2], extra)?;
        testbed.send_event(node, "ring 1/4 sees 1 2")?;
    }
    testbed.until_cast(&[1, 2], TOGETHER, true)?;
    Ok(testbed)
}

/// Returns the description of an object, once the daemon is on the bus.
fn introspect(name: &str, object: &str) -> Result<String> {
    let method = ["org.freedesktop.DBus.Introspectable", "Introspect"];
    wait(object, || {
        let mut command = Command::new("busctl");
        command.args(["--system", "--json=short", "call", name, object]);
        let output = command.args(method).output()?;
        let answer: Option<Value> = serde_json::from_slice(&output.stdout).ok();
        let text = answer.and_then(|answer| Some(answer["data"][0].as_str()?.to_owned()));
        Ok(text.filter(|text| text.contains(name)))
    })
}

/// Returns the members in a description of an object, with their types.
fn members(xml: &str) -> Names {
    let mut names = Names::new();
    let (mut interface, mut member, mut types) =
        (String::new(), String::new(), [String::new(), String::new()]);
    for line in xml.lines().map(str::trim) {
        let words: Vec<&str> = line.split('"').collect();
        let element = line.split([' ', '>']).next().unwrap_or_default();
        let attributes: BTreeMap<&str, &str> = words
            .chunks_exact(2)
            .map(|pair| (pair[0].rsplit(' ').next().unwrap_or_default(), pair[1]))
            .collect();
        let attribute = |name| attributes.get(name).copied().unwrap_or_default();
        match element {
            "<interface" => attribute("name=").clone_into(&mut interface),
            "<property" => {
                let name = format!(
                    "dbus {interface} property {} {}",
                    attribute("name="),
                    attribute("type=")
                );
                if attribute("access=") == "readwrite" {
                    names.insert(format!("{name} writable"));
                }
                names.insert(name);
            }
            "<method" | "<signal" => {
                member = format!("dbus {interface} {} {}", &element[1..], attribute("name="));
                types = [String::new(), String::new()];
            }
            "<arg" => types[usize::from(attribute("direction=") == "out")] += attribute("type="),
            "</method" | "</signal" => {
                let [arguments, results] = &types;
                names.insert(
                    format!("{member}({arguments}) {results}")
                        .trim_end()
                        .to_owned(),
                );
            }
            _ => {}
        }
    }
    // The other standard interfaces are the same for all programs.
    let is_ours = |name: &str| name.contains(" org.corosync.") || name.contains("ObjectManager");
    names.retain(|name| is_ours(name));
    names
}

fn succeed(program: &str, words: &[&str]) -> Result<()> {
    let status = Command::new(program)
        .args(words)
        .status()
        .with_context(|| format!("cannot start {program}"))?;
    ensure!(status.success(), "{program} {words:?}: {status}");
    Ok(())
}

fn install_hook() -> Result<()> {
    // Hooks run as another user.
    succeed("install", &["-d", "-m", "777", "/run/events"])?;
    let text =
        "#!/bin/sh\nenv > \"/run/events/.$1\" && mv \"/run/events/.$1\" \"/run/events/$1\"\n";
    script::install(Path::new("/run/hook"), 0o755, text);
    Ok(())
}

/// Returns the variables of the event that has all of them.
fn hook_variables() -> Result<Names> {
    let text = wait("the hook", || {
        Ok(fs::read_to_string("/run/events/vote-changed").ok())
    })?;
    let variables = text
        .lines()
        .filter_map(|line| Some(line.split_once('=')?.0));
    let ours = variables.filter(|name| name.starts_with("COROSYNC_"));
    Ok(ours.map(|name| format!("hook {name}")).collect())
}

/// Returns the first event of `watch --json`, which programs wait for.
fn first_event(program: &Path, testbed: &Testbed) -> Result<String> {
    let mut command = Command::new(program);
    command.args(["qnetd-tool", "watch", "--json", "-p"]);
    command.arg(testbed.arbiter_socket()).stdout(Stdio::piped());
    let mut watch = command.spawn()?;
    let mut line = String::new();
    let output = watch.stdout.take().context("no output")?;
    BufReader::new(output).read_line(&mut line)?;
    watch.kill()?;
    watch.wait()?;
    let event: Value = serde_json::from_str(&line)?;
    Ok(format!("watch starts with {}", event["event"]))
}

/// Lets clients fail in the same way, and stops the arbiter, which then logs how often.
fn provoke_repeated_line(testbed: &Testbed) -> Result<()> {
    for _ in 0..3 {
        let mut client = TcpStream::connect(testbed.address())?;
        client.write_all(b"GET / HTTP/1.1\r\n\r\n")?;
        // Ends when the arbiter has rejected the client.
        let _ = std::io::copy(&mut client, &mut std::io::sink());
    }
    let arbiter = testbed
        .arbiter_id()
        .and_then(|id| Pid::from_raw(i32::try_from(id).ok()?))
        .context("the arbiter does not run")?;
    kill_process(arbiter, Signal::TERM)?;
    waitid(
        WaitId::Pid(arbiter),
        WaitIdOptions::EXITED | WaitIdOptions::NOWAIT,
    )?;
    Ok(())
}

/// Reads entries until a datagram is [`END`]. Returns the names of their fields.
fn journal_fields(journal: &UnixDatagram) -> Result<Names> {
    let mut names = Names::new();
    let mut datagram = vec![0; 1 << 16];
    loop {
        let length = journal.recv(&mut datagram)?;
        if &datagram[..length] == END {
            return Ok(names);
        }
        // A field is NAME=VALUE, or NAME and its value on the next line.
        for line in datagram[..length].split(|byte| *byte == b'\n') {
            let name = line.split(|byte| *byte == b'=').next().unwrap_or_default();
            if name.starts_with(b"COROSYNC_") {
                names.insert(format!("journal {}", String::from_utf8_lossy(name)));
            }
        }
    }
}

const END: &[u8] = b"end of the test";

/// Repeats `attempt` until it returns a value.
#[expect(
    clippy::disallowed_methods,
    reason = "there is no notification while a process starts"
)]
fn wait<T>(what: &str, attempt: impl Fn() -> Result<Option<T>>) -> Result<T> {
    for _ in 0..600 {
        if let Some(value) = attempt()? {
            return Ok(value);
        }
        thread::sleep(Duration::from_millis(50));
    }
    bail!("timed out waiting for {what}")
}
