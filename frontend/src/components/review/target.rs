//! Follows the target of a review, to keep its plan up to date.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::stream::view::{LockDetail, QueueDetail, SessionDetail};
use zooscope_protocol::{Action, Node};

use crate::browser::{scoped_interval, throttled};
use crate::components::change_count;
use crate::state::{
    ActionReview, ClusterState, Stage, ViewHandle, expected_member, use_cluster_view, views,
};

/// How often the plan is renewed. Plans expire after two minutes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// The subscriptions that watch the target of an action. At most one of them has content.
#[derive(Clone, Copy)]
pub(super) struct TargetViews {
    pub(super) lock: ViewHandle<LockDetail>,
    pub(super) node: ViewHandle<Option<Box<Node>>>,
    session: ViewHandle<SessionDetail>,
}

impl TargetViews {
    fn follow(review: StoredValue<ActionReview>) -> Self {
        let lock = use_cluster_view(move || {
            let review = review.read_value();
            let path = review.scope.clone();
            matches!(review.action, Action::Release(_) | Action::Revoke(_))
                .then(|| (review.cluster.clone(), views::Lock { path }))
        });

        let session = use_cluster_view(move || {
            let review = review.read_value();
            let Action::Evict(owner) = &review.action else {
                return None;
            };
            let session = owner.session;
            Some((review.cluster.clone(), views::Session { session }))
        });

        let node = use_cluster_view(move || {
            let review = review.read_value();
            if matches!(
                review.action,
                Action::Release(_) | Action::Revoke(_) | Action::Evict(_)
            ) {
                return None;
            }
            let path = review.target_path().clone();
            Some((review.cluster.clone(), views::Node { path }))
        });

        Self {
            lock,
            node,
            session,
        }
    }
}

/// Plans again when the lock or item changes, and before the plan expires.
pub(super) fn replan_on_change(
    review: StoredValue<ActionReview>,
    stage: RwSignal<Stage>,
    plan: impl Fn() + Copy + 'static,
) -> TargetViews {
    let target = TargetViews::follow(review);

    // The queue is watched too, because a consumer may take an item without changing its znode.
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
        let view = views::Queue {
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
    let is_connected = Memo::new(move |_| cluster.disabled_reason.with(Option::is_none));

    let changes = change_count(move || {
        target.lock.track();
        target.node.track();
        target.session.track();
        in_flight.get();
        is_connected.get();
    });

    // Only single actions are planned again. A job skips what has changed, so its plan stays valid.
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

    // Replanning is throttled and not debounced, because a busy lock may never become quiet.
    let replan_soon = throttled(replan);
    Effect::new(move || {
        // A count of 0 is the first run of this effect, before anything has changed.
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

/// Whether the target was deleted or replaced. Items are exempt, because the server follows them to
/// their new znodes.
fn is_target_gone(target: TargetViews, review: &ActionReview) -> bool {
    if matches!(
        review.action,
        Action::Requeue(_) | Action::DeadLetter(_) | Action::Delete(_)
    ) {
        return false;
    }
    let Some(seen) = &review.seen else {
        return false;
    };

    let has_left = |detail: &LockDetail| {
        let mut holders = detail.holders.iter();
        holders.all(|holder| holder.czxid != seen.czxid)
    };
    let is_gone = |node: &Option<Box<Node>>| {
        node.as_ref()
            .is_none_or(|node| node.stat.czxid != seen.czxid)
    };

    untrack(|| {
        target
            .lock
            .read(has_left)
            .or_else(|| target.node.read(is_gone))
    }) == Some(true)
}

/// The review for releasing the next holder, if there is exactly one.
pub(super) fn successor(
    target: ViewHandle<LockDetail>,
    review: ActionReview,
) -> Option<ActionReview> {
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
