//! Executes a job in memory. Unlike the server, it trusts the plan: it reads no copies before it
//! deletes, and stops at the first refusal. So the checks of the server cannot hide a fault of a
//! planner.

use std::collections::HashSet;

use zooscope_changes::{
    Answer, Change, ChangeKind, Data, Part, SavedChange, SavedTransaction, Saving, TreeJob,
    ZnodeSnapshot, acl_hash, batch_len, data_hash,
};
use zooscope_protocol::Stat;

use crate::ensemble::{Ensemble, Error, Write, open_acl};
use crate::scenario::Clusters;

const COUNTER_CHILD: &str = "counter";

#[derive(Debug)]
pub(crate) struct Execution {
    /// The clusters before the job, and after each of its transactions.
    pub(crate) states: Vec<Clusters>,
    /// What the audit log has saved, the last transaction first.
    pub(crate) saved: Vec<SavedTransaction>,
    /// The write that stopped the job.
    pub(crate) refused: Option<(Write, Error)>,
    /// Whether a quota had no room for the child that raises a counter. The job then continues, as
    /// it does in the server.
    pub(crate) skipped_counters: bool,
}

impl Execution {
    pub(crate) fn run(job: &TreeJob, clusters: &Clusters, batch_size: usize) -> Self {
        let mut execution = Self {
            states: vec![clusters.clone()],
            saved: Vec::new(),
            refused: None,
            skipped_counters: false,
        };

        execution.refused = execution.run_parts(job, batch_size).err();
        execution.saved.reverse();
        execution
    }

    pub(crate) fn end(&self) -> &Clusters {
        self.states.last().unwrap()
    }

    fn run_parts(&mut self, job: &TreeJob, batch_size: usize) -> Result<(), (Write, Error)> {
        for part in &job.parts {
            let mut rest = part.changes.as_slice();
            while !rest.is_empty() {
                let count = batch_len(rest.iter(), part.limit, batch_size);
                let batch = rest.split_off(..count).unwrap();

                // If only the temporary child of a counter exceeds the quota, the batch is repeated
                // without raising counters.
                match self.commit(part, batch, job.saving) {
                    Err((write, Error::QuotaExceeded)) if write.path().name() == COUNTER_CHILD => {
                        self.skipped_counters = true;
                        let items = batch.iter().filter(|change| change.is_item());
                        self.commit(part, &Vec::from_iter(items.cloned()), job.saving)?;
                    }
                    result => result?,
                }
            }
        }
        Ok(())
    }

    fn commit(
        &mut self,
        part: &Part,
        batch: &[Change],
        saving: Saving,
    ) -> Result<(), (Write, Error)> {
        let mut clusters = self.end().clone();
        let other = part.other_cluster.as_deref().unwrap_or(&part.cluster);
        let (own, other) = (&clusters[part.cluster.as_str()], &clusters[other]);

        let mut all_writes = Vec::new();
        let mut znodes = Vec::new();
        for change in batch {
            let writes = writes(change, other);
            if change.is_item() {
                let saved =
                    snapshot(&writes[0], own).map_err(|error| (writes[0].clone(), error))?;
                znodes.push(saved);
            }
            all_writes.extend(writes);
        }

        let own = clusters.get_mut(part.cluster.as_str()).unwrap();
        own.commit(&all_writes)
            .map_err(|(index, error)| (all_writes[index].clone(), error))?;
        self.states.push(clusters);

        // Like the audit log, this keeps creations only if the job asks for that, and no ephemeral
        // znodes. The order is reversed, because an undo begins with the last change.
        znodes.retain(|znode| match znode.change {
            SavedChange::Created { .. } => saving == Saving::ChangedAndCreated,
            SavedChange::Deleted => znode.stat.owner().is_none(),
            _ => true,
        });
        znodes.reverse();
        self.saved.push(SavedTransaction {
            audit_id: self.states.len().to_string(),
            cluster: part.cluster.clone(),
            znodes,
            undone: HashSet::new(),
            ran_here: true,
            ephemerals: 0,
        });
        Ok(())
    }
}

/// Converts a change into write requests. Data that is too long for the mirror is read from
/// `source`.
fn writes(change: &Change, source: &Ensemble) -> Vec<Write> {
    let path = change.path.clone();
    let bytes = |data: &Data| match data {
        Data::Known(data) => data.clone(),
        Data::Long(_) => source.znodes[&change.source.as_ref().unwrap().path]
            .data
            .clone(),
    };

    vec![match &change.kind {
        ChangeKind::Create { data, acl, .. } => Write::Create(path, bytes(data), acl.clone()),
        ChangeKind::SetData { expected, data } => {
            Write::SetData(path, expected.version, bytes(data))
        }
        ChangeKind::SetAcl { expected, acl } => Write::SetAcl(path, expected.aversion, acl.clone()),
        ChangeKind::Delete { expected, .. } => Write::Delete(path, expected.version),
        ChangeKind::RaiseCounter { by } => {
            let child = path.child(COUNTER_CHILD).unwrap();
            let pair = [
                Write::Create(child.clone(), None, open_acl()),
                Write::Delete(child, 0),
            ];
            return pair.into_iter().cycle().take(2 * *by as usize).collect();
        }
    }]
}

/// The row of the audit log for a write, from what the console can read before the transaction.
fn snapshot(write: &Write, ensemble: &Ensemble) -> Result<ZnodeSnapshot, Error> {
    let path = write.path().clone();
    let old_data =
        || found(ensemble.data(&path)).map(|(data, _)| data.as_deref().map(<[u8]>::to_vec));

    let (change, data) = match write {
        Write::Create(_, data, _) => {
            let written = data_hash(data.as_deref());
            return Ok(ZnodeSnapshot::bare(
                path,
                Stat::default(),
                SavedChange::Created { written },
            ));
        }
        Write::SetData(_, _, data) => {
            let written = data_hash(data.as_deref());
            (SavedChange::DataReplaced { written }, old_data()?)
        }
        Write::SetAcl(_, _, acl) => {
            let written = acl_hash(acl);
            (SavedChange::AclReplaced { written }, None)
        }
        Write::Delete(..) => (SavedChange::Deleted, old_data()?),
    };

    let (acl, stat) = found(ensemble.acl(&path))?;
    Ok(ZnodeSnapshot {
        path,
        data,
        acl,
        stat,
        change,
    })
}

fn found<T>(answer: Answer<T>) -> Result<(T, Stat), Error> {
    match answer {
        Answer::Found(value, stat) => Ok((value, stat)),
        Answer::Missing => Err(Error::NoNode),
        Answer::Forbidden => Err(Error::NoAuth),
    }
}
