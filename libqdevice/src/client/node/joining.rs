//! How the node waits after `join`, and ends that wait.

use super::Node;
use crate::base::Time;
use crate::client::arbiters::Joining;
use crate::client::event::Action;
use crate::client::link::ServerLink;
use crate::client::notice::Notice;
use crate::client::turn::{Actions, Turn};
use crate::client::voter::Voter;

impl Node {
    /// Lets the node cast no vote until the nodes count the same arbiters. Use it while [`JOINING_FILE`](crate::client::JOINING_FILE)
    /// exists, and together with [`agreeing`](Self::agreeing): without that, the wait never ends.
    #[must_use]
    pub const fn joining(mut self) -> Self {
        self.local.is_joining = true;
        self
    }

    /// Ends the wait if it is over. Returns whether it lasts.
    ///
    /// The voter rests until then. No vote is cast, so confirmations need not wait for a poll.
    pub(super) fn keeps_waiting(&mut self, now: Time, actions: &mut Actions) -> bool {
        if !self.local.is_joining {
            return false;
        }
        self.voter = Voter::default();
        let view = self.view();
        let is_agreed = view.peers().is_some_and(|all| self.joining.is_over(&all));
        // A process that has cast the vote had ended its wait.
        let is_over = is_agreed || self.start.has_old_vote;
        self.local.is_joining = !is_over;
        let turn = &mut Turn::new(now, &self.local, actions);
        if is_over {
            self.joining = Joining::default();
            turn.act(Action::EndJoining);
            turn.tell(Notice::JoiningEnded);
            self.servers.each(turn, ServerLink::on_withholding_changed);
        } else {
            self.joining.watch(turn);
        }
        !is_over
    }
}
