//! Requests for the approval of a second person. An approval covers one plan with one reason and ticket, is used once, and is lost
//! when the server stops.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use zooscope_protocol::api::{
    ApprovalBody, ApprovalDecision, ApprovalState, AuditDetail, AuditKind,
};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Action, Plan, Refusal, RefusalCode, Timestamp};

use super::{ActionContext, Actions};
use crate::auth::permission::affected_paths;
use crate::auth::{Permission, Principal};
use crate::clock;
use crate::lease::{Lease, LeaseStore};

impl Actions {
    /// The requests that the caller made or may decide, the newest first.
    pub async fn list_approvals(self: &Arc<Self>, principal: &Principal) -> Vec<ApprovalBody> {
        let mut visible = Vec::new();
        for request in self.approvals.list() {
            if let Some(context) = self.context_of(principal, &request) {
                visible.push(context.to_body(request).await);
            }
        }
        visible
    }

    /// Approves or rejects a request, with an entry in the audit log before and after.
    pub async fn decide_approval(
        self: &Arc<Self>,
        principal: &Principal,
        id: &str,
        decision: &ApprovalDecision,
        approve: bool,
    ) -> Result<ApprovalBody, Refusal> {
        let reason = decision.reason.trim();
        if reason.chars().count() > 500 {
            return Err(Refusal::new(
                RefusalCode::BadRequest,
                "`reason` must have at most 500 characters",
            ));
        }

        let app = &self.app;
        app.authorize_change(principal, Permission::Approve, AuditKind::Approval)
            .await?;

        let request = self
            .approvals
            .list()
            .into_iter()
            .find(|request| request.id == id);
        let visible =
            request.and_then(|request| Some((self.context_of(principal, &request)?, request)));
        let (context, request) = visible.ok_or_else(unknown_request)?;
        let approval = BTreeSet::from([Permission::Approve]);
        let paths = affected_paths(&request.plan);
        let checked = app
            .authorizer
            .check(principal, &approval, &paths, &request.cluster);
        app.audit
            .record_if_denied(
                principal,
                AuditKind::Approval,
                Some(&request.cluster),
                None,
                checked,
            )
            .await?;

        if approve && context.has_changed(&request.plan).await {
            let detail = "the plan has changed since the request; request approval again";
            return Err(Refusal::new(RefusalCode::Changed, detail));
        }

        let detail = {
            let digest = Verbatim::new(&request.plan.digest);
            let requested_by = Verbatim::new(&request.requested_by);
            let reason = Verbatim::new(reason);
            if approve {
                AuditDetail::ApprovalGiven {
                    digest,
                    requested_by,
                    reason,
                }
            } else {
                AuditDetail::ApprovalRejected {
                    digest,
                    requested_by,
                    reason,
                }
            }
        };
        let event = app
            .audit
            .record_event_intent(principal, AuditKind::Approval, detail)
            .await?;

        let decided = self
            .approvals
            .decide(principal, id, &decision.digest, approve, reason);
        app.audit
            .record_event_outcome(
                event,
                decided
                    .as_ref()
                    .err()
                    .cloned()
                    .map(|refusal| AuditDetail::Refused { refusal }),
            )
            .await;
        Ok(context.to_body(decided?).await)
    }

    /// The cluster of a request; `None` if it is hidden. Users see their own requests. Approvers see any request without hidden paths.
    fn context_of(
        self: &Arc<Self>,
        principal: &Principal,
        request: &ApprovalBody,
    ) -> Option<ActionContext> {
        let visibility = self.app.authorizer.visibility(principal, &request.cluster);
        let is_visible = request.requested_by_subject == principal.subject
            || principal.can_approve()
                && affected_paths(&request.plan)
                    .iter()
                    .all(|path| visibility.can_see(path));
        self.context(&request.cluster, principal.clone())
            .filter(|_| is_visible)
    }
}

impl ActionContext {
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

#[derive(Debug)]
pub(super) struct Approvals {
    /// By ID.
    pub(super) requests: LeaseStore<String, ApprovalBody>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ApprovalRequest<'a> {
    pub(super) cluster: &'a str,
    pub(super) plan: &'a Plan,
    pub(super) reason: &'a str,
    pub(super) ticket: Option<&'a str>,
}

impl Default for Approvals {
    fn default() -> Self {
        Self {
            requests: LeaseStore::new(Self::LIFETIME),
        }
    }
}

impl Approvals {
    /// How long a request can be approved and executed.
    const LIFETIME: Duration = Duration::from_secs(600);
    const MAX_REQUESTS: usize = 1_000;
    const MAX_REQUESTS_PER_PERSON: usize = 20;

    /// Returns the approval of a request if it was given. Fails if the request was rejected.
    pub(super) fn lease_approval(
        &self,
        principal: &Principal,
        request: ApprovalRequest<'_>,
    ) -> Result<Option<Lease<'_, String, ApprovalBody>>, Refusal> {
        let mut requests = self.requests.lock();
        let Some(body) = requests
            .iter()
            .find(|body| request.matches(principal, body))
            .cloned()
        else {
            return Ok(None);
        };

