use std::collections::BTreeMap;
use zbus::zvariant::Value;

/// Names and values of properties.
pub type Properties = Vec<(&'static str, Value<'static>)>;

/// Objects by path, each with its interfaces.
pub type Objects = BTreeMap<String, Vec<Interface>>;

/// Interface of an object.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Interface {
    pub name: &'static str,
    /// Properties that stay as long as the object exists.
    pub constants: Properties,
    /// Properties whose changes are signalled.
    pub variables: Properties,
    /// Properties that only `Get` and `GetAll` return.
    pub unsignalled: Properties,
}

/// Object, with the names of the objects directly below it.
#[derive(Debug, PartialEq)]
pub struct Object {
    /// Its own interfaces, without the standard ones.
    pub interfaces: Vec<Interface>,
    /// Last elements of the paths of the objects below it.
    pub children: Vec<String>,
}

impl Object {
    /// Finds an object in a part of the tree.
    pub fn find(mut objects: Objects, path: &str) -> Option<Self> {
        let interfaces = objects.remove(path)?;
        let below = |other: &String| {
            let rest = other.strip_prefix(path)?.strip_prefix('/')?;
            (!rest.contains('/')).then(|| rest.to_owned())
        };
        Some(Self {
            interfaces,
            children: objects.keys().filter_map(below).collect(),
        })
    }
}

impl Interface {
    /// Returns the properties that signals and lists contain, by name.
    pub(super) fn properties(&self) -> BTreeMap<&'static str, &Value<'static>> {
        self.constants
            .iter()
            .chain(&self.variables)
            .map(|(name, value)| (*name, value))
            .collect()
    }

    /// Returns all properties by name.
    pub(super) fn all_properties(&self) -> BTreeMap<&'static str, &Value<'static>> {
        let mut all = self.properties();
        all.extend(self.unsignalled.iter().map(|(name, value)| (*name, value)));
        all
    }
}
