//! Jobs: one action on many items or znodes, in batches. Each batch is a transaction with its own
//! audit entries.
//!
//! A job continues if the browser is closed, but not if the server stops.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_changes::{Saving, TreeJob, to_u32};
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::ExcludedZnode;
use zooscope_protocol::action::job::JobPlan;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::{Action, Permission, Role, ZnodePath};

use super::region::Region;
use crate::access::policy::{Policy, Requirements};
use crate::access::{Need, Principal, Visibility};
use crate::app::App;

pub(super) const MAX_SELECTED_LISTED: usize = 100;
const MAX_EXCLUDED_LISTED: usize = 1_000;

#[derive(Debug)]
pub(in crate::actions) struct PlannedJob {
    /// The unredacted plan, which lists all refused items.
    pub(in crate::actions) plan: JobPlan,
    pub(in crate::actions) work: JobWork,
    pub(in crate::actions) needs: Vec<Need>,
    pub(in crate::actions) requirements: Requirements,
    pub(in crate::actions) regions: Vec<Region>,
    /// The visibility of the job's owner. Items were selected with it, and the source and the
    /// target of an import, a copy or a move were compared with it.
    pub(super) planned_with: Visibility,
    /// The number of items that the job keeps in memory, including the refused ones.
    size: usize,
    decisions: Mutex<Vec<PolicyDecision>>,
}

#[derive(Debug)]
struct PolicyDecision {
    policy: Arc<Policy>,
    role: Role,
    permission: Permission,
    is_allowed: bool,
}

#[derive(Debug)]
pub(in crate::actions) enum JobWork {
    /// One or more items of a queue, which are planned again batch by batch.
    Items(Vec<JobItem>, Saving),
    Tree(TreeJob),
}

#[derive(Debug, Clone)]
pub(in crate::actions) struct JobItem {
    pub(in crate::actions) action: Action,
    /// An estimate of the bytes that the item adds to a transaction.
    pub(in crate::actions) bytes: usize,
}

impl PlannedJob {
    pub(in crate::actions) fn new(
        plan: JobPlan,
        work: JobWork,
        needs: Vec<Need>,
        requirements: Requirements,
        regions: Vec<Region>,
    ) -> Self {
        let items = match &work {
            JobWork::Items(items, _) => items.len(),
            JobWork::Tree(tree) => tree.size(),
        };

        Self {
            size: items + plan.excluded.len(),
            plan,
            work,
            needs,
            requirements,
            regions,
            planned_with: Visibility::default(),
            decisions: Mutex::default(),
        }
    }

    pub(in crate::actions) fn size(&self) -> usize {
        self.size
    }

    /// Whether the job waits between its transactions.
    pub(in crate::actions) fn is_slow(&self) -> bool {
        self.plan.work.pace().is_slow()
    }

    /// Returns the planned changes of a job on trees, or `None` for a job on queue items.
    pub(in crate::actions) fn tree(&self) -> Option<&TreeJob> {
        match &self.work {
            JobWork::Items(..) => None,
            JobWork::Tree(tree) => Some(tree),
        }
    }

    /// Returns the paths of the znodes for which the job reports a result.
    pub(in crate::actions) fn item_paths(&self) -> Box<dyn Iterator<Item = &ZnodePath> + '_> {
        match &self.work {
            JobWork::Items(items, _) => {
                Box::new(items.iter().filter_map(|item| item.action.path()))
            }
            JobWork::Tree(tree) => Box::new(tree.item_paths()),
        }
    }

    /// Returns the result of `decide`, cached for each policy, role and permission. `decide` checks
    /// all paths of the job, which is too slow to repeat for every progress request.
    pub(in crate::actions) fn cached_decision(
        &self,
        policy: &Arc<Policy>,
        role: Role,
        permission: Permission,
        decide: impl FnOnce() -> bool,
    ) -> bool {
        let mut decisions = self.decisions.lock();
        decisions.retain(|known| Arc::ptr_eq(&known.policy, policy));

        let matches =
            |known: &&PolicyDecision| known.role == role && known.permission == permission;
        if let Some(known) = decisions.iter().find(matches) {
            return known.is_allowed;
        }

        let is_allowed = decide();
        decisions.push(PolicyDecision {
            policy: policy.clone(),
            role,
            permission,
            is_allowed,
        });
        is_allowed
    }

    /// Returns what the reader may see of the job. If the job has paths in two clusters, the rules
    /// of both apply.
    pub(in crate::actions) fn visibility(&self, app: &App, reader: &Principal) -> Visibility {
        let clusters: BTreeSet<&str> = self.needs.iter().map(|need| &*need.cluster).collect();

        let mut visibility = Visibility::default();
        for cluster in clusters {
            visibility.restrict(app.authorizer.visibility(reader, cluster));
        }
        visibility
    }

    pub(in crate::actions) fn redacted_plan(&self, visibility: &Visibility) -> JobPlan {
        let mut plan = self.plan.clone();
        plan.excluded
            .retain(|znode| shows_excluded(znode, visibility));
        plan.redact(visibility);
        // The comparison or the selection was made under these same rules, so it reveals nothing to
        // this reader.
        if *visibility == self.planned_with {
            plan.work.transfer.clone_from(&self.plan.work.transfer);
            if let (Some(shown), Some(planned)) = (&mut plan.work.items, &self.plan.work.items) {
                shown.filter.clone_from(&planned.filter);
            }
        }

        plan.work.excluded_count = to_u32(plan.excluded.len());
        plan.excluded.truncate(MAX_EXCLUDED_LISTED);
        plan
    }
}