        match body.state {
            ApprovalState::Waiting => Ok(None),
            ApprovalState::Approved => {
                drop(requests);
                Ok(self.requests.lease(body.id))
            }
            ApprovalState::Rejected => {
                requests.remove(&body.id);
                let by = body.decided_by.unwrap_or_default();
                let reason = body
                    .decided_why
                    .map(|reason| format!(" ({reason})"))
                    .unwrap_or_default();

                Err(Refusal::new(
                    RefusalCode::Rejected,
                    format!("{by} rejected this{reason}; nothing was done"),
                ))
            }
        }
    }

    /// Returns the stored request and whether it is new. Fails if too many requests are waiting.
    pub(super) fn request(
        &self,
        principal: &Principal,
        request: ApprovalRequest<'_>,
    ) -> Result<(ApprovalBody, bool), Refusal> {
        let mut requests = self.requests.lock();
        if let Some(body) = requests
            .iter()
            .find(|body| request.matches(principal, body))
        {
            return Ok((body.clone(), false));
        }

        let own = requests
            .iter()
            .filter(|body| body.requested_by_subject == principal.subject)
            .count();
        if own >= Self::MAX_REQUESTS_PER_PERSON || requests.iter().count() >= Self::MAX_REQUESTS {
            let detail =
                "too many requests are waiting for approval; try again when some have been decided";
            return Err(Refusal::new(RefusalCode::TooMany, detail));
        }

        let now = clock::now();
        let lifetime = i64::try_from(Self::LIFETIME.as_millis()).unwrap_or_default();
        let body = ApprovalBody {
            id: crate::secret::random_id(),
            cluster: request.cluster.to_owned(),
            plan: request.plan.clone(),
            requested_by: principal.name.clone(),
            requested_by_subject: principal.subject.clone(),
            reason: request.reason.to_owned(),
            ticket: request.ticket.map(str::to_owned),
            requested_at: now,
            expires: Timestamp(now.0 + lifetime),
            state: ApprovalState::Waiting,
            decided_by: None,
            decided_why: None,
            changed: false,
        };
        requests.insert(body.id.clone(), body.clone());

        Ok((body, true))
    }

    /// The action of a request, which outlives the plan itself.
    pub(super) fn requested_action(
        &self,
        principal: &Principal,
        cluster: &str,
        digest: &str,
    ) -> Option<Action> {
        let requests = self.requests.lock();
        let mut own = requests
            .iter()
            .filter(|body| body.requested_by_subject == principal.subject);
        let body = own.find(|body| body.cluster == cluster && body.plan.digest == digest)?;
        Some(body.plan.action.clone())
    }

    /// All requests that can still be decided or executed, newest first.
    fn list(&self) -> Vec<ApprovalBody> {
        let mut all: Vec<_> = self.requests.lock().iter().cloned().collect();
        all.sort_by(|a, b| (b.requested_at, &b.id).cmp(&(a.requested_at, &a.id)));
        all
    }

    /// Approves or rejects a request. `digest` is the plan that the approver has seen.
    fn decide(
        &self,
        principal: &Principal,
        id: &str,
        digest: &str,
        approve: bool,
        reason: &str,
    ) -> Result<ApprovalBody, Refusal> {
        let mut requests = self.requests.lock();
        let body = requests
            .get_mut(&id.to_owned())
            .ok_or_else(unknown_request)?;
        if !principal.can_approve() {
            let detail = "only administrators and approvers can decide requests";
            return Err(Refusal::new(RefusalCode::Forbidden, detail));
        }
        if body.requested_by_subject == principal.subject {
            let detail = "another person must decide your own request";
            return Err(Refusal::new(RefusalCode::Forbidden, detail));
        }

        if body.plan.digest != digest {
            let detail =
                "the plan of this request has changed since you opened it; review it again";
            return Err(Refusal::new(RefusalCode::Changed, detail));
        }
        if body.state != ApprovalState::Waiting {
            let by = body.decided_by.clone().unwrap_or_default();
            return Err(Refusal::new(
                RefusalCode::Changed,
                format!("{by} has already decided this request"),
            ));
        }

        body.state = if approve {
            ApprovalState::Approved
        } else {
            ApprovalState::Rejected
        };
        body.decided_by = Some(principal.name.clone());
        body.decided_why = Some(reason.to_owned()).filter(|reason| !reason.is_empty());
        Ok(body.clone())
    }
}

impl ApprovalRequest<'_> {
    fn matches(&self, principal: &Principal, body: &ApprovalBody) -> bool {
        body.requested_by_subject == principal.subject
            && body.cluster == self.cluster
            && body.plan.digest == self.plan.digest
            && body.reason == self.reason
            && body.ticket.as_deref() == self.ticket
    }
}

