#[cfg(feature = "dbus")]
use crate::dbus;
use crate::event_publisher::{self, EventPublisher, HubRequest};
use crate::handshakes::HandshakePool;
use crate::hub::Hub;
use crate::identity;
use crate::joins::Joins;
use crate::keys::{KeySource, Keys, Tls};
use crate::listener::{self, Listener};
use crate::main_loop::MainLoop;
use crate::state::{self, StateFile};
use libqdevice::base::{Handover, Level};
use libqdevice::server::{Server, ServerConfig};
use qdevice_pki::certs::{CertError, Side, moved_database, with_database};
use qdevice_pki::tls::{Follower, with_remedy};
use qdevice_system::clock::{self, Alarm};
use qdevice_system::daemon_options::qnetd::{self as cli, Cli, CliError, NAME};
use qdevice_system::detach::{Readiness, is_daemon, start_daemon};
use qdevice_system::ipc_server::{IpcOptions, IpcSocket};
use qdevice_system::lock_file::{LockFile, lock_directory};
use qdevice_system::log::{Log, Place, tell};
use qdevice_system::notify::Requests;
use qdevice_system::notify::hooks::{self, HookControl, HookOptions};
use qdevice_system::os_error::Numbered;
use qdevice_system::{options, show_help, show_version, systemd};
use rustix::fs::FlockOperation;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::ffi::OsString;
use std::fmt::Display;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

/// Runs the daemon. `args` starts with the name of the program.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut args: Vec<OsString> = args.into_iter().collect();
    if let Some(code) = hooks::run_as_child(&args) {
        return code;
    }
    if cli::has_lost_required_tls(&args) {
        print_error(
            &"/etc/sysconfig/corosync-qnetd overrides the options in /etc/default/corosync-qnetd, of which only -s req is kept. \
                Fix: move all options into one file",
        );
        args.insert(1, "-sreq".into());
    }
    let mut deprecated = Vec::new();
    let request = cli::read(args.clone(), &mut deprecated);
    if !is_daemon() {
        // In a daemon: the process that started it has already printed them.
        for name in &deprecated {
            print_error(name);
        }
        if let Ok(cli::Invocation::Serve(_)) = request {
            if let Some(text) = options::ignored(&cli::command(), &args) {
                print_error(&text);
            }
        }
    }
    match request {
        Ok(cli::Invocation::Serve(cli)) => match start(&cli) {
            Ok(()) => ExitCode::SUCCESS,
            Err(Failed) => ExitCode::FAILURE,
        },
        Ok(cli::Invocation::ShowHelp) => show_help(&cli::command()),
        Ok(cli::Invocation::ShowRelease) => show_version(&cli::command()),
        Ok(cli::Invocation::ShowUsage) => print_and_fail(&cli::usage()),
        Ok(cli::Invocation::ShowVersion) => print_and_fail(&cli::version()),
        Err(CliError::Option(error)) => {
            print_error(&error);
            print_and_fail(&cli::usage())
        }
        Err(CliError::Value(text)) => {
            print_error(&text);
            ExitCode::FAILURE
        }
    }
}

/// Error that has already been logged or printed.
struct Failed;

/// Error that ends the daemon, with its log level.
struct Fatal {
    level: Level,
    text: String,
}

/// Runs the daemon in this process, or starts it in the background.
fn start(cli: &Cli) -> Result<(), Failed> {
    let mut readiness = match cli.place {
        Place::Foreground => None,
        Place::Background => Readiness::of_daemon()
            .map_err(|error| print_failure(&format_args!("Can't become a daemon: {error}")))?,
    };
    if readiness.is_none() && cli.place == Place::Background {
        return start_daemon().map_err(|error| print_failure(&error));
    }
    let _log = Log::start(NAME, cli.place, cli.debug)
        .map_err(|error| print_failure(&format_args!("Can't initialize logging: {error}")))?;
    serve(cli, &mut readiness).map_err(|Fatal { level, text }| {
        tell(level, &text);
        if let Some(readiness) = readiness {
            readiness.failed(&text);
        }
        Failed
    })
}

