//! The audit log: who did what, when and why. One entry, the *intent*, is on disk before an action
//! starts, and another, the *outcome*, is written after it ends. A *snapshot* here is the saved
//! copy of a znode that the action changes, from which it can be undone.
//!
//! The log is an append-only SQLite database. The hash of each entry covers the entry and the hash
//! of the previous entry.

mod archive;
mod entry;
mod filter;
mod jobs;
mod outcomes;
mod redact;
mod snapshot;
mod store;
mod verify;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;
use zooscope_changes::ZnodeSnapshot;
use zooscope_cluster::AuditStatus;
use zooscope_host::error_chain;
use zooscope_host::retention::RetentionClock;
use zooscope_host::schema::VersionError;
use zooscope_host::storage::FileError;
use zooscope_protocol::access::redact::{Masks, Redact as _};
use zooscope_protocol::action::Transaction;
use zooscope_protocol::action::audit::{
    AuditAction, AuditDetail, AuditEntry, AuditKind, AuditOutcome, AuditPage, AuditPhase,
};
use zooscope_protocol::action::refusal::ExecutionRefusal;
use zooscope_protocol::fact::{Client, Statement, Verbatim};
use zooscope_protocol::finding::console::AuditLogUnwritable;
use zooscope_protocol::history::event::EventNote;
use zooscope_protocol::{
    Action, Plan, Refusal, RefusalCode, SessionId, Step, Timestamp, ZnodePath,
};

pub use entry::{ALL_CLUSTERS, Author, new_action};
pub use filter::{Filter, Listed, OutcomeFilter};
pub use store::recovery::{is_set_aside_pending, request_set_aside, was_damage_reported};
pub(crate) use store::{FILE, SCHEMA};
pub use verify::{ExpectedEntry, VerifiedLog, VerifyError, verify};

use crate::access::{AuditDamage, LOCAL_USER, LOOPBACK_SUBJECT, Principal};
use crate::clock;
use crate::config;
use entry::{entry_from_row, new_event};
use redact::{redact_plan, redact_snapshot};
use store::Store;

#[derive(Debug, Clone)]
pub struct AuditLog {
    store: Arc<Store>,
    config: config::Audit,
    denial_limit: Arc<Mutex<DenialLimit>>,
}

/// Why the log cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("cannot {operation} `{path}`")]
    Database {
        path: PathBuf,
        operation: &'static str,
        source: rusqlite::Error,
    },
    #[error(transparent)]
    Version(#[from] VersionError),
    #[error("{0}")]
    Damaged(Refusal),
    #[error("the audit log has no intent `{0}`")]
    NoIntent(String),
    #[error("the server is stopping")]
    Stopped,
}

impl AuditStatus for AuditLog {
    fn fault(&self) -> Option<AuditLogUnwritable> {
        let error = match self.damage().refusal() {
            Some(_) => None,
            None => {
                let error = self.store.write_error.lock().clone();
                Some(Verbatim::new(error.or(self.store.writes.error())?))
            }
        };
        Some(AuditLogUnwritable { error })
    }
}

/// An action that cannot be recorded is refused.
impl From<AuditError> for Refusal {
    fn from(error: AuditError) -> Self {
        if let AuditError::Damaged(refusal) = error {
            return refusal;
        }

        tracing::error!(error = %error_chain(&error), "cannot use the audit log");
        ExecutionRefusal::AuditUnwritable.into()
    }
}

/// Returns the name of an entry's user, or `None` for a local user whose system account is unknown.
/// In older entries, such a user has the subject as their name.
pub fn user_name(entry: &AuditEntry) -> Option<&str> {
    let has_name = ![LOCAL_USER, LOOPBACK_SUBJECT].contains(&entry.who.as_str());
    (has_name || entry.subject != LOOPBACK_SUBJECT).then_some(&entry.who)
}

