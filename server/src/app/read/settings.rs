//! Answers requests for a cluster's alert receivers, path settings and mutes.

use std::collections::HashSet;
use std::sync::Arc;

use zooscope_cluster::IncidentRecord;
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry, AuditKind};
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::precondition::version_of;
use zooscope_protocol::api::request::{PathSettingRequest, SettingsRequest};
use zooscope_protocol::api::settings::{
    ActivityQuery, Author, DefaultLimits, ListedMute, ListedSetting, NamedIncident, PastIncident,
    PathActivity, PathSetting, Settings,
};
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::fact::{Statement, Verbatim};
use zooscope_protocol::history::problem::Blocker;
use zooscope_protocol::{Declaration, PathPattern, Permission, Refusal};

use super::{Read, Source, in_background};
use crate::alerts::Heartbeat;
use crate::app::{ClusterContext, VisibleCluster};
use crate::audit::Filter;

const MAX_INCIDENTS: usize = 100;
const MAX_AUDIT_ENTRIES: usize = 1_000;

impl Read for SettingsRequest {
    async fn answer(self, source: Source) -> Result<Settings, Refusal> {
        let Source {
            visible, context, ..
        } = &source;
        let incidents = visible.incidents();

        let find = |id| {
            incidents
                .iter()
                .find(|record| record.id == id)
                .map(|record| named(record))
        };
        let alerts = &context.app.alerts;
        let channels = alerts.channels.iter();
        let receivers = channels
            .map(|channel| channel.listed(context.name(), &visible.visibility, find))
            .collect();

        let thresholds = &context.app.config.thresholds;
        Ok(Settings {
            receivers,
            heartbeat: alerts.heartbeat.as_ref().map(Heartbeat::listed),
            group: alerts.group.as_ref().map(|it| it.listed(context.name())),
            mutes: mutes(&source, &incidents).await,
            defaults: DefaultLimits {
                hold_s: thresholds.waiting.warn.min(thresholds.held.warn),
                claim_s: thresholds.taken,
                pause_s: thresholds.queue,
            },
            paths: in_background(move || Ok(listed_settings(&source))).await?,
        })
    }
}

impl Read for PathSettingRequest {
    async fn answer(self, source: Source) -> Result<PathSetting, Refusal> {
        let pattern = PathPattern::parse(self.path.as_str()).map_err(|error| {
            RequestRefusal::InvalidPath {
                error: Verbatim::new(error.to_string()),
            }
        })?;
        in_background(move || Ok(path_setting(&source, &pattern))).await
    }
}

fn visible_settings(
    ClusterContext {
        app,
        cluster,
        principal,
    }: &ClusterContext,
) -> Vec<Declaration> {
    let all = app.recipes.declarations(&cluster.config.name);
    all.iter()
        .filter(|setting| app.shows_setting(principal, setting))
        .cloned()
        .collect()
}

fn listed_settings(
    Source {
        visible, context, ..
    }: &Source,
) -> Vec<ListedSetting> {
    let recipes = &context.app.recipes;
    let listed = |setting: Declaration| {
        Some(ListedSetting {
            is_configured: recipes.is_configured(&setting.name),
            author: recipes.author(&setting.name),
            now: activity(visible, &PathPattern::parse(&setting.path).ok()?),
            setting,
        })
    };

    let mut settings = visible_settings(context);
    settings.sort_by(|a, b| a.path.cmp(&b.path));
    settings.into_iter().filter_map(listed).collect()
}

