use super::journal::Journal;
use super::line::Line;
use super::syslog::Syslog;
use super::{Debug, Place};
use rustix::fs::fstat;
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};

/// All outputs of the log.
#[derive(Debug)]
pub(super) struct Sinks {
    place: Place,
    system: System,
}

#[derive(Debug)]
enum System {
    Journal(Journal),
    Syslog(Syslog),
}

impl Sinks {
    pub(super) fn open(ident: &'static str, place: Place, debug: Debug) -> Self {
        let system = Journal::open(ident, debug).map_or_else(
            |_| System::Syslog(Syslog::new(ident, debug)),
            System::Journal,
        );
        let named = std::env::var("JOURNAL_STREAM").unwrap_or_default();
        let place = match system {
            // systemd has connected the stderr of the unit to the journal. Each line would appear
            // twice.
            System::Journal(_) if is_journal(io::stderr().as_fd(), &named) => Place::Background,
            System::Journal(_) | System::Syslog(_) => place,
        };
        Self { place, system }
    }

    /// Whether at least one output currently accepts lines.
    pub(super) fn are_available(&mut self) -> bool {
        self.place == Place::Foreground
            || match &mut self.system {
                System::Journal(_) => true,
                System::Syslog(syslog) => syslog.is_available(),
            }
    }

    /// Writes lines to all outputs. Ignores errors, because they cannot be logged.
    pub(super) fn write(&mut self, lines: &[Line]) {
        if self.place == Place::Foreground {
            let text: String = lines.iter().map(Line::for_stderr).collect();
            let _ = io::stderr().write_all(text.as_bytes());
        }
        match &mut self.system {
            System::Journal(journal) => {
                for line in lines {
                    journal.write(line);
                }
            }
            System::Syslog(syslog) => syslog.write(lines),
        }
    }
}

/// Whether the service manager connected this stream to the journal. [`systemd.exec(5)`:
/// `JOURNAL_STREAM`]
fn is_journal(stream: BorrowedFd<'_>, named: &str) -> bool {
    fstat(stream).is_ok_and(|stat| named == format!("{}:{}", stat.st_dev, stat.st_ino))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_stderr_connected_to_journal() {
        let stream = std::fs::File::open("/dev/null").unwrap();
        let stat = fstat(&stream).unwrap();
        let named = format!("{}:{}", stat.st_dev, stat.st_ino);
        assert!(is_journal(stream.as_fd(), &named));
        assert!(!is_journal(stream.as_fd(), ""));
        assert!(!is_journal(stream.as_fd(), "1:2"));
    }
}