/// Returns the note with which an entry is shown as an event. `outcome` is `None` while the action
/// is running.
///
/// `detail` is the detail of the outcome. If the action did not succeed, it is shown instead of the
/// user's reason, which would read like the cause of the failure.
pub fn event_note(
    entry: &AuditEntry,
    outcome: Option<AuditOutcome>,
    detail: Option<&Statement<AuditDetail>>,
) -> EventNote {
    let (reason, detail) = match (&entry.reason, outcome) {
        (Some(reason), None | Some(AuditOutcome::Done)) => (Some(Verbatim::new(reason)), None),
        _ => (None, detail.cloned()),
    };

    EventNote::Action {
        kind: entry.kind,
        user: user_name(entry).map(Verbatim::new),
        outcome,
        reason,
        detail,
    }
}

/// Returns the znodes at which an action is shown as an event. Only users who can see these znodes
/// get the action's reason. An eviction has no path of its own, so it is shown at each holder that
/// its plan deletes.
pub fn event_paths(entry: &AuditEntry, plan: Option<&Plan>) -> Vec<ZnodePath> {
    match &entry.path {
        Some(path) => ZnodePath::parse(path).into_iter().collect(),
        None => {
            let steps = plan.into_iter().flat_map(|plan| &plan.work.steps);
            steps.filter_map(Step::deletes).cloned().collect()
        }
    }
}

/// Returns the plan that an intent has recorded, without its messages and its confirmation. Returns
/// `None` for other entries, and if the steps cannot be decoded.
pub fn recorded_plan(entry: &AuditEntry) -> Option<Plan> {
    let plan = entry.plan.as_ref()?;
    let work = Transaction::new(
        plan_field(plan, "action")?,
        plan_field(plan, "steps")?,
        plan_field(plan, "identities")?,
    );

    let (digest, scope) = (plan_field(plan, "digest")?, plan_field(plan, "scope")?);
    Some(Plan::unreviewed(digest, scope, work))
}

fn plan_field<T: DeserializeOwned>(plan: &serde_json::Value, name: &str) -> Option<T> {
    T::deserialize(plan.get(name)?).ok()
}

/// Returns the detail that records why a change of the console's own settings has failed.
pub fn failure(error: &impl std::fmt::Display) -> AuditDetail {
    let error = Verbatim::new(error.to_string());
    AuditDetail::Failed { error }
}

/// Builds the entry to which saved znodes are attached. `action` is any other entry of the same
/// action.
fn snapshot_entry(action: AuditEntry, snapshots: &[ZnodeSnapshot]) -> AuditEntry {
    let listed = || snapshots.iter().filter(|snapshot| snapshot.is_listed());
    let detail = AuditDetail::ZnodesSaved {
        count: listed().count() as u64,
        first: listed().next().map(|snapshot| (&snapshot.path).into()),
    };

    AuditEntry {
        phase: AuditPhase::Snapshot,
        plan: None,
        has_marker: None,
        outcome: None,
        detail: Some(detail.into()),
        created: None,
        ..action
    }
}

fn event_intent(author: impl Into<Author>, kind: AuditKind, detail: AuditDetail) -> AuditEntry {
    AuditEntry {
        detail: Some(detail.into()),
        ..new_event(author, kind, None, None)
    }
}

const MAX_ENTRIES_PER_ACTION: usize = 1_000;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Methods that record actions.
impl AuditLog {
    /// Opens and verifies the log, and records it if entries were lost. Blocks for up to a second.
    ///
    /// # Errors
    /// If the system refuses access to the file, or its version is unknown. A damaged log is not an
    /// error: [`Self::damage`] reports it.
    pub fn open(data_dir: &Path, config: &config::Audit) -> Result<Self, AuditError> {
        let store = Arc::new(Store::open(data_dir)?);
        store.verify_in_background(|folder| verify(folder, None, &[]).map(drop));

        Ok(Self {
            store,
            config: config.clone(),
            denial_limit: Arc::default(),
        })
    }

    pub fn damage(&self) -> &Arc<AuditDamage> {
        &self.store.damage
    }

    pub fn write_failures(&self) -> &Counter {
        &self.store.write_failures
    }

