//! Follows the elections that have lost their last candidate. Known applications have their own rules for a missing leader.

use std::collections::BTreeSet;

use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

use super::Revision;
use crate::learn::Vacancy;
use crate::tree::Znode;

/// Limits the memory if an application holds an election for each piece of work.
const MAX_VACANCIES: usize = 10_000;

impl Revision {
    /// The next revision, which knows that these znodes were deleted because their sessions expired. Each comes with its czxid.
    /// `None` if no election is empty because of them.
    pub fn with_expired_znodes<'a>(
        &self,
        znodes: impl IntoIterator<Item = (&'a ZnodePath, Zxid)>,
        at: Timestamp,
    ) -> Option<Self> {
        let mut next = None;

        for (znode, czxid) in znodes {
            // Some elections are a single znode.
            for election in znode.parent().iter().chain([znode]) {
                if let Some(vacancy) = self.observations.vacancies.get(election)
                    && (&vacancy.znode, vacancy.czxid) == (znode, czxid)
                {
                    let expired = Vacancy {
                        has_expired: true,
                        ..vacancy.clone()
                    };
                    let state = &mut next.get_or_insert_with(|| self.successor(at)).state;
                    state
                        .observations
                        .vacancies
                        .insert(election.clone(), expired);
                }
            }
        }
        next
    }

    pub(super) fn update_vacancies(
        &mut self,
        old: &Self,
        changed: &BTreeSet<ZnodePath>,
        is_complete: bool,
    ) {
        for path in changed {
            let vacancies = &self.observations.vacancies;

            if vacancies.contains_key(path) {
                if self.may_have_candidate(path) {
                    self.state.observations.vacancies.remove(path);
                }
            } else if is_complete
                && vacancies.len() < MAX_VACANCIES
                && let Some(vacancy) = self.new_vacancy(old, path)
            {
                self.state
                    .observations
                    .vacancies
                    .insert(path.clone(), vacancy);
            }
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

    /// The first candidate that returns may not be enough to recognise the election again.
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
