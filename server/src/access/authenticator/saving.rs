//! Saves sessions and failed logins in the data folder, so that they survive a restart.

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;
use zooscope_host::secret::{Secret, sha256_hex};
use zooscope_host::tasks::run_blocking;

use super::Authenticator;
use crate::access::Principal;
use crate::access::settings::Auth;

impl Authenticator {
    /// Saves failed logins and sessions every second, so that they survive a crash.
    pub async fn save_periodically(self: Arc<Self>, stop: CancellationToken) {
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        loop {
            let is_stopped = stop.run_until_cancelled(seconds.tick()).await.is_none();
            if self.throttle.has_unsaved() {
                let this = self.clone();
                run_blocking(move || this.throttle.save()).await;
            }

            if self.sessions.has_unsaved() {
                let this = self.clone();
                let save = move || {
                    let saved = this.sessions.save(|principal| {
                        settings_hash(&this.auth(), this.access_key.as_ref(), principal)
                    });
                    if let Err(error) = saved {
                        tracing::warn!(%error, "cannot save the sessions; a restart may sign users out");
                    }
                };
                run_blocking(save).await;
            }

            if is_stopped {
                return;
            }
        }
    }
}

/// Returns the hash of the settings on which the session of a user depends. It is saved with the
/// session, which survives a restart only if the hash is still the same.
pub(super) fn settings_hash(
    auth: &Auth,
    access_key: Option<&Secret>,
    principal: &Principal,
) -> String {
    let user = auth
        .users
        .get(&principal.name)
        .map(|user| (user.password.as_str(), user.role, user.approver, user.idle));

    let provider = auth.oidc.as_ref().map(|oidc| {
        (
            &oidc.issuer,
            &oidc.client_id,
            &oidc.groups_claim,
            &oidc.roles.by_role,
            &oidc.roles.approvers,
        )
    });

    let mut settings =
        serde_json::to_vec(&(auth.mode, auth.idle, user, provider)).unwrap_or_default();
    if let Some(key) = access_key {
        settings.extend(format!("{} {}", key.expose(), auth.loopback_role).bytes());
    }
    sha256_hex(&settings)
}
