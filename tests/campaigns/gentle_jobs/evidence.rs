//! Compares a gentle job with ZooKeeper's transaction log.

use std::collections::BTreeSet;

use harness::transaction_log::{self, LoggedTransaction};
use harness::{Console, Fixture, eventually};
use serde::Deserialize as _;
use zooscope_protocol::action::audit::{AuditEntry, AuditOutcome, AuditPage};
use zooscope_protocol::{Action, Timestamp};

use crate::crashes::RECOVERY_TIMEOUT;

pub(super) struct StartedJob {
    pub(super) digest: String,
    /// The directory from which the job takes the items.
    pub(super) source: String,
    /// A time right before the request that started the job.
    pub(super) began: Timestamp,
    pub(super) items_per_second: usize,
}

/// Checks the pace, the session and the audit entries of a job that has ended or was killed.
/// Returns the number of items that it has moved. `consumer` is the only other session that deletes
/// items.
pub(super) async fn check_job(fixture: &Fixture, job: &StartedJob, consumer: i64) -> usize {
    // A transaction may still be on its way until the audit log has its outcome.
    let audited = eventually("each intent has an outcome", RECOVERY_TIMEOUT, async || {
        audited_items(&audit_entries(&fixture.console).await, &job.digest)
    })
    .await;

    let mut log = transaction_log::transactions(fixture.zookeeper.directory());
    log.retain(|transaction| transaction.time >= job.began && transaction.session != consumer);
    let moves: Vec<&LoggedTransaction> = log
        .iter()
        .filter(|transaction| job.items_of(transaction).next().is_some())
        .collect();

    // A slow machine only delays transactions, so it cannot fail these limits.
    let mut moved = BTreeSet::new();
    for (earlier, transaction) in moves.iter().enumerate() {
        moved.extend(job.items_of(transaction).cloned());

        let seconds = (job.began.millis_until(transaction.time) / 1_000) as usize;
        assert!(earlier <= seconds, "too many transactions: {moves:?}");
        assert!(
            moved.len() <= (seconds + 1) * job.items_per_second,
            "too many items: {moves:?}"
        );
    }
    assert_eq!(audited, moved, "the audit log names the moved items");

    // A session that only reads would show as an opening.
    let mut sessions: BTreeSet<i64> = moves.iter().map(|moving| moving.session).collect();
    let end = moves.last().map_or(job.began, |last| last.time);
    let openings = log
        .iter()
        .filter(|transaction| transaction.opens_session && transaction.time < end);
    sessions.extend(openings.map(|opening| opening.session));
    assert!(sessions.len() <= 1, "several sessions: {sessions:x?}");

    moved.len()
}

impl StartedJob {
    /// Returns the items that a transaction has taken from the source.
    fn items_of<'a>(&self, transaction: &'a LoggedTransaction) -> impl Iterator<Item = &'a String> {
        transaction.deleted.iter().filter(|path| {
            path.rsplit_once('/')
                .is_some_and(|(parent, _)| parent == self.source)
        })
    }
}

async fn audit_entries(console: &Console) -> Vec<AuditEntry> {
    let mut entries = Vec::new();
    let mut page = console.audit().await;
    loop {
        entries.append(&mut page.items);
        let Some(next) = page.next else {
            return entries;
        };

        let url = format!("/audit?limit=1000&after={next}");
        page = console.get_json::<AuditPage>(&url).await;
    }
}

/// Returns the items that a job has moved according to the audit log. The error is the ID of a
/// transaction whose outcome is open.
fn audited_items(entries: &[AuditEntry], digest: &str) -> Result<BTreeSet<String>, String> {
    let ids_with = |outcome: AuditOutcome| -> BTreeSet<&String> {
        let matching = entries
            .iter()
            .filter(|entry| entry.outcome == Some(outcome));
        matching.map(|entry| &entry.audit_id).collect()
    };
    let done = ids_with(AuditOutcome::Done);
    let refused = ids_with(AuditOutcome::Refused);

    let intents = entries
        .iter()
        .filter(|entry| entry.plan.is_some() && entry.job.as_deref() == Some(digest));
    let mut items = BTreeSet::new();
    for intent in intents.filter(|intent| !refused.contains(&intent.audit_id)) {
        if !done.contains(&intent.audit_id) {
            return Err(intent.audit_id.clone());
        }

        let plan = intent.plan.as_ref().expect("an intent has its plan");
        let Action::Batch(batch) = Action::deserialize(&plan["action"]).unwrap() else {
            panic!("the transaction is no batch: {plan}");
        };
        let paths = batch.actions.iter().filter_map(Action::path);
        items.extend(paths.map(ToString::to_string));
    }

    Ok(items)
}
