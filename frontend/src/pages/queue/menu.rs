//! All actions on one item, each with the reason why it is disabled.

use leptos::prelude::*;
use zooscope_protocol::action::{DeadLetter, Due, GiveBack, QueueEnd, Requeue, ReturnPosition};
use zooscope_protocol::{Action, Item, Permission, Target, Timestamp};

use crate::components::{Icon, dialog_head, dynamic, icon, menu_choice, modal, name_text};
use crate::pages::queue::context::QueueContext;
use crate::state::{Reviews, expected_item};
use crate::text;

pub(crate) fn menu_button(context: QueueContext, name: String) -> impl IntoView {
    view! {
        <button
            type="button"
            class="icon-button small"
            aria-label="All actions on this item"
            title="All actions on this item"
            aria-haspopup="dialog"
            data-testid="item-menu-button"
            on:click=move |event| {
                event.stop_propagation();
                context.menu_item.set(Some(name.clone()));
            }
            on:keydown=|event| event.stop_propagation()
        >
            {icon(Icon::MORE)}
        </button>
    }
}

pub(crate) fn item_menu(context: QueueContext) -> impl IntoView {
    dynamic(move || {
        context
            .menu_item
            .get()
            .map(|name| untrack(|| menu_dialog(context, name)))
    })
}

/// Test ID, permission and label.
type MenuEntry = (&'static str, Permission, &'static str);

fn menu_dialog(context: QueueContext, name: String) -> AnyView {
    let item_name = name.clone();
    let item = Memo::new(move |_| context.item(&item_name));
    let actionable = context.actionable_item(item);
    let close = move || context.menu_item.set(None);
    let refuse_taken = |item: &Item| item.taken_by.is_some().then_some(text::ITEM_TAKEN);

    let refuse_not_taken = move |item: &Item| match item.taken_by {
        Some(_) => None,
        None if context
            .queue
            .read()
            .as_ref()
            .is_some_and(|queue| queue.in_flight.is_none()) =>
        {
            Some("Consumers of this queue do not record which items they take.")
        }
        None => Some("No consumer has taken this item."),
    };

    let delete = ("item-delete", Permission::Delete, "Delete…");
    let body = if context.is_dead_letter_queue() {
        let replay = (
            "item-replay",
            Permission::Replay,
            "Put back into its queue…",
        );

        view! {
            {item_choice(context, item, replay, |_| None, |target| Some(Action::Replay(target)))}
            {item_choice(context, item, delete, |_| None, |target| Some(Action::Delete(target)))}
        }
        .into_any()
    } else {
        let change = |entry: MenuEntry, action: fn(Target) -> Action| {
            item_choice(context, actionable, entry, refuse_taken, move |target| {
                Some(action(target))
            })
        };

        let give_back = |entry: MenuEntry, to: ReturnPosition| {
            item_choice(context, item, entry, refuse_not_taken, move |target| {
                Some(Action::GiveBack(GiveBack {
                    target,
                    to,
                    force: false,
                }))
            })
        };

        view! {
            {change(("item-tail", Permission::Requeue, "Move to the end…"), |target| Action::Requeue(target.into()))}
            {change(("item-head", Permission::Requeue, "Move to the front…"), |target| {
                Action::Requeue(Requeue { to: QueueEnd::Head, ..target.into() })
            })}
            {priority_choice(context, actionable)}
            {delay_choices(context, actionable)}
            {give_back(("item-give_back", Permission::GiveBack, "Return to its old position…"), ReturnPosition::Same)}
            {give_back(("item-give_back-tail", Permission::GiveBack, "Return to the end…"), ReturnPosition::Tail)}
            {change(("item-dead_letter", Permission::DeadLetter, "Set aside…"), |target| {
                Action::DeadLetter(DeadLetter { target, to: None })
            })}
            {change(delete, Action::Delete)}
        }
        .into_any()
    };

    let content = view! {
        <div class="card">
            {dialog_head(view! { <h2 class="mono item-name" title=name.clone()>{name_text(&name)}</h2> }, close)}
            <div class="item-choices">{body}</div>
        </div>
    };

    modal(
        "ask",
        "All actions on this item",
        "item-menu",
        close,
        content,
    )
}

