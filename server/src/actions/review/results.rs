//! The results of a job's items, and the progress that each reader may see.

use std::collections::HashMap;

use parking_lot::Mutex;
use zooscope_changes::to_u32;
use zooscope_protocol::Timestamp;
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::job::{
    JobOutcome, JobProgress, JobResult, JobState, Pace, StopReason,
};
use zooscope_protocol::action::operation::Operation;
use zooscope_protocol::fact::Statement;

use super::state::{Report, State};
use crate::access::Visibility;
use crate::actions::plan::job::{PlannedJob, shows_excluded};
use crate::clock;

/// The limit on cached tallies. Few are needed, because each role has only one visibility until the
/// policy is reloaded.
const MAX_TALLIES: usize = 8;

#[derive(Debug, Default)]
pub(in crate::actions) struct JobResults(Mutex<Results>);

#[derive(Debug, Default)]
struct Results {
    /// The results, in the order in which the items were processed.
    all: Vec<JobResult>,
    /// The indexes of the results whose items were not done.
    problems: Vec<usize>,
    /// The running counts for each visibility. The stream asks for the progress after each batch
    /// and for each browser, and this cache lets each result be counted only once.
    tallies: HashMap<Visibility, Tally>,
    /// Whether the job waits for its queue to shrink.
    is_waiting: bool,
}

/// The counts of a job's items and results, without the items that are hidden from the reader.
#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    shows_all_paths: bool,
    items: u32,
    excluded: u32,
    /// The number of results that the counts already cover.
    examined: usize,
    done: u32,
    changed: u32,
    failed: u32,
    unknown: u32,
}

/// The choice of results to include in a [`JobProgress`].
#[derive(Debug, Clone, Copy)]
pub(super) enum ResultSelection {
    None,
    Page {
        after: usize,
        limit: usize,
    },
    /// As many results as the stream sends, beginning with the items that were not done.
    ProblemsFirst,
}

impl JobResults {
    pub(in crate::actions) fn add(&self, result: JobResult) {
        let results = &mut *self.0.lock();
        if result.outcome != JobOutcome::Done {
            results.problems.push(results.all.len());
        }
        results.all.push(result);
    }

    /// Returns the number of items that are done.
    pub(in crate::actions) fn done(&self) -> u32 {
        let results = self.0.lock();
        to_u32(results.all.len() - results.problems.len())
    }

    pub(in crate::actions) fn set_waiting(&self, is_waiting: bool) {
        self.0.lock().is_waiting = is_waiting;
    }

    /// Whether none of the paths that the job affects is hidden.
    pub(super) fn shows_all_paths(&self, job: &PlannedJob, visibility: &Visibility) -> bool {
        self.0.lock().tally(job, visibility).shows_all_paths
    }

    /// Returns the progress of a job as one reader may see it, or `None` until the job has started.
    pub(super) fn progress(
        &self,
        job: &PlannedJob,
        state: &State,
        visibility: &Visibility,
        selection: ResultSelection,
    ) -> Option<JobProgress> {
        let began = state.run()?.began;
        let (ended, stop_reason) = match state {
            State::Finished(_, Report::Job { ended, stop_reason }) => {
                (Some(*ended), stop_reason.as_ref())
            }
            _ => (None, None),
        };

        let mut results = self.0.lock();
        let tally = results.tally(job, visibility);
        let processed = tally.done + tally.changed + tally.failed + tally.unknown;
        let left = tally.items.saturating_sub(processed);
        let remaining_ms = remaining_ms(job, began.millis_until(clock::now()), processed, left);
        let is_waiting = results.is_waiting && ended.is_none();

        let mut progress = JobProgress {
            remaining_ms: remaining_ms.filter(|_| ended.is_none() && !is_waiting),
            is_waiting,
            deadline: job.is_slow().then(|| deadline(began)),
            state: job_state(state, stop_reason),
            stop_reason: stop_reason.cloned().map(Statement::from),
            count: tally.items,
            done: tally.done,
            changed: tally.changed,
            failed: tally.failed,
            unknown: tally.unknown,
            left,
            excluded: tally.excluded,
            began,
            ended,
            results: results.select(selection, visibility),
            next: None,
        };

        if let ResultSelection::Page { after, .. } = selection {
            let next = after.saturating_add(progress.results.len());
            progress.next = (next < results.visible(visibility).count()).then(|| to_u32(next));
        }

        progress.stop_reason.redact(visibility);
        Some(progress)
    }
}

impl Results {
    fn tally(&mut self, job: &PlannedJob, visibility: &Visibility) -> Tally {
        if self.tallies.len() >= MAX_TALLIES {
            self.tallies.clear();
        }

        let tally = self.tallies.entry(visibility.clone());
        let tally = tally.or_insert_with(|| Tally::new(job, visibility));

        let new = self.all.iter().skip(tally.examined);
        for result in new.filter(|result| visibility.can_see(&result.path)) {
            tally.add(result.outcome);
        }
        tally.examined = self.all.len();

        *tally
    }

