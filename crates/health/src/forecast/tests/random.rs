//! Compares the forecast of random clusters with a search of all failures.

use super::*;
use libqdevice::base::SplitMix64;

/// Returns a cluster of two to twelve nodes, which may differ in all that the forecast reads.
fn random_sample(seed: u64) -> Sample {
    let mut dice = SplitMix64::new(seed);
    let nodes = 2 + dice.below(11);
    let algorithm = ["ffsplit", "lms"][dice.below(2) as usize];
    let servers = &["a", "b", "c"][..=dice.below(3) as usize];
    let members = nodes - dice.below(2) * dice.below(nodes);
    let mut sample = Sample::new(nodes, algorithm, servers).with_members(members as usize);
    let mut votes = u32::try_from(sample.quorum["device_votes"].as_u64().unwrap()).unwrap();
    let mut apart = Vec::new();
    let rarity = [8, 40][dice.below(2) as usize];
    for id in 1..=nodes {
        let node = &mut sample.quorum["nodes"][id as usize - 1];
        let own = [0, 2, 3]
            .get(dice.below(rarity) as usize)
            .copied()
            .unwrap_or(1);
        node["votes"] = json!(own);
        votes += own;
        match dice.below(rarity) {
            0 | 1 => node["device"] = json!(["registered"]),
            2 => apart.push(json!({"node": id, "since_ms": 1})),
            3 => apart.push(json!({"node": id, "since_ms": 59_000})),
            _ => {}
        }
    }
    for host in servers {
        if dice.below(3) == 0 {
            let node = NodeId(1 + dice.below(nodes));
            sample.site.servers_on_nodes.insert((*host).into(), node);
        }
    }
    sample.quorum["quorum"] = json!(votes / 2 + 1);
    let status = &mut sample.status;
    if dice.below(4) == 0 {
        let configured = status["configured"].as_array_mut().unwrap();
        configured.remove(dice.below(nodes) as usize);
    }
    status["apart"] = json!(apart);
    status["other_programs"] = json!([1 + dice.below(nodes * 2)]);
    status["at_ms"] = json!(60_000);
    status["link"]["has_lease"] = json!(dice.below(3) > 0);
    status["keeps_vote"] = json!(dice.below(4) == 0);
    status["expected_votes_at_start"] = json!(votes);
    status["server"]["keep_active_partition"] = json!(dice.below(2) == 0);
    let named = TieBreaker::Node(NodeId(1 + dice.below(nodes)));
    let rules = [TieBreaker::Lowest, TieBreaker::Highest, named];
    status["server"]["tie_breaker"] = json!(rules[dice.below(3) as usize]);
    status["node"] = json!(1 + dice.below(members));
    status["heuristics"]["mode"] = json!(["off", "on"][dice.below(2) as usize]);
    sample
}

/// Returns the model of a sample, in which all servers can be reached.
fn model(sample: &Sample) -> (Cluster, Times, State) {
    let status: DeviceReport = serde_json::from_value(sample.status.clone()).unwrap();
    let quorum = serde_json::from_value(sample.quorum.clone()).unwrap();
    let servers = status.all_servers().len();
    let mut apart = status.long_apart();
    if status.keeps_vote {
        apart.clear();
    }
    let hosting = sample.site.servers_on_nodes.values().copied().collect();
    (
        Cluster::new(&status, &quorum, servers, hosting),
        Times::new(
            &status,
            &quorum,
            &serde_json::from_value(sample.heuristics.clone()).unwrap(),
        ),
        State::now(&status, &quorum, servers, &apart, |_| Heuristics::Undefined),
    )
}

#[test]
fn forecast_equals_that_of_all_pairs_of_failures() {
    let mut answers = [0, 0];
    for seed in 0..400 {
        let sample = random_sample(seed);
        let (cluster, times, now) = model(&sample);
        for prediction in sample.forecast().predictions {
            let next = cluster.after(&now, &prediction.failure);
            let nodes = next.nodes().map(|node| SingleFailure::Node { node });
            let server = next.has_server().then(|| SingleFailure::Server {
                host: String::new(),
            });
            let expected = nodes
                .chain(server)
                .any(|second| cluster.quorate(&cluster.after(&next, &second)).is_empty());
            let plain = Prediction {
                next_stops_all: expected,
                depends_on_heuristics: prediction.depends_on_heuristics,
                may_go_on: prediction.may_go_on.clone(),
                ..predict(&cluster, &times, &now, prediction.failure.clone())
            };
            assert_eq!(prediction, plain, "seed {seed}");
            answers[usize::from(expected)] += 1;
        }
    }
    assert!(answers.iter().all(|count| *count > 200), "{answers:?}");
}

#[test]
fn few_of_many_equal_nodes_are_simulated() {
    let (cluster, _, now) = model(&Sample::new(32, "lms", &["a"]));
    // The server, this node, and the first, the last and one more of the others.
    assert_eq!(cluster.distinct_failures(&now).len(), 5);
}
