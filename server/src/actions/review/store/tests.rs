use std::time::Duration;

use zooscope_protocol::action::ExecutionResult;
use zooscope_protocol::{Plan, RefusalCode, RevisionId, Role};

use super::*;
use crate::access::tests::principal;
use crate::actions::plan::job::tests::job;
use crate::actions::review::state::{Decision, Verdict};

const ANN: Owner<'static> = Owner {
    subject: "ann",
    cluster: "c",
};

pub(in crate::actions) fn action(digest: &str) -> ReviewedPlan {
    let plan = Plan {
        digest: digest.into(),
        ..crate::audit::tests::plan("/a/b")
    };
    ReviewedPlan::Action(Arc::new(plan), Default::default())
}

fn job_of(digest: &str, size: usize) -> ReviewedPlan {
    ReviewedPlan::Job(Arc::new(job(digest, &vec!["/q/item"; size])))
}

fn add(store: &Store, plan: ReviewedPlan) {
    store.add(Operation::new(&principal("ann", Role::Admin), "c", plan));
}

fn store_with(plan: ReviewedPlan) -> Arc<Store> {
    let store = Arc::default();
    add(&store, plan);
    store
}

/// Returns one store with an action and one with a job. Both plans have the digest `1`.
fn both_kinds() -> [Arc<Store>; 2] {
    [action("1"), job_of("1", 3)].map(store_with)
}

fn request(key: &str) -> ExecuteRequest {
    ExecuteRequest {
        reason: "why".into(),
        idempotency_key: key.into(),
        ..ExecuteRequest::default()
    }
}

#[track_caller]
fn reservation(store: &Arc<Store>, digest: &str, request: &ExecuteRequest) -> Reservation {
    match store.reserve(ANN, digest, request) {
        Ok(Admission::New(reservation)) => reservation,
        other => panic!("{other:?}"),
    }
}

/// Tries to reserve Ann's plan with this digest under the idempotency key `key`, and returns the
/// code of the refusal.
#[track_caller]
fn refusal(store: &Arc<Store>, digest: &str, key: &str) -> RefusalCode {
    store.reserve(ANN, digest, &request(key)).unwrap_err().code
}

fn started(store: &Arc<Store>, digest: &str, key: &str) -> Reservation {
    let mut reservation = reservation(store, digest, &request(key));
    reservation.start().unwrap();
    reservation
}

/// Requests approval for a plan, and returns the ID of the request.
fn ask(store: &Arc<Store>, digest: &str) -> Result<String, RefusalCode> {
    let request = request("ask");
    match reservation(store, digest, &request).ask((&request).into()) {
        Ok(Asked::New(operation) | Asked::Before(operation)) => Ok(operation.id.clone()),
        Err(refusal) => Err(refusal.code),
    }
}

fn decide(store: &Arc<Store>, digest: &str, verdict: Verdict) {
    let decision = Decision {
        by: "bob".into(),
        reason: None,
    };
    let id = ask(store, digest).unwrap();
    store.apply(&id, Event::Decide(verdict, decision)).unwrap();
}

fn result(outcome: Outcome) -> Report {
    Report::Action(ExecutionResult {
        outcome,
        refusal: None,
        revision: RevisionId(1),
        audit_id: "a".into(),
        created: None,
        gone: None,
    })
}

/// Expires the operations as if it were `seconds` from now. The calls do not add up.
fn pass(store: &Store, seconds: u64) {
    store.with(|operations| operations.expire(Instant::now() + Duration::from_secs(seconds)));
}

fn digests(store: &Store) -> Vec<String> {
    let all = store.matching(|_| true);
    all.iter().map(|known| known.digest.clone()).collect()
}

#[test]
fn plan_belongs_to_one_user_and_one_cluster() {
    for store in both_kinds() {
        let id = store.matching(|_| true)[0].id.clone();

        for name in ["1", &id] {
            for (subject, cluster) in [("bob", "c"), ("ann", "d")] {
                let other = store.reserve(Owner { subject, cluster }, name, &request("k"));
                assert_eq!(other.unwrap_err().code, RefusalCode::UnknownPlan);
            }

            reservation(&store, name, &request("k"));
        }
    }
}

