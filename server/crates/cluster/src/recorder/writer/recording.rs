//! The file that is being written, with the state that it describes. It writes what has changed
//! beside the znodes, and nothing from masked znodes.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;

use zooscope_model::{CountedTurn, RecordedChanges, Revision, ZnodeChange};
use zooscope_protocol::access::redact::Masks;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::{PathPattern, SessionId, Timestamp, ZnodePath};

use crate::recorder::file::{Error, RecordingFile, ZnodeRow};
use crate::recorder::queue_samples::QueueSampler;
use crate::recorder::row::TurnCount;

/// Each file gets only this fraction of the size limit, because files are thinned out and deleted
/// as a whole.
const FILES_PER_RECORDING: i64 = 64;
/// The lower bound for how much a file may grow beyond its initial snapshot, in bytes. There is
/// also an upper bound, because reading one moment may decode a whole file.
const MIN_FILE_GROWTH: i64 = 256 * 1024;
const MAX_FILE_GROWTH: i64 = 16 * 1024 * 1024;
const MAX_FILE_MS: u64 = 24 * 60 * 60 * 1_000;

#[derive(Debug)]
pub(super) struct Recording {
    pub(super) file: RecordingFile,
    pub(super) since: Timestamp,
    pub(super) until: Timestamp,
    /// The size of the file right after its initial snapshot, in bytes.
    first_size: i64,
    pub(super) revision: Arc<Revision>,
    queues: QueueSampler,
    /// The attempts at locks whose outcome the recorded znodes do not show, by lock and outcome.
    /// Each entry has their number since the last commit, and the time of the last one.
    counts: BTreeMap<(ZnodePath, CountedTurn), (u32, Timestamp)>,
}

/// What outlasts a file.
#[derive(Debug)]
pub(super) struct Context {
    /// The patterns of the znodes whose data is not recorded.
    pub(super) masks: Vec<PathPattern>,
    /// The addresses of clients that own ephemeral znodes.
    pub(super) clients: HashMap<SessionId, String>,
}

impl Recording {
    /// Starts a file with a full snapshot. `rows` has the times of the znodes in the previous file.
    pub(super) fn begin(
        path: &Path,
        (revision, since): (Arc<Revision>, Timestamp),
        cause: Option<&GapCause>,
        mut rows: HashMap<ZnodePath, ZnodeRow>,
        context: &mut Context,
    ) -> Result<Self, Error> {
        let mut file = RecordingFile::create(path, since, cause)?;
        let RecordedChanges { znodes, acquired } = RecordedChanges::all(&revision);
        for change in znodes {
            let existing = || ZnodeRow::existing(since, acquired.contains(&change.path));
            let row = rows.remove(&change.path).unwrap_or_else(existing);
            let ZnodeChange { path, after, .. } = without_masked_data(change, &context.masks);
            if let Some(znode) = after {
                file.insert(&path, &znode, row)?;
            }
        }

        file.add_declarations(since, revision.declarations().iter())?;
        file.set_leave_out(&revision.leave_out)?;
        context
            .clients
            .retain(|session, _| revision.owns_znodes(*session));
        for (session, address) in &context.clients {
            file.add_client(*session, address)?;
        }
        add_locations(&file, &revision, None, &context.masks)?;

        let mut recording = Self {
            file,
            since,
            until: since,
            first_size: 0,
            revision,
            queues: QueueSampler::default(),
            counts: BTreeMap::new(),
        };
        recording.sample_queues(since, context)?;
        recording.file.commit(since)?;
        recording.first_size = recording.file.size()?;
        Ok(recording)
    }

    /// Counts the turns of the newest revision that its znodes do not show.
    pub(super) fn count_turns(&mut self, newest: &Revision, at: Timestamp) {
        for (lock, kind, count) in newest.counted_turns() {
            let (sum, last) = self.counts.entry((lock.clone(), kind)).or_default();
            (*sum, *last) = (sum.saturating_add(count), at);
        }
    }

    pub(super) fn write_counts(&mut self) {
        for ((lock, kind), (count, at)) in std::mem::take(&mut self.counts) {
            self.file.add_count(lock, TurnCount { at, kind, count });
        }
    }

