//! Switches debug messages on and off, as set by `-d` or corosync.conf.

use libqdevice::client::{CmapSnapshot, Notice, debug_enabled};
use qdevice_system::log::{Debug, Log, tell};

/// Switch for debug messages.
#[derive(Debug)]
pub(crate) struct DebugSwitch<'a> {
    log: &'a Log,
    /// Whether `-d` was given, which overrides corosync.conf.
    forced: bool,
    /// Warnings about the configuration that were logged last. They are logged again only if they
    /// change.
    notices: Vec<Notice>,
}

impl<'a> DebugSwitch<'a> {
    pub(crate) fn new(log: &'a Log, command_line: Debug) -> Self {
        Self {
            log,
            forced: command_line != Debug::Hidden,
            notices: Vec::new(),
        }
    }

    /// Applies the logging settings of corosync.conf.
    pub(crate) fn apply(&mut self, snapshot: &CmapSnapshot) {
        let (wanted, notices) = debug_enabled(snapshot);
        self.log.show_debug(self.forced || wanted);
        if self.notices != notices {
            for remark in &notices {
                tell(remark.level(), remark);
            }
            self.notices = notices;
        }
    }
}
