//! The operations of `corosync-qnetd-certutil`, each with the values of its options.

use crate::command_line::Options;
use qdevice_admin::server::ca::InitOptions;
use qdevice_admin::shared::failure::{Deferred, Failure};
use qdevice_admin::shared::option_values::{days, only_with};
use qdevice_pki::certs::{CertifiedName, Days, Side};
use std::path::PathBuf;

#[derive(Debug)]
pub(crate) enum ServerOperation {
    Init(InitOptions),
    Add(InitOptions),
    Sign {
        request: PathBuf,
        cluster: Deferred<CertifiedName>,
        days: Option<Days>,
        /// Nickname of the CA that signs.
        authority: Option<String>,
    },
    Bundle(Deferred<CertifiedName>),
    Backup(PathBuf),
    Restore(PathBuf),
    Move(PathBuf),
}

impl ServerOperation {
    /// Returns the operation of the option `name`.
    #[expect(
        clippy::needless_pass_by_value,
        reason = "the node's operations consume their options"
    )]
    pub(crate) fn of(name: &str, options: Options) -> Result<Self, Failure> {
        let check = |option, names: &[&str]| {
            let is_misplaced = options.has(option) && !names.contains(&name);
            only_with(option, &names.join(" and "), is_misplaced)
        };
        check("--key-type", &["-i", "-I"])?;
        check("--days", &["-s"])?;
        // The operations of the scripts ignore letters that they do not use.
        if name.starts_with("--") {
            check("-C", &["-i", "-I", "-s"])?;
            for option in ["-S", "-g", "-k", "-q"] {
                check(option, &["-i", "-I"])?;
            }
        }
        let nickname = |option| options.parsed(option, |text| Ok(text.to_owned()));
        let init = || {
            Ok::<_, Failure>(InitOptions {
                key_kind: options.key_kind(Side::Server)?,
                group_writes: !options.has("-G"),
                authority: nickname("-C")?,
                server: nickname("-S")?,
            })
        };
        let archive = || options.value(&[name, "-c"]).unwrap_or_default().into();
        Ok(match name {
            "-i" => Self::Init(init()?),
            "-I" => Self::Add(init()?),
            "-s" => Self::Sign {
                request: options.file(),
                cluster: options.cluster(),
                days: options.parsed("--days", days)?,
                authority: nickname("-C")?,
            },
            "--bundle" => Self::Bundle(options.cluster()),
            "--backup" => Self::Backup(archive()),
            "--restore" => Self::Restore(archive()),
            "--move" => Self::Move(archive()),
            _ => return Err(Failure::usage(format!("{name} is not an operation"))),
        })
    }
}
