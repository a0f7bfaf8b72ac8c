//! The operations of `corosync-qnetd-certutil`, each with the values of its options.

use crate::server::ca::InitOptions;
use crate::server::revocation::Revocation;
use crate::server::tokens::{TokenRequest, Uniqueness};
use crate::shared::command_line::{Deferred, Format, Options};
use crate::shared::failure::Failure;
use crate::shared::option_values::{
    DEFAULT_TTL, DEFAULT_USES, days, fingerprint, host, key_kind, only_with, ttl, uses,
};
use chrono::Days;
use libqdevice::certs::CertifiedName;
use std::path::PathBuf;

#[derive(Debug)]
pub(crate) enum ServerOperation {
    Init(InitOptions),
    Sign {
        request: PathBuf,
        cluster: Deferred<CertifiedName>,
        days: Option<Days>,
    },
    List(Format),
    Check(Format),
    RenewServer(Option<Days>),
    RenewCluster {
        /// Names the cluster. The token is created only if each node has its own certificate.
        token: Deferred<TokenRequest>,
        certificate: Option<PathBuf>,
        days: Option<Days>,
    },
    Revoke(Deferred<Revocation>),
    Bundle(Deferred<CertifiedName>),
    Token(Deferred<TokenRequest>, Format),
    RevokeTokens(Deferred<CertifiedName>),
    Backup(PathBuf),
    Restore(PathBuf),
    Move(PathBuf),
}

impl ServerOperation {
    /// Returns the operation of the option `name`.
    pub(crate) fn of(name: &str, options: Options) -> Result<Self, Failure> {
        check_misplaced(name, &options)?;
        let days = options.parsed("--days", days)?;
        let archive = || options.value(&[name, "-c"]).unwrap_or_default().into();
        Ok(match name {
            "-i" => Self::Init(InitOptions {
                key_kind: options.parsed("--key-type", key_kind)?.unwrap_or_default(),
                group_writes: !options.has("-G"),
            }),
            "-s" => Self::Sign {
                request: options.file(),
                cluster: options.cluster(),
                days,
            },
            "--list" => Self::List(options.format()),
            "--check" => Self::Check(options.format()),
            "--renew" if !options.has("-n") && !options.has("-c") => Self::RenewServer(days),
            "--renew" => Self::RenewCluster {
                token: token_request(&options),
                certificate: options.value(&["-c"]).map(PathBuf::from),
                days,
            },
            "--revoke" => Self::Revoke(revocation(&options)),
            "--bundle" => Self::Bundle(options.cluster()),
            "--token" => Self::Token(token_request(&options), options.format()),
            "--revoke-tokens" => Self::RevokeTokens(options.cluster()),
            "--backup" => Self::Backup(archive()),
            "--restore" => Self::Restore(archive()),
            "--move" => Self::Move(archive()),
            _ => return Err(Failure::usage(format!("{name} is not an operation"))),
        })
    }
}

/// Rejects options that have no effect on the operation `name`.
fn check_misplaced(name: &str, options: &Options) -> Result<(), Failure> {
    let check = |option, names: &[&str], text| {
        only_with(option, text, options.has(option) && !names.contains(&name))
    };
    let with_json = ["--list", "--check", "--token"];
    check("--json", &with_json, "--list, --check and --token")?;
    check("--add", &["--token"], "--token")?;
    let makes_token = name == "--token" || name == "--renew" && options.has("-n");
    let lifetime = options.parsed("--ttl", ttl)?;
    let nodes = options.parsed("--uses", uses)?;
    for (option, is_set) in [
        ("--host", options.has("--host")),
        ("--ttl", lifetime.is_some_and(|it| it != DEFAULT_TTL)),
        ("--uses", nodes.is_some_and(|it| it != DEFAULT_USES)),
    ] {
        only_with(option, "--token and --renew -n", is_set && !makes_token)?;
    }
    check("--key-type", &["-i"], "-i")?;
    check("--days", &["-s", "--renew"], "-s and --renew")?;
    check("--fingerprint", &["--revoke"], "--revoke")?;
    let revokes_by_name = name == "--revoke" && options.has("-n");
    let has_node = node(options).is_some() && !revokes_by_name;
    only_with("--node", "--revoke -n", has_node)
}

/// Returns the name of `--node`, unless it is blank.
fn node(options: &Options) -> Option<String> {
    let name = options.value(&["--node"])?.to_string_lossy();
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

fn token_request(options: &Options) -> Deferred<TokenRequest> {
    Ok(TokenRequest {
        cluster: options.cluster()?.as_str().to_owned(),
        uniqueness: if options.has("--add") || options.has("--renew") {
            Uniqueness::MayBeEnrolled
        } else {
            let add_command = "corosync-qnetd-certutil --token --add -n";
            Uniqueness::MustBeNew { add_command }
        },
        address: options.parsed("--host", host)?,
        lifetime: options.parsed("--ttl", ttl)?.unwrap_or(DEFAULT_TTL),
        uses: options.parsed("--uses", uses)?.unwrap_or(DEFAULT_USES),
    })
}

/// Returns the certificates that the options select.
fn revocation(options: &Options) -> Deferred<Revocation> {
    let fingerprint = options.parsed("--fingerprint", fingerprint)?;
    match (options.has("-n"), options.has("-c"), fingerprint) {
        (true, false, None) => {
            let cluster = options.cluster()?.as_str().to_owned();
            Ok(match node(options) {
                Some(node) => Revocation::Node { cluster, node },
                None => Revocation::Cluster(cluster),
            })
        }
        (false, true, None) => Ok(Revocation::File(options.file())),
        (false, false, Some(fingerprint)) => Ok(Revocation::Fingerprint(fingerprint)),
        _ => Err(Failure::usage(
            "You have to specify what to revoke: all certificates of a cluster (-n), those of one node (-n and \
             --node), one in a file (-c) or one by its fingerprint (--fingerprint)",
        )),
    }
}
