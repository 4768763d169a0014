//! Follows the target of a review, to keep its plan up to date.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::view::{LockDetail, QueueDetail};
use zooscope_protocol::{Action, Content, View};

use crate::browser::{scoped_interval, throttled};
use crate::components::change_count;
use crate::memo::memo;
use crate::state::{
    ActionReview, ClusterState, Stage, ViewHandle, expected_member, use_cluster_view,
};

/// Plans expire after two minutes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// Plans again when the lock or item changes, and before the plan expires.
pub(super) fn replan_on_change(
    review: StoredValue<ActionReview>,
    stage: RwSignal<Stage>,
    plan: impl Fn() + Copy + 'static,
) -> ViewHandle {
    let target = use_cluster_view(move || {
        let review = review.read_value();
        let view = match &review.action {
            Action::Release(_) | Action::Revoke(_) => View::Lock {
                path: review.scope.clone(),
            },
            Action::Evict(owner) => View::Session {
                session: owner.session,
            },
            _ => View::Node {
                path: review.target_path().clone(),
            },
        };
        Some((review.cluster.clone(), view))
    });

    // Consumers may take an item without changing its znode.
    let queue = use_cluster_view(move || {
        let ActionReview {
            cluster,
            action,
            scope,
            ..
        } = review.get_value();

        let is_on_lock = matches!(
            action,
            Action::Release(_) | Action::Revoke(_) | Action::Evict(_) | Action::Fix(_)
        );
        let view = View::Queue {
            path: scope,
            start: 0,
            limit: 1,
        };
        (!is_on_lock).then_some((cluster, view))
    });

    let in_flight = queue.select(move |detail: &QueueDetail| {
        detail.queue.as_ref().and_then(|queue| queue.in_flight)
    });

    // Plan again after a connection loss.
    let cluster = expect_context::<ClusterState>();
    let is_connected = memo(move |_| cluster.disabled_reason.with(Option::is_none));

    let changes = change_count(move || {
        target.with(|_| ());
        in_flight.get();
        is_connected.get();
    });

    // A job skips what has changed, so its plan stays valid.
    let is_plan_shown = move || {
        let is_action = |stage: &Stage| match stage {
            Stage::Ready(body) | Stage::Changed(body, _) => !body.plan.is_job(),
            _ => false,
        };
        stage.try_with_untracked(is_action) == Some(true)
    };

    let replan = move || {
        if is_plan_shown() {
            plan();
        }
    };

    // Don't wait for a busy lock to become quiet.
    let replan_soon = throttled(replan);
    Effect::new(move || {
        if changes.get() == 0 || !is_plan_shown() || !is_connected.get_untracked() {
            return;
        }

        // The target is gone, so there is nothing to plan.
        if review.with_value(|review| is_target_gone(target, review)) {
            stage.update(|stage| {
                if let Stage::Ready(plan) | Stage::Changed(plan, _) = stage {
                    *stage = Stage::Gone(plan.clone());
                }
            });
        } else {
            replan_soon();
        }
    });
    scoped_interval(replan, REFRESH_INTERVAL);

    target
}

/// Whether the target was deleted or replaced. Items are exempt, because the server follows them to their new znodes.
fn is_target_gone(target: ViewHandle, review: &ActionReview) -> bool {
    if matches!(
        review.action,
        Action::Requeue(_) | Action::DeadLetter(_) | Action::Delete(_)
    ) {
        return false;
    }
    let Some(seen) = &review.seen else {
        return false;
    };

    let is_gone = |content: Option<&Content>| match content {
        Some(Content::Lock(detail)) => {
            let mut holders = detail.holders.iter();
            holders.all(|holder| holder.czxid != seen.czxid)
        }
        Some(Content::Node(Some(node))) => node.stat.czxid != seen.czxid,
        Some(Content::Node(None)) => true,
        _ => false,
    };

    untrack(|| target.with(is_gone))
}

/// The review for releasing the next holder, if there is exactly one.
pub(super) fn successor(target: ViewHandle, review: ActionReview) -> Option<ActionReview> {
    if !matches!(review.action, Action::Release(_)) {
        return None;
    }

    let holders = untrack(|| target.read(|detail: &LockDetail| detail.holders.clone()))?;
    let [holder] = holders.as_slice() else {
        return None;
    };

    let seen = expected_member(holder);
    Some(ActionReview {
        action: Action::Release(seen.target()),
        seen: Some(seen),
        ..review
    })
}
