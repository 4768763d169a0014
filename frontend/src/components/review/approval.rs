//! The state of an approval request.

use leptos::prelude::*;
use zooscope_protocol::api::{ApprovalBody, ApprovalState};

use crate::components::{ConfirmFields, CopyButton, countdown, level_class, level_mark, prose};
use crate::format::{Level, json_name};
use crate::router::{Page, Route};
use crate::state::{CurrentUser, Review, Stage};
use crate::text;

/// Finds the request for the current plan, reason and ticket. Without input, it fills in those of an existing
/// request.
pub(crate) fn matching_approval(
    review: StoredValue<Review>,
    stage: RwSignal<Stage>,
    fields: ConfirmFields,
) -> Memo<Option<ApprovalBody>> {
    let user = expect_context::<CurrentUser>();
    let cluster = review.read_value().cluster.clone();
    let own_requests = Memo::new(move |_| {
        let Some(digest) = stage.read().plan().map(|body| body.plan.digest.clone()) else {
            return Vec::new();
        };
        user.own_requests_for_plan(&cluster, &digest)
    });

    Effect::new(move || {
        let requests = own_requests.read();
        if let Some(request) = requests
            .iter()
            .find(|request| request.state != ApprovalState::Rejected)
            && fields.reason.read_untracked().is_empty()
        {
            fields.reason.set(request.reason.clone());
            fields
                .ticket
                .set(request.ticket.clone().unwrap_or_default());
        }
    });

    Memo::new(move |_| {
        let reason = fields.reason.get();
        let ticket = fields.ticket.get();
        let matches = |request: &&ApprovalBody| {
            request.reason == reason.trim()
                && request.ticket.as_deref().unwrap_or_default() == ticket.trim()
        };
        own_requests.read().iter().find(matches).cloned()
    })
}

pub(crate) fn approval_status(request: &ApprovalBody) -> impl IntoView + use<> {
    let (level, title, body) = match request.state {
        ApprovalState::Waiting => (
            Level::Info,
            "Waiting for approval",
            text::REQUEST_WAITS_BODY.to_owned(),
        ),
        ApprovalState::Approved => {
            let by = text::decision(request).unwrap_or_default();
            (
                Level::Ok,
                "Approved",
                format!("{by} You can now execute the action.")
                    .trim()
                    .to_owned(),
            )
        }
        ApprovalState::Rejected => (
            Level::Warn,
            "Rejected",
            text::decision(request).unwrap_or_default(),
        ),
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
            data-state=json_name(&request.state)
            data-id=request.id.clone()
        >
            <p class="strong">{level_mark(level)} " " {title}</p>
            <p>{prose(&body)}</p>
            <p class="quiet">
                "Request " <span class="mono cut request-id" title=request.id.clone()>{request.id.clone()}</span> " "
                <CopyButton value=link what="link to the request"/>
                <span class="request-end">"expires in " {countdown(expires)}</span>
            </p>
        </section>
    }
}
