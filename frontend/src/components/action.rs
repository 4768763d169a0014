//! Buttons that open the review dialog.

use leptos::prelude::*;
use zooscope_protocol::action::{DeadLetter, GiveBack, ReturnPosition, SessionTarget};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::finding::CureKind;
use zooscope_protocol::problem::ProblemRow;
use zooscope_protocol::protection::Protection;
use zooscope_protocol::remedy::{Remedy, RemedyKind};
use zooscope_protocol::request::NodeRequest;
use zooscope_protocol::view::{LockDetail, LockMembership};
use zooscope_protocol::{
    Action, Confidence, Item, Lock, Member, MemberState, Node, Permission, SessionId, Target, View,
    ZnodePath,
};

use crate::components::dynamic;
use crate::router::{Router, declaration_route};
use crate::state::{
    ClusterState, Reviews, Toasts, expected_item, expected_member, expected_node, use_view,
};
use crate::{api, text};

#[derive(Clone, Copy)]
pub(crate) struct ActionButton {
    label: &'static str,
    /// The label while the action is executed.
    working: &'static str,
    testid: &'static str,
    permission: Permission,
    shortcut: Option<&'static str>,
}

impl ActionButton {
    const fn new(
        label: &'static str,
        working: &'static str,
        testid: &'static str,
        permission: Permission,
    ) -> Self {
        Self {
            label,
            working,
            testid,
            permission,
            shortcut: None,
        }
    }

    /// The main action of a row or page has the shortcut `.`.
    const fn main(self) -> Self {
        Self {
            shortcut: Some("."),
            ..self
        }
    }
}

pub(crate) const RELEASE: ActionButton = ActionButton::new(
    "Release…",
    "Releasing…",
    "release-button",
    Permission::Release,
)
.main();
pub(crate) const RELEASE_LOCK: ActionButton = ActionButton::new(
    "Release lock…",
    "Releasing…",
    "release-button",
    Permission::Release,
)
.main();
pub(crate) const REQUEUE: ActionButton = ActionButton::new(
    "Requeue…",
    "Requeueing…",
    "requeue-button",
    Permission::Requeue,
)
.main();
pub(crate) const REPLAY: ActionButton = ActionButton::new(
    "Put back…",
    "Putting back…",
    "replay-button",
    Permission::Replay,
)
.main();
const REVOKE: ActionButton =
    ActionButton::new("Ask…", "Asking…", "revoke-button", Permission::Revoke);
const FORCE_RELEASE: ActionButton = ActionButton::new(
    "Release…",
    "Releasing…",
    "remedy-release-button",
    Permission::Release,
);
const CURE: ActionButton =
    ActionButton::new("Repair…", "Repairing…", "cure-button", Permission::Cure);
const CURE_BY_RELEASE: ActionButton = ActionButton {
    shortcut: None,
    ..RELEASE_LOCK
};
const DEAD_LETTER: ActionButton = ActionButton::new(
    "Move to dead letters…",
    "Moving…",
    "dead-letter-button",
    Permission::DeadLetter,
);
const GIVE_BACK: ActionButton = ActionButton::new(
    "Return to the queue…",
    "Returning…",
    "give-back-button",
    Permission::GiveBack,
);
const EVICT: ActionButton = ActionButton::new(
    "Release all locks…",
    "Releasing…",
    "evict-button",
    Permission::Evict,
);

pub(crate) const EDIT_ACL: ActionButton =
    ActionButton::new("Edit…", "Saving…", "acl-edit", Permission::SetAcl);
pub(crate) const RESTORE_VALUE: ActionButton = ActionButton::new(
    "Restore the value before…",
    "Restoring…",
    "restore-value",
    Permission::SetData,
);
pub(crate) const EDIT: ActionButton = ActionButton {
    shortcut: Some("e"),
    ..ActionButton::new("Edit", "Saving…", "edit-button", Permission::SetData)
};

