use super::fields::{Fields, is_connection_to};
use super::line::Line;
use crate::clock;
use libqdevice::base::{Level, LogRateLimit, Repeats, Time};
use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Queue between the threads that log and the thread that writes.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    queue: Mutex<Queue>,
    /// Wakes the writing thread when there are lines or a flush is waiting.
    asked: Condvar,
    /// Wakes a waiting flush when the lines taken from the queue are written.
    written: Condvar,
}

#[derive(Debug, Default)]
struct Queue {
    lines: VecDeque<Line>,
    /// Counts repetitions of lines, to suppress them.
    log_rate_limit: LogRateLimit<Line>,
    /// Number of lines lost since the queue was last emptied.
    lost: usize,
    writer: Writer,
    /// Whether a flush is waiting.
    is_urgent: bool,
}

/// State of the writing thread.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Writer {
    /// Waits for a line and must be woken.
    Waiting,
    /// Has taken lines from the queue and is writing them.
    Writing,
    /// Pauses after writing. Then it checks the queue without being woken.
    #[default]
    Pausing,
}

impl Backlog {
    /// Queues a line, or only counts it if it is rate-limited. Never waits for the writing thread.
    pub(super) fn push(&self, line: Line) {
        let mut queue = self.lock();
        let deadline = queue.log_rate_limit.next_deadline();
        if line.fields.repeats == Repeats::Counted {
            queue.count(clock::now(), line);
        } else {
            queue.append(line);
        }
        let has_work = !queue.is_empty() || queue.log_rate_limit.next_deadline() != deadline;
        // Saves a system call if the thread checks the queue by itself.
        if has_work && queue.writer == Writer::Waiting {
            queue.writer = Writer::Pausing;
            self.asked.notify_one();
        }
    }

    /// Queues the counts of the failures of a peer that works again.
    pub(super) fn end_counts(&self, peer: &str) {
        let mut queue = self.lock();
        for (last, count) in queue
            .log_rate_limit
            .release_subjects(|subject| is_connection_to(subject, peer))
        {
            queue.append(last.repeated(count));
            self.asked.notify_one();
        }
    }

    /// Writes lines forever, in batches with a short pause between them.
    ///
    /// When thousands of nodes reconnect, waking up for each line would cost more than writing it.
    pub(super) fn drain(&self, mut write: impl FnMut(&[Line])) {
        loop {
            write(&self.take());
            let mut queue = self.lock();
            queue.writer = Writer::Pausing;
            self.written.notify_all();
            let waits = |queue: &mut Queue| !queue.is_urgent;
            drop(self.asked.wait_timeout_while(queue, PAUSE, waits));
        }
    }

    /// Waits until all lines are written, but not longer than `patience`.
    pub(super) fn flush(&self, patience: Duration) {
        let mut queue = self.lock();
        for (last, count) in queue.log_rate_limit.release() {
            queue.append(last.repeated(count));
        }
        queue.is_urgent = true;
        self.asked.notify_one();
        let unwritten = |queue: &mut Queue| queue.writer == Writer::Writing || !queue.is_empty();
        let waited = self.written.wait_timeout_while(queue, patience, unwritten);
        // Callers do not need to know whether all lines were written in time.
        waited.unwrap_or_else(PoisonError::into_inner).0.is_urgent = false;
    }

    /// Takes all lines from the queue. Waits if there are none.
    fn take(&self) -> Vec<Line> {
        let mut queue = self.lock();
        while queue.is_empty() {
            let now = clock::now();
            let next = queue.log_rate_limit.next_deadline();
            if next.is_some_and(|next| next <= now) {
                queue.append_counts(now);
                continue;
            }
            queue.writer = Writer::Waiting;
            let wait = next.map_or(LONGEST_WAIT, |next| Duration::from_millis(next.since(now)));
            let waited = self.asked.wait_timeout(queue, wait);
            queue = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        queue.writer = Writer::Writing;
        let mut lines = Vec::from(std::mem::take(&mut queue.lines));
        match std::mem::take(&mut queue.lost) {
            0 => {}
            lost => lines.push(Line::new(
                Level::Warning,
                &format!("{lost} log lines lost: the system log is too slow"),
                Fields::default(),
            )),
        }
        lines
    }

    /// Locks the queue. A panic while it is locked cannot leave it in a bad state.
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    fn append(&mut self, line: Line) {
        if self.lines.len() < CAPACITY {
            self.lines.push_back(line);
        } else {
            self.lost += 1;
        }
    }

    fn count(&mut self, now: Time, mut line: Line) {
        self.append_counts(now);
        line.shorten();
        let reason = line.fields.reason.unwrap_or_default();
        let subject = line.fields.subject();
        if let Some(first) = self.log_rate_limit.pass(now, reason, &subject, line) {
            self.append(first);
        }
    }

    fn append_counts(&mut self, now: Time) {
        for (last, count) in self.log_rate_limit.due(now) {
            self.append(last.repeated(count));
        }
    }

    fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.lost == 0
    }
}

