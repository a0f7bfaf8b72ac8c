//! The corosync that runs on this node.

use super::conf::ConfFile;
use super::names::resolve;
use super::votequorum::Votequorum;
use super::{Known, Unknown};
use libqdevice::client::server_names;
use libqdevice::report::QuorumView;
use qdevice_cli::service::Service;
use qdevice_health::remedy::EXCLUDED_UNTIL_RESTART;
use qdevice_system::corosync_conf::CorosyncConf;
use qdevice_system::deadline::ask;
use qdevice_system::program::{self, output_of};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

pub(crate) const COROSYNC: Service = Service("corosync");

/// Key in which votequorum shows the highest expected votes, if it tracks them.
const TRACKED_VOTES: &str = "runtime.votequorum.ev_tracking_barrier";

/// Makes a cluster forget the expected votes that it tracks. A node that keeps running would tell
/// the others again.
pub(crate) const END_TRACKED_VOTES: &str = "stop the cluster on all nodes, including corosync. Run rm /var/lib/corosync/ev_tracking \
                                            on each, and start the cluster again";

/// Gives the file the device back with which corosync runs.
pub(crate) const RESTORE_DEVICE: &str = "run corosync-cmapctl quorum, and put exactly the keys that it shows in the quorum section on every node";

/// A running corosync at one moment.
#[derive(Debug, Clone)]
pub(crate) struct Corosync {
    pub(crate) view: QuorumView,
    /// Keys in cmap, with their values as text.
    pub(crate) loaded: Keys,
    /// A loaded address of a node, and the other one that the file has for it. corosync then
    /// refuses every reload.
    pub(crate) moved_address: Option<(String, String)>,
}

type Keys = BTreeMap<String, String>;

impl Corosync {
    /// Asks corosync for its state. Returns `None` if it does not run.
    ///
    /// It does not answer while it starts or forms a membership.
    pub(crate) fn look(votequorum: Votequorum) -> Known<Option<Self>> {
        let silent = |why: String| Unknown(format!("corosync is not responding: {why}"));
        let view = match votequorum.view() {
            Ok(view) => view,
            Err(why) if is_started() => return Err(silent(why)),
            Err(_) => return Ok(None),
        };
        // A file that cannot be read is an unknown fact of its own.
        let file = ConfFile::Own.read().ok();
        let loaded = if matches!(votequorum, Votequorum::Simulated(_)) {
            file.iter().flat_map(keys_of).collect()
        } else {
            match output_of("corosync-cmapctl", &[]) {
                Ok(cmap) => parse_cmap(&cmap),
                // Only the diagnosis has a time limit, and it reports the late source. The votes
                // are still worth showing.
                Err(error)
                    if error.downcast_ref().map(io::Error::kind)
                        == Some(io::ErrorKind::TimedOut) =>
                {
                    file.iter().flat_map(keys_of).collect()
                }
                Err(error) => return Err(silent(format!("{error:#}"))),
            }
        };
        Ok(Some(Self {
            view,
            moved_address: file.and_then(|file| moved_address(&loaded, &keys_of(&file))),
            loaded,
        }))
    }

    pub(crate) fn key(&self, name: &str) -> Option<&str> {
        self.loaded.get(name).map(String::as_str)
    }

    /// Returns the names and the port of the arbiters that corosync has loaded.
    pub(super) fn arbiters(&self) -> Option<(Vec<String>, u16)> {
        let loaded = |name| self.key(&format!("quorum.device.net.{name}"));
        let hosts = [Some(loaded("host")?), loaded("more_hosts")]
            .into_iter()
            .flatten();
        let port = loaded("port").and_then(|port| port.parse().ok());
        let hosts = hosts.flat_map(server_names).map(str::to_owned).collect();
        Some((hosts, port.unwrap_or(5403)))
    }

    /// Whether corosync runs in another cluster than the file describes. A reload cannot change
    /// that.
    pub(crate) fn has_other_name(&self, conf: &CorosyncConf) -> bool {
        let key = "totem.cluster_name";
        self.key(key) != conf.text(key).as_deref()
    }

    /// Whether corosync knows only this node, as with the file that Debian installs.
    pub(crate) fn is_alone(&self) -> bool {
        let mut keys = self.loaded.keys();
        !keys.any(|key| key.starts_with("nodelist.node.1."))
    }

    pub(crate) fn has_device(&self) -> bool {
        self.key("quorum.device.model")
            .is_some_and(|model| !model.is_empty())
    }

    /// Returns the keys with which corosync runs until its next start, and which exclude a quorum
    /// device.
    pub(crate) fn excluding_keys(&self) -> Vec<&'static str> {
        let keys = EXCLUDED_UNTIL_RESTART.into_iter();
        keys.filter(|key| self.view.runs_with(key)).collect()
    }

    /// Returns the expected votes that `expected_votes_tracking` has stored. No reload and no
    /// command lowers them. [C: exec/votequorum.c, `ev_tracking_barrier`]
    pub(crate) fn tracked_votes(&self) -> Option<u64> {
        self.key(TRACKED_VOTES)?.parse().ok()
    }

    /// Whether a reload has failed at the syntax of the file. votequorum then ignores cmap until
    /// the next reload.
    pub(crate) fn is_stuck_in_reload(&self) -> bool {
        self.key("config.totemconfig_reload_in_progress") == Some("1")
            && self.key("config.reload_in_progress") != Some("1")
    }

    /// Whether corosync has refused its last reload. Since 3.1.9, `corosync-cfgtool -R` succeeds
    /// all the same.
    pub(crate) fn has_refused_reload(&self) -> bool {
        self.key("config.reload_status")
            .is_some_and(|status| status != CS_OK)
    }

    /// Returns the messages of corosync after the last request to reload. Only its log has the
    /// whole reason.
    pub(crate) fn reason_of_refusal(conf: &CorosyncConf) -> Option<String> {
        let log = corosync_log(conf.text("logging.logfile").as_deref());
        let (_, since) = log.rsplit_once("Config reload requested")?;
        let messages = since.lines().skip(1).take(2).filter_map(|line| {
            let (_, text) = line
                .split_once("[TOTEM ] ")
                .or_else(|| line.split_once("[CFG   ] "))?;
            Some(text.trim().trim_end_matches('.'))
        });
        let messages: Vec<&str> = messages.collect();
        (!messages.is_empty()).then(|| messages.join(". "))
    }

    /// Describes a corosync that has just loaded this file.
    #[cfg(test)]
    pub(crate) fn with(view: QuorumView, conf: &CorosyncConf) -> Self {
        Self {
            view,
            loaded: keys_of(conf),
            moved_address: None,
        }
    }
}

