//! Tests that consist of a single command. [`Test::new`] explains the variables.

use crate::command::Test;

/// Checks of CI that are not Rust tests. Those that compile run beside the scenarios, so they have
/// a low priority.
const CI: &[(&str, &str)] = &[
    ("harmless", r#"exec tests/packages/harmless.sh "$BUILT""#),
    ("gates", r#"nice "$BUILT/xtask" gates"#),
    (
        "doc-examples",
        "nice cargo test --locked --workspace --all-features --doc",
    ),
    // This installs a second toolchain.
    (
        "oldest-rust",
        r#"if [ "${CI:-}" = true ]; then "$BUILT/xtask" oldest-rust; else echo "skip  oldest Rust: CI is not true"; fi"#,
    ),
];

/// Checks that need no packages.
const SOURCE: &[(&str, &str)] = &[
    // A sample for the budgets in tests/sim/budgets.txt. Further worlds belong in the search.
    (
        "sim-worlds",
        "cargo run --profile campaign -p sim -- --worlds 1000",
    ),
    // Worlds that have led to a finding.
    (
        "sim-findings",
        "for it in 6016 37217; do cargo run --profile campaign -p sim -- --with lists --from $it --worlds 1; done",
    ),
    // The world of each known fault must pass without that fault, and fail with it.
    ("sim-take-back", "tests/sim/take-back/run.sh"),
    ("model-states", "cargo run --profile campaign -p model"),
    // The tools and daemons of each release, mixed with today's.
    (
        "releases-programs",
        "for it in tests/programs/released/reports/*; do tests/programs/released/beside.sh ${it##*/}; done",
    ),
    (
        "advisories",
        "xtask/install-tool deny
        cargo deny check advisories",
    ),
    // All four pairings on databases that NSS's certutil has created.
    (
        "certificates",
        "cargo xtask test --test certificates -- --ignored all_databases_of_certutil",
    ),
    // The limits on the time of a vote only hold on an idle machine, so CI runs this test without
    // them.
    (
        "joining-nodes",
        "BENCHMARK=1 cargo xtask test --test certificates joining_nodes_do_not_delay_votes",
    ),
    // The Cockpit pages in all their states and with many clusters, and votes while D-Bus clients
    // do not read.
    (
        "dbus",
        "export COCKPIT_CLUSTERS=1000 FLOOD_CLIENTS=2500
        cargo xtask test --test dbus -- pictures flood --include-ignored --test-threads 1",
    ),
];

/// Comparisons with the latest release and the C version, and the load test.
const COMPARE: &[(&str, &str)] = &[
    (
        "latest-release",
        r#"JOBS=9 RESULTS="$TEST_LOGS/compared" tests/programs/released/compare.sh "$(tests/programs/released/latest.sh)" "$PROGRAMS""#,
    ),
    (
        "rolling-update",
        r#"RELEASE_PROGRAMS=$(tests/programs/released/build.sh "$(tests/programs/released/latest.sh)" --bins) \
            "$BUILT/real-cluster" run --exact manual::cluster::ours-ours::ring-update --keep "$TEST_LOGS""#,
    ),
    // Outages of 1 to 15 s under Pacemaker. One that looks worse than with C gets up to ten runs on
    // each side, all of which count.
    (
        "outages",
        r#""$BUILT/real-cluster" outages --repeat 1 --programs "$PROGRAMS" --keep "$TEST_LOGS""#,
    ),
    (
        "reboots",
        r#""$BUILT/real-cluster" outages --fault reboot --seconds 3-15 --pairing ours-ours --programs "$PROGRAMS" --keep "$TEST_LOGS""#,
    ),
    // Each range starts at a seed that has led to a finding.
    (
        "differential",
        r#"for it in 231 293 1303 1330 1632 1683; do
            COROSYNC_QNETD="$PROGRAMS/corosync-qnetd" "$BUILT/differential" --algorithm all --seeds $it..$((it + 20))
        done"#,
    ),
    (
        "many-clients",
        r#"for it in load real tls hostile; do "$BUILT/bench" $it --only ours --rounds 1 --ours "$PROGRAMS/corosync-qnetd"; done"#,
    ),
];

/// The trials of this script form one test, because each uses the machines and packages of the
/// previous ones.
const CLONE: &[(&str, &str)] = &[("build-and-install", "exec tests/packages/clone.sh")];

/// Searches for new faults. Each repeats its command until it fails or its time is up.
const SEARCH: &[(&str, &str)] = &[
    ("sim-worlds", "cargo run --profile campaign -p sim -- --from $SEED --worlds 2000"),
    // The list of arbiters changes at any time.
    ("sim-lists", "cargo run --profile campaign -p sim -- --from $SEED --worlds 2000 --with lists"),
    ("sim-short-fault", "cargo run --profile campaign -p sim -- --from $SEED --worlds 2000 --short-fault"),
    // False statements in a diagnosis, a verdict or a health event, and faults that none names.
    ("sim-statements", "cargo run --profile campaign -p sim -- --from $SEED --worlds 500 --statements"),
    // TLS settings that differ and change, and other clusters with the same name.
    ("sim-tls", "cargo run --profile campaign -p sim -- --from $SEED --worlds 2000 --tls"),
    // corosync.conf changes on one node at a time, beside clones.
    ("sim-edits", "cargo run --profile campaign -p sim -- --from $SEED --worlds 2000 --edits"),
    ("sim-tls-statements", "cargo run --profile campaign -p sim -- --from $SEED --worlds 500 --tls --statements"),
    // Random calls after which the guards of node and arbiter allow split brain.
    ("guards", "GUARD_FROM=$SEED GUARD_WALKS=5000 cargo test --profile campaign -p model --test guards walk"),
    // Harmful orders and interruptions of `join`, `arbiters set` and `remove`, wrong verdicts, and
    // fixes that fail.
    ("planner", "PLANNER_FROM=$SEED cargo xtask test --lib -- commands_reach verdict_holds"),
    // Histories of faults and planned work in which an alarm is missing, a mail is false, or there
    // are too many.
    ("alarms", "HEALTH_SEEDS=$SEED..$(($SEED + 500)) cargo xtask test --lib -- health::tests::histories"),
    // Another version may create other mutants than those in tests/sim/mutants/survivors.txt.
    ("mutants", "cargo mutants --version || cargo install --locked cargo-mutants@27.1.0
        tests/sim/mutants/run.sh --re '^libqdevice/src/[a-z]*/guard/' --sharding round-robin --shard $(($SEED % 150))/150"),
    ("fuzz", "rustup run nightly rustc --version || rustup toolchain install nightly --profile minimal --no-self-update
        cargo fuzz --version || cargo install --locked cargo-fuzz
        tests/protocol/fuzz/all.sh 20"),
    ("differential", r#"COROSYNC_QNETD="$PROGRAMS/corosync-qnetd" "$BUILT/differential" --algorithm all --seeds $SEED..$(($SEED + 200))"#),
    // Certificate programs that are killed at random moments. A failure depends on timing, so it
    // has no seed.
    ("kills", "CERTUTIL_KILLS=5 cargo xtask test --test certificates killed"),
    // Steps after which real corosync differs from our model of votequorum.
    ("votequorum", r#""$BUILT/real-cluster" votequorum --seed $SEED --sequences 100 --keep "$TEST_LOGS""#),
    // Worlds that end differently on real corosync than in the simulator.
    ("replay", r#""$BUILT/real-cluster" run ::replay-whole --random --repeat 2 --test-threads 8 --keep "$TEST_LOGS""#),
    ("faults", r#""$BUILT/real-cluster" run ours-ours::random-faults --seed $SEED --test-threads 5 --keep "$TEST_LOGS""#),
    // Arbiters are added, removed, replaced and renamed while nodes, arbiters and the network fail.
    ("changes", r#"seq $SEED $(($SEED + 5)) | xargs -P 6 -n 1 "$BUILT/real-cluster" run ours-ours::arbiters-change \
            --keep "$TEST_LOGS" --minutes 10 --seed"#),
];

pub(crate) fn all() -> Vec<Test> {
    let mut tests = Vec::new();
    for (prefix, commands) in [
        ("ci", CI),
        ("release::source", SOURCE),
        ("release::compare", COMPARE),
        ("release::clone", CLONE),
        ("search", SEARCH),
    ] {
        for (name, command) in commands {
            tests.push(Test::new(prefix, name, command));
        }
    }
    tests
}
