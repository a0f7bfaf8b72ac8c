//! The commands to time. `watch` is missing, because it never ends.

/// A shell command. `$R` in it is the number of the round.
#[derive(Debug)]
pub(super) struct Timed {
    pub(super) title: String,
    pub(super) place: Place,
    /// Runs before the command on the arbiter host. The command gets its output as `$PREPARED`.
    pub(super) preparation: &'static str,
    pub(super) line: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Node,
    Arbiter,
    /// The arbiter host, after the daemon has stopped for good.
    StoppedArbiter,
}

/// Returns the commands. Those that disturb the cluster come last.
pub(super) fn all() -> Vec<Timed> {
    let mut all = Vec::new();
    all.extend(OF_NODE.map(|words| tool(Place::Node, words, "")));
    all.extend(OF_ARBITER.map(|words| tool(Place::Arbiter, words, "")));
    all.extend(OF_BUS.map(bus));
    all.extend([
        tool(Place::Arbiter, "backup new-$R.tar", ""),
        tool(Place::Arbiter, "backup old.tar --yes", BACKUP),
        Timed {
            title: "arbiter: `corosync-qnetd-certutil -s`".to_owned(),
            place: Place::Arbiter,
            preparation: REQUEST,
            line: "corosync-qnetd-certutil -s -c request -n signed".to_owned(),
        },
        tool(Place::Node, "join $PREPARED --renew --yes", TOKEN),
        tool(Place::StoppedArbiter, "restore /dev/urandom --dry-run", ""),
        tool(Place::StoppedArbiter, "restore old.tar --yes", BACKUP),
    ]);
    all
}

fn tool(place: Place, words: &str, preparation: &'static str) -> Timed {
    let (host, program) = match place {
        Place::Node => ("node", "corosync-qdevice-tool"),
        Place::Arbiter | Place::StoppedArbiter => ("arbiter", "corosync-qnetd-tool"),
    };
    Timed {
        title: format!("{host}: `{words}`"),
        place,
        preparation,
        line: format!("{program} {words}"),
    }
}

fn bus((place, interface, call): (Place, &str, &str)) -> Timed {
    let (host, service) = match place {
        Place::Node => ("node", "Qdevice1"),
        Place::Arbiter | Place::StoppedArbiter => ("arbiter", "Qnetd1"),
    };
    Timed {
        title: format!("{host}, D-Bus: `{call}`"),
        place,
        preparation: "",
        line: format!(
            "busctl --system --quiet call org.corosync.{service} /org/corosync/{service} {interface} {call}"
        ),
    }
}

const OF_NODE: [&str; 19] = [
    "status",
    "doctor",
    "forecast",
    "metrics",
    "explain",
    "history",
    "heuristics",
    "quorum",
    "test-hooks",
    "wait",
    "wait --safe",
    "arbiters",
    "-sv",
    "-s --json",
    "arbiters set 10.77.0.100 --dry-run",
    "remove --dry-run",
    "take-over --dry-run",
    "force-quorum --dry-run",
    "shutdown --dry-run",
];

const OF_ARBITER: [&str; 25] = [
    "status",
    "status test",
    "doctor",
    "nodes",
    "metrics",
    "explain test",
    "history test",
    "what-if 1/2 -c test",
    "security",
    "test-hooks",
    "-sv",
    "-lv",
    "take-over test --dry-run",
    "forget gone --dry-run",
    "shutdown --dry-run",
    "token new-$R --host 10.77.0.100",
    "token test --add --host 10.77.0.100",
    "certs list",
    "certs renew --yes",
    "certs renew test --host 10.77.0.100",
    "certs revoke other-$R --node n0 --yes",
    "certs revoke other-$R --yes",
    "certs revoke other-$R --tokens --yes",
    "certs revoke --fingerprint $(printf %064d $R) --yes",
    "backup moved.tar --move --dry-run",
];

const OBJECTS: &str = "org.freedesktop.DBus.ObjectManager";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
const MANAGER: &str = "org.corosync.Qnetd1.Manager";

/// `GetManagedObjects` returns every property of every object.
const OF_BUS: [(Place, &str, &str); 7] = [
    (Place::Node, OBJECTS, "GetManagedObjects"),
    (
        Place::Node,
        PROPERTIES,
        "GetAll s org.corosync.Qdevice1.Net",
    ),
    (Place::Arbiter, OBJECTS, "GetManagedObjects"),
    (
        Place::Arbiter,
        PROPERTIES,
        "GetAll s org.corosync.Qnetd1.Manager",
    ),
    (Place::Arbiter, MANAGER, "GetCluster s test"),
    (Place::Arbiter, MANAGER, "History s test"),
    (Place::Arbiter, MANAGER, "WhatIf sss test 1/2 ''"),
];

const BACKUP: &str = "test -e old.tar || corosync-qnetd-tool backup old.tar";

const REQUEST: &str = "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
    -keyout key -subj /CN=signed -outform DER -out request";

const TOKEN: &str = "corosync-qnetd-tool token test --add --host 10.77.0.100 | \
    sed -n 's/^corosync-qdevice-tool join //p'";