/// Whether a reader may see that this znode is left out of the job. A znode that is left out
/// because it differs from its source is not shown if its data is masked, since that would reveal
/// something about the data.
pub(in crate::actions) fn shows_excluded(znode: &ExcludedZnode, visibility: &Visibility) -> bool {
    let path = &znode.path;
    let is_difference = || znode.refusal == TreeRefusal::TargetDiffers { path: path.into() }.into();

    visibility.can_see_data(path) || visibility.can_see(path) && !is_difference()
}

#[cfg(test)]
pub(in crate::actions) mod tests {
    use zooscope_protocol::action::job::{ItemPlan, Job, JobAction, QueueFilter};
    use zooscope_protocol::action::{Confirmation, Prompt};
    use zooscope_protocol::{Target, Zxid};

    use super::*;

    /// Returns a job that deletes these items of the queue `/q`.
    pub(in crate::actions) fn job(digest: &str, paths: &[&str]) -> PlannedJob {
        let paths = paths.iter().map(|path| ZnodePath::parse(path).unwrap());
        let item = |path| JobItem {
            action: Action::Delete(Target {
                path,
                czxid: Zxid(1),
                version: 0,
                session: None,
            }),
            bytes: 0,
        };

        let items: Vec<_> = paths.clone().map(item).collect();

        let plan = JobPlan {
            digest: digest.into(),
            scope: ZnodePath::parse("/q").unwrap(),
            warnings: Vec::new(),
            notes: Vec::new(),
            effects: Vec::new(),
            confirm: Confirmation::by_count(Prompt::ItemCount, paths.len()),
            excluded: Vec::new(),
            work: Job {
                items: None,
                action: JobAction::Delete {},
                count: to_u32(paths.len()),
                batches: 1,
                selected: paths.clone().take(MAX_SELECTED_LISTED).collect(),
                excluded_count: 0,
                transfer: None,
            },
        };

        let need = Need {
            cluster: "c".to_owned(),
            permissions: [Permission::Delete].into(),
            paths: paths.collect(),
        };
        PlannedJob::new(
            plan,
            JobWork::Items(items, Saving::default()),
            vec![need],
            Requirements::default(),
            Vec::new(),
        )
    }

    pub(in crate::actions) fn hiding(pattern: &str) -> Visibility {
        let rule = format!("[[policy]]\npath = '{pattern}'\ndeny = {{ viewer = ['view'] }}");
        crate::config::policy::tests::policy(&rule).visibility(Role::Viewer, "c")
    }

    #[test]
    fn decision_is_cached_by_policy_role_and_permission() {
        let job = job("1", &["/q/a"]);
        let [old, new] = [(); 2].map(|()| Arc::new(crate::config::policy::tests::policy("")));
        assert!(job.cached_decision(&old, Role::Admin, Permission::Restore, || true));

        // The first decision was `true`, and each later one would be `false`. So a result of `true`
        // comes from the cache.
        for (policy, role, permission, is_cached) in [
            (&old, Role::Operator, Permission::Restore, false),
            (&old, Role::Admin, Permission::Replay, false),
            (&old, Role::Admin, Permission::Restore, true),
            (&new, Role::Admin, Permission::Restore, false),
        ] {
            assert_eq!(
                job.cached_decision(policy, role, permission, || false),
                is_cached
            );
        }
    }

    #[test]
    fn filter_does_not_reveal_masked_data() {
        let rule = "[[policy]]\npath = '/q'\ndeny = { viewer = ['data'] }";
        let masking = crate::config::policy::tests::policy(rule).visibility(Role::Viewer, "c");
        let mut job = job("1", &["/q/a"]);
        job.plan.work.items = Some(Box::new(ItemPlan {
            filter: Some(QueueFilter {
                queue: ZnodePath::parse("/q").unwrap(),
                filter: Some("card=4111".into()),
                ..QueueFilter::default()
            }),
            ..ItemPlan::default()
        }));

        let for_approver = job.redacted_plan(&masking).work.items.unwrap();
        assert_eq!(for_approver.filter, None);

        job.planned_with = masking;
        let for_owner = job.redacted_plan(&job.planned_with);
        assert_eq!(for_owner.work.items, job.plan.work.items);
    }

    #[test]
    fn plan_lists_the_first_items_that_the_reader_may_see() {
        let small = job("1", &["/q/a", "/q/b"]).redacted_plan(&hiding("/q/a"));
        assert_eq!(small.work.selected, [ZnodePath::parse("/q/b").unwrap()]);

        let large = job("2", &["/q/a"; 101]).redacted_plan(&Visibility::default());
        assert_eq!((large.work.selected.len(), large.work.count), (100, 101));
    }
}
