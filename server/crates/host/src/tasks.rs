//! Groups of tasks that stop together. A *lasting* task is meant to run until that stop, and the
//! group notices if one panics or ends early.

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A group of tasks: those of one cluster, or those of the whole console. Clones refer to the same
/// group. Spawning needs a Tokio runtime.
#[derive(Debug, Clone)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    /// The name of the first lasting task that has failed.
    failure: watch::Sender<Option<&'static str>>,
}

impl Tasks {
    /// Creates an empty group. Once `stop` is cancelled, lasting tasks may end without counting as
    /// failed.
    pub fn new(stop: CancellationToken) -> Self {
        Self {
            tracker: TaskTracker::new(),
            stop,
            failure: watch::Sender::default(),
        }
    }

    /// Spawns work that ends by itself. A panic is reported only through the returned handle.
    pub fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.tracker.spawn(work)
    }

    /// Like [`Self::spawn`], on a thread of its own.
    pub fn spawn_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        self.tracker.spawn_blocking(work)
    }

    /// Spawns a long-running task that watches the stop token itself. If the task panics, or ends
    /// before the stop, the group has failed. `name` identifies the task to operators.
    pub fn spawn_lasting(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.supervise(name, self.spawn(task));
    }

    /// Like [`Self::spawn_lasting`], for a task that does not watch the stop token. The task is
    /// dropped when the group stops.
    pub fn spawn_until_stop(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        let task = self.stop.clone().run_until_cancelled_owned(Box::pin(task));
        self.spawn_lasting(name, async {
            task.await;
        });
    }

    fn supervise(&self, name: &'static str, task: JoinHandle<()>) {
        let Self { stop, failure, .. } = self.clone();

        self.spawn(async move {
            let is_runtime_ending = task.await.is_err_and(|error| error.is_cancelled());
            if !is_runtime_ending && !stop.is_cancelled() {
                failure.send_modify(|first| *first = first.or(Some(name)));
            }
        });
    }

    /// The name of the first lasting task that has failed. The others keep running.
    pub fn failure(&self) -> Option<&'static str> {
        *self.failure.borrow()
    }

    /// Waits until there is a [`Self::failure`].
    pub async fn failed(&self) -> &'static str {
        // This cannot fail, because `self` has the sender.
        drop(self.failure.subscribe().wait_for(Option::is_some).await);
        self.failure().unwrap_or_default()
    }

    /// Waits until no task is left. It does not stop them.
    pub async fn wait(&self) {
        self.tracker.close();
        self.tracker.wait().await;
    }
}

/// Runs a blocking step of a lasting task on another thread.
///
/// # Panics
/// If the step panics, so that the calling task fails too.
pub async fn run_blocking(step: impl FnOnce() + Send + 'static) {
    if let Err(error) = tokio::task::spawn_blocking(step).await
        && let Ok(panic) = error.try_into_panic()
    {
        std::panic::resume_unwind(panic);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn failure_of(task: impl Future<Output = ()> + Send + 'static) -> Option<&'static str> {
        let tasks = Tasks::new(CancellationToken::new());
        tasks.spawn_lasting("test", task);
        tasks.wait().await;
        tasks.failure()
    }

    #[tokio::test]
    async fn panic_and_early_end_are_failures() {
        assert_eq!(failure_of(async {}).await, Some("test"));

        let panics_in_step = async {
            run_blocking(|| panic!("on purpose")).await;
            std::future::pending::<()>().await;
        };
        assert_eq!(failure_of(panics_in_step).await, Some("test"));
    }

    #[tokio::test]
    async fn stop_and_finished_work_are_no_failures() {
        let stop = CancellationToken::new();
        let tasks = Tasks::new(stop.clone());
        tasks.spawn_until_stop("test", std::future::pending());
        tasks.spawn(async {}).await.unwrap();

        stop.cancel();
        tasks.wait().await;
        assert_eq!(tasks.failure(), None);
    }
}
