//! `--configure`: adds the quorum device to `corosync.conf`.

use crate::node::check::NodeConf;
use crate::node::conf_file::NewFile;
use crate::node::probe::{self, Outcome, Target, probe};
use crate::shared::command_line::NodeCall;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::option_values;
use chrono::Utc;
use libqdevice::base::ClusterName;
use libqdevice::certs::{
    CLUSTER_NICKNAME, CertError, Identity, SERVER_NAME, Side, certified_names,
};
use libqdevice::corosync_conf::{Conflict, CorosyncConf, RESTART_CLUSTER, device_section};
use libqdevice::io::corosync_conf::{self, ChangeTest};
use libqdevice::tls::Connector;
use std::io;
use std::path::{Path, PathBuf};

/// Runs `--configure HOST...` on a node that is enrolled. Each host is an arbiter of the cluster.
pub(crate) fn run(env: &mut Env<'_>, call: &NodeCall) -> Result<(), Failure> {
    let servers = call
        .hosts
        .iter()
        .map(|host| option_values::host(host))
        .collect::<Result<Vec<_>, _>>()?;
    let Some(&(_, port)) = servers.first() else {
        return Err(Failure::usage(
            "You have to specify the server: --configure HOST[:PORT]",
        ));
    };
    if servers.iter().any(|(_, other)| *other != port) {
        return Err(Failure::usage("All servers must use the same port"));
    }
    let hosts: Vec<&str> = servers.iter().map(|(host, _)| &**host).collect();
    let change = Change::prepare(env, &hosts.join(","), port)?;
    for (host, port) in &servers {
        check_server(env, host, *port)?;
    }
    change.make(env)
}

/// Checks that the server accepts the certificate of this node.
fn check_server(env: &Env<'_>, host: &str, port: u16) -> Result<(), Failure> {
    let dir = env.database(Side::Node);
    let identity = Identity::load(&dir, CLUSTER_NICKNAME, Side::Node, Utc::now())?;
    let own = identity.own?;
    let conf = NodeConf::read(&env.etc.join("corosync.conf")).ok();
    let name = conf
        .and_then(|conf| conf.cluster)
        .or_else(|| certified_names(&own.certificate).into_iter().next());
    let target = Target {
        host: host.to_owned(),
        port,
        cluster: ClusterName::new(name.unwrap_or_default().as_slice()),
    };
    let connector = Connector::new(Some(&own), &identity.anchors, SERVER_NAME)?;
    let failed = |exit, text: String| {
        let hint =
            "Nothing was changed. Run corosync-qdevice-net-certutil --check to find out more";
        Err(Failure::failed(format!("{text}. {hint}")).exiting_with(exit))
    };
    match probe(&target, &connector) {
        Ok(Outcome::Accepted { .. }) => Ok(()),
        Ok(Outcome::NoTls { .. }) => {
            failed(1, format!("The server {host}:{port} does not use TLS"))
        }
        Err(probe::Error::Unresolved(why) | probe::Error::Unreachable(why)) => {
            failed(3, format!("Cannot connect to {host}:{port}: {why}"))
        }
        Err(error) => failed(
            1,
            format!("The server {host}:{port} does not accept this node: {error}"),
        ),
    }
}

/// A change of `corosync.conf` that is prepared as far as possible, so that only a crash can prevent it.
#[derive(Debug)]
pub(crate) enum Change {
    /// The file has the device already.
    None { file: PathBuf },
    /// A new file is ready.
    New {
        file: PathBuf,
        new: NewFile,
        conflicts: Vec<Conflict>,
    },
    /// All nodes of a Proxmox cluster share the file, and Proxmox has its own procedure to change it.
    Proxmox { host: String, port: u16 },
}

impl Change {
    /// Prepares the device for a server, or another server for the existing device.
    pub(crate) fn prepare(env: &mut Env<'_>, host: &str, port: u16) -> Result<Self, Failure> {
        let file = file(env);
        let failed = |error: io::Error| CertError::file(&file, error);
        let old = corosync_conf::read(&file).map_err(failed)?;
        let mut conf = CorosyncConf::parse(&old);
        let conflicts = conf.add_device(host, port).map_err(|refusal| {
            Failure::failed(format!(
                "{}, {refusal}. Nothing was changed",
                file.display()
            ))
        })?;
        if !file.starts_with(&env.etc) {
            let host = host.to_owned();
            return Ok(Self::Proxmox { host, port });
        }
        let new = conf.bytes();
        if new == old {
            return Ok(Self::None { file });
        }
        check_with_corosync(env, &file, &old, &new)?;
        let new = NewFile::write(&file, &old, &new).map_err(failed)?;
        Ok(Self::New {
            file,
            new,
            conflicts,
        })
    }

