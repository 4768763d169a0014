//! Helpers for parts of the page that update when their signals change.

use std::hash::Hash;
use std::sync::{Arc, Mutex};

use leptos::prelude::*;

use crate::browser::keep_focus;
use crate::memo::memo;

/// All parts have one type, to keep the program small. Closures would each add their own rendering code.
pub(crate) type Dynamic = Arc<Mutex<dyn FnMut() -> AnyView + Send>>;

pub(crate) fn dynamic<V: IntoView + 'static>(render: impl Fn() -> V + Send + 'static) -> Dynamic {
    Arc::new(Mutex::new(move || render().into_any()))
}

/// Renders the content each time the condition becomes true. Other changes keep it, with its focus and its input.
pub(crate) fn when<V: IntoView + 'static>(
    condition: impl Fn() -> bool + Send + Sync + 'static,
    content: impl Fn() -> V + Send + 'static,
) -> Dynamic {
    conditional(Box::new(condition), Box::new(move || content().into_any()))
}

/// Not generic, to keep the program small.
fn conditional(
    condition: Box<dyn Fn() -> bool + Send + Sync>,
    content: Box<dyn Fn() -> AnyView + Send>,
) -> Dynamic {
    let is_shown = memo(move |_| condition());
    dynamic(move || is_shown.get().then(|| untrack(&content)))
}

/// Not generic over the row type, to keep the program small.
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
    // Leptos removes a row from the DOM to move it.
    let keys = move || {
        keep_focus();
        keys()
    };
    view! { <ForEnumerate each=keys key=|key| key.clone() children=move |index, key| render(key, index)/> }
        .into_any()
}

/// The current value, or the last one while a deleted row is still shown.
pub(crate) fn latest<T: Clone + PartialEq + Send + Sync + 'static>(
    current: impl Fn() -> Option<T> + Send + Sync + 'static,
) -> Memo<Option<T>> {
    memo(move |before: Option<&Option<T>>| current().or_else(|| before.cloned().flatten()))
}

/// A reactive text of a row. Empty without the row.
pub(crate) fn text_of<T: Send + Sync + 'static>(
    value: Memo<Option<T>>,
    text: fn(&T) -> String,
) -> Signal<String> {
    Signal::derive(move || value.read().as_ref().map(text).unwrap_or_default())
}

/// Increases whenever a signal that `track` reads changes.
pub(crate) fn change_count(track: impl Fn() + Send + Sync + 'static) -> Memo<u32> {
    memo(move |before: Option<&u32>| {
        track();
        before.map_or(0, |count| count.wrapping_add(1))
    })
}
