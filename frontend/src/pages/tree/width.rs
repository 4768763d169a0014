//! The width of the tree's pane, which the user can change. The browser remembers it.

use leptos::prelude::*;

use crate::browser::{closest_target, storage};
use crate::components::track_drag;

const STORAGE_KEY: &str = "zooscope.tree-width";
/// The default width. All widths are in pixels, and in a narrow window the style sheet allows less
/// than the maximum.
const DEFAULT_WIDTH: i32 = 336;
const MIN_WIDTH: i32 = 240;
const MAX_WIDTH: i32 = 800;
const KEY_STEP: i32 = 16;

#[derive(Clone, Copy)]
pub(super) struct PaneWidth(RwSignal<i32>);

impl PaneWidth {
    pub(super) fn load() -> Self {
        let stored = || storage()?.get_item(STORAGE_KEY).ok()??.parse().ok();
        let width: i32 = stored().unwrap_or(DEFAULT_WIDTH);
        Self(RwSignal::new(width.clamp(MIN_WIDTH, MAX_WIDTH)))
    }

    /// Returns the width as a CSS value. Reactive.
    pub(super) fn css(self) -> String {
        format!("{}px", self.0.get())
    }

    fn set(self, width: i32) {
        let width = width.clamp(MIN_WIDTH, MAX_WIDTH);
        self.0.set(width);

        if let Some(storage) = storage() {
            // Without storage the width lasts until the page is left.
            let _ = storage.set_item(STORAGE_KEY, &width.to_string());
        }
    }

    /// Renders the edge that the user drags to resize the pane. It must be placed inside the pane.
    pub(super) fn splitter(self) -> AnyView {
        let shown_width = |event: &web_sys::Event| {
            closest_target(event, ".explorer").map_or(DEFAULT_WIDTH, |pane| pane.client_width())
        };

        let dragged = StoredValue::new(false);
        let start_drag = move |event: web_sys::PointerEvent| {
            // The default action is prevented, because the drag would otherwise select text.
            event.prevent_default();

            let start = shown_width(&event);
            track_drag(&event, dragged, move |(right, _)| {
                self.set(start.saturating_add(right as i32));
            });
        };

        let handle_key = move |event: web_sys::KeyboardEvent| {
            self.set(match event.key().as_str() {
                "ArrowLeft" => shown_width(&event) - KEY_STEP,
                "ArrowRight" => shown_width(&event) + KEY_STEP,
                "Home" => MIN_WIDTH,
                "End" => MAX_WIDTH,
                "Enter" => DEFAULT_WIDTH,
                _ => return,
            });
            event.prevent_default();
        };

        view! {
            <div
                class="splitter"
                role="separator"
                tabindex="0"
                aria-orientation="vertical"
                aria-label="Width of the tree"
                aria-valuemin=MIN_WIDTH.to_string()
                aria-valuemax=MAX_WIDTH.to_string()
                aria-valuenow=move || self.0.get().to_string()
                title="Drag to resize, double-click to reset"
                data-testid="tree-splitter"
                on:pointerdown=start_drag
                on:dblclick=move |_| self.set(DEFAULT_WIDTH)
                on:keydown=handle_key
            ></div>
        }
        .into_any()
    }
}
