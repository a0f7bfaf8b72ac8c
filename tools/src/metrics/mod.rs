//! Formats reports of the daemons as `OpenMetrics` text.
//!
//! Uses only gauges and counters, because the textfile collector of `node_exporter` does not
//! support all types of `OpenMetrics`.

mod device;
mod page;
mod server;

pub(super) use device::{Node, of_node};
pub(super) use page::{MEDIA_TYPE, as_prometheus};
pub(super) use server::{Arbiter, of_arbiter};

use super::Side;
use page::Page;

/// Returns the metrics of a daemon that cannot be reached.
pub(super) fn down(side: Side) -> String {
    only_up(side, 0)
}

/// Returns the metrics of a daemon that responds but does not support JSON.
pub(super) fn up(side: Side) -> String {
    only_up(side, 1)
}

fn only_up(side: Side, value: u8) -> String {
    let mut page = Page::default();
    let name = match side {
        Side::Server => "corosync_qnetd_up",
        Side::Node => "corosync_qdevice_up",
    };
    page.gauge(name, UP).add(&[], value);
    page.finish()
}

const UP: &str = "Whether the daemon responds on its local socket.";
const VERSION: &str = "Version of the daemon.";
const NOT_AFTER: &str = "Expiry time of a certificate that the daemon uses, in seconds since 1970.";
