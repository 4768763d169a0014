//! The properties that every plan must have, and a check that the random scenarios reach the cases
//! in which those properties could fail.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use zooscope_changes::{Acl, CREATE, DELETE, TransferKind, TreeDraft};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::{AclSource, DifferentZnodes, SurplusZnodes, Warning};

use crate::ensemble::{Bytes, Ensemble, Error, Stored, Write};
use crate::execution::Execution;
use crate::planning::{subtree_change, transfer, undo};
use crate::scenario::{
    AclKind, Clusters, Scenario, TARGET, acl_kind, scenario, source_top, target_top,
};

const ALL_KINDS: &[TransferKind] = &[TransferKind::Copy, TransferKind::Move, TransferKind::Import];
const CASES: u32 = 1_000;

/// A job that was planned and executed.
struct Trial {
    scenario: Scenario,
    draft: TreeDraft,
    execution: Execution,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(CASES))]

    #[test]
    fn target_equals_source_except_for_what_is_left_out(scenario in scenario(ALL_KINDS)) {
        if let Some(trial) = Trial::of_transfer(scenario) && trial.execution.refused.is_none() {
            trial.assert_source_arrived();
            trial.assert_surplus_is_gone();
        }
    }

    #[test]
    fn transfer_changes_only_what_the_request_allows(scenario in scenario(ALL_KINDS)) {
        if let Some(trial) = Trial::of_transfer(scenario) {
            trial.assert_rest_is_untouched();
        }
    }

    #[test]
    fn zookeeper_refuses_only_what_no_plan_checks(scenario in scenario(ALL_KINDS)) {
        let refused = Trial::of_transfer(scenario).and_then(|trial| trial.execution.refused);

        // A plan checks the permission to create znodes, but not the other permissions on each
        // znode, so only other writes may fail with `NoAuth`.
        let is_expected = match &refused {
            None | Some((_, Error::QuotaExceeded)) => true,
            Some((write, Error::NoAuth)) => !matches!(write, Write::Create(..)),
            Some(_) => false,
        };
        prop_assert!(is_expected, "{refused:?}");
    }

    #[test]
    fn plan_warns_if_it_ends_above_a_quota(scenario in scenario(ALL_KINDS)) {
        if let Some(trial) = Trial::of_transfer(scenario) {
            trial.assert_quota_warning();
        }
    }

    #[test]
    fn move_deletes_no_source_before_its_copy_exists(scenario in scenario(&[TransferKind::Move])) {
        let Some(trial) = Trial::of_transfer(scenario) else { return Ok(()) };
        trial.assert_no_data_is_lost(&trial.execution);

        // The undo must not lose data either, even if the plan did not promise an undo.
        if let Some(undo) = trial.undo() {
            trial.assert_no_data_is_lost(&undo);
        }
    }

    #[test]
    fn promised_undo_of_a_transfer_restores_the_trees(scenario in scenario(ALL_KINDS)) {
        if let Some(trial) = Trial::of_transfer(scenario) {
            trial.assert_promise_is_kept();
        }
    }

    #[test]
    fn promised_undo_of_a_subtree_change_restores_the_tree(
        scenario in scenario(&[TransferKind::Copy]),
        new_acl in prop::option::of(acl_kind()),
    ) {
        let clusters = scenario.clusters();
        if let Ok(draft) = subtree_change(&scenario, &clusters, new_acl.map(|acl| acl.entries())) {
            Trial::run(scenario, &clusters, draft).assert_promise_is_kept();
        }
    }
}

#[test]
fn wider_acl_is_set_first_and_undone_last() {
    // The copy gives the target an open ACL. Under the old one, the copy could not create the
    // child, or its undo could not delete it.
    for old_acl in [
        AclKind::Without(CREATE),
        AclKind::Without(DELETE),
        AclKind::ConsoleOnly,
    ] {
        let trial = Trial::of_transfer(Scenario::copy_of_one_child(old_acl)).unwrap();

        assert!(trial.draft.excluded.is_empty() && trial.execution.refused.is_none());
        trial.assert_source_arrived();
        assert!(!trial.draft.rules_out_undo());
        trial.assert_promise_is_kept();
    }
}

#[test]
fn promise_needs_room_in_the_quota_for_the_undo() {
    // The move creates the parent of its target. Its undo needs room for one more znode, as it
    // restores the source first.
    for (room, is_promised) in [(1, false), (2, true)] {
        let trial = Trial::of_transfer(Scenario::move_within_quota(room)).unwrap();

        assert_eq!(!trial.draft.rules_out_undo(), is_promised);
        trial.assert_promise_is_kept();
    }
}

