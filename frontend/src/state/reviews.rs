//! Takes single actions and jobs from their first plan to their result.
//!
//! A [`Review`] says what the user wants to do, and a [`Stage`] says how far that has got.
//! [`request_plan`] loads the plan, and [`Reviews::execute`] executes it and reports the result.

use std::collections::HashMap;
use std::sync::Arc;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::action::job::{JobAction, JobRequest, Pace, SelectedJob, Selection};
use zooscope_protocol::action::operation::{
    Operation, OperationPlanBody, PlanOptions, PlanRequest,
};
use zooscope_protocol::action::{
    AclSource, DifferentZnodes, ExecutionResult, ExpectedZnode, OperationPlan, Restore, SetData,
    SurplusZnodes, Transaction,
};
use zooscope_protocol::api::command;
use zooscope_protocol::api::request::NodeRequest;
use zooscope_protocol::api::{ErrorResponse, ExecuteRequest};
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::tree::compare::TreeSource;
use zooscope_protocol::{
    Action, ActionKind, Bytes, Item, Member, Node, Outcome, RefusalCode, RevisionId, SessionId,
    Step, ZnodePath,
};

use crate::api::{ApiError, Execution, StoredPlan};
use crate::browser::after_dialog_closes;
use crate::format::{Charset, Level, identity_name};
use crate::router::{Page, Route, Router};
use crate::state::{Drafts, StartedJob, Stream, Toast, ToastAction, ToastLink, Toasts};
use crate::{api, text};

const MAX_REMEMBERED_JOBS: usize = 10;

