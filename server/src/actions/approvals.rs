//! Requests for the approval of another person, as each user sees them.

use std::collections::BTreeSet;

use zooscope_protocol::api::{ApprovalBody, ApprovalDecision};
use zooscope_protocol::{Plan, Refusal, RefusalCode};

use crate::app::{App, ClusterContext};
use crate::auth::permission::affected_paths;
use crate::auth::{Permission, Principal};

/// The requests that the caller made or may decide, the newest first.
pub async fn list_approvals(app: &App, principal: &Principal) -> Vec<ApprovalBody> {
    let mut visible = Vec::new();
    for request in app.actions.approvals.list() {
        if let Some(context) = context_of(app, principal, &request) {
            visible.push(context.to_body(request).await);
        }
    }
    visible
}

/// Approves or rejects a request, with an entry in the audit log before and after.
pub async fn decide_approval(
    app: &App,
    principal: &Principal,
    id: &str,
    decision: &ApprovalDecision,
    approve: bool,
) -> Result<ApprovalBody, Refusal> {
    let reason = decision.reason.trim();
    if reason.chars().count() > 500 {
        return Err(Refusal::new(RefusalCode::BadRequest, "`reason` has at most 500 characters"));
    }
    let _permit = app.authorize_change(principal, Permission::Approve, "approval", reason).await?;
    let request = app.actions.approvals.list().into_iter().find(|request| request.id == id);
    let visible = request.and_then(|request| Some((context_of(app, principal, &request)?, request)));
    let (context, request) = visible.ok_or_else(|| {
        Refusal::new(RefusalCode::NoApproval, "this request does not exist, or it is older than ten minutes")
    })?;
    let (approval, paths) = (BTreeSet::from([Permission::Approve]), affected_paths(&request.plan));
    let checked = app.authorizer.check(principal, &approval, &paths, &request.cluster);
    app.audit.record_if_denied(principal, "approval", Some(&request.cluster), None, checked).await?;
    if approve && context.has_changed(&request.plan).await {
        let detail = "the plan has changed since the request; request approval again";
        return Err(Refusal::new(RefusalCode::Changed, detail));
    }
    let verb = if approve { "approve" } else { "reject" };
    let detail = format!("{verb} the plan {} of {}: {reason}", request.plan.digest, request.requested_by);
    let event = app.audit.record_event_intent(principal, "approval", detail).await?;
    let decided = app.actions.approvals.decide(principal, id, &decision.digest, approve, reason);
    app.audit.record_event_outcome(event, decided.as_ref().err().map(|refusal| refusal.detail.clone())).await;
    Ok(context.to_body(decided?).await)
}

/// The cluster of a request; `None` if the request is hidden. Users see their own requests. Approvers also see those whose paths they
/// may all see.
fn context_of(app: &App, principal: &Principal, request: &ApprovalBody) -> Option<ClusterContext> {
    let visibility = app.authorizer.visibility(principal, &request.cluster);
    let is_visible = request.requested_by_subject == principal.subject
        || principal.can_approve()
            && affected_paths(&request.plan).iter().all(|path| visibility.can_see(path));
    let cluster = app.cluster(&request.cluster).filter(|_| is_visible)?.clone();
    Some(ClusterContext { app: app.clone(), cluster, principal: principal.clone() })
}

impl ClusterContext {
    async fn to_body(&self, mut request: ApprovalBody) -> ApprovalBody {
        request.changed = self.has_changed(&request.plan).await;
        self.redact_plan(&mut request.plan);
        request
    }

    /// Whether planning the same action again results in another plan.
    async fn has_changed(&self, plan: &Plan) -> bool {
        let revision = self.fresh_revision(&plan.action).await;
        !matches!(self.make_plan(&revision, &plan.action).await, Ok(now) if now.digest == plan.digest)
    }
}
