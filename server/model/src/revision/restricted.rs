//! The part of a revision that a user may see.

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use zooscope_protocol::{Member, SessionId, Timestamp, ZnodePath};

use super::Revision;
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::tree::{Tree, TreeRules, Znode};

type Entries<T> = OrdMap<ZnodePath, Arc<T>>;

impl Revision {
    /// The revision without hidden znodes, locks and queues, and without the data of masked znodes.
    ///
    /// Locks are recognised in the full revision, because hidden and masked znodes decide who holds them. Findings, plans and the wait
    /// analysis come from the full revision, too, so they can contain hidden names.
    ///
    /// `earlier` is an earlier result for the same rules. With it, only the changes since then are visited.
    pub fn restricted(full: &Arc<Self>, rules: &impl TreeRules, earlier: Option<&Self>) -> Self {
        let earlier = earlier.and_then(|visible| Some((visible.full.as_deref()?, visible)));
        let tree = full.tree.restricted(rules, earlier.map(|(full, visible)| (&full.tree, &visible.tree)));
        let mut state = ClusterState { tree, ..full.state.clone() };
        if state.info.znodes == full.tree.len() {
            state.info.znodes = state.tree.len();
        }
        state.catalog.locks = visible_entries(&state, earlier, |state| &state.catalog.locks);
        state.catalog.queues = visible_entries(&state, earlier, |state| &state.catalog.queues);
        state.history.idle_locks = visible_entries(&state, earlier, |state| &state.history.idle_locks);
        state.history.idle_queues = visible_entries(&state, earlier, |state| &state.history.idle_queues);
        // A sample counts all items. If some of them may be hidden, nothing is known about the others.
        let samples = full.queue_samples.iter().filter(|(path, _)| !may_hide(rules, path.segments()));
        state.queue_samples = samples.map(|(path, queue)| (path.clone(), queue.clone())).collect();
        Self { state, full: Some(full.clone()), ..Self::default() }
    }

    /// The revision in which locks are recognised and actions are planned: this one, unless it is restricted.
    pub(crate) fn full(&self) -> &Self {
        self.full.as_deref().unwrap_or(self)
    }

    /// Adds the client addresses to members. A restricted revision omits hidden members, and the identities of masked ones.
    pub(crate) fn visible_members(&self, members: Vec<Member>) -> Vec<Member> {
        members.into_iter().filter_map(|member| self.visible_member(member)).collect()
    }

    pub(crate) fn visible_member(&self, mut member: Member) -> Option<Member> {
        if let Some(full) = &self.full {
            if !self.tree.get(&member.path)?.readable() {
                member.identity = None;
            }
            // Members of a barrier wait for a znode that does not exist yet.
            let is_hidden = |path: &ZnodePath| self.tree.get(path).is_none() && full.tree.get(path).is_some();
            member.waits_for = member.waits_for.filter(|path| !is_hidden(path));
        }
        let client = member.session.and_then(|session| self.session_report.client_address(session));
        member.client = client.map(str::to_owned);
        Some(member)
    }

    /// The ephemeral znodes of a session with their creation times, the oldest first.
    pub(crate) fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = (Timestamp, &ZnodePath)> {
        let owned = self.catalog.ephemerals.owned_by(session);
        owned.filter(move |(_, path)| self.full.is_none() || self.tree.get(path).is_some())
    }

    pub(crate) fn ephemeral_count(&self, session: SessionId) -> u32 {
        match self.full {
            None => self.catalog.ephemerals.count(session),
            Some(_) => saturating_u32(self.ephemerals(session).count()),
        }
    }

    /// The number of hidden children of a directory.
    pub(crate) fn hidden_children(&self, directory: &ZnodePath) -> u32 {
        let Some(full) = &self.full else { return 0 };
        let count = |tree: &Tree| tree.get(directory).map_or(0, Znode::child_count);
        saturating_u32(count(&full.tree).saturating_sub(count(&self.tree)))
    }
}

/// Whether the rules hide the znode at a path, or may hide some below it.
fn may_hide<'a>(rules: &impl TreeRules, mut path: impl Iterator<Item = &'a str>) -> bool {
    rules.is_hidden()
        || match path.next() {
            None => rules.may_hide_below(),
            Some(name) => rules.of_child(name).is_some_and(|rules| may_hide(&rules, path)),
        }
}

/// The entries of a restricted state whose znode is visible. With an earlier revision and its restricted one, only the difference is visited.
fn visible_entries<T: PartialEq>(
    state: &ClusterState,
    earlier: Option<(&Revision, &Revision)>,
    entries_of: fn(&ClusterState) -> &Entries<T>,
) -> Entries<T> {
    let entries = entries_of(state);
    let is_visible = |path: &ZnodePath| state.tree.get(path).is_some();
    let Some((before, restricted)) = earlier else {
        let mut visible = entries.clone();
        entries.keys().filter(|path| !is_visible(path)).for_each(|path| drop(visible.remove(path)));
        return visible;
    };
    let mut visible = entries_of(restricted).clone();
    for change in entries_of(before).diff(entries) {
        match change {
            DiffItem::Remove(path, _) => drop(visible.remove(path)),
            DiffItem::Add(path, entry) | DiffItem::Update { new: (path, entry), .. } => {
                if is_visible(path) {
                    visible.insert(path.clone(), entry.clone());
                }
            }
        }
    }
    visible
}
