//! Reads `status` and the first fix of the doctor on a node.

use super::follow::Reader;
use super::list::Line;
use super::machines::Machines;
use crate::cluster::EVENT_TIMEOUT;
use crate::interrupt;
use anyhow::{Context as _, Result, ensure};
use libqdevice::report::Code;

pub(super) const SURVIVES: &str = "The cluster survives any single failure.";

/// Waits until `status` on a node has all these words. Returns its output.
pub(super) fn says(machines: Machines<'_>, node: &str, words: &[&str]) -> Result<String> {
    let mut text = String::new();
    let found = interrupt::until(&format!("{words:?} on {node}"), EVENT_TIMEOUT, || {
        text = machines.run(node, "corosync-qdevice-tool status || true")?;
        Ok(words.iter().all(|one| text.contains(one)).then_some(()))
    });
    found.with_context(|| text.clone())?;
    ensure!(
        words.contains(&SURVIVES) || !text.contains(SURVIVES),
        "{text}"
    );
    Ok(text)
}

/// Waits until the first finding of the doctor has this code. Returns its fix.
pub(super) fn first_fix(machines: Machines<'_>, node: &str, code: Code) -> Result<String> {
    machines.until(node, code.word(), |problems| {
        problems
            .first()
            .filter(|one| one.code == code)?
            .remedy
            .clone()
    })
}

/// Follows the first fix, after which every node must be content.
pub(super) fn cure(machines: Machines<'_>, here: &str, code: Code, lines: &[Line]) -> Result<()> {
    let fix = first_fix(machines, here, code)?;
    Reader {
        machines,
        here,
        lines,
    }
    .follow(&fix)?;
    expect_content(machines)
}

pub(super) fn expect_content(machines: Machines<'_>) -> Result<()> {
    machines.until_healthy()?;
    for id in machines.0.ids() {
        says(machines, &format!("n{id}"), &[SURVIVES])?;
    }
    Ok(())
}