/// Wait time if no deadline is pending.
const LONGEST_WAIT: Duration = Duration::from_secs(24 * 60 * 60);

/// Pause of the thread after each write.
const PAUSE: Duration = Duration::from_millis(5);

/// Maximum number of queued lines. Enough for a burst, and a few hundred kilobytes at most.
const CAPACITY: usize = 2048;

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, mpsc};
    use std::thread;

    #[test]
    fn full_queue_reports_lost_lines() {
        let backlog = Backlog::default();
        for number in 0..CAPACITY + 3 {
            backlog.push(Line::new(
                Level::Info,
                &number.to_string(),
                Fields::default(),
            ));
        }
        let taken: Vec<String> = texts(&backlog.take());
        assert_eq!(taken[CAPACITY - 1], (CAPACITY - 1).to_string());
        assert_eq!(
            taken[CAPACITY],
            "3 log lines lost: the system log is too slow"
        );
        assert!(backlog.lock().is_empty());
    }

    fn texts(lines: &[Line]) -> Vec<String> {
        lines.iter().map(without_time).collect()
    }

    fn without_time(line: &Line) -> String {
        line.text.split(", last at ").next().unwrap().to_owned()
    }

    fn failure(text: &str) -> Line {
        let fields = Fields {
            reason: Some("refused"),
            peer: Some("192.0.2.1:5403".to_owned()),
            repeats: Repeats::Counted,
            ..Fields::default()
        };
        Line::new(Level::Error, text, fields)
    }

    #[test]
    fn only_marked_lines_are_rate_limited() {
        let mut queue = Queue::default();
        let minute = |minute: u64| Time::from_millis(minute * 60_000);
        for number in 0..5 {
            queue.count(minute(0), failure(&number.to_string()));
        }
        queue.append_counts(minute(1));
        let lines: Vec<(String, Option<String>)> = queue
            .lines
            .into_iter()
            .map(|line| (without_time(&line), line.fields.repeated))
            .collect();
        let expected = [
            ("0".to_owned(), None),
            ("4 (repeated 4 times".to_owned(), Some("4".to_owned())),
        ];
        assert_eq!(lines, expected);

        let backlog = Backlog::default();
        for number in 0..5 {
            backlog.push(Line::new(
                Level::Info,
                &number.to_string(),
                Fields::default(),
            ));
        }
        assert_eq!(backlog.lock().lines.len(), 5);
    }

    #[test]
    fn flush_writes_counted_lines() {
        let backlog = Backlog::default();
        for number in 0..3 {
            backlog.push(failure(&number.to_string()));
        }
        backlog.flush(Duration::ZERO);
        assert_eq!(texts(&backlog.take()), ["0", "2 (repeated 2 times"]);
    }

    #[test]
    fn flush_waits_for_last_line() {
        let backlog = Arc::new(Backlog::default());
        let (written, lines) = mpsc::channel();
        let source = Arc::clone(&backlog);
        thread::spawn(move || {
            source.drain(|lines| {
                thread::yield_now();
                for text in texts(lines) {
                    // The receiver outlives the last line of the test.
                    let _ = written.send(text);
                }
            });
        });
        for number in 0..100 {
            backlog.push(Line::new(
                Level::Info,
                &number.to_string(),
                Fields::default(),
            ));
        }
        backlog.flush(Duration::from_secs(60));
        assert_eq!(lines.try_iter().count(), 100);
    }

    #[test]
    fn flush_times_out_on_blocked_log() {
        let backlog = Backlog::default();
        backlog.push(Line::new(Level::Info, "stuck", Fields::default()));
        backlog.flush(Duration::from_millis(1));
        assert!(!backlog.lock().is_empty());
    }
}
