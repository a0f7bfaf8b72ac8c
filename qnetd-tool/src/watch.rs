//! Formats the state that `watch` shows above the events.

use crate::table;
use libqdevice::report::{ClusterList, ServerReport};
use qdevice_admin::ClusterState;
use qdevice_system::address;

/// Returns a summary line of the server and the table of its clusters.
pub(super) fn state(status: &ServerReport, list: &ClusterList, width: u16) -> String {
    let clients = &status.clients;
    let unverified = match clients.plain + clients.encrypted {
        0 => String::new(),
        count => format!(", {count} without a certificate"),
    };
    let and_absent = |state, label| {
        let all = status.lost_clusters.iter().map(ClusterState::of_loss);
        match all.filter(|one| *one == state).count() {
            0 => String::new(),
            count => format!(" and {count} {label}"),
        }
    };
    let missed =
        and_absent(ClusterState::Lost, "LOST") + &and_absent(ClusterState::ShutDown, "shut down");
    format!(
        "{}  {} clusters{missed}, {} clients{unverified}\n\n{}",
        address::shown(&status.listen),
        status.clusters,
        clients.connected,
        table::clusters(list, width)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use qdevice_cli::watch::Frame;
    use std::collections::VecDeque;

    fn lines(width: u16, height: u16) -> Vec<String> {
        let state = state(&fixture::server(), &fixture::list(), width);
        let event = "2026-11-25 12:03:04.125 vote-changed cluster=hospital-east node=3 old=ack \
                     new=nack reason=tie-breaker ring=3.2c winners=1,2";
        let events = VecDeque::from([event.to_owned()]);
        let frame = Frame {
            state: &state,
            events: &events,
            height,
            width,
        };
        frame.lines()
    }

    #[test]
    fn frame_fits_the_width() {
        for (width, captured) in [
            (80, include_str!("../captured/watch-80.txt")),
            (200, include_str!("../captured/watch-200.txt")),
        ] {
            assert_eq!(lines(width, 24).join("\n") + "\n", captured);
        }
    }

    #[test]
    fn small_terminal_shows_fewer_lines() {
        let lines = lines(80, 10);
        assert_eq!(lines.len(), 9);
        assert_eq!(lines[5], "... and 4 more lines");
        assert!(lines[7].contains("vote-changed"));
        assert!(lines[8].ends_with("winners=1,2"), "{lines:?}");
    }
}
