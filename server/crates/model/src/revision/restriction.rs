//! Makes the revision that a reader sees if the policy hides or masks some paths.
//!
//! Each part of the state is destructured field by field. So a new field causes a compile error
//! until it is either redacted here or listed as safe.

use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use zooscope_protocol::ZnodePath;

use super::Revision;
use crate::learn::families::{Families, Family};
use crate::learn::released_holders::ReleasedHolder;
use crate::learn::{
    Acquisitions, LockRecord, LockTable, LockTrack, Observations, QueueRecord, RecentActions,
};
use crate::recognize::catalog::{Catalog, Directories, FamilyCounts, count_left_over};
use crate::set_entry;
use crate::state::ClusterState;
use crate::tree::{Difference, Tree, TreeRules, Znode, diff};

type Entries<K, T> = OrdMap<K, Arc<T>>;

/// The rules of a reader, applied to one revision.
struct Restriction<'a, R> {
    rules: &'a R,
    full: &'a ClusterState,
    /// An earlier full state, and the restricted state that the same rules made from it.
    earlier: Option<(&'a ClusterState, &'a ClusterState)>,
}

impl Revision {
    /// The revision without hidden znodes, locks and queues, and without the data of masked znodes.
    ///
    /// Locks are recognised in the full revision, because hidden and masked znodes decide who holds
    /// them. Findings, plans and deadlocks come from the full revision, too, so they can contain
    /// hidden names.
    ///
    /// `earlier` is an earlier result for the same rules. With it, only the changes since then are
    /// visited.
    pub fn restricted(full: &Arc<Self>, rules: &impl TreeRules, earlier: Option<&Self>) -> Self {
        let earlier = earlier.and_then(|visible| Some((visible.full.as_deref()?, visible)));
        let restriction = Restriction {
            rules,
            full,
            earlier: earlier.map(|(full, visible)| (&full.state, &visible.state)),
        };

        // The cached visible waits stay valid as long as the full revision keeps the same wait
        // analysis.
        let unchanged = earlier.filter(|(before, _)| before.shares_wait_analysis(full));
        let visible_waits = unchanged.map(|(_, visible)| visible.visible_waits.clone());

        Self {
            state: restriction.state(),
            visible_waits: visible_waits.unwrap_or_default(),
            full: Some(full.clone()),
            may_hide_left_out: full.info.has_left_out_subtrees && rules.may_hide_below(),
            ..Self::default()
        }
    }

    fn shares_wait_analysis(&self, other: &Self) -> bool {
        let analyses = self.wait_analysis.get().zip(other.wait_analysis.get());
        analyses.is_some_and(|(own, other)| Arc::ptr_eq(own, other))
    }
}

