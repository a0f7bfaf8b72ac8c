use crate::support::{Client, Daemon, TestEnv};
use libqdevice::base::{RingId, Vote};
use libqdevice::wire::{Echo, Message, NodeListKind};
use std::io::{ErrorKind, Write};
use std::process::Command;
use std::thread;
use std::time::Duration;

#[test]
fn connected_partition_gets_ack() {
    let env = TestEnv::new();
    let _daemon = env.start(&[]);
    let mut one = env.client().admitted("alpha", 1, 10_000);
    let mut two = env.client().admitted("alpha", 2, 10_000);
    for node in [&mut one, &mut two] {
        node.report(NodeListKind::InitialConfig, &[1, 2]);
    }
    one.report(NodeListKind::Membership, &[1, 2]);
    let messages = two.report(NodeListKind::Membership, &[1, 2]);

    let (vote, ring) = (Some(Vote::Ack), Some(RingId::new(1, 8)));
    let ack = |message: &Message| matches!(message, Message::VoteInfo(info) if (info.vote, info.ring) == (vote, ring));
    assert!(ack(&messages[0]), "{messages:?}");
    assert!(one.receive().is_some_and(|message| ack(&message)));

    let list = env.ask("list\n");
    assert!(
        list.starts_with("Cluster \"alpha\":\n    Algorithm:\t\tFifty-Fifty split\n"),
        "{list}"
    );
    let address = format!(
        "        Client address:\t\t{}\n",
        one.stream.local_addr().unwrap()
    );
    assert!(list.contains(&address), "{list}");
    assert!(env.ask("status\n").contains("Connected clients:\t\t2\n"));
}

#[test]
fn pipelined_requests_are_answered_in_order() {
    let env = TestEnv::new();
    let _daemon = env.start(&["-S", "max_client_send_buffers=2"]);
    let mut client = env.client().admitted("alpha", 1, 10_000);
    let requests: Vec<u8> = (0..200)
        .flat_map(|seq| Message::EchoRequest(Echo::new(seq)).encode(100).unwrap())
        .collect();
    client.stream.write_all(&requests).unwrap();
    for seq in 0..200 {
        assert_eq!(client.receive(), Some(Message::EchoReply(Echo::new(seq))));
    }
}

#[test]
fn other_protocol_is_logged_and_disconnected() {
    let env = TestEnv::new();
    let daemon = env.start(&[]);
    for (request, protocol) in [
        (&b"GET / HTTP/1.1\r\nHost: arbiter\r\n\r\n"[..], "HTTP"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "SSH"),
        (&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3], "TLS"),
    ] {
        let mut client = env.client();
        client.stream.write_all(request).unwrap();
        assert_eq!(client.receive(), None);
        let text = format!("Client does not speak the qnetd protocol (looks like {protocol})");
        daemon.wait_for_log(&text);
        assert!(env.ask("json status\n").contains(&text));
    }
}

