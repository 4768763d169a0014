//! Caches the user's permissions by path.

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

/// A cluster and a path.
type PathKey = (String, String);

#[derive(Clone, Copy)]
pub(crate) struct Permissions {
    user: CurrentUser,
    router: Router,
    cache: StoredValue<HashMap<PathKey, CachedPermissions>>,
    queue: StoredValue<VecDeque<PathKey>>,
    requests_in_flight: StoredValue<u32>,
}

#[derive(Default)]
struct CachedPermissions {
    response: ArcRwSignal<Option<PermissionsBody>>,
    /// [`CurrentUser::version`] at the time of the request.
    version: u64,
}

impl Permissions {
    pub(crate) fn new(user: CurrentUser, router: Router) -> Self {
        let (cache, queue, requests_in_flight) = Default::default();
        Self {
            user,
            router,
            cache,
            queue,
            requests_in_flight,
        }
    }

    /// `None` if the action is allowed, and until the server has answered. Reactive.
    pub(crate) fn disabled_reason(self, path: &str, permission: &str) -> Option<String> {
        let response = self.path_permissions(path)?;
        let response = response.read();
        let found = response
            .as_ref()?
            .permissions
            .iter()
            .find(|known| known.permission == permission)?;
        found.denial_reason.clone().filter(|_| !found.allowed)
    }

    fn path_permissions(self, path: &str) -> Option<ArcRwSignal<Option<PermissionsBody>>> {
        let version = self.user.version();
        let cluster = self.router.cluster();
        if version == 0 || cluster.is_empty() {
            return None;
        }

        let key = (cluster, path.to_owned());
        let mut cache = self.cache.write_value();
        if cache.len() >= MAX_PATHS && !cache.contains_key(&key) {
            cache.clear();
        }

        let entry = cache.entry(key.clone()).or_default();
        let response = entry.response.clone();

        if entry.version != version {
            entry.version = version;
            drop(cache);
            self.enqueue(key);
        }
        Some(response)
    }

    fn enqueue(self, key: PathKey) {
        self.queue.update_value(|queue| {
            queue.push_back(key);
            if queue.len() > MAX_QUEUED
                && let Some(dropped) = queue.pop_front()
            {
                self.cache.write_value().remove(&dropped);
            }
        });
        self.send_next();
    }

    /// Newest first, because these are visible.
    fn send_next(self) {
        if self.requests_in_flight.get_value() >= MAX_PARALLEL_REQUESTS {
            return;
        }
        let Some(key) = self.queue.write_value().pop_back() else {
            return;
        };

        self.requests_in_flight.update_value(|count| *count += 1);
        spawn_local(async move {
            let response = api::permissions(&key.0, &key.1).await;
            self.requests_in_flight.update_value(|count| *count -= 1);
            let signal = self
                .cache
                .read_value()
                .get(&key)
                .map(|cached| cached.response.clone());

            match (signal, response) {
                (Some(signal), Ok(response)) => signal.set(Some(response)),
                _ => drop(self.cache.write_value().remove(&key)),
            }
            self.send_next();
        });
    }
}
