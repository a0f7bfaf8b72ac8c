//! The test bed: private hosts, processes and clients with which tests check our programs from
//! outside.
//!
//! ```text
//! schema          validates JSON with docs/json-schema.json
//! openmetrics     checks and reads metrics
//! bus             private system bus with our policy files; monitor for its signals
//! corosync        parts of corosync.conf
//! daemon          starts our daemons, the C server and other daemons
//! daemon_options  compares the options of a daemon with those of its C version
//! follower        output of a running program, line by line
//! namespaces      isolates a program or a test from the machine
//! host            a simulated machine that runs many programs, with a stand-in for systemctl
//! machine         keeps programs outside such namespaces away from the machine's own daemons
//! process         child processes with a time limit, or that are killed when they are dropped
//! cleanup         kills the processes of a host or a test
//! clock           clock that all processes share
//! interrupt       waits that end when a signal interrupts the test
//! script          executable scripts
//! refusing        port that refuses connections
//! servers         finds our programs, the C server and its release, and free addresses
//! skip            the one way to skip a test
//! tools           runs a tool beside its C version, or against a daemon that does not reply
//! wire            client that can send anything to an arbiter
//! ```

pub mod bus;
pub mod cleanup;
pub mod clock;
pub mod corosync;
pub mod daemon;
pub mod daemon_options;
pub mod follower;
pub mod host;
pub mod interrupt;
pub mod machine;
pub mod namespaces;
pub mod openmetrics;
pub mod process;
pub mod refusing;
pub mod schema;
pub mod script;
pub mod servers;
pub mod skip;
pub mod tools;
pub mod wire;