/// Checks the permissions at `path`, and explains a denial in its tooltip. It is busy while an action on `target` runs.
pub(crate) fn action_button(
    button: ActionButton,
    path: impl Fn() -> Option<ZnodePath> + Send + Sync + 'static,
    target: impl Fn() -> Option<ZnodePath> + Send + Sync + 'static,
    other_reason: impl Fn() -> Option<String> + Send + Sync + 'static,
    review: impl Fn(Reviews) + 'static,
) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let reviews = expect_context::<Reviews>();
    let path = Memo::new(move |_| path());

    let common_reason = move || match &*path.read() {
        Some(path) => cluster.action_disabled_reason(path.as_str(), button.permission),
        None => cluster.disabled_reason.get(),
    };

    let disabled_reason = Memo::new(move |_| common_reason().or_else(&other_reason));
    let working = Memo::new(move |_| target().is_some_and(|target| reviews.is_in_progress(target)));

    view! {
        <span title=move || disabled_reason.get() class="action">
            <button
                type="button"
                class="button small"
                class:working=working
                data-testid=button.testid
                data-key=button.shortcut
                prop:disabled=move || disabled_reason.get().is_some() || working.get()
                aria-description=move || disabled_reason.get()
                on:click=move |event| {
                    event.stop_propagation();
                    review(reviews);
                }
                on:keydown=|event| event.stop_propagation()
            >
                {dynamic(move || if working.get() { button.working } else { button.label })}
            </button>
        </span>
    }
    .into_any()
}

/// Why actions are disabled for a protected or uncertain recipe.
pub(crate) fn recipe_disabled_reason(
    protection: Option<&Statement<Protection>>,
    confidence: Confidence,
) -> Option<String> {
    let uncertain = || (confidence == Confidence::Likely).then(|| text::UNCERTAIN_LOCK.to_owned());
    protection.map(ToString::to_string).or_else(uncertain)
}

fn release_button(
    button: ActionButton,
    lock: impl Fn() -> Option<ZnodePath> + Copy + Send + Sync + 'static,
    holder: impl Fn() -> Option<Member> + Copy + Send + Sync + 'static,
    disabled_reason: impl Fn() -> Option<String> + Send + Sync + 'static,
) -> AnyView {
    let target = move || lock().and_then(|_| Some(holder()?.path));
    action_button(button, lock, target, disabled_reason, move |reviews| {
        if let (Some(lock), Some(holder)) = untrack(|| (lock(), holder())) {
            let seen = expected_member(&holder);
            reviews.start(lock, Action::Release(seen.target()), Some(seen));
        }
    })
}

/// If the lock must be declared first, this is a link to the completed form.
pub(crate) fn release_lock(
    button: ActionButton,
    lock: Memo<Option<Lock>>,
    holder: Memo<Option<Member>>,
) -> AnyView {
    let disabled_reason = move || {
        let lock = lock.read();
        let holder_reason = match lock.as_ref().map_or(0, |lock| lock.held_by) {
            0 => Some("This lock has no holder.".to_owned()),
            1 => None,
            _ => Some("This lock has several holders. Open it to choose one.".to_owned()),
        };

        let recipe_reason =
            |lock: &Lock| recipe_disabled_reason(lock.protection.as_deref(), lock.confidence);
        lock.as_ref().and_then(recipe_reason).or(holder_reason)
    };

    let path = move || lock.read().as_ref().map(|lock| lock.path.clone());
    let router = expect_context::<Router>();
    let declaration = Memo::new(move |_| {
        let lock = lock.read();
        let lock = lock
            .as_ref()
            .filter(|lock| lock.confidence == Confidence::Likely)?;

        // The page of a lock gets its members apart from the lock.
        let mut members: Vec<Member> = lock.holders.iter().chain(&lock.waiters).cloned().collect();
        if members.is_empty() {
            members.extend(holder.get());
        }
        Some(declaration_route(&router.cluster(), lock, &members)?.href())
    });

    dynamic(move || match declaration.get() {
        Some(href) => view! {
            <a class="button small live-only" href=href title=text::DECLARE_THIS_HINT data-testid="declare-button">
                "Declare…"
            </a>
        }
        .into_any(),
        None => untrack(|| release_button(button, path, move || holder.get(), disabled_reason)),
    })
    .into_any()
}

