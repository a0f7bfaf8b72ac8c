use crate::script::{Dialect, Script};

/// One test case.
#[derive(Debug, Clone, Copy)]
pub struct Case {
    /// Short unique name; also the name of the case's cluster.
    pub name: &'static str,
    /// Numbers of the protocol rules that the case checks, separated by spaces.
    pub rule: &'static str,
    /// Expected behaviour in one sentence.
    pub shows: &'static str,
    /// Command line options of the server for this case.
    pub server: &'static [&'static str],
    script: fn(&mut Script),
}

impl Case {
    /// Creates a case for a server with default settings.
    #[must_use]
    pub const fn new(
        name: &'static str,
        rule: &'static str,
        shows: &'static str,
        script: fn(&mut Script),
    ) -> Self {
        Self {
            name,
            rule,
            shows,
            server: &[],
            script,
        }
    }

    /// Sets the command line options of the server for this case.
    #[must_use]
    pub const fn with_server(self, server: &'static [&'static str]) -> Self {
        Self { server, ..self }
    }

    /// Returns the steps of the case, with the replies that the given server implementation must
    /// send.
    ///
    /// Each case uses its own cluster, so all cases can share one server.
    #[must_use]
    pub fn script(&self, dialect: Dialect) -> Script {
        let mut script = Script::new(self.name, dialect);
        (self.script)(&mut script);
        script
    }

    /// Whether the name of the case contains `text`, or `text` is the number of one of its rules.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.name.contains(text) || self.rule.split(' ').any(|rule| rule == text)
    }
}
