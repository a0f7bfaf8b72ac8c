//! Tests real corosync clusters on one machine, with our programs or the C ones.
//!
//! Nothing is simulated. Each host has its own network and mount namespace and runs the real
//! programs in real time. Two nodes and an arbiter start within a few seconds.
//!
//! ```text
//! demo        the demonstration
//! scenario    the tests
//! harness     presents them to cargo and nextest
//! model_comparison  compares the model of votequorum with the real one
//! replay      plays a world of the simulator on real nodes
//! pacemaker   Pacemaker, fencing and a service on a cluster
//! cluster     a cluster and its arbiter; causes and ends network failures
//! node        a cluster node and its programs
//! network     the network of a cluster
//! conf        corosync.conf of a cluster
//! votes       quorum status of the nodes over time
//! overlap     finds times at which two partitions were quorate
//! messages    measures when corosync delivers messages
//! keys        certificate databases for the hosts
//! bus         a system bus on a host, and a monitor for its signals
//! reports     checks the output of our tools
//! exporter    checks the output of corosync's tools
//! disk        snapshots of a host, and a full disk
//! daemon      a program that runs in a host
//! watcher     prints the quorum status of a node
//! run_folder  temporary directory of a test run
//! ```
//!
//! Nothing outlives a test run. Dropping a value stops its programs. If the test program is killed,
//! the process that keeps a host's namespaces open kills all others in that host.

pub mod arbiters;
pub mod bus;
pub mod cluster;
pub mod conf;
pub mod daemon;
pub mod demo;
pub mod disk;
pub mod exporter;
pub mod fake_server;
pub mod harness;
pub mod idle;
pub mod keys;
pub mod messages;
pub mod model_comparison;
pub mod network;
pub mod node;
pub mod normalize;
pub mod overlap;
pub mod pacemaker;
pub mod program;
pub mod quorum_status;
pub mod replay;
pub mod reports;
pub mod run_folder;
pub mod sbd;
pub mod scenario;
mod slow_link;
pub mod table;
pub mod votes;
pub mod watcher;

pub use bed::{cleanup, clock, host, interrupt, process};
