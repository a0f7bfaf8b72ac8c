//! The commands that ask the daemon for a report and print it.

use crate::doctor::{self, Purpose};
use crate::site::Votequorum;
use crate::{explain, metrics, table};
use libqdevice::client::QdeviceSettings;
use libqdevice::report::DeviceReport;
use qdevice_cli::cli::Context;
use qdevice_cli::history::{DAEMON_TIME, HistoryOptions, Timeline, if_running};
use qdevice_cli::metrics::{Metrics, MetricsOptions};
use qdevice_cli::screen::Screen;
use qdevice_cli::table::Layout;
use qdevice_cli::tool::Exit;
use qdevice_cli::watch::Watch;
use qdevice_health::events;
use qdevice_system::Format;
use qdevice_system::answer::{Failed, Source, TextRequest};
use qdevice_system::daemon_options::{self, DaemonOptions};
use qdevice_system::deadline;
use qdevice_system::history::HistoryFile;
use qdevice_system::ipc::{Command, QdeviceJson};

pub(crate) fn device(context: &Context, votequorum: Votequorum) -> Exit {
    show_status(context, |report, screen| {
        let node = table::node(report, screen.width);
        screen.paint(&(node + &votequorum.table(&report.names(), screen.width)))
    })
}

pub(crate) fn explain(context: &Context) -> Exit {
    show_status(context, |report, _| explain::device(report))
}

pub(crate) fn history(context: &Context, options: HistoryOptions) -> Exit {
    if options.layout() == Layout::Table {
        return show_status(context, |report, screen| {
            screen.paint(&table::history(&report.history, screen.width))
        });
    }
    let socket = daemon_options::qdevice_socket(&context.socket);
    let daemon = Source::at(&socket);
    let settings: QdeviceSettings = DaemonOptions::of(daemon, "corosync-qdevice").settings();
    let file = HistoryFile::beside(&settings.server_file, events::Source::Qdevice);
    let mut timeline = match Timeline::read(file.as_ref(), None, options, context.format) {
        Ok(timeline) => timeline,
        Err(fault) => return context.tool.failed(&fault),
    };
    let report = match if_running(deadline::within(DAEMON_TIME, || status(daemon))) {
        Ok(report) => report,
        Err(fault) => return context.tool.failed(&fault),
    };
    timeline.end_with(report.as_ref().and_then(|it| it.history_gap.as_ref()));
    timeline.print(report)
}

pub(crate) fn heuristics(context: &Context, layout: Layout) -> Exit {
    let tool = context.tool;
    let daemon = context.daemon();
    let request = QdeviceJson::Heuristics.line();
    match (context.format, layout) {
        (Format::Json, _) => tool.pass_on(daemon, &request),
        (Format::Text, Layout::Sentences) => {
            tool.ask_for_text(daemon, &TextRequest::brief(Command::Heuristics))
        }
        (Format::Text, Layout::Table) => {
            let screen = Screen::of_stdout();
            let run = daemon.read(&request);
            tool.show(run.map(|run| screen.paint(&table::heuristics(&run, screen.width))))
        }
    }
}

pub(crate) fn watch(context: &Context) -> Exit {
    let watch = Watch {
        tool: context.tool,
        daemon: context.daemon(),
        request: QdeviceJson::Events.line(),
        state: |daemon, width| Ok(table::node(&status(daemon)?, width)),
    };
    watch.run(context.format)
}

pub(crate) fn metrics(context: &Context, votequorum: Votequorum, options: MetricsOptions) -> Exit {
    let metrics = Metrics {
        context,
        up: "corosync_qdevice_up",
        read: |daemon: Source<'_>| {
            let status = status(daemon)?;
            let run = daemon.read(&QdeviceJson::Heuristics.line())?;
            // Without quorum the metric is absent, and the diagnosis would search the journal.
            let survives = if status.quorate {
                let (_, diagnosis) =
                    doctor::diagnose_quickly(daemon.socket(), votequorum, Purpose::Verdict);
                diagnosis.verdict.survives
            } else {
                None
            };
            Ok(metrics::page(&status, &run, survives))
        },
    };
    metrics.run(options)
}

/// Reads the report of the daemon.
pub(crate) fn status(daemon: Source<'_>) -> Result<DeviceReport, Failed> {
    daemon.read(&QdeviceJson::Status.line())
}

/// Prints the report of the daemon as JSON, or as `text` formats it.
fn show_status(context: &Context, text: impl FnOnce(&DeviceReport, Screen) -> String) -> Exit {
    let daemon = context.daemon();
    match context.format {
        Format::Json => context.tool.pass_on(daemon, &QdeviceJson::Status.line()),
        Format::Text => {
            let text = status(daemon).map(|report| text(&report, Screen::of_stdout()));
            context.tool.show(text)
        }
    }
}
