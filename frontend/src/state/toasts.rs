//! Toasts: short messages in the corner.

use std::sync::Arc;
use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::api::ApiError;
use crate::browser::find_element;
use crate::format::Level;
use crate::router::{Page, Route, Router};
use crate::state::StartedJob;

const MAX_TOASTS: usize = 4;
const MESSAGE_LIFETIME: Duration = Duration::from_secs(6);
/// How long a toast stays if it has a button or a link.
const OFFER_LIFETIME: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, Default)]
pub(crate) struct Toasts {
    /// The visible toasts with their IDs, the oldest first.
    pub(crate) shown: RwSignal<Vec<(u32, Toast)>>,
    next: StoredValue<u32>,
}

#[derive(Clone)]
pub(crate) struct ToastAction {
    pub(crate) label: &'static str,
    /// The function that the button runs. It is not a `Callback`, because a toast outlives the
    /// component or effect that shows it.
    pub(crate) run: Arc<dyn Fn() + Send + Sync>,
}

#[derive(Clone)]
pub(crate) struct ToastLink {
    pub(crate) label: &'static str,
    pub(crate) testid: &'static str,
    pub(crate) route: Route,
    /// The ID of the audit entry, if the link leads to one.
    pub(crate) id: Option<String>,
}

impl ToastLink {
    pub(crate) fn new(label: &'static str, testid: &'static str, route: Route) -> Self {
        Self {
            label,
            testid,
            route,
            id: None,
        }
    }

    pub(crate) fn audit(cluster: &str, id: &str) -> Self {
        let route = Route::new(cluster, Page::Audit(Some(id.to_owned())));
        Self {
            id: Some(id.to_owned()),
            ..Self::new("Audit entry", "audit-id", route)
        }
    }
}

#[derive(Clone)]
pub(crate) struct Toast {
    pub(crate) level: Level,
    pub(crate) message: String,
    /// A risk that remains after a success.
    pub(crate) caution: Option<String>,
    pub(crate) action: Option<ToastAction>,
    pub(crate) links: Vec<ToastLink>,
    /// The button that opens the results of a job.
    pub(crate) details: Option<ToastAction>,
    /// A running job. The toast shows its progress, and can stop it.
    pub(crate) job: Option<StartedJob>,
}

impl Toast {
    pub(crate) fn new(level: Level, message: String) -> Self {
        Self {
            level,
            message,
            caution: None,
            action: None,
            links: Vec::new(),
            details: None,
            job: None,
        }
    }

    /// Returns how long the toast stays, or `None` if it stays as long as its page is open. Only a
    /// plain success expires, because the user must not miss anything else.
    fn lifetime(&self) -> Option<Duration> {
        if self.level != Level::Ok || self.caution.is_some() {
            return None;
        }

        let is_message = self.action.is_none() && self.details.is_none() && self.links.is_empty();
        Some(match is_message {
            true => MESSAGE_LIFETIME,
            false => OFFER_LIFETIME,
        })
    }
}

impl Toasts {
    /// Creates the toasts, and lets warnings expire after the user has left their page. They don't
    /// disappear at once, because an action may itself open another page.
    pub(crate) fn follow(router: Router) -> Self {
        let toasts = Self::default();
        let page = Memo::new(move |_| router.route().map(|route| (route.cluster, route.page)));

        Effect::new(move || {
            page.with(|_| ());
            for (id, toast) in toasts.shown.get_untracked() {
                if toast.level == Level::Warn || toast.caution.is_some() {
                    toasts.dismiss_after(id, MESSAGE_LIFETIME);
                }
            }
        });
        toasts
    }

    pub(crate) fn show_message(self, level: Level, message: String) {
        self.show(level, message, None);
    }

    pub(crate) fn show_success(self, message: impl Into<String>) {
        self.show(Level::Ok, message.into(), None);
    }

    pub(crate) fn show_error(self, error: &ApiError) {
        self.show(Level::Warn, error.message(), None);
    }

    /// Runs a command that has no form, and shows its error. It goes on when the user leaves the
    /// page.
    pub(crate) fn run(self, command: impl Future<Output = Result<(), ApiError>> + 'static) {
        spawn_local(async move {
            if let Err(error) = command.await {
                self.show_error(&error);
            }
        });
    }

    /// Like [`Toasts::run`], but sets `is_running` meanwhile, and does nothing if it is already
    /// set.
    pub(crate) fn run_exclusive(
        self,
        is_running: RwSignal<bool>,
        command: impl Future<Output = Result<(), ApiError>> + 'static,
    ) {
        if is_running.get_untracked() {
            return;
        }

        is_running.set(true);
        self.run(async move {
            let result = command.await;
            is_running.try_set(false);
            result
        });
    }

    /// Shows a toast with a message and an optional button, and returns its ID for
    /// [`Toasts::dismiss`].
    pub(crate) fn show(self, level: Level, message: String, action: Option<ToastAction>) -> u32 {
        self.push(Toast {
            action,
            ..Toast::new(level, message)
        })
    }

    /// Shows a toast, and returns its ID for [`Toasts::dismiss`].
    pub(crate) fn push(self, toast: Toast) -> u32 {
        let id = self.next.get_value();
        self.next.set_value(id.wrapping_add(1));

        if let Some(lifetime) = toast.lifetime() {
            self.dismiss_after(id, lifetime);
        }

        self.shown.update(|shown| {
            // If there are too many toasts, a success is removed first, so that no warning is
            // pushed out. A running job is never removed, because its toast is the way to stop it.
            if shown.len() >= MAX_TOASTS {
                let success = shown.iter().position(|(_, old)| old.lifetime().is_some());
                let oldest = shown.iter().position(|(_, old)| old.job.is_none());
                if let Some(index) = success.or(oldest) {
                    shown.remove(index);
                }
            }
            shown.push((id, toast));
        });
        id
    }

    /// Dismisses a toast after `delay`. It waits longer while the pointer or the focus is on the
    /// toasts.
    fn dismiss_after(self, id: u32, delay: Duration) {
        let expire = move || match find_element(".toasts:is(:hover, :focus-within)") {
            Some(_) => self.dismiss_after(id, MESSAGE_LIFETIME),
            None => self.dismiss(id),
        };
        set_timeout(expire, delay);
    }

    pub(crate) fn dismiss(self, id: u32) {
        self.shown.write().retain(|(other, _)| *other != id);
    }
}
