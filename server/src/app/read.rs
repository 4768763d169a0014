//! Answers the [requests](zooscope_protocol::request) of the API, one file for each topic. Each answer is redacted before it leaves.

mod history;

use zooscope_cluster::Cluster;
use zooscope_host::error_chain;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::redact::Redact;
use zooscope_protocol::request::Request;
use zooscope_protocol::{Refusal, View, ZnodePath};

use super::{ClusterContext, VisibleCluster};

/// A request about one cluster.
pub trait Read: Request<Answer: Redact> {
    /// The answer before its redaction. Hidden rows must be left out here if they would change a total or a page, and a hidden znode
    /// must get the refusal of a missing one.
    fn answer(self, source: Source) -> impl Future<Output = Result<Self::Answer, Refusal>> + Send;
}

/// The cluster of a request. Only [`ClusterContext::read`] creates one, so nothing else can call [`Read::answer`].
#[derive(Debug)]
pub struct Source {
    unredacted: Cluster,
    visible: VisibleCluster,
}

impl ClusterContext {
    /// Answers a request, and removes what the caller may not see.
    pub async fn read<R: Read>(&self, request: R) -> Result<R::Answer, Refusal> {
        let visible = self.visible();
        let visibility = visible.visibility.clone();
        let source = Source {
            unredacted: self.cluster.unredacted.clone(),
            visible,
        };

        let mut answer = request.answer(source).await?;
        if !visibility.is_unrestricted() {
            answer.redact(&visibility);
        }
        Ok(answer)
    }
}

impl Source {
    /// Tells whether the caller may see a znode, also on another thread.
    fn path_filter(&self) -> impl Fn(&ZnodePath) -> bool + Send + Sync + use<> {
        let visibility = self.visible.visibility.clone();
        move |path| visibility.can_see(path)
    }
}

/// The parameter `limit`, or its default. Fails unless it is between 1 and [`View::MAX_ROWS`].
pub fn check_limit(given: Option<u32>, default: u32) -> Result<usize, RequestRefusal> {
    let max = View::MAX_ROWS;
    match given.unwrap_or(default) {
        limit if (1..=max).contains(&limit) => Ok(limit as usize),
        _ => Err(RequestRefusal::InvalidLimit { max }),
    }
}

/// Runs slow work without delaying other requests.
async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| internal_error("a read crashed", &error))?
}

/// Logs a failure of the server. The refusal does not reveal its cause.
fn internal_error(message: &str, error: &dyn std::error::Error) -> Refusal {
    tracing::error!(error = %error_chain(error), "{message}");
    RequestRefusal::InternalError.into()
}
