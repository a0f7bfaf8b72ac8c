//! Calls of the quorum device.

use super::{DeviceFlags, Message, Refusal, Votequorum};
use libqdevice::base::RingId;

impl Votequorum {
    /// Registers the device. The real call returns only when the node has received its own message.
    pub fn register(&mut self) -> Result<(), Refusal> {
        if self.refuses_device {
            return Err(Refusal::Conflict);
        }
        if !self.flags().registered {
            self.is_registering = true;
            self.send(Message::Register);
        } else if !self.knows_device_name {
            return Err(Refusal::OtherDevice);
        }
        Ok(())
    }

    /// Unregisters the device.
    pub fn unregister(&mut self) -> Result<(), Refusal> {
        self.check_device(self.ring)?;
        self.remove_device();
        Ok(())
    }

    /// Unregisters the device with an empty name, which is the only way out of
    /// [`Refusal::OtherDevice`].
    pub fn unregister_nameless(&mut self) {
        if self.flags().registered && !self.knows_device_name {
            self.remove_device();
        }
    }

    fn remove_device(&mut self) {
        (self.timer, self.awaits_poll) = (None, false);
        self.set_flags(DeviceFlags::default());
        self.send(Message::Unregister);
    }

    /// Casts or withholds the votes of the device, and restarts its timer with `timeout`.
    pub fn poll(&mut self, ring: RingId, cast: bool, now: u64) -> Result<(), Refusal> {
        if self.refuses_device {
            return Err(Refusal::Conflict);
        }
        self.check_device(ring)?;
        (self.timer, self.awaits_poll) = (Some(now + self.device.timeout), false);
        self.set_flags(DeviceFlags {
            alive: true,
            cast,
            ..self.flags()
        });
        Ok(())
    }

    /// Turns `master_wins` on or off: the node is quorate if any member with this option casts the
    /// votes.
    pub fn set_master_wins(&mut self, master_wins: bool) -> Result<(), Refusal> {
        if self.refuses_device {
            return Err(Refusal::Conflict);
        }
        self.check_device(self.ring)?;
        self.allows_master = master_wins;
        self.set_flags(DeviceFlags {
            master_wins,
            ..self.flags()
        });
        Ok(())
    }

    /// Withdraws the votes of a device whose [`Self::timer`] has expired.
    pub fn time_out_device(&mut self) {
        (self.timer, self.awaits_poll) = (None, false);
        self.set_flags(DeviceFlags {
            alive: false,
            cast: false,
            ..self.flags()
        });
    }

    /// Moves the timer, for a caller whose clock differs from that of the node.
    pub fn move_timer(&mut self, moved: impl FnOnce(u64) -> u64) {
        self.timer = self.timer.map(moved);
    }

    fn check_device(&self, ring: RingId) -> Result<(), Refusal> {
        if !self.flags().registered {
            Err(Refusal::NotRegistered)
        } else if ring != self.ring {
            Err(Refusal::OldRing)
        } else if !self.knows_device_name {
            Err(Refusal::UnknownName)
        } else {
            Ok(())
        }
    }

    fn set_flags(&mut self, flags: DeviceFlags) {
        if self.flags() != flags {
            self.own_mut().device = flags;
            self.send_report();
        }
    }
}
