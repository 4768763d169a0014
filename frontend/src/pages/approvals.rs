//! Requests for the approval of a second person.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::api::{ApprovalBody, ApprovalDecision, ApprovalState};
use zooscope_protocol::{Action, Node, View};

use crate::browser::throttled;
use crate::components::{
    Dynamic, Icon, Submission, age, change_count, countdown, dynamic, empty_state, error_state,
    identity_table, is_reason_missing, keyed_rows, level_class, level_mark, local_and_utc,
    path_text, plan_details, prose, skeleton, when,
};
use crate::format::{Level, json_name};
use crate::router::{Page, Route, Router};
use crate::state::{CurrentUser, Reviews, Toasts, use_cluster_view};
use crate::{api, text};

/// The number of znodes that a card compares with their current state.
const MAX_ZNODES: usize = 8;
const OWN_REQUEST: &str = "You cannot approve your own request.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Group {
    ToDecide,
    Requested,
    Decided,
}

impl Group {
    const ALL: [(Self, &'static str); 3] = [
        (Self::ToDecide, "Waiting for your decision"),
        (Self::Requested, "Your requests"),
        (Self::Decided, "Decided"),
    ];

    fn of(user: CurrentUser, request: &ApprovalBody) -> Self {
        match request.state {
            _ if user.is_own_request(request) => Self::Requested,
            ApprovalState::Waiting => Self::ToDecide,
            ApprovalState::Approved | ApprovalState::Rejected => Self::Decided,
        }
    }
}

#[component]
pub(crate) fn Approvals() -> impl IntoView {
    let user = expect_context::<CurrentUser>();
    let router = expect_context::<Router>();
    let requests = Memo::new(move |_| user.approvals());

    // Render each card only once, to keep the user's input.
    let all = move || requests.get().and_then(Result::ok).into_iter().flatten();
    let ids = move |group: Group| {
        let is_in_group = move |request: &ApprovalBody| Group::of(user, request) == group;
        Memo::new(move |_| {
            all()
                .filter(is_in_group)
                .map(|request| request.id)
                .collect::<Vec<_>>()
        })
    };

    let selected_id = Memo::new(move |_| router.query("id"));
    let request_card = move |id: String| {
        let own_id = id.clone();
        let request = Memo::new(move |_| all().find(|request| request.id == own_id));
        let is_selected = Memo::new(move |_| selected_id.with(|selected_id| *selected_id == id));
        untrack(|| card(request, is_selected))
    };

    let list = move |(group, title): (Group, &'static str)| {
        let ids = ids(group);
        view! {
            <section class="section" class:gone=move || ids.with(Vec::is_empty)>
                <header class="section-head"><h2>{title}</h2></header>
                {keyed_rows(move || ids.get(), move |id, _| request_card(id))}
            </section>
        }
    };

    // Redraw the list only when its state changes, not for each request.
    let is_empty = Memo::new(move |_| match requests.get()? {
        Ok(requests) => Some(Ok(requests.is_empty())),
        Err(error) => Some(Err(error.message())),
    });

    let body = move || match is_empty.get() {
        None => skeleton(4),
        Some(Err(error)) => error_state("Could not load the requests", error),
        Some(Ok(true)) => empty_state(
            Icon::APPROVE,
            "No pending approvals",
            text::NO_APPROVALS_BODY,
        ),
        Some(Ok(false)) => Group::ALL.map(list).into_any(),
    };

    view! {
        <section class="page scrolls" aria-label="Approvals" data-testid="approvals-page">
            <header class="page-head"><h1>"Approvals"</h1></header>
            <div class="body">{dynamic(body)}</div>
        </section>
    }
}

/// `None` if the request has expired. `chosen` is whether the URL selects it.
fn card(request: Memo<Option<ApprovalBody>>, chosen: Memo<bool>) -> Option<AnyView> {
    // Only the state of a request changes.
    let original = request.get_untracked()?;
    let card = NodeRef::<leptos::html::Article>::new();
    Effect::new(move || {
        if let Some(card) = card.get()
            && chosen.get()
        {
            card.scroll_into_view();
        }
    });

    let state = move || {
        request
            .read()
            .as_ref()
            .map_or(ApprovalState::Waiting, |request| request.state)
    };

    let action = original.plan.action.kind();
    let scope = original.plan.scope.to_string();
    let page = match &original.plan.action {
        Action::Release(_) | Action::Revoke(_) | Action::Cure(_) => Page::Lock(scope.clone()),
        Action::Evict(owner) => Page::Session(owner.session.to_string()),
        Action::Requeue(_)
        | Action::GiveBack(_)
        | Action::DeadLetter(_)
        | Action::Replay(_)
        | Action::Put(_) => Page::Queue(scope.clone()),
        // The scope of a deleted item is its queue.
        Action::Delete(target) if target.path != original.plan.scope => Page::Queue(scope.clone()),
        Action::Delete(_)
        | Action::DeleteTree(_)
        | Action::Create(_)
        | Action::SetData(_)
        | Action::SetAcl(_)
        | Action::Batch(_)
        | Action::Restore(_) => Page::Tree(Some(scope.clone())),
    };
    let href = Route::new(&original.cluster, page).href();
    let requested_at = original.requested_at;
    let expires = original.expires;
    let path = path_text(&scope);
    let card = view! {
        <article
            class="request"
            class:chosen=chosen
            node_ref=card
            data-testid="approval"
            data-id=original.id.clone()
            data-state=move || json_name(&state())
            aria-label=format!("{}: {scope}", text::request_title(action))
        >
            <header class="request-head">
                <h3>{text::request_title(action)}</h3>
                <a class="mono link" href=href>{path}</a>
                <span class="chip">{original.cluster.clone()}</span>
                <span class="spacer"></span>
                {dynamic(move || state_chip(state()))}
            </header>
            <dl class="facts">
                <dt>"Requested by"</dt>
                <dd>
                    <span class="strong">{original.requested_by.clone()}</span> " "
                    <span class="soft" title=local_and_utc(requested_at)>{age(requested_at)} " ago"</span>
                    <span class="soft request-end">"expires in " {countdown(expires)}</span>
                </dd>
                <dt>"Reason"</dt>
                <dd>{original.reason.clone()}</dd>
                {original.ticket.clone().map(|ticket| view! { <dt>"Ticket"</dt><dd class="mono">{ticket}</dd> })}
            </dl>
            {current_state(&original, request)}
            <div class="request-plan">{plan_details(&original.plan)}</div>
            {dynamic(move || request.read().as_ref().and_then(decision_text))}
            {actions(&original, request)}
        </article>
    };
    Some(card.into_any())
}

fn state_chip(state: ApprovalState) -> impl IntoView {
    let level = match state {
        ApprovalState::Waiting => Level::Info,
        ApprovalState::Approved => Level::Ok,
        ApprovalState::Rejected => Level::Warn,
    };
    view! { <span class=format!("request-chip {}", level_class(level))>{level_mark(level)} {json_name(&state)}</span> }
}

fn decision_text(request: &ApprovalBody) -> Option<impl IntoView + use<>> {
    text::decision(request)
        .map(|text| view! { <p class="request-decision" data-testid="approval-decision">{prose(&text)}</p> })
}

/// Compares each znode with its state at the time of the request.
fn current_state(
    original: &ApprovalBody,
    request: Memo<Option<ApprovalBody>>,
) -> impl IntoView + use<> {
    let user = expect_context::<CurrentUser>();
    let refresh = throttled(move || spawn_local(user.refresh_approvals()));
    let znodes = &original.plan.identities;
    let tables = znodes
        .iter()
        .take(MAX_ZNODES)
        .map(|identity| znode_comparison(&original.cluster, identity, refresh))
        .collect_view();

    // The server checks the others.
    let rest = u32::try_from(znodes.len().saturating_sub(MAX_ZNODES)).unwrap_or(u32::MAX);
    let rest = (rest > 0).then(|| view! { <p class="quiet">{text::and_more(rest)}</p> });

    let changed = Memo::new(move |_| {
        request
            .read()
            .as_ref()
            .is_some_and(|request| request.changed)
    });

    let summary = move || {
        let (level, text) = if changed.get() {
            (Level::Warn, text::CHANGED_SINCE_REQUEST)
        } else {
            (Level::Ok, "Unchanged since the request")
        };

        view! {
            <p class=format!("request-now {}", level_class(level)) data-testid="approval-now" data-changed=changed.get().to_string()>
                {level_mark(level)} <span>{text}</span>
            </p>
        }
    };
    view! { <section class="request-znodes" aria-live="polite">{tables} {rest} {dynamic(summary)}</section> }
}

fn znode_comparison(
    cluster: &str,
    original: &ExpectedZnode,
    on_change: impl Fn() + Copy + 'static,
) -> Dynamic {
    let cluster = cluster.to_owned();
    let path = original.path.clone();
    let view = use_cluster_view(move || Some((cluster.clone(), View::Node { path: path.clone() })));

    let stat = Memo::new(move |_| {
        view.read(|node: &Option<Box<Node>>| {
            node.as_ref().map(|node| (node.stat, node.path.clone()))
        })
    });

    let changes = change_count(move || stat.with(|_| ()));
    Effect::new(move || {
        // The first change is the initial content.
        if changes.get() > 1 {
            on_change();
        }
    });

    let before = original.clone();
    let table = move || {
        let now = stat.get().flatten().map(|(stat, path)| ExpectedZnode {
            path,
            czxid: stat.czxid,
            version: stat.version,
            session: stat.owner(),
            created: stat.ctime,
            // The version identifies the data.
            identity: None,
        });

        let gone = stat.get() == Some(None);
        let seen = ExpectedZnode {
            identity: None,
            ..before.clone()
        };

        view! {
            {identity_table(&seen, now.as_ref(), "When requested")}
            {gone.then(|| view! { <p class="request-now warn">{level_mark(Level::Warn)} <span>"This znode was deleted."</span></p> })}
        }
    };
    dynamic(table)
}

fn actions(original: &ApprovalBody, request: Memo<Option<ApprovalBody>>) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let reviews = expect_context::<Reviews>();

