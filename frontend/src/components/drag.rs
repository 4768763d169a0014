//! Dragging with the pointer.

use std::cell::RefCell;
use std::rc::Rc;

use leptos::prelude::*;

/// Longer pointer movements are a drag instead of a click.
const THRESHOLD: f64 = 4.0;

/// Calls `moved` with the distance from the start until the pointer is released. Browsers send a click after
/// a drag: `dragged` is then true, so that it can be ignored.
pub(crate) fn track_drag(
    event: &web_sys::PointerEvent,
    dragged: StoredValue<bool>,
    moved: impl Fn((f64, f64)) + 'static,
) {
    dragged.set_value(false);
    if event.button() != 0 {
        return;
    }

    let start = (f64::from(event.client_x()), f64::from(event.client_y()));
    let moved = window_event_listener(leptos::ev::pointermove, move |event| {
        let distance = (
            f64::from(event.client_x()) - start.0,
            f64::from(event.client_y()) - start.1,
        );

        // The page may close during a drag.
        let Some(is_dragging) = dragged.try_get_value() else {
            return;
        };

        if is_dragging || distance.0.hypot(distance.1) > THRESHOLD {
            dragged.set_value(true);
            moved(distance);
        }
    });

    let listeners = Rc::new(RefCell::new(vec![moved]));
    let to_remove = Rc::clone(&listeners);

    let end = move || {
        to_remove
            .borrow_mut()
            .drain(..)
            .for_each(WindowListenerHandle::remove);
        request_animation_frame(move || dragged.set_value(false));
    };

    let up = end.clone();
    let cancelled = end;
    listeners.borrow_mut().extend([
        window_event_listener(leptos::ev::pointerup, move |_| up()),
        window_event_listener(leptos::ev::pointercancel, move |_| cancelled()),
    ]);
}
