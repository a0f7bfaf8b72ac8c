use super::failure::{Failure, Fault};
use super::scenario_run::ScenarioRun;
use super::statistics::Statistics;
use crate::servers::{InjectedError, Program, TestServer};
use crate::trace::{Scenario, ServerConfig};
use std::collections::BTreeMap;

/// The two server programs to compare.
#[derive(Debug, Clone)]
pub struct Programs {
    /// Reference, normally the C server.
    pub theirs: Program,
    /// Server under test.
    pub ours: Program,
    /// Whether `theirs` and `ours` are the same program, so that any difference is a failure.
    pub twins: bool,
}

/// Running servers. For each server configuration, the pool starts both programs on first use.
#[derive(Debug)]
pub struct ServerPool {
    programs: Programs,
    pairs: BTreeMap<ServerConfig, [TestServer; 2]>,
    injected_error: Option<InjectedError>,
    scenarios: u32,
}

impl ServerPool {
    /// Creates an empty pool.
    #[must_use]
    pub const fn new(programs: Programs) -> Self {
        Self {
            programs,
            pairs: BTreeMap::new(),
            injected_error: None,
            scenarios: 0,
        }
    }

    /// Sets the error to inject into messages of the second server.
    pub const fn inject_error(&mut self, injected_error: Option<InjectedError>) {
        self.injected_error = injected_error;
    }

    /// Runs a scenario. After a failure, the next scenario gets new servers.
    ///
    /// # Errors
    ///
    /// A server cannot be started.
    pub fn run(
        &mut self,
        scenario: &Scenario,
        statistics: &mut Statistics,
    ) -> anyhow::Result<Result<(), Box<Failure>>> {
        let mut pair = match self.pairs.remove(&scenario.server_config) {
            Some(pair) => pair,
            None => [
                TestServer::start(&self.programs.theirs, scenario.server_config)?,
                TestServer::start(&self.programs.ours, scenario.server_config)?,
            ],
        };
        pair[1].inject_error(self.injected_error);
        self.scenarios = self.scenarios.wrapping_add(1);
        let mut run = ScenarioRun::new(
            &mut pair,
            scenario.server_config,
            &self.programs,
            self.scenarios,
        );
        let outcome = run.run(&scenario.steps).and_then(|()| {
            run.clear().map_err(|fault| {
                Box::new(Failure {
                    at: scenario.steps.len(),
                    step: None,
                    fault,
                })
            })
        });
        statistics.add(run.statistics());
        if outcome.is_ok() {
            self.pairs.insert(scenario.server_config, pair);
        }
        Ok(outcome)
    }
}

impl From<(&'static str, crate::servers::Fault)> for Fault {
    fn from((name, fault): (&'static str, crate::servers::Fault)) -> Self {
        Self::Server(name, fault)
    }
}