/// Acquires all resources, then serves until a shutdown is requested.
///
/// The control socket is created after the network socket. So a daemon that cannot serve clients
/// does not replace the control socket of another one.
fn serve(cli: &Cli, readiness: &mut Option<Readiness>) -> Result<(), Fatal> {
    let settings = &cli.settings;
    check_not_moved(Path::new(&settings.nss_db_dir))?;
    let source = KeySource::of(cli);
    if let Some(source) = &source {
        check_directory(source)?;
    }
    let database = source.as_ref().map(|source| source.dir.clone());
    let state_file = StateFile::new(settings, cli.tls);
    let _lock = LockFile::acquire(Path::new(&settings.lock_file)).map_err(|error| Fatal {
        level: Level::Error,
        text: error.to_string(),
    })?;
    let parent = database.as_deref().and_then(Path::parent);
    let lock = |dir| lock_directory(dir, FlockOperation::NonBlockingLockShared);
    let _identity = parent.map(lock).transpose().map_err(|_| Fatal {
        level: Level::Error,
        text:
            "corosync-qnetd-certutil is moving or restoring this arbiter. Start the arbiter again when that has finished"
                .to_owned(),
    })?;
    let keys = source.map(load_keys).transpose()?;
    let identity = match &keys {
        Some((keys, _)) => keys.identity,
        None => identity::without_tls(Path::new(&settings.nss_db_dir)),
    };
    let listener =
        listener::bind_or_wait(&cli.listen, settings.listen_backlog).map_err(|error| {
            fatal(
                Level::Crit,
                &format_args!("Can't listen on {}", cli.address()),
                &error,
            )
        })?;
    let ipc = bind_ipc(cli)?;
    let descriptors = raise_descriptor_limit();
    let crit = |what: &'static str| move |error| fatal(Level::Crit, &what, &error);
    // One thread runs the hub and all connections. Passing messages between threads would cost more
    // than handling them.
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(crit("Can't start threads"))?;
    let pool = keys.as_ref().map(|_| HandshakePool::start()).transpose();
    let (handshake_threads, handshakes) = pool.map_err(crit("Can't start threads"))?.unzip();
    let result = runtime.block_on(async {
        let stop = StopSignals::new().map_err(crit("Can't handle signals"))?;
        let ipc = ipc.serve().map_err(crit("Can't serve local socket"))?;
        let load = handshakes
            .as_ref()
            .map(HandshakePool::load)
            .unwrap_or_default();
        let listener = Listener::serve(listener, load).map_err(crit("Can't serve clients"))?;
        let event_publisher = event_publisher::start(settings);
        let (requests, hub_requests, certificate_events) = Requests::new();
        let hooks = publish_events(cli, &event_publisher, hub_requests);
        let (join_results, join_notices) = mpsc::channel(JOIN_NOTICES);
        let mut tls = None;
        let mut joins = None;
        let mut renewed_keys = None;
        if let (Some((keys, follower)), Some(handshakes), Some(dir)) = (keys, handshakes, database)
        {
            let follower = follower.follow(certificate_events);
            renewed_keys = Some(follower.map_err(crit("Can't handle signals"))?);
            let nicknames = settings.cert_nickname.all().to_vec();
            joins = Some(Joins::new(dir, nicknames, handshakes.clone(), join_results));
            tls = Some(Tls { keys, handshakes });
        }
        let (id, memory) = state::load(settings, identity, state_file.clone());
        let mut server = Server::new(server_config(cli, id, identity));
        server.restore(clock::now(), memory);
        let hub = Hub::new(server, settings, tls, joins, event_publisher, descriptors);
        let main_loop = MainLoop {
            hub: hub
                .with_health_file(settings)
                .with_registry_file(settings)
                .shared(),
            state_file: match settings.vote_handover {
                Handover::Safe => state_file,
                // The server never waits for a vote to expire, so it need not remember any.
                Handover::AtOnce => None,
            },
            // Opened now, because clients may use up the file descriptors later.
            alarm: Alarm::new().map_err(crit("Can't create timer"))?,
            renewed_keys,
            join_notices,
            requests,
            hooks,
        };
        if let Some(readiness) = readiness.take() {
            readiness
                .ready()
                .map_err(crit("Can't detach from the terminal"))?;
        }
        tracing::debug!("QNetd ready to provide service");
        systemd::ready();
        let result = main_loop.run(listener, ipc, stop.received()).await;
        systemd::stopping();
        result.map_err(crit("Can't wait for timers"))
    });
    if let Some(threads) = handshake_threads {
        // Do not wait for running handshakes.
        threads.shutdown_background();
    }
    result
}

