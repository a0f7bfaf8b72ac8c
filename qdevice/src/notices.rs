//! Log lines and events for notices of the node.

use crate::hub::Hub;
use libqdevice::base::phrases::with_port;
use libqdevice::base::{Facts, Level};
use libqdevice::client::{LinkFault, Notice, Reason};
use libqdevice::wire::ReplyErrorCode;
use qdevice_corosync::Corosync;
use qdevice_health::WithFix;
use qdevice_system::clock;
use qdevice_system::log::tell_of;

impl<C: Corosync> Hub<'_, C> {
    /// Logs a notice and publishes its events. With several servers, the log line names the server.
    pub(crate) fn tell_notice(&mut self, server: usize, notice: &Notice) {
        let (mut level, facts) = notice.facts();
        if self.may_be_routine(notice) && !self.health_log.has_warned() {
            level = Level::Notice;
        }
        let view = self.node.view();
        let host = self.node.hosts().nth(server);
        if let Some(host) = host {
            let health = self.event_publisher.builder_mut().node_health_mut();
            health.on_notice(clock::now(), host, notice);
        }
        let line = WithFix(notice);
        match host {
            Some(host) if view.names_servers() && notice.is_of_server() => {
                let peer = with_port(host, self.node.config().port);
                let facts = Facts {
                    peer: Some(&peer),
                    ..facts
                };
                tell_of(level, &facts, &format_args!("{host}: {line}"));
            }
            Some(_) | None => tell_of(level, &facts, &line),
        }
        if self.event_publisher.builder().is_changed_by(notice, &view) {
            self.event_publisher
                .publish(|builder, events| builder.note(notice, events));
        }
    }

    /// Whether a restart of the server, or a change of its name, also causes this notice. The
    /// health log warns of a failure that lasts.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "all other notices keep their level"
    )]
    fn may_be_routine(&self, notice: &Notice) -> bool {
        let duplicate = Reason::InitRefused(ReplyErrorCode::DuplicateNodeId.number());
        let has_several_names = self.node.view().names_servers();
        match notice {
            Notice::ConnectFailed(_) | Notice::Ended(Reason::NoReply | Reason::ConnectTimeout) => {
                true
            }
            Notice::Ended(Reason::LinkLost(fault)) => !matches!(fault, LinkFault::TlsFailed(_)),
            Notice::Ended(reason) => has_several_names && *reason == duplicate,
            Notice::Hint(hint) => has_several_names && duplicate.hint() == Some(hint),
            // `arbiters set` restarts the daemon in its next step.
            Notice::RestartNeeded { keys } => keys
                .iter()
                .all(|key| key.ends_with("host") || key.ends_with("more_hosts")),
            _ => false,
        }
    }
}
