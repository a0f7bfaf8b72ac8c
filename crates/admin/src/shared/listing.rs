//! `--list` and `certs list`: all certificates of this host, and the open tokens of an arbiter.

use crate::shared::env::Env;
use crate::shared::inventory::{self, Entry, Location, Status, date};
use jiff::Timestamp;
use qdevice_pki::certs::{
    CertError, Filter, OpenToken, OpenTokens, Phase, Role, Side, renewal_command, utc_from_seconds,
    with_database,
};
use qdevice_system::Format;
use serde::{Serialize, Serializer};
use std::fmt;
use std::path::{Path, PathBuf};

/// All certificates of a host. `Display` is the text for people.
#[derive(Debug)]
pub struct Listing {
    dir: PathBuf,
    side: Side,
    now: Timestamp,
    entries: Vec<Entry>,
    /// Only their owner can read the tokens, so an error must not hide the certificates.
    tokens: Result<Vec<Token>, CertError>,
}

impl Listing {
    pub fn read(dir: &Path, side: Side) -> Result<Self, CertError> {
        let now = Timestamp::now();
        Ok(Self {
            entries: inventory::certificates(dir, side, &Filter::All, now)?,
            tokens: match side {
                Side::Server => open_tokens(dir, now),
                Side::Node => Ok(Vec::new()),
            },
            dir: dir.to_owned(),
            side,
            now,
        })
    }

    pub(crate) fn entries_mut(&mut self) -> &mut [Entry] {
        &mut self.entries
    }

    pub fn print(&self, env: &mut Env<'_>, format: Format) {
        match format {
            Format::Text => env.print(self),
            Format::Json => env.print_json(self),
        }
    }
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut blocks: Vec<String> = self
            .entries
            .iter()
            .map(|entry| block(entry, self.side))
            .collect();
        match &self.tokens {
            Ok(tokens) => blocks.extend(tokens.iter().map(Token::block)),
            Err(error) => blocks.push(format!("Warning: cannot list the open tokens: {error}")),
        }
        f.write_str(&with_database(&blocks.join("\n\n"), self.side, &self.dir))
    }
}

impl Serialize for Listing {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let certificate =
            |entry: &Entry| Certificate::of(entry, entry.description.days_left(self.now));
        let list = List {
            schema: SCHEMA,
            report: LIST_REPORT,
            side: side_name(self.side),
            database: self.dir.display().to_string(),
            certificates: self.entries.iter().map(certificate).collect(),
            tokens: self.tokens.clone().ok(),
        };
        list.serialize(serializer)
    }
}

/// Version of the JSON format. The version stays the same when a field is added.
pub(crate) const SCHEMA: u32 = 1;

pub(crate) const LIST_REPORT: &str = "certificate-list";

pub(crate) const fn side_name(side: Side) -> &'static str {
    match side {
        Side::Server => "server",
        Side::Node => "node",
    }
}

/// Output of `certs list --json` and of `corosync-qdevice-net-certutil --list --json`.
#[derive(Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct List {
    schema: u32,
    report: &'static str,
    #[cfg_attr(feature = "schema", schemars(extend("enum" = [Side::Server, Side::Node].map(side_name))))]
    side: &'static str,
    database: String,
    certificates: Vec<Certificate>,
    /// The tokens with which nodes can still join. `None` if they cannot be read.
    tokens: Option<Vec<Token>>,
}

/// An open token, without its secret.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Token {
    cluster: String,
    /// In the format of RFC 3339.
    expires: String,
    /// Number of nodes that can still join with it.
    uses_left: u64,
}

impl Token {
    fn block(&self) -> String {
        format!(
            "Open token\n  Cluster:     \"{}\"\n  Expires:     {}\n  Uses left:   {}",
            self.cluster.escape_debug(),
            self.expires,
            self.uses_left
        )
    }
}

fn open_tokens(dir: &Path, now: Timestamp) -> Result<Vec<Token>, CertError> {
    let describe = |token: &OpenToken| Token {
        cluster: token.cluster.clone(),
        expires: date(utc_from_seconds(token.expires)),
        uses_left: u64::from(token.uses) - token.nodes.len() as u64,
    };
    Ok(OpenTokens::read(dir)?
        .usable(now.as_second())
        .map(describe)
        .collect())
}

