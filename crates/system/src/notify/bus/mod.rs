//! D-Bus service: a thread that owns a well-known name, exports objects and emits signals.
//!
//! Each daemon implements [`BusService`] with its own objects and signals. If the bus is missing,
//! slow or restarted, signals are lost and a line is logged. Votes are never affected.

mod access;
mod calls;
mod introspection;
mod listeners;
mod objects;
pub mod path;
mod signals;

pub use access::{ask, authorize, reload_certificates};
pub use calls::Call;
pub use listeners::Listeners;
pub use objects::{Interface, Object, Objects, Properties};
pub use signals::signal;

use super::Subscriber;
use crate::log::tell;
use crate::os_error::Numbered;
use crate::{clock, lower_priority};
use libqdevice::base::{Level, NodeId};
use qdevice_health::events::Record;
use serde::Serialize;
use std::collections::BTreeMap;
use std::future::{Future, poll_fn};
use std::mem::{discriminant, take};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use zbus::export::futures_core::Stream as _;
use zbus::fdo::{self, RequestNameFlags, RequestNameReply};
use zbus::message::Type;
use zbus::zvariant::DynamicType;
use zbus::{Connection, MessageStream, connection};

/// Objects and methods of a daemon.
///
/// The objects are not stored anywhere: every answer shows the state of the daemon at that time.
/// Signals tell listeners what has changed since the last answer or signal.
pub trait BusService: Send + Sync + 'static {
    /// Well-known bus name. The names of all interfaces start with it.
    const NAME: &'static str;
    /// Path of the main object, which emits all signals. The paths of the other objects start with
    /// it.
    const ROOT: &'static str;
    /// Interfaces in XML: the file in `dist/dbus/`.
    const DESCRIPTION: &'static str;

    /// State of all objects below the main one.
    type Reports: Send + Sync;

    /// Reads what `events` have changed, and announces it. Without events, reads everything.
    fn update(
        &self,
        listeners: &Mutex<Listeners>,
        events: Option<&[Arc<Record>]>,
    ) -> impl Future<Output = fdo::Result<()>> + Send;

    /// Reads and announces the main object, or one below it.
    fn object(
        &self,
        listeners: &mut Listeners,
        path: &str,
    ) -> impl Future<Output = fdo::Result<Option<Object>>> + Send;

    /// Reads and announces all objects below the main one.
    fn reports(
        &self,
        listeners: &mut Listeners,
    ) -> impl Future<Output = fdo::Result<Self::Reports>> + Send;

    /// Passes on the objects of these reports, some at a time.
    fn each_part(reports: &Self::Reports, pass: &mut dyn FnMut(Objects));

    /// Performs and answers a call of one of the daemon's own methods.
    fn call(
        &self,
        call: &Call,
        interface: &str,
        member: &str,
    ) -> impl Future<Output = fdo::Result<()>> + Send;
}

/// Starts the D-Bus service. Logs an error if the service cannot be started.
pub fn start<S: BusService>(service: S, events: Subscriber) {
    if let Err(error) = start_thread(service, events) {
        let error = Numbered(&error);
        tell!(Warning, "Can't start D-Bus {error}");
    }
}

/// Starts a thread that serves D-Bus until the event feed is closed.
fn start_thread<S: BusService>(service: S, events: Subscriber) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    thread::Builder::new()
        .name("dbus".to_owned())
        .spawn(move || {
            lower_priority();
            runtime.block_on(run(service, events));
        })?;
    Ok(())
}