fn unknown_request() -> Refusal {
    Refusal::new(
        RefusalCode::NoApproval,
        "this request does not exist, or it is older than ten minutes",
    )
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Role;

    use super::*;
    use crate::auth::tests::principal;

    fn fixture() -> (Approvals, Principal, Principal) {
        (
            Approvals::default(),
            principal("local:ann", Role::Admin),
            principal("local:bob", Role::Admin),
        )
    }

    fn plan(digest: &str) -> Plan {
        Plan {
            digest: digest.into(),
            ..crate::audit::tests::plan("/a/b")
        }
    }

    fn request_for(plan: &Plan) -> ApprovalRequest<'_> {
        ApprovalRequest {
            cluster: "c",
            plan,
            reason: "why",
            ticket: None,
        }
    }

    #[test]
    fn approval_is_bound_to_request_and_used_once() {
        let (approvals, ann, bob) = fixture();
        let one = plan("1");
        let two = plan("2");
        let (request, new) = approvals.request(&ann, request_for(&one)).unwrap();
        assert!(new && !approvals.request(&ann, request_for(&one)).unwrap().1);
        assert!(
            approvals
                .lease_approval(&ann, request_for(&one))
                .unwrap()
                .is_none()
        );

        let code = |principal: &Principal, digest: &str| {
            approvals
                .decide(principal, &request.id, digest, true, "")
                .unwrap_err()
                .code
        };

        assert_eq!(code(&ann, "1"), RefusalCode::Forbidden, "her own request");
        let other_session = principal("local:ann", Role::Admin);
        assert_eq!(
            code(&other_session, "1"),
            RefusalCode::Forbidden,
            "her own request"
        );
        assert_eq!(
            code(&principal("local:eve", Role::Operator), "1"),
            RefusalCode::Forbidden
        );
        assert_eq!(code(&bob, "2"), RefusalCode::Changed, "another plan");

        let changes = approvals.requests.change_count();
        approvals.decide(&bob, &request.id, "1", true, "").unwrap();
        assert!(approvals.requests.change_count() > changes);
        assert_eq!(code(&bob, "1"), RefusalCode::Changed, "already decided");

        for (principal, other) in [
            (&bob, request_for(&one)),
            (&ann, request_for(&two)),
            (
                &ann,
                ApprovalRequest {
                    reason: "another",
                    ..request_for(&one)
                },
            ),
            (
                &ann,
                ApprovalRequest {
                    ticket: Some("T"),
                    ..request_for(&one)
                },
            ),
            (
                &ann,
                ApprovalRequest {
                    cluster: "d",
                    ..request_for(&one)
                },
            ),
        ] {
            assert!(
                approvals
                    .lease_approval(principal, other)
                    .unwrap()
                    .is_none(),
                "{other:?}"
            );
        }

        drop(
            approvals
                .lease_approval(&ann, request_for(&one))
                .unwrap()
                .expect("approved"),
        );

        let lease = approvals
            .lease_approval(&ann, request_for(&one))
            .unwrap()
            .expect("not used yet");
        assert_eq!(lease.consume().decided_by.as_deref(), Some("local:bob"));

        assert!(
            approvals
                .lease_approval(&ann, request_for(&one))
                .unwrap()
                .is_none(),
            "used already"
        );
    }

    #[test]
    fn rejection_is_reported_once() {
        let (approvals, ann, bob) = fixture();
        let plan = plan("1");
        let (request, _) = approvals.request(&ann, request_for(&plan)).unwrap();
        approvals
            .decide(&bob, &request.id, "1", false, "not now")
            .unwrap();

        let refusal = approvals
            .lease_approval(&ann, request_for(&plan))
            .unwrap_err();
        assert_eq!(refusal.code, RefusalCode::Rejected);
        assert!(
            refusal.to_string().contains("local:bob") && refusal.to_string().contains("not now")
        );

        assert!(
            approvals
                .lease_approval(&ann, request_for(&plan))
                .unwrap()
                .is_none()
        );
    }

    #[test]
    fn expired_requests_are_gone() {
        let (approvals, ann, bob) = fixture();
        let one = plan("1");
        let two = plan("2");
        let (approved, _) = approvals.request(&ann, request_for(&one)).unwrap();
        approvals.decide(&bob, &approved.id, "1", true, "").unwrap();

        let (waiting, _) = approvals.request(&ann, request_for(&two)).unwrap();
        approvals.requests.lock().expire();
        let refusal = approvals
            .decide(&bob, &waiting.id, "2", true, "")
            .unwrap_err();
        assert_eq!(refusal.code, RefusalCode::NoApproval);
        assert!(approvals.requested_action(&ann, "c", "1").is_none());
        assert!(
            approvals
                .lease_approval(&ann, request_for(&one))
                .unwrap()
                .is_none()
        );
        assert_eq!(approvals.list(), []);
    }

    #[test]
    fn policy_change_invalidates_approvals() {
        let (approvals, ann, bob) = fixture();
        let plan = plan("1");
        let (request, _) = approvals.request(&ann, request_for(&plan)).unwrap();
        approvals.decide(&bob, &request.id, "1", true, "").unwrap();

        let lease = approvals
            .lease_approval(&ann, request_for(&plan))
            .unwrap()
            .expect("approved");
        approvals.requests.clear();
        drop(lease);
        assert!(
            approvals
                .lease_approval(&ann, request_for(&plan))
                .unwrap()
                .is_none()
        );
        assert!(approvals.requested_action(&ann, "c", "1").is_none());
    }
}