/// The content of the review dialog.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Review {
    Action(ActionReview),
    Job(JobReview),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ActionReview {
    pub(crate) cluster: String,
    pub(crate) action: Action,
    /// The path of the lock or queue that the action is about.
    pub(crate) scope: ZnodePath,
    /// The state of the target znode when the dialog was opened. It is `None` if the action has no
    /// existing target.
    pub(crate) seen: Option<ExpectedZnode>,
    /// The character set in which the user has edited the data.
    pub(crate) charset: Charset,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct JobReview {
    pub(crate) cluster: String,
    pub(crate) kind: ActionKind,
    /// The path of the queue or subtree that the job works on.
    pub(crate) scope: ZnodePath,
    pub(crate) source: JobSource,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum JobSource {
    New(JobRequest),
    /// A job for which approval was requested. Its stored plan is used, because a new plan might
    /// select other items, which nobody has approved.
    Requested {
        id: String,
        digest: String,
    },
    /// The ID of a job that is running or has ended.
    Started(String),
}

/// The values with which the dialog for an import, a copy or a move opens.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TransferDraft {
    /// The kind of transfer: `Import`, `Copy` or `Move`.
    pub(crate) kind: ActionKind,
    /// The source, or `None` if the user must choose a file. A subtree source always names its
    /// cluster.
    pub(crate) from: Option<TreeSource>,
    /// The suggested target path. If there is no source, this is the directory for the imported
    /// file, and an empty text stands for the path stored in the file.
    pub(crate) to: String,
    pub(crate) different: DifferentZnodes,
    pub(crate) surplus: SurplusZnodes,
    pub(crate) acls: AclSource,
}

impl TransferDraft {
    pub(crate) fn new(kind: ActionKind, from: Option<TreeSource>, to: String) -> Self {
        Self {
            kind,
            from,
            to,
            different: DifferentZnodes::default(),
            surplus: SurplusZnodes::default(),
            acls: AclSource::default(),
        }
    }
}

impl Review {
    pub(crate) fn new_action(
        cluster: String,
        scope: ZnodePath,
        action: Action,
        seen: Option<ExpectedZnode>,
    ) -> Self {
        Self::Action(ActionReview {
            cluster,
            action,
            scope,
            seen,
            charset: Charset::default(),
        })
    }

    pub(crate) fn new_job(cluster: String, scope: ZnodePath, request: JobRequest) -> Self {
        Self::Job(JobReview {
            cluster,
            kind: request.action.kind(),
            scope,
            source: JobSource::New(request),
        })
    }

    pub(crate) fn undo_of_job(cluster: String, scope: ZnodePath, digest: String) -> Self {
        let request = JobRequest::new(
            JobAction::Restore {},
            Selection::Job(SelectedJob::new(digest)),
        );

        Self::new_job(cluster, scope, request)
    }

    pub(crate) fn of_job(job: &Operation) -> Self {
        let id = job.id.clone();
        let source = if job.is_request() {
            JobSource::Requested {
                id,
                digest: job.digest.clone(),
            }
        } else {
            JobSource::Started(id)
        };

        Self::Job(JobReview {
            cluster: job.cluster.clone(),
            kind: job.kind,
            scope: job.scope.clone(),
            source,
        })
    }

    /// Builds the review that continues an action or a job for which approval was requested.
    pub(crate) fn of_request(request: &Operation, plan: &OperationPlan) -> Self {
        let Some(work) = plan.transaction() else {
            return Self::of_job(request);
        };

        let target = work.action.path();
        let mut identities = work.identities.iter();
        let same = identities.find(|identity| Some(&identity.path) == target);
        // Only an action on an existing znode has a `seen` state. It is the plan's entry for the
        // target, or else the plan's first entry.
        let seen = work.action.target().and(same.or(work.identities.first()));

        Self::Action(ActionReview {
            cluster: request.cluster.clone(),
            scope: plan.scope.clone(),
            action: work.action.clone(),
            seen: seen.cloned(),
            charset: Charset::default(),
        })
    }

    pub(crate) fn cluster(&self) -> &str {
        match self {
            Self::Action(review) => &review.cluster,
            Self::Job(review) => &review.cluster,
        }
    }

    pub(crate) fn scope(&self) -> &ZnodePath {
        match self {
            Self::Action(review) => &review.scope,
            Self::Job(review) => &review.scope,
        }
    }

    pub(crate) fn kind(&self) -> ActionKind {
        match self {
            Self::Action(review) => review.action.kind(),
            Self::Job(review) => review.kind,
        }
    }

    /// Returns the request, if this is the review of a new job on the items of a queue.
    pub(crate) fn item_job(&self) -> Option<&JobRequest> {
        let Self::Job(JobReview {
            source: JobSource::New(request),
            ..
        }) = self
        else {
            return None;
        };

        matches!(request.select, Selection::Items(_) | Selection::Queue(_)).then_some(request)
    }

    /// Changes the pace of a new job. Any other review stays as it is.
    pub(crate) fn with_pace(mut self, pace: Pace) -> Self {
        if let Self::Job(review) = &mut self
            && let JobSource::New(request) = &mut review.source
        {
            request.pace = pace;
        }
        self
    }

    /// Returns the review in which the user accepts the loss that was refused with `code`. Returns
    /// `None` if the refusal cannot be overridden.
    pub(crate) fn accepting(mut self, code: RefusalCode) -> Option<Self> {
        let (merge_items, allow_reorder) = match &mut self {
            Self::Action(review) => match &mut review.action {
                Action::Import(transfer) | Action::Copy(transfer) | Action::Move(transfer) => {
                    (Some(&mut transfer.merge_items), &mut transfer.allow_reorder)
                }
                Action::Restore(restore) => (None, &mut restore.allow_reorder),
                _ => return None,
            },
            Self::Job(review) => match &mut review.source {
                JobSource::New(JobRequest {
                    select: Selection::Job(job),
                    ..
                }) => (None, &mut job.allow_reorder),
                _ => return None,
            },
        };

        match code {
            RefusalCode::WouldMerge => *merge_items? = true,
            RefusalCode::WouldReorder => *allow_reorder = true,
            _ => return None,
        }
        Some(self)
    }

    /// Returns the form's values, if this is the review of a new import, copy or move.
    pub(crate) fn transfer_draft(&self) -> Option<TransferDraft> {
        let Self::Action(ActionReview {
            action: Action::Import(transfer) | Action::Copy(transfer) | Action::Move(transfer),
            ..
        }) = self
        else {
            return None;
        };

        Some(TransferDraft {
            kind: self.kind(),
            from: Some(transfer.from.clone()),
            to: transfer.to.to_string(),
            different: transfer.different,
            surplus: transfer.surplus,
            acls: transfer.acls,
        })
    }

    pub(crate) fn is_forced_return(&self) -> bool {
        matches!(self, Self::Action(ActionReview { action: Action::GiveBack(action), .. }) if action.force)
    }

    pub(crate) fn title(&self) -> &'static str {
        match self {
            Self::Action(review) => text::review_title(review.action.kind()),
            Self::Job(review) => match &review.source {
                JobSource::New(request) => text::job_action_title(&request.action),
                JobSource::Requested { .. } | JobSource::Started(_) => text::job_title(review.kind),
            },
        }
    }

    /// Returns the path or session that follows the title of the dialog.
    pub(crate) fn subject(&self) -> String {
        match self {
            Self::Action(review) => review.subject(),
            Self::Job(review) => review.scope.to_string(),
        }
    }

    pub(crate) async fn load_plan(
        self,
        options: PlanOptions,
    ) -> Result<OperationPlanBody, ApiError> {
        let cluster = self.cluster().to_owned();
        let request = match self {
            Self::Action(review) => PlanRequest::Action(review.action),
            Self::Job(review) => match review.source {
                JobSource::New(request) => PlanRequest::Job(request),
                JobSource::Requested { id, .. } | JobSource::Started(id) => {
                    let StoredPlan {
                        plan, requirements, ..
                    } = api::stored_plan(&cluster, &id).await?;
                    return Ok(OperationPlanBody { plan, requirements });
                }
            },
        };

        api::write(
            &cluster,
            command::CreatePlan {
                dry_run: options.dry_run,
            },
            &request,
        )
        .await
    }
}

