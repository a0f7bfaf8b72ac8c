//! Runs one world, and checks what its daemons show and send.

use super::accounts::Accounts;
use super::claim::{Allowance, Channel, Claim, Setting, Speaker, bad, never, seen};
use super::daemons::{ArbiterDaemon, NodeDaemon, quorum_view};
use super::histories::Histories;
use super::missed::{Announced, QUIET, missed};
use super::sentence::{Named, Text};
use super::tap::{News, Tap};
use super::truth::{History, Machine, Truth};
use super::{advice, exclusions, phrases, recoveries, verdict};
use crate::flaw::Flaw;
use crate::plan::Plan;
use crate::world::World;
use libqdevice::base::NodeId;
use libqdevice::report::{HealthLevel, HealthState};
use qdevice_health::events::Event;
use qdevice_health::forecast::Prediction;
use qdevice_health::judgement::{
    ClusterDiagnosis, Condition, cluster_condition, judge, node_condition,
};
use std::collections::{BTreeMap, BTreeSet};

/// Time between two looks at all daemons, in milliseconds. Their timers have other periods.
const TICK: u64 = 2_300;
/// Takes the place of [`TICK`] once the daemons have had the time to notice the last change.
const SLOW_TICK: u64 = 23_000;

/// The result of one world.
#[derive(Debug, Default)]
pub struct Audit {
    /// The first false statement or omission of each kind, with its time and its whole text.
    pub wrong: BTreeMap<String, String>,
    /// The phrases that some daemon has used.
    pub reached: BTreeSet<&'static str>,
    /// The events of the world and the statements of its daemons. Empty unless it was traced.
    pub trace: Vec<String>,
}

pub(super) struct Auditor {
    world: World,
    allowance: Allowance,
    history: History,
    pub(super) histories: Histories,
    nodes: Vec<NodeDaemon>,
    arbiters: Vec<ArbiterDaemon>,
    /// The last health event of each daemon.
    events: BTreeMap<Speaker, Text>,
    /// The last text that each daemon has shown, for the trace.
    shown: BTreeMap<Speaker, String>,
    claims: Vec<Claim>,
    /// The claims of each text so far, because a daemon mostly repeats itself.
    found: BTreeMap<(Speaker, String), Vec<(Claim, Named)>>,
    audit: Audit,
}

impl Auditor {
    pub(super) fn new(plan: &Plan, prepare: fn(World) -> World) -> Self {
        let mut world = prepare(World::new(plan, Flaw::None));
        world.tap = Some(Tap::default());
        let nodes = (0..plan.nodes).map(|node| NodeDaemon::new(&world, node));
        Self {
            allowance: Allowance::of(plan),
            history: History::default(),
            histories: Histories::new(),
            nodes: nodes.collect(),
            arbiters: (0..plan.servers).map(ArbiterDaemon::new).collect(),
            events: BTreeMap::new(),
            shown: BTreeMap::new(),
            claims: phrases::all(),
            found: BTreeMap::new(),
            audit: Audit::default(),
            world,
        }
    }

    /// Plays the plan until the cluster has been quiet for long, and then tests the verdict.
    pub(super) fn run(mut self) -> Audit {
        let settling = 2 * self.allowance.full;
        self.run_until(self.world.plan.faults_end + settling + QUIET);
        if let Some((node, prediction)) = self.choose_prediction() {
            let before = verdict::quorate_nodes(&self.world);
            verdict::cause(&mut self.world, &prediction.failure);
            self.run_until(self.world.now + settling + self.world.plan.sync_timeout);
            let has_come_true = verdict::has_come_true(&self.world, &prediction, &before);
            if !has_come_true && !self.world.has_admitted_namesake {
                let text = format!("{prediction:?}");
                self.fail(Speaker::Node(node), "a prediction is wrong", &text);
            }
        }
        if !self.world.has_admitted_namesake {
            self.check_accounts();
        }
        self.audit.trace = self.world.take_trace();
        self.audit
    }

