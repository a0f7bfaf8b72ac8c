use super::{Ipc, Limits};
use crate::ipc_client::PATH_MAX;
use libqdevice::settings::Umask;
use rustix::fs::Mode;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::os::unix::net::UnixListener as StdListener;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tokio::net::UnixListener;
use tokio::sync::Semaphore;

/// Settings of the local socket.
#[derive(Debug, Clone)]
pub struct IpcOptions {
    pub path: PathBuf,
    /// Umask for creating the socket file. `None` keeps the umask of the process.
    pub umask: Option<Umask>,
    /// Group of the socket file. `None` keeps the group of the process.
    pub group: Option<u32>,
    /// Backlog as for listen(2).
    pub backlog: u32,
    /// Maximum number of connected clients. 0 means no limit.
    pub max_clients: u64,
    /// Maximum length of a command in bytes, including the line feed.
    pub max_receive: u64,
    /// Maximum length of a reply in bytes, including the status line.
    pub max_send: u64,
}

/// Bound socket. Dropping it removes its file.
#[derive(Debug)]
pub struct IpcSocket {
    listener: StdListener,
    file: SocketFile,
    limits: Limits,
}

impl IpcSocket {
    /// Creates the socket. Replaces a socket file that no process listens on.
    ///
    /// The umask applies to the whole process, so no other thread may create files meanwhile.
    ///
    /// # Errors
    ///
    /// `EADDRINUSE` if a process listens on the socket, or if the file is not a socket. Otherwise
    /// the error of the system.
    pub fn bind(options: &IpcOptions) -> io::Result<Self> {
        let path = options.path.as_path();
        if path.as_os_str().is_empty() || path.as_os_str().len() > PATH_MAX {
            return Err(Errno::NAMETOOLONG.into());
        }
        remove_stale(path)?;
        let socket = stream_socket()?;
        bind_under(&socket, path, options.umask)?;
        let file = SocketFile::of(path)?;
        if let Some(group) = options.group {
            std::os::unix::fs::chown(path, None, Some(group))?;
        }
        rustix::net::listen(&socket, i32::try_from(options.backlog).unwrap_or(i32::MAX))?;
        let limits = Limits {
            clients: match options.max_clients {
                0 => Semaphore::MAX_PERMITS,
                some => saturating(some).min(Semaphore::MAX_PERMITS),
            },
            receive: saturating(options.max_receive),
            send: saturating(options.max_send),
        };
        Ok(Self {
            listener: StdListener::from(socket),
            file,
            limits,
        })
    }

    /// Starts serving clients. Must be called within a Tokio runtime.
    pub fn serve(self) -> io::Result<Ipc> {
        let listener = UnixListener::from_std(self.listener)?;
        Ok(Ipc::start(listener, self.file, self.limits))
    }
}

/// Socket file that this process created.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    device: u64,
    inode: u64,
}

impl SocketFile {
    fn of(path: &Path) -> io::Result<Self> {
        let found = fs::symlink_metadata(path)?;
        Ok(Self {
            path: path.to_owned(),
            device: found.dev(),
            inode: found.ino(),
        })
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Another daemon may have put its own socket here, which must stay.
        if let Ok(found) = fs::symlink_metadata(&self.path) {
            if (found.dev(), found.ino()) == (self.device, self.inode) {
                let _ = fs::remove_file(&self.path);
            }
        }
    }
}

fn remove_stale(path: &Path) -> io::Result<()> {
    let found = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        result => result?,
    };
    if found.file_type().is_socket() && is_stale(path)? {
        fs::remove_file(path)
    } else {
        Err(Errno::ADDRINUSE.into())
    }
}

/// Whether no process listens on the socket file.
fn is_stale(path: &Path) -> io::Result<bool> {
    let probe = stream_socket()?;
    // The socket is non-blocking: a daemon that is too busy to accept still counts as listening.
    let connected = rustix::net::connect(&probe, &SocketAddrUnix::new(path)?);
    Ok(connected == Err(Errno::CONNREFUSED))
}

fn stream_socket() -> io::Result<OwnedFd> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    Ok(rustix::net::socket_with(
        AddressFamily::UNIX,
        SocketType::STREAM,
        flags,
        None,
    )?)
}

fn bind_under(socket: &OwnedFd, path: &Path, umask: Option<Umask>) -> io::Result<()> {
    let address = SocketAddrUnix::new(path)?;
    let old = umask.map(|Umask(bits)| rustix::process::umask(Mode::from_raw_mode(bits)));
    let bound = rustix::net::bind(socket, &address);
    if let Some(old) = old {
        rustix::process::umask(old);
    }
    Ok(bound?)
}

fn saturating(size: u64) -> usize {
    usize::try_from(size).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::net::UnixStream;
    use tempfile::TempDir;

    fn options(path: &Path) -> IpcOptions {
        IpcOptions {
            path: path.to_owned(),
            umask: None,
            group: None,
            backlog: 10,
            max_clients: 10,
            max_receive: 4096,
            max_send: 4096,
        }
    }

    #[test]
    fn replaces_only_stale_socket() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        drop(StdListener::bind(&path).unwrap());
        let living = IpcSocket::bind(&options(&path)).unwrap();
        let error = IpcSocket::bind(&options(&path)).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(98));
        UnixStream::connect(&path).unwrap();
        drop(living);
        assert!(!path.exists());
    }

    #[test]
    fn keeps_file_that_is_not_a_socket() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("precious");
        fs::write(&path, "data").unwrap();
        assert!(IpcSocket::bind(&options(&path)).is_err());
        assert_eq!(fs::read_to_string(&path).unwrap(), "data");
    }

    #[test]
    fn keeps_socket_of_successor() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let first = IpcSocket::bind(&options(&path)).unwrap();
        fs::remove_file(&path).unwrap();
        let _second = IpcSocket::bind(&options(&path)).unwrap();
        drop(first);
        assert!(path.exists());
    }

    #[test]
    fn applies_umask_and_group() {
        let dir = TempDir::new().unwrap();
        let path = dir.path().join("socket");
        let own_group = fs::metadata(dir.path()).unwrap().gid();
        let options = IpcOptions {
            umask: Some(Umask(0o027)),
            group: Some(own_group),
            ..options(&path)
        };
        let _socket = IpcSocket::bind(&options).unwrap();
        let found = fs::metadata(&path).unwrap();
        assert_eq!(found.permissions().mode() & 0o777, 0o750);
        assert_eq!(found.gid(), own_group);
    }
}
