//! Dragging with the pointer.

use std::cell::RefCell;
use std::rc::Rc;

use leptos::prelude::*;

/// A pointer movement of more pixels than this is a drag instead of a click.
const THRESHOLD: f64 = 4.0;

/// Follows a drag until the pointer is released. `moved` gets the distance from the start, in
/// pixels to the right and down.
///
/// Browsers send a click after a drag. `dragged` is true at that point, so that the caller can
/// ignore the click.
pub(crate) fn track_drag(
    event: &web_sys::PointerEvent,
    dragged: StoredValue<bool>,
    moved: impl Fn((f64, f64)) + 'static,
) {
    dragged.set_value(false);
    if event.button() != 0 {
        return;
    }

    let start_x = f64::from(event.client_x());
    let start_y = f64::from(event.client_y());

    let move_listener = window_event_listener(leptos::ev::pointermove, move |event| {
        let right = f64::from(event.client_x()) - start_x;
        let down = f64::from(event.client_y()) - start_y;

        // The page may close during a drag.
        let Some(is_dragging) = dragged.try_get_value() else {
            return;
        };

        if is_dragging || right.hypot(down) > THRESHOLD {
            dragged.set_value(true);
            moved((right, down));
        }
    });

    // The listeners for the end of the drag remove all three listeners, including themselves, so
    // they share this list.
    let listeners = Rc::new(RefCell::new(vec![move_listener]));
    let to_remove = Rc::clone(&listeners);

    let end = move || {
        to_remove
            .borrow_mut()
            .drain(..)
            .for_each(WindowListenerHandle::remove);
        // The flag is cleared only in the next frame, after the browser has sent the click.
        request_animation_frame(move || dragged.set_value(false));
    };

    let up = end.clone();
    let cancelled = end;
    listeners.borrow_mut().extend([
        window_event_listener(leptos::ev::pointerup, move |_| up()),
        window_event_listener(leptos::ev::pointercancel, move |_| cancelled()),
    ]);
}
