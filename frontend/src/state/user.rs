//! The signed-in user.

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::Role;
use zooscope_protocol::api::UserBody;
use zooscope_protocol::api::request::CurrentUserRequest;

use crate::api;
use crate::state::{Clock, ConnectionState, Fetch, Stream, browser_time_ms, use_fetch};

/// The shortest time between two requests that report typing. The shortest `auth.idle` is a minute.
const ACTIVITY_INTERVAL_MS: i64 = 10_000;

#[derive(Clone, Copy)]
pub(crate) struct CurrentUser {
    session: RwSignal<Option<UserBody>>,
    /// When `session` was received, by the browser's clock.
    received_at: RwSignal<i64>,
    version: RwSignal<u64>,
    request: Fetch<UserBody>,
    clock: Clock,
}

impl CurrentUser {
    /// Loads the user, and reloads it when permissions may have changed. It also reloads it when
    /// the stream is lost, because browsers don't tell why a connection was refused.
    pub(crate) fn follow(stream: Stream) -> Self {
        let connected = Memo::new(move |_| stream.connection.get() == ConnectionState::Open);
        let session = use_fetch(
            move || {
                let version = stream.permissions_version.get();
                Some((connected.get(), version, stream.connection_losses.get()))
            },
            |_| api::read_without_waiting(&CurrentUserRequest {}),
        );

        let user = Self {
            session: RwSignal::new(None),
            received_at: RwSignal::new(browser_time_ms()),
            version: RwSignal::new(0),
            request: session,
            clock: stream.clock,
        };

        Effect::new(move || {
            if let Some(session) = session.value(UserBody::clone) {
                user.set_session(session);
            }
        });

        // The browser may restore this page from its cache after the user has signed out.
        let _ = window_event_listener_untyped("pageshow", move |event| {
            let restored = js_sys::Reflect::get(event.unchecked_ref(), &"persisted".into());
            if restored.is_ok_and(|restored| restored.is_truthy()) {
                session.refetch();
            }
        });

        report_typing();
        user
    }

    pub(crate) fn reload(self) {
        self.request.refetch();
    }

    pub(crate) fn set_session(self, session: UserBody) {
        self.received_at.set(browser_time_ms());
        self.session.set(Some(session));
        self.version.update(|version| *version += 1);
    }

    pub(crate) fn session(self) -> Option<UserBody> {
        self.session.get()
    }

    pub(crate) fn with<T>(self, read: impl FnOnce(&UserBody) -> T) -> Option<T> {
        self.session.read().as_ref().map(read)
    }

    /// Whether the user is an administrator. Returns `false` until the user is known. Reactive.
    pub(crate) fn is_administrator(self) -> bool {
        self.with(|session| session.role) == Some(Role::Admin)
    }

    pub(crate) fn freeze_reason(self) -> Option<String> {
        self.with(|session| session.frozen.as_ref().map(ToString::to_string))
            .flatten()
    }

    pub(crate) fn audit_damage(self) -> Option<String> {
        self.with(|session| session.audit_damage.as_ref().map(ToString::to_string))
            .flatten()
    }

    /// Returns the milliseconds since the last step-up, in which the user confirmed their identity
    /// again. Returns `None` if a step-up is never required. Reactive.
    pub(crate) fn ms_since_step_up(self) -> Option<u64> {
        // Reading the clock makes the caller run again once a second.
        self.clock.present();
        let since = u64::try_from(browser_time_ms() - self.received_at.get()).unwrap_or(0);
        self.with(|session| session.proved_ms)
            .flatten()
            .map(|ms| ms.saturating_add(since))
    }

    /// Returns a number that changes whenever the user's permissions may have changed. Reactive.
    pub(crate) fn version(self) -> u64 {
        self.version.get()
    }
}

/// Keeps the session from becoming idle while the user types. Only requests count as activity on
/// the server, and an editor sends none.
fn report_typing() {
    let reported_at = StoredValue::new(browser_time_ms());

    // Dictation and a paste with the mouse press no key.
    for event in ["keydown", "input"] {
        let _ = window_event_listener_untyped(event, move |_| {
            let now = browser_time_ms();
            if (now - reported_at.get_value()).abs() >= ACTIVITY_INTERVAL_MS {
                reported_at.set_value(now);
                spawn_local(async {
                    let _ = api::read_without_waiting(&CurrentUserRequest {}).await;
                });
            }
        });
    }
}