#[test]
fn idempotency_key_executes_once_unless_abandoned() {
    let store = store_with(action("1"));
    add(&store, action("2"));

    let first = started(&store, "1", "k");
    assert_eq!(refusal(&store, "1", "k"), RefusalCode::Running);
    assert_eq!(refusal(&store, "1", "other"), RefusalCode::UnknownPlan);
    drop(first);

    started(&store, "1", "k").finish(result(Outcome::Done));
    let Ok(Admission::Repeated(done)) = store.reserve(ANN, "1", &request("k")) else {
        panic!("the first result")
    };
    assert!(matches!(&done.state, State::Finished(_, report) if *report == result(Outcome::Done)));

    assert_eq!(refusal(&store, "1", "other"), RefusalCode::UnknownPlan);
    assert_eq!(refusal(&store, "2", "k"), RefusalCode::BadRequest);
}

#[test]
fn refused_action_runs_again_unless_the_policy_changed() {
    let store = store_with(action("1"));
    started(&store, "1", "first").finish(result(Outcome::Refused));

    let second = started(&store, "1", "second");
    store.discard_all();
    second.finish(result(Outcome::Refused));

    assert_eq!(refusal(&store, "1", "third"), RefusalCode::UnknownPlan);
    for key in ["first", "second"] {
        let again = store.reserve(ANN, "1", &request(key));
        assert!(matches!(again, Ok(Admission::Repeated(_))), "{key}");
    }
}

#[test]
fn job_starts_once_also_if_it_crashes() {
    let store = store_with(job_of("1", 3));
    let running = started(&store, "1", "k");
    assert!(matches!(
        store.reserve(ANN, "1", &request("k")),
        Ok(Admission::Repeated(_))
    ));
    assert_eq!(refusal(&store, "1", "other"), RefusalCode::BadRequest);

    assert!(!running.is_stopping());
    store.apply(&running.operation.id, Event::Stop).unwrap();
    assert!(running.is_stopping());

    drop(running);
    assert_eq!(refusal(&store, "1", "other"), RefusalCode::BadRequest);
    assert!(matches!(
        store.matching(|_| true)[0].state,
        State::Finished(..)
    ));
}

#[test]
fn job_that_is_planned_again_does_not_run_twice_at_once() {
    let store = store_with(job_of("1", 3));
    let _running = started(&store, "1", "k");

    add(&store, job_of("1", 3));
    assert_eq!(refusal(&store, "1", "other"), RefusalCode::BadRequest);
}

#[test]
fn approval_is_bound_to_request_and_used_once() {
    for store in both_kinds() {
        assert_eq!(ask(&store, "1"), ask(&store, "1"), "it is requested once");
        assert_eq!(reservation(&store, "1", &request("k")).approver(), None);
        decide(&store, "1", Verdict::Approve);

        let other_reason = ExecuteRequest {
            reason: "another".into(),
            ..request("k")
        };
        let other_ticket = ExecuteRequest {
            ticket: Some("T".into()),
            ..request("k")
        };
        add(&store, action("2"));

        for (digest, other) in [
            ("1", other_reason),
            ("1", other_ticket),
            ("2", request("k")),
        ] {
            assert_eq!(
                reservation(&store, digest, &other).approver(),
                None,
                "{other:?}"
            );
        }

        // A failed check does not use up the approval.
        assert_eq!(
            reservation(&store, "1", &request("k")).approver(),
            Some("bob")
        );
        let running = started(&store, "1", "k");
        assert_eq!(running.approver(), Some("bob"));

        let plan = running.plan.clone();
        drop(running);
        add(&store, plan);
        assert_eq!(reservation(&store, "1", &request("again")).approver(), None);
    }
}

#[test]
fn rejection_is_reported_once() {
    for store in both_kinds() {
        decide(&store, "1", Verdict::Reject);

        assert_eq!(refusal(&store, "1", "k"), RefusalCode::Rejected);
        assert_eq!(reservation(&store, "1", &request("k")).approver(), None);
    }
}

#[test]
fn later_request_never_has_the_id_of_an_earlier_one() {
    for store in both_kinds() {
        let rejected = ask(&store, "1").unwrap();
        decide(&store, "1", Verdict::Reject);
        assert_eq!(refusal(&store, "1", "k"), RefusalCode::Rejected);

        assert!(store.matching(|known| known.id == rejected).is_empty());
        assert_ne!(ask(&store, "1").unwrap(), rejected);
    }

    // The start has used up the approval, but the action has no result.
    let store = store_with(action("1"));
    let used = ask(&store, "1").unwrap();
    decide(&store, "1", Verdict::Approve);
    drop(started(&store, "1", "k"));

    assert_ne!(ask(&store, "1").unwrap(), used);
}

