//! Keyboard shortcuts. They are ignored while a text field has the focus or a dialog is open. In
//! the tree, letters find a name instead.

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use web_sys::Element;
use zooscope_protocol::history::Direction;

use crate::browser::{find_element, has_modifier, open_dialog};
use crate::components::{focus_next_row, focused_row};
use crate::router::{PAGES, Router};
use crate::state::{Rewind, Theme};

pub(crate) fn listen(help_open: RwSignal<bool>) {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let theme = expect_context::<RwSignal<Theme>>();

    let g_pressed = StoredValue::new(false);
    let _ = window_event_listener(leptos::ev::keydown, move |event| {
        let after_g = g_pressed.get_value();
        g_pressed.set_value(false);

        // AltGr does not count as a modifier, because many keyboards need it for brackets.
        let with_modifier = has_modifier(&event) && !event.get_modifier_state("AltGraph");
        let is_typing = is_on(
            &event,
            "input:not([type=range]), textarea, select, .code-editor-host",
        );
        if event.default_prevented() || with_modifier || is_typing || open_dialog().is_some() {
            return;
        }

        let mut handled = true;

        match event.key().as_str() {
            key if after_g => handled = open_page_for(router, key),
            "g" => g_pressed.set_value(true),
            "[" => rewind.step(Direction::Previous),
            "]" => rewind.step(Direction::Next),
            "?" => help_open.set(true),
            "t" => theme.update(|theme| *theme = theme.next()),
            "l" | "L" => handled = rewind.leave(),
            "j" => handled = focus_next_row(true),
            "k" => handled = focus_next_row(false),
            " " if !is_on(&event, "button, a, [role^=tree]") => {
                handled = click_shortcut_target("Space");
            }
            key @ ("." | "e" | "/" | "n" | "Escape") => handled = click_shortcut_target(key),
            _ => handled = false,
        }

        if handled {
            event.prevent_default();
        }
    });
}

fn open_page_for(router: Router, key: &str) -> bool {
    let Some(known) = PAGES.iter().find(|known| known.key == key) else {
        return false;
    };

    router.open_page(known.page.clone());
    true
}

fn is_on(event: &web_sys::KeyboardEvent, selector: &str) -> bool {
    let element = event
        .target()
        .and_then(|target| target.dyn_into::<web_sys::Element>().ok());
    element.is_some_and(|element| element.matches(selector).unwrap_or(false))
}

/// Focuses the field or clicks the button with this `data-key`, in the innermost open pane that has
/// one.
fn click_shortcut_target(key: &str) -> bool {
    let selector = format!("[data-key='{key}']");
    let find = |pane: Element| pane.query_selector(&selector).ok()?;
    let target = match key {
        "." => main_action(),
        _ => open_panes().find_map(find),
    };
    let Some(element) = target else {
        return false;
    };

    if let Some(input) = element.dyn_ref::<web_sys::HtmlInputElement>() {
        let _ = input.focus();
        input.select();
    } else {
        element.unchecked_ref::<web_sys::HtmlElement>().click();
    }
    true
}

/// Returns the open panes, the innermost first: an open item, the page beside a list, and the whole
/// screen.
fn open_panes() -> impl Iterator<Item = Element> {
    [".item-panel", ".split.open > .page + .page", "body"]
        .into_iter()
        .filter_map(find_element)
}

/// Returns the button that the main-action shortcut presses. That is the button of the focused row.
/// Without a focused row, it is the marked or the only button of the innermost pane. It is never
/// the button of a row that the user has not chosen.
fn main_action() -> Option<Element> {
    if let Some(row) = focused_row() {
        return row.query_selector("[data-key='.']").ok()?;
    }

    let pane = open_panes().next()?;
    if let Some(button) = pane.query_selector("[data-main-action] button").ok()? {
        return Some(button);
    }

    let buttons = pane
        .query_selector_all("[data-key='.']:not([data-row] *)")
        .ok()?;
    if buttons.length() != 1 {
        return None;
    }

    buttons.item(0)?.dyn_into().ok()
}

/// The keys and their effect. The shortcuts that open a page are in `PAGES`.
pub(super) const SHORTCUTS: [(&str, &str); 19] = [
    ("Ctrl K", "Search, or run a command"),
    ("/", "Filter (Enter: go to the first row)"),
    ("j  k", "Next and previous row"),
    ("Enter", "Open row"),
    (".", "Main action of the focused row or the page"),
    ("a…z", "In the tree: go to a name (Esc: leave it)"),
    ("e", "Edit the data of a znode (tree: after Esc)"),
    ("Ctrl S", "Save the edited data"),
    ("Shift F10", "All actions on a znode"),
    ("n", "New znode (tree: after Esc)"),
    ("x", "Select a row (Shift: a range; tree: Space)"),
    ("Delete", "Delete the selected znodes"),
    ("Shift E", "Export the selected search results"),
    ("Space", "Pause or resume events"),
    ("[  ]", "Previous and next change in the past"),
    ("L", "Return to the present"),
    ("Esc", "Close, or clear the selection"),
    ("t", "Change theme"),
    ("?", "Help"),
];
