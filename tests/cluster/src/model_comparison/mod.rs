//! Compares the model of votequorum, which simulator and model checker use, with real corosync.
//!
//! A seed determines the settings and the steps of a sequence. After each step, the real nodes must
//! show what the model allows.

pub mod device;
mod sequence;

use crate::interrupt;
use crate::run_folder::RunFolder;
use anyhow::{Context as _, Error, Result};
use sequence::{Disturbed, Nodes};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use votequorum::{Comparison, Draw, Step, parse_trace};

/// Number of steps of a random sequence.
const STEPS: usize = 40;

/// Sequences to compare.
#[derive(Debug)]
pub struct Campaign {
    /// Sequences to run.
    pub sequences: Vec<Sequence>,
    /// Number of sequences at a time.
    pub jobs: usize,
    /// Directory for the traces.
    pub keep: Option<PathBuf>,
}

/// Origin of the steps of a sequence.
#[derive(Debug)]
pub enum Sequence {
    /// Random steps with this seed.
    Seed(u64),
    /// The steps of a trace. Its times and observations are ignored.
    Trace(PathBuf),
}

/// Returns the step after those of a comparison, or `None` at the end.
type NextStep = Box<dyn FnMut(&Comparison) -> Option<Step>>;

impl Sequence {
    fn name(&self) -> String {
        match self {
            Self::Seed(seed) => format!("seed-{seed}"),
            Self::Trace(path) => path
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
        }
    }

    /// Takes the steps. Returns the first difference.
    fn compare(&self, mut nodes: Nodes, comparison: &mut Comparison) -> Result<Option<String>> {
        let mut next: NextStep = match self {
            Self::Seed(seed) => {
                let mut draw = Draw::new(*seed);
                Box::new(move |so_far| (so_far.steps < STEPS).then(|| draw.next(so_far)))
            }
            Self::Trace(path) => {
                let trace = std::fs::read_to_string(path)?;
                let mut steps = parse_trace(&trace).map_err(Error::msg)?.into_iter();
                Box::new(move |_| steps.next().map(|(_, step, _)| step))
            }
        };
        while let Some(step) = next(comparison) {
            let taken = nodes.take(&step, comparison);
            let (at, shown) = taken.with_context(|| format!("{step:?}"))?;
            if let Err(difference) = comparison.add(at, &step, &shown) {
                return Ok(Some(difference));
            }
        }
        Ok(None)
    }
}

/// Result of a sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Agrees,
    Differs,
    /// The real nodes did not take a step as planned, so the sequence says nothing about the model.
    Disturbed,
    /// A program of the test has failed.
    Failed,
}

impl Verdict {
    const fn word(self) -> &'static str {
        match self {
            Self::Agrees => "agrees",
            Self::Differs => "differs",
            Self::Disturbed => "disturbed",
            Self::Failed => "failed",
        }
    }
}

impl Campaign {
    /// Runs all sequences and prints their results. Returns whether none differs or fails, and most
    /// were not disturbed.
    ///
    /// # Panics
    ///
    /// The model has panicked.
    pub fn run(&self, helper: &Path) -> Result<bool> {
        let folder = RunFolder::new()?;
        if let Some(keep) = &self.keep {
            std::fs::create_dir_all(keep)?;
        }
        let queue = Mutex::new(self.sequences.iter());
        let next = || {
            interrupt::check().ok()?;
            queue.lock().ok()?.next()
        };
        let job = || {
            let results = std::iter::from_fn(next).map(|one| self.play(helper, &folder, one));
            results.collect::<Vec<_>>()
        };
        let results: Vec<(Verdict, Comparison)> = std::thread::scope(|threads| {
            let jobs: Vec<_> = (0..self.jobs).map(|_| threads.spawn(job)).collect();
            let results = jobs
                .into_iter()
                .map(|job| job.join().expect("the model does not panic"));
            results.flatten().collect()
        });
        let with = |verdict| results.iter().filter(move |(it, _)| *it == verdict);
        let verdicts = [
            Verdict::Agrees,
            Verdict::Differs,
            Verdict::Disturbed,
            Verdict::Failed,
        ];
        let [agree, differ, disturbed, failed] = verdicts.map(|verdict| with(verdict).count());
        let open: usize = with(Verdict::Agrees).map(|(_, it)| it.open_steps).sum();
        let steps: usize = with(Verdict::Agrees).map(|(_, it)| it.steps).sum();
        println!(
            "{agree} sequences agree, {differ} differ, {disturbed} were disturbed, {failed} failed. \
             The model allowed more than one result in {open} of {steps} steps."
        );
        Ok(differ + failed == 0 && agree > disturbed)
    }

    fn play(
        &self,
        helper: &Path,
        folder: &RunFolder,
        sequence: &Sequence,
    ) -> (Verdict, Comparison) {
        let mut comparison = Comparison::default();
        let name = sequence.name();
        let nodes = Nodes::new(helper, folder.next_cluster());
        let compared = nodes.and_then(|nodes| sequence.compare(nodes, &mut comparison));
        let (mut verdict, mut why) = match compared {
            Ok(None) => (Verdict::Agrees, String::new()),
            Ok(Some(difference)) => (
                Verdict::Differs,
                format!("\n{}{difference}", comparison.trace()),
            ),
            Err(error) if error.is::<Disturbed>() => (Verdict::Disturbed, format!("{error:#}")),
            Err(error) => (Verdict::Failed, format!("{error:#}")),
        };
        if let Some(keep) = &self.keep {
            let path = keep.join(format!("{name}.txt"));
            if let Err(error) = std::fs::write(&path, comparison.trace()) {
                (verdict, why) = (Verdict::Failed, format!("{}: {error}", path.display()));
            }
        }
        let steps = comparison.steps;
        println!("{:<9} {name}, {steps} steps {why}", verdict.word());
        (verdict, comparison)
    }
}
