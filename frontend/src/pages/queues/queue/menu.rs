//! The actions that a queue supports on one item. Each disabled one says why.

use leptos::prelude::*;
use zooscope_protocol::action::DeadLetter;
use zooscope_protocol::{Action, Item, Permission, Target};

use crate::browser::focus_clicked_button;
use crate::components::{Icon, dynamic, icon, menu_choice, popup_menu, requeue_permission};
use crate::pages::queues::queue::context::{ItemControl, QueueContext};
use crate::state::{Reviews, expected_item};
use crate::text;

const DEAD_LETTER: ItemControl = ItemControl {
    label: "Move to dead-letter queue…",
    testid: "item-dead_letter",
    permission: Permission::DeadLetter,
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
    let item = Memo::new(move |_| context.item(&name));
    let close = move || context.menu_item.set(None);

    let choices = queue_choices(context, item);
    popup_menu("All actions on this item", "item-menu", close, choices)
}

fn queue_choices(context: QueueContext, item: Memo<Option<Item>>) -> AnyView {
    let actionable = context.actionable_item(item);
    let choice = |control: ItemControl, action: fn(Target) -> Action| {
        item_choice(context, actionable, control, refuse_taken, move |target| {
            Some(action(target))
        })
    };

    let state = context.item_state(actionable);
    let requeue = move || {
        let state = state.get();
        let control = ItemControl {
            label: "Requeue…",
            testid: "item-requeue",
            permission: requeue_permission(state),
        };
        item_choice(
            context,
            actionable,
            control,
            |_| None,
            move |target| context.requeue(state, target),
        )
    };
    let dead_letter = |target| Action::DeadLetter(DeadLetter { target, to: None });

    view! {
        {dynamic(requeue)}
        {(!context.is_dead_letter_queue()).then(|| choice(DEAD_LETTER, dead_letter))}
        <div class="destructive">{choice(DELETE, Action::Delete)}</div>
    }
    .into_any()
}

fn refuse_taken(item: &Item) -> Option<&'static str> {
    item.taken_by.is_some().then_some(text::ITEM_TAKEN)
}

/// Renders one entry of an item's menu. `item_reason` returns why the action is disabled for this
/// item.
fn item_choice(
    context: QueueContext,
    item: Memo<Option<Item>>,
    control: ItemControl,
    item_reason: impl Fn(&Item) -> Option<&'static str> + Send + Sync + 'static,
    action: impl Fn(Target) -> Option<Action> + 'static,
) -> impl IntoView {
    let reviews = expect_context::<Reviews>();
    let disabled_reason = Memo::new(move |_| {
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
