//! Helpers for the focus, events and timers.

use std::time::Duration;
use zooscope_protocol::Timestamp;

use leptos::html::{Div, ElementType};
use leptos::prelude::*;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::{Element, Event, EventTarget, HtmlElement, KeyboardEvent};

pub(crate) fn find_element(selector: &str) -> Option<Element> {
    document().query_selector(selector).ok()?
}

pub(crate) fn open_dialog() -> Option<Element> {
    find_element("dialog[open]")
}

pub(crate) fn sibling(element: &Element, forward: bool) -> Option<Element> {
    if forward {
        element.next_element_sibling()
    } else {
        element.previous_element_sibling()
    }
}

/// Returns the target of the event, or its nearest ancestor, that matches `selector`.
pub(crate) fn closest_target(event: &Event, selector: &str) -> Option<Element> {
    event
        .target()?
        .dyn_ref::<Element>()?
        .closest(selector)
        .ok()?
}

/// Whether `target` is inside the container. Returns `false` if the container has been removed.
pub(crate) fn is_inside(container: NodeRef<Div>, target: Option<EventTarget>) -> bool {
    let node = target.as_ref().and_then(|target| target.dyn_ref());
    container
        .try_get_untracked()
        .flatten()
        .is_some_and(|container| container.contains(node))
}

/// Whether the window has the layout for phones.
pub(crate) fn is_narrow() -> bool {
    matches_media("(max-width: 719px)")
}

/// Whether details open beside their list, instead of replacing it.
pub(crate) fn shows_panes_side_by_side() -> bool {
    matches_media("(min-width: 1100px)")
}

pub(crate) fn is_touch_screen() -> bool {
    matches_media("(pointer: coarse)")
}

fn matches_media(query: &str) -> bool {
    let result = window().match_media(query).ok().flatten();
    result.is_some_and(|result| result.matches())
}

/// Whether Ctrl, Meta or Alt is pressed. Shift does not count.
pub(crate) fn has_modifier(event: &KeyboardEvent) -> bool {
    event.ctrl_key() || event.meta_key() || event.alt_key()
}

pub(crate) fn set_focus(element: Option<impl JsCast>) {
    if let Some(element) = element.and_then(|element| element.dyn_into::<HtmlElement>().ok()) {
        let _ = element.focus();
    }
}

/// Whether a `details` element is open after its `toggle` event.
pub(crate) fn is_toggled_open(event: &Event) -> bool {
    event_target::<Element>(event).has_attribute("open")
}

/// Focuses the button that was clicked, because Safari does not do that itself.
pub(crate) fn focus_clicked_button(event: &Event) {
    set_focus(closest_target(event, "button"));
}

/// Focuses the element when it is mounted.
pub(crate) fn focus_without_scrolling<E: ElementType<Output: JsCast + Clone>>(element: NodeRef<E>) {
    Effect::new(move || {
        let Some(element) = element.get() else { return };
        request_animation_frame(move || focus_in_place(element.unchecked_ref()));
    });
}

/// Restores the focus if the current update of the DOM drops it by moving the focused element.
pub(crate) fn keep_focus() {
    let focused = || {
        document()
            .active_element()
            .filter(|element| element.tag_name() != "BODY")
    };

    let Some(element) = focused() else { return };

    queue_microtask(move || {
        if focused().is_none() {
            focus_in_place(element.unchecked_ref());
        }
    });
}

fn focus_in_place(element: &HtmlElement) {
    let options = web_sys::FocusOptions::new();
    options.set_prevent_scroll(true);
    let _ = element.focus_with_options(&options);
}

/// Calls `then` after a closing dialog has restored the focus. A dialog that `then` opens can then
/// remember the right element to return the focus to.
pub(crate) fn after_dialog_closes(then: impl FnOnce() + 'static) {
    request_animation_frame(move || request_animation_frame(then));
}

/// Calls `run` after `delay`. The timer is cancelled when the calling effect runs again or its
/// component is removed.
pub(crate) fn scoped_timeout(run: impl FnOnce() + 'static, delay: Duration) {
    if let Ok(timer) = set_timeout_with_handle(run, delay) {
        on_cleanup(move || timer.clear());
    }
}

/// Calls `run` at each `interval` until the calling component is removed.
pub(crate) fn scoped_interval(run: impl Fn() + 'static, interval: Duration) {
    if let Ok(timer) = set_interval_with_handle(run, interval) {
        on_cleanup(move || timer.clear());
    }
}

pub(crate) async fn sleep(delay: Duration) {
    let timer = js_sys::Promise::new(&mut |resolve, _| {
        set_timeout(move || _ = resolve.call0(&JsValue::NULL), delay);
    });

    let _ = JsFuture::from(timer).await;
}

/// Returns a function that calls `run` a quarter of a second later. Further calls during that time
/// are merged into the first.
pub(crate) fn throttled(run: impl Fn() + Copy + 'static) -> impl Fn() + Copy {
    let is_scheduled = StoredValue::new(false);
    let run_if_mounted = move || {
        // `try_set_value` returns `None` on success, and hands the value back if the component has
        // been removed.
        if is_scheduled.try_set_value(false).is_none() {
            run();
        }
    };

    move || {
        if is_scheduled.try_get_value() == Some(false) {
            is_scheduled.set_value(true);
            set_timeout(run_if_mounted, Duration::from_millis(250));
        }
    }
}

pub(crate) fn storage() -> Option<web_sys::Storage> {
    window().local_storage().ok().flatten()
}

/// Reads the value of a `datetime-local` field.
pub(crate) fn parse_local_time(text: &str) -> Option<Timestamp> {
    if text.is_empty() {
        return None;
    }
    let millis = js_sys::Date::new(&text.into()).get_time();
    millis.is_finite().then_some(Timestamp(millis as i64))
}
