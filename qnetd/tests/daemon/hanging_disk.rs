//! Tests of a state directory whose disk does not respond.

use crate::support::TestEnv;
use bed::namespaces::{IsolatedTest, empty};
use std::fs::{self, File};
use std::process::Command;

const STATE: [&str; 2] = ["-S", "state_file=/run/state/state.json"];

#[test]
fn stopping_server_serves_until_disk_responds() {
    if !is_inside("hanging_disk::stopping_server_serves_until_disk_responds") {
        return;
    }
    let env = TestEnv::new();
    for method in ["TERM", "shutdown"] {
        let daemon = env.start(&STATE);
        let mut client = env.client().admitted("alpha", 1, 60_000);
        let disk = hang();
        match method {
            "shutdown" => assert_eq!(env.ask("shutdown\n"), ""),
            signal => daemon.signal(signal),
        }
        daemon.wait_for_log("state.json is not responding");
        assert!(client.is_served() && env.client().is_served());
        run(Command::new("umount").args(["--lazy", "--no-canonicalize", "/run/state"]));
        drop(disk);
        assert_eq!(daemon.wait().0, Some(0));
        let files = fs::read_dir("/run/state").unwrap();
        let mut names: Vec<_> = files.map(|file| file.unwrap().file_name()).collect();
        // The history has the start, unless the disk has stalled first.
        names.retain(|name| name != "state.history");
        assert_eq!(names, ["state.json"]);
    }
}

#[test]
fn start_does_not_wait_for_disk() {
    if !is_inside("hanging_disk::start_does_not_wait_for_disk") {
        return;
    }
    let env = TestEnv::new();
    let _disk = hang();
    let daemon = env.start(&STATE);
    daemon.wait_for_log("is not responding. Votes granted before the restart are unknown");
    assert!(env.client().is_served());
}

/// Covers the state directory with a FUSE file system that nobody serves. Every access waits until
/// the result is dropped.
fn hang() -> File {
    let mut options = File::options();
    let device = options.read(true).write(true).open("/dev/fuse").unwrap();
    let mut mount = Command::new("mount");
    mount
        .args(["--internal-only", "--no-canonicalize", "--types", "fuse"])
        .args(["-o", "fd=0,rootmode=40000,user_id=0,group_id=0"])
        .args(["none", "/run/state"])
        .stdin(device.try_clone().unwrap());
    run(&mut mount);
    device
}

fn is_inside(name: &str) -> bool {
    if File::open("/dev/fuse").is_err() {
        bed::skip::because("no permission to open /dev/fuse");
        return false;
    }
    let isolated = IsolatedTest {
        options: &[],
        programs: &["mount"],
    };
    let is_inside = isolated.is_inside(name);
    if is_inside {
        empty(&["/run"]);
        fs::create_dir("/run/state").unwrap();
    }
    is_inside
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}