#[test]
fn disconnects_client_that_does_not_read() {
    let env = TestEnv::new();
    // Without a rate limit, so that the queue fills up quickly.
    let daemon = env.start(&["-S", "max_cluster_requests=0"]);
    let mut slow = env.client().admitted("alpha", 1, 10_000);
    let request = long_echo();
    slow.stream
        .set_write_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    let error = std::iter::repeat_with(|| slow.stream.write_all(&request))
        .find_map(Result::err)
        .map(|error| error.kind());
    assert!(
        matches!(
            error,
            Some(ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
        ),
        "{error:?}"
    );
    assert!(env.client().is_served());
    daemon.signal("TERM");
    let (_, log) = daemon.wait();
    assert!(log.contains("send queue is full"), "{log}");
}

/// Returns a long echo request, filled with an unknown option. The server repeats it in full.
fn long_echo() -> Vec<u8> {
    let mut request = vec![0, 8, 0, 0, 0x70, 4, 0xff, 0xff, 0x70, 0];
    request.resize(request.len() + 0x7000, b'x');
    request
}

#[test]
fn serves_others_when_buffer_memory_is_used_up() {
    let env = TestEnv::new();
    let daemon = env.start(&[
        "-S",
        "max_buffered_size=1048576,max_cluster_requests=0,max_client_send_buffers=1000",
    ]);
    let slow = |node| {
        let mut client = env.client().admitted("alpha", node, 1000);
        thread::spawn(move || while client.stream.write_all(&long_echo()).is_ok() {})
    };
    let clients: Vec<_> = (1..=4).map(slow).collect();
    daemon.wait_for_log("Out of buffer memory");
    assert!(env.client().is_served());
    // The threads end when the daemon disconnects the clients.
    for slow in clients {
        slow.join().unwrap();
    }
    daemon.signal("TERM");
    let (_, log) = daemon.wait();
    assert!(
        log.contains("doesn't sent any message during 1500ms"),
        "{log}"
    );
}

#[test]
fn reply_over_send_limit_disconnects_client() {
    let env = TestEnv::new();
    let _daemon = env.start(&["-S", "max_client_send_size=200"]);
    let mut client = env.client().admitted("alpha", 1, 10_000);
    let echo_of = |len: u8| {
        let mut bytes = vec![0, 8, 0, 0, 0, len - 6, 0xff, 0xff, 0, len - 10];
        bytes.resize(usize::from(len), b'x');
        bytes
    };
    client.stream.write_all(&echo_of(200)).unwrap();
    assert!(client.receive().is_some());
    client.stream.write_all(&echo_of(201)).unwrap();
    assert_eq!(client.receive(), None);
}

/// Whether a new client is accepted after others have disconnected.
///
/// Retries, because the server may notice the disconnects late.
fn has_free_slot(env: &TestEnv) -> bool {
    std::iter::repeat_with(|| env.client())
        .take(100)
        .any(|mut client| {
            client.send(&Message::EchoRequest(Echo::new(1)));
            client.receive().is_some()
        })
}

#[test]
fn closes_connections_over_client_limit() {
    let env = TestEnv::new();
    let _daemon = env.start(&["-m", "1"]);
    let mut first = env.client();
    assert!(first.is_served());
    assert_eq!(env.client().receive(), None);
    assert!(first.is_served());
    drop(first);
    assert!(has_free_slot(&env));
}

#[test]
fn dead_peer_detection_disconnects_client() {
    let env = TestEnv::new();
    let daemon = env.start(&["-S", "heartbeat_interval_min=1"]);
    let mut idle = env.client().admitted("alpha", 1, 100);
    assert_eq!(idle.receive(), None);
    daemon.signal("TERM");
    let (_, log) = daemon.wait();
    assert!(
        log.contains("doesn't sent any message during 150ms. Disconnecting"),
        "{log}"
    );
}

#[test]
fn resumed_daemon_reads_before_disconnecting() {
    let env = TestEnv::new();
    let daemon = env.start(&[]);
    let mut client = env.client().admitted("alpha", 1, 1000);
    daemon.signal("STOP");
    client.send(&Message::EchoRequest(Echo::new(1)));
    // Longer than dead peer detection allows for this heartbeat interval.
    let timeout = Some(Duration::from_secs(2));
    client.stream.set_read_timeout(timeout).unwrap();
    assert!(client.stream.peek(&mut [0]).is_err());
    daemon.signal("CONT");
    let timeout = Some(Duration::from_secs(20));
    client.stream.set_read_timeout(timeout).unwrap();
    assert_eq!(client.receive(), Some(Message::EchoReply(Echo::new(1))));
    assert_eq!(client.receive(), None);
}

#[test]
fn starttls_with_tls_off_disconnects_client() {
    let env = TestEnv::new();
    let _daemon = env.start(&[]);
    let mut client = env.client().admitted("alpha", 1, 10_000);
    client
        .stream
        .write_all(&[0, 2, 0, 0, 0, 8, 0, 0, 0, 4, 0, 0, 0, 9])
        .unwrap();
    assert_eq!(client.receive(), None);
}

const NO_DESCRIPTOR: &str = "Can't accept connection (24): Too many open files";

/// Starts the daemon with a limit of open files.
fn start_with_file_limit(env: &TestEnv, limit: u32) -> Daemon {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit -n {limit}; exec \"$@\""), "sh"]);
    let mut daemon_command = env.command();
    daemon_command.args(["-S", "listen_backlog=400"]);
    shell
        .arg(daemon_command.get_program())
        .args(daemon_command.get_args());
    env.start_with(shell)
}

#[test]
fn idle_connections_per_address_are_limited() {
    let env = TestEnv::new();
    let daemon = start_with_file_limit(&env, 512);
    let mut node = env.client().admitted("alpha", 1, 10_000);
    let idle: Vec<Client> = (0..300).map(|_| env.client()).collect();
    daemon.wait_for_log("too many pending connections from this address (limit 224");
    // 224 pending connections, and the admitted client. It does not count towards the limit.
    assert!(env.ask("status\n").contains("Connected clients:\t\t225\n"));
    assert!(node.is_served());
    drop(idle);
    assert!(has_free_slot(&env));
}

#[test]
fn rejection_names_the_open_file_limit() {
    let env = TestEnv::new();
    let daemon = start_with_file_limit(&env, 256);
    let admit = |number| env.client().admitted(&format!("c{number}"), 1, 60_000);
    let _nodes: Vec<Client> = (0..224).map(admit).collect();
    let _rejected = env.client();
    daemon.wait_for_log(
        "are in use (limit 224). The limit on open files (RLIMIT_NOFILE) is 256. Fix: raise \
         LimitNOFILE=",
    );
}

#[test]
fn recovers_from_descriptor_exhaustion() {
    let env = TestEnv::new();
    let daemon = start_with_file_limit(&env, 64);

    let mut clients: Vec<Client> = (0..80).map(|_| env.client()).collect();
    daemon.wait_for_log(&format!(
        "{NO_DESCRIPTOR}. The limit on open files (RLIMIT_NOFILE) is 64. Fix: raise LimitNOFILE="
    ));
    assert!(clients[0].is_served());
    clients.truncate(1);
    assert!(has_free_slot(&env));
    drop(clients);
    daemon.signal("TERM");
    let (code, log) = daemon.wait();
    assert_eq!(code, Some(0));
    // The first failure, and one line at shutdown that counts the others.
    assert!(log.matches(NO_DESCRIPTOR).count() <= 2, "{log}");
}
