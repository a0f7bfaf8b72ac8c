//! Compares every signal and reply that the daemons send with their introspection data.

use crate::{QDEVICE, QNETD};
use bed::bus::top;
use bed::follower::Follower;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::Command;
use std::time::Duration;

/// Record of all messages to and from both daemons.
pub(crate) struct Audit {
    /// Messages as `busctl` prints them. Its other lines are `null`.
    messages: Follower<Value>,
    described: Described,
}

impl Audit {
    /// Starts to record. Returns once it receives messages.
    pub(crate) fn start() -> Self {
        let monitor = format!(
            "exec busctl --system monitor --json=short --match=interface={END} {QNETD} {QDEVICE} 2>&1"
        );
        let read = |line: &str| Some(serde_json::from_str(line).unwrap_or_default());
        let mut command = Command::new("sh");
        let mut messages = Follower::start(command.args(["-c", &monitor]), read).unwrap();
        assert!(messages.until(TIMEOUT, |seen| !seen.is_empty()));
        Self {
            messages,
            described: Described::read(),
        }
    }

    /// Returns the signals of the daemons' own interfaces that were not sent so far.
    pub(crate) fn unsent_signals(&mut self) -> Vec<String> {
        let messages = self.messages.seen().iter();
        let signals = messages.filter(|message| message["type"] == "signal");
        let sent: BTreeSet<String> = signals.map(full_name).collect();
        let all = self.described.signals.keys();
        let unsent = all.filter(|name| name.starts_with("org.corosync.") && !sent.contains(*name));
        unsent.cloned().collect()
    }

    /// Returns all differences between the messages so far and their descriptions.
    pub(crate) fn faults(&mut self) -> BTreeSet<String> {
        // The bus keeps the order, so all earlier messages arrive before this one.
        let mut command = Command::new("busctl");
        command.args(["--system", "emit", "/", END, "End"]);
        assert!(command.status().unwrap().success());
        let is_complete = |seen: &[Value]| seen.iter().rev().any(|one| one["interface"] == END);
        assert!(self.messages.until(TIMEOUT, is_complete));

        let is_foreign = |name: &Value| text(name).starts_with("org.freedesktop.");
        let (mut calls, mut faults) = (BTreeMap::new(), BTreeSet::new());
        for message in self.messages.seen() {
            if is_foreign(&message["sender"]) || message["interface"] == END {
                continue;
            }
            let key = |name: &str, cookie: &str| (text(&message[name]), message[cookie].as_u64());
            let call = calls.get(&key("destination", "reply_cookie")).copied();
            let checked = match (text(&message["type"]), call) {
                ("method_call", _) if !is_foreign(&message["destination"]) => {
                    calls.insert(key("sender", "cookie"), message);
                    continue;
                }
                ("signal", _) => self.described.check_signal(message),
                ("method_return", Some(call)) => self.described.check_reply(call, message),
                ("error", Some(_)) => check_error(message),
                _ => continue,
            };
            let name = full_name(call.unwrap_or(message));
            faults.extend(checked.err().map(|fault| format!("{name}: {fault}")));
        }
        faults
    }
}

/// Signatures by `INTERFACE.MEMBER`. Those of methods are the signatures of their replies.
#[derive(Default)]
struct Described {
    signals: BTreeMap<String, String>,
    methods: BTreeMap<String, String>,
    properties: BTreeMap<String, String>,
}

impl Described {
    /// Reads the files from which the daemons answer `Introspect`.
    fn read() -> Self {
        let files = [
            format!("dist/dbus/{QNETD}.xml"),
            format!("dist/dbus/{QDEVICE}.xml"),
            "crates/system/src/notify/bus/standard.xml".to_owned(),
        ];
        let xml = files
            .map(|file| fs::read_to_string(top(&file)).unwrap())
            .concat();
        let mut described = Self::default();
        let mut interface = "";
        let mut tags = xml.split('<').peekable();
        while let Some(tag) = tags.next() {
            let name = attribute(tag, "name");
            let mut signature = attribute(tag, "type").to_owned();
            while let Some(argument) = tags.next_if(|next| next.starts_with("arg ")) {
                if attribute(argument, "direction") != "in" {
                    signature += attribute(argument, "type");
                }
            }
            let members = match tag.split(' ').next() {
                Some("interface") => {
                    interface = name;
                    continue;
                }
                Some("signal") => &mut described.signals,
                Some("method") => &mut described.methods,
                Some("property") => &mut described.properties,
                _ => continue,
            };
            members.insert(format!("{interface}.{name}"), signature);
        }
        described
    }

    fn check_signal(&self, signal: &Value) -> Checked {
        let payload = &signal["payload"];
        check_type(
            &self.signals,
            &signal["interface"],
            text(&signal["member"]),
            payload,
        )?;
        let arguments = &payload["data"];
        match text(&signal["member"]) {
            "PropertiesChanged" => self.check_properties(&arguments[0], &arguments[1]),
            "InterfacesAdded" => self.check_object(&arguments[1]),
            _ => Ok(()),
        }
    }

    fn check_reply(&self, call: &Value, reply: &Value) -> Checked {
        let (member, payload) = (text(&call["member"]), &reply["payload"]);
        check_type(&self.methods, &call["interface"], member, payload)?;
        let (asked, answer) = (&call["payload"]["data"], &payload["data"][0]);
        match member {
            "Get" => check_type(&self.properties, &asked[0], text(&asked[1]), answer),
            "GetAll" => self.check_properties(&asked[0], answer),
            "GetManagedObjects" => entries(answer).try_for_each(|(_, one)| self.check_object(one)),
            _ => Ok(()),
        }
    }

    fn check_object(&self, interfaces: &Value) -> Checked {
        let is_empty = |value| entries(value).next().is_none();
        if is_empty(interfaces) || entries(interfaces).any(|(_, one)| is_empty(one)) {
            return Err(format!("empty object {interfaces}"));
        }
        entries(interfaces)
            .try_for_each(|(name, values)| self.check_properties(&name.as_str().into(), values))
    }

    fn check_properties(&self, interface: &Value, values: &Value) -> Checked {
        entries(values)
            .try_for_each(|(name, value)| check_type(&self.properties, interface, name, value))
    }
}

type Checked = Result<(), String>;

/// Compares the type of a value or a message body with its description. A call need not name the
/// interface.
fn check_type(
    described: &BTreeMap<String, String>,
    interface: &Value,
    member: &str,
    value: &Value,
) -> Checked {
    let end = format!("{}.{member}", text(interface));
    let found = described.iter().find(|(name, _)| name.ends_with(&end));
    match (found, text(&value["type"])) {
        (None, _) => Err(format!("{end} is not described")),
        (Some((_, expected)), sent) if sent == expected => Ok(()),
        (Some((_, expected)), sent) => Err(format!("{member} has {sent}, not {expected}")),
    }
}

fn check_error(error: &Value) -> Checked {
    match text(&error["error_name"]) {
        name if name.starts_with("org.freedesktop.DBus.Error.") => Ok(()),
        name => Err(format!("{name} is not a standard error")),
    }
}

fn attribute<'a>(tag: &'a str, name: &str) -> &'a str {
    let rest = tag.split(&format!(" {name}=\"")).nth(1);
    rest.and_then(|rest| rest.split('"').next()).unwrap_or("")
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().unwrap().iter()
}

fn full_name(message: &Value) -> String {
    let (interface, member) = (text(&message["interface"]), text(&message["member"]));
    format!("{interface}.{member}")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Interface of the signal that ends the record.
const END: &str = "test.Audit";

const TIMEOUT: Duration = Duration::from_secs(30);
