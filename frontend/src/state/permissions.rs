//! Caches the user's permissions by path.

use std::collections::{HashMap, VecDeque};

use leptos::prelude::*;
use zooscope_protocol::api::PermissionsBody;
use zooscope_protocol::api::request::PermissionsRequest;
use zooscope_protocol::{Permission, Role, ZnodePath};

use crate::api;
use crate::router::Router;
use crate::state::{CurrentUser, Load, use_fetch};
use crate::text;

/// The cache is cleared when it exceeds this size.
const MAX_PATHS: usize = 512;
/// The most paths that wait for a request. Scrolling quickly through a list enqueues many paths, so
/// the oldest are dropped.
const MAX_QUEUED: usize = 64;
const MAX_PARALLEL_REQUESTS: usize = 4;

#[derive(Clone, PartialEq, Eq, Hash)]
struct PathKey {
    cluster: String,
    path: ZnodePath,
}

#[derive(Clone, Copy)]
pub(crate) struct Permissions {
    user: CurrentUser,
    router: Router,
    cache: StoredValue<HashMap<PathKey, CachedPermissions>>,
    queue: StoredValue<VecDeque<PathKey>>,
    slots: [Slot; MAX_PARALLEL_REQUESTS],
    requests_sent: StoredValue<u64>,
}

type Slot = RwSignal<Option<RunningRequest>>;

#[derive(Clone, PartialEq)]
struct RunningRequest {
    key: PathKey,
    /// A serial number that tells two requests for the same path apart.
    number: u64,
}

#[derive(Default)]
struct CachedPermissions {
    response: ArcRwSignal<Option<PermissionsBody>>,
    /// [`CurrentUser::version`] at the time of the request.
    version: u64,
}

impl Permissions {
    pub(crate) fn new(user: CurrentUser, router: Router) -> Self {
        let permissions = Self {
            user,
            router,
            cache: StoredValue::default(),
            queue: StoredValue::default(),
            slots: Default::default(),
            requests_sent: StoredValue::default(),
        };

        for slot in permissions.slots {
            permissions.serve(slot);
        }
        permissions
    }

    /// Returns why the user lacks a permission at `path`. Returns `None` if the action is allowed,
    /// and also until the server has answered. Reactive.
    pub(crate) fn disabled_reason(self, path: &str, permission: Permission) -> Option<String> {
        let response = self.path_permissions(path)?;
        let response = response.read();
        let found = response
            .as_ref()?
            .permissions
            .iter()
            .find(|known| known.permission == permission)?;
        if found.allowed {
            return None;
        }

        let reason = found.denial_reason.as_ref()?.to_string();
        Some(text::plain(&text::as_sentence(&reason)))
    }

    /// Returns why a viewer cannot create znodes anywhere. This is for forms in which the user
    /// chooses the path, because a policy may allow any other role some paths. Reactive.
    pub(crate) fn viewer_reason(self) -> Option<String> {
        let is_viewer = self.user.with(|session| session.role) == Some(Role::Viewer);
        is_viewer.then(|| self.disabled_reason("/", Permission::Create))?
    }

    fn path_permissions(self, path: &str) -> Option<ArcRwSignal<Option<PermissionsBody>>> {
        let version = self.user.version();
        let cluster = self.router.cluster();
        // The version is 0 until the user is known. A new cache entry has that version too, so it
        // is always requested below.
        if version == 0 || cluster.is_empty() {
            return None;
        }

        let path = ZnodePath::parse(path).ok()?;
        let key = PathKey { cluster, path };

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

    /// Sends the next queued request if a slot is free. The newest path goes first, because it is
    /// the one on the screen.
    fn send_next(self) {
        let is_free = |slot: &Slot| slot.with_untracked(Option::is_none);
        let Some(slot) = self.slots.into_iter().find(is_free) else {
            return;
        };
        let Some(key) = self.queue.write_value().pop_back() else {
            return;
        };

        self.requests_sent.update_value(|count| *count += 1);
        let number = self.requests_sent.get_value();
        slot.set(Some(RunningRequest { key, number }));
    }

    /// Loads the permissions for each path that is put into `slot`, and frees the slot after each
    /// response.
    fn serve(self, slot: Slot) {
        let load = |request: RunningRequest| async move {
            let PathKey { cluster, path } = request.key;
            api::read(&cluster, &PermissionsRequest { path }).await
        };
        let response = use_fetch(move || slot.get(), load);

        Effect::new(move || {
            response.with(|load| match load {
                Load::Pending => {}
                Load::Failed(_) => self.finish(slot, None),
                Load::Ready(response) => self.finish(slot, Some(response.clone())),
            });
        });
    }

    /// Stores the response and frees the slot. If the request has failed, the path is removed from
    /// the cache, so that it is requested again when it is needed.
    fn finish(self, slot: Slot, response: Option<PermissionsBody>) {
        let Some(RunningRequest { key, .. }) = slot.write().take() else {
            return;
        };

        if response.is_none() {
            self.cache.write_value().remove(&key);
        } else if let Some(cached) = self.cache.read_value().get(&key) {
            cached.response.set(response);
        }

        self.send_next();
    }
}
