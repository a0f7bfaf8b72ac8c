//! Other arbiters for a cluster that has a device.

use super::{joined, set, whole};
use crate::setup::plan::plan;
use crate::setup::result::change_to_c_arbiter;
use crate::setup::tests::{cluster, join};
use crate::setup::wait::check_no_namesake;
use crate::setup::wish::{Host, Join, Wish};
use libqdevice::base::Algorithm;
use libqdevice::report::{ConnectionState, FailureCause, FailureKind, LinkFailure};
use qdevice_health::remedy::Remedy;

/// The checks compare with the arbiters that corosync has loaded.
#[test]
fn edited_arbiters_are_checked_too() {
    let mut world = joined(2, Algorithm::FfSplit);
    let set = set("other");
    for (host, port, wish, reason) in [
        ("other", None, &set, "a different CA"),
        (
            "other",
            None,
            &Wish::Join(Join::default()),
            "a different CA",
        ),
        (
            "a",
            Some(7),
            &Wish::Join(Join::default()),
            "is still responding",
        ),
    ] {
        world.nodes[0].file.set_arbiters(&[host.to_owned()], port);
        let refusal = whole(&mut world, 0, wish).unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
}

/// A template has added the device on node 1 only.
#[test]
fn arbiters_set_holds_a_first_vote_back() {
    let mut world = cluster(2, "two_node: 1\n", None);
    let template = joined(2, Algorithm::FfSplit).nodes.remove(0);
    (world.nodes[0].file, world.nodes[0].ca) = (template.file, template.ca);
    whole(&mut world, 0, &set("copy")).unwrap();
    assert!(world.nodes[0].daemon.is_some() && !world.can_vote(0));
}

#[test]
fn c_arbiter_beside_working_one_needs_consent() {
    for (is_old_up, is_ours) in [(true, false), (false, false), (true, true)] {
        let (mut world, wish) = (joined(2, Algorithm::FfSplit), set("copy"));
        if !is_old_up {
            world.arbiters.remove("a");
        }
        let site = world.site(0);
        let mut answers = world.answers(0, &site, &wish);
        let host = Host {
            processes: is_ours.then_some(7).into_iter().collect(),
            ..Host::default()
        };
        answers.hosts.insert("copy".to_owned(), host);
        let plan = plan(&site, &wish, &answers).unwrap();
        let said = [plan.questions, plan.warnings]
            .map(|texts| texts.concat().contains("both halves quorate"));
        assert_eq!(said, [is_old_up && !is_ours, !is_old_up]);
    }
}

#[test]
fn one_name_must_lead_to_one_server() {
    let (world, wish) = (joined(2, Algorithm::FfSplit), set("copy"));
    let site = world.site(0);
    for (processes, is_refused) in [(&[7][..], false), (&[7, 8], true)] {
        let mut answers = world.answers(0, &site, &wish);
        let host = Host {
            processes: processes.iter().copied().collect(),
            ..Host::default()
        };
        answers.hosts.insert("copy".to_owned(), host);
        assert_eq!(plan(&site, &wish, &answers).is_err(), is_refused);
    }
}

#[test]
fn warns_of_a_silent_second_address() {
    for (world, wish) in [
        (joined(2, Algorithm::FfSplit), set("copy")),
        (cluster(2, "", None), join("copy", Algorithm::FfSplit)),
    ] {
        for (silent, count) in [("192.0.2.2", 1), ("2001:db8::2", 0)] {
            let (site, silent) = (world.site(0), silent.parse().unwrap());
            let mut answers = world.answers(0, &site, &wish);
            let host = Host {
                addresses: vec!["192.0.2.1".parse().unwrap(), silent],
                silent: vec![silent],
                ..Host::default()
            };
            answers.hosts.insert("copy".to_owned(), host);
            let plan = plan(&site, &wish, &answers).unwrap();
            let warnings = plan
                .warnings
                .iter()
                .filter(|text| text.contains("several addresses"));
            assert_eq!(warnings.count(), count, "{plan:?}");
        }
    }
}

#[test]
fn set_refuses_another_ip_version() {
    let (mut world, wish) = (joined(2, Algorithm::FfSplit), set("copy"));
    let key = Remedy::Set("quorum.device.net.force_ip_version", "4".to_owned());
    world.nodes[0].file.apply(&key);
    let site = world.site(0);
    for (address, is_refused) in [("192.0.2.9", false), ("2001:db8::9", true)] {
        let mut answers = world.answers(0, &site, &wish);
        let host = Host {
            addresses: vec![address.parse().unwrap()],
            ..Host::default()
        };
        answers.hosts.insert("copy".to_owned(), host);
        assert_eq!(plan(&site, &wish, &answers).is_err(), is_refused);
    }
}

#[test]
fn arbiter_with_a_namesake_is_no_success() {
    for (state, cause, is_success) in [
        (
            ConnectionState::ConnectFailed,
            Some(FailureCause::DuplicateNodeId),
            false,
        ),
        (
            ConnectionState::Connected,
            Some(FailureCause::DuplicateNodeId),
            true,
        ),
        (ConnectionState::ConnectFailed, None, true),
    ] {
        let mut report = crate::fixture::device();
        report.servers = vec![report.all_servers()[0].clone(); 3];
        let link = &mut report.servers[2].link;
        link.state = state;
        link.last_failure = Some(LinkFailure {
            at_ms: link.connected_at_ms.unwrap(),
            text: String::new(),
            kind: FailureKind::Other,
            cause,
        });
        assert_eq!(check_no_namesake(&report).is_ok(), is_success, "{state:?}");
    }
}

#[test]
fn set_warns_of_other_edits() {
    for is_edited in [false, true] {
        let mut world = joined(2, Algorithm::FfSplit);
        let edit = Remedy::Set("quorum.device.net.tie_breaker", "highest".to_owned());
        if is_edited {
            world.nodes[0].file.apply(&edit);
            world.nodes[0].loaded.as_mut().unwrap().apply(&edit);
        }
        let run = whole(&mut world, 0, &set("copy")).unwrap();
        assert_eq!(run.warnings.contains("tie_breaker"), is_edited);
    }
}

#[test]
fn set_warns_of_a_shorter_list() {
    let mut world = joined(2, Algorithm::FfSplit);
    let hosts = ["a", "copy", "third"].map(str::to_owned);
    world.nodes[0].file.set_arbiters(&hosts, None);
    world.nodes[0].boot();
    let (site, wish) = (world.site(0), set("a"));
    let plan = plan(&site, &wish, &world.answers(0, &site, &wish)).unwrap();
    assert!(plan.notes.concat().contains("survive fewer"), "{plan:?}");
}

#[test]
fn result_names_a_new_c_arbiter() {
    let report = |has_lease| {
        let mut report = crate::fixture::device();
        report.link.has_lease = Some(has_lease);
        report
    };
    for (before, after, warns) in [
        (true, false, true),
        (false, false, false),
        (true, true, false),
    ] {
        let warning = change_to_c_arbiter(&report(before), &report(after));
        assert_eq!(warning.is_some(), warns);
    }
}
