use super::{Interface, Objects};
use serde::Serialize;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use zbus::Connection;
use zbus::zvariant::{DynamicType, ObjectPath, Value};

/// Programs that listen to the signals of a daemon, and what they know of its objects.
///
/// Every state that is shown on the bus must first be [announced](Self::announce). Otherwise a
/// program could read a value that changes back before the next signal, and keep it.
#[derive(Debug)]
pub struct Listeners {
    connection: Connection,
    /// Path of the main object.
    root: &'static str,
    /// Announced interfaces by the path of their part of the tree.
    announced: BTreeMap<Box<str>, Box<[Announced]>>,
}

/// Interface of an object, as announced. Has only hashes of the values, because thousands of
/// objects take much memory.
#[derive(Debug, PartialEq)]
struct Announced {
    /// Path of the object below its part.
    below: Box<str>,
    interface: &'static str,
    /// Hash of the constants, then of each variable.
    hashes: Box<[u64]>,
}

impl Announced {
    fn new(below: &str, interface: &Interface) -> Self {
        let variables = interface.variables.iter().map(|(_, value)| hash(value));
        Self {
            below: below.into(),
            interface: interface.name,
            hashes: [hash(&interface.constants)]
                .into_iter()
                .chain(variables)
                .collect(),
        }
    }

    /// Whether this is the same interface of the same object at another time. An object whose
    /// constants differ is another object.
    fn is_same(&self, other: &Self) -> bool {
        let key = |one: &Self| (one.interface, one.hashes.first().copied());
        self.below == other.below && key(self) == key(other)
    }

    /// Returns the variables of `interface` whose hashes differ from those that were announced
    /// `before`.
    fn changed_since<'a>(
        &self,
        before: &Self,
        interface: &'a Interface,
    ) -> BTreeMap<&'static str, &'a Value<'static>> {
        // The first hash is that of the constants.
        let hashes = before.hashes.iter().zip(&self.hashes).skip(1);
        interface
            .variables
            .iter()
            .zip(hashes)
            .filter(|(_, (old, new))| old != new)
            .map(|((name, value), _)| (*name, value))
            .collect()
    }
}

impl Listeners {
    pub(super) const fn new(connection: Connection, root: &'static str) -> Self {
        Self {
            connection,
            root,
            announced: BTreeMap::new(),
        }
    }

    /// Returns the paths of the parts that have objects.
    pub fn parts(&self) -> impl Iterator<Item = &str> {
        self.announced.keys().map(AsRef::as_ref)
    }

    /// Emits signals for everything that has changed in a part of the tree: the object `part` and
    /// those below it.
    pub async fn announce(&mut self, part: &str, objects: &Objects) -> zbus::Result<()> {
        let (mut new, mut interfaces) = (Vec::new(), Vec::new());
        for (path, of_object) in objects {
            let below = path.strip_prefix(part).unwrap_or_default();
            new.extend(of_object.iter().map(|one| Announced::new(below, one)));
            interfaces.extend(of_object);
        }
        let new = new.into_boxed_slice();
        let old = self.announced.remove(part).unwrap_or_default();
        if old != new {
            for gone in old.iter().rev() {
                if !new.iter().any(|now| now.is_same(gone)) {
                    let path = format!("{part}{}", gone.below);
                    // A Rust array would be sent as a structure.
                    let body = (ObjectPath::try_from(path)?, vec![gone.interface]);
                    self.emit("InterfacesRemoved", &body).await?;
                }
            }
            for (now, interface) in new.iter().zip(interfaces) {
                let path = format!("{part}{}", now.below);
                if let Some(old) = old.iter().find(|old| now.is_same(old)) {
                    self.emit_properties(
                        &path,
                        interface.name,
                        now.changed_since(old, interface),
                        &[],
                    )
                    .await?;
                } else {
                    let added = BTreeMap::from([(interface.name, interface.properties())]);
                    let body = (ObjectPath::try_from(path)?, added);
                    self.emit("InterfacesAdded", &body).await?;
                }
            }
        }
        if !new.is_empty() {
            self.announced.insert(part.into(), new);
        }
        Ok(())
    }

    /// Emits a signal of the object manager.
    async fn emit<T: Serialize + DynamicType + Sync>(
        &self,
        member: &str,
        body: &T,
    ) -> zbus::Result<()> {
        let manager = "org.freedesktop.DBus.ObjectManager";
        self.connection
            .emit_signal(None::<&str>, self.root, manager, member, body)
            .await
    }

    /// Emits `PropertiesChanged`, unless both lists are empty. `invalidated` names properties
    /// without their values.
    pub async fn emit_properties(
        &self,
        path: &str,
        interface: &str,
        changed: BTreeMap<&str, &Value<'static>>,
        invalidated: &[&str],
    ) -> zbus::Result<()> {
        if changed.is_empty() && invalidated.is_empty() {
            return Ok(());
        }
        let properties = "org.freedesktop.DBus.Properties";
        let body = (interface, changed, invalidated);
        self.connection
            .emit_signal(None::<&str>, path, properties, "PropertiesChanged", &body)
            .await
    }
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
