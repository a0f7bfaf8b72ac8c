//! `corosync-qnetd-certutil` and `corosync-qdevice-net-certutil`: certificates of a server and its
//! clusters.
//!
//! pcs, crmsh and Proxmox run these programs and parse their output. So options, files, modes,
//! output and exit codes are the same as in the shell scripts of the C packages. NSS's command line
//! tools are not needed. This crate has the command lines, and `qdevice-admin` does the work.
//!
//! [`Env`] holds everything that the programs work on, so tests can use their own directories. [C:
//! corosync-qnetd-certutil.sh, corosync-qdevice-net-certutil.sh]

mod command_line;
mod daemon_check;
mod long_options;
mod node_operation;
mod options;
mod quick_start;
mod server_operation;
mod slips;
mod usage;

pub use options::{node_command, server_command};

use command_line::Invocation;
use node_operation::NodeOperation;
use qdevice_admin::node::{self, database, lockout};
use qdevice_admin::shared::failure::Failure;
use qdevice_admin::shared::findings::Findings;
use qdevice_admin::{ArbiterSite, Env, Listing, server};
use qdevice_pki::certs::Side;
use qdevice_system::Format;
use server_operation::ServerOperation;
use std::ffi::OsString;
use std::io::ErrorKind;

/// Runs `corosync-qnetd-certutil`. `args` excludes the program name. Returns the exit status.
pub fn qnetd_certutil(env: &mut Env<'_>, args: &[OsString]) -> u8 {
    // Only corosync-qnetd uses this option.
    if let [option, database, nicknames @ ..] = args {
        if option == "--answer-join" {
            return server::answer_join::run(database, nicknames);
        }
    }
    let usage = usage::server(&env.program);
    let read = command_line::read(&server_command(), usage, args, ServerOperation::of);
    run(env, Side::Server, args, read, on_server)
}

/// Runs `corosync-qdevice-net-certutil`. `args` excludes the program name. Returns the exit status.
pub fn qdevice_net_certutil(env: &mut Env<'_>, args: &[OsString]) -> u8 {
    let read = command_line::read(&node_command(), usage::node(env), args, NodeOperation::of);
    run(env, Side::Node, args, read, on_node)
}

/// Performs an operation of the server. Returns the exit status.
fn on_server(env: &mut Env<'_>, operation: ServerOperation) -> Result<u8, Failure> {
    let site = &ArbiterSite::usual().with_database(env.database(Side::Server));
    daemon_check::check_database(env, site, &operation)?;
    match operation {
        ServerOperation::Init(options) => server::ca::init(env, &options),
        ServerOperation::Add(options) => server::ca::add(env, &options),
        ServerOperation::Sign {
            request,
            cluster,
            days,
            authority,
        } => server::ca::sign(env, site, &request, cluster, days, authority.as_deref()),
        ServerOperation::Bundle(cluster) => server::bundle::print(env, site, cluster?),
        ServerOperation::Backup(file) => long_options::backup(env, site, &file),
        ServerOperation::Restore(file) => long_options::restore(env, site, &file),
        ServerOperation::Move(file) => long_options::relocate(env, site, &file),
    }?;
    Ok(0)
}

/// Performs an operation of a node. Returns the exit status.
fn on_node(env: &mut Env<'_>, operation: NodeOperation) -> Result<u8, Failure> {
    match operation {
        NodeOperation::Init(file, existing) => {
            lockout::watch(env, |env| database::init(env, &file, existing))
        }
        NodeOperation::Request(cluster, kind) => database::request(env, &cluster?, kind),
        NodeOperation::ImportSigned(file) => {
            lockout::watch(env, |env| database::import_signed(env, &file))
        }
        NodeOperation::ImportBundle(file) => {
            lockout::watch(env, |env| database::import_bundle(env, &file))
        }
        NodeOperation::QuickStart(options) => quick_start::run(env, options),
        NodeOperation::List(format) => {
            Listing::read(&env.database(Side::Node), Side::Node)?.print(env, format);
            Ok(())
        }
        NodeOperation::Check(format) => return check(env, format),
        NodeOperation::Renew(cluster, kind) => node::renewal::run(env, cluster, kind),
        NodeOperation::Join(options) => node::join::run(env, &options),
    }?;
    Ok(0)
}

