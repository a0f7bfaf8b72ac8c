//! The commands that ask the daemon for a report and print it.

use crate::{explain, metrics, table, watch};
use libqdevice::base::{ClusterName, NodeNames};
use libqdevice::report::{ClusterList, ClusterReport};
use qdevice_cli::cli::Context;
use qdevice_cli::metrics::{Metrics, MetricsOptions};
use qdevice_cli::screen::Screen;
use qdevice_cli::tool::{Exit, print};
use qdevice_cli::watch::Watch;
use qdevice_system::Format;
use qdevice_system::answer::{Failed, LINE_MAX, Source, TextRequest};
use qdevice_system::ipc::{Command, QnetdJson, Split};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

pub(crate) fn server(context: &Context) -> Result<Exit, Failed> {
    let daemon = context.daemon();
    let request = QnetdJson::Status;
    report(context, &request, |screen| {
        Ok(screen.paint(&table::arbiter(&daemon.ask(&request)?, screen.width)))
    })
}

pub(crate) fn security(context: &Context) -> Result<Exit, Failed> {
    report(context, &QnetdJson::Status, |_| {
        context
            .daemon()
            .text(&TextRequest::brief(Command::Security))
    })
}

pub(crate) fn nodes(context: &Context, cluster: Option<OsString>) -> Result<Exit, Failed> {
    let daemon = context.daemon();
    let request = QnetdJson::List(cluster.map(name_of));
    report(context, &request, |screen| {
        Ok(screen.paint(&table::clusters(&daemon.ask(&request)?, screen.width)))
    })
}

pub(crate) fn explain(context: &Context, cluster: Option<OsString>) -> Result<Exit, Failed> {
    let daemon = context.daemon();
    let name = named_or_only(daemon, cluster)?;
    let request = QnetdJson::History(name.clone());
    report(context, &request, |_| {
        let history = daemon.ask(&request)?;
        Ok(explain::cluster(
            connected(daemon, &name)?.as_ref(),
            &history,
        ))
    })
}

pub(crate) fn decisions(context: &Context, cluster: Option<OsString>) -> Result<Exit, Failed> {
    let daemon = context.daemon();
    let name = named_or_only(daemon, cluster)?;
    let request = QnetdJson::History(name.clone());
    report(context, &request, |screen| {
        let history = daemon.ask(&request)?;
        let names = node_names(daemon, &name)?;
        Ok(screen.paint(&table::history(&names, &history, screen.width)))
    })
}

pub(crate) fn what_if(
    context: &Context,
    cluster: Option<OsString>,
    partitions: &OsStr,
    without: &OsStr,
) -> Result<Exit, Failed> {
    let daemon = context.daemon();
    let name = named_or_only(daemon, cluster)?;
    let names = node_names(daemon, &name)?;
    let split = Split::parse(partitions.as_bytes(), without.as_bytes(), &names);
    let request = QnetdJson::WhatIf(name.clone(), split.map_err(Failed::Split)?);
    report(context, &request, |_| {
        let answer = daemon.ask(&request)?;
        Ok(explain::what_if(
            &answer,
            connected(daemon, &name)?.as_ref(),
        ))
    })
}

pub(crate) fn watch(context: &Context) -> Result<Exit, Failed> {
    let watch = Watch {
        tool: context.tool,
        daemon: context.daemon(),
        request: QnetdJson::Events
            .line(LINE_MAX)
            .map_err(Failed::NotSendable)?,
        state: |daemon, width| {
            let status = daemon.ask(&QnetdJson::Status)?;
            let list = daemon.ask(&QnetdJson::List(None))?;
            Ok(watch::state(&status, &list, width))
        },
    };
    Ok(watch.run(context.format))
}

pub(crate) fn metrics(context: &Context, options: MetricsOptions) -> Exit {
    let metrics = Metrics {
        context,
        up: "corosync_qnetd_up",
        read: |daemon: Source<'_>| {
            let status = daemon.ask(&QnetdJson::Status)?;
            let list = daemon.ask(&QnetdJson::List(None))?;
            Ok(metrics::page(&status, &list))
        },
    };
    metrics.run(options)
}

/// Prints the reply to `request` as it arrives with `--json`, and otherwise the result of `text`.
fn report(
    context: &Context,
    request: &QnetdJson,
    text: impl FnOnce(Screen) -> Result<String, Failed>,
) -> Result<Exit, Failed> {
    Ok(match context.format {
        Format::Json => {
            let line = request.line(LINE_MAX).map_err(Failed::NotSendable)?;
            context.tool.pass_on(context.daemon(), &line)
        }
        Format::Text => print(&text(Screen::of_stdout())?),
    })
}

pub(crate) fn name_of(cluster: OsString) -> ClusterName {
    ClusterName::new(cluster.into_vec())
}

/// Returns the cluster that the command line names, or else the only connected one.
pub(crate) fn named_or_only(
    daemon: Source<'_>,
    given: Option<OsString>,
) -> Result<ClusterName, Failed> {
    if let Some(cluster) = given {
        return Ok(name_of(cluster));
    }
    let list: ClusterList = daemon.ask(&QnetdJson::List(None))?;
    if let [only] = &list.clusters[..] {
        return Ok(only.cluster_name());
    }
    let names = list.clusters.into_iter().map(|cluster| cluster.name);
    Err(Failed::NoCluster(names.collect()))
}

/// Reads the state of a cluster. `None` if it is not connected.
pub(crate) fn connected(
    daemon: Source<'_>,
    name: &ClusterName,
) -> Result<Option<ClusterReport>, Failed> {
    let list: ClusterList = daemon.ask(&QnetdJson::List(Some(name.clone())))?;
    Ok(list.clusters.into_iter().next())
}

/// Reads the names of the nodes of a cluster. A cluster that is not connected has none.
fn node_names(daemon: Source<'_>, name: &ClusterName) -> Result<NodeNames, Failed> {
    let cluster = connected(daemon, name)?;
    Ok(cluster.map(|it| it.names()).unwrap_or_default())
}
