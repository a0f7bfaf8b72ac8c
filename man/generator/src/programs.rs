use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgAction, Command, ValueHint};
use qdevice_pki::certs::KeyKind;

/// Placeholder for the cluster names that the running server knows.
pub const CLUSTERS: &str = "@CLUSTERS@";

/// Placeholder for the node names that the running server knows.
pub(crate) const NODES: &str = "@NODES@";

/// Returns the options of the six programs, as the programs declare them. [`front_ends`] has the
/// subcommands.
#[must_use]
pub fn programs() -> Vec<Command> {
    vec![
        qdevice_system::daemon_options::qnetd::command(),
        qdevice_system::daemon_options::qdevice::command(),
        corosync_qnetd_tool::options(),
        corosync_qdevice_tool::options(),
        corosync_net_certutil::server_command(),
        corosync_net_certutil::node_command(),
    ]
}

/// Returns the two tools with their subcommands.
#[must_use]
pub fn front_ends() -> Vec<Command> {
    vec![
        corosync_qnetd_tool::commands(),
        corosync_qdevice_tool::commands(),
    ]
}

/// Returns the subcommands of a program, if it has any.
pub(crate) fn front_end_of(program: &Command) -> Option<Command> {
    front_ends()
        .into_iter()
        .find(|tool| tool.get_name() == program.get_name())
}

/// Returns all subcommands below a command, each with its words, such as `certs renew`.
#[must_use]
pub fn subcommands(command: &Command) -> Vec<(String, &Command)> {
    let mut all = Vec::new();
    for below in command.get_subcommands() {
        let name = below.get_name();
        all.push((name.to_owned(), below));
        for (words, nested) in subcommands(below) {
            all.push((format!("{name} {words}"), nested));
        }
    }
    all
}

/// Returns everything that a shell can complete: the subcommands and the options, with hints for
/// their values.
pub(crate) fn hinted(program: &Command) -> Command {
    let name = program.get_name().to_owned();
    let options = program.clone().mut_args(|option| hint(&name, option));
    let Some(front_end) = front_end_of(program) else {
        return options;
    };
    let is_new = |option: &&Arg| {
        let is_same = |known: &Arg| match option.get_long() {
            Some(long) => known.get_long() == Some(long),
            None => known.get_short() == option.get_short(),
        };
        !option.is_positional() && !front_end.get_arguments().any(is_same)
    };
    let further: Vec<Arg> = options.get_arguments().filter(is_new).cloned().collect();
    hinted_subcommands(&name, front_end)
        .disable_help_subcommand(true)
        .args(further)
}

fn hinted_subcommands(program: &str, command: Command) -> Command {
    command.mut_subcommands(|below| {
        let hinted = below.mut_args(|option| match names_of(program, &option) {
            Some(placeholder) => one_of(option, &[placeholder]),
            None => option,
        });
        hinted_subcommands(program, hinted)
    })
}

/// Returns the placeholder for the names that an argument of a subcommand takes. Only the server
/// knows them.
pub(crate) fn names_of(program: &str, option: &Arg) -> Option<&'static str> {
    if !program.contains("qnetd") {
        return None;
    }
    match value_of(option)?.as_str() {
        "CLUSTER" => Some(CLUSTERS),
        "NODE" | "NODES" | "PARTITIONS" => Some(NODES),
        _ => None,
    }
}

fn hint(program: &str, option: Arg) -> Arg {
    if !takes_value(&option) {
        // Flags may be repeated.
        return option.num_args(0).action(ArgAction::Count);
    }
    match value_of(&option).as_deref() {
        Some("path" | "certificate") => option.value_hint(ValueHint::FilePath),
        Some("on|off") => one_of(option, &["on", "off"]),
        Some("on|off|req") => one_of(option, &["on", "off", "req"]),
        Some("type") => one_of(option, &KeyKind::NAMES.map(|(name, _)| name)),
        Some("ssh_command" | "scp_command") => option.value_hint(ValueHint::CommandName),
        // Only the server knows cluster names.
        Some("name" | "cluster_name") if program.contains("qnetd") => one_of(option, &[CLUSTERS]),
        None if program == "corosync-qdevice-net-certutil" => {
            option.value_hint(ValueHint::Hostname)
        }
        None | Some(_) => option.value_hint(ValueHint::Other),
    }
}

fn one_of(option: Arg, values: &[&'static str]) -> Arg {
    option.value_parser(PossibleValuesParser::new(values.to_vec()))
}

/// Returns whether the option takes a value.
pub(crate) fn takes_value(option: &Arg) -> bool {
    match option.get_num_args() {
        Some(count) => count.takes_values(),
        None => option.get_action().takes_values(),
    }
}

/// Returns the placeholder for the value of an option, such as `FILE`. `None` for operands.
pub(crate) fn value_of(option: &Arg) -> Option<String> {
    let names = option.get_value_names()?;
    names.first().map(ToString::to_string)
}
