//! Requests for the approval of a second person. An approval covers one plan with one reason and ticket, is used once, and is lost
//! when the server stops.

use std::time::Duration;

use zooscope_protocol::api::{ApprovalBody, ApprovalState};
use zooscope_protocol::{Action, Plan, Refusal, RefusalCode, Timestamp};

use super::Principal;
use crate::clock;
use crate::lease::{Lease, LeaseStore};

#[derive(Debug)]
pub struct Approvals {
    requests: LeaseStore<String, ApprovalBody>,
}

/// The subject of a request for approval.
#[derive(Debug, Clone, Copy)]
pub struct ApprovalRequest<'a> {
    pub cluster: &'a str,
    pub plan: &'a Plan,
    pub reason: &'a str,
    pub ticket: Option<&'a str>,
}

/// An approval that is about to be used.
pub type Grant<'a> = Lease<'a, String, ApprovalBody>;

impl Default for Approvals {
    fn default() -> Self {
        Self { requests: LeaseStore::new(Self::LIFETIME) }
    }
}

impl Approvals {
    /// How long a request can be approved and executed.
    pub const LIFETIME: Duration = Duration::from_secs(600);
    const MAX_REQUESTS: usize = 1_000;
    const MAX_REQUESTS_PER_PERSON: usize = 20;

