//! Releasing everything that one session holds, in one transaction. The session itself stays open.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use zooscope_protocol::action::refusal::LockRefusal;
use zooscope_protocol::action::{
    Confirmation, Effect, ExcludedZnode, Guard, NamedLock, Prompt, SessionTarget, Warning,
};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::{MemberState, Refusal, SessionId, Step, ZnodePath};

use super::draft::Draft;
use super::handover::lock_effects;
use super::holder::LockMember;
use super::release::{application_warnings, warnings};
use crate::saturating_u32;
use crate::state::ClusterState;

#[derive(Default)]
struct SessionHoldings<'a> {
    releasable: Vec<(Vec<Step>, LockMember<'a>)>,
    excluded: Vec<ExcludedZnode>,
}

pub(super) fn evict(state: &ClusterState, target: &SessionTarget) -> Result<Draft, Refusal> {
    const MAX_ZNODES: usize = 10_000;

    let mut holdings = SessionHoldings::default();
    let owned = state
        .catalog
        .ephemerals
        .owned_by(target.session)
        .take(MAX_ZNODES);

    // Waiters and members of groups hold nothing.
    let holds = |path: &&ZnodePath| {
        LockMember::at(state, path).is_some_and(|own| own.member.state == MemberState::Holding)
    };
    for path in owned.map(|(_, path)| path).filter(holds) {
        let holder = LockMember::holder(state, path).and_then(|holder| {
            holder.check_certain()?;
            holder.check_deletable(state)?;
            Ok((holder.delete_steps(state)?, holder))
        });

        match holder {
            Ok(holder) => holdings.releasable.push(holder),
            Err(refusal) => holdings.excluded.push(ExcludedZnode {
                path: path.clone(),
                refusal,
            }),
        }
    }
    holdings.check(target.session)?;

    Ok(holdings.draft(state, target.session))
}

impl SessionHoldings<'_> {
    fn check(&self, session: SessionId) -> Result<(), Refusal> {
        /// The maximum number of holders in one eviction. An operator cannot review more.
        const MAX_HOLDERS: usize = 1_000;

        /// The maximum size of the transaction. ZooKeeper accepts 1 MiB, of which some is reserved
        /// for the framing.
        const MAX_BYTES: usize = 1024 * 1024 - 16 * 1024;

        let Some((_, first)) = self.releasable.first() else {
            let refusal = match self.excluded.first() {
                None => LockRefusal::SessionHoldsNothing { session },
                Some(first) => LockRefusal::NothingReleasable {
                    session,
                    first: first.into(),
                },
            };
            return Err(refusal.into());
        };

        let bytes: usize = self
            .releasable
            .iter()
            .flat_map(|(steps, _)| steps)
            .map(step_bytes)
            .sum();
        if self.releasable.len() > MAX_HOLDERS || bytes > MAX_BYTES {
            return Err(LockRefusal::TooManyLocks {
                session,
                count: saturating_u32(self.releasable.len()),
                first: FactPath::from(&first.member.path),
            }
            .into());
        }

        Ok(())
    }

    fn draft(self, state: &ClusterState, session: SessionId) -> Draft {
        let holders = || self.releasable.iter().map(|(_, holder)| holder);
        let first_lock = holders().map(|holder| &holder.lock_path).min();
        let scope = first_lock.cloned().unwrap_or_default();
        let confirm = Confirmation::by_name(Prompt::SessionDigits, &session.last8());

        Draft {
            identities: holders().map(LockMember::expected_znode).collect(),
            steps: transaction(self.releasable.iter().flat_map(|(steps, _)| steps)),
            guards: vec![
                Guard::SameSessionZnodes { session },
                Guard::AllStillHolders,
                Guard::AtomicRelease,
            ],
            warnings: self.warnings(state),
            effects: self.effects(state),
            excluded: self.excluded,
            ..Draft::new(scope, confirm)
        }
    }

    fn warnings(&self, state: &ClusterState) -> Vec<Warning> {
        let mut known = HashSet::new();
        let mut all: Vec<Warning> = self
            .releasable
            .iter()
            .flat_map(|(_, holder)| warnings(state, holder))
            .filter(|warning| known.insert(warning.clone()))
            .collect();
        all.extend(application_warnings(
            self.releasable.iter().map(|(_, holder)| holder),
        ));

        if !self.excluded.is_empty() {
            let count = saturating_u32(self.excluded.len());
            all.push(Warning::LocksSkipped { count });
        }
        if state.tree.root().is_partial() {
            all.push(Warning::LocksLeftOut);
        }
        all
    }

    fn effects(&self, state: &ClusterState) -> Vec<Effect> {
        const MAX_DESCRIBED: usize = 50;

        let mut by_lock: BTreeMap<&ZnodePath, Vec<&LockMember<'_>>> = BTreeMap::new();
        for (_, holder) in &self.releasable {
            by_lock.entry(&holder.lock_path).or_default().push(holder);
        }

        let mut effects = Vec::new();
        for (path, holders) in by_lock.iter().take(MAX_DESCRIBED) {
            let named_lock = NamedLock {
                path: FactPath::from(*path),
            };
            effects.extend(lock_effects(state, holders, Some(named_lock)));
        }

        if by_lock.len() > MAX_DESCRIBED {
            let count = saturating_u32(by_lock.len() - MAX_DESCRIBED);
            effects.push(Effect::MoreLocksReleased { count });
        }

        effects.push(Effect::SessionStaysOpen { evicted: true });
        effects
    }
}

/// Merges the steps of several releases into those of one eviction. `Pin` and `Touch` write a
/// znode's data back to it, which happens before the transaction, so they come first. If several
/// holders have the same parent, only one `Pin` for it is kept.
fn transaction<'a>(steps: impl Iterator<Item = &'a Step>) -> Vec<Step> {
    let mut pinned = BTreeSet::new();
    let steps = steps
        .filter(|step| !matches!(step, Step::Pin { path, .. } if !pinned.insert(path.clone())));
    let mut steps: Vec<Step> = steps.cloned().collect();
    steps.sort_by_key(|step| !matches!(step, Step::Pin { .. } | Step::Touch { .. }));
    steps
}

fn step_bytes(step: &Step) -> usize {
    const OVERHEAD_BYTES: usize = 32;
    match step {
        Step::Pin { path, .. } | Step::Delete { path, .. } => path.as_str().len() + OVERHEAD_BYTES,
        _ => 0,
    }
}
