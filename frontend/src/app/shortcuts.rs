//! Keyboard shortcuts. They are ignored while a text field has the focus or a dialog is open.

use leptos::prelude::*;
use wasm_bindgen::JsCast;

use crate::components::{dialog_head, focus_next_row, focused_row, modal};
use crate::router::{PAGES, Router};
use crate::state::{History, Theme};

pub(crate) fn listen(router: Router, history: History, help: RwSignal<bool>, theme: RwSignal<Theme>) {
    let g_pressed = StoredValue::new(false);
    let _ = window_event_listener(leptos::ev::keydown, move |event| {
        // Many keyboards need AltGr for brackets.
        let with_modifier = (event.ctrl_key() || event.meta_key() || event.alt_key())
            && !event.get_modifier_state("AltGraph");
        let is_typing = is_on(&event, "input:not([type=range]), textarea, select, [contenteditable]");
        if event.default_prevented() || with_modifier || is_typing || is_dialog_open() {
            g_pressed.set_value(false);
            return;
        }
        let after_g =
            g_pressed.try_update_value(|g_pressed| std::mem::replace(g_pressed, false)).unwrap_or(false);
        let key = event.key();
        let handled = match (after_g, key.as_str()) {
            (true, key) => open_page_for(router, key),
            (false, "g") => {
                g_pressed.set_value(true);
                true
            }
            (false, "[" | "]") => {
                history.step(key == "]");
                true
            }
            (false, "l" | "L") => history.leave(),
            (false, "j") => focus_next_row(true),
            (false, "k") => focus_next_row(false),
            (false, "?") => {
                help.set(true);
                true
            }
            (false, "t") => {
                theme.update(|theme| *theme = theme.next());
                true
            }
            (false, ".") => click_row_action(),
            (false, "e") => click_shortcut_target("e"),
            (false, "/") => click_shortcut_target("/"),
            (false, "n") => click_shortcut_target("n"),
            (false, "Escape") => click_shortcut_target("Escape"),
            (false, " ") => !is_on(&event, "button, a, [role=treeitem]") && click_shortcut_target("Space"),
            _ => false,
        };
        if handled {
            event.prevent_default();
        }
    });
}

fn open_page_for(router: Router, key: &str) -> bool {
    let page = PAGES.iter().find(|(known, ..)| *known == key).map(|(_, page, _)| page.clone());
    page.map(|page| router.open_page(page)).is_some()
}

fn is_on(event: &web_sys::KeyboardEvent, selector: &str) -> bool {
    let element = event.target().and_then(|target| target.dyn_into::<web_sys::Element>().ok());
    element.is_some_and(|element| element.matches(selector).unwrap_or(false))
}

fn is_dialog_open() -> bool {
    find("dialog[open]").is_some()
}

fn find(selector: &str) -> Option<web_sys::HtmlElement> {
    document().query_selector(selector).ok().flatten()?.dyn_into().ok()
}

/// Clicks the main action of the focused row, or of the page.
fn click_row_action() -> bool {
    let button = focused_row().and_then(|row| row.query_selector("[data-key='.']").ok().flatten());
    match button.and_then(|button| button.dyn_into::<web_sys::HtmlElement>().ok()) {
        Some(button) => {
            button.click();
            true
        }
        None => click_shortcut_target("."),
    }
}

/// Focuses the field or clicks the button with this `data-key`.
fn click_shortcut_target(key: &str) -> bool {
    let Some(element) = find(&format!("[data-key='{key}']")) else { return false };
    if let Some(input) = element.dyn_ref::<web_sys::HtmlInputElement>() {
        let _ = input.focus();
        input.select();
    } else {
        element.click();
    }
    true
}

/// Without those that open a page.
const SHORTCUTS: [(&str, &str); 14] = [
    ("/", "Filter"),
    ("j  k", "Next and previous row"),
    ("Enter", "Open row"),
    (".", "Main action of the row"),
    ("e", "Edit the data of a znode"),
    ("Shift F10", "All actions on a znode"),
    ("n", "New znode"),
    ("x", "Select item, with Shift a range"),
    ("Space", "Pause or resume events"),
    ("[  ]", "Previous and next change in the past"),
    ("L", "Return to the present"),
    ("Esc", "Close"),
    ("t", "Change theme"),
    ("?", "Show shortcuts"),
];

pub(crate) fn shortcuts_dialog(open: RwSignal<bool>) -> AnyView {
    let pages = PAGES.iter().map(|(key, _, name)| (format!("g {key}"), *name));
    let others = SHORTCUTS.into_iter().map(|(keys, action)| (keys.to_owned(), action));
    let row = |(keys, action): (String, &'static str)| {
        let keys = keys.split_whitespace().map(|key| view! { <kbd>{key.to_owned()}</kbd> " " });
        view! { <dt>{keys.collect_view()}</dt><dd>{action}</dd> }
    };
    let content = view! {
        <div class="card">
            {dialog_head(view! { <h2>"Keyboard shortcuts"</h2> }, move || open.set(false))}
            <dl class="keys">{pages.chain(others).map(row).collect_view()}</dl>
        </div>
    };
    modal("help", "Keyboard shortcuts", "keys-sheet", move || open.set(false), content)
}
