//! Refuses command lines that would change more, or something else, than the administrator can have
//! meant.

use crate::options::declared;
use clap::Command;
use qdevice_admin::shared::failure::Failure;
use qdevice_system::options::Given;

/// Checks the options of an operation that changes something. The operations of the C scripts keep
/// their rules.
pub(super) fn check_slips(
    program: &Command,
    operation: &Given,
    given: &[Given],
) -> Result<(), Failure> {
    let operation = operation.name();
    for option in given {
        let name = option.name();
        let value = option.value.to_string_lossy();
        let is_one_of = |names: &[&str]| names.contains(&name.as_str());
        let slip = if takes_value(program, option) && value.trim().is_empty() {
            // As from a shell variable that is not set.
            format!("The value of {name} is empty")
        } else if is_one_of(&FILE_OPTIONS) && value.len() > 1 && value.starts_with('-') {
            format!(
                "Option {name} needs a file, not the option {value}. For a file of that name, write ./{value}"
            )
        } else if is_one_of(&["-n", "-c"]) && ["--move", "--restore"].contains(&operation.as_str())
        {
            format!("{operation} applies to the whole arbiter, so it does not take {name}")
        } else {
            continue;
        };
        return Err(Failure::usage(slip));
    }
    Ok(())
}

const FILE_OPTIONS: [&str; 4] = ["--backup", "--restore", "--move", "--database"];

fn takes_value(program: &Command, option: &Given) -> bool {
    declared(program, option)
        .and_then(clap::Arg::get_num_args)
        .is_some_and(|count| count.takes_values())
}
