//! Scenarios and their steps, with a text format.

mod frame;
pub(crate) mod numbers;
mod scenario;
mod step;
mod value;
mod words;

pub use frame::{Frame, Piece};
pub use scenario::{Scenario, ServerConfig};
pub use step::{Ending, Slot, Step, Which};
