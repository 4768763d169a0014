//! The review dialog: shows the plan of an action before it is executed.

mod approval;
mod plan_view;
mod target;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::action::{GiveBack, Restore};
use zooscope_protocol::api::ApprovalState;
use zooscope_protocol::bulk::{BulkAction, BulkRequest, SelectedTree, Selection};
use zooscope_protocol::{Action, ActionKind, Outcome, RefusalCode};

use crate::browser::{after_dialog_closes, focus_without_scrolling};
use crate::components::review::approval::{approval_status, matching_approval};
use crate::components::review::plan_view::{details, holds_now, summary};
use crate::components::review::target::{replan_on_change, successor};
use crate::components::{
    ConfirmFields, ConfirmForm, button, confirm_form, dynamic, modal, problem_banner, result_panel,
    review_head, skeleton, step_up_banner,
};
use crate::format::Level;
use crate::state::{BulkJobs, BulkReview, ClusterState, Review, Reviews, Stage, request_plan};
use crate::{api, text};

pub(crate) fn review_dialog(review: Review) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let cluster = expect_context::<ClusterState>();
    let bulk_jobs = expect_context::<BulkJobs>();
    let stage = RwSignal::new(Stage::Planning);
    let fields = ConfirmFields::default();
    let key = StoredValue::new(api::new_idempotency_key());
    let action = review.action.kind();
    let (title, execute_label) = text::review_title(action);
    let path = review.title();
    let waits_for_holder = matches!(review.action, Action::Revoke(_));
    let review = StoredValue::new(review);
    let close = move || reviews.open.set(None);

    // Keep the dialog open while the result is unknown.
    let dismiss = move || {
        if !matches!(
            *stage.read_untracked(),
            Stage::Working(_) | Stage::ResultUnknown(..)
        ) {
            close();
        }
    };

    let plan = move || spawn_local(request_plan(stage, review));
    plan();
    let target = replan_on_change(review, stage, plan);
    let approval = matching_approval(review, stage, fields);
    let approval_state = move || approval.read().as_ref().map(|approval| approval.state);

    let review_again = move || {
        key.set_value(api::new_idempotency_key());
        // The input was refused. The plan is still valid.
        if let Stage::NotExecuted(plan, _) = stage.get_untracked() {
            stage.set(Stage::Ready(plan));
            return;
        }

        fields.confirmation.set(String::new());
        match stage.get_untracked() {
            Stage::Changed(_, Ok(new)) => stage.set(Stage::Ready(new)),
            // The new holder needs a new review.
            Stage::Gone(_) => reviews.open.set(successor(target, review.get_value())),
            Stage::Changed(_, Err(_)) | Stage::Refused(_) => {
                stage.set(Stage::Planning);
                plan();
            }
            _ => {}
        }
    };

    // Opens the review of an alternative to the refused action.
    let alternative = move || match review.get_value() {
        Review {
            cluster,
            scope,
            action: Action::GiveBack(action),
            seen,
        } => {
            let action = Action::GiveBack(GiveBack {
                force: true,
                ..action
            });

            reviews.open.set(Some(Review {
                cluster,
                scope,
                action,
                seen,
            }));
        }
        Review {
            cluster,
            action: Action::DeleteTree(tree),
            ..
        } => {
            close();
            let scope = tree.path.clone();
            let select = Selection::Tree(SelectedTree { tree });
            let request = BulkRequest {
                action: BulkAction::Delete {},
                select,
            };

            after_dialog_closes(move || {
                bulk_jobs.review(BulkReview {
                    cluster,
                    scope,
                    request,
                })
            });
        }
        _ => {}
    };

    let undo = move |audit_id: String| {
        let Review { cluster, scope, .. } = review.get_value();
        close();

        let restore = Review {
            cluster,
            scope,
            action: Action::Restore(Restore { audit_id }),
            seen: None,
        };
        after_dialog_closes(move || reviews.open.set(Some(restore)));
    };

    let send = move || reviews.execute(review.get_value(), stage, fields.request(key.get_value()));

    let shown_plan = Memo::new(move |_| match &*stage.read() {
        Stage::Changed(_, Ok(new)) => Some(new.clone()),
        other => other.plan().cloned(),
    });
    let gone = Memo::new(move |_| matches!(*stage.read(), Stage::Gone(_)));
    let changed = Memo::new(move |_| matches!(*stage.read(), Stage::Changed(..)) || gone.get());

    let disabled_reason = move || {
        if changed.get() {
            return Some("Review the change first.".to_owned());
        }
        let Stage::Ready(plan) = stage.get() else {
            return Some(String::new());
        };

        cluster
            .disabled_reason
            .get()
            .or_else(|| match approval_state() {
                Some(ApprovalState::Waiting) => Some("Not approved yet.".to_owned()),
                Some(ApprovalState::Rejected) => Some(text::REJECTED_REQUEST.to_owned()),
                Some(ApprovalState::Approved) | None => {
                    fields.validation_error(&plan.requirements, plan.confirmation())
                }
            })
    };

    let needs_approval = Memo::new(move |_| {
        shown_plan
            .read()
            .as_ref()
            .is_some_and(|plan| plan.requirements.approvals > 0)
            && approval_state() != Some(ApprovalState::Approved)
    });

    let form = ConfirmForm {
        testid_prefix: "plan",
        fields,
        requirements: Memo::new(move |_| {
            shown_plan
                .read()
                .as_ref()
                .map(|plan| (plan.requirements.clone(), plan.confirmation().cloned()))
        }),
        disabled_reason: Signal::derive(disabled_reason),
        // An approval is valid only for its reason and ticket.
        is_reason_read_only: Signal::derive(move || {
            approval_state().is_some_and(|state| state != ApprovalState::Rejected)
        }),
        is_confirmation_disabled: Signal::derive(move || !matches!(*stage.read(), Stage::Ready(_))),
        button: Signal::derive(move || {
            let label = match &*stage.read() {
                Stage::Working(_) => "Working…",
                _ if needs_approval.get() => "Ask for approval",
                _ => execute_label,
            };
            label.to_owned()
        }),
        destructive: text::is_destructive(action),
        execute: Callback::new(move |()| send()),
        cancel: Callback::new(move |()| close()),
    };

    let approval_note = move || {
        (needs_approval.get() && approval.with(Option::is_none)).then(|| {
            view! {
                <p class="aside" data-testid="plan-needs-another">
                    <span class="strong">"Approval by a second person required"</span> ". " {text::NEEDS_ANOTHER_BODY}
                </p>
            }
        })
    };

    let has_plan = Memo::new(move |_| stage.read().plan().is_some());
    let plan_summary = move || {
        Some(summary(
            target,
            &review.read_value(),
            &shown_plan.read().as_ref()?.plan,
            gone,
        ))
    };

    let waiting_for_holder = move || {
        (waits_for_holder && matches!(*stage.read(), Stage::Working(_)))
            .then(|| view! { <p class="soft" role="status">{text::WAITING_FOR_HOLDER}</p> })
    };

    let body = move || {
        has_plan.get().then(|| {
            view! {
                <div class="sheet-read">
                    {dynamic(plan_summary)}
                    {details(stage, review, shown_plan, changed)}
                    {dynamic(move || approval.read().as_ref().map(approval_status))}
                    {dynamic(waiting_for_holder)}
                </div>
                {confirm_form(form, dynamic(approval_note).into_any())}
            }
        })
    };

    // The live view tells who holds the lock now.
    let result_text = move || {
        review.with_value(|review| {
            let holders = match (&review.action, &review.seen) {
                (Action::Release(_), Some(released)) => holds_now(target, released),
                _ => None,
            };
            holders.unwrap_or_else(|| {
                format!("{}.", text::result_message(action, &review.target_name()))
            })
        })
    };

    let close_button = NodeRef::new();
    focus_without_scrolling(close_button);

    let result = move || {
        let stage = stage.read();
        let Stage::Finished(result) = &*stage else {
            return None;
        };

        let can_undo = matches!(
            action,
            ActionKind::Delete | ActionKind::DeleteTree | ActionKind::SetData
        ) && result.outcome == Outcome::Done;
        let audit_id = result.audit_id.clone();
        Some(view! {
            <div class="sheet-read">
                {result_panel(result, result_text)}
                <div class="sheet-actions">
                    <button type="button" class="button solid" data-testid="plan-close" node_ref=close_button on:click=move |_| close()>
                        "Close"
                    </button>
                    {can_undo.then(|| button("plan-undo", "Undo…", move || undo(audit_id.clone())))}
                </div>
            </div>
        })
    };

    let content = view! {
        <div class="sheet-body" class:changed=changed data-action=action.to_string()>
            {review_head(title, &path, close)}
            {dynamic(move || problem(&stage.read(), review_again, send, alternative))}
            {dynamic(move || (*stage.read() == Stage::Planning).then(|| skeleton(9)))}
            {dynamic(body)}
            {dynamic(result)}
        </div>
    };
    modal("sheet", title, "plan-dialog", dismiss, content)
}