/// Creates the socket for the tools.
fn bind_ipc(cli: &Cli) -> Result<IpcSocket, Fatal> {
    IpcSocket::bind(&ipc_options(cli)).map_err(|error| {
        let Fatal { level, text } = fatal(Level::Error, &"Can't create unix socket", &error);
        let fix = match (cli.group, error.raw_os_error()) {
            (Some(group), Some(NOT_PERMITTED)) => format!(
                ". The daemon's user is not a member of the socket's group. Fix: usermod -a -G {group} coroqnetd"
            ),
            _ => String::new(),
        };
        let text = format!("{text}: {}{fix}", cli.settings.local_socket_file);
        Fatal { level, text }
    })
}

/// Starts the event hooks and the D-Bus service. Their errors never affect votes.
fn publish_events(
    cli: &Cli,
    event_publisher: &EventPublisher,
    requests: mpsc::Sender<HubRequest>,
) -> HookControl {
    let settings = &cli.settings;
    let hooks = HookOptions {
        path: settings.event_hook.clone().into(),
        user: settings.event_hook_user.clone(),
        patience: Duration::from_millis(settings.event_hook_timeout.0.into()),
    };
    show_on_bus(cli, event_publisher, requests);
    hooks::start(hooks, event_publisher.feed().subscribe_hooks())
}

#[cfg(feature = "dbus")]
fn show_on_bus(cli: &Cli, event_publisher: &EventPublisher, requests: mpsc::Sender<HubRequest>) {
    if cli.settings.dbus {
        dbus::start(cli.clone(), requests, event_publisher.feed().subscriber());
    }
}

#[cfg(not(feature = "dbus"))]
fn show_on_bus(_: &Cli, _: &EventPublisher, _: mpsc::Sender<HubRequest>) {}

/// Fails after `backup --move`. Without TLS, this server could otherwise give votes beside the new
/// one.
fn check_not_moved(database: &Path) -> Result<(), Fatal> {
    let Some(moved) = moved_database(database) else {
        return Ok(());
    };
    Err(Fatal {
        level: Level::Error,
        text: format!(
            "This arbiter has moved to another machine (see {}). Running both copies could give the vote to both halves of a \
             cluster. Fix: systemctl disable corosync-qnetd. To move the arbiter back, stop the other copy permanently and \
             restore its backup here",
            moved.display()
        ),
    })
}

/// Checks that the database directory can be opened. Like in the C program, this comes before the
/// lock and the sockets.
fn check_directory(source: &KeySource) -> Result<(), Fatal> {
    std::fs::read_dir(&source.dir).map(drop).map_err(|error| {
        let what = format!("Can't open NSS DB directory {}", source.dir.display());
        let Fatal { level, text } = fatal(Level::Error, &what, &error);
        let fix = if error.kind() == io::ErrorKind::PermissionDenied {
            owner_fix(&source.dir)
        } else {
            with_database(NO_DATABASE_FIX, Side::Server, &source.dir)
        };
        let text = format!("{text}. {fix}");
        Fatal { level, text }
    })
}

