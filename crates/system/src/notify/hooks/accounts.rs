//! Adds the accounts of the incidents to an all-clear. They come from the history, so that they are
//! the same as those of the command `history`.

use crate::clock;
use crate::disk_work::{self, DiskWork};
use crate::history::{HistoryFile, Query};
use qdevice_health::events::{Cleared, Mail};
use qdevice_health::incidents::Item;
use std::thread;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Completes a mail. It stays as it is if the history cannot be read in time.
pub(super) async fn add(mail: &mut Mail, history: Option<HistoryFile>) {
    let Some(history) = history else {
        return;
    };
    if mail.cleared.is_empty() || disk_work::is_stopping() {
        return;
    }
    let (cleared, guard) = (mail.cleared.clone(), DiskWork::begin());
    let (sender, result) = oneshot::channel();
    // A thread that cannot start closes the channel.
    let builder = thread::Builder::new().name("history".to_owned());
    let _ = builder.spawn(move || {
        let _ = sender.send(accounts(&history, &cleared));
        drop(guard);
    });
    if let Ok(Ok(text)) = timeout(LONGEST_READ, result).await {
        mail.text.push_str(&text);
    }
}

/// Returns the paragraphs, each after an empty line.
fn accounts(history: &HistoryFile, cleared: &[Cleared]) -> String {
    let mut text = String::new();
    for one in cleared {
        let query = Query {
            cluster: Some(&one.cluster),
            since: Some(one.since),
            until: None,
            limit: Some(MAX_INCIDENTS),
        };
        let Ok(excerpt) = history.search(query) else {
            break;
        };
        let mut paragraphs = Vec::new();
        if excerpt.has_older {
            paragraphs.push(format!(
                "The history of cluster {} has {OLDER}",
                one.cluster
            ));
        }
        for item in &excerpt.items {
            if let Item::Incident(incident) = item {
                paragraphs.push(incident.paragraph(clock::time_text));
            }
        }
        for paragraph in paragraphs {
            if text.len() + paragraph.len() > MAX_BYTES {
                return text + "\n\nThe history has further incidents, which do not fit here.";
            }
            text = format!("{text}\n\n{paragraph}");
        }
    }
    text
}

const OLDER: &str = "earlier entries for this time. The latest incidents follow.";

const LONGEST_READ: Duration = Duration::from_secs(2);

/// Limit for the incidents of one cluster, which can be many if a problem has kept returning.
const MAX_INCIDENTS: usize = 5;

/// The hook gets the text in one environment variable, which Linux limits to 128 KiB.
const MAX_BYTES: usize = 20_000;
