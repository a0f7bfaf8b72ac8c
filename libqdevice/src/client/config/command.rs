/// Splits the command of an `exec_NAME` key into arguments. [C: process-list.c, `parse_cmd`;
/// corosync-qdevice(8)]
///
/// - Whitespace separates arguments, except inside double quotes.
/// - A backslash makes the next character literal. Inside quotes it escapes only a quote or a
///   backslash.
/// - Other shell syntax has no effect: single quotes, variables, wildcards, operators.
/// - A missing closing quote is not an error.
/// - An empty pair of quotes is an empty argument. In C it ends the command.
pub fn split_command(command: &[u8]) -> Vec<Vec<u8>> {
    let mut arguments = Vec::new();
    // `None` between two arguments.
    let mut argument: Option<Vec<u8>> = None;
    let mut quoted = false;
    let mut bytes = command.iter().copied();
    while let Some(byte) = bytes.next() {
        match (byte, quoted) {
            (b'"', _) => {
                quoted = !quoted;
                argument.get_or_insert_default();
            }
            (b'\\', false) => argument.get_or_insert_default().extend(bytes.next()),
            (b'\\', true) => {
                let literal = argument.get_or_insert_default();
                match bytes.next() {
                    Some(escaped @ (b'"' | b'\\')) => literal.push(escaped),
                    other => {
                        literal.push(b'\\');
                        literal.extend(other);
                    }
                }
            }
            (blank, false) if is_blank(blank) => arguments.extend(argument.take()),
            (plain, _) => argument.get_or_insert_default().push(plain),
        }
    }
    arguments.extend(argument);
    arguments
}

const fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\x0c' | b'\n' | b'\r' | b'\t' | b'\x0b')
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn split(command: &str) -> Vec<String> {
        let arguments = split_command(command.as_bytes()).into_iter();
        arguments
            .map(|argument| String::from_utf8(argument).unwrap())
            .collect()
    }

    #[test]
    fn quotes_and_backslashes_work_as_in_c() {
        let words = split("h a\\ b \"c d\\\"e\\f\" x\"y z\"w \\q");
        assert_eq!(words, ["h", "a b", "c d\"e\\f", "xy zw", "q"]);
    }

    #[test]
    fn any_run_of_whitespace_separates() {
        assert_eq!(split(" \t/bin/a\x0b b\x0c\r\nc "), ["/bin/a", "b", "c"]);
    }

    #[test]
    fn keeps_empty_argument_and_continues() {
        assert_eq!(split("h \"\" after"), ["h", "", "after"]);
        assert_eq!(split("\"\""), [""]);
    }

    #[test]
    fn unclosed_quote_extends_to_end() {
        assert_eq!(split("h \"a b"), ["h", "a b"]);
        assert_eq!(split("h a\\"), ["h", "a"]);
        assert_eq!(split("h \"a\\"), ["h", "a\\"]);
    }

    #[test]
    fn blank_command_has_no_arguments() {
        assert_eq!(split(""), [""; 0]);
        assert_eq!(split(" \t "), [""; 0]);
    }

    #[test]
    fn other_shell_syntax_is_literal() {
        assert_eq!(split("a '$b c' *|d"), ["a", "'$b", "c'", "*|d"]);
    }

    proptest! {
        #[test]
        fn quoting_round_trips(words in prop::collection::vec("[ a-z\"\\\\\t]{0,6}", 0..6)) {
            let quote = |word: &String| format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""));
            let command = words.iter().map(quote).collect::<Vec<_>>().join(" ");
            prop_assert_eq!(split(&command), words);
        }
    }
}