/// Loads the keys and certificates.
fn load_keys(source: KeySource) -> Result<(Keys, Follower<Keys>), Fatal> {
    let dir = source.dir.clone();
    let keys_dir = dir.clone();
    let load = Arc::new(move || source.load());
    Follower::begin(dir, Side::Server, load).map_err(|error| Fatal {
        level: Level::Crit,
        // Not a reason to create a new database: every cluster would have to enrol again.
        text: if let CertError::Closed { path, reason } = &error {
            let path = path.display();
            let fix = owner_fix(&keys_dir);
            format!("NSS error: {path}: {reason}. {fix}")
        } else {
            format!(
                "NSS error: {}",
                with_remedy(&error, Side::Server, &keys_dir)
            )
        },
    })
}

/// Returns the command that makes the user of this process the owner of the database.
fn owner_fix(dir: &Path) -> String {
    let user = rustix::process::geteuid().as_raw();
    format!(
        "Fix: run chown -R {user} {}, because corosync-qnetd runs as this user",
        dir.display()
    )
}

fn server_config(cli: &Cli, id: Option<u64>, identity: Option<u64>) -> ServerConfig {
    ServerConfig {
        id,
        identity,
        run: Some(RandomState::new().build_hasher().finish()),
        address: cli.address(),
        tls: cli.tls,
        client_cert_required: cli.client_cert_required,
        max_clients: cli.max_clients,
        history: HISTORY,
        settings: cli.settings.clone(),
    }
}

/// `EPERM`: only a member of a group can give it a file.
const NOT_PERMITTED: i32 = 1;

fn ipc_options(cli: &Cli) -> IpcOptions {
    let settings = &cli.settings;
    IpcOptions {
        path: settings.local_socket_file.clone().into(),
        umask: settings.local_socket_umask,
        group: cli.group,
        backlog: settings.local_socket_backlog,
        max_clients: settings.ipc_max_clients,
        max_receive: settings.ipc_max_receive_size,
        max_send: settings.ipc_max_send_size,
    }
}

/// SIGINT and SIGTERM.
struct StopSignals {
    int: Signal,
    term: Signal,
}

impl StopSignals {
    /// Installs the signal handlers.
    fn new() -> io::Result<Self> {
        // SIGHUP reloads certificates. Without TLS it is ignored.
        let _ignored = signal(SignalKind::hangup())?;
        Ok(Self {
            int: signal(SignalKind::interrupt())?,
            term: signal(SignalKind::terminate())?,
        })
    }

    async fn received(mut self) {
        let name = tokio::select! {
            _ = self.int.recv() => "SIGINT",
            _ = self.term.recv() => "SIGTERM",
        };
        tracing::debug!("{name} received - closing server IPC socket");
    }
}

/// Raises the soft limit of open files, because every client uses a descriptor. Returns the new
/// limit.
fn raise_descriptor_limit() -> usize {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::debug!("Can't raise the open file limit: {error}");
    }
    let current = getrlimit(Resource::Nofile).current;
    current.map_or(usize::MAX, |limit| {
        usize::try_from(limit).unwrap_or(usize::MAX)
    })
}

fn fatal(level: Level, what: &dyn Display, error: &io::Error) -> Fatal {
    Fatal {
        level,
        text: format!("{what} {}", Numbered(error)),
    }
}

fn print_failure(what: &dyn Display) -> Failed {
    print_error(what);
    Failed
}

fn print_error(what: &dyn Display) {
    let _ = writeln!(io::stderr(), "{NAME}: {what}");
}

/// Prints to stdout and returns the exit code for a failure. The C program does the same for `-h`
/// and `-v`.
fn print_and_fail(text: &str) -> ExitCode {
    let _ = io::stdout().write_all(text.as_bytes());
    ExitCode::FAILURE
}

const NO_DATABASE_FIX: &str = "Fix: corosync-qnetd-certutil -i";

/// Maximum number of queued results of joining nodes.
const JOIN_NOTICES: usize = 16;

/// Number of decisions kept per cluster.
const HISTORY: usize = 32;
