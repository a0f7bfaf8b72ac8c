//! Compares how qdevice and Debian's C program handle every cmap key, with a real corosync.
//!
//! The values are in `qdevice/tests/cmap/keys.txt`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(
    clippy::disallowed_methods,
    reason = "a started program does not report when its socket exists"
)]

mod namespaces;
mod rows;

use bed::corosync::ENCRYPTION;
use namespaces::{hide_system_directories, is_inside, run, start_corosync};
use rows::{Block, Ends, Place, Programs, Row, Value};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

#[test]
fn cmap_keys_match_c_program() {
    if !is_inside("cmap_keys_match_c_program") {
        return;
    }
    hide_system_directories();
    let with_c = !bed::skip::without(&[C_PROGRAM]);
    let blocks = rows::read(include_str!("cmap/keys.txt"));
    let mut differences = Vec::new();
    let usual = configuration(None);
    let mut corosync = Corosync::start(&usual);
    for block in &blocks {
        for row in &block.rows {
            match block.place {
                Place::Cmap => {
                    // corosync crashes on some changes of its logging settings, also when they are
                    // reset.
                    let is_logging = block.key.starts_with("logging.");
                    if is_logging || corosync.configuration != usual {
                        corosync = corosync.restart(&usual);
                    }
                    set_row(block, row);
                    differences.extend(compare_row(block, row, with_c));
                    if is_logging {
                        corosync.configuration.clear();
                    } else {
                        reset(block);
                    }
                }
                Place::File => {
                    let other = configuration(Some((&block.key, &row.value)));
                    if !is_supported(&other) {
                        bed::skip::because(format!(
                            "this corosync does not support {} {:?}",
                            block.key, row.value
                        ));
                        continue;
                    }
                    corosync = corosync.restart(&other);
                    differences.extend(compare_row(block, row, with_c));
                }
            }
        }
    }
    corosync.stop();
    let count: usize = blocks.iter().map(|block| block.rows.len()).sum();
    println!("{count} values");
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Sets the cmap keys for a row of `qdevice/tests/cmap/keys.txt`.
fn set_row(block: &Block, row: &Row) {
    for (key, value) in &block.with {
        set(key, value);
    }
    set(&block.key, &row.value);
}

/// Resets the keys to their values in a working cluster.
fn reset(block: &Block) {
    let with = block.with.iter().map(|(key, _)| key);
    for key in with.chain([&block.key]) {
        set(key, &default_value(key));
    }
}

const OUR_PROGRAM: &str = env!("CARGO_BIN_EXE_corosync-qdevice");
const C_PROGRAM: &str = "/usr/sbin/corosync-qdevice";

/// Tests a row of `qdevice/tests/cmap/keys.txt` with both programs. Returns the differences from
/// the expected result.
fn compare_row(block: &Block, row: &Row, with_c: bool) -> Vec<String> {
    let mut differences = Vec::new();
    let mut texts = Vec::new();
    for program in [OUR_PROGRAM, C_PROGRAM] {
        if program == C_PROGRAM && (!with_c || block.programs == Programs::Ours) {
            continue;
        }
        let (ends, status) = match start(program, &block.settings) {
            Ok(started) => started,
            Err(signal) if program == C_PROGRAM => {
                println!(
                    "{program} died with {} {:?}: {signal}",
                    block.key, row.value
                );
                continue;
            }
            Err(signal) => {
                differences.push(format!("{} {row:?}: {program} {signal}", block.key));
                continue;
            }
        };
        let missing = row.shows.iter().find(|line| !status.contains(*line));
        if !row.ends.describes(&ends) || missing.is_some() {
            let key = &block.key;
            let difference = format!("{key} {row:?}: {program} {ends:?}, missing {missing:?} in");
            differences.push(format!("{difference} {status:#?}"));
        }
        texts.push(status);
    }
    if let [our_text, c_text] = &texts[..] {
        let differing = our_text
            .iter()
            .zip(c_text)
            .find(|(one, other)| one != other);
        if differences.is_empty() && (our_text.len() != c_text.len() || differing.is_some()) {
            differences.push(format!("{} {row:?}: {differing:?}", block.key));
        }
    }
    differences
}

/// Starts a program, reads its status and stops it. Returns the result of the start, and the
/// status.
///
/// Fails if a signal such as SIGSEGV has killed the program.
fn start(program: &str, settings: &str) -> Result<(Ends, Vec<String>), ExitStatus> {
    let _ = fs::remove_file(SOCKET);
    let mut settings = settings.to_owned();
    settings += ",lock_file=/run/lock,local_socket_file=";
    settings += SOCKET;
    let output = File::create(OUTPUT).unwrap();
    let mut child = Command::new(program)
        .args(["-f", "-S", settings.trim_start_matches(',')])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(output)
        .spawn()
        .unwrap();
    let began = Instant::now();
    let mut status = None;
    let ended: Option<ExitStatus> = loop {
        if let Some(ended) = child.try_wait().unwrap() {
            break Some(ended);
        }
        status = stable_status();
        if status.is_some() {
            break None;
        }
        assert!(began.elapsed() < Duration::from_secs(30), "{program} hangs");
        std::thread::sleep(Duration::from_millis(5));
    };
    if let Some(killed) = ended.filter(|ended| ended.code().is_none()) {
        return Err(killed);
    }
    if ended.is_none() {
        let pid = rustix::process::Pid::from_child(&child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        wait_or_kill(&mut child);
    }
    let text = fs::read_to_string(OUTPUT).unwrap();
    let ends = rows::parse_output(&text, ended);
    Ok((ends, status.unwrap_or_default()))
}

/// Waits for the process. Kills it after 5 s, because the C program can deadlock during a shutdown.
fn wait_or_kill(child: &mut Child) {
    let asked = Instant::now();
    while child.try_wait().unwrap().is_none() {
        if asked.elapsed() > Duration::from_secs(5) {
            child.kill().unwrap();
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

const SOCKET: &str = "/run/socket";
const OUTPUT: &str = "/run/output";

/// Returns the status lines that depend only on the configuration. `None` while the program does
/// not answer.
fn stable_status() -> Option<Vec<String>> {
    let mut socket = UnixStream::connect(SOCKET).ok()?;
    socket.write_all(b"status verbose\n").ok()?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer).ok()?;
    // Under load the C program closes the connection before it has sent everything.
    let status = answer
        .strip_prefix("OK\n")
        .filter(|status| status.contains("\nState:"))?;
    let lines = status.lines().map(|line| {
        let words: Vec<&str> = line.split('\t').filter(|word| !word.is_empty()).collect();
        words.join(" ").trim().to_owned()
    });
    Some(
        lines
            .filter(|line| !rows::changes_by_itself(line))
            .collect(),
    )
}

fn set(key: &str, value: &Value) {
    let done = match value {
        Value::Absent => {
            delete(key);
            true
        }
        Value::Text(text) => run("corosync-cmapctl", &["-s", "--", key, "str", text]),
        Value::Number(kind, number) => {
            // A key keeps its type until it is deleted.
            delete(key);
            run("corosync-cmapctl", &["-s", "--", key, kind, number])
        }
    };
    assert!(done, "{key}");
}

/// Deletes a key. Ignores the error if it does not exist.
fn delete(key: &str) {
    let mut command = Command::new("corosync-cmapctl");
    let _ = command
        .args(["-d", "--", key])
        .stderr(Stdio::null())
        .status()
        .unwrap();
}

/// Returns the value of a key in a working cluster.
fn default_value(key: &str) -> Value {
    match key {
        "quorum.device.model" => Value::Text("net".into()),
        "quorum.device.net.host" => Value::Text("127.0.0.1".into()),
        "quorum.device.net.algorithm" => Value::Text("ffsplit".into()),
        "quorum.device.net.tls" => Value::Text("off".into()),
        "quorum.device.votes" | "runtime.votequorum.this_node_id" => {
            Value::Number("u32".into(), "1".into())
        }
        _ => Value::Absent,
    }
}

/// Returns corosync.conf of a working cluster with one key replaced.
fn configuration(other: Option<(&str, &Value)>) -> String {
    let text = |key: &str, default_value: &str| match other {
        Some((other, value)) if other == key => match value {
            Value::Text(text) => text.clone(),
            Value::Absent | Value::Number(..) => String::new(),
        },
        _ => default_value.to_owned(),
    };
    let line = |section: &str, key: &str, default_value: &str| {
        let text = text(&format!("{section}.{key}"), default_value);
        if text.is_empty() {
            text
        } else {
            format!(" {key}: {text}\n")
        }
    };
    let mut nodes = String::new();
    let default_value = "ring0_addr=127.0.0.1 nodeid=1; ring0_addr=127.0.0.2 nodeid=2";
    for node in text("nodelist", default_value).split(';') {
        let keys: Vec<String> = node
            .split_whitespace()
            .filter_map(|key| key.split_once('='))
            .map(|(key, value)| format!("{key}: {value}"))
            .collect();
        if !keys.is_empty() {
            nodes = format!("{nodes} node {{\n  {}\n }}\n", keys.join("\n  "));
        }
    }
    let ids = nodes.lines().filter_map(|line| line.split_once("nodeid: "));
    // knet needs an id of 16 bits for each node.
    let short_ids = ids.filter(|(_, id)| id.trim().parse::<u16>().is_ok());
    let transport = if short_ids.count() == nodes.matches("node {").count() {
        ENCRYPTION
    } else {
        UDPU
    };
    format!(
        "totem {{\n version: 2\n{}{}{transport}}}\n\
         logging {{\n to_stderr: yes\n to_syslog: no\n}}\n\
         quorum {{\n provider: corosync_votequorum\n{} device {{\n{}  votes: 1\n\
         \x20 net {{\n   host: 127.0.0.1\n   algorithm: ffsplit\n   tls: off\n  }}\n }}\n}}\nnodelist {{\n{nodes}}}\n",
        line("totem", "cluster_name", "demo"),
        line("totem", "clear_node_high_bit", ""),
        line("quorum", "wait_for_all", ""),
        line("quorum.device", "model", "net"),
    )
}

/// Lines of section `totem` for nodes that knet does not support. Not every build of corosync
/// supports them.
const UDPU: &str = " transport: udpu\n crypto_cipher: none\n crypto_hash: none\n";

/// Whether this corosync can use a configuration.
fn is_supported(configuration: &str) -> bool {
    let version = Command::new("corosync").arg("-v").output().unwrap();
    let features = String::from_utf8_lossy(&version.stdout).into_owned();
    !(configuration.contains(UDPU) && features.contains("without_udpu"))
}

/// A running corosync.
struct Corosync {
    process: Child,
    /// Its corosync.conf. Empty if the test has changed cmap keys that cannot be reset.
    configuration: String,
}

impl Corosync {
    fn start(configuration: &str) -> Self {
        Self {
            process: start_corosync(configuration),
            configuration: configuration.to_owned(),
        }
    }

    fn restart(self, configuration: &str) -> Self {
        self.stop();
        Self::start(configuration)
    }

    fn stop(mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}
