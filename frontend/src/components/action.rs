//! Buttons that open the review dialog.

use leptos::prelude::*;
use zooscope_protocol::action::remedy::{Remedy, RemedyKind};
use zooscope_protocol::action::{ExpectedZnode, ItemState, SessionTarget};
use zooscope_protocol::api::request::NodeRequest;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::history::problem::{Fix, ProblemRow};
use zooscope_protocol::stream::view::{LockDetail, LockMembership};
use zooscope_protocol::{
    Action, Item, Lock, Member, MemberState, Permission, SessionId, Target, ZnodePath,
};

use crate::components::{CopyButton, dynamic};
use crate::router::Router;
use crate::state::{
    ClusterState, Review, Reviews, Toasts, expected_item, expected_member, expected_node, use_view,
    views,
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

/// The shortcut for the main action of a row or page.
const MAIN_ACTION: Option<&str> = Some(".");

pub(crate) const RELEASE: ActionButton = ActionButton {
    label: "Release…",
    working: "Releasing…",
    testid: "release-button",
    permission: Permission::Release,
    shortcut: MAIN_ACTION,
};
const RELEASE_LOCK: ActionButton = ActionButton {
    label: "Release lock…",
    working: "Releasing…",
    testid: "release-button",
    permission: Permission::Release,
    shortcut: MAIN_ACTION,
};
const REQUEUE: ActionButton = ActionButton {
    label: "Requeue…",
    working: "Requeueing…",
    testid: "requeue-button",
    permission: Permission::Requeue,
    shortcut: MAIN_ACTION,
};
const REVOKE: ActionButton = ActionButton {
    label: "Ask…",
    working: "Asking…",
    testid: "revoke-button",
    permission: Permission::Revoke,
    shortcut: None,
};
const FORCE_RELEASE: ActionButton = ActionButton {
    label: "Release…",
    working: "Releasing…",
    testid: "remedy-release-button",
    permission: Permission::Release,
    shortcut: None,
};
const FIX: ActionButton = ActionButton {
    label: "Fix…",
    working: "Fixing…",
    testid: "fix-button",
    permission: Permission::Fix,
    shortcut: None,
};
const FIX_BY_RELEASE: ActionButton = ActionButton {
    shortcut: None,
    ..RELEASE_LOCK
};
const DEAD_LETTER: ActionButton = ActionButton {
    label: "Move to dead-letter queue…",
    working: "Moving…",
    testid: "dead-letter-button",
    permission: Permission::DeadLetter,
    shortcut: None,
};
const PARK: ActionButton = ActionButton {
    label: "Park newest items…",
    testid: "park-button",
    ..DEAD_LETTER
};
const GIVE_BACK: ActionButton = ActionButton {
    testid: "give-back-button",
    permission: Permission::GiveBack,
    shortcut: None,
    ..REQUEUE
};
const EVICT: ActionButton = ActionButton {
    label: "Release all locks…",
    working: "Releasing…",
    testid: "evict-button",
    permission: Permission::Evict,
    shortcut: None,
};

pub(crate) const EDIT_ACL: ActionButton = ActionButton {
    label: "Edit…",
    working: "Saving…",
    testid: "acl-edit",
    permission: Permission::SetAcl,
    shortcut: None,
};
pub(crate) const RESTORE_VALUE: ActionButton = ActionButton {
    label: "Restore the value before…",
    working: "Restoring…",
    testid: "restore-value",
    permission: Permission::SetData,
    shortcut: None,
};
pub(crate) const EDIT: ActionButton = ActionButton {
    label: "Edit",
    working: "Saving…",
    testid: "edit-button",
    permission: Permission::SetData,
    shortcut: Some("e"),
};

/// Renders a button that calls `review` to open the review dialog.
///
/// The button is disabled if the cluster allows no actions, if the user lacks the permission at
/// `path`, or if `other_reason` returns a reason. Its tooltip shows the first of these reasons.
/// While an action on `target` is running, the button shows that it is busy.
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

    let disabled_reason = Memo::new(move |_| {
        let common_reason = match &*path.read() {
            Some(path) => cluster.action_disabled_reason(path.as_str(), button.permission),
            None => cluster.disabled_reason.get(),
        };
        common_reason.or_else(&other_reason)
    });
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

/// Returns why actions are disabled, if the lock or queue is protected.
pub(crate) fn protection_reason(protection: Option<&Statement<Protection>>) -> Option<String> {
    protection.map(|protection| text::plain(&protection.to_string()))
}

/// Renders a button that reviews the release of `holder`. The review remembers the holder's znode
/// as the user has `seen` it, so that it can tell whether the znode has changed since.
fn release_button(
    button: ActionButton,
    lock: impl Fn() -> Option<ZnodePath> + Copy + Send + Sync + 'static,
    holder: impl Fn() -> Option<Member> + Copy + Send + Sync + 'static,
    disabled_reason: impl Fn() -> Option<String> + Send + Sync + 'static,
) -> AnyView {
    action_button(
        button,
        lock,
        move || lock().and_then(|_| Some(holder()?.path)),
        disabled_reason,
        move |reviews| {
            if let (Some(lock), Some(holder)) = untrack(|| (lock(), holder())) {
                let seen = expected_member(&holder);
                reviews.start(lock, Action::Release(seen.target()), Some(seen));
            }
        },
    )
}

pub(crate) fn release_lock(
    button: ActionButton,
    lock: Memo<Option<Lock>>,
    holder: Memo<Option<Member>>,
) -> AnyView {
    release_button(
        button,
        move || lock.read().as_ref().map(|lock| lock.path.clone()),
        move || holder.get(),
        move || lock_disabled_reason(lock),
    )
}

/// Returns why a lock cannot be released without choosing a holder. Reactive.
fn lock_disabled_reason(lock: Memo<Option<Lock>>) -> Option<String> {
    let lock = lock.read();
    let holder_reason = match lock.as_ref().map_or(0, |lock| lock.held_by) {
        0 => Some("This lock has no holder.".to_owned()),
        1 => None,
        _ => Some("This lock has several holders. Open it to choose one.".to_owned()),
    };

    lock.as_ref()
        .and_then(|lock| protection_reason(lock.protection.as_deref()))
        .or(holder_reason)
}

pub(crate) fn release_member(
    button: ActionButton,
    lock: Memo<Option<Lock>>,
    member: Memo<Option<Member>>,
) -> AnyView {
    release_button(
        button,
        move || lock.read().as_ref().map(|lock| lock.path.clone()),
        move || member.get(),
        move || member_disabled_reason(lock, member),
    )
}

/// Returns why this member of the lock cannot be released. Reactive.
fn member_disabled_reason(
    lock: Memo<Option<Lock>>,
    member: Memo<Option<Member>>,
) -> Option<String> {
    let state = member.read().as_ref().map(|member| member.state);
    if state != Some(MemberState::Holding) {
        return Some(text::NOT_HOLDING.to_owned());
    }

    match lock.read().as_ref() {
        None => Some("No lock at this path".to_owned()),
        Some(lock) => protection_reason(lock.protection.as_deref()),
    }
}

/// Renders the release button for one lock of a session. It does not check whether the recipe
/// allows a release, because the plan reports that.
pub(crate) fn release_membership(membership: Memo<Option<LockMembership>>) -> AnyView {
    let member = move || Some(membership.read().as_ref()?.member.clone());

    release_button(
        RELEASE,
        move || Some(membership.read().as_ref()?.lock.clone()),
        member,
        move || {
            let holds = member().is_some_and(|member| member.state == MemberState::Holding);
            (!holds).then(|| text::NOT_HOLDING.to_owned())
        },
    )
}

/// Renders the release button for the holder whose znode is `member`. It subscribes to the lock
/// itself.
pub(crate) fn release_at(lock: ZnodePath, member: ZnodePath) -> AnyView {
    let view = use_view(move || views::Lock { path: lock.clone() });
    let lock = view.select(|detail: &LockDetail| detail.lock.as_deref().cloned());
    let holder = view.select(move |detail: &LockDetail| {
        let mut holders = detail.holders.iter();
        holders.find(|holder| holder.path == member).cloned()
    });

    release_member(RELEASE_LOCK, lock, holder)
}

/// Returns the button that requeues an item in the given state.
pub(crate) fn requeue_button(state: ItemState) -> ActionButton {
    ActionButton {
        permission: requeue_permission(state),
        ..REQUEUE
    }
}

pub(crate) fn requeue_permission(state: ItemState) -> Permission {
    match state {
        ItemState::Waiting => Permission::Requeue,
        ItemState::Taken { .. } => Permission::GiveBack,
        ItemState::Dead => Permission::Replay,
    }
}

pub(crate) fn item_button(
    button: ActionButton,
    queue: ZnodePath,
    queue_disabled_reason: Memo<Option<String>>,
    item: Memo<Option<Item>>,
    action: impl Fn(Target) -> Option<Action> + 'static,
) -> AnyView {
    let path = queue.clone();

    action_button(
        button,
        move || Some(path.clone()),
        move || item.read().as_ref().map(|item| item.path.clone()),
        move || {
            let item_reason = item.read().is_none().then_some(text::ITEM_GONE);
            queue_disabled_reason
                .get()
                .or(item_reason.map(str::to_owned))
        },
        move |reviews| {
            if let Some(seen) = item.get_untracked().as_ref().map(expected_item)
                && let Some(action) = action(seen.target())
            {
                reviews.start(queue.clone(), action, Some(seen));
            }
        },
    )
}

/// Renders the button that reviews a remedy. Returns `None` for a remedy that the console cannot
/// execute.
pub(crate) fn remedy_button(
    lock: &ZnodePath,
    kind: RemedyKind,
    remedy: Memo<Option<Remedy>>,
    member: Memo<Option<Member>>,
) -> Option<AnyView> {
    let button = match kind {
        RemedyKind::Revoke => REVOKE,
        RemedyKind::Release => FORCE_RELEASE,
        RemedyKind::Fix => FIX,
        RemedyKind::Stop => return None,
    };

    let target = move || remedy.read().as_ref()?.target.clone();
    let path = lock.clone();
    let lock = lock.clone();

    Some(action_button(
        button,
        move || Some(path.clone()),
        move || target().map(|target| target.path),
        move || match remedy.read().as_ref() {
            None => Some(text::NOT_HOLDING.to_owned()),
            Some(remedy) => (!remedy.offered).then(|| text::remedy_advice(remedy)),
        },
        move |reviews| {
            let Some(target) = untrack(target) else {
                return;
            };

            let seen = member.get_untracked().as_ref().map(expected_member);
            let action = match (kind, &seen) {
                (RemedyKind::Revoke, Some(seen)) => Action::Revoke(seen.target()),
                (RemedyKind::Release, Some(seen)) => Action::Release(seen.target()),
                (RemedyKind::Fix, _) => Action::Fix(target),
                (RemedyKind::Revoke | RemedyKind::Release | RemedyKind::Stop, _) => return,
            };
            reviews.start(lock.clone(), action, seen);
        },
    ))
}

/// Renders a button that copies the command that stops a client, or else the client's address. It
/// renders nothing if the remedy has neither.
pub(crate) fn copy_stop_button(remedy: Memo<Option<Remedy>>) -> AnyView {
    let copied = Memo::new(move |_| {
        let remedy = remedy.get()?;
        let command = remedy.command.map(|command| ("command", command));
        command.or(remedy.client.map(|address| ("address", address)))
    });

    dynamic(move || {
        let (what, value) = copied.get()?;
        Some(view! { <CopyButton value what class="button small" has_label=true/> })
    })
    .into_any()
}

/// Renders the command that stops the pod of a holder, if the remedy has one.
pub(crate) fn stop_command(remedy: Memo<Option<Remedy>>) -> AnyView {
    let command = Memo::new(move |_| remedy.read().as_ref()?.command.clone());

    dynamic(move || {
        let arguments: Vec<AnyView> = command
            .get()?
            .split(' ')
            .map(|text| view! { <span>{text.to_owned()}</span> " " }.into_any())
            .collect();
        Some(view! { <code class="stop-command" data-testid="stop-command">{arguments}</code> })
    })
    .into_any()
}

/// Renders the button that reviews the fix of a problem. Returns `None` if the fix is not an
/// action.
///
/// `fix` only chooses the button and its path. The action itself is read from `problem` when the
/// button is pressed, because its target may have changed since the button was drawn.
pub(crate) fn fix_button(fix: &Fix, problem: Memo<Option<ProblemRow>>) -> Option<AnyView> {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let scope = fix.path.clone();

    let button = match fix.kind {
        FixKind::Release => FIX_BY_RELEASE,
        FixKind::Fix => FIX,
        FixKind::DeadLetter => DEAD_LETTER,
        FixKind::GiveBack => GIVE_BACK,
        FixKind::Park => PARK,
        FixKind::Dismiss => return None,
    };

    let action = move || problem.read().as_ref()?.fix.as_ref()?.action();
    let target = move || action()?.target().cloned();
    let path = scope.clone();

    Some(action_button(
        button,
        move || Some(path.clone()),
        move || target().map(|target| target.path),
        || None,
        move |reviews| {
            if let Some(job) = untrack(|| problem.read().as_ref()?.fix.as_ref()?.job()) {
                let cluster = untrack(|| router.cluster());
                reviews
                    .open
                    .set(Some(Review::new_job(cluster, scope.clone(), job)));
                return;
            }

            let Some((action, target)) = untrack(|| action().zip(target())) else {
                return;
            };

            // An item may have a new znode by now. The plan follows the item, so its znode is not
            // loaded here.
            let scope = scope.clone();
            if matches!(action, Action::DeadLetter(_) | Action::GiveBack(_)) {
                return reviews.start(scope, action, None);
            }

            let cluster = untrack(|| router.cluster());
            let identity = owner_name(problem, &target);
            toasts.run(async move {
                // If the znode is gone or was replaced, the dialog opens anyway, and the plan
                // reports it.
                let seen = load_target(&cluster, &target).await;
                let seen = seen.map(|seen| ExpectedZnode { identity, ..seen });

                // The user may have switched to another cluster while the znode was loading.
                if untrack(|| router.cluster()) == cluster {
                    reviews.start(scope, action, seen);
                }
                Ok(())
            });
        },
    ))
}

/// Returns the name of the problem's client whose session owns the target znode.
fn owner_name(problem: Memo<Option<ProblemRow>>, target: &Target) -> Option<String> {
    let problem = problem.read_untracked();
    let mut clients = problem.as_ref()?.clients.iter();
    let owner = clients.find(|client| client.session.is_some() && client.session == target.session);
    owner?.name.clone()
}

/// Loads the current state of the target znode. Returns `None` if the znode cannot be read or was
/// replaced.
async fn load_target(cluster: &str, target: &Target) -> Option<ExpectedZnode> {
    let request = NodeRequest {
        path: target.path.clone(),
        bytes: Some(1),
        at: None,
    };
    let node = api::read(cluster, &request).await.ok()?.node;

    (node.stat.czxid == target.czxid).then(|| expected_node(&node))
}

/// Renders the button that releases all locks of a session. The alphabetically first of those locks
/// stands for all of them in the permission check and in the review.
pub(crate) fn evict_button(session: SessionId, holds: Memo<Vec<LockMembership>>) -> AnyView {
    let lock = move || {
        let holds = holds.read();
        let locks = holds.iter().map(|membership| &membership.lock);
        locks.min_by_key(|lock| lock.as_str()).cloned()
    };

    action_button(
        EVICT,
        lock,
        lock,
        move || {
            lock()
                .is_none()
                .then(|| "This session holds no locks.".to_owned())
        },
        move |reviews| {
            if let Some(lock) = untrack(lock) {
                reviews.start(lock, Action::Evict(SessionTarget { session }), None);
            }
        },
    )
}
