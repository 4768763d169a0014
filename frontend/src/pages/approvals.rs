//! Requests for the approval of a second person, and the approved jobs that are running.

mod decision;
mod znodes;

use leptos::prelude::*;
use zooscope_protocol::action::OperationPlan;
use zooscope_protocol::action::operation::{Operation, OperationState};
use zooscope_protocol::{Action, ActionKind};

use crate::api::StoredPlan;
use crate::components::{
    Icon, age, button, countdown, dynamic, empty_state, error_message, error_state, form_footer,
    job_figures, job_plan, keyed_rows, level_class, level_mark, local_and_utc, path_text,
    plan_details, prose, skeleton, when, withdraw_button,
};
use crate::format::Level;
use crate::pages::approvals::decision::decision_form;
use crate::pages::approvals::znodes::current_znodes;
use crate::router::{Page, Route, Router};
use crate::state::{Fetch, Operations, Review, Reviews, use_fetch};
use crate::{api, text};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Group {
    ToDecide,
    Running,
    Requested,
    Decided,
}

impl Group {
    const ALL: [Self; 4] = [
        Self::ToDecide,
        Self::Running,
        Self::Requested,
        Self::Decided,
    ];

    fn title(self) -> &'static str {
        match self {
            Self::ToDecide => "Waiting for your decision",
            Self::Running => "Running",
            Self::Requested => "Your requests",
            Self::Decided => "Decided",
        }
    }

    /// Returns the group in which the page lists an operation, or `None` if the page does not list
    /// it.
    fn of(operations: Operations, operation: &Operation) -> Option<Self> {
        match operation.state {
            OperationState::Running => operation.decided_by.as_ref().map(|_| Self::Running),
            OperationState::Planned | OperationState::Finished => None,
            _ if operations.is_own(operation) => Some(Self::Requested),
            OperationState::Waiting => Some(Self::ToDecide),
            OperationState::Approved | OperationState::Rejected => Some(Self::Decided),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
enum ListState {
    Loading,
    Refused(String),
    Empty,
    Cards,
}

/// The card of one request for approval. Its state comes from the stream, and its plan from the
/// HTTP API.
#[derive(Clone, Copy)]
struct Card {
    /// The request as it was when the card appeared.
    original: StoredValue<Operation>,
    /// The current state of the request, or `None` while the card is being removed.
    current: Memo<Option<Operation>>,
    state: Memo<Option<OperationState>>,
    stored: Fetch<StoredPlan>,
    plan: Memo<Option<OperationPlan>>,
}

#[component]
pub(crate) fn Approvals() -> impl IntoView {
    let operations = expect_context::<Operations>();

    // Redraw the list only when its state changes, not for each request.
    let state = Memo::new(move |_| {
        let is_listed = |operation: &Operation| Group::of(operations, operation).is_some();

        match &*operations.all.read() {
            None => operations
                .refusal()
                .map_or(ListState::Loading, ListState::Refused),
            Some(all) if all.iter().any(is_listed) => ListState::Cards,
            Some(_) => ListState::Empty,
        }
    });

    let body = move || match state.get() {
        ListState::Loading => skeleton(4),
        ListState::Refused(reason) => error_state("Could not load the requests", reason),
        ListState::Empty => empty_state(
            Icon::APPROVE,
            "No pending approvals",
            text::NO_APPROVALS_BODY,
        ),
        ListState::Cards => Group::ALL
            .map(|group| group_section(operations, group))
            .into_any(),
    };

    view! {
        <section class="page scrolls" aria-label="Approvals" data-testid="approvals-page">
            <header class="page-head"><h1>"Approvals"</h1></header>
            <div class="body">{dynamic(body)}</div>
        </section>
    }
}

fn group_section(operations: Operations, group: Group) -> AnyView {
    let ids = Memo::new(move |_| {
        let is_member = |operation: &Operation| Group::of(operations, operation) == Some(group);
        let members = operations.matching(&is_member).into_iter();
        members.map(|member| member.id).collect::<Vec<_>>()
    });

    // Each card is rendered only once, to keep the user's input.
    let card = move |id, _| untrack(|| Card::new(operations, id).map(Card::view));

    view! {
        <section class="section" class:gone=move || ids.with(Vec::is_empty)>
            <header class="section-head"><h2>{group.title()}</h2></header>
            {keyed_rows(move || ids.get(), card)}
        </section>
    }
    .into_any()
}

impl Card {
    fn new(operations: Operations, id: String) -> Option<Self> {
        let original = operations.get(&id)?;
        let key = (original.cluster.clone(), id.clone());
        let current = Memo::new(move |_| operations.get(&id));

        let stored = use_fetch(
            move || Some(key.clone()),
            |(cluster, id)| async move { api::stored_plan(&cluster, &id).await },
        );

        Some(Self {
            original: StoredValue::new(original),
            current,
            state: Memo::new(move |_| current.read().as_ref().map(|request| request.state)),
            stored,
            plan: Memo::new(move |_| stored.last_value(|stored| stored.plan.clone())),
        })
    }

    /// Whether planning the action again now would give a different plan. Reactive.
    fn has_changed(self) -> bool {
        self.stored
            .last_value(|stored| stored.changed)
            .unwrap_or(false)
    }

    fn view(self) -> AnyView {
        let request = self.original.get_value();
        let router = expect_context::<Router>();

        let id = request.id.clone();
        let is_chosen = Memo::new(move |_| router.query("id") == id);
        let element = NodeRef::<leptos::html::Article>::new();
        Effect::new(move || {
            if let Some(element) = element.get()
                && is_chosen.get()
            {
                element.scroll_into_view();
            }
        });

        let kind = request.kind;
        let title = move || match self.plan.read().as_ref().and_then(OperationPlan::job) {
            Some(work) => text::job_action_title(&work.action),
            None => text::request_title(kind),
        };

        let scope = request.scope.to_string();
        let href = move || {
            let request = self.original.read_value();
            let page = page_of(&request, self.plan.read().as_ref());
            Route::new(&request.cluster, page).href()
        };

        let decision = Memo::new(move |_| self.current.read().as_ref().and_then(text::decision));
        let decision = move || {
            let decision = decision.get()?;
            Some(
                view! { <p class="request-decision" data-testid="approval-decision">{prose(&decision)}</p> },
            )
        };

        view! {
            <article
                class="request"
                class:chosen=is_chosen
                node_ref=element
                data-testid="approval"
                data-id=request.id.clone()
                data-state=move || self.state.get().map(|state| state.to_string())
                aria-label=format!("{}: {scope}", request.requested_by)
            >
                <header class="request-head">
                    <h3>{dynamic(title)}</h3>
                    <a class="mono link" href=href>{path_text(&scope)}</a>
                    <span class="chip">{request.cluster.clone()}</span>
                    <span class="spacer"></span>
                    {dynamic(move || self.state.get().map(state_chip))}
                </header>
                {request_facts(&request)}
                {dynamic(move || self.plan_view())}
                {dynamic(decision)}
                {self.actions()}
            </article>
        }
        .into_any()
    }

    /// Renders the plan of the request. Reactive.
    fn plan_view(self) -> AnyView {
        match &*self.plan.read() {
            Some(plan) => untrack(|| {
                let request = self.original.read_value();
                let action = plan.to_action();
                let znodes = plan.transaction().map(|work| current_znodes(self, &work.identities));
                let job = job_plan(&request.cluster, &request.id, plan);

                view! { {znodes} <div class="request-plan">{action.as_ref().map(plan_details)} {job}</div> }.into_any()
            }),
            None => match self.stored.error() {
                Some(error) => view! {
                    <div role="alert">{error_message(&error.message())}</div>
                    {form_footer((), (), button("approval-retry", "Retry", move || self.stored.refetch()))}
                }
                .into_any(),
                None => skeleton(3),
            },
        }
    }

    fn actions(self) -> AnyView {
        let reviews = expect_context::<Reviews>();
        let request = self.original.get_value();

        if request.state == OperationState::Running {
            let progress = Memo::new(move |_| self.current.read().as_ref()?.progress.clone());
            let show = move || reviews.open.set(Some(Review::of_job(&request)));

            return view! {
                <section class="job-progress">{job_figures(progress)}</section>
                {form_footer((), (), button("approval-open", "Show job…", show))}
            }
            .into_any();
        }

        // The buttons wait for the plan, so that nobody decides on or executes a request without
        // having seen it.
        let has_plan = move || self.plan.with(Option::is_some);
        if expect_context::<Operations>().is_own(&request) {
            return when(has_plan, move || self.own_actions(reviews)).into_any();
        }

        let can_decide = move || has_plan() && self.state.get() == Some(OperationState::Waiting);
        when(can_decide, move || decision_form(self)).into_any()
    }

    fn own_actions(self, reviews: Reviews) -> AnyView {
        let label = move || match self.state.get() {
            Some(OperationState::Approved) => "Review and execute…",
            _ => "Review…",
        };

        let resume = move |_| {
            let request = self.original.read_value();
            let plan = self.plan.get_untracked();
            reviews
                .open
                .set(plan.map(|plan| Review::of_request(&request, &plan)));
        };

        let withdraw = withdraw_button(&self.original.read_value());
        let main = view! { <button type="button" class="button" data-testid="approval-open" on:click=resume>{dynamic(label)}</button> };
        form_footer("You cannot approve your own request.", withdraw, main)
    }
}

/// Returns the page of the lock, queue, session or znode that a request is about.
fn page_of(request: &Operation, plan: Option<&OperationPlan>) -> Page {
    let scope = request.scope.to_string();
    let plan = plan.and_then(OperationPlan::transaction);

    match (request.kind, plan.map(|plan| &plan.action)) {
        (_, Some(Action::Evict(owner))) => Page::Session(owner.session.to_string()),
        // If a deletion has a scope other than its target, it deletes an item, and the scope is
        // that item's queue.
        (_, Some(Action::Delete(target))) if target.path != request.scope => Page::Queue(scope),
        (ActionKind::Release | ActionKind::Revoke | ActionKind::Fix | ActionKind::Evict, _) => {
            Page::Lock(scope)
        }
        (
            ActionKind::Requeue
            | ActionKind::GiveBack
            | ActionKind::DeadLetter
            | ActionKind::Replay
            | ActionKind::Put,
            _,
        ) => Page::Queue(scope),
        (
            ActionKind::Delete
            | ActionKind::DeleteTree
            | ActionKind::Create
            | ActionKind::SetData
            | ActionKind::SetAcl
            | ActionKind::Batch
            | ActionKind::Import
            | ActionKind::Copy
            | ActionKind::Move
            | ActionKind::Restore,
            _,
        ) => Page::Tree(Some(scope)),
    }
}

fn request_facts(request: &Operation) -> AnyView {
    let requested_at = request.requested_at;
    let expires = request.expires;

    let expiry = request.is_request().then(
        || view! { <span class="soft request-end">"expires in " {countdown(expires)}</span> },
    );

    view! {
        <dl class="facts">
            <dt>"Requested by"</dt>
            <dd>
                <span class="strong">{request.requested_by.clone()}</span> " "
                <span class="soft" title=local_and_utc(requested_at)>{age(requested_at)} " ago"</span>
                {expiry}
            </dd>
            <dt>"Reason"</dt>
            <dd>{request.reason.clone()}</dd>
            {request.ticket.clone().map(|ticket| view! { <dt>"Ticket"</dt><dd class="mono">{ticket}</dd> })}
        </dl>
    }
    .into_any()
}

fn state_chip(state: OperationState) -> impl IntoView {
    let level = match state {
        OperationState::Approved => Level::Ok,
        OperationState::Rejected => Level::Warn,
        _ => Level::Info,
    };

    view! { <span class=format!("pill {}", level_class(level))>{level_mark(level)} {state.to_string()}</span> }
}
