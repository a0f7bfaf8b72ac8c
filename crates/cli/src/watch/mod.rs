//! Implements `watch`, which prints events as they happen.
//!
//! On a terminal, it also shows the current state above the events.

mod frame;
mod line;

pub use frame::Frame;

use crate::screen::Screen;
use crate::tool::{Exit, Tool};
use line::{Lines, event};
use qdevice_system::Format;
use qdevice_system::answer::{Failed, Source};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// The `watch` of a tool.
#[derive(Debug)]
pub struct Watch<'a> {
    pub tool: Tool,
    pub daemon: Source<'a>,
    /// Request that subscribes to the events.
    pub request: Vec<u8>,
    /// Returns the current state as text of the given width.
    pub state: fn(Source<'_>, u16) -> Result<String, Failed>,
}

impl Watch<'_> {
    /// Runs `watch` until the user interrupts it or the daemon stops.
    pub fn run(&self, format: Format) -> Exit {
        let screen = Screen::of_stdout();
        let watched = match format {
            Format::Text if screen.is_terminal => self.live(screen),
            Format::Json => self.daemon.pass_on(&self.request, &mut io::stdout()),
            Format::Text => {
                let mut print = |text: &str| {
                    if let Some(shown) = event(text) {
                        writeln!(io::stdout(), "{shown}")?;
                    }
                    Ok(())
                };
                self.daemon
                    .pass_on(&self.request, &mut Lines::to(&mut print))
            }
        };
        match watched {
            Ok(()) => {
                self.tool.complain(&"The daemon has stopped");
                Exit::Unreachable
            }
            Err(fault) => self.tool.failed(&fault),
        }
    }

    /// Redraws the state after every event and every second.
    ///
    /// Reconnects when the daemon restarts. Fails if the first connection fails.
    fn live(&self, screen: Screen) -> Result<(), Failed> {
        let mut latest = VecDeque::new();
        let mut events = self.listen();
        let mut state = (self.state)(self.daemon, screen.width)?;
        let out = &mut io::stdout();
        loop {
            let screen = Screen::of_stdout();
            let frame = Frame {
                state: &state,
                events: &latest,
                height: screen.height,
                width: screen.width,
            };
            let drawn = out.write_all(screen.paint(&frame.drawn()).as_bytes());
            if drawn.and_then(|()| out.flush()).is_err() {
                return Ok(());
            }
            match events.recv_timeout(SECOND) {
                Ok(text) => {
                    latest.extend(event(&text));
                    // Draws a burst of events once.
                    for _ in 0..EVENTS {
                        let Ok(text) = events.recv_timeout(BURST) else {
                            break;
                        };
                        latest.extend(event(&text));
                    }
                    latest.drain(..latest.len().saturating_sub(EVENTS));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    wait();
                    events = self.listen();
                }
            }
            state = match (self.state)(self.daemon, screen.width) {
                Ok(state) => state,
                Err(fault) => format!("{}: {fault}\n", self.tool.name),
            };
        }
    }

    /// Reads events in a separate thread. The channel closes when the connection ends.
    fn listen(&self) -> Receiver<String> {
        let (sender, events) = channel();
        let socket = self.daemon.socket().to_owned();
        let line = self.request.clone();
        thread::spawn(move || {
            let mut pass = |text: &str| {
                let gone = |_| io::Error::from(io::ErrorKind::BrokenPipe);
                sender.send(text.to_owned()).map_err(gone)
            };
            // The next request for the state reports the error.
            let _ = Source::at(&socket).pass_on(&line, &mut Lines::to(&mut pass));
        });
        events
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "a stopped daemon sends no event when it is back"
)]
fn wait() {
    thread::sleep(SECOND);
}

/// Maximum age of the displayed state.
const SECOND: Duration = Duration::from_secs(1);

/// Maximum pause between two events that are drawn together.
const BURST: Duration = Duration::from_millis(50);

/// Number of latest events that are kept.
const EVENTS: usize = 100;
