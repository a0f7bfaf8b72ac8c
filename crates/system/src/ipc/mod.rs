//! Text protocol between the daemons and their tools.
//!
//! A tool connects, sends one line and reads the reply until the end of the stream:
//!
//! ```text
//! list verbose cluster "alpha"            request, ends with a line feed
//! OK                                      or Error; the rest of the stream is the text
//! Cluster "alpha":
//! ```
//!
//! `server` and `client` write the texts of the replies.

mod command;
mod error;
mod json;
mod reply;
mod request;
mod split;
mod words;

pub use command::{Command, command_line};
pub use error::{NotSendable, RequestError};
pub use json::{QdeviceJson, QnetdJson};
pub use reply::{Piece, Reply, SendMode, Status};
pub use request::{QdeviceRequest, QnetdRequest};
pub use split::Split;