pub(crate) fn release_member(
    button: ActionButton,
    lock: Memo<Option<Lock>>,
    member: Memo<Option<Member>>,
) -> AnyView {
    let disabled_reason = move || {
        if member
            .read()
            .as_ref()
            .is_none_or(|member| member.state != MemberState::Holding)
        {
            return Some(text::NOT_HOLDING.to_owned());
        }

        match lock.read().as_ref() {
            None => Some("No lock at this path".to_owned()),
            Some(lock) => recipe_disabled_reason(lock.protection.as_deref(), lock.confidence),
        }
    };

    let path = move || lock.read().as_ref().map(|lock| lock.path.clone());
    release_button(button, path, move || member.get(), disabled_reason)
}

/// Does not check whether the recipe allows a release. The plan reports that.
pub(crate) fn release_membership(membership: Memo<Option<LockMembership>>) -> AnyView {
    let lock = move || {
        membership
            .read()
            .as_ref()
            .map(|membership| membership.lock.clone())
    };

    let member = move || {
        membership
            .read()
            .as_ref()
            .map(|membership| membership.member.clone())
    };

    let disabled_reason = move || {
        let holds = member().is_some_and(|member| member.state == MemberState::Holding);
        (!holds).then(|| text::NOT_HOLDING.to_owned())
    };
    release_button(RELEASE, lock, member, disabled_reason)
}

pub(crate) fn release_at(lock: ZnodePath, member: ZnodePath) -> AnyView {
    let view = use_view(move || View::Lock { path: lock.clone() });
    let lock = view.select(|detail: &LockDetail| detail.lock.as_deref().cloned());
    let is_member = move |holder: &&Member| holder.path == member;
    let holder =
        view.select(move |detail: &LockDetail| detail.holders.iter().find(&is_member).cloned());
    release_member(RELEASE_LOCK, lock, holder)
}

pub(crate) fn item_button(
    button: ActionButton,
    queue: ZnodePath,
    queue_disabled_reason: Memo<Option<String>>,
    item: Memo<Option<Item>>,
    action: fn(Target) -> Action,
) -> AnyView {
    let disabled_reason = move || {
        let item_reason = match item.read().as_ref() {
            None => Some(text::ITEM_GONE),
            Some(item) => item.taken_by.is_some().then_some(text::ITEM_TAKEN),
        };
        queue_disabled_reason
            .get()
            .or(item_reason.map(str::to_owned))
    };

    let path = queue.clone();
    let target = move || item.read().as_ref().map(|item| item.path.clone());

    let review = move |reviews: Reviews| {
        if let Some(seen) = item.get_untracked().as_ref().map(expected_item) {
            reviews.start(queue.clone(), action(seen.target()), Some(seen));
        }
    };

    action_button(
        button,
        move || Some(path.clone()),
        target,
        disabled_reason,
        review,
    )
}

