//! Jobs in the audit log. A job has an intent and an outcome of its own, and each of its
//! transactions is recorded like a single action. All these entries have the job's digest.
//!
//! A job that release 0.2.0 or an earlier one has recorded has only its transactions. The last
//! successful one stands for it.
//!
//! The SQL expressions here are about a row of the table `log`.

use zooscope_protocol::action::audit::{AuditDetail, AuditEntry, AuditedJob};
use zooscope_protocol::fact::Statement;

use super::{AuditError, AuditLog};

const MAX_LISTED_TRANSACTIONS: usize = 100;

/// Whether the row is the newest of its action or transaction.
pub(super) const IS_NEWEST: &str = "NOT EXISTS (
    SELECT 1 FROM log AS later WHERE later.audit_id = log.audit_id AND later.seq > log.seq)";

/// Whether a row of a job belongs to one of its transactions.
pub(super) const IS_TRANSACTION: &str = "EXISTS (
    SELECT 1 FROM log AS intent WHERE intent.audit_id = log.audit_id AND intent.plan IS NOT NULL)";

/// The audit ID that stands for the row's job. The digest cannot do that, because a plan that runs
/// again has the same digest.
pub(super) const JOB_ID: &str = "coalesce(
    (SELECT audit_id FROM log AS own INDEXED BY log_job_intent
     WHERE own.job = log.job AND own.phase = 'intent' AND own.plan IS NULL AND own.seq <= log.seq
     ORDER BY own.seq DESC LIMIT 1),
    (SELECT audit_id FROM log AS last WHERE last.job = log.job AND last.outcome = 'done'
     ORDER BY last.seq DESC LIMIT 1),
    (SELECT audit_id FROM log AS last WHERE last.job = log.job ORDER BY last.seq DESC LIMIT 1))";

/// Returns the expression for the kind of the row's job, or for the row's own kind outside a job.
/// If a transaction of the kind `batch` stands for the job, its plan shows what the job did.
pub(super) fn action_kind() -> String {
    format!(
        "iif(log.job IS NULL OR log.kind <> 'batch', log.kind, (
            SELECT CASE
                WHEN head.kind <> 'batch' THEN head.kind
                WHEN head.plan ->> '$.action.actions[0].type' IS NOT NULL
                    THEN head.plan ->> '$.action.actions[0].type'
                WHEN head.plan ->> '$.steps[0].op' = 'set_acl' THEN 'set_acl'
                WHEN head.plan ->> '$.steps[#-1].path' = head.path THEN 'delete_tree'
                ELSE 'delete'
            END
            FROM log AS head WHERE head.audit_id = {JOB_ID} ORDER BY head.seq LIMIT 1))"
    )
}

/// Returns the columns of an entry in the list of actions. Of two columns with one name, the first
/// is read.
pub(super) fn action_columns() -> String {
    format!("{} AS kind, *", action_kind())
}

impl AuditLog {
    /// Records the intent of a job. If this fails, the job must not start.
    pub async fn record_job_intent(
        &self,
        job: &AuditEntry,
        detail: Statement<AuditDetail>,
    ) -> Result<(), AuditError> {
        let entry = AuditEntry {
            detail: Some(detail),
            ..job.clone()
        };
        self.append(entry).await
    }

    /// Returns the newest entry that stands for the job of an audit ID, or `None` if the ID belongs
    /// to no job.
    pub async fn job_entry(&self, audit_id: &str) -> Result<Option<AuditEntry>, AuditError> {
        let sql = format!(
            "SELECT {} FROM log WHERE audit_id = (
                 SELECT {JOB_ID} FROM log WHERE audit_id = ? AND job IS NOT NULL ORDER BY seq LIMIT 1)
             ORDER BY seq DESC LIMIT 1",
            action_columns()
        );
        Ok(self.query(&sql, [audit_id.to_owned()]).await?.pop())
    }

    /// Returns the job of an audit ID, or `None` if the ID belongs to no job.
    pub async fn job(&self, audit_id: &str) -> Result<Option<AuditedJob>, AuditError> {
        let Some(entry) = self.job_entry(audit_id).await? else {
            return Ok(None);
        };

        let keys = [entry.job.clone(), Some(entry.audit_id.clone())];
        let intents = format!(
            "SELECT audit_id FROM log
             WHERE job = ?1 AND phase = 'intent' AND plan IS NOT NULL AND {JOB_ID} = ?2"
        );

        let first = format!(
            "SELECT * FROM log WHERE audit_id IN ({intents}) AND {IS_NEWEST}
             ORDER BY seq LIMIT {MAX_LISTED_TRANSACTIONS}"
        );
        let transactions = self.query(&first, keys.clone()).await?;

        let totals = format!(
            "WITH part AS ({intents}), change AS NOT MATERIALIZED (
                 SELECT image.change FROM log AS done
                 CROSS JOIN log AS saved ON saved.audit_id = done.audit_id
                 CROSS JOIN image ON image.line = saved.seq
                 WHERE done.audit_id IN part AND done.outcome = 'done')
             SELECT count(DISTINCT audit_id), EXISTS (SELECT 1 FROM change), EXISTS (
                 SELECT 1 FROM change WHERE change IN ('deleted', 'data_replaced', 'acl_replaced'))
             FROM part"
        );
        let totals = self
            .store
            .read(move |reader| reader.query_row(&totals, keys, |row| row.try_into()));
        let (transaction_count, has_undo, has_saved_znodes) = totals.await?;

        Ok(Some(AuditedJob {
            entry,
            transaction_count,
            transactions,
            has_undo,
            has_saved_znodes,
        }))
    }

    /// Returns the outcomes of a job's successful transactions that have saved znodes before
    /// changing them, newest first.
    pub async fn job_transactions(&self, job: &str) -> Result<Vec<AuditEntry>, AuditError> {
        let sql = "SELECT * FROM log WHERE outcome = 'done'
                       AND audit_id IN (SELECT audit_id FROM log WHERE phase = 'intent' AND job = ?)
                       AND EXISTS (SELECT 1 FROM log AS saved WHERE saved.audit_id = log.audit_id AND saved.images IS NOT NULL)
                   ORDER BY seq DESC";
        self.query(sql, [job.to_owned()]).await
    }
}
