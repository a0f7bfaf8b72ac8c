//! Tests the `--help` text of the six programs.

use qdevice_system::help;

#[test]
fn help_names_every_option() {
    for program in manuals::programs() {
        let text = help(&program);
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
        let options: Vec<&str> = text
            .lines()
            .filter_map(|line| line.split_whitespace().next())
            .collect();
        for option in program.get_arguments().filter(|arg| !arg.is_positional()) {
            let letter = option.get_short().map(|letter| format!("-{letter}"));
            let long = option.get_long().map(|word| format!("--{word}"));
            let name = letter.or(long).unwrap();
            assert!(options.contains(&&*name), "{name} is missing in\n{text}");
        }
    }
}

#[test]
fn every_command_and_option_is_explained() {
    for mut tool in manuals::front_ends() {
        tool.clone().debug_assert();
        for (words, command) in manuals::subcommands(&tool) {
            assert!(command.get_about().is_some(), "{words}");
            for option in command.get_arguments().filter(|arg| !arg.is_hide_set()) {
                assert!(option.get_help().is_some(), "{words}: {}", option.get_id());
            }
        }
        let text = tool.render_help().to_string();
        assert!(text.lines().all(|line| line.len() <= 80), "{text}");
    }
}
