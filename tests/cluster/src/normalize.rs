//! Normalizes the parts of a tool's output that change between runs: ports, times, ring sequence
//! numbers, attempts to connect, and the directory of the program.

/// Replaces the variable parts with placeholders.
#[must_use]
pub fn normalized(text: &str) -> String {
    text.split_inclusive('\n').map(normalized_line).collect()
}

fn normalized_line(line: &str) -> String {
    let line = normalized_port(&normalized_ring(without_folder(line)));
    // Without a server, each new attempt to connect changes the state for a moment.
    let line = line.replace("State:\t\t\tConnecting\n", "State:\t\t\tConnect failed\n");
    normalized_time(&line)
}

/// Turns `/usr/bin/TOOL: error` into `TOOL: error`.
fn without_folder(line: &str) -> &str {
    let folder = line
        .strip_prefix('/')
        .and_then(|rest| rest.split_once(": "));
    match folder.and_then(|(path, _)| path.rfind('/')) {
        Some(last) => &line[last + 2..],
        None => line,
    }
}

/// Turns `Ring ID:\t1.1c` into `Ring ID:\t1.SEQ`.
fn normalized_ring(line: &str) -> String {
    let dot = line
        .trim_start()
        .starts_with("Ring ID:")
        .then(|| line.rfind('.'));
    match dot.flatten() {
        Some(dot) => format!("{}.SEQ\n", &line[..dot]),
        None => line.to_owned(),
    }
}

/// Turns `Client address:\t10.77.0.1:40000` into `Client address:\t10.77.0.1:PORT`.
fn normalized_port(line: &str) -> String {
    let address = line.trim_start().starts_with("Client address:");
    match address.then(|| line.rfind(':')).flatten() {
        Some(colon) => format!("{}:PORT\n", &line[..colon]),
        None => line.to_owned(),
    }
}

/// Turns `2026-01-31T23:59:59` into `TIME`.
fn normalized_time(line: &str) -> String {
    let is_time = |start: usize| {
        let shape = line.as_bytes().get(start..start + SHAPE.len());
        shape.is_some_and(|text| {
            text.iter().zip(SHAPE).all(|(byte, shape)| match shape {
                b'9' => byte.is_ascii_digit(),
                _ => byte == shape,
            })
        })
    };
    match (0..line.len()).find(|&start| is_time(start)) {
        Some(start) => format!("{}TIME{}", &line[..start], &line[start + SHAPE.len()..]),
        None => line.to_owned(),
    }
}

const SHAPE: &[u8] = b"9999-99-99T99:99:99";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_ring_port_and_time() {
        let text = "    Ring ID:\t\t1.1c\n\tClient address:\t\t10.77.0.1:40000\n\
                    State:\t\t\tConnecting\nLast poll call:\t2026-01-31T23:59:59 (cast vote)\n";
        let expected = "    Ring ID:\t\t1.SEQ\n\tClient address:\t\t10.77.0.1:PORT\n\
                        State:\t\t\tConnect failed\nLast poll call:\tTIME (cast vote)\n";
        assert_eq!(normalized(text), expected);
    }

    #[test]
    fn removes_directory_of_program() {
        let complaint = "/usr/bin/corosync-qnetd-tool: invalid option -- 'x'\n";
        assert_eq!(
            normalized(complaint),
            "corosync-qnetd-tool: invalid option -- 'x'\n"
        );
    }

    #[test]
    fn keeps_all_other_text() {
        let text = "QNetd address:\t\t\t*:5403\nTLS:\t\tUnsupported\n\nno end";
        assert_eq!(normalized(text), text);
    }
}
