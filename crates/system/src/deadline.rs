//! Asks sources that may hang: programs, name servers, disks and corosync.
//!
//! A command that only looks runs [`within`] a time limit. The limit applies to every question that
//! its thread asks, and to the questions that those ask in turn. Outside of `within`, a question
//! waits for its answer.

use crate::clock;
use libqdevice::base::{Millis, Time};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// Option of `status` and `metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
pub struct TimeoutOption {
    /// Finish within this time, skipping any checks that take longer
    #[arg(long, value_name = "SECONDS", default_value_t = USUAL_SECONDS, value_parser = clap::value_parser!(u32).range(2..))]
    timeout: u32,
}

impl Default for TimeoutOption {
    fn default() -> Self {
        Self {
            timeout: USUAL_SECONDS,
        }
    }
}

impl TimeoutOption {
    /// Returns the time limit for the questions. It leaves time for the start of the program, and
    /// for its output.
    pub const fn limit(self) -> Millis {
        Millis(self.timeout.saturating_mul(1_000) - 400)
    }
}

const USUAL_SECONDS: u32 = 2;

/// Time limit of `doctor`, which promises 10 s.
pub const DOCTOR: Millis = Millis(9_300);

/// Part of [`DOCTOR`] for the first questions. The rest is enough for a test connection that times
/// out.
pub const DOCTOR_FIRST_PART: Millis = Millis(3_500);

/// Time in milliseconds that a question keeps for its own answer after one of its sources was late.
const MARGIN: u64 = 150;

/// A source that has not answered in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0} did not respond in time")]
pub struct Late(String);

#[derive(Debug, Clone, Default)]
struct Limit {
    end: Option<Time>,
    late_sources: Arc<Mutex<BTreeSet<String>>>,
}

thread_local! {
    static LIMIT: RefCell<Option<Limit>> = const { RefCell::new(None) };
}

/// Threads of the late questions, by their source. A thread cannot be cancelled, so a source gets
/// no second one.
static OVERDUE: Mutex<BTreeMap<String, JoinHandle<()>>> = Mutex::new(BTreeMap::new());

impl Limit {
    fn current() -> Self {
        LIMIT.with_borrow(Clone::clone).unwrap_or_default()
    }

    fn apply<T>(self, work: impl FnOnce() -> T) -> T {
        let outer = LIMIT.replace(Some(self));
        let result = work();
        LIMIT.set(outer);
        result
    }
}

/// Runs `work` with a time limit for its questions. An outer limit stays if it ends sooner.
pub fn within<T>(time: Millis, work: impl FnOnce() -> T) -> T {
    let mut limit = Limit::current();
    let end = clock::now().after(time);
    limit.end = Some(limit.end.map_or(end, |outer| outer.min(end)));
    limit.apply(work)
}

/// Runs `work` without adding to the [`late_sources`]. The caller reports a missing answer itself,
/// or does not need it.
pub fn unlisted<T>(work: impl FnOnce() -> T) -> T {
    let limit = Limit {
        late_sources: Arc::default(),
        ..Limit::current()
    };
    limit.apply(work)
}

/// Returns the sources that were late since the outermost [`within`] has begun.
pub fn late_sources() -> Vec<String> {
    lock(&Limit::current().late_sources)
        .iter()
        .cloned()
        .collect()
}

/// Returns the time until the limit. `None` if there is no limit.
pub fn time_left() -> Option<Duration> {
    let end = Limit::current().end?;
    Some(Duration::from_millis(end.since(clock::now())))
}

/// A question that runs beside its caller.
#[derive(Debug)]
pub struct Question<T> {
    source: String,
    state: State<T>,
}

#[derive(Debug)]
enum State<T> {
    Asked(Receiver<T>, JoinHandle<()>),
    /// The source has not answered an earlier question yet.
    Overdue,
    /// Earlier questions have used up the time.
    NoTime,
}

/// Starts a question. `source` names it for people, and tells it from all other questions.
pub fn ask<T: Send + 'static>(
    source: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Question<T> {
    let is_overdue = lock(&OVERDUE)
        .get(source)
        .is_some_and(|thread| !thread.is_finished());
    let state = if is_overdue {
        State::Overdue
    } else if time_left() == Some(Duration::ZERO) {
        State::NoTime
    } else {
        let mut limit = Limit::current();
        limit.end = limit
            .end
            .map(|end| Time::from_millis(end.as_millis().saturating_sub(MARGIN)));
        let (sender, answer) = mpsc::channel();
        // After the limit, nobody receives the answer.
        let thread = thread::spawn(move || drop(sender.send(limit.apply(work))));
        State::Asked(answer, thread)
    };
    Question {
        source: source.to_owned(),
        state,
    }
}

impl<T> Question<T> {
    /// Waits for the answer until the limit.
    pub fn answer(self) -> Result<T, Late> {
        match self.state {
            State::Asked(answer, thread) => {
                if let Ok(answer) = answer.recv_timeout(time_left().unwrap_or(Duration::MAX)) {
                    return Ok(answer);
                }
                lock(&OVERDUE).insert(self.source.clone(), thread);
            }
            // The source that has used up the time is listed already.
            State::NoTime if !late_sources().is_empty() => return Err(Late(self.source)),
            State::NoTime | State::Overdue => {}
        }
        lock(&Limit::current().late_sources).insert(self.source.clone());
        Err(Late(self.source))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_source_costs_no_other_answer() {
        let (_open, never) = mpsc::channel::<()>();
        within(TimeoutOption::default().limit(), || {
            let disk = ask("disk", move || never.recv());
            let daemon = ask("daemon", || 7);
            assert!(disk.answer().is_err());
            assert_eq!(daemon.answer(), Ok(7));
            assert!(ask("next", || 8).answer().is_err());
            assert_eq!(late_sources(), ["disk"]);
        });
        assert_eq!((time_left(), late_sources().len()), (None, 0));
    }

    #[test]
    fn source_is_asked_again_after_its_answer() {
        let (open, closed) = mpsc::channel::<()>();
        assert!(within(Millis(500), || ask("name", move || closed.recv()).answer()).is_err());
        assert!(ask("name", || 7).answer().is_err());
        drop(open);
        while !lock(&OVERDUE)["name"].is_finished() {
            thread::yield_now();
        }
        assert_eq!(ask("name", || 7).answer(), Ok(7));
    }
}
