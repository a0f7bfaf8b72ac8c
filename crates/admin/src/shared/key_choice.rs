//! The kind of new keys, from the options `-k`, `-g` and `-q` and from the daemon's options file.
//!
//! The C scripts pass these values to NSS's `certutil`, so they have its spelling.

use crate::shared::failure::Failure;
use crate::shared::option_values::{key_kind, parse};
use qdevice_pki::certs::{KeyKind, MlDsa, Side};
use qdevice_system::option_files::last_value;
use qdevice_system::options::Given;
use std::fs;
use std::path::Path;

/// The three values that describe a key. An empty one is not set.
#[derive(Debug, Clone, Default)]
pub struct KeyChoice {
    key_type: Value,
    size: Value,
    parameters: Value,
}

#[derive(Debug, Clone, Default)]
struct Value {
    text: String,
    /// The option or the variable that has set the value, for messages.
    origin: String,
}

impl Value {
    fn invalid(&self, rule: &str) -> Failure {
        let Self { text, origin } = self;
        Failure::usage(format!("Invalid value {text:?} of {origin}: {rule}"))
    }
}

impl KeyChoice {
    /// Reads the variables in the options files of the daemon on `side`.
    pub fn of_host(side: Side) -> Self {
        Self::in_files(Path::new("/etc"), side)
    }

    fn in_files(etc: &Path, side: Side) -> Self {
        let (daemon, prefix) = match side {
            Side::Server => ("corosync-qnetd", "COROSYNC_QNETD_CERTUTIL"),
            Side::Node => ("corosync-qdevice", "COROSYNC_QDEVICE_NET_CERTUTIL"),
        };
        let read = |suffix| {
            let variable = format!("{prefix}_{suffix}");
            // As for the unit, /etc/sysconfig overrides /etc/default.
            let found = ["sysconfig", "default"].into_iter().find_map(|dir| {
                let file = etc.join(dir).join(daemon);
                let text = shell_value(&fs::read(&file).ok()?, &variable)?;
                let origin = format!("{variable} in {}", file.display());
                Some(Value { text, origin })
            });
            found.unwrap_or_default()
        };
        Self {
            key_type: read("KEY_TYPE"),
            size: read("KEY_SIZE"),
            parameters: read("PARAMSET"),
        }
    }

    /// Applies the options of a command line in their order. `--key-type` sets all three values.
    pub fn with_options(mut self, options: &[Given]) -> Result<Self, Failure> {
        for option in options {
            let origin = option.name();
            let value = |text: &str| Value {
                text: text.to_owned(),
                origin: origin.clone(),
            };
            let text = option.value.to_string_lossy();
            match origin.as_str() {
                "-k" => self.key_type = value(&text),
                "-g" => self.size = value(&text),
                "-q" => self.parameters = value(&text),
                "--key-type" => {
                    let (key_type, size) = match parse(&option.value, key_kind)? {
                        KeyKind::Rsa(bits) => ("rsa", bits.to_string()),
                        KeyKind::P256 | KeyKind::P384 | KeyKind::P521 | KeyKind::MlDsa(_) => {
                            ("ec", String::new())
                        }
                    };
                    self.key_type = value(key_type);
                    self.size = value(&size);
                    self.parameters = value("");
                }
                _ => {}
            }
        }
        Ok(self)
    }

    /// Returns the kind of key, or `None` if no value is set.
    pub fn kind(&self) -> Result<Option<KeyKind>, Failure> {
        let is_set = |value: &Value| !value.text.is_empty();
        let kind = match self.key_type.text.as_str() {
            "" | "rsa" if is_set(&self.parameters) => {
                return Err(self
                    .parameters
                    .invalid("it needs the key type ec or mldsa (-k)"));
            }
            "" if !is_set(&self.size) => return Ok(None),
            "" | "rsa" => self.rsa()?,
            // Beside a curve, `certutil` ignores the size, which may be a default for RSA keys.
            "ec" if is_set(&self.size) && !is_set(&self.parameters) => {
                return Err(self
                    .size
                    .invalid("the curve (-q) sets the size of an EC key"));
            }
            "ec" => self.curve()?,
            "mldsa" => self.ml_dsa()?,
            _ => return Err(self.key_type.invalid("use rsa, ec or mldsa")),
        };
        Ok(Some(kind))
    }

    fn rsa(&self) -> Result<KeyKind, Failure> {
        match self.size.text.parse() {
            Ok(bits @ 2048..=8192) => Ok(KeyKind::Rsa(bits)),
            _ if self.size.text.is_empty() => Ok(KeyKind::OF_AUTHORITY),
            _ => Err(self.size.invalid("an RSA key must have 2048 to 8192 bits")),
        }
    }

    fn curve(&self) -> Result<KeyKind, Failure> {
        match self.parameters.text.as_str() {
            "" | "nistp256" | "secp256r1" => Ok(KeyKind::P256),
            "nistp384" | "secp384r1" => Ok(KeyKind::P384),
            "nistp521" | "secp521r1" => Ok(KeyKind::P521),
            _ => Err(self
                .parameters
                .invalid("use nistp256, nistp384 or nistp521")),
        }
    }

    fn ml_dsa(&self) -> Result<KeyKind, Failure> {
        const SETS: &str = "ml-dsa-44, ml-dsa-65 or ml-dsa-87";
        let name = &self.parameters.text;
        let mut sets = MlDsa::ALL.into_iter();
        match sets.find(|set| set.name().eq_ignore_ascii_case(name)) {
            Some(set) => Ok(KeyKind::MlDsa(set)),
            None if name.is_empty() => Err(self.key_type.invalid(&format!("add -q with {SETS}"))),
            None => Err(self.parameters.invalid(&format!("use {SETS}"))),
        }
    }
}

/// Returns the value of a variable. The C scripts read the file with the shell, so the line may
/// start with `export` and end with a comment.
fn shell_value(file: &[u8], variable: &str) -> Option<String> {
    let text = String::from_utf8_lossy(file).replace(&format!("export {variable}"), variable);
    let value = last_value(text.as_bytes(), variable)?;
    let value = String::from_utf8_lossy(&value);
    Some(value.split('#').next()?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_variables_as_the_shell_does() {
        let etc = tempfile::tempdir().unwrap();
        let write = |dir: &str, text: &str| {
            fs::create_dir_all(etc.path().join(dir)).unwrap();
            let text = text.replace('@', "COROSYNC_QNETD_CERTUTIL_");
            fs::write(etc.path().join(dir).join("corosync-qnetd"), text).unwrap();
            KeyChoice::in_files(etc.path(), Side::Server)
                .kind()
                .unwrap()
        };
        assert_eq!(write("default", "#@KEY_SIZE=4096\n@KEY_TYPE=\"\"\n"), None);
        let exported = write("default", "export @KEY_SIZE=\"4096\" # policy\n");
        assert_eq!(exported, Some(KeyKind::Rsa(4096)));
        let replaced = write(
            "sysconfig",
            "@KEY_SIZE=\n@KEY_TYPE=ec\n@PARAMSET='nistp521'\n",
        );
        assert_eq!(replaced, Some(KeyKind::P521));
        let of_node = KeyChoice::in_files(etc.path(), Side::Node);
        assert_eq!(of_node.kind().unwrap(), None);
    }
}
