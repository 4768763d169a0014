//! The places in a queue at which an item can be requeued.

use leptos::prelude::*;
use zooscope_protocol::action::{Due, ItemState, RequeuePlace};
use zooscope_protocol::stream::view::QueueDetail;
use zooscope_protocol::{Queue, QueueKind};

use super::Requeue;
use crate::browser::parse_local_time;
use crate::components::keyed_rows;
use crate::state::Stage;

/// A [`RequeuePlace`] without its value.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Choice {
    Old,
    End,
    Front,
    Priority,
    Now,
    Time,
}

impl Choice {
    const ALL: [Self; 6] = [
        Self::Old,
        Self::End,
        Self::Front,
        Self::Priority,
        Self::Now,
        Self::Time,
    ];

    fn of(place: RequeuePlace) -> Self {
        match place {
            RequeuePlace::Old => Self::Old,
            RequeuePlace::End => Self::End,
            RequeuePlace::Front => Self::Front,
            RequeuePlace::Priority(_) => Self::Priority,
            RequeuePlace::Due(Due::Now) => Self::Now,
            RequeuePlace::Due(Due::At(_)) => Self::Time,
        }
    }

    /// Returns the place for this choice, or `None` while its field has no valid value.
    fn place(self, typed: &str) -> Option<RequeuePlace> {
        Some(match self {
            Self::Old => RequeuePlace::Old,
            Self::End => RequeuePlace::End,
            Self::Front => RequeuePlace::Front,
            Self::Priority => RequeuePlace::Priority(typed.trim().parse().ok()?),
            Self::Now => RequeuePlace::Due(Due::Now),
            Self::Time => RequeuePlace::Due(Due::At(parse_local_time(typed)?)),
        })
    }

    fn is_offered(self, state: ItemState, queue: &Queue) -> bool {
        let is_from = |library: &str| queue.recipe.0.iter().any(|name| name.starts_with(library));

        match self {
            Self::Old => matches!(state, ItemState::Taken { .. }),
            Self::End => queue.kind != QueueKind::Delay,
            // All choices below are only for a waiting item.
            _ if state != ItemState::Waiting => false,
            Self::Front => is_from("kazoo.LockingQueue"),
            Self::Priority => {
                is_from("kazoo.") || is_from("curator.") && queue.kind == QueueKind::Priority
            }
            Self::Now | Self::Time => queue.kind == QueueKind::Delay,
        }
    }

    /// Returns the test ID, the title and the explanation of this choice.
    fn words(self) -> [&'static str; 3] {
        match self {
            Self::Old => [
                "place-old",
                "In its old place",
                "Another consumer can take it.",
            ],
            Self::End => [
                "place-end",
                "At the end",
                "It keeps any priority or due time.",
            ],
            Self::Front => ["place-front", "At the front", "Before all other items."],
            Self::Priority => [
                "place-priority",
                "With another priority",
                "Lower runs first.",
            ],
            Self::Now => ["place-now", "Due now", "Its delay ends."],
            Self::Time => ["place-time", "Due at another time", "In your local time."],
        }
    }
}

pub(super) fn place_options(requeue: Requeue) -> AnyView {
    let chosen = RwSignal::new(Choice::of(requeue.place.get_untracked()));

    let offered = requeue.queue.select(move |detail: &QueueDetail| {
        let is_offered = |choice: &Choice| {
            detail
                .queue
                .as_ref()
                .is_some_and(|queue| choice.is_offered(requeue.state.get(), queue))
        };
        Vec::from_iter(Choice::ALL.into_iter().filter(is_offered))
    });
    let listed = move || {
        Vec::from_iter(
            Choice::ALL
                .into_iter()
                .filter(|choice| *choice == chosen.get() || offered.read().contains(choice)),
        )
    };

    view! {
        <div class="release-options" role="radiogroup" aria-label="Place" data-testid="plan-places">
            {keyed_rows(listed, move |choice, _| option_row(requeue, chosen, choice))}
        </div>
    }
    .into_any()
}

fn option_row(requeue: Requeue, chosen: RwSignal<Choice>, choice: Choice) -> AnyView {
    let dialog = requeue.dialog;
    let [testid, title, line] = choice.words();
    let typed = RwSignal::new(match (choice, requeue.place.get_untracked()) {
        (Choice::Priority, RequeuePlace::Priority(priority)) => priority.to_string(),
        _ => String::new(),
    });

    let choose = move || {
        let place = choice.place(&typed.read_untracked());
        chosen.set(choice);
        dialog.fields.lacks_place.set(place.is_none());

        if let Some(place) = place {
            requeue.choose(requeue.state.get_untracked(), place);
        }
    };

    // The place cannot be changed once a request may have run, because a retry needs the same plan
    // and idempotency key.
    let is_fixed = move || {
        matches!(
            *dialog.stage.read(),
            Stage::Working(_) | Stage::ResultUnknown(..) | Stage::StepUpRequired(_)
        )
    };
    let field = matches!(choice, Choice::Priority | Choice::Time).then(|| {
        let on_input = move |event| {
            typed.set(event_target_value(&event));
            choose();
        };
        let kind = if choice == Choice::Time { "datetime-local" } else { "number" };
        view! { <input type=kind aria-label=title data-testid="place-value" value=typed.get_untracked() prop:disabled=is_fixed on:input=on_input/> }
    });

    view! {
        <div class="release-option">
            <label>
                <input
                    type="radio"
                    name="place"
                    data-testid=testid
                    prop:checked=move || chosen.get() == choice
                    prop:disabled=is_fixed
                    on:change=move |_| choose()
                />
                <span class="option-title">{title}</span>
                <span class="option-line">{line}</span>
            </label>
            {field}
        </div>
    }
    .into_any()
}
