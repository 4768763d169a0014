//! Sends the transactions of a job on trees, each with its authorization and its audit entries.

use zooscope_changes::{Part, Saving, Steps};
use zooscope_cluster::zookeeper::SessionHandle;
use zooscope_protocol::Refusal;
use zooscope_protocol::action::job::StopReason;

use crate::actions::caller::Caller;
use crate::actions::run::job::{BatchState, RunningJob};
use crate::actions::run::transaction::CommitResult;

/// Writes to the cluster of one part of a job.
pub(super) struct PartWriter<'a> {
    pub(super) job: &'a RunningJob,
    /// The user, in the part's cluster.
    pub(super) caller: &'a Caller,
    pub(super) part: &'a Part,
    pub(super) session: SessionHandle,
    pub(super) saving: Saving,
    pub(super) state: &'a mut BatchState,
}

/// Why an attempt at a batch has failed as a whole.
pub(super) enum Setback {
    /// Nothing of the batch was written.
    Refused(Refusal),
    Stopped(StopReason),
}

impl PartWriter<'_> {
    /// Executes one transaction, and returns its audit ID and its result. Fails if the user may no
    /// longer write, or if the audit log cannot be written.
    pub(super) async fn write(
        &mut self,
        mut steps: Steps,
    ) -> Result<(String, CommitResult), Refusal> {
        let digest = self.job.planned.plan.digest.clone();
        let plan = self.part.plan(digest, &mut steps);

        let prepared = self.job.prepare_execution(self.caller, plan, self.state);
        let mut execution = prepared.await?;
        execution.payloads = steps.payloads;
        execution.payloads.saving = self.saving;
        execution.session = Some(self.session.clone());

        let result = execution.execute(self.caller).await?;
        Ok((execution.entry.audit_id, result))
    }
}

impl From<Refusal> for Setback {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<StopReason> for Setback {
    fn from(reason: StopReason) -> Self {
        Self::Stopped(reason)
    }
}
