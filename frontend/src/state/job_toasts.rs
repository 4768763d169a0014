//! Shows toasts for jobs that have succeeded, and for jobs whose dialog is closed. A job keeps
//! running in the console whether or not its dialog is open.

use std::sync::Arc;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::action::job::{JobAction, JobProgress, JobState};
use zooscope_protocol::action::operation::{Operation, OperationState};
use zooscope_protocol::action::{OperationPlan, Transfer};
use zooscope_protocol::tree::compare::TreeSource;
use zooscope_protocol::{RefusalCode, ZnodePath};

use crate::format::Level;
use crate::router::{Page, Route, Router};
use crate::state::{
    ConnectionState, JobReview, JobSource, Operations, Review, Reviews, StartedJob, Stream, Toast,
    ToastAction, ToastLink, Toasts,
};
use crate::{api, text};

/// A job that the user wants to hear about when it ends.
struct FollowedJob {
    cluster: String,
    id: String,
    /// The ID of the toast that says that the job is running.
    toast: Option<u32>,
}

/// Follows the jobs that were running when the cluster was opened, all slow jobs of that cluster,
/// and those that a dialog has started or shown.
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

    // The effect returns the cluster whose running jobs it follows, so that its next run can
    // compare with it.
    Effect::new(move |known_cluster: Option<Option<String>>| {
        let cluster = router.cluster();
        operations.all.read().as_ref()?;

        let is_new_cluster = known_cluster.flatten().as_ref() != Some(&cluster);
        let is_wanted = |job: &Operation| {
            let is_slow = job
                .progress
                .as_ref()
                .is_some_and(|job| job.deadline.is_some());
            job.cluster == cluster
                && job.state == OperationState::Running
                && (is_new_cluster || is_slow)
        };
        for job in operations.matching(&is_wanted) {
            follow(job.cluster, job.id);
        }

        reviews.background_job.track();
        if let Some(job) = reviews.background_job.write_untracked().take() {
            follow(job.cluster, job.id);
        }

        let shown = reviews.shown_job.get();
        if let Some(id) = shown.clone()
            && let Some(review) = &*reviews.open.read_untracked()
            && !is_opened_after_end(review, operations)
        {
            follow(review.cluster().to_owned(), id);
        }

        let is_connected = stream.connection.get() == ConnectionState::Open;

        // A job stays in the list until the user has been told how it ended.
        followed.write_value().retain_mut(|job| {
            let current = operations.get(&job.id);
            // A job whose dialog is open needs no toast. After a success the dialog is closed, and
            // the job stays so that the next run shows its toast.
            if shown.as_ref() == Some(&job.id) {
                job.dismiss(toasts);

                let progress = current.as_ref().and_then(|job| job.progress.as_ref());
                if progress.is_some_and(has_succeeded) {
                    close_dialog(reviews, job.id.clone());
                    return true;
                }
                return current.is_none_or(|job| job.state != OperationState::Finished);
            }

            let Some(current) = current else {
                if is_connected {
                    let cluster = job.cluster.clone();
                    spawn_local(forget_if_unknown(followed, cluster, job.id.clone(), toasts));
                }
                return true;
            };

            job.announce(&current, reviews, router, toasts)
        });

        Some(cluster)
    });
}

/// Whether the user has opened the dialog to read the results of a job.
fn is_opened_after_end(review: &Review, operations: Operations) -> bool {
    let Review::Job(JobReview {
        source: JobSource::Started(id),
        ..
    }) = review
    else {
        return false;
    };

    let job = operations.get(id);
    job.is_some_and(|job| job.state == OperationState::Finished)
}

fn has_succeeded(progress: &JobProgress) -> bool {
    progress.state == JobState::Done && progress.missing() == 0
}

/// Closes the dialog of a job at the next animation frame. The delay lets pages notice the start of
/// a job that has ended immediately.
fn close_dialog(reviews: Reviews, id: String) {
    request_animation_frame(move || {
        if reviews.shown_job.get_untracked() == Some(id) {
            reviews.open.set(None);
        }
    });
}

