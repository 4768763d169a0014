//! Begins the files of the recording: the first one, and the next when one is full.

use std::time::Instant;

use zooscope_host::storage::create_private_folder;
use zooscope_protocol::ClusterStatus;

use super::RecordingThread;
use super::recording::Recording;
use crate::recorder::file::Error;
use crate::recorder::folder::remove_file;
use crate::recorder::periods::RecordedFile;

impl RecordingThread {
    /// Begins a file if the mirror is live and the pause after an error is over.
    pub(super) fn resume(&mut self) -> Result<(), Error> {
        let is_live = self.newest.info.status == ClusterStatus::Live;
        let is_enabled = self.recorder.limits.keep_days > 0;
        if is_enabled && is_live && Instant::now() >= self.next_attempt {
            self.begin_file()
        } else {
            Ok(())
        }
    }

    pub(super) fn continue_in_new_file(&mut self) -> Result<(), Error> {
        // This is the full file's last commit, so write the causes of the current second too.
        self.write_causes()?;
        if let Some(recording) = &mut self.recording {
            recording.file.commit(self.seen_until)?;
        }

        self.begin_file()
    }

    fn begin_file(&mut self) -> Result<(), Error> {
        let folder = &self.recorder.folder;
        create_private_folder(folder)?;
        if !self.recorder.make_room() {
            return Err(Error::DiskFull);
        }

        let path = self.recorder.periods.lock().next_path(folder);
        let since = self.seen_until;
        let rows = self.recording.as_mut().map(|full| full.file.take_rows());
        let recording = Recording::begin(
            &path,
            (self.newest.clone(), since),
            self.cause.as_ref(),
            rows.unwrap_or_default(),
            &mut self.context,
        );
        self.recording = Some(recording.inspect_err(|_| remove_file(&path))?);
        self.ends.forget_rows();

        let mut periods = self.recorder.periods.lock();
        periods.open_gap = None;
        let cause = self.cause.take();
        periods.files.push(RecordedFile {
            path,
            since,
            until: since,
            cause,
            gaps: Vec::new(),
            is_damaged: false,
            kept: None,
            item_rows: Some(0),
            leave_out: self.newest.leave_out.clone(),
        });

        Ok(())
    }
}