    fn check_accounts(&mut self) {
        let (now, mut faults) = (self.world.now, Vec::new());
        for speaker in self.histories.speakers() {
            let found = Accounts::new(speaker, &self.history, &self.histories, self.allowance, now);
            for incident in &found.incidents {
                let text = || incident.paragraph(|at| at.0.to_string());
                self.world.log(|| format!("{speaker} TELLS {}", text()));
            }
            faults.extend(found.faults().into_iter().map(|fault| (speaker, fault)));
        }
        for (speaker, (kind, text)) in faults {
            self.fail(speaker, kind, &text);
        }
    }

    /// The forecast assumes that absent nodes are down, so only such a ring can be tested.
    fn choose_prediction(&mut self) -> Option<(usize, Prediction)> {
        let world = &self.world;
        let [members] = &world.partitions[..] else {
            return None;
        };
        let number = usize::try_from(world.plan.seed % 840).ok()?;
        let node = members[number % members.len()];
        let truth = self.history.since(world.now).next()?;
        if world.keeps_votes(node) && !truth.reaches_majority(node) {
            // The votes of the others then do not show whether they still reach an arbiter.
            return None;
        }
        let lacks_certificate = |one: &Machine| one.paths.iter().any(|it| it.lacks_certificate);
        if truth.nodes.iter().any(lacks_certificate) {
            // The arbiter may admit such a node once the others have failed.
            return None;
        }
        let (report, _) = self.nodes[node].update(world)?;
        let view = quorum_view(world, node, report.heading.clone());
        let rows = verdict::predictions(&report, &view);
        let row = rows.get(number / members.len() % rows.len().max(1))?;
        Some((node, row.clone()))
    }

    fn run_until(&mut self, end: u64) {
        let mut looked_at = self.world.now;
        while self.world.now < end && !self.world.has_admitted_namesake {
            let is_calm = looked_at > self.history.changed_at() + self.allowance.full;
            let tick = looked_at + if is_calm { SLOW_TICK } else { TICK };
            let of_nodes = self.nodes.iter().map(|one| one.due_at(&self.world));
            let of_arbiters = self.arbiters.iter().map(|one| one.due_at(&self.world));
            let due = of_nodes.chain(of_arbiters).flatten().fold(tick, u64::min);
            self.world.step(due);
            if self.world.has_admitted_namesake {
                // From now on, the arbiter may be speaking of the other cluster.
                return;
            }
            self.listen();
            let is_tick = self.world.now >= tick;
            if is_tick {
                looked_at = self.world.now;
            }
            let now = self.world.now;
            let is_due = |at: Option<u64>| is_tick || at.is_some_and(|at| at <= now);
            for node in 0..self.nodes.len() {
                if is_due(self.nodes[node].due_at(&self.world)) {
                    self.check_node(node, is_tick);
                }
            }
            for arbiter in 0..self.arbiters.len() {
                if is_due(self.arbiters[arbiter].due_at(&self.world)) {
                    self.check_arbiter(arbiter);
                }
            }
        }
    }

    /// Records the state of the world, and passes its news to the daemons.
    fn listen(&mut self) {
        let mut tap = self.world.tap.take().unwrap_or_default();
        let world = &self.world;
        self.history.record(world.now, Truth::of(world, &tap));
        for arbiter in &mut self.arbiters {
            arbiter.follow_restart(world);
        }
        self.histories.follow_hosts(world);
        for news in tap.news.drain(..) {
            self.histories.hear(world, &news);
            match &news {
                News::Started(_) | News::Stopping(_) | News::OfCorosync(..) => {}
                News::OfArbiter(arbiter, notice) => self.arbiters[*arbiter].hear(world, notice),
                News::Activity(node) | News::Group(node, _) | News::OfNode(node, ..) => {
                    self.nodes[*node].hear(world, &news);
                }
            }
        }
        self.world.tap = Some(tap);
    }

