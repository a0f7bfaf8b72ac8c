use libqdevice::report::Severity;
use std::ffi::OsString;
use std::io::{self, IsTerminal as _};

/// Size and colours of the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Screen {
    pub width: u16,
    pub height: u16,
    pub colours: Colours,
    pub is_terminal: bool,
}

/// Whether output is coloured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Colours {
    Off,
    On,
}

impl Screen {
    /// The screen of a pipe.
    pub const PLAIN: Self = Self {
        width: 80,
        height: 24,
        colours: Colours::Off,
        is_terminal: false,
    };

    /// Returns the properties of stdout. The environment variable `COLUMNS` overrides the width of
    /// the terminal. The default width is 80.
    pub fn of_stdout() -> Self {
        let stdout = io::stdout();
        let is_terminal = stdout.is_terminal();
        let size = rustix::termios::tcgetwinsize(&stdout).ok();
        let given = std::env::var("COLUMNS").ok();
        Self {
            width: width(given.as_deref(), size.as_ref().map(|size| size.ws_col)),
            height: size.map_or(24, |size| size.ws_row),
            colours: if is_terminal {
                colours(std::env::var_os("NO_COLOR"), std::env::var_os("TERM"))
            } else {
                Colours::Off
            },
            is_terminal,
        }
    }

    /// Gives a text the colour of a severity.
    pub fn tint(self, severity: Severity, text: &str) -> String {
        let colour = match severity {
            Severity::Ok => "32",
            Severity::Warning => "1;33",
            Severity::Error => "1;31",
        };
        match self.colours {
            Colours::On => format!("\x1b[{colour}m{text}\x1b[0m"),
            Colours::Off => text.to_owned(),
        }
    }

    /// Colours words that describe a state, such as `ACK` or `fail`.
    pub fn paint(self, text: &str) -> String {
        if self.colours == Colours::Off {
            return text.to_owned();
        }
        let mut painted = String::with_capacity(text.len());
        let is_part = |letter: char| letter.is_alphanumeric() || letter == '-' || letter == '_';
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let is_word = is_part(first);
            let end = rest
                .find(|letter| is_part(letter) != is_word)
                .unwrap_or(rest.len());
            let (word, behind) = rest.split_at(end);
            match colour(word) {
                Some(code) => painted.extend(["\x1b[", code, "m", word, "\x1b[0m"]),
                None => painted.push_str(word),
            }
            rest = behind;
        }
        painted
    }
}

fn colour(word: &str) -> Option<&'static str> {
    match word {
        "ACK" | "pass" | "connected" | "verified" | "quorate" | "member" | "granted" | "cast" => {
            Some("32")
        }
        "NACK" | "fail" | "disconnected" | "connect-failed" | "blocked" | "dead" | "missing"
        | "refused" | "stopped" => Some("31"),
        "wait" | "connecting" | "plain" | "unsettled" | "nobody" | "undecided" | "withheld" => {
            Some("33")
        }
        _ => None,
    }
}

fn width(given: Option<&str>, terminal: Option<u16>) -> u16 {
    let given = given.and_then(|columns| columns.parse().ok());
    let known = given.or(terminal).filter(|&columns| columns > 0);
    known.unwrap_or(80).max(40)
}

/// Decides whether a terminal gets colours. A non-empty `NO_COLOR` disables colours. [no-color.org]
fn colours(no_color: Option<OsString>, term: Option<OsString>) -> Colours {
    let disabled = no_color.is_some_and(|value| !value.is_empty());
    let is_dumb = term.is_none_or(|term| term == "dumb");
    if !disabled && !is_dumb {
        Colours::On
    } else {
        Colours::Off
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_color_and_dumb_terminals_disable_colours() {
        let xterm = || Some(OsString::from("xterm"));
        assert_eq!(colours(None, xterm()), Colours::On);
        assert_eq!(colours(Some(OsString::new()), xterm()), Colours::On);
        assert_eq!(colours(Some("1".into()), xterm()), Colours::Off);
        assert_eq!(colours(None, Some("dumb".into())), Colours::Off);
    }

    #[test]
    fn columns_variable_overrides_terminal_width() {
        assert_eq!(width(Some("120"), Some(90)), 120);
        assert_eq!(width(Some("x"), Some(90)), 90);
        assert_eq!(width(None, Some(0)), 80);
        assert_eq!(width(Some("3"), None), 40);
    }

    #[test]
    fn colours_whole_words_only() {
        let screen = |colours| Screen {
            width: 80,
            height: 24,
            colours,
            is_terminal: true,
        };
        let text = "NACK ACKNACK node-ACK  ACK\n";
        let painted = screen(Colours::On).paint(text);
        assert_eq!(
            painted,
            "\x1b[31mNACK\x1b[0m ACKNACK node-ACK  \x1b[32mACK\x1b[0m\n"
        );
        assert_eq!(screen(Colours::Off).paint(text), text);
    }
}