    let has_state = move |state| {
        request
            .read()
            .as_ref()
            .is_some_and(|request| request.state == state)
    };

    if !user.is_own_request(original) {
        let original = original.clone();
        let is_waiting = move || has_state(ApprovalState::Waiting);
        return when(is_waiting, move || decision_form(&original, request)).into_any();
    }

    let label = move || {
        if has_state(ApprovalState::Approved) {
            "Review and execute…"
        } else {
            "Review…"
        }
    };

    let resumed = original.clone();
    view! {
        <div class="sheet-actions">
            <button type="button" class="button" data-testid="approval-open" on:click=move |_| reviews.resume(&resumed)>
                {dynamic(label)}
            </button>
            <span class="action" title=OWN_REQUEST>
                <button type="button" class="button" disabled=true aria-description=OWN_REQUEST data-testid="approval-approve">
                    "Approve"
                </button>
            </span>
            <span class="soft">{OWN_REQUEST}</span>
        </div>
    }
    .into_any()
}

fn decision_form(
    target: &ApprovalBody,
    request: Memo<Option<ApprovalBody>>,
) -> impl IntoView + use<> {
    let user = expect_context::<CurrentUser>();
    let toasts = expect_context::<Toasts>();
    let reason = RwSignal::new(String::new());
    let submission = Submission::default();
    let target = StoredValue::new((target.id.clone(), target.plan.digest.clone()));

    let not_approver = move || {
        let approver = user.with(|session| session.approver).unwrap_or(false);
        (!approver).then_some("Only administrators and approvers can decide.")
    };

    let approve_disabled_reason = move || {
        let changed = request
            .read()
            .as_ref()
            .is_some_and(|request| request.changed);
        not_approver().or(changed.then_some(text::CHANGED_SINCE_REQUEST))
    };

    let reject_disabled_reason = move || {
        not_approver()
            .or(is_reason_missing(reason).then_some("Enter a reason to reject the request."))
    };

    let send = move |approve: bool| {
        let (id, digest) = target.get_value();
        let body = ApprovalDecision {
            digest,
            reason: reason.get_untracked().trim().to_owned(),
        };

        submission.send(async move {
            let response = api::decide(&id, approve, &body).await;
            let decided = response.inspect_err(|_| spawn_local(user.refresh_approvals()))?;
            toasts.show_success(text::decided_toast(&decided));
            user.update_approval(decided);
            Ok(())
        });
    };

    let button = move |approve: bool, disabled_reason: Signal<Option<&'static str>>| {
        let (class, testid, label) = match approve {
            true => ("button solid", "approval-approve", "Approve"),
            false => ("button", "approval-reject", "Reject"),
        };

        view! {
            <span class="action" title=disabled_reason>
                <button
                    type="button"
                    class=class
                    data-testid=testid
                    prop:disabled=move || disabled_reason.get().is_some() || submission.is_running.get()
                    aria-description=disabled_reason
                    on:click=move |_| send(approve)
                >
                    {label}
                </button>
            </span>
        }
    };

    view! {
        <form
            class="sheet-form request-form"
            on:submit=move |event: web_sys::SubmitEvent| event.prevent_default()
        >
            <label>
                <span>"Reason, for the requester and the audit log"</span>
                <textarea
                    rows="2"
                    maxlength="500"
                    placeholder="Required to reject"
                    data-testid="approval-why"
                    bind:value=reason
                ></textarea>
            </label>
            <div role="alert">{submission.error_view()}</div>
            <div class="sheet-actions">
                {button(true, Signal::derive(approve_disabled_reason))}
                {button(false, Signal::derive(reject_disabled_reason))}
                <span class="soft" aria-live="polite">{dynamic(approve_disabled_reason)}</span>
            </div>
        </form>
    }
}
