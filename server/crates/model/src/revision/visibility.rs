//! Answers which znodes, sessions and names a reader may see.
//!
//! A restricted revision shares some indexes with its full revision, so they still contain hidden
//! znodes. These methods filter them by the restricted tree.

use super::{Member, Revision, SessionId, Timestamp, ZnodePath};
use crate::judge::wait_graph::Shown;
use crate::saturating_u32;
use crate::state::client_names::ClientNames;
use crate::tree::{Tree, Znode};

impl Revision {
    /// Like [`ClusterState::client_names`](crate::state::ClusterState::client_names), but takes
    /// names from visible znodes only.
    pub(crate) fn visible_names(&self) -> ClientNames<'_> {
        ClientNames::new(self.full(), self)
    }

    pub(crate) fn session_name(&self, session: SessionId) -> Option<String> {
        Some(self.visible_names().of_session(session)?.text)
    }

    /// Adds the names and addresses of their clients to members. A restricted revision omits hidden
    /// members.
    pub(crate) fn visible_members(&self, members: Vec<Member>) -> Vec<Member> {
        members
            .into_iter()
            .filter_map(|member| self.visible_member(member))
            .collect()
    }

    pub(crate) fn visible_member(&self, mut member: Member) -> Option<Member> {
        if let Some(full) = &self.full {
            self.tree.get(&member.path)?;

            // A missing znode is not always hidden: members of a barrier wait for a znode that does
            // not exist yet.
            member.waits_for = member
                .waits_for
                .filter(|path| self.tree.get(path).is_some() || full.tree.get(path).is_none());
        }

        let client = member
            .session
            .and_then(|session| self.session_report.client_address(session));
        member.client = client.map(str::to_owned);
        Some(self.visible_names().named(member))
    }

    /// Returns the consumer that owns a claim, with its name. `None` if the znode is hidden or is
    /// not a claim.
    pub(crate) fn visible_consumer(&self, claim: &ZnodePath) -> Option<Member> {
        self.visible_member(self.full().consumer(claim)?)
    }

    /// Whether a znode of the full revision is visible in this revision.
    pub(crate) fn shows(&self, path: &ZnodePath) -> bool {
        self.full.is_none() || self.tree.get(path).is_some()
    }

    /// Whether a session owns ephemeral znodes and all of them are hidden. If left-out subtrees may
    /// contain hidden znodes, every session without a visible znode counts as hidden.
    pub(crate) fn hides_session(&self, session: SessionId) -> bool {
        let may_own_znodes = self.may_hide_left_out || self.catalog.ephemerals.count(session) > 0;
        may_own_znodes && self.ephemerals(session).next().is_none()
    }

    /// Returns the visible ephemeral znodes of a session with their creation times, the oldest
    /// first.
    pub(crate) fn ephemerals(
        &self,
        session: SessionId,
    ) -> impl Iterator<Item = (Timestamp, &ZnodePath)> {
        let owned = self.catalog.ephemerals.owned_by(session);
        owned.filter(move |(_, path)| self.shows(path))
    }

    pub(crate) fn ephemeral_count(&self, session: SessionId) -> u32 {
        match self.full {
            None => self.catalog.ephemerals.count(session),
            Some(_) => saturating_u32(self.ephemerals(session).count()),
        }
    }

    pub(crate) fn hides_znodes_below(&self, path: &ZnodePath) -> bool {
        let size = |revision: &Self| revision.tree.get(path).map(Znode::descendants);
        size(self) != size(self.full())
    }

    /// Returns the number of hidden children of a directory.
    pub(crate) fn hidden_children(&self, directory: &ZnodePath) -> u32 {
        let Some(full) = &self.full else { return 0 };
        let count = |tree: &Tree| tree.get(directory).map_or(0, Znode::child_count);
        saturating_u32(count(&full.tree).saturating_sub(count(&self.tree)))
    }
}

impl Shown for Revision {
    fn shows(&self, path: &ZnodePath) -> bool {
        Self::shows(self, path)
    }

    fn session_name(&self, session: SessionId) -> Option<String> {
        Self::session_name(self, session)
    }

    fn client_address(&self, session: SessionId) -> Option<&str> {
        self.session_report.client_address(session)
    }
}
