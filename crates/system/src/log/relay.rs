use super::backlog::Backlog;
use super::fields::{Fields, Origin};
use super::line::Line;
use libqdevice::base::{Facts, Level, Repeats};
use std::fmt::{self, Display, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// Builds the log lines of all threads and queues them.
#[derive(Debug, Default)]
pub(super) struct Relay {
    pub(super) backlog: Backlog,
    pub(super) origin: OnceLock<Origin>,
    shows_debug: AtomicBool,
}

impl Relay {
    /// Queues a line, unless it is a debug line and these are disabled.
    pub(super) fn log(&self, level: Level, facts: &Facts<'_>, text: &dyn Display) {
        let peer = facts.peer.or(self.origin.get().map(Origin::server));
        if let (Repeats::Ended, Some(peer)) = (facts.repeats, peer) {
            self.backlog.end_counts(peer);
        }
        if level == Level::Debug && !self.shows_debug.load(Ordering::Relaxed) {
            return;
        }
        let mut fields = Fields::from(facts);
        let mut text = text.to_string();
        if let Some(origin) = self.origin.get() {
            origin.complete(&mut fields);
            text += &origin.to_string();
        }
        self.backlog.push(Line::new(level, &text, fields));
    }

    /// Enables or disables debug lines.
    pub(super) fn show_debug(&self, shown: bool) {
        if self.shows_debug.swap(shown, Ordering::Relaxed) != shown {
            tracing::callsite::rebuild_interest_cache();
        }
    }
}

/// Logs the events of `tracing`: debug output of the daemon, and messages of libraries.
#[derive(Debug)]
pub(super) struct FromTracing(pub(super) Arc<Relay>);

impl FromTracing {
    fn limit(&self) -> LevelFilter {
        if self.0.shows_debug.load(Ordering::Relaxed) {
            LevelFilter::DEBUG
        } else {
            LevelFilter::INFO
        }
    }
}

impl<S: Subscriber> Layer<S> for FromTracing {
    // `tracing` caches the result for each call site, and asks again whenever the limit changes.
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        *metadata.level() <= self.limit()
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.limit())
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut text = Text::default();
        event.record(&mut text);
        let level = match *event.metadata().level() {
            tracing::Level::ERROR => Level::Error,
            tracing::Level::WARN => Level::Warning,
            tracing::Level::INFO => Level::Info,
            tracing::Level::DEBUG | tracing::Level::TRACE => Level::Debug,
        };
        let text = text.message + &text.fields;
        self.0.log(level, &Facts::default(), &text);
    }
}

/// Text of a `tracing` event: the message, then its fields as ` name=value`.
#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        // Writing to a string cannot fail.
        let _ = if field.name() == "message" {
            write!(self.message, "{value:?}")
        } else {
            write!(self.fields, " {}={value:?}", field.name())
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::NodeId;
    use std::sync::mpsc;
    use std::time::Duration;
    use tracing_subscriber::layer::SubscriberExt;

    /// Returns the lines that `action` logs.
    fn lines(action: impl FnOnce(&Relay)) -> Vec<Line> {
        let relay = Arc::new(Relay::default());
        let subscriber = tracing_subscriber::registry().with(FromTracing(Arc::clone(&relay)));
        tracing::subscriber::with_default(subscriber, || action(&relay));
        let (sender, lines) = mpsc::channel();
        let source = Arc::clone(&relay);
        std::thread::spawn(move || {
            source.backlog.drain(|lines| {
                for line in lines {
                    // Fails only after the flush below, when no lines are left.
                    let _ = sender.send(line.clone());
                }
            });
        });
        relay.backlog.flush(Duration::from_secs(60));
        lines.try_iter().collect()
    }

    fn texts(action: impl FnOnce(&Relay)) -> Vec<(Level, String)> {
        lines(action)
            .into_iter()
            .map(|line| (line.level, line.text))
            .collect()
    }

    #[test]
    fn debug_switch_takes_effect_at_once() {
        let lines = texts(|relay| {
            let log = |text| {
                relay.log(Level::Debug, &Facts::default(), &text);
                tracing::debug!("{text}");
            };
            log("one");
            relay.show_debug(true);
            log("two");
            relay.show_debug(false);
            log("three");
        });
        let two = (Level::Debug, "two".to_owned());
        assert_eq!(lines, [two.clone(), two]);
    }

    #[test]
    fn fields_of_libraries_follow_the_message() {
        let lines = texts(|_| tracing::warn!(colour = 3, "slow"));
        assert_eq!(lines, [(Level::Warning, "slow colour=3".to_owned())]);
    }

    #[test]
    fn facts_become_structured_fields() {
        let cluster = "K".into();
        let facts = Facts {
            cluster: Some(&cluster),
            node: Some(NodeId(1)),
            vote: Some("ack"),
            repeats: Repeats::Counted,
            ..Facts::default()
        };
        let lines = lines(|relay| relay.log(Level::Notice, &facts, &"x"));
        assert_eq!(lines[0].level, Level::Notice);
        assert_eq!(lines[0].text, "x");
        let expected = Fields {
            cluster: Some("K".to_owned()),
            node: Some("1".to_owned()),
            vote: Some("ack"),
            repeats: Repeats::Counted,
            ..Fields::default()
        };
        assert_eq!(lines[0].fields, expected);
    }

    #[test]
    fn every_line_names_node_and_server() {
        let lines = lines(|relay| {
            let origin = Origin::new(&"K".into(), NodeId(1), "arbiter:5403");
            relay.origin.set(origin).unwrap();
            relay.log(Level::Error, &Facts::default(), &"x");
        });
        assert_eq!(
            lines[0].text,
            "x (cluster K, node_id 1, server arbiter:5403)"
        );
        assert_eq!(lines[0].fields.peer.as_deref(), Some("arbiter:5403"));
    }

    #[test]
    fn count_precedes_the_recovery_of_its_peer() {
        let lines = texts(|relay| {
            for (peer, repeats, text) in [
                ("a:1", Repeats::Counted, "a fails"),
                ("b:1", Repeats::Counted, "b fails"),
                ("a:2", Repeats::Counted, "a fails otherwise"),
                ("b:2", Repeats::Counted, "b fails"),
                ("a:3", Repeats::Ended, "a works"),
                ("a:4", Repeats::Counted, "a fails anew"),
            ] {
                let facts = Facts {
                    peer: Some(peer),
                    repeats,
                    ..Facts::default()
                };
                relay.log(Level::Error, &facts, &text);
            }
        });
        let starts: Vec<_> = lines
            .iter()
            .filter_map(|(_, text)| text.split(',').next())
            .collect();
        assert_eq!(
            starts,
            [
                "a fails",
                "b fails",
                "a fails otherwise (repeated once",
                "a works",
                "a fails anew",
                "b fails (repeated once"
            ]
        );
    }
}