impl ActionReview {
    /// Returns the state that the target znode had when `plan` was made.
    pub(crate) fn current_identity<'a>(&self, plan: &'a Transaction) -> Option<&'a ExpectedZnode> {
        let seen = self.seen.as_ref()?;
        let same = plan
            .identities
            .iter()
            .find(|identity| identity.path == seen.path);
        // A poison item, which fails again and again, gets a new znode with each retry. The plan
        // then names the newest znode with the same data.
        if same.is_none() && plan.follows_item_data() {
            return plan.identities.first();
        }

        same
    }

    pub(crate) fn target_path(&self) -> &ZnodePath {
        self.seen
            .as_ref()
            .map(|seen| &seen.path)
            .or_else(|| self.action.path())
            .unwrap_or(&self.scope)
    }

    fn subject(&self) -> String {
        match &self.action {
            Action::Evict(owner) => owner.session.to_string(),
            Action::Delete(target) => target.path.to_string(),
            _ => self.scope.to_string(),
        }
    }

    /// Returns the message that reports what a completed action has achieved.
    pub(crate) fn result_message(
        &self,
        plan: Option<&OperationPlan>,
        result: &ExecutionResult,
    ) -> String {
        if let Some([innermost, ..]) = plan.and_then(undone_creation).as_deref() {
            return format!("Undid the creation of {innermost}");
        }

        // The console follows a poison item to its newest znode. This page may never have seen the
        // name of that znode, so the message names the queue.
        let follows_data = plan
            .and_then(OperationPlan::transaction)
            .is_some_and(Transaction::follows_item_data);

        let subject = match (&self.action, &result.created) {
            _ if follows_data => format!("the poison item of {}", self.scope),
            (Action::Revoke(_), _) if result.gone == Some(true) => {
                return format!("The holder released {}", self.scope);
            }
            (Action::Release(_) | Action::Revoke(_) | Action::Evict(_), _) => self.subject(),
            (Action::Create(_), Some(created)) => created.to_string(),
            _ => self.target_path().to_string(),
        };
        text::result_message(self.action.kind(), &subject)
    }

    /// Returns the client that loses a lock or an item through this action. The action does not
    /// stop that client.
    pub(crate) fn displaced_client(&self, plan: &OperationPlan) -> Option<DisplacedClient> {
        let identities = &plan.transaction()?.identities;
        let planned = identities.iter().find(|znode| znode.session.is_some());
        let znodes = || self.seen.iter().chain(planned);
        let name = znodes().find_map(|znode| identity_name(znode.identity.as_deref()));

        Some(DisplacedClient {
            caution: text::displaced_client(self.action.kind(), name.as_deref())?,
            session: znodes().find_map(|znode| znode.session),
        })
    }

    pub(crate) fn other_identities(&self, plan: &Transaction) -> Vec<ExpectedZnode> {
        let seen = self
            .current_identity(plan)
            .or(self.seen.as_ref())
            .map(|seen| &seen.path);

        plan.identities
            .iter()
            .filter(|identity| Some(&identity.path) != seen)
            .cloned()
            .collect()
    }
}

/// Returns the znodes that `plan` deletes, children first, if it undoes a creation. Returns `None`
/// for any other plan.
fn undone_creation(plan: &OperationPlan) -> Option<Vec<&ZnodePath>> {
    let work = plan.transaction()?;
    if work.action.kind() != ActionKind::Restore {
        return None;
    }

    work.steps.iter().map(Step::deletes).collect()
}

