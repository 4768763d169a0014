//! The rows of families, and the list of locks that has them.

use std::collections::BTreeMap;

use zooscope_protocol::lock::{LockSection, LockSort};
use zooscope_protocol::redact::Reader;
use zooscope_protocol::view::{FamiliesQuery, LockList, LockListQuery, LockScope, SectionCounts};
use zooscope_protocol::{Lock, LockFamily, LockKind, ZnodePath};

use super::Query;
use super::locks::{lock, matching_locks, summary};
use crate::learn::families::Family;
use crate::recognize::family_patterns::family_pattern;
use crate::revision::Revision;
use crate::saturating_u32;

const MAX_LISTED_HOLDERS: usize = 4;
const MAX_LISTED_WAITERS: usize = 1;
const MAX_CONTENDED_MEMBERS: usize = 5;

impl Query for FamiliesQuery {
    type Answer = Vec<LockFamily>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        folded_families(revision)
    }
}

impl Query for LockListQuery<'_> {
    type Answer = LockList;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let mut families = matching_families(revision, self.text, self.scope);
        let mut counts = SectionCounts {
            families: saturating_u32(families.len()),
            ..SectionCounts::default()
        };
        families.sort_by(|first, second| first.order(second, self.sort));
        families.truncate(self.limit);

        let mut positions = Vec::new();
        for (path, lock) in matching_locks(revision, self.text, self.scope) {
            if lock.kind == LockKind::Group {
                continue;
            }

            let mut row = summary(revision, path, lock);
            if revision.is_election(path, lock) {
                row.kind = LockKind::Election;
            }
            count(&mut counts, &row);
            positions.push((row.section(), row.sort_key(self.sort), path));
        }
        positions.sort_unstable();

        let first = positions.iter().take(self.limit);
        LockList {
            sort: self.sort,
            total: saturating_u32(positions.len()),
            rows: first
                .filter_map(|(_, _, path)| listed_lock(revision, path))
                .collect(),
            families,
            counts,
        }
    }
}

fn count(counts: &mut SectionCounts, lock: &Lock) {
    match lock.section() {
        LockSection::Attention => counts.attention += 1,
        LockSection::Other => counts.other += 1,
        LockSection::Elections => {
            counts.elections += 1;
            counts.without_leader += u32::from(lock.is_free());
        }
    }
}

fn listed_lock(revision: &Revision, path: &ZnodePath) -> Option<Lock> {
    let mut lock = lock(revision, path, MAX_LISTED_HOLDERS)?;
    lock.waiters.truncate(MAX_LISTED_WAITERS);
    Some(lock)
}

/// A family that is asked for by its pattern need not be folded.
fn matching_families(revision: &Revision, text: &str, scope: LockScope<'_>) -> Vec<LockFamily> {
    let families = &revision.observations.families;
    if let LockScope::Family(pattern) = scope {
        let family = families.by_pattern.get(pattern);
        return rows(
            revision,
            family.map(|family| (pattern, family.as_ref())).into_iter(),
        );
    }

    let text = text.to_lowercase();
    let folded = families.folded(revision.at);
    rows(
        revision,
        folded.filter(|(pattern, _)| pattern.as_str().to_lowercase().contains(&text)),
    )
}

/// By pattern.
pub(super) fn folded_families(revision: &Revision) -> Vec<LockFamily> {
    rows(revision, revision.observations.families.folded(revision.at))
}

/// Linear in the number of locks that are in use. Most members of a family are empty directories, which are not visited.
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

    for (path, lock) in &revision.catalog.locks {
        if let Some((family, in_use)) = families.get_mut(&family_pattern(path))
            && family.members.contains(path)
        {
            in_use.push(summary(revision, path, lock));
        }
    }

    let families = families.into_iter();
    families
        .map(|(pattern, (family, in_use))| row(revision, pattern, family, &in_use))
        .collect()
}

fn row(revision: &Revision, pattern: &ZnodePath, family: &Family, in_use: &[Lock]) -> LockFamily {
    let mut contended: Vec<&Lock> = in_use.iter().filter(|lock| lock.waiter_count > 0).collect();
    contended.sort_by(|first, second| first.order(second, LockSort::Waiting));

    let waiter_counts = contended.iter().map(|lock| lock.waiter_count);
    let longest = contended.iter().take(MAX_CONTENDED_MEMBERS);

    LockFamily {
        pattern: pattern.clone(),
        locks: saturating_u32(family.members.len()),
        held: saturating_u32(in_use.iter().filter(|lock| !lock.is_free()).count()),
        contended: saturating_u32(contended.len()),
        waiter_count: waiter_counts.fold(0, u32::saturating_add),
        waiters_are_known: family.example.rule.shows_waiters(),
        waiting_since: contended.first().and_then(|lock| lock.waiting_since),
        rate: revision.rate(family.acquisitions.as_ref()),
        harm_level: in_use
            .iter()
            .map(|lock| lock.harm_level)
            .max()
            .unwrap_or_default(),
        contended_members: longest
            .filter_map(|member| lock(revision, &member.path, 1))
            .collect(),
    }
}
