use super::Testbed;
use anyhow::Result;
use libqdevice::base::RingId;

/// Ring of nodes 1 and 2 before a partition.
pub const TOGETHER: RingId = RingId::new(1, 4);
/// Ring of node 1 during a partition.
pub const LEFT: RingId = RingId::new(1, 8);
/// Ring of node 2 during a partition.
pub const RIGHT: RingId = RingId::new(2, 8);

/// Operations on a cluster of nodes 1 and 2.
impl Testbed {
    /// Starts both nodes and waits until they have the vote.
    pub fn start_two(&mut self) -> Result<()> {
        for id in [1, 2] {
            self.start_node(id, &[1, 2], &[])?;
            self.send_event(id, "ring 1/4 sees 1 2")?;
        }
        self.until_cast(&[1, 2], TOGETHER, true)
    }

    /// Separates the nodes and waits until only node 1 has the vote.
    pub fn split_two(&mut self) -> Result<()> {
        self.send_event(1, "ring 1/8 sees 1")?;
        self.send_event(2, "ring 2/8 sees 2")?;
        self.until_cast(&[1], LEFT, true)?;
        self.until_cast(&[2], RIGHT, false)
    }
}