    /// Records an action before it starts. If this fails, the action must not start.
    pub async fn record_intent(&self, action: &AuditEntry, plan: &Plan) -> Result<(), AuditError> {
        // ZooKeeper cannot set ACLs in a transaction, so a plan that sets them has no commit
        // marker.
        let replaces_acls = plan
            .work
            .steps
            .iter()
            .any(|step| matches!(step, Step::SetAcl { .. }));

        // Plans can always be serialised.
        let plan = serde_json::to_value(redact_plan(plan.clone(), &self.config)).ok();
        let entry = AuditEntry {
            at: clock::now(),
            phase: AuditPhase::Intent,
            plan,
            has_marker: Some(!replaces_acls),
            ..action.clone()
        };
        self.append(entry).await
    }

    /// Returns the detail that names the client which a plan releases or evicts. Returns `None` for
    /// other plans.
    pub fn release_detail(
        &self,
        plan: &Plan,
        address_of: impl Fn(SessionId) -> Option<String>,
    ) -> Option<AuditDetail> {
        let named = plan
            .work
            .deleted_znodes()
            .find(|znode| znode.identity.is_some());
        let holder = named.or_else(|| plan.work.deleted_znodes().next())?;
        let name = holder.identity.as_deref();
        let name = name.map(|name| &name[..name.floor_char_boundary(self.config.data_bytes)]);
        let client = Client::new(
            &holder.path,
            name.filter(|name| !name.is_empty()),
            holder.session,
        )
        .with_name_sources(holder.name_sources.clone())
        .with_address(holder.session.and_then(address_of).as_deref());

        match plan.work.action {
            Action::Release(_) => Some(AuditDetail::LockReleased {
                lock: (&plan.scope).into(),
                client,
            }),
            Action::Evict(_) => Some(AuditDetail::ClientEvicted { client }),
            _ => None,
        }
    }

    /// Saves znodes that an action is about to change or delete. If this fails, the action must
    /// stop.
    pub async fn save_snapshots(
        &self,
        action: &AuditEntry,
        snapshots: Vec<ZnodeSnapshot>,
    ) -> Result<(), AuditError> {
        let entry = AuditEntry {
            at: clock::now(),
            ..snapshot_entry(action.clone(), &snapshots)
        };
        self.run_blocking(move |store| store.append(entry, &snapshots))
            .await
    }

    /// Records that the transaction of an action has no commit marker. Call this before the
    /// transaction is sent.
    pub async fn record_missing_marker(&self, audit_id: &str) -> Result<(), AuditError> {
        let audit_id = audit_id.to_owned();
        let append = move |store: &Store| {
            let intent = store.newest_intent(&audit_id)?;
            let entry = AuditEntry {
                at: clock::now(),
                has_marker: Some(false),
                ..intent.ok_or(AuditError::NoIntent(audit_id))?
            };
            store.append(entry, &[])
        };
        self.run_blocking(append).await
    }

    /// Records an outcome. Unlike [`Self::conclude_action`], this fails if the log is unwritable,
    /// and does not retry.
    async fn record_outcome(
        &self,
        action: &AuditEntry,
        outcome: AuditOutcome,
        detail: Option<Statement<AuditDetail>>,
        created: Option<&ZnodePath>,
    ) -> Result<(), AuditError> {
        self.append(self.outcome_entry(action, outcome, detail, created))
            .await
    }

    fn outcome_entry(
        &self,
        action: &AuditEntry,
        outcome: AuditOutcome,
        mut detail: Option<Statement<AuditDetail>>,
        created: Option<&ZnodePath>,
    ) -> AuditEntry {
        // The detail is redacted, because a refusal can name a client by the data of its znode.
        detail.redact(&Masks(self.config.masks.clone()));

        AuditEntry {
            at: clock::now(),
            phase: AuditPhase::Outcome,
            outcome: Some(outcome),
            detail,
            created: created.map(ToString::to_string),
            plan: None,
            has_marker: None,
            ..action.clone()
        }
    }

