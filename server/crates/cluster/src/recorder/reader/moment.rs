//! Reads the state of all recorded znodes and queues at one moment from a recording file.

use std::path::Path;

use zooscope_host::storage::open_read_only;
use zooscope_model::RecordedMoment;
use zooscope_protocol::Timestamp;

use super::{Scope, read_common, read_znodes};
use crate::recorder::queue_samples::read_samples;
use crate::recorder::row::Row;

pub(in crate::recorder) fn read_moment(
    file: &Path,
    at: Timestamp,
) -> rusqlite::Result<RecordedMoment> {
    let mut file = open_read_only(file)?;
    let file = file.transaction()?;
    let mut moment = read_common(&file, at)?;

    let scope = Scope {
        from: at,
        to: at,
        lock: None,
    };
    let exists = |row: &Row| row.since <= at && row.until.is_none_or(|until| until > at);
    for record in read_znodes(&file, &scope, exists)? {
        let mut znode = record.znode;
        // A row is updated in place, so these two times may be later than the requested moment.
        znode.held_since = znode.held_since.filter(|since| *since <= at);
        znode.stalled_since = znode.stalled_since.filter(|since| *since <= at);
        moment.znodes.insert(record.path, znode);
    }

    moment.queues = read_samples(&file, at)?;
    Ok(moment)
}
