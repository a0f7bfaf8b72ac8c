use super::Time;
use std::collections::BTreeMap;

/// Rate limiter for log lines: passes the first line of a kind, then counts the repeats for a
/// minute.
///
/// Lines with different subjects are counted separately, for example those of two peers. If there
/// are too many subjects, the new ones are counted together.
#[derive(Debug)]
pub struct LogRateLimit<T> {
    entries: BTreeMap<Key, Entry<T>>,
    /// Earliest time at which an entry expires.
    next: Option<Time>,
}

/// Kind and subject of a log line. Subjects beyond the first [`MAX_KEYS`] share the subject `None`.
type Key = (String, Option<String>);

#[derive(Debug)]
struct Entry<T> {
    end: Time,
    last: Option<T>,
    count: u64,
    /// Whether the subject has recovered since its last line.
    is_over: bool,
    recoveries: u32,
}

impl<T> Default for LogRateLimit<T> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            next: None,
        }
    }
}

impl<T> LogRateLimit<T> {
    /// Returns `line` if it is the first of its kind and subject within a minute. Otherwise only
    /// counts it.
    pub fn pass(&mut self, now: Time, kind: &str, subject: &str, line: T) -> Option<T> {
        let mut key = (kind.to_owned(), Some(subject.to_owned()));
        if self.entries.len() >= MAX_KEYS && !self.entries.contains_key(&key) {
            key.1 = None;
        }
        if let Some(entry) = self.entries.get_mut(&key) {
            if std::mem::take(&mut entry.is_over) {
                return Some(line);
            }
            entry.count += 1;
            entry.last = Some(line);
            return None;
        }
        self.start(now, key);
        Some(line)
    }

    /// Returns when to call [`due`](Self::due) next.
    pub const fn next_deadline(&self) -> Option<Time> {
        self.next
    }

    /// Removes the entries whose minute is over. Returns the last line of each and the number of
    /// repeats.
    pub fn due(&mut self, now: Time) -> Vec<(T, u64)> {
        if self.next.is_none_or(|next| next > now) {
            return Vec::new();
        }
        let mut kept = Vec::new();
        let mut again = Vec::new();
        self.entries.retain(|key, entry| {
            if entry.end > now {
                return true;
            }
            if let Some(last) = entry.last.take() {
                kept.push((last, entry.count));
                again.push(key.clone());
            }
            false
        });
        self.next = self.entries.values().map(|entry| entry.end).min();
        for key in again {
            self.start(now, key);
        }
        kept
    }

    /// Removes all entries when the program exits. Returns the last line of each and the number of
    /// repeats.
    pub fn release(&mut self) -> Vec<(T, u64)> {
        self.next = None;
        std::mem::take(&mut self.entries)
            .into_values()
            .filter_map(|entry| Some((entry.last?, entry.count)))
            .collect()
    }

    /// Returns the last line and the number of repeats of the subjects that have recovered. Their
    /// next lines pass again.
    pub fn release_subjects(&mut self, matches: impl Fn(&str) -> bool) -> Vec<(T, u64)> {
        let mut released = Vec::new();
        for ((_, subject), entry) in &mut self.entries {
            if !entry.is_over
                && entry.recoveries < MAX_RECOVERIES
                && subject.as_deref().is_some_and(&matches)
            {
                let count = std::mem::take(&mut entry.count);
                released.extend(entry.last.take().map(|last| (last, count)));
                entry.is_over = true;
                entry.recoveries += 1;
            }
        }
        released
    }

    fn start(&mut self, now: Time, key: Key) {
        let end = now.after(MINUTE);
        self.next = Some(self.next.map_or(end, |next| next.min(end)));
        let entry = Entry {
            end,
            last: None,
            count: 0,
            is_over: false,
            recoveries: 0,
        };
        self.entries.insert(key, entry);
    }
}

/// How long repeats are counted.
const MINUTE: super::Millis = super::Millis(60_000);

/// Recoveries of a subject that count in one minute. A peer that keeps failing and recovering must
/// not flood the log.
const MAX_RECOVERIES: u32 = 5;

/// Maximum number of subjects that are counted separately.
const MAX_KEYS: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(seconds: u64) -> Time {
        Time::from_millis(seconds * 1000)
    }

    #[test]
    fn first_passes_and_repeats_are_counted() {
        let mut log_rate_limit = LogRateLimit::default();
        assert_eq!(log_rate_limit.pass(at(0), "refused", "A", 1), Some(1));
        assert_eq!(log_rate_limit.pass(at(1), "refused", "A", 2), None);
        assert_eq!(log_rate_limit.pass(at(59), "refused", "A", 3), None);
        assert_eq!(log_rate_limit.due(at(59)), []);
        assert_eq!(log_rate_limit.next_deadline(), Some(at(60)));
        assert_eq!(log_rate_limit.due(at(60)), [(3, 2)]);
    }

    #[test]
    fn constant_failure_logs_once_a_minute() {
        let mut log_rate_limit = LogRateLimit::default();
        let mut lines = 0;
        for second in 0..600 {
            lines += log_rate_limit.due(at(second)).len();
            lines += usize::from(
                log_rate_limit
                    .pass(at(second), "refused", "A", second)
                    .is_some(),
            );
        }
        assert_eq!(lines, 10);
    }

    #[test]
    fn line_passes_again_after_a_quiet_minute() {
        let mut log_rate_limit = LogRateLimit::default();
        assert_eq!(log_rate_limit.pass(at(0), "refused", "A", 1), Some(1));
        assert_eq!(log_rate_limit.due(at(60)), []);
        assert_eq!(log_rate_limit.next_deadline(), None);
        assert_eq!(log_rate_limit.pass(at(61), "refused", "A", 2), Some(2));
    }

    #[test]
    fn other_kinds_and_subjects_pass() {
        let mut log_rate_limit = LogRateLimit::default();
        assert_eq!(log_rate_limit.pass(at(0), "refused", "A", 1), Some(1));
        assert_eq!(log_rate_limit.pass(at(0), "refused", "B", 2), Some(2));
        assert_eq!(log_rate_limit.pass(at(0), "silent", "A", 3), Some(3));
    }

    #[test]
    fn memory_is_bounded_for_any_number_of_subjects() {
        let mut log_rate_limit = LogRateLimit::default();
        let passed = (0..100_000)
            .filter(|n| {
                log_rate_limit
                    .pass(at(0), "refused", &n.to_string(), *n)
                    .is_some()
            })
            .count();
        assert_eq!(passed, MAX_KEYS + 1);
        assert_eq!(log_rate_limit.entries.len(), MAX_KEYS + 1);
        assert_eq!(log_rate_limit.due(at(60)), [(99_999, 99_999 - 256)]);
        assert_eq!(log_rate_limit.entries.len(), 1);
    }

    #[test]
    fn release_returns_counted_lines() {
        let mut log_rate_limit = LogRateLimit::default();
        for n in 0..3 {
            log_rate_limit.pass(at(0), "refused", "A", n);
        }
        assert_eq!(log_rate_limit.release(), [(2, 2)]);
        assert_eq!(log_rate_limit.release(), []);
    }

    #[test]
    fn recoveries_do_not_lift_the_limit() {
        let mut log_rate_limit = LogRateLimit::default();
        let mut passed = Vec::new();
        for n in 0..100 {
            passed.extend(log_rate_limit.pass(at(0), "refused", "A", n));
            assert_eq!(log_rate_limit.release_subjects(|_| true), []);
        }
        assert_eq!(passed, [0, 1, 2, 3, 4, 5]);
        assert_eq!(log_rate_limit.due(at(60)), [(99, 94)]);
    }
}
