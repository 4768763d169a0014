//! The actions that a queue supports on one item. Each disabled one says why.

use leptos::prelude::*;
use zooscope_protocol::action::{DeadLetter, Due, GiveBack, QueueEnd, Requeue, ReturnPosition};
use zooscope_protocol::{Action, Item, Permission, Target, Timestamp};

use crate::browser::focus_clicked_button;
use crate::components::{Icon, dynamic, icon, menu_choice, popup_menu};
use crate::memo::memo;
use crate::pages::queue::context::{ItemControl, QueueContext};
use crate::state::{Reviews, expected_item};
use crate::text;

const MOVE_TO_END: ItemControl = ItemControl {
    label: "Move to the end…",
    testid: "item-tail",
    permission: Permission::Requeue,
};
const MOVE_TO_FRONT: ItemControl = ItemControl {
    label: "Move to the front…",
    testid: "item-head",
    permission: Permission::Requeue,
};
const CHANGE_PRIORITY: ItemControl = ItemControl {
    label: "Change priority…",
    testid: "item-priority",
    permission: Permission::Requeue,
};
const MAKE_AVAILABLE: ItemControl = ItemControl {
    label: "Make available now…",
    testid: "item-now",
    permission: Permission::Requeue,
};
const DELAY: ItemControl = ItemControl {
    label: "Delay until this time…",
    testid: "item-time",
    permission: Permission::Requeue,
};
const GIVE_BACK: ItemControl = ItemControl {
    label: "Return to its old position…",
    testid: "item-give_back",
    permission: Permission::GiveBack,
};
const GIVE_BACK_TO_END: ItemControl = ItemControl {
    label: "Return to the end…",
    testid: "item-give_back-tail",
    permission: Permission::GiveBack,
};
const DEAD_LETTER: ItemControl = ItemControl {
    label: "Move to dead-letter queue…",
    testid: "item-dead_letter",
    permission: Permission::DeadLetter,
};
const REPLAY: ItemControl = ItemControl {
    label: "Put back into its queue…",
    testid: "item-replay",
    permission: Permission::Replay,
};
const DELETE: ItemControl = ItemControl {
    label: "Delete…",
    testid: "item-delete",
    permission: Permission::Delete,
};

pub(crate) fn menu_button(context: QueueContext, name: String) -> impl IntoView {
    view! {
        <button
            type="button"
            class="icon-button small live-only"
            aria-label="All actions on this item"
            title="All actions on this item"
            aria-haspopup="dialog"
            data-testid="item-menu-button"
            on:click=move |event| {
                event.stop_propagation();
                focus_clicked_button(&event);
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

fn menu_dialog(context: QueueContext, name: String) -> AnyView {
    let item = memo(move |_| context.item(&name));
    let close = move || context.menu_item.set(None);

    let choices = match context.is_dead_letter_queue() {
        true => dead_letter_choices(context, item),
        false => queue_choices(context, item),
    };
    popup_menu("All actions on this item", "item-menu", close, choices)
}

fn dead_letter_choices(context: QueueContext, item: Memo<Option<Item>>) -> AnyView {
    let choice = |control: ItemControl, action: fn(Target) -> Action| {
        item_choice(
            context,
            item,
            control,
            |_| None,
            move |target| Some(action(target)),
        )
    };

    view! {
        {choice(REPLAY, Action::Replay)}
        <div class="destructive">{choice(DELETE, Action::Delete)}</div>
    }
    .into_any()
}

fn queue_choices(context: QueueContext, item: Memo<Option<Item>>) -> AnyView {
    let actionable = context.actionable_item(item);
    let choice = |control: ItemControl, action: fn(Target) -> Action| {
        item_choice(context, actionable, control, refuse_taken, move |target| {
            Some(action(target))
        })
    };

    view! {
        {(!context.supports_delays()).then(|| choice(MOVE_TO_END, |target| Action::Requeue(target.into())))}
        {context.supports_move_to_front().then(|| {
            choice(MOVE_TO_FRONT, |target| Action::Requeue(Requeue { to: QueueEnd::Head, ..target.into() }))
        })}
        {context.supports_priorities().then(|| priority_choice(context, actionable))}
        {context.supports_delays().then(|| delay_choices(context, actionable))}
        {context.records_consumers().then(|| give_back_choices(context, item))}
        {choice(DEAD_LETTER, |target| Action::DeadLetter(DeadLetter { target, to: None }))}
        <div class="destructive">{choice(DELETE, Action::Delete)}</div>
    }
    .into_any()
}

fn give_back_choices(context: QueueContext, item: Memo<Option<Item>>) -> impl IntoView {
    let choice = |control: ItemControl, to: ReturnPosition| {
        item_choice(context, item, control, refuse_not_taken, move |target| {
            Some(Action::GiveBack(GiveBack {
                target,
                to,
                force: false,
            }))
        })
    };

    view! {
        {choice(GIVE_BACK, ReturnPosition::Same)}
        {(!context.supports_delays()).then(|| choice(GIVE_BACK_TO_END, ReturnPosition::Tail))}
    }
}

fn refuse_taken(item: &Item) -> Option<&'static str> {
    item.taken_by.is_some().then_some(text::ITEM_TAKEN)
}

fn refuse_not_taken(item: &Item) -> Option<&'static str> {
    item.taken_by
        .is_none()
        .then_some("No consumer has taken this item.")
}

/// `item_reason` says why the action is disabled for this item. `action` returns `None` while its input is missing.
fn item_choice(
    context: QueueContext,
    item: Memo<Option<Item>>,
    control: ItemControl,
    item_reason: impl Fn(&Item) -> Option<&'static str> + Send + Sync + 'static,
    action: impl Fn(Target) -> Option<Action> + 'static,
) -> impl IntoView {
    let reviews = expect_context::<Reviews>();
    let disabled_reason = memo(move |_| {
        context
            .action_disabled_reason(control.permission)
            .or_else(|| {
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

    menu_choice(control.testid, control.label, disabled_reason, press)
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
        refuse_taken(item).or_else(|| number().is_none().then_some("Enter a whole number."))
    };

    view! {
        <div class="item-with">
            <input
                type="number"
                step="1"
                class="num"
                aria-label="Priority (lower runs first)"
                title="Priority (lower runs first)"
                data-testid="item-priority-field"
                bind:value=typed
            />
            {item_choice(context, item, CHANGE_PRIORITY, item_reason, move |target| {
                let priority = untrack(number);
                Some(Action::Requeue(Requeue { priority: Some(priority?), ..target.into() }))
            })}
        </div>
    }
}

fn delay_choices(context: QueueContext, item: Memo<Option<Item>>) -> impl IntoView {
    let typed = RwSignal::new(String::new());
    let time = move || parse_local_time(&typed.read());

    let delay_reason = move |item: &Item| {
        let missing = time().is_none().then_some("Enter a date and time.");
        refuse_taken(item).or(missing)
    };

    let due = |target: Target, due| {
        Some(Action::Requeue(Requeue {
            not_before: Some(due),
            ..target.into()
        }))
    };

    view! {
        {item_choice(context, item, MAKE_AVAILABLE, refuse_taken, move |target| {
            due(target, Due::Now)
        })}
        <div class="item-with">
            <input
                type="datetime-local"
                aria-label="Not before (local time)"
                title="Not before (local time)"
                data-testid="item-time-field"
                bind:value=typed
            />
            {item_choice(context, item, DELAY, delay_reason, move |target| {
                due(target, Due::At(untrack(time)?))
            })}
        </div>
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
