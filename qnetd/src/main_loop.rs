use crate::connection::accept;
use crate::event_publisher::HubRequest;
use crate::hub::SharedHub;
use crate::identity::IdentityChange;
use crate::keys::Keys;
use crate::listener::Listener;
use crate::state::StateFile;
use libqdevice::server::{Action, Event, Notice};
use qdevice_system::clock::{self, Alarm};
use qdevice_system::disk_work;
use qdevice_system::ipc_server::{Ipc, IpcEvent};
use qdevice_system::notify::Requests;
use qdevice_system::notify::hooks::HookControl;
use qdevice_system::systemd::Watchdog;
use std::io;
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio::task::yield_now;
use tokio::time::{MissedTickBehavior, interval};

/// Inputs of the hub, except the messages of clients.
pub(crate) struct MainLoop {
    pub(crate) hub: SharedHub,
    /// File that keeps the votes from a clean stop until the next start. `None` if disabled.
    pub(crate) state_file: Option<StateFile>,
    pub(crate) alarm: Alarm,
    /// Receives reloaded keys. `None` if TLS is disabled.
    pub(crate) renewed_keys: Option<mpsc::Receiver<Keys>>,
    /// Receives the results of nodes that join with a token.
    pub(crate) join_notices: mpsc::Receiver<Notice>,
    pub(crate) requests: Requests<HubRequest>,
    pub(crate) hooks: HookControl,
}

impl MainLoop {
    /// Serves clients and tools until `stop` completes or a tool requests a shutdown.
    ///
    /// Fails if the timer fails.
    pub(crate) async fn run(
        mut self,
        mut listener: Listener,
        mut ipc: Ipc,
        stop: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let mut accepted = Vec::new();
        let mut pulse = Watchdog::start();
        let hub = self.hub;
        let earlier = hub.lock().earlier();
        hub.lock().reject_revoked();
        let mut identity = IdentityChange::default();
        let mut identity_timer = interval(Duration::from_secs(1));
        identity_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let shutdown = Notify::new();
        let stop = async {
            tokio::select! {
                () = stop => {}
                () = shutdown.notified() => {}
            }
            // Dropping a file during its last write would block the clients.
            let _health_file = hub.lock().take_health_file();
            let _registry_file = hub.lock().take_registry_file();
            let writable = async { self.state_file?.when_writable().await };
            tokio::join!(writable, disk_work::finish()).0
        };
        tokio::pin!(stop);
        let state_file = loop {
            let deadline = hub.lock().set_alarm();
            tokio::select! {
                biased;
                state_file = &mut stop => break state_file,
                reached = self.alarm.reached(deadline) => {
                    reached?;
                    hub.lock().handle_timeout();
                    hub.lock().check_health(&self.hooks);
                    hub.lock().save_registry_if_due();
                }
                () = earlier.notified() => {}
                delivery = self.hooks.delivery() => hub.lock().on_delivery(delivery),
                () = pulse.due() => pulse.beat(hub.lock().server().summary()),
                event = ipc.next() => match event {
                    IpcEvent::Asked(question) => {
                        hub.lock().answer(question, &self.hooks);
                        // Clients must not wait for many tools, and any user may send requests.
                        yield_now().await;
                    }
                    IpcEvent::ShutdownAnswered => shutdown.notify_one(),
                },
                Some(keys) = next(&mut self.renewed_keys) => {
                    hub.lock().perform(|server, now, _| identity.reloaded(server, now, keys.identity));
                    hub.lock().replace_keys(keys);
                }
                _ = identity_timer.tick(), if identity.is_pending() => {
                    hub.lock().perform(|server, _, actions| identity.advance(server, actions));
                }
                Some(notice) = self.join_notices.recv() => {
                    hub.lock().perform(|_, _, actions| actions.push(Action::Tell(notice)));
                }
                incoming = self.requests.next() => {
                    hub.lock().take(incoming);
                    yield_now().await;
                }
                () = listener.accept(&mut accepted, &hub) => {
                    // Handle disconnects first: they free slots for the new clients.
                    yield_now().await;
                    for client in accepted.drain(..) {
                        accept(&hub, client);
                    }
                }
            }
        };
        drop(ipc);
        let mut hub = hub.lock();
        // Save before the server disconnects the clients: until then they still hold their votes.
        // Without the id of this boot, the next start could not trust the file.
        if let (Some(file), Some(boot_id)) = (state_file, clock::boot_id()) {
            file.save(&hub.server().memory(clock::now(), boot_id.to_owned()));
        }
        hub.handle(Event::Shutdown);
        Ok(())
    }
}

/// Returns the next message. Never completes without a queue.
async fn next<T>(queue: &mut Option<mpsc::Receiver<T>>) -> Option<T> {
    match queue {
        Some(queue) => queue.recv().await,
        None => std::future::pending().await,
    }
}