impl<R: TreeRules> Restriction<'_, R> {
    fn state(&self) -> ClusterState {
        let ClusterState {
            tree: full_tree,
            mut info,
            catalog,
            observations,
            released_holders,
            queue_samples,
            recorded_names,
            locations: _,
            // These fields have no paths and no data.
            id,
            at,
            thresholds,
            is_recorded,
            // Views use these fields only for the znodes and sessions that they show.
            session_report,
            watch_analysis,
            queue_by_claim,
            // No view shows the patterns.
            leave_out,
        } = self.full.clone();

        let earlier = self.earlier;
        let earlier_trees = earlier.map(|(full, visible)| (&full.tree, &visible.tree));
        let tree = full_tree.restricted(self.rules, earlier_trees);
        if info.znodes == full_tree.len() {
            info.znodes = tree.len();
        }
        if full_tree.root().is_partial() {
            info.has_left_out_subtrees = tree.root().is_partial();
        }

        // A sample counts all items of its queue. If some may be hidden, the number of visible ones
        // is unknown, so the sample is dropped.
        let samples = queue_samples.into_iter();
        let samples = samples.filter(|(path, _)| !self.may_hide(path));

        let names = recorded_names.into_iter().filter(|(_, name)| {
            let mut sources = name.sources.paths().iter();
            sources.all(|source| self.shows_data(source))
        });
        let released = released_holders.iter();
        let released = released.filter_map(|holder| self.released_holder(holder));

        ClusterState {
            catalog: self.catalog(catalog, &tree),
            observations: self.observations(observations),
            released_holders: Arc::new(released.collect()),
            queue_samples: samples.collect(),
            recorded_names: names.collect(),
            locations: self.entries(
                |state| &state.locations,
                |_, location| self.shows_data(&location.znode).then(|| location.clone()),
            ),
            tree,
            info,
            id,
            at,
            thresholds,
            is_recorded,
            session_report,
            watch_analysis,
            queue_by_claim,
            leave_out,
        }
    }

    fn catalog(&self, catalog: Catalog, visible_tree: &Tree) -> Catalog {
        let Catalog {
            locks: _,
            queues: _,
            directories,
            // Views use these fields only for the znodes and sessions that they show.
            declarations,
            evidence,
            roles,
            claim_places,
            member_indexes,
            undecided,
            ephemerals,
            applications,
        } = catalog;
        let Directories {
            left_over_by_family,
            // Only the findings use these fields, and findings are computed from the full revision.
            findings,
            left_over,
            sizes,
        } = directories;

        Catalog {
            locks: self.entries(
                |state| &state.catalog.locks,
                |path, it| self.visible(path, it),
            ),
            queues: self.entries(
                |state| &state.catalog.queues,
                |path, it| self.visible(path, it),
            ),
            directories: Directories {
                left_over_by_family: self.left_over(left_over_by_family, visible_tree),
                findings,
                left_over,
                sizes,
            },
            declarations,
            evidence,
            roles,
            claim_places,
            member_indexes,
            undecided,
            ephemerals,
            applications,
        }
    }

    /// Restricts the observations. Rules that only mask data change nothing here, because no
    /// observation contains the data of a znode.
    fn observations(&self, observations: Observations) -> Observations {
        if !self.may_hide(&ZnodePath::root()) {
            return observations;
        }

        let Observations {
            locks,
            queues: _,
            families,
            acquisitions,
            // The counts would show when hidden znodes come and go.
            change_counts: _,
            // Views use these fields only for the paths and sessions that they show.
            lessons,
            clients,
            missing_sessions,
            symptoms,
            // No view uses these fields.
            turns: _,
            item_events: _,
            actions: _,
            held_events: _,
            lacks_events,
            explanations: _,
            endings,
            handovers,
            queue_roles,
            spared_locks,
            // These fields have no paths and no data.
            first_live,
            are_watches_hidden,
            zxid_ages,
            dismissed_rollback,
        } = observations;
        let Acquisitions {
            total: _,
            live_since,
            last_change,
        } = acquisitions;

        // Views show a pattern from `empty` or `foldable` only if it is also in `by_pattern`.
        let Families {
            by_pattern: _,
            empty,
            foldable,
        } = families;

        Observations {
            locks: self.locks(locks),
            queues: self.entries(
                |state| &state.observations.queues,
                |path, record| self.queue(path, record),
            ),
            families: Families {
                by_pattern: self.entries(
                    |state| &state.observations.families.by_pattern,
                    |pattern, family| self.family(pattern, family),
                ),
                empty,
                foldable,
            },
            acquisitions: Acquisitions {
                total: None,
                live_since,
                last_change,
            },
            change_counts: None,
            turns: Arc::default(),
            item_events: Arc::default(),
            lacks_events,
            explanations: Arc::default(),
            lessons,
            clients,
            missing_sessions,
            symptoms,
            actions: RecentActions::default(),
            held_events: imbl::Vector::new(),
            endings,
            handovers,
            queue_roles,
            spared_locks,
            first_live,
            are_watches_hidden,
            zxid_ages,
            dismissed_rollback,
        }
    }

    /// Builds a separate table for the reader, so that its indexes and totals exclude the hidden
    /// locks.
    fn locks(&self, full: LockTable) -> LockTable {
        let earlier = self.earlier.map(|(_, visible)| &visible.observations.locks);
        let mut table = earlier.cloned().unwrap_or(full);
        self.for_each_change(
            |state| state.observations.locks.records(),
            |path, record| self.lock(path, record),
            |path, record| table.set(path, record.as_ref()),
        );
        table
    }

    fn lock(&self, path: &ZnodePath, record: &Arc<LockRecord>) -> Option<Arc<LockRecord>> {
        let LockRecord {
            track,
            // These fields describe the lock itself. Its views subtract the hidden waiters.
            detected: _,
            presence: _,
            family: _,
            status: _,
            // Only the findings use these fields, and findings are computed from the full revision.
            short_terms: _,
            vacancy: _,
        } = record.as_ref();
        let LockTrack {
            turns,
            // Views use these fields only for the contenders that they show.
            tenures: _,
            possible_downgrades: _,
            sharing: _,
            watchers: _,
            // Views use these fields only as counts and times.
            attempts: _,
            overload: _,
            has_estimate: _,
            // No view uses these fields.
            standbys_until: _,
            contended_since: _,
            stalled_waiter: _,
            labels: _,
            has_had_private_members: _,
        } = track;

        let mut visible = self.visible(path, record)?;
        if turns.is_some() && self.may_hide(path) {
            Arc::make_mut(&mut visible).track.turns = None;
        }
        Some(visible)
    }

    fn queue(&self, path: &ZnodePath, record: &Arc<QueueRecord>) -> Option<Arc<QueueRecord>> {
        let QueueRecord {
            // If a queue has hidden items or claims, its views omit these fields or recount them.
            detected: _,
            flow: _,
            consumers: _,
            // Only the findings use these fields, and findings are computed from the full revision.
            orphans: _,
            newest_gone: _,
            returning_items: _,
            // No view uses these fields.
            is_idle: _,
            has_had_private_items: _,
            tracker: _,
            counts: _,
            shift: _,
            held_count: _,
            held: _,
            is_interrupted: _,
        } = record.as_ref();

        self.visible(path, record)
    }

    fn family(&self, pattern: &ZnodePath, family: &Arc<Family>) -> Option<Arc<Family>> {
        let parent = pattern.parent().filter(|parent| !self.hides(parent))?;
        if !self.may_hide(&parent) {
            return Some(Arc::clone(family));
        }

        let Family {
            mut removed,
            // The rate may include hidden locks.
            acquisitions: _,
            emptied,
            example,
        } = Family::clone(family);
        removed.retain(|(_, path)| !self.hides(path));

        Some(Arc::new(Family {
            removed,
            acquisitions: None,
            emptied,
            example,
        }))
    }

    /// The counts of empty directories without the hidden ones.
    fn left_over(&self, mut counts: FamilyCounts, visible_tree: &Tree) -> FamilyCounts {
        let tree = &self.full.tree;
        if !self.may_hide(&ZnodePath::root()) {
            return counts;
        }

        let Some((before, visible)) = self.earlier else {
            subtract_hidden(
                &mut counts,
                &ZnodePath::root(),
                tree.root(),
                visible_tree.root(),
            );
            return counts;
        };

        // Parents are checked too, because a directory can become empty without appearing among the
        // differences itself.
        let differences = diff(&before.tree, tree);
        let mut counts = visible.catalog.directories.left_over_by_family.clone();
        for path in Difference::with_parents(&differences) {
            if !self.hides(&path) {
                count_left_over(&mut counts, &path, before.tree.get(&path), tree.get(&path));
            }
        }
        counts
    }

    /// Restricts a released holder. Returns `None` if its deleted znode is hidden, and removes its
    /// name if that comes from masked data.
    fn released_holder(&self, holder: &ReleasedHolder) -> Option<ReleasedHolder> {
        if self.hides(&holder.znode) {
            return None;
        }

        let mut visible = holder.clone();
        let mut sources = holder.name_sources.paths().iter().chain([&holder.znode]);
        if !sources.all(|source| self.shows_data(source)) {
            visible.name = None;
            visible.name_sources = Default::default();
        }
        Some(visible)
    }

    fn visible<T>(&self, path: &ZnodePath, entry: &Arc<T>) -> Option<Arc<T>> {
        (!self.hides(path)).then(|| Arc::clone(entry))
    }

    /// Applies `restrict` to each entry of a map.
    fn entries<K: Ord + Clone, T: PartialEq>(
        &self,
        entries_of: fn(&ClusterState) -> &Entries<K, T>,
        restrict: impl Fn(&K, &Arc<T>) -> Option<Arc<T>>,
    ) -> Entries<K, T> {
        let base = self.earlier.map_or(self.full, |(_, visible)| visible);
        let mut visible = entries_of(base).clone();
        self.for_each_change(entries_of, restrict, |key, entry| {
            set_entry(&mut visible, key, entry);
        });
        visible
    }

    /// Calls `set` for each entry that differs from the earlier result, or from the full map if
    /// there is no such result.
    fn for_each_change<K: Ord + Clone, T: PartialEq>(
        &self,
        entries_of: fn(&ClusterState) -> &Entries<K, T>,
        restrict: impl Fn(&K, &Arc<T>) -> Option<Arc<T>>,
        mut set: impl FnMut(&K, Option<Arc<T>>),
    ) {
        let entries = entries_of(self.full);
        let Some((before, _)) = self.earlier else {
            for (key, entry) in entries {
                let restricted = restrict(key, entry);
                if !restricted.as_ref().is_some_and(|it| Arc::ptr_eq(it, entry)) {
                    set(key, restricted);
                }
            }
            return;
        };

        for change in entries_of(before).diff(entries) {
            match change {
                DiffItem::Remove(key, _) => set(key, None),
                DiffItem::Add(key, entry)
                | DiffItem::Update {
                    new: (key, entry), ..
                } => set(key, restrict(key, entry)),
            }
        }
    }

    /// Whether the rules hide the znode at a path, which need not exist.
    fn hides(&self, path: &ZnodePath) -> bool {
        hidden_or(self.rules, path.segments(), |_| false)
    }

    /// Whether the rules hide the znode at a path, or may hide some below it.
    fn may_hide(&self, path: &ZnodePath) -> bool {
        hidden_or(self.rules, path.segments(), R::may_hide_below)
    }

    /// Whether the rules neither hide nor mask the znode at a path.
    fn shows_data(&self, path: &ZnodePath) -> bool {
        !hidden_or(self.rules, path.segments(), R::is_masked)
    }
}

/// Whether the znode at a path is hidden, or the rules that apply to it satisfy `test`.
fn hidden_or<'a, R: TreeRules>(
    rules: &R,
    mut path: impl Iterator<Item = &'a str>,
    test: fn(&R) -> bool,
) -> bool {
    rules.is_hidden()
        || match path.next() {
            None => test(rules),
            Some(name) => rules
                .of_child(name)
                .is_some_and(|rules| hidden_or(&rules, path, test)),
        }
}

/// Subtracts the hidden children of visible directories from the counts. Counts below a hidden
/// directory can stay, because their whole families are removed.
fn subtract_hidden(counts: &mut FamilyCounts, path: &ZnodePath, full: &Znode, visible: &Znode) {
    for change in full.child_map().diff(visible.child_map()) {
        let (name, child, visible_child) = match change {
            DiffItem::Remove(name, child) => (name, child, None),
            DiffItem::Update { old, new } => (old.0, old.1, Some(new.1)),
            DiffItem::Add(..) => continue,
        };
        let Ok(path) = path.child(name) else { continue };

        match visible_child {
            Some(visible) => subtract_hidden(counts, &path, child.znode(), visible.znode()),
            None => count_left_over(counts, &path, Some(child.znode()), None),
        }
    }
}
