//! The fields for the pace of a job on items.
//!
//! The pace is part of the plan, so a change requests a new plan. A large plan takes seconds. It is
//! therefore requested only after a pause in typing, and never while another request is running.
//! The old plan stays on the screen meanwhile, but cannot be executed.

use std::num::NonZeroU32;
use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::action::InvalidRate;
use zooscope_protocol::action::job::{Pace, Rate};
use zooscope_protocol::action::operation::{OperationPlanBody, PlanOptions};
use zooscope_protocol::{ActionKind, RefusalCode};

use super::Dialog;
use super::input::is_executing;
use crate::browser::{find_element, scoped_timeout, set_focus};
use crate::components::{dynamic, error_message, latest, when};
use crate::state::Stage;
use crate::{api, text};

const TYPING_PAUSE: Duration = Duration::from_millis(600);

#[derive(Clone, Copy)]
pub(super) struct PaceFields {
    limit: RwSignal<String>,
    per_second: RwSignal<String>,
    while_below: RwSignal<String>,
    /// The pace that the fields show, or what is wrong with them.
    pace: Memo<Result<Pace, String>>,
    is_edited: RwSignal<bool>,
    is_planning: RwSignal<bool>,
}

impl PaceFields {
    pub(super) fn new(pace: Pace) -> Self {
        let field = |text: Option<String>| RwSignal::new(text.unwrap_or_default());
        let limit = field(pace.limit.map(|count| count.to_string()));
        let per_second = field(pace.per_second.map(|rate| rate.to_string()));
        let while_below = field(pace.while_below.map(|count| count.to_string()));

        let pace = Memo::new(move |_| {
            Ok(Pace {
                limit: parse_count(&limit.read(), "item limit")?,
                per_second: parse_rate(&per_second.read())?,
                while_below: parse_count(&while_below.read(), "queue depth limit")?,
            })
        });

        Self {
            limit,
            per_second,
            while_below,
            pace,
            is_edited: RwSignal::new(false),
            is_planning: RwSignal::new(false),
        }
    }

    /// Returns why `body` is not the plan of these fields, or `None` if it is. The text is empty if
    /// the fields show the reason. Reactive.
    pub(super) fn mismatch(self, body: &OperationPlanBody) -> Option<String> {
        let items = body.plan.job().and_then(|work| work.items.as_ref());
        let planned = items.map(|items| items.pace).unwrap_or_default();

        match self.pace.get() {
            Ok(pace) => (pace != planned).then(|| "Updating the plan…".to_owned()),
            Err(_) => Some(String::new()),
        }
    }

    /// Requests the plan for the fields, unless the review has their pace already.
    fn plan(self, dialog: Dialog) {
        let Ok(pace) = self.pace.get_untracked() else {
            return;
        };
        let review = dialog.review.get_value().with_pace(pace);
        if self.is_planning.get_untracked() || *dialog.review.read_value() == review {
            return;
        }

        self.is_planning.set(true);
        spawn_local(async move {
            let response = review.clone().load_plan(PlanOptions::default()).await;

            // The fields may have changed meanwhile, or the dialog may have been closed.
            if self.pace.try_get_untracked() == Some(Ok(pace)) {
                let stage = response.map_or_else(Stage::Refused, Stage::Ready);
                dialog.idempotency_key.set_value(api::new_idempotency_key());
                dialog.review.set_value(review);
                dialog.stage.set(stage);
            }
            self.is_planning.try_set(false);
        });
    }
}

fn parse_count(typed: &str, name: &str) -> Result<Option<NonZeroU32>, String> {
    let typed = typed.trim();
    let count = (!typed.is_empty()).then(|| typed.parse::<NonZeroU32>());
    count.transpose().map_err(|_| {
        format!(
            "Write the {name} as a whole number from 1, such as `500`, or leave the field empty."
        )
    })
}

fn parse_rate(typed: &str) -> Result<Option<Rate>, String> {
    let rate = (!typed.trim().is_empty()).then(|| typed.parse::<Rate>());
    rate.transpose()
        .map_err(|error: InvalidRate| text::as_sentence(&error.to_string()))
}

/// Renders the fields until the job starts, and plans again when they change.
pub(super) fn pace_form(dialog: Dialog, fields: PaceFields) -> AnyView {
    Effect::new(move || {
        fields.pace.with(|_| ());
        if !fields.is_planning.get() {
            scoped_timeout(move || fields.plan(dialog), TYPING_PAUSE);
        }
    });

    // The fields stay after a refusal that another pace may avoid.
    let is_shown = move || match &*dialog.stage.read() {
        Stage::Refused(error) => {
            fields.is_edited.get() || error.code() == Some(RefusalCode::TooMany)
        }
        stage => stage.plan().is_some(),
    };
    when(is_shown, move || field_row(dialog, fields)).into_any()
}

fn field_row(dialog: Dialog, fields: PaceFields) -> AnyView {
    let is_locked =
        Memo::new(move |_| is_executing(&dialog.stage.read()) || dialog.is_approval_requested());

    // Enter leads on to the confirmation, and never executes the plan.
    let handle_key = move |event: web_sys::KeyboardEvent| {
        if event.key() == "Enter" && fields.pace.with_untracked(Result::is_ok) {
            event.prevent_default();
            fields.plan(dialog);

            let required = find_element("dialog .answers input:invalid");
            set_focus(required.or_else(|| find_element("dialog .answers input")));
        }
    };

    let field = move |label: &'static str, testid: &'static str, value: RwSignal<String>| {
        view! {
            <label>
                <span>{label}</span>
                <input
                    inputmode="decimal"
                    autocomplete="off"
                    maxlength="12"
                    placeholder="No limit"
                    data-testid=testid
                    bind:value=value
                    prop:readOnly=move || is_locked.get()
                    on:input=move |_| fields.is_edited.set(true)
                    on:keydown=handle_key
                />
            </label>
        }
        .into_any()
    };

    let is_replay = dialog.review.read_value().kind() == ActionKind::Replay;
    let problem = Memo::new(move |_| fields.pace.get().err());

    view! {
        <div class="sheet-form job-pace" role="group" aria-label="Pace">
            <div class="pace-fields">
                {field("Item limit", "pace-limit", fields.limit)}
                {field("Items per second", "pace-rate", fields.per_second)}
                {is_replay.then(|| field("Queue depth limit", "pace-depth", fields.while_below))}
            </div>
            {proposal(dialog, fields, is_locked)}
            {dynamic(move || problem.get().map(|problem| view! { <div role="alert" data-testid="pace-error">{error_message(&problem)}</div> }))}
        </div>
    }
    .into_any()
}

/// Renders the rate that the consumers manage, with a button that takes it.
fn proposal(dialog: Dialog, fields: PaceFields, is_locked: Memo<bool>) -> AnyView {
    let proposed = latest(move || {
        let body = dialog.shown_plan.read();
        body.as_ref()?.plan.job()?.items.as_ref()?.proposed_rate
    });

    let take = move |_| {
        if let Some(rate) = proposed.get_untracked() {
            fields.is_edited.set(true);
            fields.per_second.set(rate.to_string());
            fields.plan(dialog);
        }
    };
    let sentence = move || {
        let rate = proposed.get()?;
        Some(format!("Consumers manage about {rate} more a second. "))
    };

    let line = move || {
        view! {
            <p class="soft">
                {dynamic(sentence)}
                <button type="button" class="link" data-testid="pace-proposed" prop:disabled=move || is_locked.get() on:click=take>
                    "Use this rate"
                </button>
            </p>
        }
    };
    when(move || proposed.get().is_some(), line).into_any()
}
