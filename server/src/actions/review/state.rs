//! The states of an operation, and the only function that changes them.
//!
//! ```text
//!            Execute            Start            Finish
//! Planned ───────────▶ Checking ──────▶ Running ────────▶ Finished
//!                       │    ▲             │ Stop            ▲
//!                   Ask ▼    │ Execute     ▼                 │
//!      AwaitingApproval ──▶ Approved    Stopping ────────────┘
//!                       └─▶ Rejected
//! ```
//!
//! `Withdraw` returns each of the three states of a request to `Planned`.

use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::action::job::StopReason;
use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Refusal, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::actions) enum State {
    Planned,
    AwaitingApproval(Request),
    Approved(DecidedRequest),
    Rejected(DecidedRequest),
    /// An execution request is checking the plan and the permissions. Other requests cannot use the
    /// plan or its approval meanwhile.
    Checking {
        key: IdempotencyKey,
        approval: Option<DecidedRequest>,
    },
    Running(Run),
    /// A user has stopped the job, which will end after its current batch.
    Stopping(Run),
    Finished(Run, Report),
    /// The operation is no longer valid, and the store removes it.
    Discarded,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Event {
    Execute(IdempotencyKey),
    /// The execution has ended without a result, so its idempotency key can be used again.
    Abort,
    /// The checks have found that a second person must approve.
    Ask(Request),
    Decide(Verdict, Decision),
    /// The owner takes back the request for approval.
    Withdraw,
    Start(Timestamp),
    Stop,
    Finish(Report),
    /// The operation has expired, or the policy was reloaded.
    Discard,
}

/// The key by which a repeated execution request is recognised. It is unique among the operations
/// of one user.
pub(in crate::actions) type IdempotencyKey = String;

/// A request for approval. The approval covers only this reason and ticket, and the digest of the
/// plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::actions) struct Request {
    pub(in crate::actions) reason: String,
    pub(in crate::actions) ticket: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Approve,
    Reject,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Decision {
    /// The display name of the approver.
    pub(super) by: String,
    pub(super) reason: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::actions) struct DecidedRequest {
    pub(in crate::actions) request: Request,
    pub(super) decision: Decision,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::actions) struct Run {
    pub(in crate::actions) key: IdempotencyKey,
    pub(super) approval: Option<DecidedRequest>,
    pub(super) began: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::actions) enum Report {
    Action(ExecutionResult),
    Job {
        ended: Timestamp,
        /// The reason why the job has ended early, or `None` if all items were processed.
        stop_reason: Option<StopReason>,
    },
}

/// Returns the next state. Fails if the event is not allowed in this one.
pub(super) fn transition(state: &State, event: Event) -> Result<State, Refusal> {
    Ok(match (state.clone(), event) {
        (State::Planned, Event::Execute(key)) => State::Checking {
            key,
            approval: None,
        },
        (State::Approved(approval), Event::Execute(key)) => State::Checking {
            key,
            approval: Some(approval),
        },
        (State::Rejected(DecidedRequest { decision, .. }), Event::Execute(_)) => {
            return Err(OperationRefusal::ApprovalRequestRejected {
                by: Verbatim::new(decision.by),
                reason: decision.reason.map(Verbatim::new),
            }
            .into());
        }

        (State::Checking { approval, .. }, Event::Abort) => {
            approval.map_or(State::Planned, State::Approved)
        }
        // The operation returns to `Planned`, without its request for approval. A running operation
        // has used up its approval, and a rejection is reported to the owner only once.
        (State::Running(_) | State::Rejected(_), Event::Abort) => State::Planned,

        (State::Checking { approval: None, .. }, Event::Ask(request)) => {
            State::AwaitingApproval(request)
        }
        (State::AwaitingApproval(request), Event::Decide(verdict, decision)) => {
            let decided = DecidedRequest { request, decision };
            match verdict {
                Verdict::Approve => State::Approved(decided),
                Verdict::Reject => State::Rejected(decided),
            }
        }
        (state, Event::Decide(..)) => return Err(undecidable(&state)),
        (State::AwaitingApproval(_) | State::Approved(_) | State::Rejected(_), Event::Withdraw) => {
            State::Planned
        }
        (_, Event::Withdraw) => return Err(OperationRefusal::ApprovalRequestMissing.into()),

        (State::Checking { key, approval }, Event::Start(began)) => State::Running(Run {
            key,
            approval,
            began,
        }),
        (State::Running(run) | State::Stopping(run), Event::Stop) => State::Stopping(run),
        (finished @ State::Finished(..), Event::Stop) => finished,
        (_, Event::Stop) => return Err(OperationRefusal::JobNotStarted.into()),
        (State::Running(run) | State::Stopping(run), Event::Finish(report)) => {
            State::Finished(run, report)
        }

        (state, Event::Discard) if state.run().is_some() => state,
        (_, Event::Discard) => State::Discarded,

        (
            _,
            Event::Execute(_) | Event::Abort | Event::Ask(_) | Event::Start(_) | Event::Finish(_),
        ) => return Err(OperationRefusal::PlanMissing.into()),
    })
}

fn undecidable(state: &State) -> Refusal {
    match state.decided_request() {
        Some(decided) => OperationRefusal::AlreadyDecided {
            by: Verbatim::new(&decided.decision.by),
        },
        None => OperationRefusal::ApprovalRequestMissing,
    }
    .into()
}

impl State {
    /// Returns the details of the run, or `None` until the operation has started.
    pub(in crate::actions) fn run(&self) -> Option<&Run> {
        match self {
            Self::Running(run) | Self::Stopping(run) | Self::Finished(run, _) => Some(run),
            _ => None,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self, Self::Running(_) | Self::Stopping(_))
    }

    pub(super) fn key(&self) -> Option<&IdempotencyKey> {
        match self {
            Self::Checking { key, .. } => Some(key),
            other => other.run().map(|run| &run.key),
        }
    }

    /// Returns the request for approval, even if the operation has started since.
    pub(in crate::actions) fn request(&self) -> Option<&Request> {
        match self {
            Self::AwaitingApproval(request) => Some(request),
            other => other.decided_request().map(|decided| &decided.request),
        }
    }

    pub(super) fn decided_request(&self) -> Option<&DecidedRequest> {
        match self {
            Self::Approved(decided) | Self::Rejected(decided) => Some(decided),
            Self::Checking { approval, .. } => approval.as_ref(),
            other => other.run()?.approval.as_ref(),
        }
    }

    /// Whether approval was requested, and the operation has not started since.
    pub(super) fn is_request(&self) -> bool {
        self.request().is_some() && self.run().is_none()
    }
}

impl From<&ExecuteRequest> for Request {
    fn from(request: &ExecuteRequest) -> Self {
        Self {
            reason: request.reason.trim().to_owned(),
            ticket: request
                .ticket
                .as_deref()
                .map(|ticket| ticket.trim().to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::RefusalCode;

    use super::*;

    fn request() -> Request {
        Request {
            reason: "why".into(),
            ticket: None,
        }
    }

    fn decided() -> DecidedRequest {
        DecidedRequest {
            request: request(),
            decision: Decision {
                by: "bob".into(),
                reason: Some("not now".into()),
            },
        }
    }

    fn report() -> Report {
        Report::Job {
            ended: Timestamp(2),
            stop_reason: None,
        }
    }

    /// Returns each state with the name that it has in `TABLE`. A `+` in the name means that the
    /// state has an approval.
    fn states() -> Vec<(&'static str, State)> {
        let checking = |approval| State::Checking {
            key: "k".into(),
            approval,
        };
        let run = |approval| Run {
            key: "k".into(),
            approval,
            began: Timestamp(1),
        };

        vec![
            ("planned", State::Planned),
            ("awaiting", State::AwaitingApproval(request())),
            ("approved", State::Approved(decided())),
            ("rejected", State::Rejected(decided())),
            ("checking", checking(None)),
            ("checking+", checking(Some(decided()))),
            ("running", State::Running(run(None))),
            ("running+", State::Running(run(Some(decided())))),
            ("stopping", State::Stopping(run(None))),
            ("stopping+", State::Stopping(run(Some(decided())))),
            ("finished", State::Finished(run(None), report())),
            ("finished+", State::Finished(run(Some(decided())), report())),
            ("discarded", State::Discarded),
        ]
    }

    /// The expected transitions. A `-` means that the event is refused in that state.
    const TABLE: &str = "
                  execute   abort    ask      approve  reject   start    stop      finish    discard    withdraw
        planned   checking  -        -        -        -        -        -         -         discarded  -
        awaiting  -         -        -        approved rejected -        -         -         discarded  planned
        approved  checking+ -        -        -        -        -        -         -         discarded  planned
        rejected  -         planned  -        -        -        -        -         -         discarded  planned
        checking  -         planned  awaiting -        -        running  -         -         discarded  -
        checking+ -         approved -        -        -        running+ -         -         discarded  -
        running   -         planned  -        -        -        -        stopping  finished  running    -
        running+  -         planned  -        -        -        -        stopping+ finished+ running+   -
        stopping  -         -        -        -        -        -        stopping  finished  stopping   -
        stopping+ -         -        -        -        -        -        stopping+ finished+ stopping+  -
        finished  -         -        -        -        -        -        finished  -         finished   -
        finished+ -         -        -        -        -        -        finished+ -         finished+  -
        discarded -         -        -        -        -        -        -         -         discarded  -";

    fn state(name: &str) -> State {
        let found = states().into_iter().find(|(known, _)| *known == name);
        found.unwrap_or_else(|| panic!("no state {name}")).1
    }

    fn event(name: &str) -> Event {
        match name {
            "execute" => Event::Execute("k".into()),
            "abort" => Event::Abort,
            "ask" => Event::Ask(request()),
            "approve" => Event::Decide(Verdict::Approve, decided().decision),
            "reject" => Event::Decide(Verdict::Reject, decided().decision),
            "withdraw" => Event::Withdraw,
            "start" => Event::Start(Timestamp(1)),
            "stop" => Event::Stop,
            "finish" => Event::Finish(report()),
            "discard" => Event::Discard,
            other => panic!("no event {other}"),
        }
    }

    #[test]
    fn transitions_match_the_table() {
        let mut rows = TABLE.trim().lines().map(str::split_whitespace);
        let events: Vec<&str> = rows.next().unwrap().collect();
        let mut cases = 0;

        for mut row in rows {
            let from = row.next().unwrap();

            for (name, to) in events.iter().zip(row) {
                let expected = (to != "-").then(|| state(to));
                assert_eq!(
                    transition(&state(from), event(name)).ok(),
                    expected,
                    "{from}, {name}"
                );
                cases += 1;
            }
        }

        assert_eq!(cases, states().len() * events.len());
    }

    #[test]
    fn refused_events_say_why() {
        for (from, name, code, words) in [
            (
                "rejected",
                "execute",
                RefusalCode::Rejected,
                "bob rejected this (not now)",
            ),
            (
                "running",
                "execute",
                RefusalCode::UnknownPlan,
                "start the action again",
            ),
            (
                "approved",
                "reject",
                RefusalCode::Changed,
                "bob has already approved or rejected",
            ),
            (
                "planned",
                "approve",
                RefusalCode::NoApproval,
                "does not exist",
            ),
            ("awaiting", "stop", RefusalCode::Changed, "not started"),
        ] {
            let refusal = transition(&state(from), event(name)).unwrap_err();
            assert_eq!(refusal.code, code, "{from}, {name}");
            assert!(refusal.to_string().contains(words), "{refusal}");
        }
    }
}
