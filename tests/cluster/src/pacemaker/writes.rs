//! The test service, and its record of when it ran on which node.
//!
//! Each start of the service writes the time to a new file, several times per second.

use crate::clock::Moment;
use crate::interrupt;
use anyhow::{Context as _, Result, ensure};
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

/// Time between two writes.
const PERIOD: Duration = Duration::from_millis(200);

/// Time without a write after which the service counts as stopped.
const SILENCE: Duration = Duration::from_secs(2);

/// Runs the service until it is killed.
pub fn write(path: &Path) -> Result<()> {
    let mut file = File::create(path).with_context(|| path.display().to_string())?;
    loop {
        file.write_all(format!("{}\n", Moment::now()).as_bytes())?;
        interrupt::pause(PERIOD)?;
    }
}

/// One run of the service, from a start to its last write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Run {
    first: Moment,
    last: Moment,
    node: u32,
}

/// Runs of the service up to a moment, ordered by their start.
#[derive(Debug)]
pub struct Writes {
    runs: Vec<Run>,
    read_at: Moment,
}

impl Writes {
    /// Reads the files of a directory. Their names start with the node's name and a dot.
    pub(super) fn read(folder: &Path) -> Result<Self> {
        let read_at = Moment::now();
        let mut runs = Vec::new();
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let node = path.file_stem().and_then(|name| node_id(name.to_str()?));
            let node = node.with_context(|| format!("{} names no node", path.display()))?;
            let text = fs::read_to_string(&path)?;
            let complete = text.rsplit_once('\n').unwrap_or_default().0;
            let time = |line: Option<&str>| line?.parse().ok().map(Moment::from_millis);
            let times = time(complete.lines().next()).zip(time(complete.lines().next_back()));
            runs.extend(times.map(|(first, last)| Run { first, last, node }));
        }
        runs.sort();
        Ok(Self { runs, read_at })
    }

    /// Returns the node on which the service runs.
    #[must_use]
    pub fn node(&self) -> Option<u32> {
        let run = self.runs.last()?;
        (self.read_at.since(run.last) < SILENCE).then_some(run.node)
    }

    /// Returns the time of the last write.
    #[must_use]
    pub fn last(&self) -> Option<Moment> {
        self.runs.last().map(|run| run.last)
    }

    /// Returns the time without service before each start after `since`.
    #[must_use]
    pub fn gaps(&self, since: Moment) -> Vec<Duration> {
        let pairs = self.runs.iter().zip(self.runs.iter().skip(1));
        pairs
            .filter(|(_, next)| next.first > since)
            .map(|(run, next)| next.first.since(run.last))
            .collect()
    }

    /// Returns the time for which the service ran on two nodes at once.
    pub(super) fn overlap(&self) -> Duration {
        let pairs = self.runs.iter().zip(self.runs.iter().skip(1));
        pairs
            .map(|(run, next)| run.last.min(next.last).since(next.first))
            .sum()
    }

    /// Fails if the service ran on two nodes at once.
    pub(super) fn check_one_writer(&self) -> Result<()> {
        for (run, next) in self.runs.iter().zip(self.runs.iter().skip(1)) {
            ensure!(
                run.node == next.node || run.last < next.first,
                "two writers: node {} wrote for {:?} after node {} had started",
                run.node,
                run.last.since(next.first),
                next.node
            );
        }
        Ok(())
    }
}

/// Returns the id of a node with a name such as `n1`.
pub(super) fn node_id(name: &str) -> Option<u32> {
    name.strip_prefix('n')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writes(runs: &[(u32, u64, u64)], read_at: u64) -> Writes {
        let runs = runs.iter().map(|&(node, first, last)| Run {
            first: Moment::from_millis(first),
            last: Moment::from_millis(last),
            node,
        });
        Writes {
            runs: runs.collect(),
            read_at: Moment::from_millis(read_at),
        }
    }

    #[test]
    fn overlapping_runs_are_two_writers() {
        let check = |start| writes(&[(1, 0, 5_000), (2, start, 9_000)], 9_000).check_one_writer();
        assert!(check(5_200).is_ok());
        assert!(check(4_800).is_err());
    }

    #[test]
    fn gaps_count_from_the_fault() {
        let writes = writes(
            &[(2, 0, 900), (1, 1_000, 5_000), (2, 12_000, 13_000)],
            13_100,
        );
        let gaps = writes.gaps(Moment::from_millis(4_000));
        assert_eq!(
            (gaps, writes.node()),
            (vec![Duration::from_secs(7)], Some(2))
        );
    }

    #[test]
    fn silent_service_runs_nowhere() {
        assert_eq!(writes(&[(1, 0, 5_000)], 8_000).node(), None);
    }
}
