//! The signed-in user and the approvals that concern them.

use leptos::prelude::*;
use wasm_bindgen::JsCast;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::api::{ApprovalBody, ApprovalState, UserBody};

use crate::api;
use crate::api::ApiError;
use crate::state::{Clock, ConnectionState, Stream, browser_time_ms, use_fetch};

#[derive(Clone, Copy)]
pub(crate) struct CurrentUser {
    session: RwSignal<Option<UserBody>>,
    /// When `session` was received, by the browser's clock.
    received_at: RwSignal<i64>,
    approvals: RwSignal<Option<Result<Vec<ApprovalBody>, ApiError>>>,
    version: RwSignal<u64>,
    clock: Clock,
}

impl CurrentUser {
    /// Reloads the user when permissions may have changed and when the stream was lost, because browsers don't tell
    /// why a connection was refused.
    pub(crate) fn follow(stream: Stream) -> Self {
        let user = Self {
            session: RwSignal::new(None),
            received_at: RwSignal::new(browser_time_ms()),
            approvals: RwSignal::new(None),
            version: RwSignal::new(0),
            clock: stream.clock,
        };

        let connected = Memo::new(move |_| stream.connection.get() == ConnectionState::Open);
        let session = use_fetch(
            move || {
                let version = stream.permissions_version.get();
                Some((connected.get(), version, stream.connection_losses.get()))
            },
            |_| api::session(),
        );

        Effect::new(move || {
            if let Some(session) = session.value(UserBody::clone) {
                user.set_session(session);
                spawn_local(user.refresh_approvals());
            }
        });

        // The browser may restore a page of a user who has signed out.
        let _ = window_event_listener_untyped("pageshow", move |event| {
            let restored = js_sys::Reflect::get(event.unchecked_ref(), &"persisted".into());
            if restored.is_ok_and(|restored| restored.is_truthy()) {
                session.refetch();
            }
        });

        user
    }

    pub(crate) fn set_session(self, session: UserBody) {
        self.received_at.set(browser_time_ms());
        self.session.set(Some(session));
        self.version.update(|version| *version += 1);
    }

    pub(crate) async fn refresh_approvals(self) {
        let response = api::approvals().await;
        // Keep the old list while the console is unreachable.
        let keep_old = self.approvals.with_untracked(|old| {
            matches!((old, &response), (Some(Ok(_)), Err(_))) || old.as_ref() == Some(&response)
        });
        if !keep_old {
            self.approvals.set(Some(response));
        }
    }

    pub(crate) fn update_approval(self, request: ApprovalBody) {
        self.approvals.update(|current| {
            if let Some(Ok(requests)) = current {
                requests.retain(|current| current.id != request.id);
                requests.insert(0, request);
            } else {
                *current = Some(Ok(vec![request]));
            }
        });
    }

    pub(crate) fn session(self) -> Option<UserBody> {
        self.session.get()
    }

    pub(crate) fn with<T>(self, read: impl FnOnce(&UserBody) -> T) -> Option<T> {
        self.session.read().as_ref().map(read)
    }

    pub(crate) fn freeze_reason(self) -> Option<String> {
        self.with(|session| session.frozen.clone()).flatten()
    }

    /// Milliseconds since the last step-up; `None` if it is never required. Reactive.
    pub(crate) fn ms_since_step_up(self) -> Option<u64> {
        self.clock.present();
        let since = u64::try_from(browser_time_ms() - self.received_at.get()).unwrap_or(0);
        self.with(|session| session.proved_ms)
            .flatten()
            .map(|ms| ms.saturating_add(since))
    }

    /// Changes when permissions may have changed. Reactive.
    pub(crate) fn version(self) -> u64 {
        self.version.get()
    }

    /// Requests that have not expired; `None` until they are loaded. Reactive.
    pub(crate) fn approvals(self) -> Option<Result<Vec<ApprovalBody>, ApiError>> {
        let now = self.clock.present();
        self.approvals.with(|requests| match requests {
            Some(Ok(requests)) => Some(Ok(requests
                .iter()
                .filter(|request| request.expires > now)
                .cloned()
                .collect())),
            other => other.clone(),
        })
    }

    pub(crate) fn is_own_request(self, request: &ApprovalBody) -> bool {
        self.with(|session| session.subject == request.requested_by_subject)
            .unwrap_or(false)
    }

    pub(crate) fn own_requests_for_plan(self, cluster: &str, digest: &str) -> Vec<ApprovalBody> {
        let Some(Ok(mut requests)) = self.approvals() else {
            return Vec::new();
        };

        requests.retain(|request| {
            request.cluster == cluster
                && request.plan.digest == digest
                && self.is_own_request(request)
        });
        requests
    }

    /// Requests of others that the user may decide, and own ones that were approved. Reactive.
    pub(crate) fn pending_count(self) -> usize {
        let Some(Ok(requests)) = self.approvals() else {
            return 0;
        };

        let approver = self.with(|session| session.approver).unwrap_or(false);
        let is_pending = |request: &&ApprovalBody| match request.state {
            ApprovalState::Waiting => approver && !self.is_own_request(request),
            ApprovalState::Approved => self.is_own_request(request),
            ApprovalState::Rejected => false,
        };

        requests
            .iter()
            .filter(|request| !request.changed)
            .filter(is_pending)
            .count()
    }
}
