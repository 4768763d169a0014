//! Joins the records of a lock from consecutive recording files, so that each wait or hold has one
//! record, however many rows and files it spans.

use zooscope_model::RecordedMoment;
use zooscope_protocol::Timestamp;

use super::LockRecords;
use crate::recorder::reader::{Carryover, LockFile, ZnodeRecord};

impl LockRecords {
    /// Returns the contenders that the next file, which begins at `since`, may continue.
    pub(in crate::recorder) fn carryover(&self, since: Timestamp) -> Carryover {
        let open = self.contenders.iter().filter(|(_, it)| it.until.is_none());
        Carryover {
            since,
            znodes: open.map(|(key, _)| key.clone()).collect(),
        }
    }

    /// Adds the records of the next file. `until` is the end of the previous file.
    pub(in crate::recorder) fn add(&mut self, file: LockFile, until: Timestamp) {
        if let Some(missed) = &mut self.missed {
            missed.extend(file.missed);
        }

        // Each open contender is provisionally ended at the end of the previous file. That is final
        // unless the next file continues it.
        for contender in self
            .contenders
            .values_mut()
            .filter(|contender| contender.until.is_none())
        {
            // If the console was disconnected when a file ended, the file can contain changes from
            // after the end of its period.
            let last_seen = contender.acquired.unwrap_or(contender.since);
            contender.until = Some(until.max(last_seen));
            contender.is_end_observed = false;
        }

        let RecordedMoment {
            declarations,
            znodes,
            clients,
            locations,
            ..
        } = file.moment;
        self.moment.declarations = declarations;
        self.moment.znodes.extend(znodes);
        self.moment.clients.extend(clients);
        self.moment.locations.extend(locations);

        for record in file.contenders {
            if record.since < self.to {
                self.moment
                    .znodes
                    .insert(record.path.clone(), record.znode.clone());
            }

            let ZnodeRecord {
                acquired,
                is_observed,
                until,
                end,
                ..
            } = record;

            let key = (record.path.clone(), record.znode.record.stat.creation());
            if self
                .contenders
                .get(&key)
                .is_some_and(|earlier| !continues(earlier, &record))
            {
                if record.since >= self.to {
                    continue;
                }
                self.superseded.extend(self.contenders.remove(&key));
            }

            let contender = self.contenders.entry(key).or_insert(record);
            if contender.acquired.is_none() && acquired.is_some() {
                contender.acquired = acquired;
                contender.is_observed &= is_observed;
            }

            contender.until = until;
            contender.end = end;
            contender.is_end_observed = true;
        }
    }
}

/// Whether a record describes the same wait or hold as an earlier one of its znode. It does not if
/// the znode was gone in between, or if a holder waits again.
fn continues(earlier: &ZnodeRecord, record: &ZnodeRecord) -> bool {
    let was_gone =
        earlier.is_end_observed && earlier.until.is_some_and(|until| until < record.since);
    let waits_again = earlier.acquired.is_some()
        && record
            .acquired
            .is_none_or(|at| at > record.since.max(earlier.until.unwrap_or(at)));
    !was_gone && !waits_again
}
