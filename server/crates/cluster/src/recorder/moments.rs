//! Rebuilds the revision of a past moment, and caches the last few.

use std::sync::Arc;

use zooscope_model::{RecordedMoment, Revision};
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::fact::mirror_error::MirrorError;
use zooscope_protocol::{ClusterInfo, ClusterStatus, Refusal, Timestamp};

use super::periods::RecordedFile;
use super::{Recorder, queue_samples, thinning, unless_damaged};
use crate::files::FilesReader;

impl Recorder {
    /// Returns the revision at a past time, with the thresholds of the newest revision.
    ///
    /// # Errors
    /// If `at` is in the future, before the recording, not written yet, or in a file that cannot be
    /// read.
    pub async fn revision_at(
        &self,
        at: Timestamp,
        newest: &Revision,
    ) -> Result<Arc<Revision>, Refusal> {
        if let Some(files) = &self.files {
            return self.replay_revision(files.clone(), at).await;
        }

        if newest.info.opening.is_some() {
            return Err(ReadRefusal::FilesNotReadYet.into());
        }

        // The loop ends, because each failed attempt sets one damaged file aside.
        loop {
            if let Some(revision) = self.read_revision(at, newest).await? {
                return Ok(revision);
            }
        }
    }

    async fn replay_revision(
        &self,
        files: Arc<FilesReader>,
        at: Timestamp,
    ) -> Result<Arc<Revision>, Refusal> {
        let position = files.position_at(Some(at))?;
        if let Some(cached) = self.cached(at) {
            return Ok(cached);
        }

        // A data directory is opened in stages, and the recording of its earlier part is computed
        // later. Until then, `gap_at` reports that part as a gap. The tree of such a moment is
        // complete all the same, because it comes from the replay, so that gap is ignored.
        let gap = if at >= files.recorded_since() {
            self.gap_at(at)
        } else {
            None
        };
        let reader = files.clone();
        let revision = self
            .read(move |_| Ok(reader.revision_at(position, at, gap)))
            .await?;
        files.check()?;

        self.add_to_cache(revision.clone());
        Ok(revision)
    }

    fn cached(&self, at: Timestamp) -> Option<Arc<Revision>> {
        let cache = self.cache.lock();
        cache.iter().find(|revision| revision.at == at).cloned()
    }

    fn add_to_cache(&self, revision: Arc<Revision>) {
        const MAX_CACHED: usize = 4;

        let mut cache = self.cache.lock();
        cache.truncate(MAX_CACHED - 1);
        cache.push_front(revision);
    }

    /// Reads the revision at a past time. Returns `None` if the file for that time turns out to be
    /// damaged.
    async fn read_revision(
        &self,
        at: Timestamp,
        newest: &Revision,
    ) -> Result<Option<Arc<Revision>>, Refusal> {
        let file = self.file_at(at).await?;
        if let Some(cached) = self.cached(at) {
            return Ok(Some(cached));
        }

        let gap = self.gap_at(at);
        // Cache the result only if it cannot change any more: the moment must be within the written
        // part of the file, or within a gap that has ended.
        let is_final = gap
            .as_ref()
            .map_or(file.until >= at, |gap| gap.until.is_some());
        let info = ClusterInfo {
            status: if gap.is_some() {
                ClusterStatus::Stale
            } else {
                ClusterStatus::Live
            },
            since: gap.as_ref().map_or(file.since, |gap| gap.since),
            error: gap.map(|gap| MirrorError::RecordingGap { cause: gap.cause }.into()),
            server_version: None,
            session: None,
            expected: 0,
            fallback: None,
            has_left_out_subtrees: !file.leave_out.is_empty(),
            rollback: newest.info.rollback.filter(|rollback| rollback.at <= at),
            ..newest.info.clone()
        };

        let thresholds = *newest.thresholds;
        let lessons = newest.lessons().clone();
        let sums = self.sums.clone();
        let revision = self.read(move |periods| {
            let read = thinning::read_moment(&file.path, at, || periods.lock().kept_in(&file.path));
            Ok(
                unless_damaged(periods, &file, read)?.map(|(moment, thinned)| {
                    let info = ClusterInfo { thinned, ..info };
                    let mut moment = RecordedMoment { lessons, ..moment };
                    queue_samples::refresh(&mut moment.queues, at, &sums);
                    Revision::recorded(info, at, moment).with_thresholds(thresholds)
                }),
            )
        });

        let Some(revision) = revision.await? else {
            return Ok(None);
        };
        let revision = Arc::new(revision.with_families_of(newest));

        if is_final {
            self.add_to_cache(revision.clone());
        }
        Ok(Some(revision))
    }

    /// Returns the file that covers the time `at`.
    async fn file_at(&self, at: Timestamp) -> Result<RecordedFile, Refusal> {
        if at > self.clock.now() {
            return Err(ReadRefusal::TimeInFuture.into());
        }
        if !self.wait_until_written(at).await && !self.periods.lock().files.is_empty() {
            return Err(ReadRefusal::MomentNotRecordedYet.into());
        }

        let periods = self.periods.lock();
        let file = periods.file_at(at);
        if file.is_some_and(RecordedFile::is_older_format) {
            return Err(ReadRefusal::RecordingInOlderFormat.into());
        }

        file.cloned().ok_or_else(|| {
            Refusal::from(match periods.files.iter().map(|file| file.since).min() {
                Some(since) if since <= at => ReadRefusal::RecordingDamaged,
                Some(since) => ReadRefusal::BeforeRecording { since },
                None if self.limits.keep_days == 0 => ReadRefusal::RecordingDisabled,
                None => ReadRefusal::RecordingEmpty,
            })
        })
    }
}