/// The properties skip scenarios without a plan or a promise, so they would also pass if the
/// generators produced nothing else.
#[test]
fn scenarios_reach_the_hard_cases() {
    let mut runner = TestRunner::deterministic();
    let strategy = scenario(ALL_KINDS);
    let scenarios = (0..CASES).map(|_| strategy.new_tree(&mut runner).unwrap().current());

    let mut counts = BTreeMap::<&str, u32>::new();
    for trial in scenarios.filter_map(Trial::of_transfer) {
        let is_done = trial.execution.refused.is_none();
        let is_promised = !trial.draft.rules_out_undo();
        let leaves_out = !trial.draft.excluded.is_empty();
        let is_move = trial.scenario.kind == TransferKind::Move;
        let has_progress = trial.execution.states.len() > 1;
        let error = trial.execution.refused.as_ref().map(|(_, error)| *error);
        let has_two_clusters = trial.scenario.source_cluster() != TARGET;
        let changes = || trial.draft.job.changes();

        for (case, is_reached) in [
            (
                "complete with a promise",
                is_done && is_promised && !leaves_out,
            ),
            ("no promise", !is_promised),
            ("znodes left out", is_done && leaves_out),
            (
                "move that leaves znodes out",
                is_done && is_move && leaves_out,
            ),
            (
                "move between clusters",
                is_done && is_move && has_two_clusters,
            ),
            (
                "counter raised",
                is_done && changes().any(|change| !change.is_item()),
            ),
            ("quota warning", trial.announced_usage().is_some()),
            (
                "stopped by a quota",
                has_progress && error == Some(Error::QuotaExceeded),
            ),
            (
                "stopped by an ACL",
                has_progress && error == Some(Error::NoAuth),
            ),
        ] {
            *counts.entry(case).or_default() += u32::from(is_reached);
        }
    }

    assert!(
        counts.len() > 1 && counts.values().all(|count| *count >= CASES / 200),
        "{counts:#?}"
    );
}

impl Trial {
    /// `None` if the plan is refused.
    fn of_transfer(scenario: Scenario) -> Option<Self> {
        let clusters = scenario.clusters();
        let draft = transfer(&scenario, &clusters).ok()?;
        Some(Self::run(scenario, &clusters, draft))
    }

    fn run(scenario: Scenario, clusters: &Clusters, draft: TreeDraft) -> Self {
        Self {
            execution: Execution::run(&draft.job, clusters, scenario.batch_size),
            scenario,
            draft,
        }
    }

    /// `None` if the plan of the undo is refused.
    fn undo(&self) -> Option<Execution> {
        let end = self.execution.end();
        let saved = self.execution.saved.clone();

        let draft = undo(&self.scenario, end, &self.draft.action, saved).ok()?;
        Some(Execution::run(&draft.job, end, self.scenario.batch_size))
    }

    fn start(&self) -> &Clusters {
        &self.execution.states[0]
    }

    /// The persistent znodes of the source before the job, with their paths there and in the
    /// target.
    fn sources(&self) -> Vec<(ZnodePath, ZnodePath, &Stored)> {
        let znodes = self.start()[self.scenario.source_cluster()].znodes.iter();
        let persistent = znodes.filter(|(_, znode)| znode.stat.owner().is_none());

        persistent
            .filter_map(|(path, znode)| {
                let copy = path.rebased(&source_top(), &target_top())?;
                Some((path.clone(), copy, znode))
            })
            .collect()
    }

    /// Returns whether the plan leaves out this path or an ancestor. If the plan cannot read or
    /// delete a znode, it lists only that znode and not its descendants.
    fn is_left_out(&self, path: &ZnodePath) -> bool {
        let mut excluded = self.draft.excluded.iter();
        excluded.any(|znode| path.is_within(&znode.path))
    }

    /// Asserts that each source znode has an equal copy with a sequence counter that is high
    /// enough, unless the plan says otherwise.
    fn assert_source_arrived(&self) {
        let target = &self.execution.end()[TARGET];
        let mirrored = self.start()[self.scenario.source_cluster()].mirrored();
        let named: BTreeSet<_> = self
            .draft
            .excluded
            .iter()
            .map(|znode| &znode.path)
            .collect();

        for (path, copy, source) in self.sources() {
            // The plan must name each znode that it leaves out. Only a znode that the mirror cannot
            // list may be covered by an ancestor.
            let is_unlisted = mirrored.get(&path).is_none();
            if named.contains(&copy) || is_unlisted && self.is_left_out(&copy) {
                continue;
            }

            let copied = target.znodes.get(&copy);
            let copied = copied.unwrap_or_else(|| panic!("{copy} is missing"));
            assert_eq!(
                (&copied.data, copied.stat.owner()),
                (&source.data, None),
                "{copy}"
            );

            let is_new = !self.start()[TARGET].znodes.contains_key(&copy);
            let parent = &target.znodes[&copy.parent().unwrap()];
            match self.scenario.request().acls {
                AclSource::Source => assert_eq!(copied.acl, source.acl, "{copy}"),
                AclSource::Inherit if is_new => assert_eq!(copied.acl, parent.acl, "{copy}"),
                AclSource::Inherit => {}
            }

            if is_new && !self.warns_about_counters() && !self.execution.skipped_counters {
                let counters = [copied, source].map(|znode| znode.stat.children_created());
                assert!(counters[0] >= counters[1], "{copy}: {counters:?}");
            }
        }
    }