fn item_choice(
    context: QueueContext,
    item: Memo<Option<Item>>,
    (testid, permission, label): MenuEntry,
    item_reason: impl Fn(&Item) -> Option<&'static str> + Send + Sync + 'static,
    action: impl Fn(Target) -> Option<Action> + 'static,
) -> impl IntoView {
    let reviews = expect_context::<Reviews>();
    let disabled_reason = Memo::new(move |_| {
        context.action_disabled_reason(permission).or_else(|| {
            let item = item.read();
            item.as_ref()
                .map_or(Some(text::ITEM_GONE), &item_reason)
                .map(str::to_owned)
        })
    });

    let press = move || {
        let Some(seen) = item.get_untracked().as_ref().map(expected_item) else {
            return;
        };
        let Some(action) = action(seen.target()) else {
            return;
        };

        context.menu_item.set(None);
        reviews.start_next(context.path.get_value(), action, Some(seen));
    };

    menu_choice(testid, label, disabled_reason, press)
}

fn priority_choice(context: QueueContext, item: Memo<Option<Item>>) -> impl IntoView {
    let current = item
        .read_untracked()
        .as_ref()
        .and_then(|item| item.priority);
    let typed = RwSignal::new(
        current
            .map(|current| current.to_string())
            .unwrap_or_default(),
    );
    let number = move || typed.read().trim().parse::<i32>().ok();

    let item_reason = move |item: &Item| {
        if !context.supports_priorities() {
            Some("This queue does not support priorities.")
        } else if item.taken_by.is_some() {
            Some(text::ITEM_TAKEN)
        } else {
            number().is_none().then_some("Enter a whole number.")
        }
    };

    let entry = ("item-priority", Permission::Requeue, "Change priority…");
    let field = context.supports_priorities().then(|| {
        view! {
            <input
                type="number"
                step="1"
                class="num"
                aria-label="Priority (lower runs first)"
                title="Priority (lower runs first)"
                data-testid="item-priority-field"
                bind:value=typed
            />
        }
    });

    view! {
        <div class="item-with">
            {field}
            {item_choice(context, item, entry, item_reason, move |target| {
                let priority = untrack(number);
                Some(Action::Requeue(Requeue { priority: Some(priority?), ..target.into() }))
            })}
        </div>
    }
}

fn delay_choices(context: QueueContext, item: Memo<Option<Item>>) -> impl IntoView {
    let typed = RwSignal::new(String::new());
    let time = move || parse_local_time(&typed.read());

    let item_reason = move |item: &Item, missing: bool| {
        if !context.supports_delays() {
            Some("This queue does not support delays.")
        } else if item.taken_by.is_some() {
            Some(text::ITEM_TAKEN)
        } else {
            missing.then_some("Enter a date and time.")
        }
    };

    let now_entry = ("item-now", Permission::Requeue, "Make available now…");
    let time_entry = ("item-time", Permission::Requeue, "Delay until this time…");

    let due = |target: Target, due| {
        Some(Action::Requeue(Requeue {
            not_before: Some(due),
            ..target.into()
        }))
    };

    let with_time = context.supports_delays().then(|| {
        view! {
            <div class="item-with">
                <input
                    type="datetime-local"
                    aria-label="Not before (local time)"
                    title="Not before (local time)"
                    data-testid="item-time-field"
                    bind:value=typed
                />
                {item_choice(context, item, time_entry, move |item| item_reason(item, time().is_none()), move |target| {
                    due(target, Due::At(untrack(time)?))
                })}
            </div>
        }
    });

    view! {
        {item_choice(context, item, now_entry, move |item| item_reason(item, false), move |target| {
            due(target, Due::Now)
        })}
        {with_time}
    }
}

/// Reads the value of a `datetime-local` field.
pub(crate) fn parse_local_time(text: &str) -> Option<Timestamp> {
    if text.is_empty() {
        return None;
    }
    let millis = js_sys::Date::new(&text.into()).get_time();
    millis.is_finite().then_some(Timestamp(millis as i64))
}
