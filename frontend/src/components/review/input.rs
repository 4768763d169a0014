//! Requests plans for the input of a review dialog that has its own fields, while the user types.
//!
//! These plans are dry runs, which the server neither keeps nor audits. On submit the dialog
//! requests the real plan, and executes it if it equals the plan that is shown.
//!
//! The fields produce a [`Review`], which describes what the user wants to do, or an error while
//! they are incomplete or invalid. A `Review::Action` is a single action, and a `Review::Job` works
//! through a whole queue or subtree.
//!
//! The dialog's [`Stage`] is the step that the review has reached, such as `Planning` (there is no
//! plan yet), `Ready` (a plan is shown) or `Working` (the plan is being executed).

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::Outcome;
use zooscope_protocol::action::EffectCode;
use zooscope_protocol::action::operation::{OperationPlanBody, PlanOptions};

use super::Dialog;
use crate::api;
use crate::browser::scoped_timeout;
use crate::state::{ClusterState, Review, Stage};

const TYPING_PAUSE: Duration = Duration::from_millis(350);

#[derive(Clone, Copy)]
pub(super) struct InputState {
    review: Memo<Result<Review, String>>,
    cluster: ClusterState,
    /// Whether the input is complete, but its plan has not arrived yet. Until it does, the stage
    /// may still hold the plan or the refusal for an earlier input.
    is_outdated: RwSignal<bool>,
    is_submitting: StoredValue<bool>,
    /// A counter that increases with each input and each request. A response is used only if the
    /// counter has not changed since its request.
    turn: StoredValue<u32>,
    dry_run: StoredValue<DryRun>,
}

/// The state of the dry runs, of which only one runs at a time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DryRun {
    Idle,
    Running,
    /// A dry run is running, and the next one waits for it. The value is the `turn` of the waiting
    /// one.
    Queued(u32),
}

impl InputState {
    pub(super) fn new(review: Memo<Result<Review, String>>) -> Self {
        Self {
            review,
            cluster: expect_context(),
            is_outdated: RwSignal::new(false),
            is_submitting: StoredValue::new(false),
            turn: StoredValue::new(0),
            dry_run: StoredValue::new(DryRun::Idle),
        }
    }

    /// Returns what is wrong with the current input, if anything. Reactive.
    pub(super) fn problem(self) -> Option<String> {
        self.review.read().as_ref().err().cloned()
    }

    /// Whether the input is complete, but its plan has not arrived yet. Reactive.
    pub(super) fn is_outdated(self) -> bool {
        self.is_outdated.get()
    }

    /// Whether submitting the form would only show the plan, instead of executing it. Reactive.
    pub(super) fn needs_review(self) -> bool {
        self.is_outdated() && matches!(*self.review.read(), Ok(Review::Job(_)))
    }

    /// Starts the effects that request a dry run after each pause in typing, and again when a lost
    /// connection returns.
    pub(super) fn plan_while_typing(self, dialog: Dialog) {
        // Whether the previous complete input was a job. Incomplete inputs leave this unchanged.
        let was_job = StoredValue::new(false);

        // After a connection loss, the plan is requested again only if there is none. If a plan is
        // shown, the user may be typing its confirmation.
        let retry = Trigger::new();
        Effect::new(move |was_enabled: Option<bool>| {
            let is_enabled = self.cluster.disabled_reason.with(Option::is_none);
            let has_plan = matches!(*dialog.stage.read_untracked(), Stage::Ready(_))
                && !self.is_outdated.get_untracked();

            if is_enabled && was_enabled == Some(false) && !has_plan {
                retry.notify();
            }
            is_enabled
        });

        Effect::new(move || {
            let is_complete = self.review.read().is_ok();
            let is_job = matches!(*self.review.read(), Ok(Review::Job(_)));
            retry.track();
            if is_executing(&dialog.stage.read_untracked()) {
                return;
            }

            let turn = self.next_turn();
            // The stage is outdated until the plan for the new input arrives. No plan will arrive
            // for an incomplete input, so the flag stays off for it, and the old plan is dropped
            // instead. `Stage::Planning` here means only that there is no plan, and not that a
            // request is running.
            self.is_outdated.set(is_complete);
            if !is_complete {
                return dialog.stage.set(Stage::Planning);
            }

            // Planning a job reads its whole subtree, so a job is planned automatically only if the
            // previous complete input was not a job. `is_next_job` means that one job follows
            // another. The old plan is then dropped and the stage stays outdated, so the submit
            // button reads "Review" and the user asks for the new plan with it.
            let is_next_job = is_job && was_job.get_value();
            was_job.set_value(is_job);
            if is_next_job {
                return dialog.stage.set(Stage::Planning);
            }

            let plan = move || {
                if self.is_turn(turn) {
                    self.dry_run(dialog);
                }
            };
            scoped_timeout(plan, TYPING_PAUSE);
        });
    }

