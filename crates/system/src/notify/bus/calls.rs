//! Answers to method calls. The standard interfaces are the same for all objects.

use super::introspection::{
    INTROSPECTABLE, OBJECT_MANAGER, PEER, PROPERTIES, describe, interface_of, interfaces,
};
use super::{BusService, Interface, Listeners, Object, Objects};
use serde::ser::{Error as _, Serialize, SerializeMap as _, Serializer};
use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use tokio::sync::Mutex;
use zbus::Connection;
use zbus::fdo::{self, Error};
use zbus::message::{Body, Flags, Header, Message};
use zbus::zvariant::{DynamicDeserialize, DynamicType, ObjectPath, Signature, Type, Value};

/// Call of a method.
#[derive(Debug)]
pub struct Call {
    pub connection: Connection,
    message: Message,
    body: Body,
}

impl Call {
    /// Returns the sender, the flags and the names.
    pub fn header(&self) -> Header<'_> {
        self.message.header()
    }

    /// Returns the arguments.
    ///
    /// # Errors
    ///
    /// They have other types.
    pub fn arguments<'a, T: DynamicDeserialize<'a>>(&'a self) -> fdo::Result<T> {
        self.body
            .deserialize()
            .map_err(|error| Error::InvalidArgs(error.to_string()))
    }

    /// Sends the answer.
    pub async fn reply<T: Serialize + DynamicType + Sync>(&self, answer: &T) -> fdo::Result<()> {
        if !self.is_silent() {
            self.connection.reply(&self.header(), answer).await?;
        }
        Ok(())
    }

    /// Returns the error for a method that the interface does not have.
    pub fn unknown_method(&self) -> Error {
        let header = self.header();
        let member = header.member().map_or("", |member| member.as_str());
        Error::UnknownMethod(format!("Unknown method '{member}'"))
    }

    /// Returns the interface of the method. The caller need not name it.
    fn interface<S: BusService>(&self) -> Option<String> {
        let header = self.header();
        match header.interface() {
            Some(name) => Some(name.to_string()),
            None => interface_of::<S>(header.member()?).map(str::to_owned),
        }
    }

    /// Whether the caller wants no answer.
    fn is_silent(&self) -> bool {
        let header = self.message.primary_header();
        header.flags().contains(Flags::NoReplyExpected)
    }
}

/// Answers a call.
///
/// The daemon's own methods may wait for polkit, so they run in a task of their own. All others are
/// answered one after another, because a list of all objects may take much memory.
pub(super) async fn answer<S: BusService>(
    service: &Arc<S>,
    connection: &Connection,
    listeners: &Arc<Mutex<Listeners>>,
    message: Message,
) {
    let service = Arc::clone(service);
    let connection = connection.clone();
    let listeners = Arc::clone(listeners);
    let call = Call {
        connection,
        body: message.body(),
        message,
    };
    let interface = call.interface::<S>().unwrap_or_default();
    let is_own = interface.starts_with(S::NAME);
    let answering = async move {
        let error = match dispatch(&*service, &listeners, &call, &interface).await {
            Ok(()) => return,
            // Its name would be one of zbus, which no client knows.
            Err(Error::ZBus(error)) => Error::Failed(error.to_string()),
            Err(error) => error,
        };
        if !call.is_silent() {
            // This fails only if the connection has ended.
            let _ = call
                .connection
                .reply_dbus_error(&call.header(), error)
                .await;
        }
    };
    if is_own {
        tokio::spawn(answering);
    } else {
        answering.await;
    }
}