fn problem(
    stage: &Stage,
    review_again: impl Fn() + Copy + 'static,
    send: impl Fn() + Copy + 'static,
    alternative: impl Fn() + Copy + 'static,
) -> Option<AnyView> {
    let again = |label: &'static str| button("plan-look-again", label, review_again);
    let changed = |body: &str, button| {
        problem_banner(
            Level::Warn,
            "plan-changed",
            "This has changed since you opened it.",
            body,
            button,
        )
    };

    let banner = match stage {
        Stage::Planning | Stage::Ready(_) | Stage::Working(_) | Stage::Finished(_) => return None,
        Stage::Gone(_) => changed(text::GONE_BODY, again("Review again")),
        Stage::Changed(_, Ok(_)) => changed(text::CHANGED_BODY, again("Accept new plan")),
        Stage::Changed(_, Err(error)) => changed(&error.message(), again("Review again")),
        Stage::Refused(error) => {
            let alternative = match error.code() {
                Some(RefusalCode::OwnerAlive) => {
                    Some(button("plan-force", "Plan by force…", alternative))
                }
                Some(RefusalCode::UseBulk) => {
                    Some(button("plan-bulk", "Delete in batches…", alternative))
                }
                _ => None,
            };
            let buttons = view! { {again("Review again")} {alternative} }.into_any();

            problem_banner(
                Level::Warn,
                "plan-refused",
                "This is not possible",
                &error.message(),
                buttons,
            )
        }
        Stage::NotExecuted(_, error) => {
            let button = again("Continue");
            problem_banner(
                Level::Warn,
                "plan-held",
                "Nothing was changed",
                &error.message(),
                button,
            )
        }
        Stage::StepUpRequired(_) => step_up_banner("plan-prove", send),
        Stage::ResultUnknown(_, error) => {
            let body = format!("{} {}", error.message(), text::OUTCOME_UNKNOWN_BODY);
            let retry = button("plan-ask-again", "Retry", send);
            problem_banner(
                Level::Critical,
                "plan-silent",
                "Result unknown",
                &body,
                retry,
            )
        }
    };
    Some(banner)
}
