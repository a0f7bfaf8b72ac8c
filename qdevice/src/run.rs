//! Runs the daemon from its command line to its exit status.

use crate::hub::Ended;
use crate::left_vote;
use crate::start::{leave, prepare};
use qdevice_corosync::{Corosync, Library};
use qdevice_system::daemon_options::qdevice::{
    self as cli, CliError, Invocation, NAME, Options, USAGE,
};
use qdevice_system::detach::{Readiness, is_daemon, start_daemon};
use qdevice_system::log::{Log, Place, tell};
use qdevice_system::notify::hooks::run_as_child;
use qdevice_system::{help_hint, options, show_help, show_version, systemd};
use std::ffi::OsString;
use std::fmt::Display;
use std::io::{self, Write as _};
use std::process::ExitCode;

/// Runs the program. `args` starts with its name.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let args: Vec<OsString> = args.into_iter().collect();
    if let Some(code) = run_as_child(&args) {
        return code;
    }
    let options = match cli::read(args.clone()) {
        Ok(Invocation::Run(options)) => options,
        Ok(Invocation::ShowHelp) => return show_help(&cli::command()),
        Ok(Invocation::ShowVersion) => return show_version(&cli::command()),
        Ok(Invocation::ShowUsage) => return usage(),
        Err(refused) => {
            print_error(&refused);
            return match refused {
                CliError::Option(_) => usage(),
                CliError::Setting(_) | CliError::NotUtf8(_) => ExitCode::FAILURE,
            };
        }
    };
    if !is_daemon() {
        if let Some(text) = options::ignored(&cli::command(), &args) {
            print_error(&text);
        }
    }
    if options.place == Place::Foreground {
        return serve(&options, None);
    }
    match Readiness::of_daemon() {
        Ok(Some(readiness)) => serve(&options, Some(readiness)),
        // This is the parent process, which exits as soon as the daemon is ready.
        Ok(None) => start_daemon().map_or_else(|error| print_error(&error), |()| ExitCode::SUCCESS),
        Err(error) => print_error(&error),
    }
}

/// Connects to the local corosync and runs the daemon.
fn serve(options: &Options, readiness: Option<Readiness>) -> ExitCode {
    let runtime = match tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => return print_error(&error),
    };
    let code = runtime.block_on(async {
        match Library::open(options.settings.max_cs_try_again).await {
            Ok(corosync) => daemon(corosync, options, readiness).await,
            Err(fault) => report_failure(&fault, readiness),
        }
    });
    // Do not wait for a slow name server.
    runtime.shutdown_background();
    code
}

/// Runs the daemon with any implementation of [`Corosync`].
///
/// Needs a runtime. May be called only once per process.
pub async fn daemon(
    mut corosync: impl Corosync,
    options: &Options,
    mut readiness: Option<Readiness>,
) -> ExitCode {
    let log = match Log::start(NAME, options.place, options.debug) {
        Ok(log) => log,
        Err(error) => {
            return report_failure(
                &format_args!("Can't initialize logging: {error}"),
                readiness,
            );
        }
    };
    let ended = match prepare(&mut corosync, options, &log, &mut readiness).await {
        Ok((lock, start)) => {
            let ended = start.run(&mut corosync).await;
            systemd::stopping();
            corosync.finish_registration().await;
            match &ended {
                Ok(Ended::Restarting(vote))
                    if left_vote::store(&options.settings.lock_file, vote) => {}
                Ok(Ended::Unregistered | Ended::RestartingEarly) => {}
                _ => leave(&mut corosync).await,
            }
            // Keep the lock until the device is unregistered. Another instance may then register
            // its own.
            drop(lock);
            ended
        }
        Err(fault) => Err(fault),
    };
    match ended {
        Ok(
            Ended::Requested | Ended::Unregistered | Ended::Restarting(_) | Ended::RestartingEarly,
        ) => ExitCode::SUCCESS,
        Ok(Ended::Failed) => ExitCode::FAILURE,
        Err(fault) => {
            tell(fault.level, &fault.text);
            if let Some(readiness) = readiness {
                readiness.failed(&fault.text);
            }
            ExitCode::FAILURE
        }
    }
}

fn usage() -> ExitCode {
    // A reader like `head` may have closed the pipe.
    let _ = write!(io::stdout(), "{USAGE}{}", help_hint(NAME));
    ExitCode::FAILURE
}

fn print_error(text: &impl Display) -> ExitCode {
    eprintln!("{NAME}: {text}");
    ExitCode::FAILURE
}

/// Reports an error that occurred before logging was started.
fn report_failure(reason: &impl Display, readiness: Option<Readiness>) -> ExitCode {
    match readiness {
        Some(readiness) => readiness.failed(&reason.to_string()),
        None => {
            print_error(reason);
        }
    }
    ExitCode::FAILURE
}
