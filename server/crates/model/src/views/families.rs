//! Builds the rows for families of locks, and the list of locks that contains those rows. A
//! *family* consists of sibling locks whose names differ only in a number or an id, such as
//! `/locks/order-*`.

use std::collections::BTreeMap;

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::stream::view::{
    FamiliesQuery, LockList, LockListQuery, LockScope, SectionCounts,
};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{Lock, LockFamily, LockKind, ZnodePath};

use super::Query;
use super::lock_selection::{candidates, summary, with_problem};
use super::locks::{lock, matching_locks};
use crate::learn::families::Family;
use crate::learn::{LockClass, LockIndex, LockTraits};
use crate::revision::Revision;
use crate::saturating_u32;

const MAX_LISTED_HOLDERS: usize = 4;
const MAX_LISTED_WAITERS: usize = 1;
const MAX_CONTENDED_MEMBERS: usize = 5;

impl Query for FamiliesQuery {
    type Answer = Vec<LockFamily>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        with_member_details(revision, folded_families(revision))
    }
}

impl Query for LockListQuery<'_> {
    type Answer = LockList;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let mut families = matching_families(revision, self.text, self.scope);
        let family_count = saturating_u32(families.len());
        families.sort_by(|first, second| first.order(second, self.sort));
        families.truncate(self.limit);

        let index = matching_locks(revision, self.text, self.scope);
        let position = |path| {
            let row = summary(revision, path, revision.observations.locks.get(path)?);
            (row.kind != LockKind::Group).then(|| (row.section(), row.sort_key(self.sort), path))
        };
        let paths = candidates(revision, &index, self.sort, None, self.limit);
        let mut positions: Vec<_> = paths.into_iter().filter_map(position).collect();
        positions.sort_unstable();

        let first = positions.iter().take(self.limit);
        LockList {
            sort: self.sort,
            total: index.count(|lock| lock.class() != LockClass::Group),
            rows: first
                .filter_map(|(_, _, path)| listed_lock(revision, path))
                .collect(),
            families: with_member_details(revision, families),
            counts: SectionCounts {
                families: family_count,
                ..section_counts(revision, &index)
            },
        }
    }
}

fn section_counts(revision: &Revision, index: &LockIndex) -> SectionCounts {
    // `quiet` is the index without the locks that have a problem. `update` takes the old and the
    // new record of a lock, so a new record of `None` removes the lock.
    let mut quiet = index.clone();
    for (path, record) in with_problem(revision).filter(|(path, it)| index.contains(path, it)) {
        quiet.update(path, [Some(record), None]);
    }

    let is_listed = |lock: LockTraits| lock.class() != LockClass::Group;
    SectionCounts {
        attention: index.count(is_listed) - quiet.count(is_listed),
        other: quiet.count(|lock| lock.class() == LockClass::Lock),
        elections: quiet.count(|lock| lock.class() == LockClass::Election),
        without_leader: quiet.count(|lock| lock.class() == LockClass::Election && !lock.is_held),
        ..SectionCounts::default()
    }
}

fn listed_lock(revision: &Revision, path: &ZnodePath) -> Option<Lock> {
    let mut lock = lock(revision, path, MAX_LISTED_HOLDERS)?;
    lock.waiters.truncate(MAX_LISTED_WAITERS);
    Some(lock)
}

/// Returns the families that match a query. A family that is requested by its pattern is returned
/// even if lists do not show it as one row.
fn matching_families(revision: &Revision, text: &str, scope: LockScope<'_>) -> Vec<LockFamily> {
    let patterns = match scope {
        LockScope::Family(pattern) => std::slice::from_ref(pattern),
        LockScope::Chosen(paths) => paths,
        LockScope::All | LockScope::Folded => {
            let text = text.to_lowercase();
            let folded = revision.folded_families();
            return rows(
                revision,
                folded.filter(|(pattern, _)| pattern.as_str().to_lowercase().contains(&text)),
            );
        }
    };

    let observations = &revision.observations;
    let families = patterns.iter().filter_map(|pattern| {
        let family = observations.families.by_pattern.get(pattern)?;

        // All locks of the family may be hidden from the reader. The family is then omitted, unless
        // it has removed locks to show.
        let has_members = observations.family_size(pattern, &revision.catalog) > 0;
        (has_members || !family.removed.is_empty()).then_some((pattern, family.as_ref()))
    });
    rows(revision, families)
}

/// Returns the families that lists show as one row, sorted by pattern. Their contended locks lack
/// holders and waiters until [`with_member_details`] adds them.
pub(super) fn folded_families(revision: &Revision) -> Vec<LockFamily> {
    rows(revision, revision.folded_families())
}

/// Adds the holders and waiters of a family's contended locks. Call this once it is known which
/// rows are shown.
pub(super) fn with_member_details(
    revision: &Revision,
    mut rows: Vec<LockFamily>,
) -> Vec<LockFamily> {
    for row in &mut rows {
        let members = row.contended_members.iter();
        row.contended_members = members
            .filter_map(|it| lock(revision, &it.path, 1))
            .collect();
    }
    rows
}

/// Builds the rows of families. Only the locks that have waiters or a problem are visited. The
/// other locks are covered by the totals of their family.
fn rows<'a>(
    revision: &Revision,
    families: impl Iterator<Item = (&'a ZnodePath, &'a Family)>,
) -> Vec<LockFamily> {
    let mut families: BTreeMap<&ZnodePath, (&Family, Vec<Lock>)> = families
        .map(|(pattern, family)| (pattern, (family, Vec::new())))
        .collect();
    if families.is_empty() {
        return Vec::new();
    }

    let locks = &revision.observations.locks;
    let troubled = revision.causes().paths();
    let troubled = troubled.filter_map(|path| Some((path, locks.get(path)?)));
    let notable = troubled.filter(|(_, record)| !record.has_waiters());

    for (path, record) in notable.chain(locks.with_waiters()) {
        if let Some((_, members)) = record.family.as_ref().and_then(|it| families.get_mut(it)) {
            members.push(summary(revision, path, record));
        }
    }

    let families = families.into_iter();
    families
        .map(|(pattern, (family, notable))| row(revision, pattern, family, notable))
        .collect()
}

fn row(
    revision: &Revision,
    pattern: &ZnodePath,
    family: &Family,
    notable: Vec<Lock>,
) -> LockFamily {
    let harm_level = notable.iter().map(|lock| lock.harm_level).max();
    let mut contended = notable;
    contended.retain(|lock| lock.waiter_count > 0);
    contended.sort_by(|first, second| first.order(second, LockSort::Waiting));

    let observations = &revision.observations;
    let members = observations.locks.family(pattern);
    let waiter_counts = contended.iter().map(|lock| lock.waiter_count);

    LockFamily {
        pattern: pattern.clone(),
        locks: observations.family_size(pattern, &revision.catalog),
        held: members.map_or(0, |members| members.count(|lock| lock.is_held)),
        contended: saturating_u32(contended.len()),
        waiter_count: waiter_counts.fold(0, u32::saturating_add),
        waiters_are_known: family.example.rule.shows_waiters(),
        waiting_since: contended.first().and_then(|lock| lock.waiting_since),
        rate: revision.rate(family.acquisitions.as_ref()),
        harm_level: harm_level.unwrap_or_default(),
        contended_members: contended.into_iter().take(MAX_CONTENDED_MEMBERS).collect(),
    }
}
