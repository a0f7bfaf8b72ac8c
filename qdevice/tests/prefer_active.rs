//! Tests the heuristics command `dist/prefer-active` with Pacemaker's own tools, and with files as
//! Proxmox VE writes them.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use bed::namespaces::{Mount, enter};
use bed::{script, skip};
use std::fs;
use std::process::Command;

const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../dist/prefer-active");

/// Returns the nodes that are active after Pacemaker's scheduler has placed these resources on
/// nodes 1 and 2.
///
/// Both nodes could promote `db`, and node 2 is preferred for that. `address` runs on node 2, all
/// else on node 1 if it can.
fn active_nodes(resources: &[&str]) -> Vec<u32> {
    active_nodes_after(resources, "true")
}

/// Like [`active_nodes`], after a shell command that changes the CIB. No resource moves because of
/// it.
fn active_nodes_after(resources: &[&str], change: &str) -> Vec<u32> {
    let dir = tempfile::tempdir().unwrap();
    let resources = resources.concat();
    let constraints = [("address", 2), ("single", 2), ("remote", 1), ("web", 1)]
        .into_iter()
        .filter(|(name, _)| resources.contains(&format!("id='{name}'")))
        .map(|(name, node)| {
            format!(
                "<rsc_location id='{name}-place' rsc='{name}' node='n{node}' score='INFINITY'/>"
            )
        })
        .collect::<Vec<_>>()
        .concat();
    let node = |id| {
        format!(
            "<node id='{id}' uname='n{id}'><instance_attributes id='n{id}'>\
             <nvpair id='n{id}-score' name='master-db' value='{id}00'/></instance_attributes></node>"
        )
    };
    // The controller marks guest nodes in this way, but crm_simulate does not.
    let guests = ["bundle-0", "bundle-1", "single-0"]
        .map(|name| format!("<node_state id='{name}' uname='{name}' remote_node='true'/>"))
        .concat();
    let cib = format!(
        "<cib validate-with='pacemaker-3.7' epoch='1' num_updates='0' admin_epoch='0' have-quorum='1'><configuration>\
         <crm_config><cluster_property_set id='options'><nvpair id='fencing' name='stonith-enabled' value='false'/>\
         </cluster_property_set></crm_config><nodes>{}{}</nodes><resources>{resources}</resources>\
         <constraints>{constraints}</constraints></configuration><status>{guests}</status></cib>",
        node(1),
        node(2)
    );
    let file = dir.path().join("cib.xml");
    fs::write(&file, cib).unwrap();
    // A bundle needs one transition to start, and another to be promoted.
    for events in [&["--node-up=n1", "--node-up=n2"][..], &[], &[]] {
        let output = Command::new("crm_simulate")
            .env("PATH", skip::search_path())
            .args(["--simulate", "--in-place", "--xml-file"])
            .arg(&file)
            .args(events)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        // crm_simulate adds the guest nodes to the configuration, where they would count as cluster
        // nodes.
        let cib = fs::read_to_string(&file).unwrap();
        let is_guest = |line: &str| line.contains("<node id=") && line.ends_with("/>");
        let lines: Vec<&str> = cib.lines().filter(|line| !is_guest(line)).collect();
        fs::write(&file, lines.join("\n")).unwrap();
    }
    let output = Command::new("sh")
        .env("PATH", skip::search_path())
        .args(["-ec", change])
        .env("CIB_file", &file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    // The result must not depend on the load of this machine.
    let without_limit = "#!/bin/sh\nshift; exec \"$@\"\n";
    script::install(&dir.path().join("timeout"), 0o755, without_limit);
    let is_active = |id: &u32| {
        let text = format!("#!/bin/sh\necho 'runtime.votequorum.this_node_id (u32) = {id}'\n");
        script::install(&dir.path().join("corosync-cmapctl"), 0o755, &text);
        let mut command = Command::new(PROGRAM);
        command.env("PATH", dir.path()).env("CIB_file", &file);
        command.output().unwrap().status.success()
    };
    [1, 2].into_iter().filter(is_active).collect()
}

fn bundle(id: &str, container: &str) -> String {
    format!(
        "<bundle id='{id}'><meta_attributes id='{id}-meta'>\
         <nvpair id='{id}-target' name='container-attribute-target' value='host'/></meta_attributes>\
         <podman image='db' {container}/><network ip-range-start='192.0.2.1'/>\
         <primitive id='db' class='ocf' provider='pacemaker' type='Stateful'/></bundle>"
    )
}

#[test]
fn finds_active_node_of_pacemaker() {
    if skip::without(&["crm_simulate", "crm_resource"]) {
        return;
    }
    let address = "<primitive id='address' class='ocf' provider='heartbeat' type='IPaddr2'/>";
    let web = "<primitive id='web' class='ocf' provider='pacemaker' type='Dummy'/>";
    let remote = "<primitive id='remote' class='ocf' provider='pacemaker' type='remote'/>";
    let promotable = "<clone id='clone'><meta_attributes id='meta'><nvpair id='promotable' name='promotable' value='true'/>\
                      </meta_attributes><primitive id='db' class='ocf' provider='pacemaker' type='Stateful'/></clone>";
    let promoted_bundle = &bundle("bundle", "replicas='2' promoted-max='1'");
    let replicas = &bundle("bundle", "replicas='2'");
    let single = &bundle("single", "replicas='1'");
    let cases: [(&[&str], &[u32]); 9] = [
        (&[promoted_bundle], &[2]),
        (&[promoted_bundle, web], &[2]),
        (&[replicas, address], &[2]),
        (&[replicas], &[]),
        (&[single], &[2]),
        (&[single, web], &[1, 2]),
        (&[promotable, web], &[2]),
        (&[remote, address], &[2]),
        (&[web, address], &[1, 2]),
    ];
    for (resources, expected) in cases {
        assert_eq!(active_nodes(resources), expected, "{resources:?}");
    }
}

#[test]
fn node_in_standby_loses() {
    if skip::without(&["crm_simulate", "crm_resource", "crm_attribute", "cibadmin"]) {
        return;
    }
    let clone = "<clone id='clone'><primitive id='any' class='ocf' provider='pacemaker' type='Dummy'/></clone>";
    let web = "<primitive id='web' class='ocf' provider='pacemaker' type='Dummy'/>";
    let cases: [(&str, &str, &[u32]); 5] = [
        (clone, "-N n1 -v on", &[2]),
        (clone, "-N n2 -v True -l reboot", &[1]),
        (clone, "-N n1 -v off", &[]),
        (web, "-N n2 -v on", &[1]),
        // The service has not left node 1 yet.
        (web, "-N n1 -v on", &[2]),
    ];
    for (resource, options, expected) in cases {
        let change = format!("crm_attribute -n standby {options}");
        assert_eq!(
            active_nodes_after(&[resource], &change),
            expected,
            "{resource} {options}"
        );
    }
}

/// Starts a process that looks like virtual machine 100, and runs the command `$1` after the shell
/// command `$2`.
const PROXMOX_NODE: &str = r#"
mkdir /run/qemu-server /run/etc /run/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work overlay /etc
mkdir -p /etc/pve/ha
cd /etc/pve/ha
sh -c 'kill -STOP $$' -pidfile /var/run/qemu-server/100.pid &
echo $! >/run/qemu-server/100.pid
until grep -q stopped /proc/$!/status; do :; done
eval "$2"
timeout 20 "$1"
"#;

/// Whether a node that runs guest 100 is active, after a shell command in `/etc/pve/ha`.
fn is_active_after(command: &str) -> bool {
    let options = ["--net", "--pid", "--fork", "--mount-proc"];
    let output = enter(&options, &[Mount::Empty("/run")], "sh")
        .args(["-ec", PROXMOX_NODE, "sh", PROGRAM, command])
        .output()
        .unwrap();
    let is_passive = output.stderr.ends_with(b"corosync-qdevice: passive node\n");
    assert_ne!(output.status.success(), is_passive, "{output:?}");
    output.status.success()
}

#[test]
fn counts_ha_guests_of_proxmox_first() {
    if skip::without_namespaces() {
        return;
    }
    for (resources, expected) in [
        ("", true),
        ("vm: 100\n\tstate started\n", true),
        ("vm: 101\n\tstate started\n", false),
        ("ct: 10\n\tcomment vm: 100\n", false),
        ("vm: 101\n\tstate stopped\n", true),
        (
            "vm: 100\n\tstate ignored\n\nct: 101\n\tstate started\n",
            false,
        ),
        (
            "ct: 101\n\tstate started\n\nvm: 100\n\tmax_restart 2\n",
            true,
        ),
    ] {
        let command = format!("printf '{resources}' >resources.cfg");
        assert_eq!(is_active_after(&command), expected, "{resources}");
    }
    assert!(is_active_after("true"), "HA has never been used");
    assert!(is_active_after("mkfifo resources.cfg"), "pmxcfs hangs");
}
