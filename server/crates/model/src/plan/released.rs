//! Finds the holders that an action releases.

use zooscope_protocol::{Action, LockKind, MemberState, Plan, SessionId, Timestamp, ZnodePath};

use super::holder::LockMember;
use crate::learn::baseline::Baseline;
use crate::learn::released_holders::{ReleasedHolder, UnlockChain};
use crate::state::ClusterState;

impl ReleasedHolder {
    /// Returns the first 20 holders that a plan deletes. `state` must be from before the execution.
    /// A fix releases no holder, because it deletes only znodes that no client uses.
    pub fn of_plan(state: &ClusterState, plan: &Plan, released: Timestamp) -> Vec<Self> {
        const MAX_HOLDERS: usize = 20;

        if matches!(plan.work.action, Action::Fix(_)) {
            return Vec::new();
        }

        let znodes = plan.work.deleted_znodes();
        let holders =
            znodes.filter_map(|znode| Self::of_znode(state, &znode.path, znode.session?, released));
        holders.take(MAX_HOLDERS).collect()
    }

    /// Returns the holder that the deletion of a session's znode releases, or `None` if the znode
    /// holds no lock. `state` must be from before the deletion.
    pub fn of_znode(
        state: &ClusterState,
        znode: &ZnodePath,
        session: SessionId,
        released: Timestamp,
    ) -> Option<Self> {
        let holder = LockMember::at(state, znode)?;
        let chain = (holder.has_reusable_name())
            .then(|| UnlockChain::new(long_hold_ms(state, &holder.lock_path)));
        let LockMember {
            lock_path: path,
            lock,
            member,
            ..
        } = holder;
        let (kind, _) = state.kind_of(&path, lock);
        let address = state.session_report.client_address(session);
        let owned = state.catalog.ephemerals.owned_by(session);
        let czxids = owned.filter_map(|(_, path)| Some(state.tree.get(path)?.stat().czxid));

        (member.state == MemberState::Holding && kind != LockKind::Barrier).then(|| Self {
            lock: path,
            kind,
            znode: member.path,
            session,
            name: member.identity,
            name_sources: member.name_sources,
            address: address.map(str::to_owned),
            released,
            is_listed: address.is_some(),
            newest_czxid: czxids.max().unwrap_or(member.czxid),
            has_reacquired: false,
            has_ended: false,
            chain,
        })
    }
}

/// Returns the length up to which a hold of this lock counts as normal: the second-longest of its
/// recent holds. If too few holds are known, it returns the shortest time after which any hold can
/// cause a warning.
fn long_hold_ms(state: &ClusterState, lock: &ZnodePath) -> u64 {
    let holds = state.lessons().holds(lock);
    let long_ms = holds.and_then(Baseline::second_longest_ms);
    long_ms.map_or(state.thresholds.min_overdue_ms(), u64::from)
}
