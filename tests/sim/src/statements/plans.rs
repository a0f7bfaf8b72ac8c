//! Worlds with ordinary settings, whose outages last long enough to be announced.

use crate::plain::RING_TIMES;
use crate::plan::{Fault, FaultKind, Plan};
use crate::rng::Rng;
use libqdevice::base::Algorithm;

impl Plan {
    /// Returns the plan of a seed with up to four outages, which may overlap, recur or last.
    #[must_use]
    pub fn with_outages(seed: u64) -> Self {
        let mut rng = Rng::new(seed.wrapping_mul(0xe703_7ed1_a0b4_28db) ^ 0x1350);
        let algorithm = [Algorithm::FfSplit, Algorithm::Lms][usize::from(rng.chance(30))];
        let nodes = [2, 2, 2, 3, 4][rng.index(5)];
        let servers = [1, 1, 3][rng.index(3)];
        let mut plan = Self::with_quiet_servers(seed, algorithm, nodes, servers);
        plan.token = RING_TIMES[rng.index(RING_TIMES.len())];
        plan.has_punctual_rings = true;
        plan.latency = [(1, 5), (1, 60)][rng.index(2)];
        plan.wait_for_all = rng.chance(10);
        plan.heuristics = rng.chance(10);
        if plan.heuristics {
            plan.keys.push(("heuristics.interval", "10000".to_owned()));
        }
        let mut at = rng.between(20_000, 200_000);
        for _ in 0..=rng.below(4) {
            let (start, end) = (at, plan.add_outage(&mut rng, at));
            plan.faults_end = plan.faults_end.max(end);
            at = match rng.below(3) {
                0 => start + rng.below(30_000),
                1 => rng.between(start, end),
                _ => end + rng.below(150_000),
            };
        }
        plan.faults.sort_by_key(|fault| fault.at);
        plan
    }

    /// Adds an outage and its repetitions. Returns the time at which the last one ends.
    fn add_outage(&mut self, rng: &mut Rng, mut at: u64) -> u64 {
        let kinds = self.draw_outage(rng);
        let (count, lasts) = match rng.below(10) {
            0 | 1 => (rng.between(2, 6), false),
            2 => (1, true),
            _ => (1, false),
        };
        let longest = [5_000, 40_000, 40_000, 100_000, 250_000][rng.index(5)];
        let mut end = at;
        for _ in 0..count {
            let length = rng.between(longest / 5, longest);
            // In a shutdown, the daemon stops shortly before its machine.
            for (kind, delay) in kinds.iter().cloned().zip([0, 900]) {
                let duration = if lasts { u64::MAX } else { length - delay };
                let at = at + delay;
                self.faults.push(Fault { at, duration, kind });
            }
            end = at + length;
            at = end + rng.between(5_000, 100_000);
        }
        end
    }

    fn draw_outage(&self, rng: &mut Rng) -> Vec<FaultKind> {
        let node = rng.index(self.nodes);
        let cut = |up, down| FaultKind::Cut { node, up, down };
        let alone = (0..self.nodes).map(|index| u8::from(index == node));
        let kind = match rng.below(24) {
            0..4 => FaultKind::Crash(node),
            4 | 5 => return vec![FaultKind::EndDevice(node), FaultKind::Crash(node)],
            6 | 7 => return vec![FaultKind::Partition(alone.collect()), cut(true, true)],
            8..11 => {
                let sides = (0..self.nodes).map(|index| index == node || rng.chance(25));
                FaultKind::Partition(sides.map(u8::from).collect())
            }
            11 | 12 => cut(true, true),
            13 => {
                let is_up = rng.chance(50);
                cut(is_up, !is_up)
            }
            14 => FaultKind::EndDevice(node),
            15 => FaultKind::KillDevice(node),
            16 => [FaultKind::StopDevice, FaultKind::RestartDevice][rng.index(2)](node),
            17 => [FaultKind::Reset, FaultKind::Vanish][rng.index(2)](node),
            18 if self.heuristics => FaultKind::FailingHeuristics(node),
            18 => {
                let millis = rng.between(300, 2_500);
                FaultKind::Congested { node, millis }
            }
            19 | 20 => FaultKind::RestartServer,
            21 => [FaultKind::KillServer, FaultKind::StopServer][rng.index(2)].clone(),
            _ => FaultKind::CrashServer,
        };
        if !kind.is_of_server() || rng.chance(25) {
            return vec![kind];
        }
        let first = rng.index(self.servers);
        let chosen = (0..self.servers).filter(|server| *server == first || rng.chance(30));
        vec![FaultKind::Only(chosen.collect(), Box::new(kind))]
    }
}
