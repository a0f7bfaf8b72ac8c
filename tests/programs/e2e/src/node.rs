//! Runs corosync-qdevice with a simulated corosync.

use crate::fake::{ClusterEvent, FakeCorosync};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use corosync_qdevice::run::daemon;
use libqdevice::client::{CmapValue, QdeviceSettings};
use qdevice_system::daemon_options::qdevice::Options;
use qdevice_system::log::{Debug, Place};
use qdevice_system::notify::hooks::run_as_child;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::BufRead;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

/// Runs a node until its daemon exits. `args` starts with the program name.
///
/// Reads cluster events from stdin, writes reports to stdout and the daemon's log to stderr.
#[expect(
    clippy::missing_panics_doc,
    reason = "clap checks the required options"
)]
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.into_iter().collect();
    if let Some(code) = run_as_child(&args) {
        return code;
    }
    let matches = match command().try_get_matches_from(args) {
        Ok(matches) => matches,
        Err(error) => error.exit(),
    };
    let built = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = match built {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("fake-node: {error}");
            return ExitCode::FAILURE;
        }
    };
    let nodes: Vec<u32> = matches
        .get_many("nodes")
        .unwrap_or_default()
        .copied()
        .collect();
    let id = *matches.get_one("node").expect("the option is required");
    let corosync = FakeCorosync::new(keys(&matches), id, &nodes, read_cluster_events());
    let code = runtime.block_on(daemon(corosync, &options(&matches), None));
    runtime.shutdown_background();
    code
}

fn command() -> Command {
    Command::new("fake-node")
        .about("Runs corosync-qdevice with a simulated corosync that reads cluster events from stdin")
        .after_help("Events: ring 1/8 sees 1 2 | nodes 1 2 3 | set KEY VALUE |\n        lose token | lose votequorum | lose cmap | freeze")
        .arg(needed("node", "Id of this node").value_parser(value_parser!(u32)))
        .arg(
            needed("nodes", "Ids of all nodes, separated by commas")
                .value_delimiter(',')
                .value_parser(value_parser!(u32)),
        )
        .arg(needed("server", "Address and port of the arbiter").value_parser(value_parser!(SocketAddr)))
        .arg(needed("dir", "Directory for its lock file and its socket").value_parser(value_parser!(PathBuf)))
        .arg(
            Arg::new("server-file")
                .long("server-file")
                .help("File with the agreement, instead of one in the directory"),
        )
        .arg(
            Arg::new("timeout")
                .long("timeout")
                .help("quorum.device.timeout in milliseconds")
                .value_parser(value_parser!(u32)),
        )
        .arg(
            Arg::new("set")
                .long("set")
                .value_name("KEY=VALUE")
                .help("Sets a text key in cmap")
                .action(ArgAction::Append),
        )
}

fn needed(name: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).help(help).required(true)
}

/// Returns the cmap keys that corosync would read from corosync.conf.
fn keys(matches: &ArgMatches) -> BTreeMap<String, CmapValue> {
    let mut keys = BTreeMap::new();
    let mut set = |key: &str, value| keys.insert(key.to_owned(), value);
    set("totem.cluster_name", "loopback".into());
    set("quorum.device.model", "net".into());
    set("quorum.device.votes", CmapValue::U32(1));
    set("quorum.device.net.algorithm", "ffsplit".into());
    set("quorum.device.net.tls", "off".into());
    if let Some(server) = matches.get_one::<SocketAddr>("server") {
        set(
            "quorum.device.net.host",
            server.ip().to_string().as_str().into(),
        );
        set(
            "quorum.device.net.port",
            server.port().to_string().as_str().into(),
        );
    }
    if let Some(timeout) = matches.get_one("timeout") {
        set("quorum.device.timeout", CmapValue::U32(*timeout));
    }
    if let Some(node) = matches.get_one("node") {
        set("runtime.votequorum.this_node_id", CmapValue::U32(*node));
    }
    for pair in matches.get_many::<String>("set").unwrap_or_default() {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        set(key, value.into());
    }
    keys
}

fn options(matches: &ArgMatches) -> Options {
    let dir = matches
        .get_one::<PathBuf>("dir")
        .cloned()
        .unwrap_or_default();
    let path = |name: &str| dir.join(name).to_string_lossy().into_owned();
    Options {
        debug: Debug::Shown,
        place: Place::Foreground,
        group: None,
        settings: QdeviceSettings {
            lock_file: path(LOCK),
            server_file: (matches.get_one("server-file").cloned()).unwrap_or(path("servers.json")),
            local_socket_file: path(SOCKET),
            event_hook: path("hooks.d"),
            ..QdeviceSettings::default()
        },
    }
}

/// File name of the daemon's local socket in a node's directory.
pub const SOCKET: &str = "socket";
const LOCK: &str = "lock";

/// Reads stdin in a separate thread. The channel closes at the end of stdin.
fn read_cluster_events() -> UnboundedReceiver<ClusterEvent> {
    let (sender, cluster_events) = unbounded_channel();
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            if line.trim().is_empty() {
                continue;
            }
            match line.parse() {
                Ok(cluster_event) => {
                    if sender.send(cluster_event).is_err() {
                        return;
                    }
                }
                Err(reason) => eprintln!("fake-node: {reason}"),
            }
        }
    });
    cluster_events
}
