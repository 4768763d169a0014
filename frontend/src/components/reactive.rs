//! Helpers for parts of the page that update when their signals change.

use std::hash::Hash;
use std::sync::{Arc, Mutex};

use leptos::prelude::*;

use crate::browser::keep_focus;

/// A part of the page that updates itself. All such parts have this one type to keep the program
/// small, because each closure type would add its own rendering code.
pub(crate) type Dynamic = Arc<Mutex<dyn FnMut() -> AnyView + Send>>;

pub(crate) fn dynamic<V: IntoView + 'static>(render: impl Fn() -> V + Send + 'static) -> Dynamic {
    Arc::new(Mutex::new(move || render().into_any()))
}

/// Renders the content each time the condition becomes true. While the condition stays true, the
/// content is not rendered again, so it keeps its focus and its input.
pub(crate) fn when<V: IntoView + 'static>(
    condition: impl Fn() -> bool + Send + Sync + 'static,
    content: impl Fn() -> V + Send + 'static,
) -> Dynamic {
    conditional(Box::new(condition), Box::new(move || content().into_any()))
}

/// Implements [`when`]. This function is not generic, to keep the program small.
fn conditional(
    condition: Box<dyn Fn() -> bool + Send + Sync>,
    content: Box<dyn Fn() -> AnyView + Send>,
) -> Dynamic {
    let is_shown = Memo::new(move |_| condition());
    dynamic(move || is_shown.get().then(|| untrack(&content)))
}

/// Renders one row for each key. The rows are converted to `AnyView`, so that the rendering code is
/// not compiled again for each row type.
pub(crate) fn keyed_rows<K, V>(
    keys: impl Fn() -> Vec<K> + Send + Sync + 'static,
    render: impl Fn(K, ReadSignal<usize>) -> V + Send + Sync + 'static,
) -> AnyView
where
    K: Clone + Eq + Hash + Send + Sync + 'static,
    V: IntoView + 'static,
{
    rows(
        Box::new(keys),
        Arc::new(move |key, index| render(key, index).into_any()),
    )
}

type Keys<K> = Box<dyn Fn() -> Vec<K> + Send + Sync>;
type Render<K> = Arc<dyn Fn(K, ReadSignal<usize>) -> AnyView + Send + Sync>;

fn rows<K: Clone + Eq + Hash + Send + Sync + 'static>(keys: Keys<K>, render: Render<K>) -> AnyView {
    // Leptos moves a row by removing it from the DOM, which would drop its focus.
    let keys = move || {
        keep_focus();
        keys()
    };
    view! { <ForEnumerate each=keys key=|key| key.clone() children=move |index, key| render(key, index)/> }
        .into_any()
}

/// Returns a memo that keeps its last value when `current` returns `None`, for example while a
/// deleted row is still shown.
pub(crate) fn latest<T: Clone + PartialEq + Send + Sync + 'static>(
    current: impl Fn() -> Option<T> + Send + Sync + 'static,
) -> Memo<Option<T>> {
    Memo::new(move |before: Option<&Option<T>>| current().or_else(|| before.cloned().flatten()))
}

/// Returns a signal with a text made from the data of a row. The text is empty while there is no
/// data.
pub(crate) fn text_of<T: Send + Sync + 'static>(
    value: Memo<Option<T>>,
    text: fn(&T) -> String,
) -> Signal<String> {
    Signal::derive(move || value.read().as_ref().map(text).unwrap_or_default())
}

/// Returns a counter that increases whenever a signal that `track` reads changes.
pub(crate) fn change_count(track: impl Fn() + Send + Sync + 'static) -> Memo<u32> {
    Memo::new(move |before: Option<&u32>| {
        track();
        before.map_or(0, |count| count.wrapping_add(1))
    })
}
