//! Test support: checks the daemons from outside, with a real or a fake corosync.
//!
//! ```text
//! schema          validates JSON with docs/json-schema.json
//! openmetrics     checks and reads metrics
//! bus             private system bus with our policy files; monitor for its signals
//! corosync        parts of corosync.conf
//! daemon          starts our daemons, the C server and other daemons
//! daemon_options  compares the options of a daemon with those of its C version
//! follower        output of a running program, line by line
//! host            keeps tests away from the machine's own node or arbiter
//! namespaces      isolates a test from the machine
//! process         child process that is killed when it is dropped
//! script          executable scripts
//! refusing        port that refuses connections
//! servers         finds our programs, the C server and its release, and free addresses
//! skip            the one way to skip a test
//! tools           runs a tool beside its C version, or against a daemon that does not reply
//! ```

pub mod bus;
pub mod corosync;
pub mod daemon;
pub mod daemon_options;
pub mod follower;
pub mod host;
pub mod namespaces;
pub mod openmetrics;
pub mod process;
pub mod refusing;
pub mod schema;
pub mod script;
pub mod servers;
pub mod skip;
pub mod tools;
