pub(crate) use bed::daemon::Daemon;
use bed::servers::{free_address, write_clean_state};
use libqdevice::base::{Millis, NodeId, NodeList, RingId};
use libqdevice::wire::{Deframer, Echo, Init, Message, NodeListKind, NodeListReport, PreInit};
use qdevice_system::ipc_client;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_corosync-qnetd");

/// Timeout for each step of a test.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A directory and a loopback address used by one test only.
pub(crate) struct TestEnv {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) address: SocketAddr,
}

impl TestEnv {
    pub(crate) fn new() -> Self {
        let address = free_address().unwrap();
        let dir = tempfile::tempdir().unwrap();
        write_clean_state(&dir.path().join("state")).unwrap();
        Self { dir, address }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the command that starts our daemon with the directory and address of this test.
    pub(crate) fn command(&self) -> Command {
        self.command_of(PROGRAM)
    }

    /// Returns the command that starts `program` with the directory and address of this test.
    pub(crate) fn command_of(&self, program: &str) -> Command {
        let mut command = self.command_without_address(program);
        command
            .args(["-l", &self.address.ip().to_string()])
            .args(["-p", &self.address.port().to_string()]);
        command
    }

    /// Like [`command_of`](Self::command_of), but without the options for the listening address.
    pub(crate) fn command_without_address(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let settings = bed::machine::private_settings(program.as_ref(), self.dir.path());
        command.args(["-s", "off", "-S", &settings]);
        command
    }

    pub(crate) fn start(&self, extra: &[&str]) -> Daemon {
        let mut command = self.command();
        command.args(extra);
        self.start_with(command)
    }

    /// Starts a daemon in the foreground and waits until it is ready.
    pub(crate) fn start_with(&self, command: Command) -> Daemon {
        Daemon::start(command, self.dir.path()).unwrap()
    }

    pub(crate) fn client(&self) -> Client {
        Client::connect(self.address)
    }

    /// Sends a request to the control socket. Returns what the tool would print.
    pub(crate) fn ask(&self, line: &str) -> String {
        let (mut out, mut err) = (Vec::new(), Vec::new());
        let socket = ipc_client::connect(&self.path("socket")).unwrap();
        ipc_client::ask(socket, line.as_bytes(), &mut out, &mut err).unwrap();
        String::from_utf8([out, err].concat()).unwrap()
    }
}

/// Runs a command and returns its output.
pub(crate) fn output(mut command: Command) -> Output {
    command.stdin(Stdio::null()).output().unwrap()
}

pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Whether a C program is installed. Skips the test if not.
pub(crate) fn is_installed(program: &str) -> bool {
    !bed::skip::without(&[program])
}

/// A test client that can send any message.
pub(crate) struct Client<S = TcpStream> {
    pub(crate) stream: S,
    deframer: Deframer,
    unread: Vec<u8>,
}

impl Client {
    pub(crate) fn connect(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self::over(stream)
    }
}

impl<S: Read + Write> Client<S> {
    pub(crate) fn over(stream: S) -> Self {
        Self {
            stream,
            deframer: Deframer::new(1 << 20),
            unread: Vec::new(),
        }
    }

    pub(crate) fn send(&mut self, message: &Message) {
        self.stream
            .write_all(&message.encode(1 << 20).unwrap())
            .unwrap();
    }

    /// Returns the next message, or `None` if the server has closed the connection.
    pub(crate) fn receive(&mut self) -> Option<Message> {
        loop {
            let mut unread = self.unread.as_slice();
            let frame = self.deframer.next_frame(&mut unread);
            let left = unread.len();
            self.unread.drain(..self.unread.len() - left);
            if let Some(frame) = frame {
                return Some(frame.unwrap());
            }
            let mut chunk = [0; 4096];
            match self.stream.read(&mut chunk) {
                Ok(0) => return None,
                Ok(len) => self.unread.extend_from_slice(&chunk[..len]),
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return None,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => panic!("no message from the server: {error}"),
            }
        }
    }

    pub(crate) fn ask(&mut self, message: &Message) -> Option<Message> {
        self.send(message);
        self.receive()
    }

    /// Whether the server replies, even with an error.
    pub(crate) fn is_served(&mut self) -> bool {
        self.ask(&Message::EchoRequest(Echo::new(4711))).is_some()
    }

    /// Sends PREINIT and INIT, and expects to be admitted.
    pub(crate) fn admitted(mut self, cluster: &str, node: u32, heartbeat: u32) -> Self {
        self.ask(&Message::PreInit(PreInit::new(1, cluster)))
            .unwrap();
        let init = Init {
            heartbeat: Some(Millis(heartbeat)),
            ..Init::ffsplit(2, NodeId(node), RingId::new(1, 4))
        };
        match self.ask(&Message::Init(init)) {
            Some(Message::InitReply(reply)) => assert_eq!(reply.error, Some(0)),
            other => panic!("{other:?}"),
        }
        self
    }

    /// Reports a node list. Returns all messages up to the reply.
    pub(crate) fn report(&mut self, kind: NodeListKind, nodes: &[u32]) -> Vec<Message> {
        let ring = (kind == NodeListKind::Membership).then(|| RingId::new(1, 8));
        let nodes = NodeList::of_ids(nodes.iter().copied());
        let report = NodeListReport {
            ring,
            ..NodeListReport::new(3, kind, nodes)
        };
        self.send(&Message::NodeList(report));
        let mut messages = Vec::new();
        while !matches!(messages.last(), Some(Message::NodeListReply(_))) {
            messages.push(self.receive().expect("a reply to the node list"));
        }
        messages
    }
}
