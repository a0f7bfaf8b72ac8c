//! `--backup`, `--move` and `--restore`, which containers need because they can use a pipe. They
//! call the same procedures as the commands of `corosync-qnetd-tool`.

use qdevice_admin::ArbiterSite;
use qdevice_admin::server::archive::Backup;
use qdevice_admin::server::backup::{self, secrecy_warning};
use qdevice_admin::server::restore::{self, Restored};
use qdevice_admin::server::revocation::fault_of_list;
use qdevice_admin::shared::env::Env;
use qdevice_admin::shared::failure::Failure;
use qdevice_system::problem::Problem;
use qdevice_system::secret_output;
use std::io::{self, IsTerminal as _};
use std::path::Path;

pub(crate) fn backup(env: &mut Env<'_>, site: &ArbiterSite, file: &Path) -> Result<(), Failure> {
    prepare_output(file)?;
    let left_out = backup::backup(site, file, env.out)?;
    warn_of_invalid_list(env, site);
    for warning in left_out {
        env.print_error(warning);
    }
    env.print_error(secrecy_warning(file));
    Ok(())
}

pub(crate) fn relocate(env: &mut Env<'_>, site: &ArbiterSite, file: &Path) -> Result<(), Failure> {
    prepare_output(file)?;
    let moved = backup::relocate(site, file, env.out)?;
    for warning in &moved.left_out {
        env.print_error(warning);
    }
    env.print_error(moved.next_steps(file, "corosync-qnetd-certutil --restore"));
    Ok(())
}

/// Fails if the archive would go to a terminal, which changes its bytes. `docker exec -t` has one,
/// also before a `>`. Makes a redirected file private.
fn prepare_output(file: &Path) -> Result<(), Failure> {
    if file != Path::new("-") {
        return Ok(());
    }
    if io::stdout().is_terminal() {
        let reason =
            "The output is a terminal, which would corrupt the backup. Nothing was changed";
        let fix = "redirect it with >FILE, and omit the -t option of docker, podman or ssh. With docker compose, add -T";
        return Err(Failure::from(Problem::by_hand(reason, fix)).exiting_with(2));
    }
    Ok(secret_output::make_private()?)
}

pub(crate) fn restore(env: &mut Env<'_>, site: &ArbiterSite, file: &Path) -> Result<(), Failure> {
    let announce = |lines: Vec<String>| env.print(lines.join("\n"));
    let (restored, settings) = restore::restore(site, &Backup::read(file)?, announce)?;
    warn_of_invalid_list(env, site);
    for sentence in settings {
        env.print(sentence);
    }
    match restored {
        Restored::Merged(merged) => {
            env.print(format_args!("{merged} Start it: {}", site.control("start")));
        }
        Restored::Replaced { old } => {
            if let Some(old) = old {
                let old = old.display();
                env.print(format_args!("The previous database was moved to {old}"));
                // Only a signed certificate leaves a trace, and only on the machine that has signed
                // it.
                env.print_error(
                    "Warning: that database uses a different CA. If nodes still use it, they will lose their vote when the \
                     arbiter starts. In that case, put it back first",
                );
            }
            env.print(format_args!(
                "This arbiter now has the identity from the backup.\n\
                 Two arbiters must never run under the same name or address, because both halves of a cluster could get the \
                 vote.\n\
                 Start it: {}\n\
                 If its address has changed, run on each node: corosync-qdevice-tool arbiters set HOST..., listing all \
                 arbiters of the cluster", site.control("start"))
            );
        }
    }
    Ok(())
}

fn warn_of_invalid_list(env: &mut Env<'_>, site: &ArbiterSite) {
    if let Some(warning) = fault_of_list(&site.database) {
        env.print_error(warning);
    }
}
