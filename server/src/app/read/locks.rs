//! Answers requests about locks, their families and their deadlocks.

use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::{
    DeadlocksRequest, FamiliesRequest, LockRequest, LocksRequest,
};
use zooscope_protocol::api::{LockBody, Page};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::view::{
    Deadlock, DeadlocksQuery, FamiliesQuery, IsLockQuery, ListQuery, LockQuery, LockScope,
    LocksQuery,
};
use zooscope_protocol::{LockFamily, Refusal, Timestamp, ZnodePath};

use super::{Read, Source, check_limit, invalid_path, page_body};

/// How many holders and waiters of each lock a list contains.
const LISTED_MEMBERS: usize = 100;

impl Read for LocksRequest {
    async fn answer(self, source: Source) -> Result<Page<LockBody>, Refusal> {
        let after = self.after.as_deref().map(str::parse).transpose();
        let after = after.map_err(invalid_path)?;
        let scope = match &self.family {
            Some(pattern) => LockScope::Family(pattern),
            None if self.fold_families => LockScope::Folded,
            None => LockScope::All,
        };
        let query = LocksQuery {
            list: ListQuery {
                after: after.as_ref(),
                ..ListQuery::first(&self.q, self.sort, check_limit(self.limit, 500)?)
            },
            without_groups: self.without_groups,
            scope,
            max_holders: LISTED_MEMBERS,
            max_waiters: LISTED_MEMBERS,
        };

        if self.at.is_none() {
            source.unredacted.demand().request_sessions();
        }
        let revision = source.visible.revision_at(self.at).await?;
        let page = revision.get(&query);

        let now = self.at.unwrap_or_else(|| source.visible.now());
        let body = |lock| LockBody::at(lock, now);
        Ok(page_body(revision.id(), page, body))
    }
}

impl Read for FamiliesRequest {
    async fn answer(self, source: Source) -> Result<Vec<LockFamily>, Refusal> {
        let revision = source.visible.revision_at(self.at).await?;
        Ok(revision.get(&FamiliesQuery))
    }
}

impl Read for LockRequest {
    async fn answer(self, source: Source) -> Result<LockBody, Refusal> {
        let Self { path, at } = self;
        let mut revision = source.visible.revision_at(at).await?;

        // Don't query watches unless the path is a lock.
        if at.is_none() && revision.get(&IsLockQuery(&path)) {
            source.unredacted.refresh_watches(&path).await;
            revision = source.visible.revision();
        }

        let detail = revision.get(&LockQuery {
            path: &path,
            max_members: usize::MAX,
        });
        let body = LockBody::of_detail(detail, at.unwrap_or_else(|| source.visible.now()));
        body.ok_or_else(|| missing_lock(&source, &path, at).into())
    }
}

impl Read for DeadlocksRequest {
    async fn answer(self, source: Source) -> Result<Vec<Deadlock>, Refusal> {
        let revision = source.visible.revision_at(self.at).await?;
        Ok(revision.get(&DeadlocksQuery))
    }
}

fn missing_lock(source: &Source, lock: &ZnodePath, at: Option<Timestamp>) -> ReadRefusal {
    let left_out = match at {
        Some(at) => left_out_then(source, lock, at),
        None => source.visible.left_out(lock),
    };
    if let Some(refusal) = left_out {
        return refusal;
    }

    let path = Verbatim::new(lock.as_str());
    if at.is_some_and(|at| source.visible.is_thinned_at(at)) {
        ReadRefusal::LockThinnedOut { path }
    } else if source.visible.is_unreadable(lock) {
        ReadRefusal::LockUnreadable { path }
    } else {
        ReadRefusal::NoSuchLock { path }
    }
}

/// Returns a refusal if the lock was in a subtree that `leave_out` excluded from the mirror at that
/// time. The patterns may have changed since. If the caller may not see that subtree, this returns
/// `None`, so that the lock looks like any missing znode.
fn left_out_then(source: &Source, lock: &ZnodePath, at: Timestamp) -> Option<ReadRefusal> {
    let top = source.unredacted.recorder().left_out_top(lock, at)?;
    let path = Verbatim::new(top.as_str());

    let is_visible = source.visible.visibility.can_see(&top);
    is_visible.then_some(ReadRefusal::LockWasLeftOut { path })
}
