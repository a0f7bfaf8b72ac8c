//! The log line for a notice of a node's state machine.

use crate::judgement::ExclusionAdvice as _;
use libqdevice::client::Notice;
use std::fmt;

/// Formats a notice, followed by its fix if it has one.
#[derive(Debug)]
pub struct WithFix<'a>(pub &'a Notice);

impl fmt::Display for WithFix<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)?;
        if let Notice::Excluded(exclusion) = self.0 {
            write!(f, ". Fix: {}", exclusion.fix())?;
        }
        Ok(())
    }
}