#[test]
fn plans_and_requests_expire_but_started_operations_stay() {
    let store = store_with(action("action"));
    add(&store, job_of("job", 1));
    for digest in ["approved", "running", "waiting"] {
        add(&store, action(digest));
    }

    decide(&store, "approved", Verdict::Approve);
    ask(&store, "waiting").unwrap();
    let _running = started(&store, "running", "k");

    for (seconds, expected) in [
        (110, "action approved job running waiting"),
        (120, "approved job running waiting"),
        (300, "approved running waiting"),
        (600, "running"),
    ] {
        pass(&store, seconds);
        let mut left = digests(&store);
        left.sort();
        assert_eq!(left.join(" "), expected, "after {seconds} s");
    }
}

#[test]
fn later_requests_for_a_plan_expire_with_the_first() {
    for store in both_kinds() {
        let deadline = |reason: &str| {
            let request = ExecuteRequest {
                reason: reason.into(),
                ..request("k")
            };
            match reservation(&store, "1", &request).ask((&request).into()) {
                Ok(Asked::New(operation)) => operation.lifetime.deadline,
                other => panic!("{other:?}"),
            }
        };

        let first = deadline("one");
        assert_eq!(deadline("two"), first);

        let plan = store.matching(|_| true)[0].plan.clone().unwrap();
        add(&store, plan);
        assert!(deadline("after a new plan") > first);
    }
}

#[test]
fn plan_does_not_expire_during_its_checks() {
    for store in both_kinds() {
        let mut checking = reservation(&store, "1", &request("k"));
        pass(&store, 600);
        checking.start().unwrap();
    }

    // A failed check does not extend the lifetime of the operation.
    for store in both_kinds() {
        let checking = reservation(&store, "1", &request("k"));
        let deadline = checking.operation.lifetime.deadline;
        drop(checking);

        store.with(|operations| operations.expire(deadline));
        assert_eq!(refusal(&store, "1", "k"), RefusalCode::UnknownPlan);
    }
}

#[test]
fn policy_change_discards_an_approval_during_its_checks() {
    for store in both_kinds() {
        decide(&store, "1", Verdict::Approve);
        let mut checking = reservation(&store, "1", &request("k"));

        store.discard_all();
        assert_eq!(checking.start().unwrap_err().code, RefusalCode::UnknownPlan);

        drop(checking);
        assert_eq!(refusal(&store, "1", "k"), RefusalCode::UnknownPlan);
    }
}

#[test]
fn oldest_plans_and_results_are_removed_above_the_limits() {
    let store = Arc::<Store>::default();
    for number in 0..=MAX_FINISHED_ACTIONS {
        let digest = format!("finished-{number}");
        add(&store, action(&digest));
        started(&store, &digest, &digest).finish(result(Outcome::Done));
    }
    for number in 0..=MAX_PLANNED_ACTIONS {
        add(&store, action(&format!("planned-{number}")));
    }
    for number in 0..=MAX_JOBS {
        add(&store, job_of(&format!("job-{number}"), 1));
    }

    let left = digests(&store);
    assert_eq!(
        left.len(),
        MAX_FINISHED_ACTIONS + MAX_PLANNED_ACTIONS + MAX_JOBS
    );
    // Each kind had one operation too many, so its oldest, number 0, is gone.
    assert!(left.iter().all(|digest| !digest.ends_with("-0")));
}

#[test]
fn large_plans_push_out_only_large_plans() {
    let store = store_with(action("small"));
    for digest in ["1", "2", "3"] {
        store.add(Operation {
            plan_bytes: MAX_PLANNED_BYTES / 2,
            ..Operation::new(&principal("ann", Role::Admin), "c", action(digest))
        });
    }

    let mut left = digests(&store);
    left.sort();
    assert_eq!(left, ["2", "3", "small"]);
}