/// Whether corosync has been started. A container may have no service manager to ask.
fn is_started() -> bool {
    COROSYNC
        .is_active()
        .unwrap_or_else(|_| Path::new("/run/corosync.pid").exists())
}

/// Returns the latest lines of corosync in its log file and in the journal. Either may be missing.
pub(crate) fn corosync_log(file: Option<&str>) -> String {
    let file = file.map(str::to_owned);
    let of_file = ask("the corosync log file", || end_of(&file?).ok());
    // journald does not find the unit of a process that has already ended.
    let options = [
        "--identifier=corosync",
        "--lines=300",
        "--output=cat",
        "--quiet",
    ];
    let journal = program::run("journalctl", &options, &[]);
    let mut text = of_file.answer().ok().flatten().unwrap_or_default();
    if let Ok(journal) = journal {
        text.extend(journal.stdout);
    }
    String::from_utf8_lossy(&text).into_owned()
}

fn end_of(path: &str) -> io::Result<Vec<u8>> {
    const LENGTH: u64 = 64 * 1024;
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(
        file.metadata()?.len().saturating_sub(LENGTH),
    ))?;
    let mut bytes = Vec::new();
    file.take(LENGTH).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Returns the keys of a file as `corosync-cmapctl` would print them.
pub(super) fn keys_of(conf: &CorosyncConf) -> Keys {
    let mut keys = Keys::new();
    for key in conf.keys() {
        let value = match key.number() {
            Some(number) => number.to_string(),
            None => String::from_utf8_lossy(key.value).into_owned(),
        };
        keys.insert(key.name, value);
    }
    keys
}

/// Parses the lines `KEY (TYPE) = VALUE` of `corosync-cmapctl`.
fn parse_cmap(text: &str) -> Keys {
    let entry = |line: &str| {
        let (key, rest) = line.split_once(" (")?;
        let (_, value) = rest.split_once(") = ")?;
        Some((key.to_owned(), value.to_owned()))
    };
    text.lines().filter_map(entry).collect()
}

/// Finds a link whose address differs. corosync accepts another name for the same address.
/// [C: exec/totemconfig.c, `check_things_have_not_changed`]
fn moved_address(loaded: &Keys, file: &Keys) -> Option<(String, String)> {
    let of_file = link_addresses(file);
    link_addresses(loaded).into_iter().find_map(|(link, old)| {
        let new = *of_file.get(&link).filter(|new| **new != old)?;
        let found = resolve([old.to_owned(), new.to_owned()].into());
        let of_old = found.get(old)?.as_ref().ok()?;
        let of_new = found.get(new)?.as_ref().ok()?;
        let is_same = of_old.iter().any(|address| of_new.contains(address));
        (!is_same).then(|| (old.to_owned(), new.to_owned()))
    })
}

/// Returns the addresses in the node list, by node id and key.
fn link_addresses(keys: &Keys) -> BTreeMap<(&str, &str), &str> {
    let mut addresses = BTreeMap::new();
    for (key, address) in keys {
        let (node, name) = key.rsplit_once('.').unwrap_or_default();
        let is_link = name.starts_with("ring") && name.ends_with("_addr");
        if let (true, Some(id)) = (is_link, keys.get(&format!("{node}.nodeid"))) {
            addresses.insert((id.as_str(), name), address.as_str());
        }
    }
    addresses
}

const CS_OK: &str = "1";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_in_cmap_can_contain_the_separators() {
        let keys = parse_cmap("totem.cluster_name (str) = a (b) = c\nquorum.two_node (u8) = 1\n");
        assert_eq!(keys["totem.cluster_name"], "a (b) = c");
        assert_eq!(keys["quorum.two_node"], "1");
    }

    #[test]
    fn finds_only_a_moved_address() {
        let list = |nodes: &[(u32, &str)]| {
            let mut keys = Keys::new();
            for (position, (id, address)) in nodes.iter().enumerate() {
                let node = format!("nodelist.node.{position}");
                keys.insert(format!("{node}.nodeid"), id.to_string());
                keys.insert(format!("{node}.ring0_addr"), (*address).to_owned());
            }
            keys
        };
        let loaded = list(&[(1, "192.0.2.1"), (2, "2001:db8::2")]);
        let moved = |nodes: &[(u32, &str)]| moved_address(&loaded, &list(nodes));
        assert_eq!(moved(&[(2, "2001:db8:0::2"), (3, "192.0.2.3")]), None);
        assert_eq!(
            moved(&[(1, "192.0.2.9")]),
            Some(("192.0.2.1".into(), "192.0.2.9".into()))
        );
    }
}
