//! Models that show errors in the timing of the C programs. All times are the defaults of these
//! programs.

use crate::checker::System;

/// Two separated nodes with `ffsplit`. One of them, the holder, has the vote.
///
/// At any moment the holder can lose its connection to the server, or its qdevice can be killed.
#[derive(Debug, Clone, Copy)]
pub struct Split {
    /// Time from the last answered echo until the holder withdraws its vote, in tenths of a heartbeat interval.
    pub client_timeout: u64,
    /// Time without a message after which the server disconnects the holder, in tenths of a
    /// heartbeat interval.
    pub server_timeout: u64,
    /// Time from the holder's disconnect until the server can give the vote to the other node, in
    /// tenths of a second.
    pub grant_time: u64,
}

/// Timing of the C programs, version 3.0.
///
/// A node withdraws its vote two heartbeat intervals after the last answered echo. The server gives
/// the vote to the other node after 1.5 intervals without a message.
pub const C_PROGRAMS: Split = Split {
    client_timeout: 20,
    server_timeout: 15,
    grant_time: 0,
};

/// Heartbeat interval in tenths of a second.
const HEARTBEAT: u64 = 80;
/// Interval at which qdevice polls votequorum, in tenths of a second.
const POLL_INTERVAL: u64 = 50;
/// Time without a poll after which votequorum ignores the device, in tenths of a second.
const DEVICE_TIMEOUT: u64 = 100;

/// State of the model. All times are in tenths of a second since the last answered echo was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Moment {
    now: u64,
    /// Time of the holder's first poll of votequorum.
    phase: u64,
    cut: Option<u64>,
    killed: Option<u64>,
}

/// Event in a time step of 100 ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Sets the time at which the node with the vote first polls votequorum.
    Phase(u64),
    /// Time passes.
    Nothing,
    /// The node with the vote loses its connection to the server.
    Cut,
    /// The qdevice of the node with the vote is killed.
    Killed,
}

impl Split {
    fn holder_casts(self, at: Moment) -> bool {
        let ends = at.cut.map(|_| self.client_timeout * HEARTBEAT / 10);
        let withdrawn = ends.is_some_and(|ends| at.now >= ends);
        let timed_out = at.killed.is_some_and(|killed| {
            let polls = killed.saturating_sub(at.phase) / POLL_INTERVAL;
            at.now >= at.phase + polls * POLL_INTERVAL + DEVICE_TIMEOUT
        });
        !withdrawn && !timed_out
    }

    fn other_has_vote(self, at: Moment) -> bool {
        let silent = at.cut.is_some() && at.now >= self.server_timeout * HEARTBEAT / 10;
        let expired = at
            .killed
            .is_some_and(|killed| at.now > killed + self.grant_time);
        silent || expired
    }
}

impl System for Split {
    type State = Moment;
    type Step = Event;

    fn first(&self) -> Moment {
        Moment {
            now: 0,
            phase: u64::MAX,
            cut: None,
            killed: None,
        }
    }

    fn steps(&self, at: &Moment) -> Vec<Event> {
        if at.phase == u64::MAX {
            return (0..POLL_INTERVAL).step_by(5).map(Event::Phase).collect();
        }
        if at.now >= 300 {
            return Vec::new();
        }
        let mut steps = vec![Event::Nothing];
        if at.cut.is_none() && at.killed.is_none() && at.now < HEARTBEAT {
            steps.extend([Event::Cut, Event::Killed]);
        }
        steps
    }

    fn take(&self, at: &Moment, step: Event) -> Result<Moment, String> {
        let mut next = *at;
        match step {
            Event::Phase(phase) => next.phase = phase,
            Event::Nothing => next.now += 1,
            Event::Cut => next.cut = Some(at.now),
            Event::Killed => next.killed = Some(at.now),
        }
        if self.other_has_vote(next) && self.holder_casts(next) {
            let mut end = next;
            while self.holder_casts(end) {
                end.now += 1;
            }
            let tenths = end.now - next.now;
            return Err(format!(
                "both partitions have the vote for {}.{} s",
                tenths / 10,
                tenths % 10
            ));
        }
        Ok(next)
    }

    fn check_end(&self, _: &Moment) -> Result<(), String> {
        Ok(())
    }
}

/// Finds half of a cluster in which the C server with `lms` gives the vote only to the tie-breaker
/// node.
///
/// Returns the nodes of this half with their votes (`true` is ACK). `None` if there is no such
/// half.
#[must_use]
pub fn c_lms_tie_breaker(nodes: u32, named: u32) -> Option<Vec<(u32, bool)>> {
    (1_u32..1 << nodes).find_map(|mask| {
        let half: Vec<u32> = (1..=nodes)
            .filter(|id| mask & (1 << (id - 1)) != 0)
            .collect();
        let votes: Vec<(u32, bool)> = half.iter().map(|&id| (id, id == named)).collect();
        let differs = votes.iter().any(|&(_, ack)| ack) && votes.iter().any(|&(_, ack)| !ack);
        let is_half = half.len() * 2 == nodes as usize;
        if is_half && differs {
            Some(votes)
        } else {
            None
        }
    })
}
