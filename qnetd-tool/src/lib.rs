//! `corosync-qnetd-tool`: shows the clusters and votes of the local daemon. [C: corosync-qnetd-tool.c]

mod command_line;
mod doctor;
mod explain;
#[cfg(test)]
mod fixture;
mod history;
mod metrics;
mod table;
mod watch;

pub use command_line::options;

use command_line::{Invocation, Task};
use libqdevice::base::{ClusterName, NodeNames};
use libqdevice::io::help;
use libqdevice::ipc::{Command, QnetdJson, Split};
use libqdevice::report::{ClusterList, ClusterReport};
use libqdevice::server::QnetdSettings;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::process::ExitCode;
use tool_common::answer::{Failed, LINE_MAX, Source};
use tool_common::command_line::Form;
use tool_common::metrics::Metrics;
use tool_common::screen::Screen;
use tool_common::tool::{Exit, Tool, print};
use tool_common::watch::Watch;

const TOOL: Tool = Tool {
    name: command_line::NAME,
    usage: "[-Hhlsv] [-c cluster_name] [-p qnetd_ipc_socket_path]",
    unreachable: "Can't connect to qnetd socket (is QNetd running?)",
    unanswered: 2,
};

/// Runs the tool. `args` starts with the program name.
pub fn run(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    let socket = QnetdSettings::default().local_socket_file;
    TOOL.run(command_line::parse(&socket, args), |invocation| {
        with_cluster(invocation).map_or_else(|fault| TOOL.failed(&fault), |it| execute(&it))
    })
}

/// Adds the name of the only connected cluster, if the task needs one.
fn with_cluster(mut invocation: Invocation) -> Result<Invocation, Failed> {
    let is_about_cluster = matches!(
        invocation.task,
        Task::History | Task::Explain | Task::WhatIf(..)
    );
    if is_about_cluster && invocation.cluster.is_none() {
        let list: ClusterList = invocation.daemon().ask(&QnetdJson::List(None))?;
        let [only] = &list.clusters[..] else {
            let names = list.clusters.into_iter().map(|cluster| cluster.name);
            return Err(Failed::NoCluster(names.collect()));
        };
        invocation.cluster = Some(only.cluster_name().as_bytes().to_vec());
    }
    Ok(invocation)
}

fn execute(invocation: &Invocation) -> Exit {
    let (tool, daemon) = (TOOL, invocation.daemon());
    match (&invocation.task, invocation.form) {
        (Task::Plain(command), Form::Text) => tool.ask_for_text(*command, invocation),
        (Task::Help, _) => print(&help(&options())),
        (Task::Doctor, form) => doctor::run(&invocation.socket, form),
        (Task::Metrics(output), _) => {
            let (up, read) = ("corosync_qnetd_up", read_metrics);
            Metrics {
                tool,
                daemon,
                up,
                read,
            }
            .run(*output)
        }
        (Task::Watch, form) => {
            // This request is short enough to be valid.
            let request = QnetdJson::Events.line(LINE_MAX).unwrap_or_default();
            Watch {
                tool,
                daemon,
                request,
                state,
            }
            .run(form)
        }
        (_, Form::Json) => tool.print_json(daemon, request(invocation)),
        (_, Form::Text) => tool.show(sentences(invocation)),
        (_, Form::Table) => tool.show(table(invocation)),
    }
}

/// Returns the request for a JSON reply.
fn request(invocation: &Invocation) -> Result<Vec<u8>, Failed> {
    let name = invocation.cluster.clone().map(ClusterName::new);
    let required_name = name.clone().ok_or(Failed::NoCluster(Vec::new()));
    let request = match &invocation.task {
        Task::Plain(Command::List) => QnetdJson::List(name),
        Task::History | Task::Explain => QnetdJson::History(required_name?),
        Task::WhatIf(parts, without) => {
            let split = Split::parse(parts.as_bytes(), without.as_bytes(), &names(invocation)?);
            QnetdJson::WhatIf(required_name?, split.map_err(Failed::Split)?)
        }
        Task::Plain(_) | Task::Doctor | Task::Metrics(_) | Task::Watch | Task::Help => {
            QnetdJson::Status
        }
    };
    request.line(LINE_MAX).map_err(Failed::NotSendable)
}

/// Formats the JSON reply as sentences.
fn sentences(invocation: &Invocation) -> Result<String, Failed> {
    let (daemon, request) = (invocation.daemon(), request(invocation)?);
    if let Task::WhatIf(..) = invocation.task {
        let answer = daemon.read(&request)?;
        return Ok(explain::what_if(&answer, cluster(invocation)?.as_ref()));
    }
    let history = daemon.read(&request)?;
    Ok(if invocation.task == Task::History {
        history::of_cluster(&names(invocation)?, &history)
    } else {
        explain::cluster(cluster(invocation)?.as_ref(), &history)
    })
}

/// Formats the JSON reply as a table.
fn table(invocation: &Invocation) -> Result<String, Failed> {
    let (screen, request) = (Screen::of_stdout(), request(invocation)?);
    let (daemon, width) = (invocation.daemon(), screen.width);
    let text = if invocation.task == Task::History {
        table::history(&names(invocation)?, &daemon.read(&request)?, width)
    } else if invocation.task == Task::Plain(Command::List) {
        table::clusters(&daemon.read(&request)?, width)
    } else {
        table::arbiter(&daemon.read(&request)?, width)
    };
    Ok(screen.paint(&text))
}

fn read_metrics(daemon: Source<'_>) -> Result<String, Failed> {
    Ok(metrics::page(&metrics::Reports {
        status: daemon.ask(&QnetdJson::Status)?,
        list: daemon.ask(&QnetdJson::List(None))?,
    }))
}

/// Returns what `--watch` shows above the events.
fn state(daemon: Source<'_>, width: u16) -> Result<String, Failed> {
    let status = daemon.ask(&QnetdJson::Status)?;
    Ok(watch::state(
        &status,
        &daemon.ask(&QnetdJson::List(None))?,
        width,
    ))
}

/// Reads the state of the cluster that the command line names. `None` if it is not connected.
fn cluster(invocation: &Invocation) -> Result<Option<ClusterReport>, Failed> {
    let name = invocation.cluster.clone().map(ClusterName::new);
    let list: ClusterList = invocation.daemon().ask(&QnetdJson::List(name))?;
    Ok(list.clusters.into_iter().next())
}

/// Reads the names of the nodes of this cluster.
fn names(invocation: &Invocation) -> Result<NodeNames, Failed> {
    Ok(cluster(invocation)?
        .map(|cluster| cluster.names())
        .unwrap_or_default())
}
