//! Approvals by a second person. An approval covers one plan with one reason and ticket, and can be
//! used once.

use std::collections::BTreeSet;

use zooscope_protocol::Refusal;
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::operation::OperationBody;
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::fact::{Statement, Verbatim};

use super::operation::Operation;
use super::state::{Event, Request, Verdict};
use super::store::{Asked, Reservation, Store};
use super::views::operation_body;
use crate::access::{Permission, Principal};
use crate::actions::caller::Caller;
use crate::actions::plan::revision::fresh_revision;
use crate::actions::plan::{ReviewedPlan, make_plan};

/// Makes a request for approval, or returns the same request if it was made before.
pub(super) async fn request_approval(
    caller: &Caller,
    store: &Store,
    reservation: &mut Reservation,
    request: Request,
) -> Result<OperationBody, Refusal> {
    let reason = Verbatim::new(&request.reason);
    let operation = match reservation.ask(request)? {
        Asked::Before(operation) => return operation_body(caller, &operation),
        Asked::New(operation) => operation,
    };

    let detail = AuditDetail::ApprovalRequested {
        action: operation.kind,
        digest: Verbatim::new(&operation.digest),
        reason,
    };

    let audit = &caller.app.audit;
    match audit
        .record_event_intent(&caller.principal, AuditKind::Approval, detail)
        .await
    {
        Ok(event) => audit.record_event_outcome(event, None).await,
        Err(refusal) => {
            store.apply(&operation.id, Event::Discard).ok();
            return Err(refusal);
        }
    }

    operation_body(caller, &operation)
}

/// Fails if a rule of the policy denies the caller `approve` at a path of the operation.
pub(super) async fn check_approver_rules(
    caller: &Caller,
    request: &Operation,
) -> Result<(), Refusal> {
    let plan = request
        .plan
        .as_ref()
        .ok_or(OperationRefusal::ApprovalRequestMissing)?;
    let permissions = BTreeSet::from([Permission::Approve]);

    let authorizer = &caller.app.authorizer;
    let checked = plan.needs(caller.name()).iter().try_for_each(|need| {
        let checked = authorizer.check(&caller.principal, &permissions, &need.paths, &need.cluster);
        checked.map(drop)
    });

    caller
        .record_if_denied(AuditKind::Approval, None, checked)
        .await
}

/// Checks that a user may decide this request. `digest` identifies the plan that the approver has
/// read.
pub(super) fn check_decision(
    request: &Operation,
    approver: &Principal,
    digest: &str,
) -> Result<(), Refusal> {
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

pub(super) fn decision_detail(request: &Operation, verdict: Verdict, reason: &str) -> AuditDetail {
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

/// Whether planning the requested action again would give a different plan. This does not apply to
/// jobs, which skip changed items instead.
pub(super) async fn has_changed(caller: &Caller, operation: &Operation) -> bool {
    let Some(ReviewedPlan::Action(plan, _)) = &operation.plan else {
        return false;
    };
    if !operation.state.is_request() {
        return false;
    }

    let revision = fresh_revision(caller, &plan.work.action).await;
    let now = make_plan(caller, &revision, &plan.work.action).await;
    !now.is_ok_and(|(now, _)| now.digest == plan.digest)
}

/// Returns the detail that names the approver in the audit entries of an execution.
pub(in crate::actions) fn approval_detail(
    reservation: &Reservation,
) -> Option<Statement<AuditDetail>> {
    let user = Verbatim::new(reservation.approver()?);
    Some(AuditDetail::ApprovedBy { user }.into())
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
