//! Bulk actions. They run in the console, whether their dialog is open or not.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::bulk::{BulkProgress, BulkRequest, BulkResult};
use zooscope_protocol::{RefusalCode, ZnodePath};

use crate::format::Level;
use crate::state::Toasts;
use crate::{api, text};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
const MAX_JOBS: usize = 8;
const MAX_RESULTS: usize = 10_000;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BulkReview {
    pub(crate) cluster: String,
    pub(crate) scope: ZnodePath,
    pub(crate) request: BulkRequest,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BulkDialog {
    Review(Box<BulkReview>),
    /// The digest of its plan identifies the job.
    Job(String),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct BulkJob {
    pub(crate) cluster: String,
    pub(crate) progress: BulkProgress,
    pub(crate) results: Vec<BulkResult>,
    /// The error of the last poll.
    pub(crate) connection_error: Option<String>,
    toast: Option<u32>,
}

#[derive(Clone, Copy)]
pub(crate) struct BulkJobs {
    pub(crate) open: RwSignal<Option<BulkDialog>>,
    jobs: RwSignal<Vec<BulkJob>>,
    toasts: Toasts,
}

impl BulkJobs {
    pub(crate) fn new(toasts: Toasts) -> Self {
        Self {
            open: RwSignal::new(None),
            jobs: RwSignal::new(Vec::new()),
            toasts,
        }
    }

    pub(crate) fn review(self, review: BulkReview) {
        self.open.set(Some(BulkDialog::Review(Box::new(review))));
    }

    pub(crate) fn track(self, cluster: String, progress: BulkProgress) {
        self.open
            .set(Some(BulkDialog::Job(progress.digest.clone())));
        self.add(cluster, progress);
    }

    /// Resumes watching jobs that are still running, after a reload or when another user started them.
    pub(crate) fn resume(self, cluster: String) {
        spawn_local(async move {
            // Ignore errors: the connection indicator shows that the console is unreachable.
            for progress in api::bulk_jobs(&cluster).await.unwrap_or_default() {
                let digest = progress.digest.clone();
                if progress.is_finished() || untrack(|| self.job(&digest)).is_some() {
                    continue;
                }
                self.add(cluster.clone(), progress);
                self.notify(&digest);
            }
        });
    }

    fn add(self, cluster: String, progress: BulkProgress) {
        let digest = progress.digest.clone();
        self.jobs.update(|jobs| {
            jobs.retain(|job| job.progress.digest != digest);
            let excess = (jobs.len() + 1).saturating_sub(MAX_JOBS);

            // Finished jobs are dropped before running ones.
            jobs.sort_by_key(|job| !job.progress.is_finished());
            jobs.drain(..excess);
            jobs.push(BulkJob {
                cluster: cluster.clone(),
                progress,
                results: Vec::new(),
                connection_error: None,
                toast: None,
            });
        });

        self.poll(cluster, digest, 0);
    }

    pub(crate) fn job(self, digest: &str) -> Option<BulkJob> {
        self.jobs
            .read()
            .iter()
            .find(|job| job.progress.digest == digest)
            .cloned()
    }

    pub(crate) fn close(self) {
        let dialog = self.open.get_untracked();
        self.open.set(None);

        if let Some(BulkDialog::Job(digest)) = dialog
            && let Some(job) = untrack(|| self.job(&digest))
            && !job.progress.is_finished()
            && job.connection_error.is_none()
        {
            self.notify(&digest);
        }
    }

    pub(crate) fn stop(self, job: &BulkJob) {
        let cluster = job.cluster.clone();
        let digest = job.progress.digest.clone();
        spawn_local(async move {
            match api::stop_bulk(&cluster, &digest).await {
                Ok(progress) => self.update_job(&digest, |job| job.progress.state = progress.state),
                Err(error) => self.toasts.show_error(&error),
            }
        });
    }

    fn update_job(self, digest: &str, change: impl FnOnce(&mut BulkJob)) {
        if let Some(job) = self
            .jobs
            .write()
            .iter_mut()
            .find(|job| job.progress.digest == digest)
        {
            change(job);
        }
    }

    fn poll(self, cluster: String, digest: String, after: u32) {
        spawn_local(async move {
            let response = api::bulk_progress(&cluster, &digest, after).await;
            // The job was dropped from the list.
            let Some(job) = untrack(|| self.job(&digest)) else {
                return;
            };

            let (after, wait) = match response {
                Ok(mut progress) => {
                    let reported = progress.count.saturating_sub(progress.left);
                    let next_page = progress.next.filter(|_| job.results.len() < MAX_RESULTS);
                    let next = next_page.unwrap_or(reported);
                    let wait = match (next_page, progress.is_finished()) {
                        (Some(_), _) => Some(Duration::ZERO),
                        (None, true) => None,
                        (None, false) => Some(POLL_INTERVAL),
                    };
                    self.update_job(&digest, |job| {
                        job.connection_error = None;
                        let room = MAX_RESULTS.saturating_sub(job.results.len());
                        job.results.extend(progress.results.drain(..).take(room));
                        job.progress = progress;
                    });

                    (next, wait)
                }
                Err(error) => {
                    let is_unknown = error.code() == Some(RefusalCode::UnknownPlan);
                    let message = match error.code() {
                        _ if is_unknown => text::BULK_JOB_UNKNOWN.to_owned(),
                        Some(_) => format!("{} Trying again.", error.message()),
                        None => "Connection lost. Trying again.".to_owned(),
                    };
                    self.update_job(&digest, |job| job.connection_error = Some(message));
                    (after, (!is_unknown).then_some(RETRY_INTERVAL))
                }
            };

            match wait {
                Some(wait) => set_timeout(move || self.poll(cluster, digest, after), wait),
                None if self.open.get_untracked() == Some(BulkDialog::Job(digest.clone())) => {}
                None => self.notify(&digest),
            }
        });
    }

    fn notify(self, digest: &str) {
        let Some(job) = untrack(|| self.job(digest)) else {
            return;
        };

        if let Some(old_toast) = job.toast {
            self.toasts.dismiss(old_toast);
        }

        let progress = &job.progress;
        let level = match progress.is_finished() {
            false => Level::Info,
            true if progress.done == progress.count => Level::Ok,
            true => Level::Warn,
        };

        let dialog_digest = digest.to_owned();
        let show =
            Callback::new(move |()| self.open.set(Some(BulkDialog::Job(dialog_digest.clone()))));
        let message = job
            .connection_error
            .clone()
            .unwrap_or_else(|| text::bulk_toast(progress));
        let toast = self.toasts.show(level, message, Some(("Show", show)));
        self.update_job(digest, |job| job.toast = Some(toast));
    }
}