    /// The intents of actions whose outcome is not known, because the server or the connection to
    /// ZooKeeper failed.
    pub async fn open_actions(&self) -> Result<Vec<AuditEntry>, AuditError> {
        let sql = "SELECT * FROM log AS intent WHERE phase = 'intent' AND plan IS NOT NULL AND NOT EXISTS (
                       SELECT 1 FROM log WHERE audit_id = intent.audit_id AND seq > intent.seq
                       AND phase = 'outcome' AND (outcome <> 'unknown' OR fact = ?)) ORDER BY seq";
        // The outcome `unknown` leaves an action open, unless its fact says that the console has
        // given up finding out.
        let given_up = entry::fact_json(&AuditDetail::OutcomeUnknowable);

        // An action that was tried several times has several intents.
        let newest: BTreeMap<_, _> = self
            .query(sql, [given_up])
            .await?
            .into_iter()
            .map(|entry| (entry.audit_id.clone(), entry))
            .collect();
        Ok(newest.into_values().collect())
    }
}

/// Methods that record other events: logins, approvals, and changes of the console's own settings.
impl AuditLog {
    /// Records a change before it is made. If this fails, the change must not be made.
    pub async fn record_event_intent(
        &self,
        author: impl Into<Author>,
        kind: AuditKind,
        detail: AuditDetail,
    ) -> Result<AuditEntry, Refusal> {
        let event = event_intent(author, kind, detail);
        self.append(event.clone()).await?;
        Ok(event)
    }

    /// Like [`Self::record_event_intent`], for a change that concerns one path.
    pub async fn record_intent_at(
        &self,
        principal: &Principal,
        kind: AuditKind,
        cluster: Option<&str>,
        path: &ZnodePath,
        detail: AuditDetail,
    ) -> Result<AuditEntry, Refusal> {
        let event = AuditEntry {
            detail: Some(detail.into()),
            ..new_event(principal, kind, cluster, Some(path))
        };
        self.append(event.clone()).await?;
        Ok(event)
    }

    /// Like [`Self::record_event_intent`], but only logs an error. Use it for a change that may
    /// remove a right or a password, because such a change must work even on a full disk.
    pub async fn try_event_intent(
        &self,
        author: impl Into<Author>,
        kind: AuditKind,
        detail: AuditDetail,
    ) -> AuditEntry {
        let event = event_intent(author, kind, detail);
        if let Err(error) = self.append(event.clone()).await {
            tracing::error!(audit_id = event.audit_id, error = %error_chain(&error), "a change is made before it is in the audit log");
        }
        event
    }

    /// Records whether the change was made, now or as soon as the log is writable. If the change
    /// failed, `failure` is the reason.
    pub async fn record_event_outcome(&self, event: AuditEntry, failure: Option<AuditDetail>) {
        let (outcome, detail) = match failure {
            Some(failure) => (AuditOutcome::Refused, Some(failure.into())),
            None => (AuditOutcome::Done, event.detail.clone()),
        };
        self.conclude_action(&event, outcome, detail, None, BTreeSet::new())
            .await;
    }

    /// Records a completed event.
    pub async fn record_event(
        &self,
        author: impl Into<Author>,
        kind: AuditKind,
        detail: AuditDetail,
    ) {
        self.finish_event(
            &new_event(author, kind, None, None),
            AuditOutcome::Done,
            Some(detail.into()),
        )
        .await;
    }

    /// Records the outcome of an event. An error is only logged, because the event cannot be
    /// undone.
    async fn finish_event(
        &self,
        event: &AuditEntry,
        outcome: AuditOutcome,
        detail: Option<Statement<AuditDetail>>,
    ) {
        if let Err(error) = self.record_outcome(event, outcome, detail, None).await {
            tracing::error!(audit_id = event.audit_id, error = %error_chain(&error), "an outcome is not in the audit log");
        }
    }

