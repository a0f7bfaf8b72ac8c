use qdevice_system::framed::{Demand, SHORT};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Limits the memory for the messages of all clients, from their arrival until the replies are
/// sent.
///
/// A message that does not fit is read later, when others have released memory. If that takes too
/// long, dead peer detection disconnects the client. Messages of up to [`SHORT`] bytes are always
/// read.
#[derive(Debug, Clone)]
pub(crate) struct MemoryBudget {
    total: Arc<AtomicUsize>,
    limit: usize,
}

/// Memory reserved for one client. Released on drop.
#[derive(Debug)]
pub(crate) struct MemoryShare {
    budget: MemoryBudget,
    used: usize,
}

impl MemoryBudget {
    /// Creates a budget of `limit` bytes.
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            total: Arc::default(),
            limit,
        }
    }

    /// Returns an empty share for a new client.
    pub(crate) fn share(&self) -> MemoryShare {
        MemoryShare {
            budget: self.clone(),
            used: 0,
        }
    }
}

impl MemoryShare {
    /// Reserves memory for the client's next message. Returns false if there is not enough.
    ///
    /// Clients with a long send queue can use only half of the budget.
    pub(crate) fn try_reserve(&mut self, demand: Demand) -> bool {
        let limit = if demand.queued > SHORT {
            self.budget.limit / 2
        } else {
            self.budget.limit
        };
        // One thread serves all clients, so no other reservation happens in between.
        let others = self.budget.total.load(Ordering::Relaxed) - self.used;
        let fits = others.saturating_add(demand.total) <= limit;
        if fits {
            self.set(demand.total);
        }
        fits
    }

    /// Sets the number of bytes the client uses.
    pub(crate) fn set(&mut self, bytes: usize) {
        if bytes != self.used {
            self.budget.total.fetch_add(bytes, Ordering::Relaxed);
            self.budget.total.fetch_sub(self.used, Ordering::Relaxed);
            self.used = bytes;
        }
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn demand(queued: usize, total: usize) -> Demand {
        Demand { queued, total }
    }

    #[test]
    fn reservations_never_exceed_budget() {
        let budget = MemoryBudget::new(100_000);
        let (mut first, mut second) = (budget.share(), budget.share());
        assert!(first.try_reserve(demand(0, 60_000)));
        assert!(!second.try_reserve(demand(0, 40_001)));
        assert!(second.try_reserve(demand(0, 40_000)));
        first.set(10_000);
        assert!(second.try_reserve(demand(0, 90_000)));
        drop(second);
        assert!(first.try_reserve(demand(0, 100_000)));
    }

    #[test]
    fn slow_readers_get_half_of_budget() {
        let budget = MemoryBudget::new(100_000);
        let (mut slow, mut second) = (budget.share(), budget.share());
        assert!(slow.try_reserve(demand(30_000, 50_000)));
        assert!(!slow.try_reserve(demand(30_000, 50_001)));
        assert!(second.try_reserve(demand(SHORT, 50_000)));
    }
}
