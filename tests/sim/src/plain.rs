//! Plain worlds: only our programs, default settings, and no administrator. No limit allows two
//! partitions to serve in them.

use crate::plan::{FaultKind, Plan};
use libqdevice::base::Algorithm;

/// `token` and `consensus` together, in milliseconds: by default and with pcs, as crmsh sets them,
/// and as guides for clouds do.
pub(crate) const RING_TIMES: [u64; 4] = [6_600, 11_000, 22_000, 66_000];

impl Plan {
    /// Returns whether the plan has only our programs, default settings and failures.
    ///
    /// Any algorithm for real clusters, any number of servers and any token count as default.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        let mut plain = self.clone();
        plain.make_plain();
        plain == *self
    }

    pub(crate) fn make_plain(&mut self) {
        let quiet = Self::quiet(self.seed, self.algorithm, self.nodes);
        if self.algorithm == Algorithm::Test {
            self.algorithm = Algorithm::Lms;
        }
        self.faults.retain(|fault| is_failure(fault.kind.of_one()));
        *self = Self {
            algorithm: self.algorithm,
            servers: self.servers,
            rates: self.rates.clone(),
            latency: self.latency,
            distance: self.distance,
            lag: self.lag,
            token: self.token,
            backoff: self.backoff,
            faults_end: self.faults_end,
            faults: self.faults.clone(),
            longest_outage: self.longest_outage,
            ragged: self.ragged,
            local_rings: self.local_rings,
            ..quiet
        };
    }
}

/// Returns whether something can happen without an administrator. A service manager restarts
/// daemons, but suspends no node.
fn is_failure(kind: &FaultKind) -> bool {
    kind.is_of_server() && !matches!(kind, FaultKind::MoveServer | FaultKind::RestoreServer)
        || matches!(
            kind,
            FaultKind::Partition(_)
                | FaultKind::Slow { .. }
                | FaultKind::Congested { .. }
                | FaultKind::StopDevice(_)
                | FaultKind::KillDevice(_)
                | FaultKind::EndDevice(_)
                | FaultKind::RestartDevice(_)
                | FaultKind::LoseServer
                | FaultKind::Crash(_)
                | FaultKind::Busy(_)
                | FaultKind::Flap(_)
                | FaultKind::Flood(_)
                | FaultKind::FullDisk(_)
        )
}
