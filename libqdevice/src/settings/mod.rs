//! Advanced settings of both daemons: `-S name=value`.
//!
//! The tables are [`QnetdSettings`](crate::server::QnetdSettings) and
//! [`QdeviceSettings`](crate::client::QdeviceSettings). Names of groups are not resolved here.

mod list;
mod table;
mod value;

pub use list::split;
pub(crate) use table::settings;
pub use table::{Deprecated, Settings, SettingsError, Spec};
pub use value::{Choice, Coefficient, Group, Texts, Umask, Value, bool_word, number};
