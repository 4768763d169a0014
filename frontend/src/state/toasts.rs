//! Toasts: short messages in the corner.

use std::sync::Arc;
use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::api::ApiError;
use crate::format::Level;

const MAX_TOASTS: usize = 4;

#[derive(Clone, Copy, Default)]
pub(crate) struct Toasts {
    pub(crate) shown: RwSignal<Vec<Toast>>,
    next: StoredValue<u32>,
}

#[derive(Clone)]
pub(crate) struct ToastAction {
    pub(crate) label: &'static str,
    /// Not a `Callback`, because a toast outlives the component or effect that shows it.
    pub(crate) run: Arc<dyn Fn() + Send + Sync>,
}

#[derive(Clone)]
pub(crate) struct Toast {
    pub(crate) id: u32,
    pub(crate) level: Level,
    pub(crate) message: String,
    pub(crate) action: Option<ToastAction>,
    /// The audit entry of the action whose result it shows.
    pub(crate) audit_id: Option<String>,
}

impl Toasts {
    /// Disappears after six seconds if the level is `Ok`.
    pub(crate) fn show_message(self, level: Level, message: String) {
        self.show(level, message, None);
    }

    pub(crate) fn show_success(self, message: impl Into<String>) {
        self.show(Level::Ok, message.into(), None);
    }

    pub(crate) fn show_error(self, error: &ApiError) {
        self.show(Level::Warn, error.message(), None);
    }

    /// Runs a command that has no form, and shows its error. It goes on when the user leaves the page.
    pub(crate) fn run(self, command: impl Future<Output = Result<(), ApiError>> + 'static) {
        spawn_local(async move {
            if let Err(error) = command.await {
                self.show_error(&error);
            }
        });
    }

    /// Like [`Toasts::run`], but sets `is_running` meanwhile, and does nothing if it is already set.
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

    /// Returns the ID for [`Toasts::dismiss`].
    pub(crate) fn show(self, level: Level, message: String, action: Option<ToastAction>) -> u32 {
        let seconds = if action.is_some() { 20 } else { 6 };
        let id = self.next.get_value();
        self.next.set_value(id.wrapping_add(1));

        self.shown.update(|shown| {
            shown.push(Toast {
                id,
                level,
                message,
                action,
                audit_id: None,
            });
            let excess = shown.len().saturating_sub(MAX_TOASTS);
            shown.drain(..excess);
        });

        if level == Level::Ok {
            set_timeout(move || self.dismiss(id), Duration::from_secs(seconds));
        }
        id
    }

    pub(crate) fn show_result(self, message: String, undo: Option<ToastAction>, audit_id: String) {
        self.show(Level::Ok, message, undo);

        if let Some(toast) = self.shown.write().last_mut() {
            toast.audit_id = Some(audit_id);
        }
    }

    pub(crate) fn dismiss(self, id: u32) {
        self.shown
            .update(|shown| shown.retain(|toast| toast.id != id));
    }
}