    fn visible(&self, visibility: &Visibility) -> impl Iterator<Item = &JobResult> {
        self.all
            .iter()
            .filter(|result| visibility.can_see(&result.path))
    }

    fn select(&self, selection: ResultSelection, visibility: &Visibility) -> Vec<JobResult> {
        let redacted = |result: &JobResult| {
            let mut result = result.clone();
            result.created.take_if(|path| !visibility.can_see(path));
            result.detail.redact(visibility);
            result
        };

        match selection {
            ResultSelection::None => Vec::new(),
            ResultSelection::Page { after, limit } => {
                let page = self.visible(visibility).skip(after).take(limit);
                page.map(redacted).collect()
            }
            ResultSelection::ProblemsFirst => {
                let problems = self
                    .problems
                    .iter()
                    .filter_map(|index| self.all.get(*index));
                let done = self
                    .all
                    .iter()
                    .filter(|result| result.outcome == JobOutcome::Done);

                let visible = problems
                    .chain(done)
                    .filter(|result| visibility.can_see(&result.path));
                visible
                    .take(Operation::MAX_STREAMED_RESULTS)
                    .map(redacted)
                    .collect()
            }
        }
    }
}

impl Tally {
    fn new(job: &PlannedJob, visibility: &Visibility) -> Self {
        let mut paths = job.needs.iter().flat_map(|need| &need.paths);
        let items = job.item_paths().filter(|path| visibility.can_see(path));
        let excluded = job.plan.excluded.iter();
        let excluded = excluded.filter(|znode| shows_excluded(znode, visibility));

        Self {
            shows_all_paths: visibility.is_unrestricted()
                || paths.all(|path| visibility.can_see(path)),
            items: to_u32(items.count()),
            excluded: to_u32(excluded.count()),
            ..Self::default()
        }
    }

    fn add(&mut self, outcome: JobOutcome) {
        *match outcome {
            JobOutcome::Done => &mut self.done,
            JobOutcome::Changed => &mut self.changed,
            JobOutcome::Failed => &mut self.failed,
            JobOutcome::Unknown => &mut self.unknown,
        } += 1;
    }
}

/// Estimates the time for the items that are left, from the job's speed so far. The first
/// transaction of a slow job does not wait, so the estimate is never less than its rate allows.
fn remaining_ms(job: &PlannedJob, elapsed_ms: u64, processed: u32, left: u32) -> Option<u64> {
    let share = |millis: u64, items: u32| (millis * u64::from(left)).checked_div(items.into());

    let work = &job.plan.work;
    let planned = work
        .duration_ms()
        .and_then(|millis| share(millis, work.count));
    planned.max(share(elapsed_ms, processed))
}

fn deadline(began: Timestamp) -> Timestamp {
    Timestamp(began.0 + Pace::MAX_HOURS.cast_signed() * 3_600_000)
}

fn job_state(state: &State, stop_reason: Option<&StopReason>) -> JobState {
    match (state, stop_reason) {
        (State::Stopping(_), _) => JobState::Stopping,
        (State::Finished(..), None) => JobState::Done,
        (_, None) => JobState::Running,
        (_, Some(StopReason::StoppedByUser | StopReason::ConsoleStopped)) => JobState::Stopped,
        (_, Some(_)) => JobState::Broken,
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::ZnodePath;

    use super::*;
    use crate::actions::plan::job::tests::job;
    use crate::actions::review::state::Run;

    fn running() -> State {
        State::Running(Run {
            key: "k".into(),
            approval: None,
            began: Timestamp(1),
        })
    }

    fn add(results: &JobResults, path: &str, outcome: JobOutcome) {
        results.add(JobResult {
            path: ZnodePath::parse(path).unwrap(),
            outcome,
            code: None,
            detail: None,
            created: None,
            audit_id: None,
        });
    }

    #[test]
    fn stream_gets_problems_first_and_pages_get_everything() {
        let job = job("1", &["/q/done"; 500]);
        let results = JobResults::default();
        let progress = |selection| {
            let progress = results.progress(&job, &running(), &Visibility::default(), selection);
            progress.unwrap()
        };

        for _ in 0..400 {
            add(&results, "/q/done", JobOutcome::Done);
        }
        assert_eq!(progress(ResultSelection::None).left, 100);
        add(&results, "/q/failed", JobOutcome::Failed);

        let streamed = progress(ResultSelection::ProblemsFirst);
        assert_eq!(
            (streamed.done, streamed.failed, streamed.left),
            (400, 1, 99)
        );
        assert_eq!(streamed.results.len(), Operation::MAX_STREAMED_RESULTS);
        assert_eq!(streamed.results[0].outcome, JobOutcome::Failed);

        let page = |after| progress(ResultSelection::Page { after, limit: 400 });
        assert_eq!((page(0).results.len(), page(0).next), (400, Some(400)));
        assert_eq!((page(400).results.len(), page(400).next), (1, None));
    }
}
