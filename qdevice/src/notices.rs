//! Log lines and events for notices of the node.

use crate::corosync::Corosync;
use crate::hub::Hub;
use libqdevice::client::Notice;
use libqdevice::io::log::tell_of;

impl<C: Corosync> Hub<'_, C> {
    /// Logs a notice and publishes its events. With several servers, the log line names the server.
    pub(crate) fn tell_notice(&mut self, server: usize, notice: &Notice) {
        let (level, facts) = notice.facts();
        let view = self.node.view();
        let host = self.node.hosts().nth(server);
        match host {
            Some(host) if view.names_servers() && notice.is_of_server() => {
                tell_of(level, &facts, &format_args!("{host}: {notice}"));
            }
            Some(_) | None => tell_of(level, &facts, notice),
        }
        if !view.names_servers() || self.changes_state(notice) {
            self.event_publisher
                .publish(|builder, events| builder.note(notice, events));
        }
    }

    /// Whether a notice about one of several servers changes the published state of the node.
    ///
    /// The node counts as connected while it reaches more than half of its servers.
    fn changes_state(&self, notice: &Notice) -> bool {
        let was_connected = self.event_publisher.builder().is_connected();
        let is_connected = self.node.view().reaches_majority();
        let lost = matches!(
            notice,
            Notice::ConnectFailed(_) | Notice::Ended(_) | Notice::EndedAgain(_)
        );
        if matches!(notice, Notice::Connected { .. }) {
            is_connected && !was_connected
        } else if lost {
            !is_connected
        } else {
            !matches!(notice, Notice::VoteChanged { .. })
        }
    }
}
