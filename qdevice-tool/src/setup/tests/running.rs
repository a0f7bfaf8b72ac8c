//! State that exists only in the running programs, and that a load or a restart would end.

use super::cases::{joined, judge, set, warnings, whole};
use super::{cluster, join};
use crate::setup::judge::Standing;
use crate::setup::plan::plan;
use crate::setup::step::Step;
use crate::site::Process;
use libqdevice::base::{Algorithm, TieBreaker};
use libqdevice::report::{ConnectionState, HeuristicsMode};

#[test]
fn restart_asks_only_if_it_ends_a_lasting_vote() {
    let mut world = joined(2, Algorithm::Lms);
    world.nodes[1].switch_off();
    for (state, keeps_vote, asks) in [
        (ConnectionState::Connected, true, false),
        (ConnectionState::ConnectFailed, true, true),
        (ConnectionState::ConnectFailed, false, false),
    ] {
        let mut site = world.site(0);
        let Process::Running(report) = &mut site.daemon.process else {
            panic!("no daemon");
        };
        (report.link.state, report.keeps_vote) = (state, keeps_vote);
        report
            .reaching
            .retain(|_| state == ConnectionState::Connected);
        let questions = judge(&site, &[Step::RestartDaemon]).unwrap();
        assert_eq!(
            questions.concat().contains("no quorum"),
            asks,
            "{state:?} {keeps_vote}"
        );
    }
}

#[test]
fn restart_warns_if_the_vote_is_needed() {
    for is_down in [true, false] {
        let mut world = joined(2, Algorithm::FfSplit);
        if is_down {
            world.nodes[1].switch_off();
        }
        let (site, restart) = (world.site(0), [Step::RestartDaemon]);
        assert_eq!(
            warnings(&site, &restart).contains("vote to stay quorate"),
            is_down
        );
        assert_eq!(judge(&site, &restart).unwrap(), [""; 0]);
    }
}

#[test]
fn restart_asks_if_heuristics_delay_the_vote() {
    for (is_down, millis, asks) in [
        (true, 4000, true),
        (true, 3999, false),
        (false, 4000, false),
    ] {
        let mut world = joined(2, Algorithm::FfSplit);
        if is_down {
            world.nodes[1].switch_off();
        }
        let mut site = world.site(0);
        let Process::Running(report) = &mut site.daemon.process else {
            panic!("no daemon");
        };
        report.heuristics.mode = HeuristicsMode::Sync;
        report.heuristics.sync_timeout_ms = millis;
        let questions = judge(&site, &[Step::RestartDaemon]).unwrap().concat();
        assert_eq!(questions.contains("heuristics"), asks, "{is_down} {millis}");
    }
}

#[test]
fn load_warns_if_it_ends_lowered_votes() {
    for (quorum, warns) in [(2, true), (3, false)] {
        let mut world = joined(4, Algorithm::FfSplit);
        world.nodes[2].switch_off();
        world.nodes[3].switch_off();
        let mut site = world.site(0);
        let corosync = site.corosync.as_mut().unwrap().as_mut().unwrap();
        corosync.view.quorum = quorum;
        let warning = warnings(&site, &[Step::Load]);
        assert_eq!(warning.contains("corosync-quorumtool -e"), warns);
    }
}

#[test]
fn restart_warns_if_vote_then_needs_arbiter() {
    for (is_down, keeps_vote, warns) in [
        (true, true, true),
        (true, false, false),
        (false, true, false),
    ] {
        let mut world = cluster(2, "wait_for_all: 1\n", None);
        for node in 0..2 {
            whole(&mut world, node, &join("a", Algorithm::Lms)).unwrap();
        }
        if is_down {
            world.nodes[1].switch_off();
        }
        let mut site = world.site(0);
        let Process::Running(report) = &mut site.daemon.process else {
            panic!("no daemon");
        };
        report.keeps_vote = keeps_vote;
        let warning = warnings(&site, &[Step::RestartDaemon]);
        assert_eq!(warning.contains("without the arbiter"), warns);
    }
}

#[test]
fn load_asks_if_it_ends_raised_node_votes() {
    for (votes, asks) in [(3, true), (1, false)] {
        let mut world = joined(3, Algorithm::Lms);
        world.nodes[2].switch_off();
        world.arbiters.remove("a");
        let mut site = world.site(0);
        let view = &mut site.corosync.as_mut().unwrap().as_mut().unwrap().view;
        (view.nodes[0].votes, view.quorate) = (votes, asks);
        let questions = judge(&site, &[Step::Load]).unwrap().concat();
        assert_eq!(warnings(&site, &[Step::Load]).contains("-e or -v"), asks);
        assert_eq!(questions.contains("have no quorum"), asks);
    }
}

#[test]
fn restart_asks_if_arbiter_is_then_lost() {
    for (is_down, is_lost) in [(true, true), (false, true), (true, false)] {
        let mut world = joined(2, Algorithm::FfSplit);
        if is_down {
            world.nodes[1].switch_off();
        }
        let mut site = world.site(0);
        site.daemon.has_agreement = true;
        let mut answers = world.answers(0, &site, &set("copy"));
        if is_lost {
            let fault = "its name is unknown".to_owned();
            answers.lost_at_restart.insert("a".to_owned(), fault);
        }
        let plan = plan(&site, &set("copy"), &answers).unwrap();
        let dangers = crate::setup::judge::judge(&site, &answers, &plan.steps).unwrap();
        assert_eq!(
            dangers.warnings.concat().contains("name is unknown"),
            is_lost
        );
        let loses_quorum = is_down && is_lost;
        assert_eq!(
            dangers.questions.concat().contains("have no quorum"),
            loses_quorum
        );
        let loss = Standing::of(&site).loss(Standing::through(&site, &answers, &plan.steps));
        let named = if is_down { "its quorum" } else { "its vote" };
        assert_eq!(loss, is_lost.then_some(named));
    }
}

#[test]
fn one_question_lists_all_faults_of_a_restart() {
    let mut world = joined(3, Algorithm::Lms);
    assert_eq!(warnings(&world.site(0), &[Step::RestartDaemon]), "");
    world.nodes[2].switch_off();
    let mut site = world.site(0);
    site.daemon.pending_options = Some("-S server_file=/x".to_owned());
    let Process::Running(report) = &mut site.daemon.process else {
        panic!("no daemon");
    };
    report.server.tie_breaker = TieBreaker::Highest;
    let question = judge(&site, &[Step::RestartDaemon]).unwrap().concat();
    let edits = "the highest node id instead of the lowest node id, and without the options -S server_file=/x";
    for text in [
        edits,
        "vote to stay quorate",
        "The vote may therefore be lost",
    ] {
        assert_eq!(question.matches(text).count(), 1, "{question}");
    }
    assert_eq!(warnings(&site, &[Step::Load]), "");
}