    /// Returns the approval of a request if it was given. Fails if the request was rejected.
    pub fn take_grant(
        &self,
        principal: &Principal,
        request: ApprovalRequest<'_>,
    ) -> Result<Option<Grant<'_>>, Refusal> {
        let mut requests = self.requests.lock();
        let Some(body) = requests.iter().find(|body| request.matches(principal, body)).cloned() else {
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
                let reason = body.decided_why.map(|reason| format!(" ({reason})")).unwrap_or_default();
                Err(Refusal::new(
                    RefusalCode::Rejected,
                    format!("{by} rejected this{reason}; nothing was done"),
                ))
            }
        }
    }

    /// Returns the stored request and whether it is new. Fails if too many requests are waiting.
    pub fn request(
        &self,
        principal: &Principal,
        request: ApprovalRequest<'_>,
    ) -> Result<(ApprovalBody, bool), Refusal> {
        let mut requests = self.requests.lock();
        if let Some(body) = requests.iter().find(|body| request.matches(principal, body)) {
            return Ok((body.clone(), false));
        }
        let own = requests.iter().filter(|body| body.requested_by_subject == principal.subject).count();
        if own >= Self::MAX_REQUESTS_PER_PERSON || requests.iter().count() >= Self::MAX_REQUESTS {
            let detail = "too many requests are waiting for approval; try again when some have been decided";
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
    pub fn requested_action(&self, principal: &Principal, cluster: &str, digest: &str) -> Option<Action> {
        let requests = self.requests.lock();
        let mut own = requests.iter().filter(|body| body.requested_by_subject == principal.subject);
        let body = own.find(|body| body.cluster == cluster && body.plan.digest == digest)?;
        Some(body.plan.action.clone())
    }

    /// All requests that can still be decided or executed, newest first.
    pub fn list(&self) -> Vec<ApprovalBody> {
        let mut all: Vec<_> = self.requests.lock().iter().cloned().collect();
        all.sort_by(|a, b| (b.requested_at, &b.id).cmp(&(a.requested_at, &a.id)));
        all
    }

    /// Approves or rejects a request. `digest` is the plan that the approver has seen.
    pub fn decide(
        &self,
        principal: &Principal,
        id: &str,
        digest: &str,
        approve: bool,
        reason: &str,
    ) -> Result<ApprovalBody, Refusal> {
        let mut requests = self.requests.lock();
        let body = requests.get_mut(&id.to_owned()).ok_or_else(|| {
            let detail = "this request does not exist, or it is older than ten minutes";
            Refusal::new(RefusalCode::NoApproval, detail)
        })?;
        if !principal.can_approve() {
            let detail = "only administrators and approvers can decide requests";
            return Err(Refusal::new(RefusalCode::Forbidden, detail));
        }
        if body.requested_by_subject == principal.subject {
            let detail = "another person must decide your own request";
            return Err(Refusal::new(RefusalCode::Forbidden, detail));
        }
        if body.plan.digest != digest {
            let detail = "the plan of this request has changed since you opened it; review it again";
            return Err(Refusal::new(RefusalCode::Changed, detail));
        }
        if body.state != ApprovalState::Waiting {
            let by = body.decided_by.clone().unwrap_or_default();
            return Err(Refusal::new(RefusalCode::Changed, format!("{by} has already decided this request")));
        }
        body.state = if approve { ApprovalState::Approved } else { ApprovalState::Rejected };
        body.decided_by = Some(principal.name.clone());
        body.decided_why = Some(reason.to_owned()).filter(|reason| !reason.is_empty());
        Ok(body.clone())
    }

    /// Removes all requests and approvals, because they were made under an older policy.
    pub fn invalidate_all(&self) {
        self.requests.clear();
    }

    pub fn change_count(&self) -> u64 {
        self.requests.change_count()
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

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use zooscope_protocol::action::{Confirmation, ExpectedZnode};
    use zooscope_protocol::{Role, Target, ZnodePath, Zxid};

    use super::*;

    fn principal(subject: &str, role: Role) -> Principal {
        let loopback = Principal::loopback(IpAddr::V4(Ipv4Addr::LOCALHOST), role);
        Principal { subject: subject.to_owned(), name: subject.to_owned(), ..loopback }
    }

    fn plan(digest: &str) -> Plan {
        let path = ZnodePath::parse("/a/b").unwrap();
        let target = Target { path: path.clone(), czxid: Zxid(1), version: 0, session: None };
        Plan {
            digest: digest.into(),
            action: Action::Release(target),
            subject: path.clone(),
            steps: Vec::new(),
            guards: Vec::new(),
            warnings: Vec::new(),
            effects: Vec::new(),
            confirm: Confirmation { what: String::new(), expected: "x".into() },
            excluded: Vec::new(),
            identities: vec![ExpectedZnode {
                path,
                czxid: Zxid(1),
                version: 0,
                session: None,
                created: Timestamp(0),
                identity: None,
            }],
        }
    }

    #[test]
    fn approval_is_bound_to_request_and_used_once() {
        let approvals = Approvals::default();
        let (ann, bob) = (principal("local:ann", Role::Admin), principal("local:bob", Role::Admin));
        let (one, two) = (plan("1"), plan("2"));
        let ask = |plan| ApprovalRequest { cluster: "c", plan, reason: "why", ticket: None };
        let (request, new) = approvals.request(&ann, ask(&one)).unwrap();
        assert!(new && !approvals.request(&ann, ask(&one)).unwrap().1);
        assert!(approvals.take_grant(&ann, ask(&one)).unwrap().is_none());
        let code = |principal: &Principal, digest: &str| {
            approvals.decide(principal, &request.id, digest, true, "").unwrap_err().code
        };
        assert_eq!(code(&ann, "1"), RefusalCode::Forbidden, "an own request");
        assert_eq!(
            code(&principal("local:ann", Role::Admin), "1"),
            RefusalCode::Forbidden,
            "an own request, in another session"
        );
        assert_eq!(code(&principal("local:eve", Role::Operator), "1"), RefusalCode::Forbidden);
        assert_eq!(code(&bob, "2"), RefusalCode::Changed, "another plan");
        let changes = approvals.change_count();
        approvals.decide(&bob, &request.id, "1", true, "").unwrap();
        assert!(approvals.change_count() > changes);
        assert_eq!(code(&bob, "1"), RefusalCode::Changed, "already decided");
        for (principal, ask) in [
            (&bob, ask(&one)),
            (&ann, ask(&two)),
            (&ann, ApprovalRequest { reason: "another", ..ask(&one) }),
            (&ann, ApprovalRequest { ticket: Some("T"), ..ask(&one) }),
            (&ann, ApprovalRequest { cluster: "d", ..ask(&one) }),
        ] {
            assert!(approvals.take_grant(principal, ask).unwrap().is_none(), "{ask:?}");
        }
        drop(approvals.take_grant(&ann, ask(&one)).unwrap().expect("approved"));
        let grant = approvals.take_grant(&ann, ask(&one)).unwrap().expect("not used yet");
        assert_eq!(grant.consume().decided_by.as_deref(), Some("local:bob"));
        assert!(approvals.take_grant(&ann, ask(&one)).unwrap().is_none(), "used already");
    }

    #[test]
    fn rejection_is_reported_once() {
        let approvals = Approvals::default();
        let (ann, bob) = (principal("local:ann", Role::Admin), principal("local:bob", Role::Admin));
        let plan = plan("1");
        let ask = ApprovalRequest { cluster: "c", plan: &plan, reason: "why", ticket: None };
        let (request, _) = approvals.request(&ann, ask).unwrap();
        approvals.decide(&bob, &request.id, "1", false, "not now").unwrap();
        let refusal = approvals.take_grant(&ann, ask).unwrap_err();
        assert_eq!(refusal.code, RefusalCode::Rejected);
        assert!(refusal.detail.contains("local:bob") && refusal.detail.contains("not now"));
        assert!(approvals.take_grant(&ann, ask).unwrap().is_none());
    }

    #[test]
    fn expired_requests_are_gone() {
        let approvals = Approvals::default();
        let (ann, bob) = (principal("local:ann", Role::Admin), principal("local:bob", Role::Admin));
        let (one, two) = (plan("1"), plan("2"));
        let ask = |plan| ApprovalRequest { cluster: "c", plan, reason: "why", ticket: None };
        let (approved, _) = approvals.request(&ann, ask(&one)).unwrap();
        approvals.decide(&bob, &approved.id, "1", true, "").unwrap();
        let (waiting, _) = approvals.request(&ann, ask(&two)).unwrap();
        approvals.requests.lock().expire();
        let refusal = approvals.decide(&bob, &waiting.id, "2", true, "").unwrap_err();
        assert_eq!(refusal.code, RefusalCode::NoApproval);
        assert!(approvals.requested_action(&ann, "c", "1").is_none());
        assert!(approvals.take_grant(&ann, ask(&one)).unwrap().is_none());
        assert_eq!(approvals.list(), []);
    }

    #[test]
    fn policy_change_invalidates_grants() {
        let approvals = Approvals::default();
        let (ann, bob) = (principal("local:ann", Role::Admin), principal("local:bob", Role::Admin));
        let plan = plan("1");
        let ask = ApprovalRequest { cluster: "c", plan: &plan, reason: "why", ticket: None };
        let (request, _) = approvals.request(&ann, ask).unwrap();
        approvals.decide(&bob, &request.id, "1", true, "").unwrap();
        let grant = approvals.take_grant(&ann, ask).unwrap().expect("approved");
        approvals.invalidate_all();
        drop(grant);
        assert!(approvals.take_grant(&ann, ask).unwrap().is_none());
        assert!(approvals.requested_action(&ann, "c", "1").is_none());
    }
}