#[derive(Serialize)]
#[cfg_attr(
    feature = "schema",
    derive(schemars::JsonSchema),
    schemars(rename = "ListedCertificate")
)]
struct Certificate {
    #[cfg_attr(feature = "schema", schemars(extend("enum" = [Role::Authority, Role::Server, Role::Cluster].map(role_name))))]
    role: &'static str,
    clusters: Vec<String>,
    node: Option<String>,
    nickname: Option<String>,
    file: Option<String>,
    subject: String,
    issuer: String,
    /// In hexadecimal.
    serial: String,
    /// This and `expires` have the format of RFC 3339.
    issued: String,
    expires: String,
    days_left: i64,
    key_type: String,
    key_bits: u32,
    private_key: Option<bool>,
    in_use: bool,
    replaced: bool,
    state: CertificateState,
    fingerprint: String,
}

#[derive(Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum CertificateState {
    Valid,
    /// It expires within 30 days.
    Ending,
    Ended,
    /// It is not valid yet.
    Early,
    Revoked,
}

impl Certificate {
    fn of(entry: &Entry, days_left: i64) -> Self {
        let (nickname, file) = match &entry.location {
            Location::Database(nickname) => (Some(nickname.clone()), None),
            Location::File(file) => (None, Some(file.clone())),
        };
        let description = entry.description.clone();
        Self {
            role: role_name(entry.role),
            clusters: entry.clusters.clone(),
            node: entry.node.clone(),
            nickname,
            file,
            subject: description.subject,
            issuer: description.issuer,
            serial: description.serial,
            issued: date(description.begin),
            expires: date(description.end),
            days_left,
            key_type: description.key_type,
            key_bits: description.key_bits,
            private_key: entry.has_key,
            in_use: entry.in_use,
            replaced: entry.is_replaced(),
            state: match entry.status {
                Status::Revoked => CertificateState::Revoked,
                Status::ByDate(Phase::Good) => CertificateState::Valid,
                Status::ByDate(Phase::Ending(_)) => CertificateState::Ending,
                Status::ByDate(Phase::Ended) => CertificateState::Ended,
                Status::ByDate(Phase::Early) => CertificateState::Early,
            },
            fingerprint: entry.fingerprint.to_string(),
        }
    }
}

const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Authority => "authority",
        Role::Server => "server",
        Role::Cluster => "cluster",
    }
}

/// Formats a certificate for people.
fn block(entry: &Entry, side: Side) -> String {
    let description = &entry.description;
    let mut lines = vec![match &entry.location {
        Location::Database(nickname) => nickname.escape_debug().to_string(),
        Location::File(file) => file.escape_debug().to_string(),
    }];
    let mut line = |name: &str, value: &str| lines.push(format!("  {name:<13}{value}"));
    line("Role:", role_name(entry.role));
    if entry.role == Role::Cluster {
        line("Cluster:", &entry.cluster());
    }
    if let Some(node) = &entry.node {
        line("Node:", node);
    }
    line("Subject:", &description.subject);
    line("Issuer:", &description.issuer);
    line("Serial:", &description.serial);
    line("Issued:", &date(description.begin));
    line("Expires:", &date(description.end));
    line(
        "Key:",
        &format!("{}, {} bits", description.key_type, description.key_bits),
    );
    match entry.has_key {
        Some(true) => line("Private key:", "yes"),
        Some(false) => line("Private key:", "no"),
        None => {}
    }
    line("Fingerprint:", &entry.fingerprint.to_string());
    line("State:", &state(entry, side));
    lines.join("\n")
}

fn state(entry: &Entry, side: Side) -> String {
    let mut words = Vec::new();
    if entry.in_use {
        words.push("used by the daemon".to_owned());
    }
    if entry.is_replaced() {
        words.push("replaced".to_owned());
    }
    words.push(match (entry.status, entry.date_warning()) {
        (Status::Revoked, _) => "revoked".to_owned(),
        (Status::ByDate(_), None) => "valid".to_owned(),
        (Status::ByDate(_), Some(warning)) if entry.is_replaced() => warning,
        (Status::ByDate(_), Some(warning)) => match renewal(entry, side) {
            Some(command) => format!("WARNING: {warning}. Run: {command}"),
            None => format!("WARNING: {warning}"),
        },
    });
    words.join(", ")
}

/// Returns the command that renews an expired certificate, or one that expires soon.
pub(crate) fn renewal(entry: &Entry, side: Side) -> Option<String> {
    if !matches!(
        entry.status,
        Status::ByDate(Phase::Ending(_) | Phase::Ended)
    ) {
        return None;
    }
    let cluster = entry.clusters.first().map_or("NAME", String::as_str);
    Some(renewal_command(entry.role, side, cluster))
}
