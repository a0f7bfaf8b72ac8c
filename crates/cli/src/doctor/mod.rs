//! Checks of both doctors, and the output of their findings.

mod certificates;
mod history;
mod hooks;
mod output;
mod unknown;

pub use certificates::of_certificate_check;
pub use history::check_history;
pub use hooks::{check_hooks, test_hooks};
pub use output::{Report, describe, run, with_fix};
pub use unknown::{
    check_late_sources, is_denied, is_stopped, is_unchecked, no_permission, without_report,
};
