//! Answers the [requests](zooscope_protocol::api::request) of the API, with one file for each
//! topic. Each answer is redacted before it leaves this module.

mod applications;
pub mod audit;
mod clients;
mod cluster;
mod console;
mod files;
mod history;
pub mod incidents;
mod locks;
mod problems;
mod queues;
mod search;
mod sessions;
mod settings;
mod znodes;

use std::sync::Arc;

use zooscope_cluster::Cluster;
use zooscope_host::error_chain;
use zooscope_protocol::access::redact::Redact;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::Page;
use zooscope_protocol::api::request::Request;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::view::ListPage;
use zooscope_protocol::{PathError, Refusal, RevisionId, Timestamp, View, ZnodePath};

use super::{App, ClusterContext, VisibleCluster, in_background};
use crate::access::Principal;
use crate::access::visibility::VisibleRevision;

/// A request about one cluster.
pub trait Read: Request<Answer: Redact> {
    /// Computes the answer, which is redacted afterwards. Hidden rows must already be left out here
    /// if they would affect a total or the paging. A hidden znode must get the same refusal as a
    /// missing one.
    fn answer(self, source: Source) -> impl Future<Output = Result<Self::Answer, Refusal>> + Send;
}

/// The cluster that a request reads. Only [`ClusterContext::read`] creates a `Source`, so no other
/// code can call [`Read::answer`].
#[derive(Debug)]
pub struct Source {
    unredacted: Cluster,
    visible: VisibleCluster,
    context: ClusterContext,
}

/// A request about the whole console. Its answer may name znodes of several clusters, each with
/// rules of its own.
pub trait ConsoleRead: Request {
    /// Computes the answer, which is redacted afterwards.
    fn answer(
        self,
        caller: &Caller<'_>,
    ) -> impl Future<Output = Result<Self::Answer, Refusal>> + Send;

    fn redact(answer: &mut Self::Answer, caller: &Caller<'_>);
}

/// The caller of a request about the whole console. Only [`read_console`] creates a `Caller`, so no
/// other code can call [`ConsoleRead::answer`].
#[derive(Debug)]
pub struct Caller<'a> {
    app: &'a App,
    principal: &'a Principal,
}

/// Answers a request, and removes what the caller may not see.
pub async fn read_console<R: ConsoleRead>(
    app: &App,
    principal: &Principal,
    request: R,
) -> Result<R::Answer, Refusal> {
    let caller = Caller { app, principal };
    let mut answer = request.answer(&caller).await?;

    R::redact(&mut answer, &caller);
    Ok(answer)
}

impl ClusterContext {
    /// Answers a request, and removes what the caller may not see.
    pub async fn read<R: Read>(&self, request: R) -> Result<R::Answer, Refusal> {
        let visible = self.visible();
        let visibility = visible.visibility.clone();
        let source = Source {
            unredacted: self.cluster.unredacted.clone(),
            visible,
            context: self.clone(),
        };

        let mut answer = request.answer(source).await?;
        if !visibility.is_unrestricted() {
            answer.redact(&visibility);
        }
        Ok(answer)
    }
}

impl Source {
    /// Returns the context of the request, for reads that other modules implement. The context
    /// gives no access to unredacted data.
    pub fn context(&self) -> &ClusterContext {
        &self.context
    }

    /// Returns the source as it was at a time in the past. Fails unless the whole tree of that time
    /// is available.
    async fn at(self, at: Option<Timestamp>) -> Result<Self, Refusal> {
        let visible = self.visible.at(at, None).await?;
        Ok(Self { visible, ..self })
    }

    /// Returns the revision at a time in the past. Without a time, it waits briefly for the details
    /// of sessions and returns the newest revision.
    async fn revision_with_sessions(
        &self,
        at: Option<Timestamp>,
    ) -> Result<Arc<VisibleRevision>, Refusal> {
        if at.is_none() {
            self.unredacted.refresh_sessions().await;
        }
        self.visible.revision_at(at).await
    }

    /// Returns a predicate for whether the caller may see a znode. The predicate can be sent to
    /// another thread.
    fn path_filter(&self) -> impl Fn(&ZnodePath) -> bool + Send + Sync + use<> {
        let visibility = self.visible.visibility.clone();
        move |path| visibility.can_see(path)
    }
}

/// Returns the parameter `limit`, or its default. Fails unless it is between 1 and
/// [`View::MAX_ROWS`].
pub fn check_limit(given: Option<u32>, default: u32) -> Result<usize, RequestRefusal> {
    let max = View::MAX_ROWS;
    match given.unwrap_or(default) {
        limit if (1..=max).contains(&limit) => Ok(limit as usize),
        _ => Err(RequestRefusal::InvalidLimit { max }),
    }
}

pub fn invalid_path(error: PathError) -> RequestRefusal {
    let error = Verbatim::new(error.to_string());
    RequestRefusal::InvalidPath { error }
}

/// Converts a page of rows into the page of the API. `body` converts each row, and adds its ages.
fn page_body<T, B>(revision: RevisionId, page: ListPage<T>, body: impl Fn(T) -> B) -> Page<B> {
    Page {
        revision,
        total: page.total.into(),
        items: page.rows.into_iter().map(body).collect(),
        next: page.next.as_ref().map(ToString::to_string),
    }
}

/// Logs a failure of the server, and returns a refusal that does not reveal the cause.
pub fn internal_error(message: &str, error: &dyn std::error::Error) -> Refusal {
    tracing::error!(error = %error_chain(error), "{message}");
    RequestRefusal::InternalError.into()
}
