//! Groups of tasks that stop together, and in which no lasting task ends unnoticed.

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The tasks of one cluster, or those of the whole console. Clones share them. Spawning needs a Tokio runtime.
#[derive(Debug, Clone)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    /// The name of the first lasting task that has failed.
    failure: watch::Sender<Option<&'static str>>,
}

impl Tasks {
    /// Lasting tasks may end once `stop` is cancelled.
    pub fn new(stop: CancellationToken) -> Self {
        Self {
            tracker: TaskTracker::new(),
            stop,
            failure: watch::Sender::default(),
        }
    }

    /// For work that ends by itself. Only the handle reports a panic.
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

    /// For a task that watches the stop itself. If it panics or ends before that, the group has failed. Operators see `name`.
    pub fn spawn_lasting(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.supervise(name, self.spawn(task));
    }

    /// Like [`Self::spawn_lasting`], for a task that is simply dropped at the stop.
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
/// If the step does, so that its task fails.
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
