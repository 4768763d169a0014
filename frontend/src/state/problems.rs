//! The open problems, for the navigation, the Overview and the time bar.

use zooscope_protocol::history::problem::{ProblemList, ProblemRow};
use zooscope_protocol::stream::view::ProblemFilter;

use crate::router::Router;
use crate::state::{ViewHandle, use_view, views};

const MAX_OPEN_PROBLEMS: u32 = 50;

#[derive(Clone, Copy)]
pub(crate) struct OpenProblems {
    router: Router,
    view: ViewHandle<ProblemList>,
}

impl OpenProblems {
    pub(crate) fn follow(router: Router) -> Self {
        let view = use_view(|| {
            views::Problems(ProblemFilter {
                open: Some(true),
                ..ProblemFilter::first(MAX_OPEN_PROBLEMS)
            })
        });

        Self { router, view }
    }

    /// Reads the list of problems. Returns `None` unless the list belongs to the cluster and the
    /// moment that the page shows. Reactive.
    pub(crate) fn current<T>(self, read: impl FnOnce(&ProblemList) -> T) -> Option<T> {
        self.view.read_current(read)
    }

    /// Like [`Self::current`], but the list stays while the next moment loads. Reactive.
    pub(crate) fn read<T>(self, read: impl FnOnce(&ProblemList) -> T) -> Option<T> {
        let (cluster, _) = self.view.source()?;
        if cluster != self.router.cluster() || !self.view.is_connected() {
            return None;
        }

        self.view.read(read)
    }

    /// Returns the worst open problem that matches. Reactive.
    pub(crate) fn find(self, is_wanted: impl Fn(&ProblemRow) -> bool) -> Option<ProblemRow> {
        self.read(|list| {
            let mut problems = list.items.iter();
            problems.find(|problem| is_wanted(problem)).cloned()
        })?
    }
}
