//! Time that a cluster may need to settle after its last fault.

use crate::config::{server_settings, settings};
use crate::device::TIMEOUT;
use crate::plan::{Fault, FaultKind, Plan};
use crate::world::RECOVERY_TIME;
use libqdevice::base::{Millis, vote_times};

impl Plan {
    /// Returns how long the cluster may take to recover after the last fault, in milliseconds.
    ///
    /// With several servers, recovery can take longer. If they prefer different partitions, no
    /// partition has enough votes. The nodes then return their votes after a while, and the servers
    /// decide again. A longer timeout delays everything.
    fn recovery_time(&self) -> u64 {
        if self.together_at.is_some() {
            // The last fault is a split of a settled cluster.
            return RECOVERY_TIME / 2;
        }
        let scaled = RECOVERY_TIME * self.longest_timeout().max(TIMEOUT) / TIMEOUT;
        let one_server = scaled
            .max(self.sync_timeout + 3 * TIMEOUT)
            .max(self.longest_wait_for_dead_node() + TIMEOUT)
            // A new ring takes this long, and the server waits as long again for a ring that has
            // fallen silent.
            + 2 * self.token;
        if self.servers + self.spare_servers == 1 {
            one_server
        } else {
            2 * one_server
        }
    }

    /// Returns how long a server may need to give up a dead node, and then its vote without a
    /// lease, in milliseconds.
    fn longest_wait_for_dead_node(&self) -> u64 {
        let detection = if server_settings(self).dpd_enabled {
            self.time_to_detect_dead_node(self.timeout)
        } else {
            // Only a retransmission shows the server that a node without a lease has rebooted.
            self.backoff
                .max(vote_times::silent(self.heartbeat(self.timeout)).0.into())
        };
        detection + u64::from(vote_times::membership(self.heartbeat(self.timeout)).0)
    }

    /// Returns after how many milliseconds of silence a server disconnects a node with this
    /// `quorum.device.timeout`.
    pub(crate) fn time_to_detect_dead_node(&self, timeout: u64) -> u64 {
        let coefficient = server_settings(self).dpd_interval_coefficient;
        coefficient.times(self.heartbeat(timeout))
    }

    /// Returns the longest heartbeat that any node can announce.
    pub(crate) fn longest_heartbeat(&self) -> Millis {
        let usual = self.heartbeat(self.longest_timeout());
        let is_slow = |fault: &Fault| {
            matches!(
                fault.kind,
                FaultKind::Slow { .. } | FaultKind::Congested { .. }
            )
        };
        if self.faults.iter().any(is_slow) {
            vote_times::slow_heartbeat(usual)
        } else {
            usual
        }
    }

    fn heartbeat(&self, timeout: u64) -> Millis {
        let usual = u32::try_from(timeout * 4 / 5).unwrap_or(u32::MAX);
        Millis(usual).max(settings(self).net_heartbeat_interval_min)
    }

    /// Returns the time by which the cluster must have settled.
    #[must_use]
    pub fn settled_at(&self) -> u64 {
        self.faults_end + self.recovery_time()
    }
}
