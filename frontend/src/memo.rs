//! Provides memos whose changes always reach the page.
//!
//! With the plain memos of reactive_graph 0.2.16, an effect can miss a change. Suppose that an
//! effect reads the memos `has_children` and `is_open` in this order, and that `has_children`
//! depends on `is_open`:
//!
//! 1. The effect asks whether `has_children` has changed, which updates `is_open`.
//! 2. `is_open` does not notify the effect, because the effect is the current observer.
//! 3. If `has_children` keeps its value, the effect finds both memos unchanged and does not run
//!    (`MemoInner::update_if_necessary`).
//!
//! The memos of this module avoid that by checking their inputs under an observer of their own.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use reactive_graph::computed::{ArcMemo, Memo};
use reactive_graph::graph::{
    AnySource, AnySubscriber, ReactiveNode, Source as _, Subscriber, WithObserver as _,
};
use reactive_graph::traits::Get as _;

/// Creates a memo. Use it in place of `Memo::new`. `compute` gets the previous value, and runs when
/// the memo is read after a change of its inputs.
///
/// To depend on a memo without using its value, call `with(|_| ())`. `track` is not enough: it does
/// not run the memo, and a memo that has never run has no inputs.
#[track_caller]
#[expect(clippy::disallowed_methods)]
pub(crate) fn memo<T: PartialEq + Send + Sync + 'static>(
    compute: impl Fn(Option<&T>) -> T + Send + Sync + 'static,
) -> Memo<T> {
    let inputs = Inputs::new();
    Memo::new(move |before| inputs.renew().with_observer(|| compute(before)))
}

/// Subscribes to the signals and memos that one memo reads.
struct Inputs {
    sources: Mutex<Vec<AnySource>>,
    /// Whether an input is known to have changed since the memo last read its inputs.
    has_changed: AtomicBool,
    /// A number that grows whenever an input has changed. It is the memo's only direct source.
    version: ArcMemo<u32>,
}

impl Inputs {
    fn new() -> Arc<Self> {
        Arc::new_cyclic(|inputs: &Weak<Self>| {
            let subscriber = subscriber(inputs.clone());
            let next_version = move |before: Option<&u32>| {
                let has_changed = subscriber.with_observer(|| subscriber.update_if_necessary());
                before.map_or(0, |version| version.wrapping_add(has_changed.into()))
            };

            Self {
                sources: Mutex::default(),
                has_changed: AtomicBool::new(false),
                version: ArcMemo::new(next_version),
            }
        })
    }

    /// Subscribes the running memo to `version`, and forgets the memo's old inputs. Returns the
    /// observer that collects its new inputs.
    fn renew(self: &Arc<Self>) -> AnySubscriber {
        self.version.get();

        let subscriber = subscriber(Arc::downgrade(self));
        self.clear_sources(&subscriber);
        self.has_changed.store(false, Ordering::Relaxed);
        subscriber
    }

    fn sources(&self) -> MutexGuard<'_, Vec<AnySource>> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn subscriber(inputs: Weak<Inputs>) -> AnySubscriber {
    AnySubscriber(inputs.as_ptr().addr(), inputs)
}

impl ReactiveNode for Inputs {
    fn mark_dirty(&self) {
        self.has_changed.store(true, Ordering::Relaxed);
        self.mark_check();
    }

    fn mark_check(&self) {
        self.version.mark_dirty();
    }

    fn mark_subscribers_check(&self) {}

    /// Checks whether an input has changed. It stops at the first change, because the memo may no
    /// longer read the later inputs.
    fn update_if_necessary(&self) -> bool {
        let has_changed = || self.has_changed.load(Ordering::Relaxed);
        if has_changed() {
            return true;
        }

        let sources = self.sources().clone();
        let mut sources = sources.iter();
        sources.any(|source| source.update_if_necessary() || has_changed())
    }
}

impl Subscriber for Inputs {
    fn add_source(&self, source: AnySource) {
        let mut sources = self.sources();
        if !sources.contains(&source) {
            sources.push(source);
        }
    }

    fn clear_sources(&self, subscriber: &AnySubscriber) {
        let sources = std::mem::take(&mut *self.sources());
        for source in sources {
            source.remove_subscriber(subscriber);
        }
    }
}

#[cfg(test)]
mod tests;
