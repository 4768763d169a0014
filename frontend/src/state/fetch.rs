//! Loads data over HTTP. Each response is kept with the key that it was requested for.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Poll, Waker};
use std::time::Duration;

use leptos::prelude::*;
use serde::de::DeserializeOwned;
use zooscope_protocol::api::request::Request;

use crate::api::{self, ApiError};
use crate::browser::scoped_interval;
use crate::router::Router;
use crate::state::Stream;

thread_local! {
    static RUNNING_REQUESTS: Cell<usize> = const { Cell::new(0) };
}

/// Whether any [`Fetch`] waits for a response. Not reactive.
pub(super) fn is_loading() -> bool {
    RUNNING_REQUESTS.get() > 0
}

/// A guard that counts a request as running until it ends or is abandoned.
struct RunningRequest;

impl RunningRequest {
    fn start() -> Self {
        RUNNING_REQUESTS.set(RUNNING_REQUESTS.get() + 1);
        Self
    }
}

impl Drop for RunningRequest {
    fn drop(&mut self) {
        RUNNING_REQUESTS.set(RUNNING_REQUESTS.get().saturating_sub(1));
    }
}

/// The state of a [`Fetch`] for its current key.
pub(crate) enum Load<'a, T> {
    /// There is no response yet, or no key.
    Pending,
    Failed(&'a ApiError),
    Ready(&'a T),
}

/// Data from the HTTP API. All methods that read it are reactive.
pub(crate) struct Fetch<T: 'static> {
    requests: Requests,
    /// The last successful response, whichever key it was for.
    last_value: RwSignal<Option<T>>,
}

impl<T> Clone for Fetch<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Fetch<T> {}

/// Sends a request about the cluster of the page, and sends it again whenever the request or the
/// cluster changes.
pub(crate) fn use_request<R>(
    request: impl Fn() -> Option<R> + Send + Sync + 'static,
) -> Fetch<R::Answer>
where
    R: Request + Clone + PartialEq + Send + Sync + 'static,
    R::Answer: DeserializeOwned + Send + Sync,
{
    let router = expect_context::<Router>();
    use_fetch(
        move || Some((router.cluster(), request()?)),
        |(cluster, request)| async move { api::read(&cluster, &request).await },
    )
}

/// Calls `fetch` for each new key, until the calling component is removed. Nothing is loaded while
/// the key is `None`.
///
/// A new key abandons the running request. If `fetch` reads a signal before it returns its future,
/// a change of that signal acts like [`Fetch::refetch`] instead. To debounce a key, start the
/// future with [`crate::browser::sleep`].
pub(crate) fn use_fetch<K, T, F>(
    key: impl Fn() -> Option<K> + Send + Sync + 'static,
    fetch: impl Fn(K) -> F + 'static,
) -> Fetch<T>
where
    K: Clone + PartialEq + Send + Sync + 'static,
    T: Send + Sync + 'static,
    F: Future<Output = Result<T, ApiError>> + 'static,
{
    let key = Memo::new(move |_| key());
    let key_number = Memo::new(move |before: Option<&u32>| {
        key.with(|_| ());
        before.map_or(0, |number| number.wrapping_add(1))
    });

    let stream = use_context::<Stream>();
    let last_value = RwSignal::new(None);
    let start = move || -> Option<Loading> {
        if let Some(stream) = stream {
            stream.files_replaced.track();
        }

        let response = fetch(key.get_untracked()?);
        Some(Box::pin(async move {
            last_value.try_set(Some(response.await?));
            Ok(())
        }))
    };

    Fetch {
        requests: Requests::new(key_number, Box::new(start)),
        last_value,
    }
}