    /// Records an event of one cluster before it happens, such as an export.
    pub async fn record_cluster_event(
        &self,
        principal: &Principal,
        kind: AuditKind,
        cluster: &str,
        path: Option<&ZnodePath>,
        detail: AuditDetail,
    ) -> Result<(), Refusal> {
        let event = new_event(principal, kind, Some(cluster), path);
        Ok(self
            .record_outcome(&event, AuditOutcome::Done, Some(detail.into()), None)
            .await?)
    }

    /// Records that a request was denied. Above a rate limit, denials are only counted.
    pub async fn record_denial(
        &self,
        author: impl Into<Author>,
        kind: AuditKind,
        cluster: Option<&str>,
        path: Option<&ZnodePath>,
        refusal: Refusal,
    ) {
        let event = new_event(author, kind, cluster, path);
        let Some(suppressed) = self.denial_limit.lock().admit(event.at) else {
            return;
        };

        let detail = AuditDetail::Denied {
            refusal,
            suppressed,
        };
        self.finish_event(&event, AuditOutcome::Denied, Some(detail.into()))
            .await;
    }

    /// Passes a result through, and records a denial if the result is a refusal for a missing
    /// permission.
    pub async fn record_if_denied<T>(
        &self,
        principal: &Principal,
        kind: AuditKind,
        cluster: Option<&str>,
        path: Option<&ZnodePath>,
        result: Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        if let Err(refusal) = &result
            && refusal.code == RefusalCode::Forbidden
        {
            self.record_denial(principal, kind, cluster, path, refusal.clone())
                .await;
        }

        result
    }

    /// Adds an outcome to events and jobs that were interrupted by a crash of the server.
    pub async fn close_open_events(&self) -> Result<(), AuditError> {
        let sql = "SELECT * FROM log AS intent WHERE phase = 'intent' AND plan IS NULL AND NOT EXISTS (
                       SELECT 1 FROM log WHERE audit_id = intent.audit_id AND seq > intent.seq) ORDER BY seq";
        for event in self.query(sql, ()).await? {
            let change = event.detail.clone().map(Box::new);
            let (outcome, detail) = match event.job {
                Some(_) => (AuditOutcome::Incomplete, AuditDetail::JobInterrupted),
                None => (AuditOutcome::Unknown, AuditDetail::Interrupted { change }),
            };
            self.record_outcome(&event, outcome, Some(detail.into()), None)
                .await?;
        }

        Ok(())
    }
}

/// Methods that read and archive the log.
impl AuditLog {
    /// A page of the entries that match a filter, newest first.
    pub async fn page(&self, filter: Filter, limit: usize) -> Result<AuditPage, AuditError> {
        let (condition, mut values) = filter.to_sql();
        values.push(
            i64::try_from(limit)
                .unwrap_or(i64::MAX - 1)
                .saturating_add(1)
                .into(),
        );

        let columns = match filter.listed {
            Listed::Actions => jobs::action_columns(),
            Listed::Entries | Listed::Transactions => "*".to_owned(),
        };
        let sql = format!("SELECT {columns} FROM log WHERE {condition} ORDER BY seq DESC LIMIT ?");
        let mut items = self.query(&sql, rusqlite::params_from_iter(values)).await?;
        let has_more = items.len() > limit;
        items.truncate(limit);
        let last = if has_more { items.last() } else { None };
        let next = last.map(|entry| entry.seq);
        Ok(AuditPage { items, next })
    }

    /// Returns the entries of an action and its saved znodes, without the field `job`.
    pub async fn action(&self, audit_id: &str) -> Result<Option<AuditAction>, AuditError> {
        let sql = format!(
            "SELECT * FROM log WHERE audit_id = ? ORDER BY seq LIMIT {MAX_ENTRIES_PER_ACTION}"
        );
        let lines = self.query(&sql, [audit_id.to_owned()]).await?;
        if lines.is_empty() {
            return Ok(None);
        }

        let snapshots = self.snapshots(audit_id).await?;
        let snapshots = snapshots
            .into_iter()
            .filter(ZnodeSnapshot::is_listed)
            .map(|snapshot| redact_snapshot(snapshot, &self.config))
            .collect();

        Ok(Some(AuditAction {
            audit_id: audit_id.to_owned(),
            lines,
            snapshots,
            job: None,
        }))
    }