    fn check_node(&mut self, node: usize, is_tick: bool) {
        let Some((report, events)) = self.nodes[node].update(&self.world) else {
            return;
        };
        let speaker = Speaker::Node(node);
        for event in &events {
            self.check_event(speaker, event);
        }
        if !is_tick {
            return;
        }
        let view = quorum_view(&self.world, node, report.heading.clone());
        // The daemon judges without votequorum, and the tool with it.
        for health in [judge(&report, None), judge(&report, Some(&view))] {
            self.check_row(speaker, health.state, &health.to_string());
        }
        let condition = node_condition(&report);
        let of_quorum = if report.quorate {
            seen("quorate", |it| it.has_quorum())
        } else {
            seen("no quorum", |it| it.lacks_quorum())
        };
        let of_verdict = verdict::claims(&verdict::predictions(&report, &view));
        let of_level = phrases::of_level(condition.level);
        for claim in [of_quorum].into_iter().chain(of_level).chain(of_verdict) {
            let named = Named::default();
            self.check(speaker, Channel::Shown, claim, named, &condition.text);
        }
        self.check_omissions(speaker, &condition, self.nodes[node].level());
    }

    fn check_arbiter(&mut self, arbiter: usize) {
        let Some((report, event)) = self.arbiters[arbiter].update(&self.world) else {
            return;
        };
        let speaker = Speaker::Arbiter(arbiter);
        if let Some(event) = &event {
            self.check_event(speaker, event);
        }
        let condition = cluster_condition(report.as_ref());
        self.check_row(speaker, condition.cause, &condition.text);
        let found = report.as_ref().map(ClusterDiagnosis::of);
        let of_level = phrases::of_level(condition.level).into_iter();
        let of_level = of_level.map(|claim| (claim, Named::default()));
        for (claim, named) in found.into_iter().flat_map(of_table).chain(of_level) {
            self.check(speaker, Channel::Shown, claim, named, &condition.text);
        }
        self.check_omissions(speaker, &condition, self.arbiters[arbiter].level());
    }

    fn check_row(&mut self, speaker: Speaker, state: HealthState, text: &str) {
        if self.shown.get(&speaker).is_none_or(|last| last != text) {
            self.world.log(|| format!("{speaker} SHOWS {text}"));
            self.shown.insert(speaker, text.to_owned());
        }
        let phrases = self.check_text(speaker, Channel::Shown, text);
        self.expect_one_of(speaker, &phrases::of_state(state), &phrases, text);
    }

    fn check_event(&mut self, speaker: Speaker, event: &Event) {
        self.histories.record(self.world.now, speaker, event);
        let text = event.text.as_deref().unwrap_or_default();
        let word = event.change.map(|change| change.new);
        self.world
            .log(|| format!("{speaker} SENDS {word:?} {text}"));
        let phrases = self.check_text(speaker, Channel::Sent, text);
        let level_of = |word| HealthLevel::ALL.into_iter().find(|it| it.word() == word);
        let levels = event
            .change
            .and_then(|it| level_of(it.old).zip(level_of(it.new)));
        if let Some((old, new)) = levels {
            let mut claims = phrases::of_level(new);
            if new < old {
                claims.extend(recoveries::of_level(new));
            }
            for claim in claims {
                self.check(speaker, Channel::Sent, claim, Named::default(), text);
            }
        }
        let words = Text::new(text, speaker.node());
        for claim in recoveries::claims() {
            for named in words.find(claim.phrase) {
                self.check(speaker, Channel::Sent, claim, named, text);
            }
        }
        let json = serde_json::to_value(event).expect("an event is plain data");
        for word in json["problems"].as_array().into_iter().flatten() {
            let mut claims = phrases::of_problem(&phrases::problem_named(word.as_str()));
            claims.extend(phrases::of_state(HealthState::Unstable));
            self.expect_one_of(speaker, &claims, &phrases, text);
        }
        self.events.insert(speaker, words);
    }

