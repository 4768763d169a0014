//! Toasts about jobs whose dialog is closed. The jobs run in the console either way.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::operation::{Operation, OperationState};

use crate::format::Level;
use crate::router::Router;
use crate::state::{ConnectionState, Operations, Review, Reviews, Stream, Toasts};
use crate::{api, text};

/// A job that the user wants to hear about when it ends.
struct FollowedJob {
    cluster: String,
    id: String,
    /// The toast that says that it is running.
    toast: Option<u32>,
}

/// Follows the jobs that were running when the cluster was opened, and those that the review dialog has shown.
pub(crate) fn show_job_toasts(
    stream: Stream,
    operations: Operations,
    reviews: Reviews,
    router: Router,
    toasts: Toasts,
) {
    let followed = StoredValue::new(Vec::<FollowedJob>::new());
    let follow = move |cluster: String, id: String| {
        let mut followed = followed.write_value();
        if followed.iter().all(|job| job.id != id) {
            followed.push(FollowedJob {
                cluster,
                id,
                toast: None,
            });
        }
    };

    // Returns the cluster whose running jobs are followed.
    Effect::new(move |known_cluster: Option<Option<String>>| {
        let cluster = router.cluster();
        operations.all.read().as_ref()?;

        if known_cluster.flatten().as_ref() != Some(&cluster) {
            let is_running_here =
                |job: &Operation| job.cluster == cluster && job.state == OperationState::Running;
            for job in operations.matching(&is_running_here) {
                follow(job.cluster, job.id);
            }
        }

        let shown = reviews.shown_job.get();
        if let Some(id) = shown.clone() {
            let open = reviews.open.read_untracked();
            let job_cluster = open.as_ref().map_or(cluster.as_str(), Review::cluster);
            follow(job_cluster.to_owned(), id);
        }

        let is_connected = stream.connection.get() == ConnectionState::Open;

        followed.write_value().retain_mut(|job| {
            let current = operations.get(&job.id);
            if shown.as_ref() == Some(&job.id) {
                job.dismiss(toasts);
                return current.is_none_or(|job| job.state != OperationState::Finished);
            }

            let Some(current) = current else {
                if is_connected {
                    let cluster = job.cluster.clone();
                    spawn_local(forget_if_unknown(followed, cluster, job.id.clone(), toasts));
                }
                return true;
            };

            job.announce(&current, reviews, toasts)
        });

        Some(cluster)
    });
}

/// The stream may be behind, so only the console can say that a job is unknown.
async fn forget_if_unknown(
    followed: StoredValue<Vec<FollowedJob>>,
    cluster: String,
    id: String,
    toasts: Toasts,
) {
    let answer = api::stored_plan(&cluster, &id).await;
    if !answer.is_err_and(|error| error.code() == Some(RefusalCode::UnknownPlan)) {
        return;
    }

    let removed = followed.try_update_value(|followed| {
        let index = followed.iter().position(|job| job.id == id)?;
        Some(followed.remove(index))
    });

    if let Some(mut job) = removed.flatten() {
        job.dismiss(toasts);
        toasts.show_message(Level::Warn, text::JOB_UNKNOWN.to_owned());
    }
}

impl FollowedJob {
    fn dismiss(&mut self, toasts: Toasts) {
        if let Some(toast) = self.toast.take() {
            toasts.dismiss(toast);
        }
    }

    /// Returns whether the job must still be followed.
    fn announce(&mut self, job: &Operation, reviews: Reviews, toasts: Toasts) -> bool {
        // The answer to the execution can arrive before the stream has the start.
        let Some(progress) = &job.progress else {
            return true;
        };

        let level = if !progress.is_finished() {
            Level::Info
        } else if progress.missing() == 0 {
            Level::Ok
        } else {
            Level::Warn
        };

        if progress.is_finished() || self.toast.is_none() {
            self.dismiss(toasts);

            let message = text::job_toast(job, progress);
            self.toast = Some(reviews.toast_with_review(level, message, Review::of_job(job)));
        }

        !progress.is_finished()
    }
}