fn path_setting(
    Source {
        visible, context, ..
    }: &Source,
    pattern: &PathPattern,
) -> PathSetting {
    let ClusterContext { app, principal, .. } = context;
    let new = Declaration {
        cluster: Some(context.name().to_owned()),
        ..Declaration::new(String::new(), pattern.to_string())
    };

    let may_declare = app.may_declare(principal, &new);
    let check = || {
        app.authorizer.check_anywhere(
            principal,
            &[Permission::SetLimits].into(),
            context.name(),
        )?;
        app.check_limit_change(principal, &new)
    };

    let (mut configured, saved): (Vec<_>, Vec<_>) = visible_settings(context)
        .into_iter()
        .partition(|setting| app.recipes.is_configured(&setting.name));
    configured.retain(|setting| {
        PathPattern::parse(&setting.path).is_ok_and(|own| own.matches(pattern.as_path()))
    });
    // This finds the saved setting that the caller would edit. A caller who may only set limits
    // cannot edit a setting for all clusters.
    let is_replaced = |setting: &Declaration| {
        setting.path == new.path && (may_declare || setting.cluster.is_some())
    };

    let incidents = visible.incidents().into_iter();
    let incidents = incidents.filter(|record| {
        record.is_resolved() && record.subjects().any(|path| pattern.matches(path))
    });

    let saved = saved.into_iter().find(is_replaced);
    PathSetting {
        version: version_of(saved.as_ref()),
        saved,
        configured,
        activity: activity(visible, pattern),
        incidents: incidents
            .filter_map(|record| past_incident(&record))
            .take(MAX_INCIDENTS)
            .collect(),
        may_declare,
        refusal: if may_declare { None } else { check().err() },
    }
}

fn activity(visible: &VisibleCluster, pattern: &PathPattern) -> PathActivity {
    let mut activity = visible.revision().get(&ActivityQuery {
        pattern,
        now: visible.now(),
    });

    // The earlier durations of holds and items are removed if any znode here may be hidden from the
    // caller. They could come from a hidden znode: the locks of a family share their history, and
    // the console does not remember which holder or item a duration came from.
    let top = activity
        .family
        .as_ref()
        .and_then(|family| family.parent())
        .unwrap_or_else(|| pattern.literal_prefix());
    if !visible.visibility.can_see_children(&top) {
        activity
            .seen
            .iter_mut()
            .for_each(|seen| seen.earlier = None);
    }
    activity
}

/// Returns the time limit that an ended incident exceeded, and the duration to compare with it: the
/// longest hold of a blocker, or else the duration of the whole problem.
fn past_incident(record: &IncidentRecord) -> Option<PastIncident> {
    let limit = record.finding.limit().filter(|it| *it != Limit::GiveUps)?;
    let longest_hold_ms = record.blockers.iter().map(Blocker::held_ms).max();

    let lasted_ms = match longest_hold_ms.filter(|_| limit != Limit::Pause) {
        Some(ms) => ms,
        None => record.finding.began()?.millis_until(record.until?),
    };
    Some(PastIncident { limit, lasted_ms })
}

/// Lists the mutes that are in force. `incidents` must be sorted newest first.
async fn mutes(source: &Source, incidents: &[Arc<IncidentRecord>]) -> Vec<ListedMute> {
    let mut keys = HashSet::new();
    let mute = |record: &Arc<IncidentRecord>| {
        // The incident may have turned into a problem that the mute does not cover, so the mute is
        // listed under the name of the muted type.
        let now = source.visible.now();
        let until = record.muted_until.filter(|until| *until > now)?;
        Some(ListedMute {
            incident: NamedIncident {
                name: record.mute_scope?.code.title(),
                ..named(record)
            },
            until,
            author: None,
        })
    };
    let mut mutes: Vec<ListedMute> = incidents
        .iter()
        .filter(|record| keys.insert(record.key()))
        .filter_map(mute)
        .collect();
    if mutes.is_empty() {
        return mutes;
    }

    let filter = Filter {
        cluster: Some(source.context.name().to_owned()),
        kinds: vec![AuditKind::Mute],
        ..Filter::default()
    };
    let page = source
        .context
        .app
        .audit
        .page(filter, MAX_AUDIT_ENTRIES)
        .await;
    let entries = page.map(|page| page.items).unwrap_or_default();

    // A mute is matched to its audit entry by its end time, not by its incident, because a later
    // incident inherits the mute.
    for mute in &mut mutes {
        let is_its = |entry: &&AuditEntry| matches!(entry.detail.as_ref().and_then(Statement::fact), Some(AuditDetail::Muted { until, .. }) if *until == mute.until);
        mute.author = entries.iter().find(is_its).map(|entry| Author {
            user: entry.who.clone(),
            at: entry.at,
        });
    }
    mutes
}

fn named(record: &IncidentRecord) -> NamedIncident {
    NamedIncident {
        id: record.id,
        name: record.finding.name(),
        path: record.subjects().next().cloned(),
        severity: record.finding.severity,
        is_open: record.until.is_none(),
    }
}