    /// Requests a dry run for the current input and shows its plan. If another dry run is still
    /// running, this one is queued and starts when the other has returned.
    pub(super) fn dry_run(self, dialog: Dialog) {
        let Ok(review) = self.review.get_untracked() else {
            return;
        };

        let turn = self.next_turn();
        if self.dry_run.get_value() != DryRun::Idle {
            return self.dry_run.set_value(DryRun::Queued(turn));
        }

        self.dry_run.set_value(DryRun::Running);
        spawn_local(async move {
            let options = PlanOptions { dry_run: true };
            let response = review.clone().load_plan(options).await;

            let state = self
                .dry_run
                .try_update_value(|state| std::mem::replace(state, DryRun::Idle));
            if self.is_turn(turn) {
                let stage = response.map_or_else(Stage::Refused, Stage::Ready);
                self.show(dialog, review, stage);
            } else if matches!(state, Some(DryRun::Queued(next)) if self.is_turn(next)) {
                self.dry_run(dialog);
            }
        });
    }

    /// Requests the real plan. That plan is executed at once if the user has already seen it,
    /// either as the dry run or in the fields themselves. Otherwise it is only shown.
    pub(super) fn submit(self, dialog: Dialog) {
        let is_enabled = move || untrack(|| dialog.disabled_reason(self.cluster)).is_none();
        if self.is_submitting.get_value() || !is_enabled() {
            return;
        }
        let Ok(review) = self.review.get_untracked() else {
            return;
        };

        let is_shown = *dialog.review.read_value() == review;
        let shown = dialog.shown_plan.get_untracked().filter(|_| is_shown);

        let turn = self.next_turn();
        self.is_submitting.set_value(true);
        spawn_local(async move {
            let response = review.clone().load_plan(PlanOptions::default()).await;
            if !self.is_turn(turn) {
                return;
            }

            let (stage, is_reviewed) = match (response, shown) {
                (Err(error), _) => (Stage::Refused(error), false),
                (Ok(new), Some(shown)) if is_same_plan(&shown, &new) => (Stage::Ready(new), true),
                (Ok(new), Some(shown)) => (Stage::Changed(shown, Ok(new)), false),
                // The user has submitted before the dry run returned, and so has not seen a plan.
                (Ok(new), None) => {
                    let is_plain = is_shown_by_fields(&new);
                    (Stage::Ready(new), is_plain)
                }
            };

            self.show(dialog, review, stage);
            if is_reviewed && is_enabled() {
                dialog.execute();
            }
        });
    }

    fn show(self, dialog: Dialog, review: Review, stage: Stage) {
        dialog.idempotency_key.set_value(api::new_idempotency_key());
        dialog.review.set_value(review);
        dialog.stage.set(stage);

        self.is_outdated.set(false);
        self.is_submitting.set_value(false);
    }

    /// Starts a new turn, so that the response to the running request is ignored.
    fn next_turn(self) -> u32 {
        let turn = self.turn.get_value().wrapping_add(1);
        self.turn.set_value(turn);
        self.is_submitting.set_value(false);
        turn
    }

    /// Whether `turn` is still the newest one. Returns `false` once the dialog is closed.
    fn is_turn(self, turn: u32) -> bool {
        self.turn.try_get_value() == Some(turn)
    }
}

/// Whether the plan of this stage may be running or may have run. The input must then stay as it
/// is.
pub(super) fn is_executing(stage: &Stage) -> bool {
    match stage {
        Stage::Working(_)
        | Stage::Started(_)
        | Stage::ResultUnknown(..)
        | Stage::StepUpRequired(_) => true,
        Stage::Finished(result) => result.outcome != Outcome::Refused,
        Stage::Planning
        | Stage::Ready(_)
        | Stage::Changed(..)
        | Stage::Gone(_)
        | Stage::Refused(_)
        | Stage::NotExecuted(..) => false,
    }
}

fn is_same_plan(shown: &OperationPlanBody, new: &OperationPlanBody) -> bool {
    shown.plan.digest == new.plan.digest && shown.plan.warnings == new.plan.warnings
}

/// Whether a plan has no risks, and writes nothing but what the fields say.
fn is_shown_by_fields(body: &OperationPlanBody) -> bool {
    let plan = &body.plan;
    let writes_more = plan.effects.iter().any(|effect| {
        matches!(
            effect.code(),
            EffectCode::CreatesParents | EffectCode::CreatesMarkerDirectory
        )
    });

    !plan.is_job() && !writes_more && plan.warnings.is_empty() && plan.notes.is_empty()
}