/// `None` for a remedy that the console cannot execute.
pub(crate) fn remedy_button(
    lock: &ZnodePath,
    kind: RemedyKind,
    remedy: Memo<Option<Remedy>>,
    member: Memo<Option<Member>>,
) -> Option<AnyView> {
    let button = match kind {
        RemedyKind::Revoke => REVOKE,
        RemedyKind::Release => FORCE_RELEASE,
        RemedyKind::Cure => CURE,
        RemedyKind::Stop => return None,
    };

    let disabled_reason = move || match remedy.read().as_ref() {
        None => Some(text::NOT_HOLDING.to_owned()),
        Some(remedy) => (!remedy.offered).then(|| text::as_sentence(&remedy.why.to_string())),
    };

    let target = move || {
        remedy
            .read()
            .as_ref()
            .and_then(|remedy| remedy.target.clone())
    };

    let target_path = move || target().map(|target| target.path);
    let path = lock.clone();
    let lock = lock.clone();

    let review = move |reviews: Reviews| {
        let Some(target) = untrack(target) else {
            return;
        };

        let seen = member.get_untracked().as_ref().map(expected_member);
        let action = match (kind, &seen) {
            (RemedyKind::Revoke, Some(seen)) => Action::Revoke(seen.target()),
            (RemedyKind::Release, Some(seen)) => Action::Release(seen.target()),
            (RemedyKind::Cure, _) => Action::Cure(target),
            (RemedyKind::Revoke | RemedyKind::Release | RemedyKind::Stop, _) => return,
        };
        reviews.start(lock.clone(), action, seen);
    };

    Some(action_button(
        button,
        move || Some(path.clone()),
        target_path,
        disabled_reason,
        review,
    ))
}

/// Reviews the cure that the problem has when the button is pressed. `None` if the cure is not an action.
pub(crate) fn cure_button(
    kind: CureKind,
    scope: ZnodePath,
    problem: Memo<Option<ProblemRow>>,
) -> Option<AnyView> {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();

    let (button, action): (ActionButton, fn(Target) -> Action) = match kind {
        CureKind::Release => (CURE_BY_RELEASE, Action::Release),
        CureKind::Cure => (CURE, Action::Cure),
        CureKind::DeadLetter => (DEAD_LETTER, |target| {
            Action::DeadLetter(DeadLetter { target, to: None })
        }),
        CureKind::GiveBack => (GIVE_BACK, |target| {
            Action::GiveBack(GiveBack {
                target,
                to: ReturnPosition::Same,
                force: false,
            })
        }),
        CureKind::Dismiss => return None,
    };

    let target = move || problem.read().as_ref()?.cure.as_ref()?.target.clone();
    let owner = move |target: &Target| {
        let problem = problem.read_untracked();
        let mut clients = problem.as_ref()?.clients.iter();
        let owner =
            clients.find(|client| client.session.is_some() && client.session == target.session);
        owner?.name.clone()
    };

    let path = scope.clone();
    let review = move |reviews: Reviews| {
        let Some(target) = untrack(target) else {
            return;
        };

        // An item may have a new znode by now. The plan follows it.
        let scope = scope.clone();
        if matches!(kind, CureKind::DeadLetter | CureKind::GiveBack) {
            return reviews.start(scope, action(target), None);
        }

        let cluster = untrack(|| router.cluster());
        let identity = owner(&target);
        toasts.run(async move {
            let request = NodeRequest {
                path: target.path.clone(),
                bytes: Some(1),
                at: None,
            };

            // If the znode is gone or was replaced, the plan says so.
            let node = api::read_part::<Node>(&cluster, &request).await.ok();
            let mut seen = node
                .as_ref()
                .map(expected_node)
                .filter(|seen| seen.czxid == target.czxid);
            if let Some(seen) = &mut seen {
                seen.identity = identity;
            }

            if untrack(|| router.cluster()) == cluster {
                reviews.start(scope, action(target), seen);
            }
            Ok(())
        });
    };

    let target_path = move || target().map(|target| target.path);
    Some(action_button(
        button,
        move || Some(path.clone()),
        target_path,
        || None,
        review,
    ))
}

pub(crate) fn evict_button(session: SessionId, holds: Memo<Vec<LockMembership>>) -> AnyView {
    let lock = move || {
        let holds = holds.read();
        holds
            .iter()
            .map(|membership| &membership.lock)
            .min_by_key(|lock| lock.as_str())
            .cloned()
    };

    let disabled_reason = move || {
        lock()
            .is_none()
            .then(|| "This session holds no locks.".to_owned())
    };

    action_button(EVICT, lock, lock, disabled_reason, move |reviews| {
        if let Some(lock) = untrack(lock) {
            reviews.start(lock, Action::Evict(SessionTarget { session }), None);
        }
    })
}
