//! Follows the elections that have lost their last candidate. Known applications have their own
//! rules for a missing leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use zooscope_protocol::{ZnodePath, Zxid};

use super::Revision;
use crate::learn::{LockRecord, Presence, Vacancy};
use crate::tree::Znode;

impl Revision {
    /// Notes that these znodes were deleted because their sessions expired. Each comes with its
    /// czxid.
    pub(super) fn explain_vacancies(&mut self, znodes: &[(ZnodePath, Zxid)]) {
        let (observations, scene) = self.state.observations_in_scene();

        for (znode, czxid) in znodes {
            // Some elections are a single znode.
            for election in znode.parent().iter().chain([znode]) {
                observations.change_lock(election, &scene, |record| {
                    if let Some(vacancy) = &mut record.vacancy {
                        vacancy.has_expired |= (&vacancy.znode, vacancy.czxid) == (znode, *czxid);
                    }
                });
            }
        }
    }

    pub(super) fn update_vacancies(
        &mut self,
        old: &Self,
        changed: &BTreeSet<ZnodePath>,
        is_complete: bool,
    ) {
        for path in changed {
            let locks = &self.observations.locks;
            let known = locks.records().get(path);

            let vacancy = if known.is_some_and(|record| record.vacancy.is_some()) {
                if !self.may_have_candidate(path) {
                    continue;
                }
                None
            } else if is_complete
                && locks.has_room_for_unstable_election()
                && let Some(vacancy) = self.new_vacancy(old, path)
            {
                Some(Box::new(vacancy))
            } else {
                continue;
            };

            // The directory of the election may have been deleted along with its last candidate.
            let record = known.map(|record| LockRecord::clone(record)).or_else(|| {
                let election = Arc::new(old.lock(path)?.idle());
                Some(LockRecord::new(path, election, Presence::Gone))
            });

            let (observations, scene) = self.state.observations_in_scene();
            observations.set_lock(path, record.map(|it| LockRecord { vacancy, ..it }), &scene);
        }
    }

    fn new_vacancy(&self, old: &Self, path: &ZnodePath) -> Option<Vacancy> {
        let lock = old.catalog.locks.get(path)?;
        if lock.recipe.application.is_some()
            || !old.is_election(path, lock)
            || self.may_have_candidate(path)
        {
            return None;
        }

        let leader = lock.rule.holders(&old.directory(path)?, 1).pop()?;
        Some(Vacancy {
            leader: old.client(&leader),
            znode: leader.path,
            czxid: leader.czxid,
            since: self.at,
            has_expired: false,
        })
    }

    /// Whether an election may have a candidate again. This also looks at the znodes, because the
    /// first returning candidate may not be enough to recognise the election.
    fn may_have_candidate(&self, election: &ZnodePath) -> bool {
        const MAX_SCANNED: usize = 64;

        let may_be_candidate = |znode: &Znode| znode.is_ephemeral() || !znode.shows_children();
        let has_leader = self
            .lock(election)
            .is_some_and(|lock| lock.counts.held_by > 0);

        has_leader
            || self.tree.get(election).is_some_and(|znode| {
                let mut children = znode.children().take(MAX_SCANNED);
                may_be_candidate(znode) || children.any(|(_, child)| may_be_candidate(child))
            })
    }
}
