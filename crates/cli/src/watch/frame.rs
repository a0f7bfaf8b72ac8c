use std::collections::VecDeque;
use textwrap::{Options, WordSplitter};

/// Content of the terminal.
#[derive(Debug, Clone, Copy)]
pub struct Frame<'a> {
    pub state: &'a str,
    pub events: &'a VecDeque<String>,
    pub height: u16,
    pub width: u16,
}

impl Frame<'_> {
    /// Returns the text of the frame, with escape sequences that make it overwrite the previous
    /// frame.
    pub fn drawn(self) -> String {
        let lines: String = self
            .lines()
            .into_iter()
            .map(|line| line + "\x1b[K\r\n")
            .collect();
        format!("\x1b[H{lines}\x1b[J")
    }

    /// Returns the lines of the frame: the state, then the latest events.
    ///
    /// If there is not enough room, the events get a third of the lines.
    pub fn lines(self) -> Vec<String> {
        // The last line is for the cursor.
        let height = usize::from(self.height.max(10)) - 1;
        let events = self.latest_events(height / 3);
        let state: Vec<&str> = self.state.lines().collect();
        let room = height
            - if events.is_empty() {
                0
            } else {
                events.len() + 1
            };
        let cut = |line: &&str| line.chars().take(self.width.into()).collect();
        let mut lines: Vec<String> = if state.len() > room {
            let shown = room - 1;
            let hidden = format!("... and {} more lines", state.len() - shown);
            state[..shown].iter().map(cut).chain([hidden]).collect()
        } else {
            state.iter().map(cut).collect()
        };
        if !events.is_empty() {
            lines.push(String::new());
            // More events, if the state leaves room.
            lines.extend(self.latest_events(height - lines.len()));
        }
        lines
    }

    /// Returns the latest events that fit into `room` lines, oldest first. Long events are wrapped.
    fn latest_events(&self, room: usize) -> Vec<String> {
        let wrapping = Options::new(self.width.into())
            .subsequent_indent("    ")
            .word_splitter(WordSplitter::NoHyphenation);
        let mut lines = Vec::new();
        for event in self.events.iter().rev() {
            let event = textwrap::wrap(event, &wrapping);
            if !lines.is_empty() && lines.len() + event.len() > room {
                break;
            }
            lines.splice(0..0, event.into_iter().map(String::from));
        }
        lines.truncate(room);
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_overwrites_the_previous_one() {
        let frame = Frame {
            state: "a\n",
            events: &VecDeque::new(),
            height: 24,
            width: 80,
        };
        assert_eq!(frame.drawn(), "\x1b[Ha\x1b[K\r\n\x1b[J");
    }
}
