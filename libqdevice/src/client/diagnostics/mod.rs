//! Log lines, history, status texts and reports of a node. No decision depends on them.

mod log_fields;
pub(super) mod notice;
pub(super) mod observer;
pub(super) mod status;
