//! Actions that are being reviewed or executed.

use std::collections::HashMap;

use leptos::prelude::*;
use zooscope_protocol::action::{ExpectedZnode, SessionTarget};
use zooscope_protocol::api::ApprovalBody;
use zooscope_protocol::{Action, Item, Member, Node, Plan, RevisionId, SessionId, Target, ZnodePath};

use crate::state::Stream;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Review {
    pub(crate) cluster: String,
    pub(crate) action: Action,
    /// The lock or queue.
    pub(crate) subject: ZnodePath,
    /// The target when the dialog was opened; `None` if the action has no existing target.
    pub(crate) seen: Option<ExpectedZnode>,
}

impl Review {
    /// The target as it is in the plan.
    pub(crate) fn current_identity<'a>(&self, plan: &'a Plan) -> Option<&'a ExpectedZnode> {
        let seen = self.seen.as_ref()?;
        let same = plan.identities.iter().find(|identity| identity.path == seen.path);
        same.or_else(|| plan.identities.first().filter(|_| plan.follows_item_data()))
    }

    pub(crate) fn target_path(&self) -> &ZnodePath {
        self.seen.as_ref().map(|seen| &seen.path).or_else(|| self.action.path()).unwrap_or(&self.subject)
    }

    pub(crate) fn title(&self) -> String {
        match &self.action {
            Action::Evict(owner) => owner.session.to_string(),
            Action::Delete(target) => target.path.to_string(),
            _ => self.subject.to_string(),
        }
    }

    pub(crate) fn target_name(&self) -> String {
        match &self.action {
            Action::Evict(_) => self.title(),
            _ => self.target_path().to_string(),
        }
    }

    pub(crate) fn other_identities(&self, plan: &Plan) -> Vec<ExpectedZnode> {
        let seen = self.current_identity(plan).or(self.seen.as_ref()).map(|seen| &seen.path);
        plan.identities.iter().filter(|identity| Some(&identity.path) != seen).cloned().collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Sent,
    /// Done. The mirror shows the change from this revision on.
    WaitingForMirror(RevisionId),
}

#[derive(Clone, Copy)]
pub(crate) struct Reviews {
    pub(crate) open: RwSignal<Option<Review>>,
    progress: RwSignal<HashMap<(String, String), Progress>>,
}

impl Reviews {
    pub(crate) fn new(stream: Stream) -> Self {
        let reviews = Self { open: RwSignal::new(None), progress: RwSignal::new(HashMap::new()) };
        // Clear the progress when the mirror shows the change.
        Effect::new(move || {
            let is_visible = |cluster: &str, progress: &Progress| match progress {
                Progress::WaitingForMirror(revision) => stream.revision(cluster) >= *revision,
                Progress::Sent => false,
            };
            let has_visible = reviews
                .progress
                .with(|all| all.iter().any(|((cluster, _), progress)| is_visible(cluster, progress)));
            if has_visible {
                reviews
                    .progress
                    .update(|all| all.retain(|(cluster, _), progress| !is_visible(cluster, progress)));
            }
        });
        reviews
    }

    pub(crate) fn open_review(
        self,
        cluster: &str,
        subject: &ZnodePath,
        action: Action,
        seen: Option<ExpectedZnode>,
    ) {
        let (cluster, subject) = (cluster.to_owned(), subject.clone());
        self.open.set(Some(Review { cluster, action, subject, seen }));
    }

    pub(crate) fn release(self, cluster: &str, lock: &ZnodePath, holder: &Member) {
        let seen = member_identity(holder);
        self.open_review(cluster, lock, Action::Release(seen.target()), Some(seen));
    }

    pub(crate) fn revoke(self, cluster: &str, lock: &ZnodePath, holder: &Member) {
        let seen = member_identity(holder);
        self.open_review(cluster, lock, Action::Revoke(seen.target()), Some(seen));
    }

    pub(crate) fn evict(self, cluster: &str, lock: &ZnodePath, session: SessionId) {
        self.open_review(cluster, lock, Action::Evict(SessionTarget { session }), None);
    }

    pub(crate) fn cure(self, cluster: &str, lock: &ZnodePath, target: &Target, seen: Option<&Member>) {
        self.open_review(cluster, lock, Action::Cure(target.clone()), seen.map(member_identity));
    }

    pub(crate) fn resume(self, request: &ApprovalBody) {
        let plan = &request.plan;
        let target = plan.action.path();
        let seen = plan.identities.iter().find(|identity| Some(&identity.path) == target);
        let seen = match plan.action.target() {
            Some(_) => seen.or(plan.identities.first()).cloned(),
            None => None,
        };
        self.open_review(&request.cluster, &plan.subject, plan.action.clone(), seen);
    }

    pub(crate) fn mark_sent(self, review: &Review) {
        self.set_progress(review, Progress::Sent);
    }

    pub(crate) fn mark_done(self, review: &Review, revision: RevisionId) {
        self.set_progress(review, Progress::WaitingForMirror(revision));
    }

    fn set_progress(self, review: &Review, progress: Progress) {
        self.progress.update(|all| {
            all.insert(progress_key(review), progress);
        });
    }

    pub(crate) fn clear_progress(self, review: &Review) {
        self.progress.update(|all| {
            all.remove(&progress_key(review));
        });
    }

    pub(crate) fn is_in_progress(self, cluster: &str, path: &ZnodePath) -> bool {
        self.progress
            .with(|all| !all.is_empty() && all.contains_key(&(cluster.to_owned(), path.as_str().to_owned())))
    }
}

fn progress_key(review: &Review) -> (String, String) {
    (review.cluster.clone(), review.target_path().as_str().to_owned())
}

pub(crate) fn member_identity(member: &Member) -> ExpectedZnode {
    ExpectedZnode {
        path: member.path.clone(),
        czxid: member.czxid,
        version: member.version,
        session: member.session,
        created: member.created,
        identity: member.identity.clone(),
    }
}

pub(crate) fn node_identity(node: &Node) -> ExpectedZnode {
    ExpectedZnode {
        path: node.path.clone(),
        czxid: node.stat.czxid,
        version: node.stat.version,
        session: node.stat.owner(),
        created: node.stat.ctime,
        identity: None,
    }
}

pub(crate) fn item_identity(item: &Item) -> ExpectedZnode {
    ExpectedZnode {
        path: item.path.clone(),
        czxid: item.czxid,
        version: item.version,
        session: None,
        created: item.created,
        // Items have no owner. Their version identifies the data.
        identity: None,
    }
}