    /// Continues with a revision whose znodes have been written.
    pub(super) fn advance(
        &mut self,
        newest: Arc<Revision>,
        at: Timestamp,
        context: &mut Context,
    ) -> Result<(), Error> {
        if newest.declarations() != self.revision.declarations() {
            (self.file).add_declarations(at, newest.declarations().iter())?;
        }
        if !Arc::ptr_eq(&newest.session_report, &self.revision.session_report) {
            self.add_clients(&newest, &mut context.clients)?;
        }
        add_locations(&self.file, &newest, Some(&self.revision), &context.masks)?;

        self.revision = newest;
        Ok(())
    }

    pub(super) fn sample_queues(&mut self, at: Timestamp, context: &Context) -> Result<(), Error> {
        let masks = Masks(context.masks.clone());
        Ok((self.queues).write_round(&self.file, &self.revision, &masks, at)?)
    }

    pub(super) fn is_full(&self, max_mib: u32, now: Timestamp) -> Result<bool, Error> {
        let share = i64::from(max_mib) * 1024 * 1024 / FILES_PER_RECORDING;
        // A file may grow by at least the size of its snapshot. Each new file repeats the snapshot,
        // and snapshots must not take up most of the recording.
        let max_growth = share
            .clamp(MIN_FILE_GROWTH, MAX_FILE_GROWTH)
            .max(self.first_size);

        let growth = self.file.size()? - self.first_size;
        Ok(growth > max_growth || self.since.millis_until(now) > MAX_FILE_MS)
    }

    /// Writes the client addresses of the sessions that own znodes, unless the same address is
    /// already in `known`.
    fn add_clients(
        &self,
        newest: &Revision,
        known: &mut HashMap<SessionId, String>,
    ) -> Result<(), Error> {
        for (session, client) in &newest.session_report.clients {
            if let Some(address) = &client.client
                && newest.owns_znodes(*session)
                && known.get(session) != Some(address)
            {
                self.file.add_client(*session, address)?;
                known.insert(*session, address.clone());
            }
        }

        Ok(())
    }
}

/// Writes the session locations that are new since the revision `earlier`, except those that come
/// from masked znodes.
fn add_locations(
    file: &RecordingFile,
    revision: &Revision,
    earlier: Option<&Revision>,
    masks: &[PathPattern],
) -> Result<(), Error> {
    for (session, location) in revision.new_locations(earlier.map(|earlier| &**earlier)) {
        if !masks.iter().any(|mask| mask.covers(&location.znode)) {
            file.add_location(session, &location)?;
        }
    }
    Ok(())
}

pub(super) fn without_masked_data(mut change: ZnodeChange, masks: &[PathPattern]) -> ZnodeChange {
    let is_masked = |path: &ZnodePath| masks.iter().any(|mask| mask.covers(path));
    let is_own_masked = is_masked(&change.path);

    for znode in [&mut change.before, &mut change.after]
        .into_iter()
        .flatten()
    {
        znode
            .name
            .take_if(|name| is_own_masked || name.sources.paths().iter().any(is_masked));
        if is_own_masked {
            znode.record.data = Arc::default();
            znode.record.readable = false;
        }
    }

    change
}

#[cfg(test)]
mod tests {
    use zooscope_model::Input;
    use zooscope_protocol::tree::location::{AddressSource, Location};

    use super::*;
    use crate::recorder::reader::read_moment;

    #[test]
    fn location_from_a_masked_znode_is_not_written() {
        let located = |session: i64, znode: &str| {
            let location = Location {
                address: [10, 0, 0, 7].into(),
                source: AddressSource::Znode,
                znode: ZnodePath::parse(znode).unwrap(),
                host: Some("app7".to_owned()),
                pod: None,
            };
            (SessionId(session), Some(location))
        };
        let at = Timestamp(2_000);
        let locations = vec![located(1, "/secret/a"), located(2, "/l/a")];
        let revision = Revision::default().apply(Input::Locations(locations), at);

        let folder = tempfile::tempdir().unwrap();
        let db = folder.path().join("000001.db");
        let mut file = RecordingFile::create(&db, Timestamp(1_000), None).unwrap();
        let masks = [PathPattern::parse("/secret/**").unwrap()];
        add_locations(&file, &revision, None, &masks).unwrap();
        file.commit(Timestamp(3_000)).unwrap();

        let written = read_moment(&db, at).unwrap().locations;
        assert_eq!(Vec::from_iter(written.into_keys()), [SessionId(2)]);
    }
}
