//! Compares the behaviour of two releases on real corosync.
//! `tests/programs/released/comparison/README.md` explains the use.
//!
//! ```text
//! cell         the table: a situation and a task in each line
//! task         the commands that change something
//! situation    brings a cluster into the situation of a cell
//! actions      runs the actions of a cell
//! observation  the result of an action, and the files of a release
//! judge        finds the differences between two releases, and their reasons
//! ```

mod actions;
mod cell;
mod judge;
mod observation;
mod situation;
mod task;

pub use cell::Cell;
pub use judge::{Judgement, judge};
pub use observation::Record;

use super::Outcome;
use crate::clock::Moment;
use crate::cluster::Cluster;
use crate::interrupt;
use crate::program::{Pairing, Programs};
use crate::report::{Report, Tally};
use crate::run_folder::RunFolder;
use actions::Session;
use anyhow::Result;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Time between the starts of two clusters. Each needs most processor time in its first seconds.
const START_INTERVAL: Duration = Duration::from_secs(4);

/// A run of the table with the programs of one release.
#[derive(Debug)]
pub struct Run {
    /// Programs of the release.
    pub programs: Programs,
    /// Its plugin for Nagios.
    pub plugin: PathBuf,
    /// Directory for the observations.
    pub record: Record,
    /// Number of clusters at a time.
    pub jobs: usize,
}

impl Run {
    /// Observes each cell once. A cell fails only if it cannot be observed, and then has only a
    /// log.
    pub fn observe(&self, cells: &[Cell]) -> Result<Tally> {
        let (folder, report) = (RunFolder::new()?, Report::default());
        let queue = Mutex::new(cells.iter());
        let next = || {
            let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
            let cell = queue.next()?;
            interrupt::pause(START_INTERVAL).ok()?;
            Some(cell)
        };
        std::thread::scope(|threads| {
            for _ in 0..self.jobs {
                threads.spawn(|| {
                    while let Some(cell) = next() {
                        let began = Moment::now();
                        let result = self.observe_cell(&folder, cell);
                        let outcome = result.map(|()| Outcome::default());
                        report.ended(&cell.name, OURS, Moment::now().since(began), outcome);
                    }
                });
            }
        });
        Ok(report.tally())
    }

    fn observe_cell(&self, folder: &RunFolder, cell: &Cell) -> Result<()> {
        self.record.remove(cell)?;
        let mut cluster = Cluster::new(folder, &self.programs, OURS, situation::conf(cell))?;
        let mut log = String::new();
        let observed = situation::with(&mut cluster, cell, &self.plugin, |cluster, variables| {
            Session::new(cluster, cell, variables, &mut log).play()
        });
        self.record.write_log(cell, &(log + &cluster.logs()))?;
        self.record.write(cell, &observed?)
    }
}

/// Programs of every host for which a cell does not name the C program.
const OURS: Pairing = Pairing::WITH_OURS[0];
