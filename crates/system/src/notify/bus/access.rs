//! Authorization of D-Bus calls.

use super::Call;
use rustix::process::{Signal, geteuid, getpid, kill_process};
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use zbus::fdo::{self, DBusProxy};
use zbus::message::Flags;
use zbus::names::BusName;
use zbus::zvariant::Value;
use zbus::{Connection, fdo::Error};

/// Allows root, the daemon's own user, and callers that polkit authorizes for `action`.
///
/// # Errors
///
/// The caller is not authorized, or polkit cannot be asked.
pub async fn authorize(call: &Call, action: &str) -> fdo::Result<()> {
    let connection = &call.connection;
    let header = call.header();
    let denied = |why: &str| Error::AccessDenied(format!("{why} (action {action})"));
    let sender = header
        .sender()
        .ok_or_else(|| denied("the message has no sender"))?;
    let bus = DBusProxy::new(connection).await?;
    let name = BusName::from(sender.clone());
    let user = bus.get_connection_unix_user(name).await?;
    if user == 0 || user == geteuid().as_raw() {
        return Ok(());
    }
    let flags = if header
        .primary()
        .flags()
        .contains(Flags::AllowInteractiveAuth)
    {
        ALLOW_USER_INTERACTION
    } else {
        0
    };
    match ask_polkit(connection, sender.as_str(), action, flags).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(denied("not authorized by polkit")),
        Err(error) => Err(denied(&format!("polkit is not responding: {error}"))),
    }
}

/// Sends a request to the daemon's main loop and returns the reply.
///
/// # Errors
///
/// The daemon is shutting down.
pub async fn ask<W, A>(
    requests: &mpsc::Sender<W>,
    request: impl FnOnce(oneshot::Sender<A>) -> W,
) -> fdo::Result<A> {
    let (reply, done) = oneshot::channel();
    let ending = || Error::Failed("the daemon is shutting down".to_owned());
    requests.send(request(reply)).await.map_err(|_| ending())?;
    done.await.map_err(|_| ending())
}

/// Makes this process reload its certificates by sending itself SIGHUP.
pub fn reload_certificates() -> fdo::Result<()> {
    kill_process(getpid(), Signal::HUP).map_err(|error| Error::Failed(error.to_string()))
}

/// Asks polkit for authorization. [polkit:
/// `org.freedesktop.PolicyKit1.Authority.CheckAuthorization`]
async fn ask_polkit(
    connection: &Connection,
    sender: &str,
    action: &str,
    flags: u32,
) -> zbus::Result<bool> {
    let subject = (
        "system-bus-name",
        BTreeMap::from([("name", Value::from(sender))]),
    );
    let details: BTreeMap<&str, &str> = BTreeMap::new();
    let reply = connection
        .call_method(
            Some(POLKIT),
            "/org/freedesktop/PolicyKit1/Authority",
            Some("org.freedesktop.PolicyKit1.Authority"),
            "CheckAuthorization",
            &(subject, action, details, flags, ""),
        )
        .await?;
    let body = reply.body();
    let ((allowed, _, _),): ((bool, bool, BTreeMap<String, String>),) = body.deserialize()?;
    Ok(allowed)
}

const POLKIT: &str = "org.freedesktop.PolicyKit1";

/// Flag of `CheckAuthorization` that lets polkit ask the user for a password.
const ALLOW_USER_INTERACTION: u32 = 1;
