//! The user's own request for approval, in the review dialog.

use leptos::prelude::*;
use zooscope_protocol::action::operation::{Operation, OperationState};
use zooscope_protocol::api::command;

use super::form::ConfirmFields;
use crate::components::{CopyButton, button, countdown, level_class, level_mark, prose};
use crate::format::Level;
use crate::router::{Page, Route};
use crate::state::{Operations, Stage, Toasts};
use crate::{api, text};

/// Finds the user's request for approval that matches the current plan, reason and ticket. If the
/// user has typed nothing, it fills in the reason and ticket of an existing request.
pub(super) fn matching_approval(
    cluster: String,
    stage: RwSignal<Stage>,
    fields: ConfirmFields,
) -> Memo<Option<Operation>> {
    let operations = expect_context::<Operations>();

    let own_requests = Memo::new(move |_| {
        let stage = stage.read();
        let digest = stage.plan().map(|body| body.plan.digest.as_str());

        operations.matching(&|operation| {
            operation.is_request()
                && operation.cluster == cluster
                && Some(operation.digest.as_str()) == digest
                && operations.is_own(operation)
        })
    });

    Effect::new(move || {
        let requests = own_requests.read();
        let is_usable = |request: &&Operation| request.state != OperationState::Rejected;

        if let Some(request) = requests.iter().find(is_usable)
            && fields.reason.read_untracked().is_empty()
        {
            let Operation { reason, ticket, .. } = request;
            fields.reason.set(reason.clone().unwrap_or_default());
            fields.ticket.set(ticket.clone().unwrap_or_default());
        }
    });

    Memo::new(move |_| {
        let reason = fields.reason.get();
        let ticket = fields.ticket.get();

        let matches = |request: &&Operation| {
            request.reason.as_deref() == Some(reason.trim())
                && request.ticket.as_deref().unwrap_or_default() == ticket.trim()
        };
        own_requests.read().iter().find(matches).cloned()
    })
}

/// Renders the button that withdraws the user's own request.
pub(crate) fn withdraw_button(request: &Operation) -> AnyView {
    let toasts = expect_context::<Toasts>();
    let (cluster, id) = (request.cluster.clone(), request.id.clone());
    let is_sending = RwSignal::new(false);

    button("approval-withdraw", "Withdraw", move || {
        let (cluster, id) = (cluster.clone(), id.clone());
        toasts.run_exclusive(is_sending, async move {
            api::send(&cluster, command::WithdrawRequest { id }, &()).await?;
            toasts.show_success("Withdrew the request.");
            Ok(())
        });
    })
}

pub(super) fn approval_status(request: &Operation) -> impl IntoView + use<> {
    let decision = text::decision(request).unwrap_or_default();
    let (level, title, body) = match request.state {
        OperationState::Approved => {
            let body = format!("{decision} You can now execute the action.");
            (Level::Ok, "Approved", body)
        }
        OperationState::Rejected => (Level::Warn, "Rejected", decision),
        _ => {
            let body = text::REQUEST_WAITS_BODY.to_owned();
            (Level::Info, "Waiting for approval", body)
        }
    };

    let origin = window().location().origin().unwrap_or_default();
    let route = Route::new(&request.cluster, Page::Approvals).with("id", &request.id);
    let link = format!("{origin}{}", route.href());
    let expires = request.expires;

    view! {
        <section
            class=format!("request-state {}", level_class(level))
            role="status"
            data-testid="plan-request"
            data-state=request.state.to_string()
            data-id=request.id.clone()
        >
            <p class="strong">{level_mark(level)} " " {title}</p>
            <p>{prose(&body)}</p>
            <p class="quiet">
                "Request " <span class="mono cut request-id" title=request.id.clone()>{request.id.clone()}</span> " "
                <CopyButton value=link what="link to the request"/>
                <span class="request-end">"expires in " {countdown(expires)}</span>
            </p>
            <div>{withdraw_button(request)}</div>
        </section>
    }
}