    /// Checks all claims in a text. Returns their phrases.
    fn check_text(&mut self, speaker: Speaker, channel: Channel, text: &str) -> Vec<&'static str> {
        let entry = self.found.entry((speaker, text.to_owned()));
        let found = entry.or_insert_with(|| {
            let text = Text::new(text, speaker.node());
            let find = |claim: &Claim| {
                let claim = *claim;
                let found = text.find(claim.phrase).into_iter();
                found.map(move |named| (claim, named))
            };
            let mut found: Vec<_> = self.claims.iter().flat_map(find).collect();
            found.extend(first_advice(&text, &self.claims));
            found
        });
        let found = found.clone();
        for (claim, named) in &found {
            self.check(speaker, channel, *claim, *named, text);
        }
        found.iter().map(|(claim, _)| claim.phrase).collect()
    }

    fn expect_one_of(&mut self, speaker: Speaker, claims: &[Claim], found: &[&str], text: &str) {
        if !claims.iter().any(|claim| found.contains(&claim.phrase)) {
            self.fail(speaker, "a text has no known phrase", text);
        }
    }

    fn check(&mut self, speaker: Speaker, channel: Channel, claim: Claim, of: Named, text: &str) {
        self.audit.reached.insert(claim.phrase);
        if !claim.holds(of, &self.setting(speaker, channel)) {
            let who = speaker.node().map_or("an arbiter", |_| "a node");
            let verb = match channel {
                Channel::Shown => "shows",
                Channel::Sent => "sends",
            };
            self.fail(speaker, &format!("{who} {verb} '{}'", claim.phrase), text);
        }
    }

    fn check_omissions(&mut self, speaker: Speaker, shown: &Condition, level: HealthLevel) {
        let state = shown.cause;
        let said = Announced {
            state,
            text: &shown.text,
            level,
            event: self.events.get(&speaker),
        };
        if let Some(kind) = missed(&self.setting(speaker, Channel::Shown), &said) {
            self.fail(speaker, kind, &format!("{state:?}, {level:?}"));
        }
    }

    const fn setting(&self, speaker: Speaker, channel: Channel) -> Setting<'_> {
        Setting {
            history: &self.history,
            allowance: self.allowance,
            now: self.world.now,
            speaker,
            channel,
        }
    }

    fn fail(&mut self, speaker: Speaker, kind: &str, text: &str) {
        if !self.audit.wrong.contains_key(kind) {
            self.world.log(|| format!("VIOLATION {kind}"));
            let how = format!("at {}, {speaker}: {text}", self.world.now);
            self.audit.wrong.insert(kind.to_owned(), how);
        }
    }
}

/// Returns the claim of the first advice. `None` if the text has no fix, or its advice is neutral.
fn first_advice(text: &Text, phrases: &[Claim]) -> Option<(Claim, Named)> {
    let start = text.start_of_fix()?;
    let mut neutral = advice::NEUTRAL.into_iter();
    if neutral.any(|phrase| text.match_at(start, phrase).is_some()) {
        return None;
    }
    let mut claims = advice::claims()
        .into_iter()
        .chain(exclusions::advice())
        .chain(phrases.iter().copied());
    let known = claims.find_map(|claim| Some((claim, text.match_at(start, claim.phrase)?)));
    Some(known.unwrap_or((never("advice without a known fact"), Named::default())))
}

/// Returns the claims of the table from which the doctor of an arbiter writes its findings.
fn of_table(found: ClusterDiagnosis) -> Vec<(Claim, Named)> {
    let ClusterDiagnosis {
        missing,
        apart,
        without_vote,
        inquorate,
        lacks_quorum,
        split_off,
        // This is not a claim about the cluster.
        is_connecting: _,
    } = found;
    let all = if lacks_quorum { &inquorate[..] } else { &[] };
    let rows: [(Claim, &[NodeId]); 6] = [
        (bad("table: missing", |it| it.is_absent()), &missing),
        (bad("table: apart", |it| !it.has_arbiter()), &apart),
        (bad("table: no vote", phrases::lacks_grant), &without_vote),
        (bad("table: inquorate", |it| it.lacks_quorum()), &inquorate),
        (bad("table: no quorum", phrases::sees_no_quorum), all),
        (bad("table: split off", phrases::is_separated), &split_off),
    ];
    let named = |ids: &[NodeId]| Named {
        nodes: Some(ids.iter().map(|id| id.0 as usize - 1).collect()),
        arbiters: None,
    };
    let filled = rows.into_iter().filter(|(_, ids)| !ids.is_empty());
    filled.map(|(claim, ids)| (claim, named(ids))).collect()
}
