//! Random scenarios from seeds.

mod cluster;
mod events;
mod generator;
mod malform;
mod random;
mod traffic;

use crate::trace::{Scenario, ServerConfig, Step};
use generator::ScenarioGenerator;
use libqdevice::base::Algorithm;
use random::Random;

/// Options for random scenarios.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScenarioOptions {
    /// Algorithm of the clusters. About one cluster in ten uses a random algorithm instead.
    pub algorithm: Algorithm,
    /// Whether clients also send malformed messages.
    pub malformed: Malformed,
}

/// Whether clients also send malformed messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Malformed {
    /// Valid messages only.
    No,
    /// Malformed messages too.
    Yes,
}

/// Returns the scenario of a seed. The same arguments always give the same scenario.
#[must_use]
pub fn scenario(seed: u64, options: ScenarioOptions) -> Scenario {
    let mut random = Random::new(seed);
    let server_config = match random.below(10) {
        0 | 1 => ServerConfig::KeepActive,
        2 => ServerConfig::Small,
        3 => ServerConfig::FewClients,
        _ => ServerConfig::Plain,
    };
    let mut generator = ScenarioGenerator::new(&mut random, options);
    let mut steps = generator.initial_steps(&mut random);
    let length = steps.len() + 5 + random.below(45) as usize;
    // Votes of lms and 2nodelms are compared only after all confirmations, so confirm more often.
    let settling = match options.algorithm {
        Algorithm::Test | Algorithm::FfSplit => 5,
        Algorithm::TwoNodeLms | Algorithm::Lms => 20,
    };
    while steps.len() < length {
        if options.malformed == Malformed::Yes && random.chance(25) {
            steps.extend(generator.malformed_message(&mut random, server_config));
        } else {
            steps.extend(generator.random_event(&mut random));
        }
        if random.chance(4) {
            steps.push(local_command(&mut random, &generator, options));
        }
        if random.chance(settling) {
            steps.push(Step::Settle);
        }
    }
    if random.chance(70) {
        steps.extend(generator.final_steps(&mut random));
    }
    Scenario {
        seed,
        server_config,
        steps,
    }
}

/// Returns a command for the local socket.
fn local_command(
    random: &mut Random,
    generator: &ScenarioGenerator,
    options: ScenarioOptions,
) -> Step {
    let usual = ["status", "status verbose", "list", "list verbose"];
    let odd = [
        "LIST  Verbose",
        "\t\"sta\"tus verbose again",
        "status x verbose",
        "list cluster",
        "list verbose cluster \"\" verbose",
        "list verbose again cluster \"A\"",
        "list cluster \"A\" cluster \"B\"",
        "lis\\t verbose",
        "list cluster \"A",
        "verbose list",
        "lists",
        "\"\"",
        "un\\known \"wo\\rd\"",
        "status\rlist",
    ];
    let odd_ones = options.malformed == Malformed::Yes;
    let line = match random.below(10) {
        0 => format!("list cluster \"{}\"", generator.cluster_name(random)),
        1..6 if odd_ones => (*random.pick(&odd)).to_owned(),
        _ => (*random.pick(&usual)).to_owned(),
    };
    Step::Ask(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_are_reproducible_and_parseable() {
        for algorithm in Algorithm::ALL {
            for malformed in [Malformed::No, Malformed::Yes] {
                let options = ScenarioOptions {
                    algorithm,
                    malformed,
                };
                for seed in 0..20 {
                    let one = scenario(seed, options);
                    assert_eq!(one, scenario(seed, options));
                    let mut read: Scenario = one.to_string().parse().unwrap();
                    read.seed = seed;
                    assert_eq!(read.to_string(), one.to_string());
                }
            }
        }
    }
}
