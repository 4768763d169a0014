//! Semaphores: the holders have leases, and the waiters queue in a lock.

use zooscope_protocol::{LockMode, Member, MemberState, Stat, ZnodePath};

use super::{Contenders, LockCounts};
use crate::recognize::members::{
    Directory, MemberDirectory, MemberKind, Position, inner_lock_path,
};
use crate::saturating_u32;
use crate::tree::Znode;

pub(super) struct Semaphore<'a> {
    /// The directory of the leases. The first waiter watches its children.
    leases_path: Option<ZnodePath>,
    leases: Option<MemberDirectory<'a>>,
    /// The contenders of the inner lock in which the waiters queue.
    queue: Option<MemberDirectory<'a>>,
    /// Whether the library creates a lease before it is granted, as Curator does.
    has_pending_leases: bool,
}

/// Reads the maximum number of leases, which kazoo stores as the data of the semaphore's znode.
pub(crate) fn kazoo_limit(znode: &Znode) -> Option<u32> {
    let text = std::str::from_utf8(znode.data()).ok()?;
    let is_short = (1..=10).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    is_short.then(|| text.parse().ok())?
}

impl<'a> Semaphore<'a> {
    pub(super) fn kazoo(directory: &Directory<'a>) -> Self {
        let queue = inner_lock_path(directory.path);
        Self {
            leases_path: Some(directory.path.clone()),
            leases: MemberDirectory::of(directory, MemberKind::KazooLease),
            queue: queue
                .and_then(|path| MemberDirectory::at(directory, path, MemberKind::KazooLock)),
            has_pending_leases: false,
        }
    }

    pub(super) fn curator(directory: &Directory<'a>) -> Self {
        let part =
            |name, kind| MemberDirectory::at(directory, directory.path.child(name).ok()?, kind);
        Self {
            leases_path: directory.path.child("leases").ok(),
            leases: part("leases", MemberKind::CuratorLease),
            queue: part("locks", MemberKind::CuratorLock),
            has_pending_leases: true,
        }
    }

    pub(super) fn first_request(&self) -> Option<Member> {
        self.queued_member(self.queue.as_ref()?.members.first()?)
    }

    fn first_queued(&self) -> Option<Stat> {
        let queue = self.queue.as_ref()?;
        queue
            .znode
            .child(&queue.members.first()?.name)
            .map(Znode::stat)
    }

    /// Returns the first waiter's lease while it is not yet granted. That is the newest lease of
    /// the waiter's session, if it was created after the waiter queued.
    ///
    /// Curator creates a lease as soon as it is first in the queue. kazoo does so only when one is
    /// free, so all its leases are held.
    fn pending(&self) -> Option<&Position> {
        let leases = self.leases.as_ref().filter(|_| self.has_pending_leases)?;
        let first = self.first_queued()?;
        let newest = leases.members.ordered.last()?;
        let newest_stat = leases.znode.child(&newest.name)?.stat();
        // If ZooKeeper withholds a stat, the order of creation is unknown. Assume that the newest
        // lease is pending, unless it is known to belong to another session.
        if !first.is_known() || !newest_stat.is_known() {
            let is_foreign = first
                .owner()
                .zip(newest_stat.owner())
                .is_some_and(|(waiter, owner)| waiter != owner);
            return (!is_foreign).then_some(newest);
        }

        let lease = leases.members.owned_by(first.owner()?).next_back()?;
        (leases.znode.child(&lease.name)?.stat().czxid > first.czxid).then_some(lease)
    }

    /// Describes a waiter in the inner lock. The first waiter waits for the directory of the
    /// leases, and each other one for its predecessor.
    fn queued_member(&self, position: &Position) -> Option<Member> {
        let queue = self.queue.as_ref()?;
        let watched = match queue.members.predecessor(position) {
            Some(before) => queue.path_of(before),
            None => self.leases_path.clone(),
        };
        queue.member(position, LockMode::Lease, MemberState::Waiting, watched)
    }

    fn lease_member(&self, position: &Position) -> Option<Member> {
        let (state, watched) = match self.pending() {
            Some(pending) if pending == position => {
                (MemberState::Pending, self.leases_path.clone())
            }
            _ => (MemberState::Holding, None),
        };
        self.leases
            .as_ref()?
            .member(position, LockMode::Lease, state, watched)
    }
}

impl Contenders for Semaphore<'_> {
    fn counts(&self) -> LockCounts {
        let leases = self
            .leases
            .as_ref()
            .map_or(0, |leases| leases.members.len());
        let queued = self.queue.as_ref().map_or(0, |queue| queue.members.len());

        LockCounts {
            held_by: saturating_u32(leases - usize::from(self.pending().is_some())),
            waiter_count: saturating_u32(queued),
            // The first waiter has been waiting since it queued, not since it created its lease.
            waiting_since: self.first_queued().map(|first| first.ctime),
        }
    }

    fn holders(&self, limit: usize) -> Vec<Member> {
        let pending = self.pending();
        let leases = self
            .leases
            .iter()
            .flat_map(|leases| leases.members.ordered.iter());
        let held = leases
            .filter(|position| pending != Some(position))
            .take(limit);
        held.filter_map(|position| self.lease_member(position))
            .collect()
    }

    fn waiters(&self, limit: usize) -> Vec<Member> {
        let pending = self.pending();
        // The pending lease and the first znode in the queue belong to the same waiter, which must
        // be listed only once.
        let rest = self
            .queue
            .iter()
            .flat_map(|queue| queue.members.ordered.iter());
        let rest = rest.skip(usize::from(pending.is_some()));
        let rest = rest.filter_map(|position| self.queued_member(position));
        let pending = pending.and_then(|position| self.lease_member(position));
        pending.into_iter().chain(rest).take(limit).collect()
    }

    fn member(&self, path: &ZnodePath) -> Option<Member> {
        if let Some(position) = self
            .leases
            .as_ref()
            .and_then(|leases| leases.position(path))
        {
            return self.lease_member(&position);
        }
        self.queued_member(&self.queue.as_ref()?.position(path)?)
    }
}
