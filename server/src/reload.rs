//! Reloads the configuration on `SIGHUP`. Users, tokens, roles and rules take effect; all other settings require a restart.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use tokio::signal::unix::{Signal, SignalKind, signal};
use zooscope_host::error_chain;
use zooscope_protocol::audit::{AuditDetail, AuditKind};
use zooscope_protocol::fact::Verbatim;

use crate::actions::Actions;
use crate::app::App;
use crate::audit::{self, Author};
use crate::config::Config;
use crate::config::policy::check_clusters;

/// Handles the signal from this call on, not only when the future is polled. An unhandled `SIGHUP` ends the process.
pub fn reload_on_sighup(app: App, actions: Arc<Actions>) -> impl Future<Output = ()> {
    reload_on(signal(SignalKind::hangup()), app, actions)
}

async fn reload_on(hangups: std::io::Result<Signal>, app: App, actions: Arc<Actions>) {
    let mut hangups = match hangups {
        Ok(hangups) => hangups,
        Err(error) => {
            tracing::warn!(%error, "cannot handle SIGHUP, so the configuration is never reloaded");
            return;
        }
    };

    while let Some(Some(())) = app.stop.run_until_cancelled(hangups.recv()).await {
        match reload(&app, &actions).await {
            Ok((ended_sessions, needs_restart)) => {
                tracing::info!(ended_sessions, ?needs_restart, "configuration reloaded");
            }
            Err(error) => tracing::error!(error, "configuration reload failed"),
        }
    }
}

/// Returns the number of ended sessions, and the changed settings that require a restart. After an error, nothing has changed.
async fn reload(app: &App, actions: &Actions) -> Result<(usize, Vec<&'static str>), String> {
    let flags = app.config.flags.clone();
    let load = if app.shows_files() {
        Config::load_for_files
    } else {
        Config::load
    };

    // It reads files and checks password hashes.
    let config = tokio::task::spawn_blocking(move || load(&flags)).await;
    let mut config = config
        .map_err(|error| error.to_string())?
        .map_err(|error| error_chain(&error))?;
    if app.shows_files() {
        config.data_dir.clone_from(&app.config.data_dir);
    }

    // The new rules would apply at once, but new names of clusters only after a restart.
    check_clusters(&config.policy, &app.config.clusters).map_err(|error| {
        format!("{error}. A new or renamed cluster requires a restart; nothing was changed")
    })?;

    let needs_restart = settings_needing_restart(&app.config, &config);
    let author = Author::unauthenticated("the configuration", IpAddr::V4(Ipv4Addr::LOCALHOST));
    let detail = AuditDetail::ConfigurationReloaded {
        hash: Verbatim::new(&config.hash),
    };
    let entry = app
        .audit
        .record_event_intent(author, AuditKind::Configuration, detail)
        .await;
    let entry = entry.map_err(|refusal| refusal.to_string())?;

    let ended_sessions = app
        .authenticator
        .reload(&config.auth)
        .map_err(|setting| format!("{setting} requires a restart; nothing was changed"));
    if ended_sessions.is_ok() {
        app.authorizer.replace_policy(config.policy);
        actions.invalidate();
    }

    app.audit
        .record_event_outcome(entry, ended_sessions.as_ref().err().map(audit::failure))
        .await;
    Ok((ended_sessions?, needs_restart))
}

fn settings_needing_restart(old: &Config, new: &Config) -> Vec<&'static str> {
    let settings = [
        ("listen", old.listen != new.listen),
        ("data_dir", old.data_dir != new.data_dir),
        ("read_only", old.read_only != new.read_only),
        ("cluster", old.clusters != new.clusters),
        ("recipe", old.recipes != new.recipes),
        ("dead_letter", old.dead_letters != new.dead_letters),
        ("audit", old.audit != new.audit),
        ("history", old.history != new.history),
        ("limits", old.limits != new.limits),
        ("thresholds", old.thresholds != new.thresholds),
        ("alert", old.alerts != new.alerts),
        ("public_url", old.public_url != new.public_url),
        ("metric", old.metric_paths != new.metric_paths),
    ];

    settings
        .into_iter()
        .filter(|(_, changed)| *changed)
        .map(|(key, _)| key)
        .collect()
}