#[test]
fn large_jobs_push_out_plans_but_not_requests() {
    let large = Arc::new(job("large", &vec!["/q/item"; MAX_REQUESTED_JOB_ITEMS - 1]));
    let store = store_with(job_of("requested", 2));
    ask(&store, "requested").unwrap();

    add(&store, ReviewedPlan::Job(large.clone()));
    assert_eq!(ask(&store, "large"), Err(RefusalCode::TooMany));

    add(&store, job_of("small", 1));
    let bob = principal("bob", Role::Admin);
    store.add(Operation::new(&bob, "c", ReviewedPlan::Job(large)));

    let mut left = digests(&store);
    left.sort();
    assert_eq!(left, ["large", "requested", "small"]);
}

#[test]
fn requests_are_refused_above_the_limits() {
    let as_action: fn(&str) -> ReviewedPlan = action;
    let as_job: fn(&str) -> ReviewedPlan = |digest| job_of(digest, 1);

    for (plan, limit) in [
        (as_action, MAX_REQUESTS_PER_USER),
        (as_job, MAX_REQUESTED_JOBS_PER_USER),
    ] {
        let store = Arc::<Store>::default();

        for number in 0..=limit {
            add(&store, plan(&number.to_string()));
            let refusal = ask(&store, &number.to_string()).err();
            assert_eq!(refusal, (number == limit).then_some(RefusalCode::TooMany));
        }
    }
}

/// Plans a job as `subject`. Returns whether the request for its approval was accepted.
fn can_request(store: &Arc<Store>, subject: &str, digest: &str, size: usize) -> bool {
    let owner = principal(subject, Role::Admin);
    store.add(Operation::new(&owner, "c", job_of(digest, size)));

    let request = request("ask");
    match store.reserve(Owner { subject, ..ANN }, digest, &request) {
        Ok(Admission::New(mut reservation)) => reservation.ask((&request).into()).is_ok(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn one_user_cannot_take_all_room_for_requested_jobs() {
    let store = Arc::<Store>::default();
    let own = (0..MAX_REQUESTED_JOBS).filter(|n| can_request(&store, "ann", &n.to_string(), 1));
    assert_eq!(own.count(), MAX_REQUESTED_JOBS_PER_USER);

    let others = (0..MAX_REQUESTED_JOBS).filter(|n| can_request(&store, &n.to_string(), "1", 1));
    assert_eq!(
        others.count(),
        MAX_REQUESTED_JOBS - MAX_REQUESTED_JOBS_PER_USER
    );

    let store = Arc::<Store>::default();
    assert!(can_request(
        &store,
        "ann",
        "1",
        MAX_REQUESTED_JOB_ITEMS_PER_USER
    ));
    assert!(!can_request(&store, "ann", "2", 1));
    assert!(can_request(
        &store,
        "bob",
        "1",
        MAX_REQUESTED_JOB_ITEMS_PER_USER
    ));
    assert!(!can_request(&store, "eve", "1", 1));
}

#[test]
fn rejected_requests_free_their_room_and_stay_bounded() {
    let store = Arc::<Store>::default();

    for number in 0..2 * MAX_JOBS {
        let digest = number.to_string();
        add(&store, job_of(&digest, 1));
        decide(&store, &digest, Verdict::Reject);
    }

    assert_eq!(digests(&store).len(), MAX_JOBS);
}

#[test]
fn start_enforces_the_limit_of_running_jobs() {
    let store = Arc::<Store>::default();
    let mut running = Vec::new();

    for number in 0..=MAX_RUNNING_JOBS {
        let digest = number.to_string();
        add(&store, job_of(&digest, 1));

        let mut reservation = reservation(&store, &digest, &request(&digest));
        let refusal = reservation.start().err().map(|refusal| refusal.code);
        assert_eq!(
            refusal,
            (number == MAX_RUNNING_JOBS).then_some(RefusalCode::TooMany)
        );
        running.push(reservation);
    }

    add(&store, action("action"));
    started(&store, "action", "k");
}

#[test]
fn only_requests_and_started_jobs_wake_the_streams() {
    let store = store_with(action("plain"));
    started(&store, "plain", "k").finish(result(Outcome::Done));
    add(&store, job_of("1", 1));
    assert_eq!(store.change_count(), 0);

    ask(&store, "1").unwrap();
    assert_eq!(store.change_count(), 1);

    pass(&store, 600);
    assert_eq!(store.change_count(), 2);
}
