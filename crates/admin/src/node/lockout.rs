//! Warns if a change of the database locks a working node out.
//!
//! The daemon keeps its connection, so the administrator would otherwise notice that only at the
//! next failure.

use crate::node::check::NodeConf;
use crate::node::daemon::identity;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use qdevice_pki::certs::Side;

/// Makes a change of the database. Warns if an arbiter of the node has accepted it before, and none
/// does now.
pub fn watch(
    env: &mut Env<'_>,
    change: impl FnOnce(&mut Env<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let before = accepting_arbiter(env);
    change(env)?;
    if let Some(arbiter) = before.filter(|_| accepting_arbiter(env).is_none()) {
        env.print_error(format_args!(
            "Warning: the arbiter {arbiter} no longer accepts this node. The node will lose its vote when it next connects, \
             unless it gets a working certificate first. Run corosync-qdevice-net-certutil --check when you have finished"
        ));
    }
    Ok(())
}

fn accepting_arbiter(env: &Env<'_>) -> Option<String> {
    let dir = env.database(Side::Node);
    let identity = identity(&dir).ok()?;
    // Cluster tools change a database that has no certificate yet, and must not wait for an arbiter
    // then.
    identity.own.as_ref().ok()?;
    let conf =
        NodeConf::loaded().or_else(|| NodeConf::read(&env.etc.join("corosync.conf")).ok())?;
    conf.accepting_server(&identity)
}
