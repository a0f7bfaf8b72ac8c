//! The operations of `corosync-qdevice-net-certutil`, each with the values of its options.

use crate::command_line::Options;
use crate::quick_start::QuickStartOptions;
use qdevice_admin::node::join::JoinOptions;
use qdevice_admin::shared::failure::{Deferred, Failure};
use qdevice_admin::shared::option_values::{Existing, only_with};
use qdevice_pki::certs::{CertifiedName, KeyKind, Side};
use qdevice_system::Format;
use std::ffi::OsString;
use std::path::PathBuf;

#[derive(Debug)]
pub(crate) enum NodeOperation {
    Init(PathBuf, Existing),
    Request(Deferred<CertifiedName>, KeyKind),
    ImportSigned(PathBuf),
    ImportBundle(PathBuf),
    QuickStart(QuickStartOptions),
    List(Format),
    Check(Format),
    /// A cluster name must be that of the present certificate.
    Renew(Option<OsString>, KeyKind),
    Join(JoinOptions),
}

impl NodeOperation {
    /// Returns the operation of the option `name`.
    pub(crate) fn of(name: &str, options: Options) -> Result<Self, Failure> {
        // With a token, --renew is an option of --join.
        let name = if options.has("--join") {
            "--join"
        } else {
            name
        };
        check_misplaced(name, &options)?;
        let existing = Existing::replace_if(options.has("--replace"));
        let kind = || options.key_kind(Side::Node).map(Option::unwrap_or_default);
        let value = |option| options.value(&[option]).map(OsString::from);
        Ok(match name {
            "-i" => Self::Init(options.file(), existing),
            "-r" => Self::Request(options.cluster(), kind()?),
            "-M" => Self::ImportSigned(options.file()),
            "-m" => Self::ImportBundle(options.file()),
            "-Q" => Self::QuickStart(QuickStartOptions {
                cluster: options.cluster(),
                shell: value("-S").unwrap_or_else(|| "ssh".into()),
                copy: value("-C").unwrap_or_else(|| "scp".into()),
                has_key_options: KEY_LETTERS.iter().any(|letter| options.has(letter)),
                hosts: options.hosts,
                existing,
            }),
            "--list" => Self::List(options.format()),
            "--check" => Self::Check(options.format()),
            "--renew" => Self::Renew(value("-n"), kind()?),
            "--join" => Self::Join(JoinOptions {
                token: value("--join").unwrap_or_default(),
                certificate: Existing::replace_if(options.has("--renew")),
            }),
            _ => return Err(Failure::usage(format!("{name} is not an operation"))),
        })
    }
}

/// Rejects options that have no effect on the operation `name`.
fn check_misplaced(name: &str, options: &Options) -> Result<(), Failure> {
    let check = |option, names: [&str; 2], text| {
        only_with(option, text, options.has(option) && !names.contains(&name))
    };
    check("--replace", ["-i", "-Q"], "-i and -Q")?;
    check("--json", ["--list", "--check"], "--list and --check")?;
    let makers_of_keys = "-r, and with --renew without --join";
    // The operations of the scripts ignore letters that they do not use.
    if name.starts_with("--") {
        for letter in KEY_LETTERS {
            check(letter, ["-r", "--renew"], makers_of_keys)?;
        }
    }
    check("--key-type", ["-r", "--renew"], makers_of_keys)
}

const KEY_LETTERS: [&str; 3] = ["-g", "-k", "-q"];
