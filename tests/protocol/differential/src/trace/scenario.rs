use super::Step;
use std::fmt;
use std::str::FromStr;

/// Server configuration of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServerConfig {
    /// Default settings.
    Plain,
    /// Configuration with keep-active-partition enabled by default.
    KeepActive,
    /// Configuration with low limits for the size of messages.
    Small,
    /// Configuration with a low limit for the number of clients.
    FewClients,
}

impl ServerConfig {
    /// All configurations.
    pub const ALL: [Self; 4] = [Self::Plain, Self::KeepActive, Self::Small, Self::FewClients];

    /// Returns the name of the configuration in the text format of scenarios.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::KeepActive => "keep-active",
            Self::Small => "small",
            Self::FewClients => "crowded",
        }
    }

    /// Returns the command line options that start a server with this configuration.
    #[must_use]
    pub const fn arguments(self) -> &'static [&'static str] {
        match self {
            Self::Plain => &[],
            Self::KeepActive => &["-S", "keep_active_partition_tie_breaker=on"],
            Self::Small => &["-S", "max_client_receive_size=400,max_client_send_size=250"],
            Self::FewClients => &["-m", "6"],
        }
    }

    /// Returns the maximum size of a client message in bytes.
    #[must_use]
    pub const fn receive_limit(self) -> usize {
        match self {
            Self::Small => 400,
            Self::Plain | Self::KeepActive | Self::FewClients => 32_768,
        }
    }

    /// Returns the maximum size of a reply in bytes. The server disconnects if a reply would be
    /// longer.
    #[must_use]
    pub const fn send_limit(self) -> usize {
        match self {
            Self::Small => 250,
            Self::Plain | Self::KeepActive | Self::FewClients => 32_768,
        }
    }
}

/// Steps to run on both servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scenario {
    /// Seed from which the scenario was generated. Reports contain it.
    pub seed: u64,
    /// Server configuration.
    pub server_config: ServerConfig,
    /// Steps in order.
    pub steps: Vec<Step>,
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# seed {}", self.seed)?;
        writeln!(f, "servers {}", self.server_config.word())?;
        self.steps.iter().try_for_each(|step| writeln!(f, "{step}"))
    }
}

impl FromStr for Scenario {
    type Err = String;

    /// Parses a scenario. Ignores empty lines and lines that start with `#`.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut scenario = Self {
            seed: 0,
            server_config: ServerConfig::Plain,
            steps: Vec::new(),
        };
        for (number, line) in text.lines().enumerate() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            if let Some(word) = line.strip_prefix("servers ") {
                let known = ServerConfig::ALL.into_iter().find(|one| one.word() == word);
                scenario.server_config =
                    known.ok_or_else(|| format!("unknown server configuration '{word}'"))?;
                continue;
            }
            let step = line
                .parse()
                .map_err(|why| format!("line {}: {why}", number + 1))?;
            scenario.steps.push(step);
        }
        Ok(scenario)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenario_text_roundtrip() {
        let text = "# seed 0\nservers small\nconnect A1\nA1: echo seq=1\nsettle\n";
        let scenario: Scenario = text.parse().unwrap();
        assert_eq!(scenario.to_string(), text);
    }
}
