//! Caches what the user may do at each path.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, VecDeque};

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::api::PermissionsBody;

use crate::api;
use crate::router::Router;
use crate::state::CurrentUser;

/// The cache is cleared when it exceeds this size.
const MAX_PATHS: usize = 512;
/// Scrolling quickly through a list enqueues many paths. The oldest are dropped.
const MAX_QUEUED: usize = 64;
const MAX_PARALLEL_REQUESTS: u32 = 4;

type PathKey = (String, String);

#[derive(Clone, Copy)]
pub(crate) struct Permissions {
    user: CurrentUser,
    inner: StoredValue<Inner, LocalStorage>,
}

#[derive(Default)]
struct Inner {
    cache: RefCell<HashMap<PathKey, CachedPermissions>>,
    queue: RefCell<VecDeque<PathKey>>,
    requests_in_flight: Cell<u32>,
}

struct CachedPermissions {
    response: ArcRwSignal<Option<PermissionsBody>>,
    /// The permissions version of the request.
    version: u64,
}

impl Permissions {
    pub(crate) fn new(user: CurrentUser) -> Self {
        Self { user, inner: StoredValue::new_local(Inner::default()) }
    }

    /// `None` if the action is allowed, and until the server has answered. Reactive.
    pub(crate) fn disabled_reason(self, cluster: &str, path: &str, permission: &str) -> Option<String> {
        let response = self.path_permissions(cluster, path)?;
        let response = response.read();
        let found = response.as_ref()?.permissions.iter().find(|known| known.permission == permission)?;
        found.because.clone().filter(|_| !found.allowed)
    }

    fn path_permissions(self, cluster: &str, path: &str) -> Option<ArcRwSignal<Option<PermissionsBody>>> {
        let version = self.user.version();
        if version == 0 || cluster.is_empty() {
            return None;
        }
        let key = (cluster.to_owned(), path.to_owned());
        let (response, is_current) = self.inner.with_value(|inner| {
            let mut cache = inner.cache.borrow_mut();
            if cache.len() >= MAX_PATHS && !cache.contains_key(&key) {
                cache.clear();
            }
            let entry = cache
                .entry(key.clone())
                .or_insert_with(|| CachedPermissions { response: ArcRwSignal::new(None), version: 0 });
            let is_current = std::mem::replace(&mut entry.version, version) == version;
            (entry.response.clone(), is_current)
        });
        if !is_current {
            self.enqueue(key);
        }
        Some(response)
    }

    fn enqueue(self, key: PathKey) {
        self.inner.with_value(|inner| {
            let mut queue = inner.queue.borrow_mut();
            queue.push_back(key);
            if queue.len() > MAX_QUEUED
                && let Some(dropped) = queue.pop_front()
            {
                inner.cache.borrow_mut().remove(&dropped);
            }
        });
        self.send_next();
    }

    /// Newest first, because these are visible.
    fn send_next(self) {
        let next = self.inner.try_with_value(|inner| {
            let next = (inner.requests_in_flight.get() < MAX_PARALLEL_REQUESTS)
                .then(|| inner.queue.borrow_mut().pop_back())
                .flatten();
            if next.is_some() {
                inner.requests_in_flight.set(inner.requests_in_flight.get() + 1);
            }
            next
        });
        let Some((cluster, path)) = next.flatten() else { return };
        spawn_local(async move {
            let response = api::permissions(&cluster, &path).await;
            let response = self.inner.try_with_value(|inner| {
                inner.requests_in_flight.set(inner.requests_in_flight.get().saturating_sub(1));
                let key = (cluster, path);
                match response {
                    Ok(response) => {
                        inner.cache.borrow().get(&key).map(|cached| (cached.response.clone(), response))
                    }
                    Err(_) => {
                        inner.cache.borrow_mut().remove(&key);
                        None
                    }
                }
            });
            if let Some((signal, response)) = response.flatten() {
                signal.set(Some(response));
            }
            self.send_next();
        });
    }
}

/// Like [`Permissions::disabled_reason`], for permissions that do not depend on a path.
pub(crate) fn global_disabled_reason(
    permission: &'static str,
) -> impl Fn() -> Option<String> + Copy + Send + Sync {
    let (permissions, router) = (expect_context::<Permissions>(), expect_context::<Router>());
    move || permissions.disabled_reason(&router.cluster(), "/", permission)
}
