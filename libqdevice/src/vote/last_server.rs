//! Whether another server may still give its vote to nodes of a cluster.

use super::View;

/// Server that arbitrated a cluster before, as its nodes report it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) enum LastServer {
    /// No node has reported one.
    #[default]
    Unknown,
    /// This server.
    This,
    /// Another server, which may still run. Not all nodes have connected to this one yet.
    Other,
}

impl LastServer {
    pub(super) const fn note_same(&mut self) {
        *self = Self::This;
    }

    /// Returns whether the report counts. Only the first one of a cluster does.
    pub(super) fn note_other(&mut self) -> bool {
        let is_first = *self == Self::Unknown;
        if is_first {
            *self = Self::Other;
        }
        is_first
    }

    pub(super) fn is_other(self) -> bool {
        self == Self::Other
    }

    /// Forgets the other server if all configured nodes have arrived from it.
    pub(super) fn note_arrivals(&mut self, view: View<'_>) {
        let mut configured = view.members().flat_map(|(_, member)| member.config.ids());
        if self.is_other() && configured.all(|&id| view.has_membership(id)) {
            *self = Self::This;
        }
    }
}
