//! The operations of `corosync-qnetd-certutil`, each with the values of its options.

use crate::command_line::Options;
use chrono::Days;
use qdevice_admin::server::ca::InitOptions;
use qdevice_admin::shared::failure::{Deferred, Failure};
use qdevice_admin::shared::option_values::{days, key_kind, only_with};
use qdevice_pki::certs::CertifiedName;
use std::path::PathBuf;

#[derive(Debug)]
pub(crate) enum ServerOperation {
    Init(InitOptions),
    Sign {
        request: PathBuf,
        cluster: Deferred<CertifiedName>,
        days: Option<Days>,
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
        for (option, operation) in [("--key-type", "-i"), ("--days", "-s")] {
            only_with(option, operation, options.has(option) && name != operation)?;
        }
        let archive = || options.value(&[name, "-c"]).unwrap_or_default().into();
        Ok(match name {
            "-i" => Self::Init(InitOptions {
                key_kind: options.parsed("--key-type", key_kind)?,
                group_writes: !options.has("-G"),
            }),
            "-s" => Self::Sign {
                request: options.file(),
                cluster: options.cluster(),
                days: options.parsed("--days", days)?,
            },
            "--bundle" => Self::Bundle(options.cluster()),
            "--backup" => Self::Backup(archive()),
            "--restore" => Self::Restore(archive()),
            "--move" => Self::Move(archive()),
            _ => return Err(Failure::usage(format!("{name} is not an operation"))),
        })
    }
}
