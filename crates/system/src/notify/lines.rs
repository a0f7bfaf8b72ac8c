use super::{Missed, Records};
use crate::clock;
use qdevice_health::events::{SCHEMA, Source};
use tokio::sync::mpsc;

/// Converts records to lines of JSON until the receiver is dropped. Must be called within a Tokio
/// runtime.
///
/// The first line is an event `watching`. If a slow reader misses records, it gets an event
/// `events-missed` with the number of missed records.
pub fn lines(source: Source, mut records: Records) -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(BUFFERED_LINES);
    tokio::spawn(async move {
        let first = stream_event(source, "watching", None);
        if sender.send(first).await.is_err() {
            return;
        }
        loop {
            let record = tokio::select! {
                record = records.next() => record,
                () = sender.closed() => return,
            };
            let line = match record {
                Some(Ok(record)) => record.json(),
                Some(Err(Missed(count))) => stream_event(source, "events-missed", Some(count)),
                None => return,
            };
            if sender.send(line).await.is_err() {
                return;
            }
        }
    });
    lines
}

/// Returns an event about the stream itself, which has no sequence number.
fn stream_event(source: Source, event: &str, count: Option<u64>) -> String {
    let line = serde_json::json!({
        "schema": SCHEMA,
        "source": source,
        "sequence": null,
        "at_ms": clock::wall_millis(),
        "event": event,
        "count": count,
    });
    line.to_string()
}

/// Maximum number of lines buffered for the reader.
const BUFFERED_LINES: usize = 16;

#[cfg(test)]
mod tests {
    use super::super::Feed;
    use super::*;
    use qdevice_health::events::EventKind;

    #[tokio::test]
    async fn slow_reader_gets_events_missed_line() {
        let mut feed = Feed::new(Source::Qnetd);
        let mut lines = lines(Source::Qnetd, feed.subscribe());
        for _ in 0..Feed::CAPACITY + 5 {
            feed.publish(
                EventKind::CertificatesReloaded {
                    directory: "/d".into(),
                }
                .into(),
            );
        }
        assert!(lines.recv().await.unwrap().contains("\"watching\""));
        let first = lines.recv().await.unwrap();
        assert!(first.contains("\"event\":\"events-missed\""), "{first}");
        assert!(first.contains("\"count\":5"), "{first}");
        let second = lines.recv().await.unwrap();
        assert!(second.contains("\"sequence\":6,"), "{second}");
    }

    #[tokio::test]
    async fn dropped_receiver_ends_subscription() {
        let mut feed = Feed::new(Source::Qnetd);
        drop(lines(Source::Qnetd, feed.subscribe()));
        while feed.has_readers() {
            tokio::task::yield_now().await;
        }
        feed.publish(
            EventKind::CertificatesReloaded {
                directory: "/d".into(),
            }
            .into(),
        );
    }
}
