//! JSON reports that the daemons write and the tools read. docs/json-schema.json describes them.
//!
//! A new field needs a default that is never wrong, because the tools also read the reports of the
//! latest release's daemons. A field that changes its meaning needs a new [`SCHEMA`].
//! Times are milliseconds since 1970, UTC; durations are milliseconds. `null` means not applicable.

mod alarms;
pub mod checks;
mod code;
mod decision;
mod device;
pub mod fix;
mod forced;
mod forecast;
mod heading;
mod health;
mod heuristics;
mod hooks;
mod judgement;
pub mod phrases;
mod problem;
mod quorum;
mod server;

pub use alarms::{
    LostCluster, REJECTION_FIX, UnstableCluster, lost_cluster_fix, stopped_cluster_fix,
};
pub use code::Code;
pub use decision::{Decision, History, Input, Outcome, Told, WhatIf};
pub use device::{
    AgreementReport, ApartNode, AwaitedFor, AwaitedNode, BackingServer, CastReport,
    ConnectionState, DeviceReport, FailureCause, LinkFailure, LinkReport, QuorumNode, ServerChoice,
    StorageReport, VoteChange,
};
pub use forced::{ForcedEnd, ForcedReport, ForcedState, NoForce};
pub use forecast::{Failure as SingleFailure, Forecast, Prediction};
pub use heading::{Heading, Moment, SCHEMA};
pub use health::{Condition, Health, HealthLevel, HealthState, NoTakeOver};
pub use heuristics::{CommandEnd, CommandResult, HeuristicsMode, HeuristicsReport, HeuristicsRun};
pub use hooks::{HookReport, HookRun, HooksReport};
pub(crate) use judgement::Diagnosis;
pub use judgement::{
    BROKEN_LINK_FIX, CANCEL_WAIT, ClusterDiagnosis, Exclusion, RENAME_CLUSTER, apart_fix,
    check_take_over, cluster_condition, diagnose, judge, node_condition, rename_otherwise,
    same_on_all_nodes, without_stale_votes,
};
pub use problem::Problem;
pub use quorum::{QuorumView, VoterReport};
pub use server::{
    Certificate, Clients, ClusterList, ClusterReport, ConfiguredNode, Counts, Disconnects, Failure,
    HeuristicsResults, NodeReport, ServerReport, VotesSent, WaitsFor,
};
