//! `corosync-qdevice-tool`: shows the state of the local daemon and of votequorum. [C: corosync-qdevice-tool.c]

mod command_line;
mod doctor;
mod explain;
#[cfg(test)]
mod fixture;
mod forecast;
mod metrics;
mod quorum;
mod table;
mod wait;

pub use command_line::options;
pub use quorum::Votequorum;

use command_line::{Invocation, Task};
use libqdevice::client::QdeviceSettings;
use libqdevice::io::help;
use libqdevice::ipc::{Command, QdeviceJson};
use libqdevice::report::{DeviceReport, judge};
use std::ffi::OsString;
use std::process::ExitCode;
use tool_common::answer::{Failed, Source};
use tool_common::command_line::Form;
use tool_common::metrics::Metrics;
use tool_common::screen::Screen;
use tool_common::tool::{Exit, Tool, print};
use tool_common::watch::Watch;

const TOOL: Tool = Tool {
    name: command_line::NAME,
    usage: "[-Hhsv] [-p qdevice_ipc_socket_path]",
    unreachable: "Can't connect to QDevice socket (is QDevice running?)",
    unanswered: 3,
};

/// Runs the tool. `args` starts with the program name.
pub fn run(args: impl IntoIterator<Item = OsString>, votequorum: Votequorum) -> ExitCode {
    let socket = QdeviceSettings::default().local_socket_file;
    TOOL.run(command_line::parse(&socket, args), |invocation| {
        execute(&invocation, votequorum)
    })
}

fn execute(invocation: &Invocation, votequorum: Votequorum) -> Exit {
    let (tool, daemon) = (TOOL, invocation.daemon());
    match (&invocation.task, invocation.form) {
        (Task::Plain(command), Form::Text) => tool.ask_for_text(*command, invocation),
        (Task::Help, _) => print(&help(&options())),
        (Task::Doctor, form) => doctor::run(&invocation.socket, form, &votequorum.view()),
        (Task::Metrics(output), _) => {
            let (up, read) = ("corosync_qdevice_up", read_metrics);
            Metrics {
                tool,
                daemon,
                up,
                read,
            }
            .run(*output)
        }
        (Task::Watch, form) => {
            let request = QdeviceJson::Events.line();
            let state = |daemon: Source<'_>, width| Ok(table::node(&status(daemon)?, width));
            Watch {
                tool,
                daemon,
                request,
                state,
            }
            .run(form)
        }
        (Task::Quorum, form) => quorum::run(tool, votequorum, form),
        (Task::Forecast, form) => forecast::run(tool, daemon, votequorum, form),
        (Task::Wait(limit), _) => wait::run(votequorum, *limit),
        (Task::Plain(Command::Heuristics), Form::Json) => {
            tool.print_json(daemon, Ok(QdeviceJson::Heuristics.line()))
        }
        (_, Form::Json) => tool.show(status_json(daemon)),
        (Task::History, Form::Text) => {
            tool.show(status(daemon).map(|it| explain::history(&it.history)))
        }
        (_, Form::Text) => tool.show(status(daemon).map(|it| explain::device(&it))),
        (_, Form::Table) => tool.show(table(invocation, votequorum)),
    }
}

/// Formats the JSON reply as a table.
fn table(invocation: &Invocation, votequorum: Votequorum) -> Result<String, Failed> {
    let screen = Screen::of_stdout();
    let (daemon, width) = (invocation.daemon(), screen.width);
    let text = if invocation.task == Task::Plain(Command::Heuristics) {
        table::heuristics(&daemon.read(&QdeviceJson::Heuristics.line())?, width)
    } else if invocation.task == Task::History {
        table::history(&status(daemon)?.history, width)
    } else {
        let report = status(daemon)?;
        table::node(&report, width) + &votequorum.table(&report.names(), width)
    };
    Ok(screen.paint(&text))
}

fn read_metrics(daemon: Source<'_>) -> Result<String, Failed> {
    Ok(metrics::page(&metrics::Reports {
        status: status(daemon)?,
        run: daemon.read(&QdeviceJson::Heuristics.line())?,
    }))
}

/// Returns the status as the daemon sends it. Adds the health for an older daemon.
fn status_json(daemon: Source<'_>) -> Result<String, Failed> {
    let mut text = Vec::new();
    daemon.pass_on(&QdeviceJson::Status.line(), &mut text)?;
    let text = String::from_utf8_lossy(&text).into_owned();
    let report = serde_json::from_str::<DeviceReport>(&text).ok();
    let Some(older) = report.filter(|report| report.health.is_none()) else {
        return Ok(text);
    };
    let health = serde_json::to_string(&judge(&older, None)).map_err(Failed::NotRead)?;
    Ok(text.replacen('{', &format!("{{\"health\":{health},"), 1))
}

fn status(daemon: Source<'_>) -> Result<DeviceReport, Failed> {
    daemon.read(&QdeviceJson::Status.line())
}
