use super::failure::Failure;
use super::server_pool::ServerPool;
use super::statistics::Statistics;
use crate::trace::{Scenario, Step};

/// Removes and simplifies steps while the scenario still fails in the same way.
///
/// # Errors
///
/// A server cannot be started.
pub fn shrink(
    pool: &mut ServerPool,
    scenario: &Scenario,
    failure: Box<Failure>,
) -> anyhow::Result<(Scenario, Box<Failure>)> {
    let mut best = (scenario.clone(), failure);
    best.0.steps.truncate(best.1.at + 1);
    let mut budget = 600_u32;
    loop {
        let before = best.0.steps.len();
        let mut size = before.div_ceil(2).max(1);
        loop {
            let mut start = 0;
            while start < best.0.steps.len() && budget > 0 {
                let mut fewer = best.0.clone();
                let end = (start + size).min(fewer.steps.len());
                fewer.steps.drain(start..end);
                budget -= 1;
                if !improve(pool, &mut best, fewer)? {
                    start += size;
                }
            }
            if size == 1 {
                break;
            }
            size = size.div_ceil(2);
        }
        simplify(pool, &mut best, &mut budget)?;
        if best.0.steps.len() == before || budget == 0 {
            return Ok(best);
        }
    }
}

/// Simplifies steps that send messages: removes messages and no longer splits them into segments.
fn simplify(
    pool: &mut ServerPool,
    best: &mut (Scenario, Box<Failure>),
    budget: &mut u32,
) -> anyhow::Result<()> {
    for at in 0..best.0.steps.len() {
        let Some(Step::Send { from, frames, cuts }) = best.0.steps.get(at).cloned() else {
            continue;
        };
        let mut simpler = Vec::new();
        if !cuts.is_empty() {
            simpler.push(frames.clone());
        }
        if frames.len() > 1 {
            for skip in 0..frames.len() {
                let mut fewer = frames.clone();
                fewer.remove(skip);
                simpler.push(fewer);
            }
        }
        for frames in simpler {
            if *budget == 0 {
                return Ok(());
            }
            *budget -= 1;
            let mut next = best.0.clone();
            next.steps[at] = Step::Send {
                from: from.clone(),
                frames,
                cuts: Vec::new(),
            };
            if improve(pool, best, next)? {
                break;
            }
        }
    }
    Ok(())
}

/// Runs a smaller scenario. Keeps it if it fails in the same way.
fn improve(
    pool: &mut ServerPool,
    best: &mut (Scenario, Box<Failure>),
    smaller: Scenario,
) -> anyhow::Result<bool> {
    match pool.run(&smaller, &mut Statistics::default())? {
        Err(failure) if failure.fault.is_like(&best.1.fault) => {
            *best = (smaller, failure);
            best.0.steps.truncate(best.1.at + 1);
            Ok(true)
        }
        Ok(()) | Err(_) => Ok(false),
    }
}