    /// Returns the undos of an action, oldest first. Each has its newest intent, and its outcome if
    /// it has one yet.
    pub async fn undos_of(
        &self,
        audit_id: &str,
    ) -> Result<Vec<(AuditEntry, Option<AuditOutcome>)>, AuditError> {
        let sql = "SELECT * FROM log WHERE audit_id IN (SELECT audit_id FROM log WHERE undoes = ? AND plan IS NOT NULL)
                   AND phase IN ('intent', 'outcome') ORDER BY seq";

        let mut undos = BTreeMap::new();
        for entry in self.query(sql, [audit_id.to_owned()]).await? {
            if entry.phase == AuditPhase::Intent {
                undos.insert(entry.audit_id.clone(), (entry, None));
            } else if let Some((_, outcome)) = undos.get_mut(&entry.audit_id) {
                *outcome = entry.outcome;
            }
        }

        let mut undos: Vec<_> = undos.into_values().collect();
        undos.sort_by_key(|(intent, _)| intent.seq);
        Ok(undos)
    }

    /// The znodes that an action saved, with all of their data.
    pub async fn snapshots(&self, audit_id: &str) -> Result<Vec<ZnodeSnapshot>, AuditError> {
        let audit_id = audit_id.to_owned();
        self.store
            .read(move |connection| snapshot::load_snapshots(connection, &audit_id))
            .await
    }

    /// Archives old entries immediately and then once a day, until the server stops.
    pub async fn archive_daily(self, retention: Arc<RetentionClock>, stop: CancellationToken) {
        loop {
            let keep_ms = (DAY * self.config.keep_days).as_millis() as i64;
            let oldest = Timestamp(retention.now().0 - keep_ms);
            match self
                .run_blocking(move |store| archive::archive(store, oldest))
                .await
            {
                Ok(Some(path)) => {
                    tracing::info!(path = %path.display(), "archived old audit entries");
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::error!(error = %error_chain(&error), "cannot archive old audit entries");
                }
            }

            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(DAY) => {}
            }
        }
    }

    async fn query(
        &self,
        sql: &str,
        params: impl rusqlite::Params + Send + 'static,
    ) -> Result<Vec<AuditEntry>, AuditError> {
        let sql = sql.to_owned();
        self.store
            .read(move |reader| {
                reader
                    .prepare(&sql)?
                    .query_map(params, entry_from_row)?
                    .collect()
            })
            .await
    }

    async fn append(&self, entry: AuditEntry) -> Result<(), AuditError> {
        self.run_blocking(move |store| store.append(entry, &[]))
            .await
    }

    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> Result<T, AuditError> + Send + 'static,
    ) -> Result<T, AuditError> {
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || work(&store).map_err(|error| store.note_damage(error)))
            .await
            .unwrap_or(Err(AuditError::Stopped))
    }
}

/// Limits how many denials are recorded, so that an attacker cannot fill the disk.
#[derive(Debug, Default)]
struct DenialLimit {
    window_start: Timestamp,
    recorded: u32,
    suppressed: u32,
}

impl DenialLimit {
    const PER_MINUTE: u32 = 60;
    const MINUTE_MS: u64 = 60_000;

    /// Decides whether a denial is recorded. Returns how many denials were suppressed since the
    /// last recorded one, or `None` if this one is suppressed too.
    fn admit(&mut self, now: Timestamp) -> Option<u32> {
        if self.window_start.millis_until(now) >= Self::MINUTE_MS || now < self.window_start {
            self.window_start = now;
            self.recorded = 0;
        }
        if self.recorded >= Self::PER_MINUTE {
            self.suppressed = self.suppressed.saturating_add(1);
            return None;
        }
        self.recorded += 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
pub(crate) mod tests;
