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

use crate::cluster::Cluster;
use crate::harness::failure;
use crate::interrupt;
use crate::program::{Pairing, Programs};
use crate::run_folder::RunFolder;
use actions::Session;
use anyhow::Result;
use libtest_mimic::{Arguments, Trial};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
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
    #[must_use]
    pub fn observe(self, cells: Vec<Cell>) -> ExitCode {
        let arguments = Arguments {
            test_threads: Some(self.jobs),
            ..Arguments::default()
        };
        let run = Arc::new(self);
        let trials = cells.into_iter().map(|cell| {
            let run = run.clone();
            Trial::test(cell.name.clone(), move || {
                run.observe_cell(&cell).map_err(failure)
            })
        });
        libtest_mimic::run(&arguments, trials.collect()).exit_code()
    }

    fn observe_cell(&self, cell: &Cell) -> Result<()> {
        static STARTING: Mutex<()> = Mutex::new(());
        let turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
        interrupt::pause(START_INTERVAL)?;
        drop(turn);
        let folder = RunFolder::new()?;
        self.record.remove(cell)?;
        let mut cluster = Cluster::new(&folder, &self.programs, OURS, situation::conf(cell))?;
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