pub(crate) struct DisplacedClient {
    /// The warning that the client may still be running.
    pub(crate) caution: String,
    pub(crate) session: Option<SessionId>,
}

/// The step that a review has reached, from planning to its result.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "only the open dialog has one")]
pub(crate) enum Stage {
    Planning,
    Ready(OperationPlanBody),
    /// The current plan of an action differs from the one the user has read. The fields are the
    /// plan that the user has read, and the new plan or the reason why there is none.
    Changed(OperationPlanBody, Result<OperationPlanBody, ApiError>),
    /// The target of an action was deleted.
    Gone(OperationPlanBody),
    Refused(ApiError),
    Working(OperationPlanBody),
    /// A single action has ended, but not with a complete success.
    Finished(ExecutionResult),
    /// The job with this ID has started. The stream has its progress.
    Started(String),
    /// The response to the execution was lost, so the action may or may not have run.
    ResultUnknown(OperationPlanBody, ApiError),
    /// The server refused the execution because of the input or the user. The plan itself is still
    /// valid.
    NotExecuted(OperationPlanBody, ApiError),
    /// The user must confirm their identity again. The plan is executed after that step-up.
    StepUpRequired(OperationPlanBody),
}

impl Stage {
    pub(crate) fn first(review: &Review) -> Self {
        match review {
            Review::Job(JobReview {
                source: JobSource::Started(id),
                ..
            }) => Self::Started(id.clone()),
            _ => Self::Planning,
        }
    }

    pub(crate) fn plan(&self) -> Option<&OperationPlanBody> {
        match self {
            Self::Ready(plan)
            | Self::Working(plan)
            | Self::Changed(plan, _)
            | Self::Gone(plan)
            | Self::ResultUnknown(plan, _)
            | Self::NotExecuted(plan, _)
            | Self::StepUpRequired(plan) => Some(plan),
            Self::Planning | Self::Refused(_) | Self::Finished(_) | Self::Started(_) => None,
        }
    }

    /// Returns the stage that follows the response to a plan request, or `None` if the response
    /// changes nothing.
    fn after_planning(&self, response: Result<OperationPlanBody, ApiError>) -> Option<Self> {
        let shown = match self {
            Self::Planning => return Some(response.map_or_else(Self::Refused, Self::Ready)),
            Self::Ready(shown) | Self::Changed(shown, _) => shown,
            _ => return None,
        };

        match response {
            Ok(new) if new.plan.digest == shown.plan.digest => Some(Self::Ready(new)),
            // Connection problems say nothing about the plan.
            Err(error) if error.is_connection_problem() => None,
            response => Some(Self::Changed(shown.clone(), response)),
        }
    }
}