    fn assert_surplus_is_gone(&self) {
        if self.scenario.request().surplus == SurplusZnodes::Keep {
            return;
        }

        let copies: BTreeSet<_> = self
            .sources()
            .into_iter()
            .map(|(_, copy, _)| copy)
            .collect();
        for (path, znode) in self.execution.end()[TARGET].subtree(&target_top()) {
            let may_stay = znode.stat.owner().is_some() || self.is_left_out(path);
            assert!(copies.contains(path) || may_stay, "{path} is still there");
        }
    }

    fn assert_rest_is_untouched(&self) {
        let request = self.scenario.request();
        let sources = self.sources();

        for (cluster, before) in self.start() {
            let after = &self.execution.end()[cluster];
            for (path, old) in &before.znodes {
                let is_target = *cluster == TARGET && path.is_within(&target_top());
                let has_source = sources.iter().any(|(_, copy, _)| copy == path);
                let is_moved =
                    self.scenario.kind == TransferKind::Move && path.is_within(&source_top());

                // A znode may be overwritten only from its source. It may be deleted only as
                // surplus in the target, or as the source of a move.
                let may_change = match after.znodes.get(path) {
                    Some(new) if (&new.data, &new.acl) == (&old.data, &old.acl) => continue,
                    Some(_) => {
                        is_target && has_source && request.different == DifferentZnodes::Replace
                    }
                    None if is_target => !has_source && request.surplus == SurplusZnodes::Delete,
                    None => is_moved,
                };
                assert!(
                    may_change && old.stat.owner().is_none(),
                    "{path} has changed"
                );
            }
        }
    }

    fn announced_usage(&self) -> Option<u64> {
        self.draft
            .warnings
            .iter()
            .find_map(|warning| match warning {
                Warning::AboveHardQuota { needed, .. } => Some(*needed),
                _ => None,
            })
    }

    fn warns_about_counters(&self) -> bool {
        let mut warnings = self.draft.warnings.iter();
        warnings.any(|warning| matches!(warning, Warning::CountersRestart { .. }))
    }

    /// Runs the job again on servers that do not enforce quotas, to see how much it needs.
    fn assert_quota_warning(&self) {
        let before = &self.start()[TARGET];
        let Some(quota) = &before.quota else { return };

        let mut lenient = self.start().clone();
        for quota in lenient
            .values_mut()
            .filter_map(|ensemble| ensemble.quota.as_mut())
        {
            quota.limit = u64::MAX;
        }
        let execution = Execution::run(&self.draft.job, &lenient, self.scenario.batch_size);
        if execution.refused.is_some() {
            return;
        }

        let needed = execution.end()[TARGET].quota_usage();
        if needed > quota.limit && needed > before.quota_usage() {
            assert_eq!(self.announced_usage(), Some(needed));
        } else if self.announced_usage().is_some() {
            let strict = Execution::run(&self.draft.job, self.start(), self.scenario.batch_size);
            assert!(strict.refused.is_some(), "the job fits despite its warning");
        }
    }

    /// After each transaction, the data of each source is at its old path or at its new one.
    fn assert_no_data_is_lost(&self, execution: &Execution) {
        for (path, copy, source) in self.sources() {
            let has_data = |ensemble: &Ensemble, path: &ZnodePath| {
                let znode = ensemble.znodes.get(path);
                znode.is_some_and(|znode| znode.data == source.data && znode.stat.owner().is_none())
            };

            for (index, state) in execution.states.iter().enumerate() {
                let is_kept = has_data(&state[self.scenario.source_cluster()], &path)
                    || has_data(&state[TARGET], &copy);
                assert!(is_kept, "{path} is lost after transaction {index}");
            }
        }
    }

    /// The promise also covers a job that was stopped. Ephemeral znodes never come back.
    fn assert_promise_is_kept(&self) {
        if self.draft.rules_out_undo() {
            return;
        }

        let undo = self.undo();
        let end = undo.as_ref().map_or(self.execution.end(), Execution::end);
        let refused = undo.as_ref().map(|undo| &undo.refused);

        for (cluster, before) in self.start() {
            let [before, after] = [before, &end[cluster]].map(persistent_content);
            let paths = before.keys().chain(after.keys());
            let differing: BTreeSet<_> = paths
                .filter(|path| before.get(*path) != after.get(*path))
                .collect();
            assert!(
                differing.is_empty(),
                "{differing:?} in {cluster}, undo: {refused:?}"
            );
        }
    }
}

fn persistent_content(ensemble: &Ensemble) -> BTreeMap<&str, (&Bytes, &Acl)> {
    let znodes = ensemble.znodes.iter();
    znodes
        .filter(|(_, znode)| znode.stat.owner().is_none())
        .map(|(path, znode)| (path.as_str(), (&znode.data, &znode.acl)))
        .collect()
}
