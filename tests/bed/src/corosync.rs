//! Parts of corosync.conf.

/// Lines of section `totem` that encrypt the cluster network. corosync may be built so that it
/// refuses to run without.
pub const ENCRYPTION: &str = " crypto_cipher: aes256\n crypto_hash: sha256\n \
    key: 01234567890123456789012345678901234567890123456789012345678901234567890123456789\
    012345678901234567890123456789012345678901234567\n";

/// Section of corosync.conf that gives corosync a high priority, but no real-time one.
///
/// corosync can loop for more than a second when the network splits. With real-time priority, two
/// nodes then stop a machine with two processors, and the daemons of all other tests miss their
/// deadlines.
pub const PRIORITY: &str = "system {\n sched_rr: no\n priority: -10\n}\n";
