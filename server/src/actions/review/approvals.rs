//! The approval of a second person. It covers one plan with one reason and ticket, and is used once.

use std::collections::BTreeSet;

use zooscope_protocol::Refusal;
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::audit::{AuditDetail, AuditKind};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::operation::{self as api, ApprovalDecision, OperationBody};

use super::operation::Operation;
use super::state::{Decision, Event, Request, Verdict};
use super::store::{Asked, Attempt};
use crate::access::{Permission, Principal};
use crate::actions::ActionContext;

const MAX_REASON_CHARS: usize = 500;

impl ActionContext {
    /// Makes a request for approval, or returns the same request if it was made before.
    pub(in crate::actions) async fn request_approval(
        &self,
        attempt: &mut Attempt,
        request: Request,
    ) -> Result<OperationBody, Refusal> {
        let reason = Verbatim::new(&request.reason);
        let operation = match attempt.ask(request)? {
            Asked::Before(operation) => return self.body(&operation),
            Asked::New(operation) => operation,
        };

        let detail = AuditDetail::ApprovalRequested {
            action: operation.kind,
            digest: Verbatim::new(&operation.digest),
            reason,
        };

        let audit = &self.app.audit;
        match audit
            .record_event_intent(&self.principal, AuditKind::Approval, detail)
            .await
        {
            Ok(event) => audit.record_event_outcome(event, None).await,
            Err(refusal) => {
                self.actions.store.apply(&operation.id, Event::Discard).ok();
                return Err(refusal);
            }
        }

        self.body(&operation)
    }

    /// Approves or rejects a request, with an entry in the audit log before and after.
    ///
    /// Fails for the caller's own request, for one that is decided or hidden, and for an action whose plan has changed.
    pub async fn decide(
        &self,
        id: &str,
        verdict: Verdict,
        decision: &ApprovalDecision,
    ) -> Result<api::Operation, Refusal> {
        let reason = decision.reason.trim();
        if reason.chars().count() > MAX_REASON_CHARS {
            return Err(OperationRefusal::DecisionReasonTooLong.into());
        }

        let principal = &self.principal;
        self.app
            .authorize_change(principal, Permission::Approve, AuditKind::Approval)
            .await?;

        let request = self
            .find(id)
            .filter(|known| known.id == id && known.state.is_request());
        let request = request.ok_or(OperationRefusal::ApprovalRequestMissing)?;
        self.check_approver_rules(&request).await?;

        if verdict == Verdict::Approve && self.has_changed(&request).await {
            return Err(OperationRefusal::ApprovalRequestOutdated.into());
        }

        let audit = &self.app.audit;
        let detail = decision_detail(&request, verdict, reason);
        let event = audit
            .record_event_intent(principal, AuditKind::Approval, detail)
            .await?;

        let decided = check_decision(&request, principal, &decision.digest).and_then(|()| {
            let decision = Decision {
                by: principal.name.clone(),
                reason: Some(reason.to_owned()).filter(|reason| !reason.is_empty()),
            };
            self.actions
                .store
                .apply(id, Event::Decide(verdict, decision))
        });

        let failure = decided.clone().err();
        let failure = failure.map(|refusal| AuditDetail::Refused { refusal });
        audit.record_event_outcome(event, failure).await;

        self.summary(&*decided?)
    }

    /// Rules of the policy can deny `approve` at some paths.
    async fn check_approver_rules(&self, request: &Operation) -> Result<(), Refusal> {
        let plan = request
            .plan
            .as_ref()
            .ok_or(OperationRefusal::ApprovalRequestMissing)?;
        let permissions = BTreeSet::from([Permission::Approve]);

        let authorizer = &self.app.authorizer;
        let checked = plan.needs(self.name()).iter().try_for_each(|need| {
            let checked =
                authorizer.check(&self.principal, &permissions, &need.paths, &need.cluster);
            checked.map(drop)
        });

        self.record_if_denied(AuditKind::Approval, None, checked)
            .await
    }
}

/// `digest` is that of the plan that the approver has read.
fn check_decision(request: &Operation, approver: &Principal, digest: &str) -> Result<(), Refusal> {
    let refusal = if !approver.can_approve() {
        OperationRefusal::NotApprover
    } else if approver.subject == request.owner {
        OperationRefusal::OwnApprovalRequest
    } else if digest != request.digest {
        OperationRefusal::OtherPlanReviewed
    } else {
        return Ok(());
    };

    Err(refusal.into())
}

fn decision_detail(request: &Operation, verdict: Verdict, reason: &str) -> AuditDetail {
    let digest = Verbatim::new(&request.digest);
    let requested_by = Verbatim::new(&request.owner_name);
    let reason = Verbatim::new(reason);

    match verdict {
        Verdict::Approve => AuditDetail::ApprovalGiven {
            digest,
            requested_by,
            reason,
        },
        Verdict::Reject => AuditDetail::ApprovalRejected {
            digest,
            requested_by,
            reason,
        },
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::{RefusalCode, Role};

    use super::*;
    use crate::access::tests::principal;
    use crate::actions::review::store::tests::action;

    #[test]
    fn only_another_approver_decides_the_plan_they_read() {
        let request = Operation::new(&principal("ann", Role::Admin), "c", action("1"));

        for (subject, role, digest, expected) in [
            ("bob", Role::Admin, "1", None),
            ("ann", Role::Admin, "1", Some(RefusalCode::Forbidden)),
            ("eve", Role::Operator, "1", Some(RefusalCode::Forbidden)),
            ("bob", Role::Admin, "2", Some(RefusalCode::Changed)),
        ] {
            let checked = check_decision(&request, &principal(subject, role), digest);
            assert_eq!(
                checked.err().map(|refusal| refusal.code),
                expected,
                "{subject}"
            );
        }
    }
}
