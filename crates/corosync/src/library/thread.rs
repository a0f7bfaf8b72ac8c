//! Thread that owns one connection to corosync.
//!
//! The libraries are not thread safe, and a call to cmap can block for half a minute. So each
//! connection has its own thread, which waits for notifications and for jobs.

use crate::CsError;
use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use rustix::io::{Errno, read, write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::{io, thread};
use tokio::sync::oneshot;

/// Connection owned by a [`ConnectionThread`].
pub(super) trait Connection: Send + 'static {
    /// Returns the descriptor to wait for, or `None` without a connection.
    fn fd(&self) -> Option<BorrowedFd<'_>>;

    /// Handles notifications. Called when the descriptor is readable or closed.
    fn dispatch(&mut self);
}

type Job<C> = Box<dyn FnOnce(&mut C) + Send>;

/// Handle of a thread that owns a connection to corosync. After the handle is dropped, the thread
/// finishes its jobs and ends.
#[derive(Debug)]
pub(super) struct ConnectionThread<C> {
    jobs: Option<Sender<Job<C>>>,
    wakeup: Arc<OwnedFd>,
}

impl<C: Connection> ConnectionThread<C> {
    /// Starts the thread.
    pub(super) fn start(name: &str, connection: C) -> io::Result<Self> {
        let wakeup = Arc::new(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?);
        let (jobs, inbox) = channel();
        let inbox = JobLoop {
            jobs: inbox,
            wakeup: Arc::clone(&wakeup),
        };
        thread::Builder::new()
            .name(name.to_owned())
            .stack_size(STACK_SIZE)
            .spawn(move || inbox.serve(connection))?;
        Ok(Self {
            jobs: Some(jobs),
            wakeup,
        })
    }

    /// Runs `job` in the thread and returns its result. The job runs even if the future is dropped.
    pub(super) async fn run<R: Send + 'static>(
        &self,
        job: impl FnOnce(&mut C) -> R + Send + 'static,
    ) -> Result<R, CsError> {
        self.submit(job).get().await
    }

    /// Runs `job` in the thread without waiting for it.
    pub(super) fn submit<R: Send + 'static>(
        &self,
        job: impl FnOnce(&mut C) -> R + Send + 'static,
    ) -> JobResult<R> {
        let (reply, result) = oneshot::channel();
        let job = Box::new(move |connection: &mut C| {
            // The receiver is dropped at shutdown.
            let _ = reply.send(job(connection));
        });
        if let Some(jobs) = &self.jobs {
            // If the thread has ended, reading the result fails.
            let _ = jobs.send(job);
            wake(&self.wakeup);
        }
        JobResult(result)
    }
}

/// Result of a job that may still be running.
#[derive(Debug)]
pub(super) struct JobResult<R>(oneshot::Receiver<R>);

impl<R> JobResult<R> {
    /// Waits for the job and returns its result.
    pub(super) async fn get(mut self) -> Result<R, CsError> {
        self.wait().await
    }

    /// Like [`Self::get`], but the caller can stop waiting, and wait again later.
    pub(super) async fn wait(&mut self) -> Result<R, CsError> {
        (&mut self.0).await.map_err(|_| CsError::LIBRARY)
    }
}

impl<C> Drop for ConnectionThread<C> {
    fn drop(&mut self) {
        // Close the channel first: the thread checks it when it wakes up.
        self.jobs = None;
        wake(&self.wakeup);
    }
}

struct JobLoop<C> {
    jobs: Receiver<Job<C>>,
    wakeup: Arc<OwnedFd>,
}

impl<C: Connection> JobLoop<C> {
    fn serve(self, mut connection: C) {
        loop {
            match self.jobs.try_recv() {
                // Jobs first, so that a vote does not wait behind notifications.
                Ok(job) => job(&mut connection),
                Err(TryRecvError::Disconnected) => return,
                Err(TryRecvError::Empty) => {
                    if self.wait(connection.fd()) {
                        connection.dispatch();
                    }
                }
            }
        }
    }

    /// Waits for a job or for `fd`. Returns true if `fd` has notifications.
    fn wait(&self, fd: Option<BorrowedFd<'_>>) -> bool {
        let mut fds = vec![PollFd::new(&self.wakeup, PollFlags::IN)];
        fds.extend(fd.map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)));
        match poll(&mut fds, None) {
            Ok(_) | Err(Errno::INTR) => {}
            // The descriptor is broken. `dispatch` reports why.
            Err(_) => return true,
        }
        if !fds[0].revents().is_empty() {
            // The number of wakeups does not matter.
            let _ = read(self.wakeup.as_fd(), &mut [0; 8]);
        }
        fds.get(1).is_some_and(|fd| !fd.revents().is_empty())
    }
}

fn wake(wakeup: &OwnedFd) {
    // Only fails after 2^64 wakeups without a read.
    let _ = write(wakeup, &1_u64.to_ne_bytes());
}

/// Stack size of the thread in bytes. The dispatch function of libqb needs a megabyte.
const STACK_SIZE: usize = 4 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixStream;
    use tokio::sync::mpsc;

    struct Line {
        fd: Option<UnixStream>,
        sender: mpsc::UnboundedSender<&'static str>,
    }

    impl Connection for Line {
        fn fd(&self) -> Option<BorrowedFd<'_>> {
            self.fd.as_ref().map(AsFd::as_fd)
        }

        fn dispatch(&mut self) {
            self.fd = None;
            self.sender.send("dispatched").unwrap();
        }
    }

    impl Drop for Line {
        fn drop(&mut self) {
            let _ = self.sender.send("dropped");
        }
    }

    #[tokio::test]
    async fn thread_runs_jobs_until_owner_is_dropped() {
        let (near, far) = UnixStream::pair().unwrap();
        let (sender, mut events) = mpsc::unbounded_channel();
        let owner = ConnectionThread::start(
            "line",
            Line {
                fd: Some(near),
                sender,
            },
        )
        .unwrap();
        assert_eq!(owner.run(|line| line.fd.is_some()).await, Ok(true));
        drop(far);
        assert_eq!(events.recv().await, Some("dispatched"));
        assert_eq!(owner.run(|line| line.fd.is_some()).await, Ok(false));
        drop(owner);
        assert_eq!(events.recv().await, Some("dropped"));
    }

    #[tokio::test]
    async fn jobs_run_in_order_without_being_awaited() {
        let (sender, mut events) = mpsc::unbounded_channel();
        let owner = ConnectionThread::start("line", Line { fd: None, sender }).unwrap();
        let begun = owner.submit(|line| line.sender.send("begun"));
        assert_eq!(events.recv().await, Some("begun"));
        let later = owner.run(|line| line.sender.send("later")).await;
        assert_eq!((begun.get().await, later), (Ok(Ok(())), Ok(Ok(()))));
    }
}
