//! JSON reports that the daemons write and the tools read. docs/json-schema.json describes them.
//! The crate `qdevice-health` judges them and puts them into words.
//!
//! A new field needs a default that is never wrong, because the tools also read the reports of the
//! latest release's daemons. A field that changes its meaning needs a new [`SCHEMA`].
//! Times are milliseconds since 1970, UTC; durations are milliseconds. `null` means not applicable.

mod alarms;
mod code;
mod decision;
mod device;
mod exclusion;
mod forced;
mod heading;
mod health;
mod heuristics;
mod history_gap;
mod hooks;
mod quorum;
mod server;
mod take_over;

pub use alarms::{LostCluster, MutedCluster, UnstableCluster};
pub use code::Code;
pub use decision::{Decision, History, Input, Outcome, Told, WhatIf};
pub use device::{
    AgreementReport, ApartNode, AwaitedFor, AwaitedNode, BackingServer, CastReport,
    ConnectionState, DeviceReport, FailureCause, FailureKind, LinkFailure, LinkReport, QuorumNode,
    ServerChoice, StorageReport, VoteChange,
};
pub use exclusion::{Exclusion, ExclusionRule};
pub use forced::{ForcedEnd, ForcedReport, ForcedState, NoForce};
pub use heading::{Heading, Moment, SCHEMA};
pub use health::{HealthLevel, HealthState, ReportedFinding, ReportedHealth, Severity};
pub use heuristics::{CommandEnd, CommandResult, HeuristicsMode, HeuristicsReport, HeuristicsRun};
pub use history_gap::HistoryGap;
pub use hooks::{HookReport, HookRun, HooksReport};
pub use quorum::{QuorumView, VoterReport};
pub use server::{
    Certificate, Clients, ClusterAddresses, ClusterList, ClusterReport, ConfiguredNode, Counts,
    Disconnects, Failure, HeuristicsResults, NodeReport, RefusedCopy, ServerReport, VotesSent,
    WaitsFor,
};
pub use take_over::{NoTakeOver, check_take_over};
