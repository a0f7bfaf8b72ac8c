use libqdevice::base::{SplitMix64, Time};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

/// Rate limit for messages from clients.
///
/// Every client has its own allowance, which is enough for a correct client. Messages above this
/// allowance count against a limit that all clients of a cluster share. Clients without a cluster
/// share a limit for each address. If a shared limit is exceeded, the server delays the client's
/// next message. It discards no message and disconnects no client.
#[derive(Debug)]
pub(crate) struct Quota {
    /// Shared limit of each cluster in messages per second. 0 means no limit.
    cluster: u64,
    address: u64,
    /// Messages counted against each shared limit.
    shared: BTreeMap<RateKey, TokenBucket>,
    rng: SplitMix64,
}

/// Key of a shared limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RateKey {
    /// Internal number of the cluster.
    Cluster(u64),
    /// Source address of a client that has not joined a cluster yet.
    Address(IpAddr),
}

/// Messages counted against a limit.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TokenBucket {
    /// Number of counted messages, in thousandths. Decreases over time.
    used: u64,
    at: Time,
}

impl Quota {
    /// Creates limits in messages per second for each cluster and each address. 0 means no limit.
    pub(crate) fn new(cluster: u64, address: u64) -> Self {
        Self {
            cluster,
            address,
            shared: BTreeMap::new(),
            rng: SplitMix64::new(0),
        }
    }

    /// Counts a message of this many bytes. Returns the delay before the client's next message is
    /// read, or `None` without a delay.
    pub(crate) fn charge(
        &mut self,
        now: Time,
        client: &mut TokenBucket,
        rate_key: impl FnOnce() -> RateKey,
        bytes: usize,
    ) -> Option<Duration> {
        // A long message counts as several.
        let cost = 1 + bytes as u64 / BYTES_PER_MESSAGE;
        client.charge(now, cost, CLIENT_RATE, CLIENT_BURST)?;
        let rate_key = rate_key();
        let rate = match rate_key {
            RateKey::Cluster(_) => self.cluster,
            RateKey::Address(_) => self.address,
        };
        if rate == 0 {
            return None;
        }
        if self.shared.len() >= SHARED_MAX {
            // Drop idle entries.
            let idle = |token_bucket: &TokenBucket| now.since(token_bucket.at) > IDLE;
            self.shared.retain(|_, token_bucket| !idle(token_bucket));
        }
        let token_bucket = self.shared.entry(rate_key).or_default();
        let wait = token_bucket
            .charge(now, cost, rate, rate.saturating_mul(BURST))?
            .clamp(1, MAX_WAIT);
        // Randomize the wait, or all clients that waited the maximum would return in the same
        // moment.
        let earlier = self.rng.below(u32::try_from(wait / 4).unwrap_or(u32::MAX));
        Some(Duration::from_millis(wait - u64::from(earlier)))
    }
}

impl TokenBucket {
    /// Adds `cost` messages. If the bucket was already full, returns the milliseconds until it has
    /// room.
    fn charge(&mut self, now: Time, cost: u64, rate: u64, burst: u64) -> Option<u64> {
        let earned = now.since(self.at).saturating_mul(rate);
        let max = burst.saturating_mul(1000);
        self.at = now;
        self.used = self.used.saturating_sub(earned);
        if self.used < max {
            self.used += cost * 1000;
            return None;
        }
        // With this limit, the bucket has room again after the longest wait.
        self.used = (self.used + cost * 1000).min(max + rate * MAX_WAIT);
        Some((self.used - max) / rate)
    }
}

/// Messages per second that a client can send before they count against a shared limit. A node
/// normally sends one or two.
const CLIENT_RATE: u64 = 20;
const CLIENT_BURST: u64 = 200;

/// Size in bytes from which a message counts as several messages.
const BYTES_PER_MESSAGE: u64 = 256;

/// Burst size of a cluster or an address, as a multiple of its messages per second.
const BURST: u64 = 2;

/// Maximum wait in milliseconds.
const MAX_WAIT: u64 = 1000;

/// Number of shared limits above which idle ones are removed.
const SHARED_MAX: usize = 1024;

/// Time without messages after which a shared limit is idle, in milliseconds.
const IDLE: u64 = 10_000;

#[cfg(test)]
mod tests {
    use super::*;
    use libqdevice::base::Millis;

    const CLUSTER: RateKey = RateKey::Cluster(1);

    /// Returns how many messages a client gets through in 10 s without pausing.
    fn flood(quota: &mut Quota, client: &mut TokenBucket, bytes: usize) -> u64 {
        let (mut now, end) = (Time::from_millis(1_000_000), Time::from_millis(1_010_000));
        let mut sent = 0;
        while now < end {
            sent += 1;
            if let Some(wait) = quota.charge(now, client, || CLUSTER, bytes) {
                now = now.after(Millis(u32::try_from(wait.as_millis()).unwrap()));
            }
        }
        sent
    }

    #[test]
    fn flooding_cluster_is_slowed_to_its_limit() {
        let mut quota = Quota::new(500, 500);
        let sent = flood(&mut quota, &mut TokenBucket::default(), 14);
        assert!((6000..6500).contains(&sent), "{sent}");
        let mut quota = Quota::new(500, 500);
        let sent = flood(&mut quota, &mut TokenBucket::default(), 30_000);
        assert!((50..75).contains(&sent), "{sent}");
    }

    #[test]
    fn flooding_clients_resume_at_random_times() {
        let mut quota = Quota::new(500, 500);
        let mut clients = vec![(TokenBucket::default(), 1_000_000); 100];
        for now in 1_000_000..1_010_000 {
            let mut turns = 0;
            for (client, next) in clients.iter_mut().filter(|(_, next)| *next <= now) {
                turns += 1;
                let wait = quota.charge(Time::from_millis(now), client, || CLUSTER, 30_000);
                *next = now + wait.map_or(1, |wait| u64::try_from(wait.as_millis()).unwrap());
            }
            assert!(now < 1_002_000 || turns <= 6, "{turns} at {now}");
        }
    }

    #[test]
    fn flooding_does_not_delay_other_nodes() {
        let mut quota = Quota::new(500, 500);
        flood(&mut quota, &mut TokenBucket::default(), 14);
        let mut honest = TokenBucket::default();
        for second in 0..100 {
            let now = Time::from_millis(1_010_000 + second * 1000);
            assert_eq!(quota.charge(now, &mut honest, || CLUSTER, 14), None);
        }
    }

    #[test]
    fn limit_0_never_waits() {
        let mut quota = Quota::new(0, 0);
        let (mut client, now) = (TokenBucket::default(), Time::from_millis(1000));
        assert!((0..100_000).all(|_| quota.charge(now, &mut client, || CLUSTER, 14).is_none()));
    }

    #[test]
    fn idle_buckets_are_dropped() {
        let mut quota = Quota::new(500, 500);
        for number in 0..10 * SHARED_MAX as u64 {
            let mut client = TokenBucket::default();
            let now = Time::from_millis(1_000_000 + number * 1000);
            for _ in 0..=CLIENT_BURST {
                quota.charge(now, &mut client, || RateKey::Cluster(number), 14);
            }
        }
        assert!(quota.shared.len() <= SHARED_MAX);
    }
}