    /// Makes the change and prints what to do next.
    pub(crate) fn make(self, env: &mut Env<'_>) -> Result<(), Failure> {
        let mut needs_restart = false;
        match self {
            Self::None { file } => {
                env.print(format_args!(
                    "{} already has this quorum device.",
                    file.display()
                ));
            }
            Self::New {
                file,
                new,
                conflicts,
            } => {
                let kept = new
                    .replace()
                    .map_err(|error| CertError::file(&file, error))?;
                env.print(format_args!(
                    "{} now has the quorum device. The old file is {}.",
                    file.display(),
                    kept.display()
                ));
                print_conflicts(env, "Other settings were changed", &conflicts);
                needs_restart = conflicts.iter().any(|found| found.remedy.needs_restart());
            }
            Self::Proxmox { host, port } => {
                print_section(env, &host, port);
                env.print(
                    "On Proxmox, all nodes share /etc/pve/corosync.conf. Copy it to /etc/pve/corosync.conf.new, change the \
                     copy, add 1 to config_version, and rename it to /etc/pve/corosync.conf.",
                );
                return Ok(());
            }
        }
        let load = if needs_restart {
            format!(
                "corosync reads some of these settings only when it starts, so restart no single node: it could be quorate \
                 beside the others. When all nodes have the file, {RESTART_CLUSTER}."
            )
        } else {
            "When all nodes have it, run this on one node:\n  corosync-cfgtool -R".to_owned()
        };
        env.print(format_args!(
            "{load}\nThen on every node:\n  systemctl enable corosync-qdevice\n  systemctl restart corosync-qdevice"
        ));
        // Only the doctor sees settings that have left the file, but not the running corosync.
        env.print(
            "In the end, corosync-qdevice-tool --doctor says whether corosync needs a restart.",
        );
        Ok(())
    }
}

/// Returns the file to change. On Proxmox, corosync's own file is a copy of it.
fn file(env: &Env<'_>) -> PathBuf {
    let shared = env.etc.with_file_name("pve").join("corosync.conf");
    if shared.exists() {
        shared
    } else {
        env.etc.join("corosync.conf")
    }
}

/// Fails if corosync accepts the old file and not the new one.
fn check_with_corosync(
    env: &mut Env<'_>,
    file: &Path,
    old: &[u8],
    new: &[u8],
) -> Result<(), Failure> {
    let shown = file.display();
    match corosync_conf::test_change(old, new) {
        ChangeTest::Accepted => {}
        ChangeTest::Unknown(why) => env.print_error(format_args!(
            "corosync could not check the new {shown}: {why}"
        )),
        ChangeTest::BothRejected(reason) => env.print_error(format_args!(
            "corosync does not start with {shown}, with and without the quorum device: {reason}"
        )),
        ChangeTest::Rejected(reason) => {
            return Err(Failure::failed(format!(
                "corosync would not start with the quorum device in {shown}: {reason}. Nothing was changed"
            )));
        }
    }
    Ok(())
}

/// Prints the device section, for a node that is configured by hand.
pub(crate) fn print_section(env: &mut Env<'_>, host: &str, port: u16) {
    env.print("Add this to the section \"quorum\" of corosync.conf on every node:");
    for line in device_section(host, port) {
        env.print(format_args!("  {line}"));
    }
    // A node that has no usable file yet has no settings to change either.
    let Ok(conf) = corosync_conf::read(&file(env)) else {
        return;
    };
    let Ok(conflicts) = CorosyncConf::parse(&conf).add_device(host, port) else {
        return;
    };
    print_conflicts(env, "Change these settings too", &conflicts);
    if conflicts.iter().any(|found| found.remedy.needs_restart()) {
        env.print(format_args!(
            "corosync reads some of them only when it starts. So after the change, {RESTART_CLUSTER}."
        ));
    }
}

fn print_conflicts(env: &mut Env<'_>, heading: &str, conflicts: &[Conflict]) {
    if !conflicts.is_empty() {
        env.print(format_args!("{heading}:"));
    }
    for conflict in conflicts {
        env.print(format_args!("  {} ({conflict})", conflict.remedy));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn configured(conf: &str, proxmox: bool) -> (String, Vec<String>, String) {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        let etc = root.join("corosync");
        fs::create_dir_all(&etc).unwrap();
        fs::write(etc.join("corosync.conf"), conf).unwrap();
        if proxmox {
            fs::create_dir(root.join("pve")).unwrap();
            fs::write(root.join("pve/corosync.conf"), conf).unwrap();
        }
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let mut env = Env {
            program: String::new(),
            etc: etc.clone(),
            database: None,
            out: &mut out,
            err: &mut err,
            unwritten: None,
        };
        let change = Change::prepare(&mut env, "h", 5403).unwrap();
        change.make(&mut env).unwrap();
        let new = fs::read_to_string(etc.join("corosync.conf")).unwrap();
        let mut names: Vec<_> = fs::read_dir(&etc)
            .unwrap()
            .map(|file| file.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        (new, names, String::from_utf8(out).unwrap())
    }

    #[test]
    fn keeps_old_file() {
        let (new, names, _) = configured("quorum {\n}\n", false);
        assert!(new.contains("host: h"), "{new}");
        assert_eq!(names.len(), 2, "{names:?}");
        assert!(names[1].starts_with("corosync.conf.2"), "{names:?}");
    }

    #[test]
    fn only_prints_section_on_proxmox() {
        let (new, names, out) = configured("quorum {\n}\n", true);
        assert_eq!((&*new, names.len()), ("quorum {\n}\n", 1));
        assert!(out.contains("host: h\n"), "{out}");
        assert!(out.contains("add 1 to config_version"), "{out}");
    }

    #[test]
    fn names_restart_for_settings_of_the_start() {
        for proxmox in [false, true] {
            for (setting, needs_restart) in [("auto_tie_breaker", true), ("two_node", false)] {
                let conf = format!("quorum {{\nprovider: corosync_votequorum\n{setting}: 1\n}}\n");
                let (_, _, out) = configured(&conf, proxmox);
                assert_eq!(out.contains(RESTART_CLUSTER), needs_restart, "{out}");
            }
        }
    }
}