impl<T: Send + Sync + 'static> Fetch<T> {
    /// Reads the last response for the current key.
    pub(crate) fn with<U>(self, read: impl FnOnce(Load<'_, T>) -> U) -> U {
        let outcome = self.requests.outcome();
        let value = self.last_value.read();

        read(match (&outcome, value.as_ref()) {
            (Some(Err(error)), _) => Load::Failed(error),
            (Some(Ok(())), Some(value)) => Load::Ready(value),
            _ => Load::Pending,
        })
    }

    /// Reads the response for the current key. Returns `None` unless the last request for that key
    /// succeeded.
    pub(crate) fn value<U>(self, read: impl FnOnce(&T) -> U) -> Option<U> {
        self.with(|load| match load {
            Load::Ready(value) => Some(read(value)),
            Load::Pending | Load::Failed(_) => None,
        })
    }

    /// Like [`Self::value`], but keeps what was shown last while a new key is loading, and after a
    /// failure.
    pub(crate) fn last_value<U>(self, read: impl FnOnce(&T) -> U) -> Option<U> {
        self.last_value.read().as_ref().map(read)
    }

    /// Why the last request for the current key failed.
    pub(crate) fn error(self) -> Option<ApiError> {
        self.requests.outcome()?.err()
    }

    /// Like [`Self::error`], but keeps the error while a new key is loading. Use it for keys that
    /// change with the clock.
    pub(crate) fn last_error(self) -> Option<ApiError> {
        self.requests.last_finished.get()?.outcome.err()
    }

    /// Whether a request is running, also for a key that already has a response.
    pub(crate) fn is_running(self) -> bool {
        self.requests.is_running.get()
    }

    /// Loads the current key again, after the running request. The last response stays until then.
    /// Does nothing if the component was removed.
    pub(crate) fn refetch(self) {
        self.requests.resource.refetch();
    }

    /// Refetches periodically while `is_needed` says so, unless the tab is hidden or a request is
    /// running.
    pub(crate) fn refresh_every(self, interval: Duration, is_needed: impl Fn() -> bool + 'static) {
        let refresh = move || {
            if !document().hidden() && untrack(|| !self.is_running() && is_needed()) {
                self.refetch();
            }
        };

        scoped_interval(refresh, interval);
    }
}

/// A future that sends a request and stores its response. If the future is dropped, it stores
/// nothing.
type Loading = Pin<Box<dyn Future<Output = Outcome>>>;
type Outcome = Result<(), ApiError>;

#[derive(Clone)]
struct FinishedRequest {
    key_number: u32,
    outcome: Outcome,
}

/// Runs the requests of a [`Fetch`], one at a time, and knows how the last one ended.
#[derive(Clone, Copy)]
struct Requests {
    resource: LocalResource<()>,
    /// A number that stands in for the key. It increases whenever the key changes.
    key_number: Memo<u32>,
    last_finished: RwSignal<Option<FinishedRequest>>,
    is_running: RwSignal<bool>,
}

impl Requests {
    /// Starts running requests. `start` creates the request for the current key, and returns `None`
    /// if there is no key.
    fn new(key_number: Memo<u32>, start: Box<dyn Fn() -> Option<Loading>>) -> Self {
        let last_finished = RwSignal::new(None);
        let is_running = RwSignal::new(false);

        // A resource finishes its running future before it starts the next one (`spawn_derived` in
        // reactive_graph 0.2). Wake that future when the key changes, so that it gives up and a
        // slow request does not delay the new key.
        let waker = StoredValue::new(None::<Waker>);
        Effect::new(move || {
            key_number.get();
            if let Some(waker) = waker.get_value() {
                waker.wake();
            }
        });

        let resource = LocalResource::new(move || {
            let number = key_number.get();
            let request = start();

            async move {
                let Some(request) = request else { return };

                let _running = RunningRequest::start();
                is_running.try_set(true);
                let is_wanted = move || key_number.try_get() == Some(number);
                if let Some(outcome) = run_while(request, is_wanted, waker).await {
                    last_finished.try_set(Some(FinishedRequest {
                        key_number: number,
                        outcome,
                    }));
                }
                is_running.try_set(false);
            }
        });

        Self {
            resource,
            key_number,
            last_finished,
            is_running,
        }
    }

    /// Returns how the last request for the current key ended, or `None` until one has finished.
    /// Reactive.
    fn outcome(self) -> Option<Outcome> {
        let current = self.key_number.get();
        let finished = self.last_finished.get()?;
        (finished.key_number == current).then_some(finished.outcome)
    }
}

/// Runs `request` while `is_wanted` returns true, and drops it at the first poll after that. The
/// task's waker is stored in `waker`, so that the caller can force such a poll.
async fn run_while(
    mut request: Loading,
    is_wanted: impl Fn() -> bool,
    waker: StoredValue<Option<Waker>>,
) -> Option<Outcome> {
    // Without `untrack`, the resource would count as having seen the new key, and would not load
    // it.
    poll_fn(|context| {
        untrack(|| {
            if !is_wanted() {
                return Poll::Ready(None);
            }

            waker.try_set_value(Some(context.waker().clone()));
            request.as_mut().poll(context).map(Some)
        })
    })
    .await
}
