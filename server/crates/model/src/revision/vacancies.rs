//! Follows the elections that have lost their last candidate. A known application has its own rules
//! for a missing leader while it runs, so its vacancy counts only if no process of it is left.

use std::collections::BTreeSet;
use std::sync::Arc;

use zooscope_protocol::{ZnodePath, Zxid};

use super::Revision;
use crate::learn::{LockRecord, Presence, Vacancy};

impl Revision {
    /// Notes that these znodes were deleted because their sessions expired. Each comes with its
    /// czxid.
    pub(super) fn explain_vacancies(&mut self, znodes: &[(ZnodePath, Zxid)]) {
        for (znode, czxid) in znodes {
            // Some elections are a single znode.
            for election in znode.parent().iter().chain([znode]) {
                let record = self.observations.locks.records().get(election);
                let vacancy = record.and_then(|record| record.vacancy.as_ref());
                let is_leader = vacancy.is_some_and(|it| (&it.znode, it.czxid) == (znode, *czxid));
                if !is_leader || !self.is_reportable(election) {
                    continue;
                }

                let (observations, scene) = self.state.observations_in_scene();
                observations.change_lock(election, &scene, |record| {
                    if let Some(vacancy) = &mut record.vacancy {
                        vacancy.has_expired = true;
                    }
                });
            }
        }
    }

    /// Whether an expiry at a vacant election can be a problem of its own. A crash empties all
    /// elections of an application, so only the one nearest to its root stands for the crash. The
    /// leader of the whole application, such as Kafka's controller, may expire before the other
    /// processes do.
    fn is_reportable(&self, election: &ZnodePath) -> bool {
        let records = &self.observations.locks;
        let recipe = records
            .records()
            .get(election)
            .map(|it| &it.detected.recipe);
        if recipe.is_some_and(|recipe| recipe.application.is_none()) {
            return true;
        }
        let Some((root, _)) = self.catalog.applications.root_of(election) else {
            return false;
        };

        let vacant = records.checked().filter(|(path, record)| {
            record.vacancy.is_some()
                && record.detected.recipe.application.is_some()
                && path.is_within(&root)
        });
        let main = vacant.map(|(path, _)| path).min_by_key(|path| path.depth());
        let leads_application = election.parent().as_ref() == Some(&root);
        main == Some(election) && (leads_application || self.is_application_stopped(election))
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
        // For some applications, an expiry is the usual end of a session, and shows no crash.
        let owner = || old.catalog.applications.owner(path);
        let shows_crashes =
            lock.recipe.application.is_none() || owner().is_some_and(|it| it.closes_sessions);
        if !shows_crashes || !old.is_election(path, lock) || self.may_have_candidate(path) {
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
}