/// Shows the toast for a successful job. It loads the plan, which alone says whether the job can be
/// undone. If that fails, the toast still links to the results.
async fn show_success(job: Operation, done: u32, reviews: Reviews, router: Router, toasts: Toasts) {
    let stored = api::stored_plan(&job.cluster, &job.id).await.ok();
    let can_undo = done > 0
        && stored
            .as_ref()
            .is_some_and(|stored| stored.requirements.undo);

    let undo = Review::undo_of_job(job.cluster.clone(), job.scope.clone(), job.digest.clone());
    let undo = ToastAction {
        label: "Undo",
        run: Arc::new(move || reviews.undo(undo.clone())),
    };
    let moved = stored
        .as_ref()
        .and_then(|stored| moved_route(&router.route_untracked()?, &job.cluster, &stored.plan));
    if let Some(route) = moved {
        router.replace(route);
    }

    let caution = stored
        .as_ref()
        .and_then(|stored| text::undecided_in_job(stored.undecided()));
    let links = stored.map(|stored| transfer_links(&job.cluster, &stored.plan));

    toasts.push(Toast {
        caution,
        action: can_undo.then_some(undo),
        links: links.unwrap_or_default(),
        details: Some(reviews.opener("Results", Review::of_job(&job))),
        ..Toast::new(
            Level::Ok,
            text::job_result(job.kind, done, job.scope.as_str()),
        )
    });
}

/// Returns the route to the new path of the open znode. Returns `None` unless the plan has moved
/// that znode within `cluster`.
fn moved_route(open: &Route, cluster: &str, plan: &OperationPlan) -> Option<Route> {
    let work = plan
        .job()
        .filter(|work| work.action == JobAction::Move {})?;
    let Transfer { from, to, .. } = &work.transfer.as_ref()?.request;
    let (
        TreeSource::Subtree {
            cluster: source,
            path: from,
        },
        Page::Tree(Some(path)),
    ) = (from, &open.page)
    else {
        return None;
    };

    let is_here =
        open.cluster == cluster && source.as_deref().is_none_or(|source| source == cluster);
    let moved = ZnodePath::parse(path)
        .ok()?
        .rebased(from, to)
        .filter(|_| is_here)?;
    Some(open.link(Page::Tree(Some(moved.to_string()))))
}

/// Returns the links to the target of an import, a copy or a move. Other jobs have none.
pub(crate) fn transfer_links(cluster: &str, plan: &OperationPlan) -> Vec<ToastLink> {
    let transfer = plan
        .job()
        .and_then(|work| Some((work, work.transfer.as_ref()?)));
    let Some((work, transfer)) = transfer else {
        return Vec::new();
    };

    let Transfer { from, to, .. } = &transfer.request;
    let target = Route::new(cluster, Page::Tree(Some(to.to_string())));
    let mut links = vec![ToastLink::new("Open", "job-open", target)];

    if let TreeSource::Subtree {
        cluster: source,
        path,
    } = from
        && work.action == (JobAction::Copy {})
    {
        let route = Route::new(cluster, Page::Compare)
            .with("from", source.as_deref().unwrap_or(cluster))
            .with("source", path.as_str())
            .with("target", to.as_str());
        links.push(ToastLink::new("Compare", "job-compare", route));
    }
    links
}

/// Stops following a job if the console no longer knows it. The console must be asked, because a
/// job that is missing from the stream may only be late.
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

    /// Shows or updates the toast of a job, and returns whether the job must still be followed.
    fn announce(
        &mut self,
        job: &Operation,
        reviews: Reviews,
        router: Router,
        toasts: Toasts,
    ) -> bool {
        // The response to the execution can arrive before the stream reports that the job has
        // started.
        let Some(progress) = &job.progress else {
            return true;
        };

        if has_succeeded(progress) {
            self.dismiss(toasts);
            spawn_local(show_success(
                job.clone(),
                progress.done,
                reviews,
                router,
                toasts,
            ));
            return false;
        }

        let level = match progress.is_finished() {
            true => Level::Warn,
            false => Level::Info,
        };

        if progress.is_finished() || self.toast.is_none() {
            self.dismiss(toasts);

            let running = (!progress.is_finished()).then(|| StartedJob {
                cluster: job.cluster.clone(),
                id: job.id.clone(),
            });
            self.toast = Some(toasts.push(Toast {
                action: Some(reviews.opener("Show", Review::of_job(job))),
                job: running,
                ..Toast::new(level, text::job_toast(job, progress))
            }));
        }

        !progress.is_finished()
    }
}
