use super::lifetime::Lifetime;
use super::watch::Watch;
use crate::certs::{AnchorSource, CertError, Side, with_database};
use libqdevice::base::Level;
use qdevice_health::events::{Event, EventKind};
use qdevice_system::log::tell;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

/// Result of loading a certificate database.
#[derive(Debug)]
pub struct Loaded<T> {
    /// Keys and certificates in the form that the daemon needs.
    pub value: T,
    /// State of the certificates in `value`.
    pub certificates: Certificates,
}

/// Whether a load has replaced the certificates.
#[derive(Debug)]
pub enum Certificates {
    /// They were read from the database, and are to be monitored for expiry.
    New(Vec<Lifetime>),
    /// The database could not be read, so only the other parts of the value are new.
    Old { fault: CertError },
}

/// Warns if no CA in the database in `dir` is marked as trusted.
pub fn warn_without_trust(anchors: AnchorSource, dir: &Path) {
    if anchors == AnchorSource::Nickname {
        tell!(
            Warning,
            "No CA is marked as trusted in {}; using the one named \"QNet CA\"",
            dir.display()
        );
    }
}

/// Function that loads a certificate database. It reads files, so it can block.
pub type Load<T> = dyn Fn() -> Result<Loaded<T>, CertError> + Send + Sync;

/// Loads a certificate database, and reloads it when its files change or on SIGHUP.
///
/// If reloading fails, logs the error and keeps the old value. Warns daily of certificates that
/// expire within 30 days.
pub struct Follower<T> {
    watch: Watch,
    dir: PathBuf,
    side: Side,
    lifetimes: Vec<Lifetime>,
    load: Arc<Load<T>>,
    news: Option<mpsc::Sender<Event>>,
    /// Error of the last reload, if it failed.
    last_fault: Option<String>,
}

impl<T: Send + 'static> Follower<T> {
    /// Loads the certificate database in `dir` for the first time. Reads files, so it can block.
    pub fn begin(dir: PathBuf, side: Side, load: Arc<Load<T>>) -> Result<(T, Self), CertError> {
        // The watch starts before loading, so that changes made meanwhile cause a reload.
        let watch = Watch::new(&dir);
        let loaded = load()?;
        let lifetimes = match loaded.certificates {
            Certificates::New(lifetimes) => lifetimes,
            Certificates::Old { fault } => return Err(fault),
        };
        let follower = Self {
            watch,
            dir,
            side,
            lifetimes,
            load,
            news: None,
            last_fault: None,
        };
        Ok((loaded.value, follower))
    }

    /// Starts a task that reloads the database after changes. Returns a channel for the reloaded
    /// values.
    ///
    /// The task publishes events to `news`. If that channel is full, events are dropped. Must be
    /// called within a Tokio runtime.
    pub fn follow(mut self, news: mpsc::Sender<Event>) -> io::Result<mpsc::Receiver<T>> {
        self.news = Some(news);
        let hangup = signal(SignalKind::hangup())?;
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(self.run(hangup, sender));
        Ok(receiver)
    }
}

impl<T> fmt::Debug for Follower<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Follower")
            .field("dir", &self.dir)
            .finish_non_exhaustive()
    }
}

/// Reason to check the certificates: SIGHUP, changed files or a deadline.
enum Cause {
    Asked,
    Changed,
    Due,
}

impl<T: Send + 'static> Follower<T> {
    async fn run(mut self, mut hangup: Signal, sender: mpsc::Sender<T>) {
        let mut next_warning = self.warn_of_expiry();
        loop {
            let wake = if self.last_fault.is_some() {
                next_warning.min(now() + RETRY)
            } else {
                next_warning
            };
            match self.wait_until(wake, &mut hangup).await {
                // SIGHUP always logs the result, even a repeated error.
                Cause::Asked => self.last_fault = None,
                Cause::Changed => {}
                Cause::Due if self.last_fault.is_some() && now() < next_warning => {}
                Cause::Due => {
                    next_warning = self.warn_of_expiry();
                    continue;
                }
            }
            let Some(value) = self.reload().await else {
                continue;
            };
            if self.last_fault.is_none() || now() >= next_warning {
                next_warning = self.warn_of_expiry();
            }
            if sender.send(value).await.is_err() {
                return;
            }
        }
    }

    async fn wait_until(&mut self, wake: Instant, hangup: &mut Signal) -> Cause {
        tokio::select! {
            _ = hangup.recv() => Cause::Asked,
            changed = timeout_at(wake, self.watch.changed()) => match changed {
                Ok(()) => Cause::Changed,
                Err(_) => Cause::Due,
            },
        }
    }

    async fn reload(&mut self) -> Option<T> {
        let load = Arc::clone(&self.load);
        let loaded = tokio::task::spawn_blocking(move || load()).await.ok()?;
        let loaded = match loaded {
            Ok(loaded) => loaded,
            Err(error) => {
                self.report_fault(&error);
                return None;
            }
        };
        match loaded.certificates {
            Certificates::New(lifetimes) => {
                self.lifetimes = lifetimes;
                self.last_fault = None;
                let directory = self.dir.display().to_string();
                let event = EventKind::CertificatesReloaded { directory }.into();
                self.report(Level::Notice, event);
            }
            Certificates::Old { fault } => self.report_fault(&fault),
        }
        Some(loaded.value)
    }

    /// Reports that the old certificates stay in use, unless the last reload failed in the same
    /// way.
    fn report_fault(&mut self, error: &CertError) {
        let mut text = with_remedy(error, self.side, &self.dir);
        if matches!(error, CertError::Softoken { .. }) {
            text.push_str(
                ". If NSS has been upgraded since this daemon started, restart the daemon",
            );
        }
        if self.last_fault.as_ref() != Some(&text) {
            let directory = self.dir.display().to_string();
            let event = Event {
                text: Some(text.clone()),
                ..EventKind::CertificatesKept { directory }.into()
            };
            self.report(Level::Error, event);
        }
        self.last_fault = Some(text);
    }

    /// Warns of certificates that expire soon. Returns when to warn again.
    fn warn_of_expiry(&self) -> Instant {
        for ending in self.lifetimes.iter().filter_map(Lifetime::ending) {
            let subject = ending.subject;
            let not_after = ending.not_after;
            let event = Event {
                text: Some(with_database(&ending.text, self.side, &self.dir)),
                ..EventKind::CertificateExpiring { subject, not_after }.into()
            };
            self.report(Level::Warning, event);
        }
        now() + DAY
    }

    /// Logs and publishes an event.
    fn report(&self, level: Level, news: Event) {
        tell(level, &news);
        if let Some(sender) = &self.news {
            // Receiving events is optional.
            let _ = sender.try_send(news);
        }
    }
}

/// Formats an error of the database in `dir`, followed by the command that fixes it, if there is
/// one.
pub fn with_remedy(error: &CertError, side: Side, dir: &Path) -> String {
    match error.remedy(side) {
        Some(remedy) => format!("{error}. Fix: {}", with_database(&remedy, side, dir)),
        None => error.to_string(),
    }
}

/// Returns the time of Tokio's clock, used only to schedule checks.
fn now() -> Instant {
    Instant::now()
}

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Delay before the next attempt to load the database, which another program may have locked.
const RETRY: Duration = Duration::from_secs(30);
