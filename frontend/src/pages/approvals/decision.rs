//! The form with which a second person approves or rejects a request.

use leptos::prelude::*;
use zooscope_protocol::action::operation::ApprovalDecision;

use super::Card;
use crate::api::Verdict;
use crate::components::{Submission, dynamic, form_footer, is_reason_missing};
use crate::state::{CurrentUser, Toasts};
use crate::{api, text};

struct VerdictButton {
    verdict: Verdict,
    class: &'static str,
    testid: &'static str,
    label: &'static str,
}

const APPROVE: VerdictButton = VerdictButton {
    verdict: Verdict::Approve,
    class: "button solid",
    testid: "approval-approve",
    label: "Approve",
};
const REJECT: VerdictButton = VerdictButton {
    verdict: Verdict::Reject,
    class: "button",
    testid: "approval-reject",
    label: "Reject",
};

pub(super) fn decision_form(card: Card) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let toasts = expect_context::<Toasts>();
    let reason = RwSignal::new(String::new());
    let submission = Submission::default();

    let disabled_reason = move |verdict| {
        if user.with(|session| session.approver) != Some(true) {
            return Some("Only administrators and approvers can decide.");
        }

        match verdict {
            Verdict::Approve => card.has_changed().then_some(text::CHANGED_SINCE_REQUEST),
            Verdict::Reject => is_reason_missing(reason)
                .then_some("Enter a reason of at least 3 characters to reject the request."),
        }
    };

    let send = move |verdict| {
        let request = card.original.get_value();
        let decision = ApprovalDecision {
            digest: request.digest.clone(),
            reason: reason.get_untracked().trim().to_owned(),
        };

        submission.send(async move {
            let response = api::decide(&request, verdict, &decision).await;
            response.inspect_err(|_| card.stored.refetch())?;

            let requester = &request.requested_by;
            toasts.show_success(match verdict {
                Verdict::Approve => format!("Approved the request of {requester}"),
                Verdict::Reject => format!("Rejected the request of {requester}"),
            });
            Ok(())
        });
    };

    let button = move |VerdictButton {
                           verdict,
                           class,
                           testid,
                           label,
                       }| {
        let disabled_reason = move || disabled_reason(verdict);

        view! {
            <span class="action" title=disabled_reason>
                <button
                    type="button"
                    class=class
                    data-testid=testid
                    prop:disabled=move || disabled_reason().is_some() || submission.is_running.get()
                    aria-description=disabled_reason
                    on:click=move |_| send(verdict)
                >
                    {label}
                </button>
            </span>
        }
    };

    view! {
        <form class="sheet-form request-form" on:submit=|event: web_sys::SubmitEvent| event.prevent_default()>
            <label>
                <span>"Reason, for the requester and the audit log"</span>
                <textarea rows="2" maxlength="500" placeholder="Required to reject" data-testid="approval-why" bind:value=reason></textarea>
            </label>
            <div role="alert">{submission.error_view()}</div>
            {form_footer(dynamic(move || disabled_reason(Verdict::Approve)), button(REJECT), button(APPROVE))}
        </form>
    }
    .into_any()
}
