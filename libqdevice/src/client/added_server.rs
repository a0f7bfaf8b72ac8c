//! Clients of servers that are added while the node is running.

use super::casting::Casting;
use super::phase::Phase;
use super::voting::SOON;
use super::{Client, Timer};
use crate::base::{Deadlines, Diagnostic, SplitMix64, Time, Vote};

impl Client {
    /// Creates the client of another server for the same node. It connects soon.
    pub(super) fn for_server(&self, host: &str, now: Time) -> Self {
        let mut client = self.clone();
        host.clone_into(&mut client.config.host);
        client.config.has_several_servers = true;
        let seed = u64::from(self.rng.clone().below(u32::MAX));
        let seed = host
            .bytes()
            .fold(seed, |seed, byte| seed.wrapping_mul(31) ^ u64::from(byte));
        client.rng = SplitMix64::new(seed);
        client.last_server = None;
        if client.phase == Phase::Starting {
            return client;
        }
        client.casting = Casting::new();
        client.casting.replace(Vote::Nack);
        (client.left_vote, client.kept_lease) = (None, None);
        client.heuristics.awaited.clear();
        client.phase = Phase::Backoff;
        let heuristics = client.deadlines.get(Timer::Heuristics);
        client.deadlines = Deadlines::default();
        if let Some(at) = heuristics {
            client.deadlines.set(Timer::Heuristics, at);
        }
        client.deadlines.set(Timer::Backoff, now.after(SOON));
        client.losses = Diagnostic::default();
        client.history = Diagnostic::default();
        client
    }
}
