//! Reads the content of a view from its source, as one user may see it, now or in the past.

use std::cell::{Cell, LazyCell};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;
use zooscope_cluster::Problems;
use zooscope_model::views::ContentSource;
use zooscope_protocol::action::refusal::StreamRefusal;
use zooscope_protocol::history::problem::ProblemKey;
use zooscope_protocol::{
    Capabilities, Content, QueueKind, Refusal, RevisionId, Timestamp, View, ZnodePath,
};

use super::subscriptions::{SharedView, ViewCache, ViewSource};
use crate::access::{Principal, Visibility};
use crate::actions::Actions;
use crate::app::{App, EventCursor, Verdicts, VisibleCluster};

/// The views as one user may see them.
pub(super) struct UserViews<'a> {
    pub(super) app: &'a App,
    pub(super) actions: &'a Actions,
    pub(super) cache: &'a ViewCache,
    pub(super) principal: &'a Principal,
    /// How old a cached view may be.
    pub(super) max_age: Duration,
    /// Whether the cache has returned a view that was older than the newest revision.
    pub(super) stale: Cell<bool>,
}

impl ViewSource for UserViews<'_> {
    fn capabilities(&self, cluster: &str) -> Capabilities {
        let cluster = self.app.cluster(cluster);
        cluster
            .map(|cluster| cluster.capabilities())
            .unwrap_or_default()
    }

    fn view(
        &self,
        cluster: &str,
        view: &View,
        cursor: &mut EventCursor,
    ) -> Option<(RevisionId, Arc<SharedView>)> {
        let mirrored = self.app.cluster(cluster)?;
        let visible = self.app.visible(&mirrored, self.principal);

        // The revision is redacted lazily, because that takes time and the journal and the
        // operations do not need it.
        let revision = LazyCell::new(|| visible.revision());

        // Gets the view from the shared cache, which calls `content` only if it has no usable
        // version. `newest` is the ID that up-to-date content has.
        let cached = |newest: RevisionId, content: &dyn Fn() -> Content| {
            let key = (
                mirrored.instance,
                revision.visibility().clone(),
                view.clone(),
            );
            let (id, shared) = self.cache.get(key, newest, self.max_age, content);
            if id < newest {
                self.stale.set(true);
            }
            (id, shared)
        };
        // Problems can change without a new revision of the tree, so their ID also includes a
        // version of their own. Both numbers only grow, so the sum changes whenever one of them
        // does.
        let problems_id = || RevisionId(revision.id().0 + mirrored.problems_version());

        Some(match ContentSource::of(view) {
            ContentSource::Revision(query) => cached(revision.id(), &|| {
                with_dead_letters(revision.get(&query), self.app, revision.visibility())
            }),
            ContentSource::Problems(filter) => cached(problems_id(), &|| {
                Content::Problems(visible.problems().list(filter))
            }),
            ContentSource::Problem(key) => {
                cached(problems_id(), &|| problem_content(visible.problems(), key))
            }
            ContentSource::Ensemble => {
                let newest = RevisionId(mirrored.ensemble_version());
                cached(newest, &|| Content::Ensemble(Box::new(visible.ensemble())))
            }
            ContentSource::Journal(filter) => {
                let (newest, journal) = visible.latest_events(filter, cursor)?;
                (newest, SharedView::new(Content::Journal(journal), None))
            }
            ContentSource::Operations { id } => {
                let newest = RevisionId(self.actions.change_count());
                let operations = self.actions.visible_operations(self.principal, id);
                (
                    newest,
                    SharedView::new(Content::Operations(operations), None),
                )
            }
        })
    }

    fn check_access(
        &self,
        cluster: &str,
        paths: Arc<[ZnodePath]>,
        since: Instant,
    ) -> BoxFuture<'static, Verdicts> {
        let cluster = self.app.cluster(cluster);
        Box::pin(async move {
            match cluster {
                Some(cluster) => cluster.check_access(&paths, since).await,
                None => Verdicts::unconfirmed(&paths),
            }
        })
    }

    fn version(&self, view: &View) -> Option<u64> {
        let policy_version = self.app.authorizer.change_count();
        matches!(view, View::Operations { .. })
            .then(|| self.actions.change_count().wrapping_add(policy_version))
    }
}

/// Returns the content of a view at a moment in the past. Views of problems work even for a moment
/// that was not recorded, because their incidents are still known.
pub(super) async fn past_content(
    app: &App,
    cluster: VisibleCluster,
    view: &View,
    at: Timestamp,
) -> Result<(RevisionId, Content), Refusal> {
    let at = Some(at);
    let content = match ContentSource::of(view) {
        ContentSource::Revision(query) => {
            let revision = cluster.revision_at(at).await?;
            let content = with_dead_letters(revision.get(&query), app, revision.visibility());
            return Ok((revision.id(), content));
        }
        ContentSource::Problems(filter) => {
            Content::Problems(cluster.problems_at(at).await.list(filter))
        }
        ContentSource::Problem(key) => problem_content(cluster.problems_at(at).await, key),
        ContentSource::Ensemble => Content::Ensemble(Box::new(cluster.ensemble_at(at).await?)),
        ContentSource::Journal(_) | ContentSource::Operations { .. } => {
            return Err(StreamRefusal::ViewNotRecorded.into());
        }
    };

    Ok((RevisionId::default(), content))
}

/// Gives a queue the directory that `[[dead_letter]]` configures for it. The model knows only the
/// default.
fn with_dead_letters(mut content: Content, app: &App, visibility: &Visibility) -> Content {
    if let Content::Queue(detail) = &mut content
        && let Some(queue) = &detail.queue
        && queue.kind != QueueKind::DeadLetter
        && let Some(directory) = app.config.dead_letters.directory_for(&queue.path)
    {
        detail.dead_letters = visibility.can_see(&directory).then_some(directory);
    }

    content
}

fn problem_content(problems: Problems, key: &ProblemKey) -> Content {
    Content::Problem(problems.find(key).map(|history| Box::new(history.row)))
}
