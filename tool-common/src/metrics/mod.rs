//! Formats reports of the daemons as `OpenMetrics` text.
//!
//! Uses only gauges and counters, because the textfile collector of `node_exporter` does not
//! support all types of `OpenMetrics`.

mod listen;
mod page;

pub use page::{Family, Page, Seconds};

use crate::answer::{Failed, Source};
use crate::command_line::MetricsOutput;
use crate::tool::{Exit, Tool, print};
use libqdevice::io::os_error::Plain;
use std::io;

/// The metrics of a tool.
#[derive(Debug)]
pub struct Metrics<'a> {
    pub tool: Tool,
    pub daemon: Source<'a>,
    /// Name of the metric that says whether the daemon responds.
    pub up: &'static str,
    /// Asks the daemon and formats its reports.
    pub read: fn(Source<'_>) -> Result<String, Failed>,
}

impl Metrics<'_> {
    /// Prints or serves the metrics.
    pub fn run(&self, output: MetricsOutput) -> Exit {
        match output {
            MetricsOutput::OpenMetrics => print(&self.page()),
            MetricsOutput::Prometheus => print(&page::as_prometheus(&self.page())),
            MetricsOutput::Http(address) => {
                if let Err(error) = listen::serve(address, &|| self.page(), &mut io::stdout()) {
                    let error = Plain(&error);
                    self.tool
                        .complain(&format_args!("Cannot serve metrics on {address}: {error}"));
                }
                Exit::Internal
            }
        }
    }

    /// Returns metrics even if the daemon is down, so that the textfile collector always has a file.
    fn page(&self) -> String {
        (self.read)(self.daemon).unwrap_or_else(|fault| {
            self.tool.failed(&fault);
            // The daemon responds, but not in a way that this tool understands.
            let responds = matches!(fault, Failed::NoJson | Failed::NotRead(_));
            let mut page = Page::default();
            page.gauge(self.up, UP).add(&[], u8::from(responds));
            page.finish()
        })
    }
}

pub const UP: &str = "Whether the daemon responds on its local socket.";
pub const VERSION: &str = "Version of the daemon.";
pub const NOT_AFTER: &str =
    "Expiry time of a certificate that the daemon uses, in seconds since 1970.";
