//! A button of the top bar that opens a menu below it.

use leptos::html::{Button, Div};
use leptos::prelude::*;

use crate::browser::{is_inside, set_focus};
use crate::components::when;

const ITEM: &str = ".dropdown-item:not(:disabled)";

pub(super) struct Dropdown {
    /// The test ID of the button. The menu has the same ID with the suffix `-menu`.
    pub(super) testid: &'static str,
    /// The label of the button for screen readers.
    pub(super) label: Signal<Option<String>>,
    pub(super) is_open: RwSignal<bool>,
}

pub(super) fn dropdown(
    Dropdown {
        testid,
        label,
        is_open,
    }: Dropdown,
    button_content: AnyView,
    menu_content: impl Fn() -> AnyView + Send + 'static,
) -> AnyView {
    let button = NodeRef::<Button>::new();
    let container = NodeRef::<Div>::new();

    let handle_key = move |event: web_sys::KeyboardEvent| {
        match (event.key().as_str(), is_open.get_untracked()) {
            ("ArrowDown", false) => is_open.set(true),
            ("ArrowDown", true) => move_focus(container, true),
            ("ArrowUp", true) => move_focus(container, false),
            ("Escape", true) => {
                is_open.set(false);
                set_focus(button.get_untracked());
            }
            _ => return,
        }

        event.prevent_default();
        event.stop_propagation();
    };

    // Close when the focus moves elsewhere, but not when a click focuses nothing.
    let handle_focus_change = move |event: web_sys::FocusEvent| {
        if event.related_target().is_some() && !is_inside(container, event.related_target()) {
            is_open.set(false);
        }
    };

    let outside_clicks = window_event_listener(leptos::ev::pointerdown, move |event| {
        if is_open.get_untracked() && !is_inside(container, event.target()) {
            is_open.set(false);
        }
    });
    on_cleanup(move || outside_clicks.remove());

    let menu_id = move || format!("{testid}-menu");
    let menu = move || {
        view! {
            <div class="dropdown-menu" id=menu_id() role="group" aria-label=label data-testid=menu_id()>
                {menu_content()}
            </div>
        }
    };

    view! {
        <div class=format!("dropdown {testid}-dropdown") node_ref=container on:keydown=handle_key on:focusout=handle_focus_change>
            <button
                type="button"
                class="bar-button"
                node_ref=button
                aria-label=label
                aria-expanded=move || is_open.get().to_string()
                aria-controls=menu_id()
                data-testid=testid
                on:click=move |_| is_open.update(|is_open| *is_open = !*is_open)
            >
                {button_content}
            </button>
            {when(move || is_open.get(), menu)}
        </div>
    }
    .into_any()
}

/// Moves the focus to the next or previous menu item, and wraps around at both ends.
fn move_focus(container: NodeRef<Div>, is_forward: bool) {
    let container = container.get_untracked();
    let Some(items) = container.and_then(|container| container.query_selector_all(ITEM).ok())
    else {
        return;
    };

    let mut items: Vec<_> = (0..items.length())
        .filter_map(|index| items.item(index))
        .collect();
    if !is_forward {
        items.reverse();
    }

    let focused = document().active_element().map(web_sys::Node::from);
    // `following` starts at the focused item, so its second element is the next item. After the
    // last item, or if no item has the focus, the first item is taken.
    let mut following = items
        .iter()
        .skip_while(|item| Some(*item) != focused.as_ref());
    set_focus(following.nth(1).or(items.first()).cloned());
}