/// Reason why a connection ended.
#[derive(Debug, thiserror::Error)]
enum Fault {
    #[error(transparent)]
    Bus(#[from] zbus::Error),
    #[error("another process owns the name")]
    NameTaken,
}

async fn run<S: BusService>(service: S, events: Subscriber) {
    let service = Arc::new(service);
    let mut pause = MIN_RETRY_DELAY;
    // Each kind of failure is logged once, because a bus that shuts down returns a different text
    // each time.
    let mut logged = None;
    loop {
        let mut was_up = false;
        let Err(fault) = serve(&service, &events, &mut was_up).await else {
            return;
        };
        if was_up {
            pause = MIN_RETRY_DELAY;
            logged = None;
        }
        let kind = discriminant(&fault);
        if logged != Some(kind) {
            let level = if was_up {
                // When the machine shuts down, the bus may stop before this daemon.
                Level::Info
            } else if is_bus_absent() {
                // Containers and small machines may never have a system bus.
                Level::Debug
            } else {
                Level::Warning
            };
            log_fault(level, S::NAME, &fault);
            logged = Some(kind);
        }
        sleep(pause).await;
        pause = (pause * 2).min(MAX_RETRY_DELAY);
    }
}

fn is_bus_absent() -> bool {
    std::env::var_os("DBUS_SYSTEM_BUS_ADDRESS").is_none() && !Path::new(SOCKET).exists()
}

fn log_fault(level: Level, name: &str, fault: &Fault) {
    tell(
        level,
        &format_args!(
            "D-Bus: cannot register {name}: {fault}. Retrying. Votes are not affected. To disable \
             D-Bus: -S dbus=off"
        ),
    );
}

/// Answers calls and emits signals for events until the connection fails.
///
/// Returns `Ok` if the event feed is closed first.
async fn serve<S: BusService>(
    service: &Arc<S>,
    events: &Subscriber,
    was_up: &mut bool,
) -> Result<(), Fault> {
    let builder = connection::Builder::system()?.method_timeout(METHOD_TIMEOUT);
    let connection = builder.build().await?;
    let listeners = Arc::new(Mutex::new(Listeners::new(connection.clone(), S::ROOT)));
    let mut answering = JoinSet::new();
    answering.spawn(answer_calls(
        Arc::clone(service),
        connection.clone(),
        Arc::clone(&listeners),
    ));
    // Without a bus nobody reads the events, so they cost nothing.
    let Some(mut records) = events.subscribe() else {
        return Ok(());
    };
    connection_error(service.update(&listeners, None).await)?;
    request_name(&connection, S::NAME).await?;
    *was_up = true;
    tell!(Info, "D-Bus: registered {} on the system bus", S::NAME);
    let emit = Emitter {
        connection: &connection,
        root: S::ROOT,
        interfaces: introspection::signals(S::DESCRIPTION),
    };
    let mut waiting = Vec::new();
    let mut missed = 0;
    let mut next_update = Instant::now();
    let mut next_complete = Instant::now();
    loop {
        tokio::select! {
            batch = records.batch() => match batch {
                Some((arrived, lost)) => {
                    waiting.extend(arrived);
                    missed += lost;
                    continue;
                }
                None if waiting.is_empty() => return Ok(()),
                // The feed is closed, but the signals of its last events are still due.
                None => {}
            },
            () = sleep_until(next_update), if missed > 0 || !waiting.is_empty() => {}
            error = answering.join_next() => {
                return Err(error.and_then(Result::ok).unwrap_or_else(closed).into());
            }
        }
        next_update = Instant::now() + UPDATE_INTERVAL;
        let events = take(&mut waiting);
        // After missed events it is unknown what has changed, so everything is read.
        let is_complete = missed > 0 && next_complete <= Instant::now();
        let known = if is_complete {
            None
        } else {
            Some(events.as_slice())
        };
        // Properties change before the signal of the event.
        connection_error(service.update(&listeners, known).await)?;
        for event in &events {
            if let Some((member, arguments)) = signal(event) {
                emit.signal(member, &arguments).await?;
            }
        }
        if is_complete {
            next_complete = Instant::now() + COMPLETE_INTERVAL;
            emit.signal("EventsMissed", &take(&mut missed)).await?;
        }
    }
}

/// Emits signals of the main object.
struct Emitter<'a> {
    connection: &'a Connection,
    root: &'static str,
    /// Interface of each signal.
    interfaces: BTreeMap<&'static str, &'static str>,
}

impl Emitter<'_> {
    /// Emits a signal, unless this daemon does not have it.
    async fn signal<T: Serialize + DynamicType + Sync>(
        &self,
        member: &str,
        arguments: &T,
    ) -> zbus::Result<()> {
        let Some(interface) = self.interfaces.get(member) else {
            return Ok(());
        };
        let none = None::<&str>;
        self.connection
            .emit_signal(none, self.root, *interface, member, arguments)
            .await
    }
}

/// Requests a name without the help of `zbus`, which expects that its own objects are used.
async fn request_name(connection: &Connection, name: &str) -> Result<(), Fault> {
    let bus = "org.freedesktop.DBus";
    let flags: u32 = RequestNameFlags::DoNotQueue as u32;
    let reply = connection
        .call_method(
            Some(bus),
            "/org/freedesktop/DBus",
            Some(bus),
            "RequestName",
            &(name, flags),
        )
        .await?;
    match reply.body().deserialize()? {
        RequestNameReply::PrimaryOwner | RequestNameReply::AlreadyOwner => Ok(()),
        RequestNameReply::Exists | RequestNameReply::InQueue => Err(Fault::NameTaken),
    }
}

/// Answers calls until the connection fails, and returns the error.
async fn answer_calls<S: BusService>(
    service: Arc<S>,
    connection: Connection,
    listeners: Arc<Mutex<Listeners>>,
) -> zbus::Error {
    let mut incoming = MessageStream::from(&connection);
    loop {
        match poll_fn(|context| Pin::new(&mut incoming).poll_next(context)).await {
            Some(Ok(message)) if message.message_type() == Type::MethodCall => {
                calls::answer(&service, &connection, &listeners, message).await;
            }
            // Replies also arrive here. Unread, they would block those behind them.
            Some(Ok(_)) => {}
            Some(Err(error)) => return error,
            None => return closed(),
        }
    }
}

/// Passes on errors of the connection. Others mean that the daemon is shutting down.
fn connection_error(result: fdo::Result<()>) -> zbus::Result<()> {
    match result {
        Err(fdo::Error::ZBus(error)) => Err(error),
        _ => Ok(()),
    }
}

fn closed() -> zbus::Error {
    zbus::Error::InputOutput(io::Error::from(io::ErrorKind::ConnectionReset).into())
}

/// Returns an id of this run of the daemon, unique on this machine.
///
/// A new id tells listeners that the daemon has restarted and that sequence numbers start again
/// at 1.
pub fn instance_id() -> String {
    format!(
        "{:x}-{:x}",
        clock::wall_moment(clock::now()).0,
        std::process::id()
    )
}

/// Converts node ids to D-Bus integers.
pub fn numbers(nodes: &[NodeId]) -> Vec<u32> {
    nodes.iter().map(|node| node.0).collect()
}

/// Minimum time between two updates of the properties.
const UPDATE_INTERVAL: Duration = Duration::from_millis(100);

/// Minimum time between two updates of all properties after missed events.
const COMPLETE_INTERVAL: Duration = Duration::from_secs(1);

const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(60);

/// Timeout of a call on the bus. It includes the time to type a password for polkit.
const METHOD_TIMEOUT: Duration = Duration::from_secs(120);

/// Socket of the system bus, unless the environment names another.
const SOCKET: &str = "/run/dbus/system_bus_socket";