/// Requests the plan of `review`, and moves `stage` on according to the response.
///
/// The response is dropped if the review was changed or closed while the request was running.
pub(crate) async fn request_plan(stage: RwSignal<Stage>, review: StoredValue<Review>) {
    let Some(requested) = review.try_get_value() else {
        return;
    };

    let response = requested.clone().load_plan(PlanOptions::default()).await;
    if review.try_get_value() != Some(requested) {
        return;
    }

    // While the request was running, the dialog may have been closed or have moved to another
    // stage.
    let next = stage.try_with_untracked(|stage| {
        let next = stage.after_planning(response);
        next.filter(|next| next != stage)
    });
    if let Some(next) = next.flatten() {
        stage.set(next);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Sent,
    /// The action is done. The mirror shows its change from this revision on.
    WaitingForMirror(RevisionId),
}

#[derive(PartialEq, Eq, Hash)]
struct ActionTarget {
    cluster: String,
    path: ZnodePath,
}

struct RequestedJob {
    digest: String,
    review: Review,
}

#[derive(Clone, Copy)]
pub(crate) struct Reviews {
    pub(crate) open: RwSignal<Option<Review>>,
    /// The open form of an import, a copy or a move. It leads to a review, and a refused review
    /// leads back to it.
    pub(crate) transfer: RwSignal<Option<TransferDraft>>,
    /// The upload that the user has last chosen for an import, and the name of its file.
    pub(crate) imported_file: StoredValue<Option<(TreeSource, String)>>,
    /// The ID of the job whose progress the dialog shows.
    pub(crate) shown_job: RwSignal<Option<String>>,
    /// A job that has just started without an open dialog. The job toasts take it from here, and
    /// report its progress.
    pub(crate) background_job: RwSignal<Option<StartedJob>>,
    /// The last jobs for which this page has requested approval. They are kept here so that they
    /// can be planned again, because the console does not keep their selection.
    requested_jobs: StoredValue<Vec<RequestedJob>>,
    /// Whether the next review comes from an Undo button.
    is_undo_next: StoredValue<bool>,
    /// The progress of each single action that was sent and that the mirror does not show yet, by
    /// its target.
    progress: RwSignal<HashMap<ActionTarget, Progress>>,
    router: Router,
    toasts: Toasts,
    drafts: Drafts,
}

impl Reviews {
    /// Calls `run` each time the user closes the result of a job, as long as the calling component
    /// is mounted.
    pub(crate) fn after_job(self, run: impl Fn() + 'static) {
        Effect::new(move |had_job: Option<bool>| {
            let has_job = self.shown_job.with(Option::is_some);
            if had_job == Some(true) && !has_job {
                untrack(&run);
            }
            has_job
        });
    }

    pub(crate) fn new(stream: Stream, router: Router, toasts: Toasts, drafts: Drafts) -> Self {
        let progress = RwSignal::<HashMap<ActionTarget, Progress>>::default();

        let is_mirrored = move |target: &ActionTarget, progress: &Progress| match progress {
            Progress::WaitingForMirror(revision) => stream.revision(&target.cluster) >= *revision,
            Progress::Sent => false,
        };

        // An action stays in progress until the mirror shows its change. The map is written only if
        // there is something to remove, because each write notifies its readers.
        Effect::new(move || {
            if progress.with(|all| all.iter().any(|(key, state)| is_mirrored(key, state))) {
                progress
                    .write()
                    .retain(|key, state| !is_mirrored(key, state));
            }
        });

        Self {
            open: RwSignal::new(None),
            transfer: RwSignal::new(None),
            imported_file: StoredValue::new(None),
            shown_job: RwSignal::new(None),
            drafts,
            background_job: RwSignal::new(None),
            requested_jobs: StoredValue::new(Vec::new()),
            is_undo_next: StoredValue::new(false),
            progress,
            router,
            toasts,
        }
    }

    /// Opens the review dialog for an action on the current cluster.
    pub(crate) fn start(self, scope: ZnodePath, action: Action, seen: Option<ExpectedZnode>) {
        self.open.set(self.action_review(scope, action, seen));
    }

    /// Opens the dialog that saves new data. It shows the differences in `charset`.
    pub(crate) fn start_save(self, seen: ExpectedZnode, data: Vec<u8>, charset: Charset) {
        let action = Action::SetData(SetData {
            target: seen.target(),
            data: Bytes(data),
        });

        self.open.set(Some(Review::Action(ActionReview {
            cluster: untrack(|| self.router.cluster()),
            action,
            scope: seen.path.clone(),
            seen: Some(seen),
            charset,
        })));
    }

    /// Like [`Self::start`], but waits until the current dialog has closed.
    pub(crate) fn start_next(self, scope: ZnodePath, action: Action, seen: Option<ExpectedZnode>) {
        if let Some(review) = self.action_review(scope, action, seen) {
            self.open_next(review);
        }
    }

    /// Opens `review` as soon as the current dialog has closed.
    pub(crate) fn open_next(self, review: Review) {
        after_dialog_closes(move || self.open.set(Some(review)));
    }

    /// Opens the form of a transfer as soon as the current dialog has closed.
    pub(crate) fn open_transfer_next(self, draft: TransferDraft) {
        after_dialog_closes(move || self.transfer.set(Some(draft)));
    }

    /// Starts an undo. The dialog executes it without a review if the server allows that.
    pub(crate) fn undo(self, review: Review) {
        after_dialog_closes(move || {
            self.is_undo_next.set_value(true);
            self.open.set(Some(review));
        });
    }

    /// Undoes a completed action. An item that was moved to the dead-letter queue is requeued. For
    /// any other action, the znodes that it saved are restored.
    pub(crate) fn undo_action(self, done: ActionReview, result: &ExecutionResult) {
        let (Action::DeadLetter(_), Some(path)) = (&done.action, result.created.clone()) else {
            let audit_id = result.audit_id.clone();
            return self.undo(Review::Action(ActionReview {
                action: Action::Restore(Restore::new(audit_id)),
                seen: None,
                ..done
            }));
        };

        self.toasts.run(async move {
            let request = NodeRequest {
                path,
                bytes: Some(1),
                at: None,
            };
            let letter = api::read(&done.cluster, &request).await?.node;

            let seen = expected_node(&letter);
            self.undo(Review::Action(ActionReview {
                action: Action::Replay(seen.target()),
                scope: letter.path.parent().unwrap_or_default(),
                seen: Some(seen),
                ..done
            }));
            Ok(())
        });
    }

    /// Returns whether the review that is being opened comes from [`Self::undo`], and clears that
    /// flag.
    pub(crate) fn take_is_undo(self) -> bool {
        std::mem::take(&mut *self.is_undo_next.write_value())
    }

    /// Shows the toast for a completed action. `shortfall` describes what the action has not
    /// achieved, if anything.
    fn show_result(
        self,
        review: &ActionReview,
        body: &OperationPlanBody,
        result: &ExecutionResult,
        shortfall: Option<String>,
    ) {
        let (done, outcome) = (review.clone(), result.clone());
        let undo = body.requirements.undo.then(|| ToastAction {
            label: "Undo",
            run: Arc::new(move || self.undo_action(done.clone(), &outcome)),
        });

        let link =
            |label, testid, page| ToastLink::new(label, testid, Route::new(&review.cluster, page));
        let displaced = review.displaced_client(&body.plan);
        let session = displaced.as_ref().and_then(|client| client.session);
        let session = session.map(|id| {
            link(
                "Open session",
                "toast-session",
                Page::Session(id.to_string()),
            )
        });

        // A link to a new znode is offered only if the page does not show that znode already.
        let created = result.created.as_ref().map(ToString::to_string);
        let created =
            created.filter(|path| !self.shows_znode(&review.cluster, |shown| shown == path));
        let created = created.map(|path| link("Open znode", "toast-open", Page::Tree(Some(path))));
        let audit = ToastLink::audit(&review.cluster, &result.audit_id);

        let message = review.result_message(Some(&body.plan), result);
        let toast = match shortfall {
            Some(shortfall) => Toast::new(Level::Warn, format!("{message}. {shortfall}")),
            None => Toast::new(Level::Ok, message),
        };
        self.toasts.push(Toast {
            caution: displaced.map(|client| client.caution),
            action: undo,
            links: session.into_iter().chain(created).chain([audit]).collect(),
            ..toast
        });
    }

    /// Opens a newly created znode in the tree. If an undo has deleted the znode that is open, it
    /// opens the parent of the deleted znodes instead.
    fn select_result(self, review: &ActionReview, plan: &OperationPlan, result: &ExecutionResult) {
        let selected = match (&review.action, undone_creation(plan)) {
            (Action::Create(_), _) => result.created.clone(),
            (_, Some(deleted)) => {
                let is_shown = self.shows_znode(&review.cluster, |shown| {
                    deleted.iter().any(|path| path.as_str() == shown)
                });
                deleted
                    .last()
                    .filter(|_| is_shown)
                    .and_then(|top| top.parent())
            }
            _ => None,
        };

        if let Some(path) = selected {
            let page = Page::Tree(Some(path.to_string()));
            let route = Route::new(&review.cluster, page);

            // If the tree is already open, it keeps its sort order.
            let in_tree = self
                .router
                .route_untracked()
                .filter(|open| matches!(open.page, Page::Tree(_)));
            let sort = in_tree.as_ref().and_then(|open| open.get("sort"));
            self.router
                .navigate(route.with("sort", sort.unwrap_or_default()));
        }
    }

    fn shows_znode(self, cluster: &str, matches: impl Fn(&str) -> bool) -> bool {
        self.router.route_untracked().is_some_and(|route| {
            route.cluster == cluster
                && matches!(&route.page, Page::Tree(Some(path)) if matches(path))
        })
    }

    fn action_review(
        self,
        scope: ZnodePath,
        action: Action,
        seen: Option<ExpectedZnode>,
    ) -> Option<Review> {
        let cluster = self.router.route_untracked()?.cluster;
        Some(Review::new_action(cluster, scope, action, seen))
    }

    /// Executes the plan of `stage`, and reports the result.
    ///
    /// It marks the action as in progress, sends the request, and turns the response into the next
    /// stage. A complete success closes the dialog and becomes a toast. Any other result stays in
    /// the dialog, or also becomes a toast if the user has closed the dialog in the meantime.
    pub(crate) fn execute(
        self,
        review: Review,
        stage: RwSignal<Stage>,
        request: ExecuteRequest,
        close: Callback<()>,
    ) {
        let Some(plan) = stage.read_untracked().plan().cloned() else {
            return;
        };

        let is_retry = matches!(*stage.read_untracked(), Stage::ResultUnknown(..));
        stage.set(Stage::Working(plan.clone()));
        self.set_progress(&review, Some(Progress::Sent));

        let executed = plan.clone();
        spawn_local(async move {
            let next = match api::execute(review.cluster(), &plan.plan, &request).await {
                Ok(Execution::Finished(result)) => Stage::Finished(result),
                Ok(Execution::Started(id)) => Stage::Started(id),
                // The new request for approval arrives through the stream.
                Ok(Execution::AwaitsApproval) => {
                    self.remember_job(&plan.plan, &review);
                    Stage::Ready(plan)
                }
                Err(ApiError::Refused(response)) => stage_after_refusal(plan, response, is_retry),
                Err(error) => Stage::ResultUnknown(plan, error),
            };

            // After a success, the action stays in progress until the mirror shows the change.
            let progress = match &next {
                Stage::Finished(result) if result.outcome == Outcome::Done => {
                    Some(Progress::WaitingForMirror(result.revision))
                }
                _ => None,
            };
            self.set_progress(&review, progress);

            if let (Review::Action(review), Stage::Finished(result)) = (&review, &next)
                && result.outcome == Outcome::Done
            {
                if let Action::SetData(SetData { target, data }) = &review.action {
                    self.drafts
                        .remove_saved(&review.cluster, target.path.as_str(), &data.0);
                }

                // If the user has closed the dialog, only a toast can report the result. An open
                // dialog closes itself only after a complete success.
                let shortfall = text::shortfall(result, executed.plan.excluded_count());
                if stage.is_disposed() {
                    return self.show_result(review, &executed, result, shortfall);
                }
                if shortfall.is_none() {
                    close.run(());
                    self.select_result(review, &executed.plan, result);
                    return self.show_result(review, &executed, result, None);
                }
            }

            // `try_set` hands the stage back if the dialog has been closed.
            if let Some(unseen) = stage.try_set(next) {
                self.show_toast(&review, unseen);
            }
        });
    }

    /// Keeps the review of a job that awaits approval, so that the job can be planned again if the
    /// request expires.
    fn remember_job(self, plan: &OperationPlan, review: &Review) {
        let can_plan_again = match review {
            Review::Action(_) => plan.is_job(),
            Review::Job(job) => matches!(job.source, JobSource::New(_)),
        };

        if can_plan_again {
            self.requested_jobs.update_value(|jobs| {
                let job = RequestedJob {
                    digest: plan.digest.clone(),
                    review: review.clone(),
                };
                jobs.insert(0, job);
                jobs.truncate(MAX_REMEMBERED_JOBS);
            });
        }
    }

    /// Returns the review that can plan a requested job again. Returns `None` if approval was
    /// requested elsewhere, or before this page was loaded.
    pub(crate) fn original_job(self, digest: &str) -> Option<Review> {
        self.requested_jobs.with_value(|jobs| {
            let job = jobs.iter().find(|job| job.digest == digest)?;
            Some(job.review.clone())
        })
    }

    fn set_progress(self, review: &Review, progress: Option<Progress>) {
        let Review::Action(review) = review else {
            return;
        };

        let key = ActionTarget {
            cluster: review.cluster.clone(),
            path: review.target_path().clone(),
        };

        match progress {
            Some(progress) => self.progress.write().insert(key, progress),
            None => self.progress.write().remove(&key),
        };
    }

    /// Reports a started job or a failure as a toast, because its dialog has been closed.
    fn show_toast(self, review: &Review, stage: Stage) {
        let heading = format!("{} {}", review.title(), review.subject());

        match stage {
            Stage::Started(id) => {
                let cluster = review.cluster().to_owned();
                self.background_job.set(Some(StartedJob { cluster, id }));
            }
            stage => {
                if let Some(failure) = failure_message(stage) {
                    self.toasts
                        .show_message(Level::Warn, format!("{heading}: {failure}"));
                }
            }
        }
    }

    /// Returns a toast button that opens `review`.
    pub(crate) fn opener(self, label: &'static str, review: Review) -> ToastAction {
        ToastAction {
            label,
            run: Arc::new(move || self.open.set(Some(review.clone()))),
        }
    }

    pub(crate) fn is_in_progress(self, path: ZnodePath) -> bool {
        let progress = self.progress.read();
        if progress.is_empty() {
            return false;
        }

        let cluster = self.router.cluster();
        progress.contains_key(&ActionTarget { cluster, path })
    }
}

/// Returns the message for a stage that follows a failed execution, and `None` for any other stage.
fn failure_message(stage: Stage) -> Option<String> {
    let unchanged = |reason: &str| Some(format!("Nothing was changed. {reason}"));
    let unknown = |reason: &str| Some(format!("Result unknown. {reason}"));

    match stage {
        Stage::Finished(result) => match result.outcome {
            Outcome::Done => None,
            Outcome::Refused => {
                let reason = result.refusal.map(|refusal| refusal.to_string());
                unchanged(&text::as_sentence(&reason.unwrap_or_default()))
            }
            Outcome::Unknown => unknown(text::OUTCOME_UNKNOWN_BODY),
        },
        Stage::ResultUnknown(_, error) => unknown(&error.message()),
        Stage::NotExecuted(_, error) | Stage::Changed(_, Err(error)) | Stage::Refused(error) => {
            unchanged(&error.message())
        }
        Stage::Changed(_, Ok(_)) => unchanged(text::CHANGED_BODY),
        Stage::StepUpRequired(_) => unchanged("Confirm your identity to execute the action."),
        Stage::Planning
        | Stage::Ready(_)
        | Stage::Gone(_)
        | Stage::Working(_)
        | Stage::Started(_) => None,
    }
}

/// Returns the stage that follows a refused execution. `is_retry` is set if the request was
/// repeated because an earlier response was lost.
fn stage_after_refusal(
    plan: OperationPlanBody,
    mut response: Box<ErrorResponse>,
    is_retry: bool,
) -> Stage {
    // A refusal that includes a plan means that the plan has changed. The old requirements are
    // kept, because the refusal has none.
    if let Some(new) = response.plan.take() {
        let new = OperationPlanBody {
            plan: (*new).into(),
            requirements: plan.requirements.clone(),
        };
        return Stage::Changed(plan, Ok(new));
    }

    let code = response.code;
    let is_job = plan.plan.is_job();
    let error = ApiError::Refused(response);

    match code {
        RefusalCode::StepUp => Stage::StepUpRequired(plan),
        // The first request is still running, so a retry is safe only with the same idempotency
        // key.
        RefusalCode::Running => Stage::ResultUnknown(plan, error),
        // The console was restarted and does not know the plan or its result.
        RefusalCode::UnknownPlan if is_retry => {
            let error = ApiError::UnknownRefusal(text::CONSOLE_RESTARTED.to_owned());
            Stage::ResultUnknown(plan, error)
        }
        RefusalCode::UnknownPlan if is_job => Stage::Refused(error),
        // A job skips changed items, so its plan stays valid.
        _ if is_job || is_input_problem(code) => Stage::NotExecuted(plan, error),
        _ => Stage::Changed(plan, Err(error)),
    }
}

/// Whether the request was refused because of its input or user.
fn is_input_problem(code: RefusalCode) -> bool {
    matches!(
        code,
        RefusalCode::Forbidden
            | RefusalCode::NoTicket
            | RefusalCode::NoReason
            | RefusalCode::NotConfirmed
            | RefusalCode::Rejected
            | RefusalCode::Frozen
            | RefusalCode::ReadOnly
            | RefusalCode::TooMany
            | RefusalCode::Busy
            | RefusalCode::NoAudit
    )
}

pub(crate) fn expected_member(member: &Member) -> ExpectedZnode {
    ExpectedZnode {
        path: member.path.clone(),
        czxid: member.czxid,
        version: member.version,
        session: member.session,
        created: member.created,
        identity: member.identity.clone(),
        name_sources: member.name_sources.clone(),
    }
}

pub(crate) fn expected_node(node: &Node) -> ExpectedZnode {
    ExpectedZnode {
        path: node.path.clone(),
        czxid: node.stat.czxid,
        version: node.stat.version,
        session: node.stat.owner(),
        created: node.stat.ctime,
        identity: None,
        name_sources: NameSources::default(),
    }
}

pub(crate) fn expected_item(item: &Item) -> ExpectedZnode {
    ExpectedZnode {
        path: item.path.clone(),
        czxid: item.czxid,
        version: item.version,
        session: None,
        created: item.created,
        // An item has no owning client to name. Its version is enough to detect a change of its
        // data.
        identity: None,
        name_sources: NameSources::default(),
    }
}
