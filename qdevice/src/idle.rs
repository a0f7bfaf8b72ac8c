//! Lets a healthy node skip its diagnosis while it only exchanges echoes. The diagnosis costs more
//! CPU time than they do.

use libqdevice::base::{Millis, Time};
use libqdevice::client::{Action, Event, Link};
use libqdevice::wire::Message;

/// Longest time without a diagnosis. Some findings, such as a slow link, arise from echoes alone.
const MAX_AGE: Millis = Millis(5_000);

#[derive(Debug, Default)]
pub(crate) struct Idle {
    /// `None` if something has happened since the last diagnosis, or if it has found a problem.
    until: Option<Time>,
}

impl Idle {
    /// Records a diagnosis that has found nothing. The alarms need the next one at `deadline`.
    pub(crate) fn begin(&mut self, now: Time, deadline: Option<Time>) {
        self.until = deadline.into_iter().chain([now.after(MAX_AGE)]).min();
    }

    pub(crate) const fn end(&mut self) {
        self.until = None;
    }

    pub(crate) const fn on_event(&mut self, event: &Event) {
        if !matches!(
            event,
            Event::Link(Link::Received(Ok(Message::EchoReply(_))))
        ) {
            self.end();
        }
    }

    pub(crate) const fn on_action(&mut self, action: &Action) {
        if !matches!(action, Action::Send(Message::EchoRequest(_))) {
            self.end();
        }
    }

    pub(crate) fn lasts(&self, now: Time) -> bool {
        self.until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::wire::Echo;

    const START: Time = Time::from_millis(1_000);

    fn idle() -> Idle {
        let mut idle = Idle::default();
        idle.begin(START, None);
        idle
    }

    #[test]
    fn echoes_postpone_diagnosis_for_a_limited_time() {
        let mut idle = idle();
        idle.on_action(&Action::Send(Message::EchoRequest(Echo::new(1))));
        let reply = Message::EchoReply(Echo::new(1));
        idle.on_event(&Event::Link(Link::Received(Ok(reply))));
        assert!(idle.lasts(START.after(Millis(4_999))));
        assert!(!idle.lasts(START.after(Millis(5_000))));
    }

    #[test]
    fn deadline_of_an_alarm_ends_the_pause() {
        let (mut idle, deadline) = (Idle::default(), START.after(Millis(1_000)));
        idle.begin(START, Some(deadline));
        assert!(idle.lasts(START) && !idle.lasts(deadline));
    }

    #[test]
    fn anything_else_is_diagnosed_at_once() {
        let (mut after_event, mut after_action) = (idle(), idle());
        after_event.on_event(&Event::Link(Link::Stalled));
        after_action.on_action(&Action::Disconnect);
        assert!(!after_event.lasts(START));
        assert!(!after_action.lasts(START));
    }
}
