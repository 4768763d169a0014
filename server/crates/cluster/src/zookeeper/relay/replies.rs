//! Marks `null` data in replies, because the client (0.11.2) returns it as empty data. The mark is
//! a stat with a `dataLength` of -1.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use super::fields::{
    ERROR, Fields, GET_CHILDREN, GET_CHILDREN2, GET_DATA, MULTI_READ, NULL_LENGTH,
};

const STAT_BYTES: usize = 68;
/// The position of `dataLength` within an encoded stat.
const DATA_LENGTH_OFFSET: usize = 52;

/// The operation code of each unanswered request for data or children, by xid. The relay must
/// remember it, because a reply does not say which operation it answers.
#[derive(Debug, Default)]
pub(super) struct PendingReads(Mutex<BTreeMap<i32, i32>>);

impl PendingReads {
    pub(super) fn add(&self, xid: i32, operation: i32) {
        if matches!(
            operation,
            GET_DATA | GET_CHILDREN | GET_CHILDREN2 | MULTI_READ
        ) {
            self.0.lock().insert(xid, operation);
        }
    }

    pub(super) fn take(&self, xid: i32) -> Option<i32> {
        self.0.lock().remove(&xid)
    }
}

/// Marks `null` data in a reply. `reply` must start at the error code. If the reply is malformed,
/// this stops early and leaves it to the client to report.
pub(super) fn mark_null_data(operation: i32, reply: &mut [u8]) -> Option<()> {
    let mut fields = Fields::new(reply);
    if fields.int()? != 0 {
        return None;
    }
    if operation == GET_DATA {
        return mark_znode(&mut fields);
    }

    loop {
        let operation = fields.int()?;
        if fields.skip_multi_flags()? {
            return Some(());
        }

        match operation {
            GET_DATA => mark_znode(&mut fields)?,
            GET_CHILDREN => {
                for _ in 0..fields.int()? {
                    fields.skip_buffer()?;
                }
            }
            ERROR => fields.int().map(drop)?,
            _ => return None,
        }
    }
}

fn mark_znode(fields: &mut Fields<'_>) -> Option<()> {
    let length = fields.skip_buffer()?;
    let stat = fields.skip(STAT_BYTES)?;
    if length == NULL_LENGTH {
        stat[DATA_LENGTH_OFFSET..][..4].copy_from_slice(&NULL_LENGTH.to_be_bytes());
    }
    Some(())
}
