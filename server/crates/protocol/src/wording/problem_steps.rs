//! The steps in the course of a problem. Redact blockers and actions first.

use super::event::{action, changes_znodes};
use crate::action::audit::{AuditKind, AuditOutcome};
use crate::fact::Verbatim;
use crate::finding::holds::HoldStart;
use crate::history::event::EventNote;
use crate::history::problem::{Blocker, HoldEnd, ProblemRow, ProblemState, ProblemStep, StepKind};
use crate::{Event, Timestamp, ZnodePath};

impl ProblemRow {
    /// Returns the steps of the problem's most recent occurrence, built from all blockers and
    /// actions of that occurrence.
    pub fn steps(&self, blockers: &[Blocker], actions: &[Event]) -> Vec<ProblemStep> {
        let mut steps: Vec<ProblemStep> = blockers.iter().flat_map(hold_steps).collect();

        // The start of a hold is also the start of its lock's problem. A deadlock begins later
        // than its holds, with the wait that closes the cycle.
        let is_explained = |began: &Timestamp| {
            let is_hold_start = self.cycle.is_empty() && steps.iter().any(|step| step.at <= *began);
            is_hold_start || self.since == Some(*began)
        };
        let began = self.began.filter(|began| !is_explained(began));

        steps.extend(began.map(|at| step(at, StepKind::Began, "Began")));
        steps.extend(
            self.since
                .map(|at| step(at, StepKind::Detected, "Detected")),
        );
        steps.extend(
            actions
                .iter()
                .filter_map(|event| action_step(event, self.other_subject(event))),
        );
        steps.extend(self.until.map(|at| {
            match self.state {
                ProblemState::Unwatched => step(at, StepKind::Unwatched, "No longer watched"),
                ProblemState::EndedBySetting => {
                    step(at, StepKind::EndedBySetting, "Ended by a setting")
                }
                ProblemState::Dismissed => step(at, StepKind::Dismissed, "Dismissed"),
                _ => ProblemStep {
                    after: self.ended_after,
                    note: self
                        .ended_after
                        .map(|_| "the console had no live data then".to_owned()),
                    ..step(at, StepKind::Resolved, "Resolved")
                },
            }
        }));

        // Duplicate steps are removed, because an eviction has one event for each lock.
        steps.sort_by_key(|step| (step.at, step.kind));
        steps.dedup();
        steps
    }

    /// Returns the lock or znode of an action, unless it is the one that the problem's title names.
    fn other_subject<'a>(&'a self, action: &'a Event) -> Option<&'a ZnodePath> {
        let path = action.path.as_ref()?;
        if self
            .finding
            .about
            .path()
            .is_some_and(|own| path.is_within(own))
        {
            return None;
        }

        let locks = self
            .finding
            .locks()
            .into_iter()
            .filter(|lock| path.is_within(lock));
        locks.max_by_key(|lock| lock.depth()).or(Some(path))
    }
}

fn step(at: Timestamp, kind: StepKind, label: impl Into<String>) -> ProblemStep {
    ProblemStep {
        at,
        after: None,
        kind,
        label: label.into(),
        note: None,
    }
}

fn hold_steps(blocker: &Blocker) -> Vec<ProblemStep> {
    let client = blocker.client.label();
    let lock = blocker.lock.name();
    let verb = match blocker.start {
        HoldStart::Acquired => "acquired",
        HoldStart::Queued => "requested",
        HoldStart::Found => "was first seen holding",
        HoldStart::Oldest => "became the oldest holder of",
    };

    let mut steps = vec![step(
        blocker.since,
        StepKind::Began,
        format!("{client} {verb} {lock}"),
    )];
    match blocker.end {
        Some(HoldEnd::Left) => {
            let label = format!("{client} left {lock}");
            steps.push(step(blocker.until, StepKind::HolderLeft, label));
        }
        Some(HoldEnd::Expired) => {
            let label = format!("{client} lost {lock} when its session expired");
            steps.push(ProblemStep {
                note: Some("it may still be working without the lock".to_owned()),
                ..step(blocker.until, StepKind::HolderExpired, label)
            });
        }
        Some(HoldEnd::ReleasedElsewhere) => {
            let label = format!("A user of another console released {lock} from {client} by force");
            steps.push(step(blocker.until, StepKind::Action, label));
        }
        None | Some(HoldEnd::NotSeen | HoldEnd::Released { .. }) => {}
    }
    steps
}

fn action_step(event: &Event, subject: Option<&ZnodePath>) -> Option<ProblemStep> {
    let EventNote::Action {
        kind,
        user,
        outcome,
        reason,
        detail,
    } = event.fact()?
    else {
        return None;
    };

    let user = user.as_ref().map_or("local user", Verbatim::text);
    let reason = reason.as_ref().map(|reason| reason.text().to_owned());
    let note = reason.or_else(|| detail.as_ref().map(ToString::to_string));

    let step_kind = match outcome {
        _ if !changes_znodes(*kind) => StepKind::Administration,
        Some(AuditOutcome::Done) => StepKind::Action,
        _ => StepKind::Attempt,
    };
    let (label, note) = action(*kind, user, *outcome, note);

    // An eviction is about a session, whichever locks it frees.
    let label = match subject.filter(|_| changes_znodes(*kind) && *kind != AuditKind::Evict) {
        Some(subject) => format!("{label} ({subject})"),
        None => label,
    };

    Some(ProblemStep {
        note,
        ..step(event.at, step_kind, label)
    })
}

#[cfg(all(test, feature = "facts"))]
mod tests {
    use super::*;
    use crate::action::audit::AuditDetail;
    use crate::action::refusal::ExecutionRefusal;

    fn step_of(kind: AuditKind, outcome: AuditOutcome, detail: Option<AuditDetail>) -> ProblemStep {
        let note = EventNote::Action {
            kind,
            user: Some(Verbatim::new("ann")),
            outcome: Some(outcome),
            reason: None,
            detail: detail.map(Into::into),
        };
        let event = Event::of_note(1, Timestamp(0), None, note);

        action_step(&event, None).unwrap()
    }

    #[test]
    fn only_an_action_that_took_effect_counts() {
        let kind = |kind, outcome| step_of(kind, outcome, None).kind;

        assert_eq!(
            kind(AuditKind::Release, AuditOutcome::Done),
            StepKind::Action
        );
        assert_eq!(
            kind(AuditKind::Release, AuditOutcome::Refused),
            StepKind::Attempt
        );
        assert_eq!(
            kind(AuditKind::Release, AuditOutcome::Unknown),
            StepKind::Attempt
        );
        assert_eq!(
            kind(AuditKind::Mute, AuditOutcome::Done),
            StepKind::Administration
        );
    }

    #[test]
    fn failed_release_is_followed_by_its_cause() {
        let refusal = ExecutionRefusal::AclForbids.into();
        let cause = AuditDetail::Refused { refusal };

        let step = step_of(AuditKind::Release, AuditOutcome::Refused, Some(cause));
        assert_eq!(step.label, "Release failed");
        assert!(step.note.unwrap().starts_with("the ACL does not allow"));
    }
}