async fn dispatch<S: BusService>(
    service: &S,
    listeners: &Mutex<Listeners>,
    call: &Call,
    interface: &str,
) -> fdo::Result<()> {
    let header = call.header();
    let missing = |what: &str| Error::Failed(format!("Missing {what}"));
    let path = header
        .path()
        .ok_or_else(|| missing("object path"))?
        .as_str();
    let member = header.member().ok_or_else(|| missing("member"))?.as_str();
    match (interface, member) {
        // These work on any path.
        (PEER, "Ping") => return call.reply(&()).await,
        (PEER, "GetMachineId") => return call.reply(&machine_id()?).await,
        _ => {}
    }
    // The lock is held until the answer is sent, so that no signal with a newer state precedes it.
    let mut listeners = listeners.lock().await;
    let object = object(service, &mut listeners, path)
        .await?
        .ok_or_else(|| Error::UnknownObject(format!("Unknown object '{path}'")))?;
    let known = interfaces::<S>(&object, path);
    let check = |name: &str| {
        if known.contains(&name) {
            Ok(())
        } else {
            Err(Error::UnknownInterface(format!(
                "Unknown interface '{name}'"
            )))
        }
    };
    if header.interface().is_none() && !known.contains(&interface) {
        return Err(call.unknown_method());
    }
    check(interface)?;
    // The empty name stands for all interfaces.
    let properties = |name: &str| -> fdo::Result<BTreeMap<_, _>> {
        if !name.is_empty() {
            check(name)?;
        }
        Ok(object
            .interfaces
            .iter()
            .filter(|one| name.is_empty() || one.name == name)
            .flat_map(Interface::all_properties)
            .collect())
    };
    let value = |name: &str, property: &str| {
        let unknown = || Error::UnknownProperty(format!("Unknown property '{property}'"));
        properties(name)?.get(property).copied().ok_or_else(unknown)
    };
    match (interface, member) {
        (INTROSPECTABLE, "Introspect") => call.reply(&describe::<S>(&object, path)).await,
        (PROPERTIES, "Get") => {
            let (name, property) = call.arguments()?;
            call.reply(value(name, property)?).await
        }
        (PROPERTIES, "GetAll") => call.reply(&properties(call.arguments()?)?).await,
        (PROPERTIES, "Set") => {
            let (name, property, _): (&str, &str, Value<'_>) = call.arguments()?;
            value(name, property)?;
            let text = format!("Property '{property}' is read-only");
            Err(Error::PropertyReadOnly(text))
        }
        (OBJECT_MANAGER, "GetManagedObjects") => {
            let reports = service.reports(&mut listeners).await?;
            call.reply(&ManagedObjects::<S>(reports)).await
        }
        (INTROSPECTABLE | OBJECT_MANAGER | PROPERTIES | PEER, _) => Err(call.unknown_method()),
        _ => {
            drop(listeners);
            service.call(call, interface, member).await
        }
    }
}

/// Returns the object at a path. Those above the main object only lead to it.
async fn object<S: BusService>(
    service: &S,
    listeners: &mut Listeners,
    path: &str,
) -> fdo::Result<Option<Object>> {
    let below = S::ROOT.strip_prefix(path.trim_end_matches('/'));
    match below.and_then(|rest| rest.strip_prefix('/')?.split('/').next()) {
        Some(next) => Ok(Some(Object {
            interfaces: Vec::new(),
            children: vec![next.to_owned()],
        })),
        None => service.object(listeners, path).await,
    }
}

fn machine_id() -> fdo::Result<String> {
    let id = fs::read_to_string("/etc/machine-id")
        .or_else(|_| fs::read_to_string("/var/lib/dbus/machine-id"))
        .map_err(|error| Error::IOError(format!("Failed to read /etc/machine-id: {error}")))?;
    Ok(id.trim_end().to_owned())
}

/// All objects below the main one. They are created while they are written, because thousands take
/// much memory.
struct ManagedObjects<S: BusService>(S::Reports);

impl<S: BusService> Type for ManagedObjects<S> {
    const SIGNATURE: &'static Signature =
        <BTreeMap<ObjectPath<'_>, BTreeMap<&str, BTreeMap<&str, Value<'_>>>>>::SIGNATURE;
}

impl<S: BusService> Serialize for ManagedObjects<S> {
    fn serialize<W: Serializer>(&self, serializer: W) -> Result<W::Ok, W::Error> {
        let mut map = serializer.serialize_map(None)?;
        let mut result = Ok(());
        S::each_part(&self.0, &mut |objects: Objects| {
            // An object without interfaces only leads to others. No signal would announce its end.
            for (path, interfaces) in objects.into_iter().filter(|(_, all)| !all.is_empty()) {
                let interfaces: BTreeMap<_, _> = interfaces
                    .iter()
                    .map(|one| (one.name, one.properties()))
                    .collect();
                result = std::mem::replace(&mut result, Ok(())).and_then(|()| {
                    let path = ObjectPath::try_from(path).map_err(W::Error::custom)?;
                    map.serialize_entry(&path, &interfaces)
                });
            }
        });
        result?;
        map.end()
    }
}