/// Does what a command line asks for, and prints the error. Returns the exit status.
fn run<Operation>(
    env: &mut Env<'_>,
    side: Side,
    args: &[OsString],
    read: Result<Invocation<Operation>, Failure>,
    perform: fn(&mut Env<'_>, Operation) -> Result<u8, Failure>,
) -> u8 {
    let outcome = match read {
        Ok(Invocation::Show(text)) => {
            env.print(text);
            Ok(0)
        }
        Ok(Invocation::Run {
            operation,
            database,
            ignored,
        }) => {
            env.database = database.map(|dir| (side, dir));
            if let Some(argument) = ignored {
                env.print_error(format_args!("Warning: {argument}. Ignoring it"));
            }
            perform(env, operation)
        }
        Err(error) => Err(with_check_status(error, args)),
    };
    let outcome = outcome.and_then(|exit| complete_output(env).map(|()| exit));
    outcome.unwrap_or_else(|failure| {
        for line in failure.lines(side) {
            env.print_error(env.with_database(&line));
        }
        failure.exit()
    })
}

/// Runs `--check`. Returns the exit status.
fn check(env: &mut Env<'_>, format: Format) -> Result<u8, Failure> {
    let mut findings = Findings::of(Side::Node);
    node::check::check(env, &mut findings);
    let result = findings.show(env, format);
    // The results use 1 and 2.
    complete_output(env).map_err(|failure| failure.exiting_with(3))?;
    Ok(result)
}

/// Changes the exit status of an invalid command line with `--check` to 3. The results of `--check`
/// use 1 and 2.
fn with_check_status(error: Failure, args: &[OsString]) -> Failure {
    let checks = args.iter().any(|arg| arg == "--check");
    if checks { error.exiting_with(3) } else { error }
}

/// Fails if the output is incomplete. A reader like `head` may have closed it.
fn complete_output(env: &mut Env<'_>) -> Result<(), Failure> {
    match env.written() {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::failed(format!("Cannot write the output: {error}")))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use qdevice_pki::certs::{Access, Database};
    use std::path::PathBuf;

    /// Temporary directory in place of `/etc/corosync`.
    struct Etc(tempfile::TempDir);

    impl Etc {
        fn new() -> Self {
            Self(tempfile::tempdir().unwrap())
        }

        /// Runs a command. Returns exit status, standard output and standard error.
        fn call(&self, side: Side, args: &[&str]) -> (u8, String, String) {
            let (mut out, mut err) = (Vec::new(), Vec::new());
            let mut env = Env {
                program: "PROGRAM".to_owned(),
                etc: self.0.path().to_owned(),
                database: None,
                out: &mut out,
                err: &mut err,
                unwritten: None,
            };
            let args: Vec<_> = args.iter().map(OsString::from).collect();
            let exit = match side {
                Side::Server => qnetd_certutil(&mut env, &args),
                Side::Node => qdevice_net_certutil(&mut env, &args),
            };
            let text = |bytes| String::from_utf8(bytes).unwrap();
            (exit, text(out), text(err))
        }

        fn path(&self, below: &str) -> String {
            self.0.path().join(below).to_str().unwrap().to_owned()
        }
    }

    #[test]
    fn enrols_cluster_without_root() {
        let etc = Etc::new();
        let first = etc.call(Side::Server, &["-i"]);
        if first.2.contains("libsoftokn3.so cannot be loaded") {
            bed::skip::because(&first.2);
            return;
        }
        assert_eq!((first.0, &*first.2), (0, ""));
        let authority = etc.path("qnetd/nssdb/qnetd-cacert.crt");
        let request = etc.path("qdevice/net/nssdb/qdevice-net-node.crq");
        let bundle = etc.path("qdevice/net/nssdb/qdevice-net-node.p12");
        let signed = etc.path("qnetd/nssdb/cluster-c.crt");
        for (side, args, last) in [
            (
                Side::Node,
                &["-i", "-c", &authority][..],
                "Importing CA\n".to_owned(),
            ),
            (
                Side::Node,
                &["-r", "-n", "c"],
                format!("Certificate request stored in {request}\n"),
            ),
            (
                Side::Server,
                &["-s", "-c", &request, "-n", "c"],
                format!("Certificate stored in {signed}\n"),
            ),
            (
                Side::Node,
                &["-M", "-c", &signed],
                format!("Certificate stored in {bundle}\n"),
            ),
            (
                Side::Node,
                &["-m", "-c", &bundle],
                "pk12util: PKCS12 IMPORT SUCCESSFUL\n".to_owned(),
            ),
        ] {
            let (exit, out, err) = etc.call(side, args);
            assert_eq!((exit, &*err), (0, ""), "{args:?}");
            assert!(out.ends_with(&last), "{args:?}: {out}");
        }
        let node = PathBuf::from(etc.path("qdevice/net/nssdb"));
        let database = Database::open(&node, Access::Read).unwrap();
        assert_eq!(database.certificates().unwrap().len(), 2);
    }

    #[test]
    fn usage_succeeds_invalid_option_fails() {
        let etc = Etc::new();
        for side in [Side::Server, Side::Node] {
            for args in [&[][..], &["-h"], &["-h", "-x"], &["-n", "c"]] {
                let (exit, out, err) = etc.call(side, args);
                assert_eq!((exit, &*err), (0, ""));
                assert!(out.starts_with("PROGRAM: [-"), "{out}");
            }
            let run = |args: &[&str]| etc.call(side, args);
            let failure = |exit, text: &str| (exit, String::new(), format!("{text}\n"));
            assert_eq!(run(&["-x", "-h"]), failure(1, "Invalid option: -x"));
            assert_eq!(run(&["-c"]), failure(1, "Option -c requires an argument."));
        }
    }

    #[test]
    fn help_succeeds() {
        let etc = Etc::new();
        for (side, program) in [
            (Side::Server, server_command()),
            (Side::Node, node_command()),
        ] {
            let (exit, out, err) = etc.call(side, &["--help"]);
            assert_eq!((exit, &*err), (0, ""));
            assert_eq!(out, qdevice_system::help(&program));
        }
    }

    #[test]
    fn reports_missing_arguments_first() {
        let etc = Etc::new();
        let failure = |exit, text: &str| (exit, String::new(), format!("{text}\n"));
        let dir = etc.path("");
        let cases = [
            (
                Side::Server,
                &["-s"][..],
                failure(2, "Can't open certificate file "),
            ),
            (
                Side::Server,
                &["-s", "-c", &dir],
                failure(2, "You have to specify cluster name"),
            ),
            (
                Side::Node,
                &["-i", "-c", "/absent"],
                failure(2, "Can't open certificate file /absent"),
            ),
            (
                Side::Node,
                &["-r"],
                failure(2, "You have to specify cluster name"),
            ),
            (
                Side::Node,
                &["-r", "-n", "c"],
                failure(
                    1,
                    "Certificate database doesn't exists. Use PROGRAM -i to create it",
                ),
            ),
            (
                Side::Node,
                &["-Q", "-n", "c"],
                failure(2, "No QNetd server address provided."),
            ),
            (
                Side::Node,
                &["-Q", "-n", "c", "server"],
                failure(2, "No nodes provided."),
            ),
        ];
        for (side, args, expected) in cases {
            assert_eq!(etc.call(side, args), expected, "{args:?}");
        }
    }

    #[test]
    fn rejects_cluster_name_with_slash() {
        let etc = Etc::new();
        let (exit, out, err) = etc.call(Side::Node, &["-r", "-n", "../../x"]);
        assert_eq!((exit, &*out), (2, ""));
        let expected = "corosync-qdevice-net-certutil: the cluster name \"../../x\" cannot be used in a certificate: it \
            contains a slash\n";
        assert_eq!(err, expected);
    }
}
