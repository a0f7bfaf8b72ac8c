use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgAction, Command, ValueHint};
use libqdevice::certs::KeyKind;

/// Placeholder for the cluster names that the running daemon knows.
pub const CLUSTERS: &str = "@CLUSTERS@";

/// Returns the command lines of the six programs, as the programs declare them.
#[must_use]
pub fn programs() -> Vec<Command> {
    vec![
        qnetd::command(),
        corosync_qdevice::cli::command(),
        corosync_qnetd_tool::options(),
        corosync_qdevice_tool::options(),
        corosync_net_certutil::server_command(),
        corosync_net_certutil::node_command(),
    ]
}

/// Adds completion hints to the values of the options.
pub(crate) fn hinted(program: &Command) -> Command {
    let name = program.get_name().to_owned();
    program.clone().mut_args(|option| hint(&name, option))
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
    option
        .get_num_args()
        .is_none_or(|count| count.takes_values())
}

/// Returns the placeholder for the value of an option, such as `FILE`. `None` for operands.
pub(crate) fn value_of(option: &Arg) -> Option<String> {
    let names = option.get_value_names()?;
    names.first().map(ToString::to_string)
}
