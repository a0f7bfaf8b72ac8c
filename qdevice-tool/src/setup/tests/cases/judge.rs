//! Single steps before the judge.

use super::{joined, judge};
use crate::setup::step::Step;
use crate::setup::tests::conf;
use crate::setup::tests::world::World;
use crate::site::{Sbd, Site, Watchdog};
use libqdevice::base::Algorithm;
use qdevice_health::remedy::Remedy;
use qdevice_system::corosync_conf::CorosyncConf;

#[test]
fn start_of_corosync_checks_sbd() {
    let mut world = joined(2, Algorithm::FfSplit);
    world.nodes[0].switch_off();
    let mut site = world.site(0);
    assert_short_watchdog_is_refused(&mut site, Step::StartCorosync);
}

fn assert_short_watchdog_is_refused(site: &mut Site, step: Step) {
    site.sbd = Some(Sbd {
        has_crmsh: false,
        file: "/etc/default/sbd".into(),
        is_file_newer: false,
        delay: None,
        running: None,
        configured: Ok(Watchdog {
            seconds: 5,
            disk: None,
            msgwait: None,
            may_be_newer: false,
        }),
    });
    let refusal = judge(site, &[step]).unwrap_err().to_string();
    assert!(refusal.contains("SBD will reset this node"), "{refusal}");
}

#[test]
fn new_machine_has_no_quorum_to_lose() {
    let mut world = joined(2, Algorithm::FfSplit);
    let mut site = world.site(0);
    let of_debian = String::from_utf8(conf(1, "").bytes())
        .unwrap()
        .replace("name: c", "name: debian");
    world.nodes.pop();
    world.nodes[0].file = CorosyncConf::parse(of_debian.as_bytes());
    world.nodes[0].boot();
    site.corosync = world.site(0).corosync;
    assert!(site.node().unwrap().unwrap().view().unwrap().quorate);
    assert_eq!(judge(&site, &[Step::RestartCorosync]).unwrap(), [""; 0]);
    assert_short_watchdog_is_refused(&mut site, Step::RestartCorosync);
}

#[test]
fn stop_asks_only_if_the_quorum_needs_the_vote() {
    let mut world = joined(2, Algorithm::FfSplit);
    let asked = |world: &World| judge(&world.site(0), &[Step::StopDaemon]).unwrap().concat();
    assert_eq!(asked(&world), "");
    world.nodes[1].switch_off();
    assert!(asked(&world).contains("no quorum until"));
}

#[test]
fn disable_asks_only_if_a_reboot_needs_the_vote() {
    for (expected, asks) in [(3, false), (4, true)] {
        let mut world = joined(2, Algorithm::FfSplit);
        for node in &mut world.nodes {
            node.file
                .apply(&Remedy::Set("quorum.expected_votes", expected.to_string()));
            node.boot();
        }
        let asked = judge(&world.site(0), &[Step::Disable]).unwrap().concat();
        assert_eq!(asked.contains("no quorum after a reboot"), asks);
        world.nodes[0].is_enabled = false;
        world.nodes[0].boot();
        assert_eq!(world.is_quorate(0, &[0, 1], true), !asks);
    }
}
