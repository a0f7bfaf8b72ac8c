//! Formats reports of the daemons as `OpenMetrics` text.
//!
//! Uses only gauges and counters, because the textfile collector of `node_exporter` does not
//! support all types of `OpenMetrics`.

mod listen;
mod page;
pub(crate) mod samples;

pub use page::{Family, Page, Seconds};

use crate::cli::Context;
use crate::metrics_output::{MetricsOutput, loopback};
use crate::tool::{Exit, print, print_json};
use qdevice_system::answer::{Failed, Source};
use qdevice_system::deadline::{self, TimeoutOption};
use qdevice_system::os_error::Plain;
use qdevice_system::{Format, clock};
use std::io;
use std::net::SocketAddr;

/// Options of the command `metrics`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
pub struct MetricsOptions {
    /// Use the format that `node_exporter` and promtool read
    #[arg(long, help = "Use the format that node_exporter and promtool read", conflicts_with_all = ["listen", "json"])]
    prometheus: bool,
    /// Serve the metrics over HTTP on this loopback address
    #[arg(long, value_name = "ADDRESS", value_parser = loopback, conflicts_with = "json")]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    timeout: TimeoutOption,
}

impl From<MetricsOutput> for MetricsOptions {
    fn from(output: MetricsOutput) -> Self {
        Self {
            prometheus: output == MetricsOutput::Prometheus,
            listen: match output {
                MetricsOutput::Http(address) => Some(address),
                MetricsOutput::OpenMetrics | MetricsOutput::Prometheus => None,
            },
            timeout: TimeoutOption::default(),
        }
    }
}

/// The metrics of a tool.
#[derive(Debug)]
pub struct Metrics<'a, R> {
    pub context: &'a Context,
    /// Name of the metric that says whether the daemon responds.
    pub up: &'static str,
    /// Asks the daemon and formats its reports.
    pub read: R,
}

impl<R: Fn(Source<'_>) -> Result<String, Failed>> Metrics<'_, R> {
    /// Prints or serves the metrics.
    pub fn run(&self, options: MetricsOptions) -> Exit {
        let page = || self.page(options.timeout);
        if let Some(address) = options.listen {
            if let Err(error) = listen::serve(address, &page, &mut io::stdout()) {
                let text = format!("Cannot serve metrics on {address}: {}", Plain(&error));
                self.context.tool.complain(&text);
            }
            Exit::Internal
        } else if options.prometheus {
            print(&page::as_prometheus(&page()))
        } else if self.context.format == Format::Json {
            print_json(&samples::report(&page(), clock::heading("metrics")))
        } else {
            print(&page())
        }
    }

    /// Returns metrics even if the daemon is down, so that the textfile collector always has a
    /// file.
    fn page(&self, timeout: TimeoutOption) -> String {
        let page = deadline::within(timeout.limit(), || (self.read)(self.context.daemon()));
        page.unwrap_or_else(|fault| {
            self.context.tool.failed(&fault);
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
