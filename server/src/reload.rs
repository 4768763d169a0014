//! Reloads the configuration on `SIGHUP`. Clusters, users, tokens, roles and rules take effect; all
//! other settings require a restart.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::anyhow;
use zooscope_host::error_chain;
use zooscope_host::signals::ReloadRequests;
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::fact::Verbatim;

use crate::app::App;
use crate::audit::{self, Author};
use crate::clusters::ClusterManager;
use crate::config::Config;
use crate::instance;

/// Returns a future that reloads the configuration on each `SIGHUP`. The handler is installed by
/// this call, not by the first poll, because an unhandled `SIGHUP` ends the process.
pub fn reload_on_sighup(app: App, clusters: Arc<ClusterManager>) -> impl Future<Output = ()> {
    reload_on(ReloadRequests::listen(), app, clusters)
}

async fn reload_on(hangups: io::Result<ReloadRequests>, app: App, clusters: Arc<ClusterManager>) {
    let mut hangups = match hangups {
        Ok(hangups) => hangups,
        Err(error) if error.kind() == io::ErrorKind::Unsupported => {
            tracing::info!(
                "this system has no SIGHUP; restart the console after a change of its configuration"
            );
            return app.stop.cancelled().await;
        }
        Err(error) => {
            tracing::warn!(%error, "cannot handle SIGHUP, so the configuration is never reloaded");
            return app.stop.cancelled().await;
        }
    };

    while let Some(Some(())) = app.stop.run_until_cancelled(hangups.recv()).await {
        match reload(&app, &clusters).await {
            Ok((ended_sessions, needs_restart)) => {
                tracing::info!(ended_sessions, ?needs_restart, "configuration reloaded");
            }
            Err(error) => tracing::error!(error, "configuration reload failed"),
        }
    }
}

/// Returns the number of ended sessions, and the changed settings that require a restart. After an
/// error, nothing has changed.
async fn reload(
    app: &App,
    clusters: &ClusterManager,
) -> Result<(usize, Vec<&'static str>), String> {
    let flags = app.config.flags.clone();
    let load = if app.shows_files() {
        Config::load_for_files
    } else {
        Config::load
    };

    // Loading runs on another thread, because it reads files and checks password hashes.
    let config = tokio::task::spawn_blocking(move || load(&flags)).await;
    let mut config = config
        .map_err(|error| error.to_string())?
        .map_err(|error| error_chain(&error))?;
    if app.shows_files() {
        config.data_dir.clone_from(&app.config.data_dir);
    }

    let needs_restart = settings_needing_restart(&app.config, &config);
    if config.read_only && !app.config.read_only {
        // The new configuration is read-only, so it has not loaded the credentials for actions. The
        // clusters therefore become read-only now, without waiting for the restart.
        config
            .clusters
            .iter_mut()
            .for_each(|cluster| cluster.read_only = true);
    }

    let author = Author::unauthenticated("the configuration", IpAddr::V4(Ipv4Addr::LOCALHOST));
    let detail = AuditDetail::ConfigurationReloaded {
        hash: Verbatim::new(&config.hash),
    };
    let entry = app
        .audit
        .try_event_intent(author, AuditKind::Configuration, detail)
        .await;

    let reload_users = || {
        let reloaded = app.authenticator.reload(&config.auth);
        reloaded.map_err(|setting| anyhow!("{setting} requires a restart"))
    };
    let ended_sessions = clusters.reload(&config, reload_users).await;
    let ended_sessions = ended_sessions.map_err(|error| format!("{error}; nothing was changed"));

    app.audit
        .record_event_outcome(entry, ended_sessions.as_ref().err().map(audit::failure))
        .await;
    let ended_sessions = ended_sessions?;

    instance::record_reload(&app.config.data_dir, &config);
    Ok((ended_sessions, needs_restart))
}

fn settings_needing_restart(old: &Config, new: &Config) -> Vec<&'static str> {
    let settings = [
        ("listen", old.listen != new.listen),
        ("data_dir", old.data_dir != new.data_dir),
        ("read_only", old.read_only != new.read_only),
        ("recipe", old.recipes != new.recipes),
        ("dead_letter", old.dead_letters != new.dead_letters),
        ("audit", old.audit != new.audit),
        ("history", old.history != new.history),
        ("limits", old.limits != new.limits),
        ("thresholds", old.thresholds != new.thresholds),
        ("alert", old.alerts != new.alerts),
        ("heartbeat", old.heartbeat != new.heartbeat),
        ("group", old.group != new.group),
        ("link", old.links != new.links),
        ("public_url", old.public_url != new.public_url),
        ("metric", old.metric_paths != new.metric_paths),
    ];

    settings
        .into_iter()
        .filter(|(_, changed)| *changed)
        .map(|(key, _)| key)
        .collect()
}
