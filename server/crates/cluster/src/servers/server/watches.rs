//! Lists the watches of one server. The server applies no writes while it builds the list, and the
//! console's timeout does not stop it. So a server is only asked if it has just reported a small
//! enough number of watches, and no other server is listing its watches.

use std::time::{Duration, Instant};

use tokio::time::timeout;
use zooscope_protocol::cluster::ensemble::{StatusQuery, WatchLimit};
use zooscope_protocol::tree::session::QueryError;

use super::{OwnSession, PolledServer, ServerWatches};
use crate::servers::admin_server::AdminServer;
use crate::servers::four_letter;
use crate::servers::responses::{WatchFilter, WatchedPaths};

/// If the total number of watches is older than this, it is queried again before the watches are
/// listed.
const MAX_TOTAL_AGE: Duration = Duration::from_secs(1);
/// How long other servers wait after one server's listing has timed out, because that server may
/// still be busy with it.
const PAUSE_AFTER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a listing waits for other servers to finish their listings.
const TURN_TIMEOUT: Duration = Duration::from_secs(5);

/// Proof that a server's number of watches was within a limit at a given time.
#[derive(Debug)]
struct CheckedTotal {
    at: Instant,
    limit: WatchLimit,
}

impl PolledServer {
    /// Lists all watches of the server. `limit` only applies if the AdminServer is used. The caller
    /// must have checked that the address is not a load balancer.
    pub(in crate::servers) async fn all_watches(
        &self,
        limit: WatchLimit,
    ) -> Result<WatchedPaths, QueryError> {
        let checked = self.check_total(limit).await?;
        let listing = self.query_either(
            StatusQuery::Watches,
            AdminServer::all_watches,
            four_letter::all_watches,
        );
        self.list_in_turn(checked, listing).await
    }

    /// Lists the watches that match the filter. The connections are listed before and after,
    /// because a client takes its watches along when it moves to another server. The caller must
    /// have checked that the address is not a load balancer.
    pub(in crate::servers) async fn watches(
        &self,
        filter: &WatchFilter,
        own: Option<&OwnSession>,
    ) -> Result<ServerWatches, QueryError> {
        let connections = async || {
            let connections = self.connections().await?;
            match self.is_balanced(&connections, own) {
                true => Err(QueryError::LoadBalanced),
                false => Ok(connections),
            }
        };

        let checked = self.check_total(WatchLimit::AdminServer).await?;
        let status = self.status().await?;
        let before = connections().await?;

        let listing = self.query_either(
            StatusQuery::Watches,
            |admin| admin.watches(filter),
            |server| four_letter::watches(server, filter),
        );
        let watchers = self.list_in_turn(checked, listing).await?;

        let after = connections().await?;
        Ok(ServerWatches::new(status.zxid, &before, watchers, &after))
    }

    /// Fails if the server has too many watches to list them, or if their number is unknown.
    async fn check_total(&self, admin_limit: WatchLimit) -> Result<CheckedTotal, QueryError> {
        self.check_budget(StatusQuery::Watches)?;

        let limit = match self.available_admin() {
            Some(_) => admin_limit,
            None => WatchLimit::FourLetterWord,
        };
        let count = self.watch_total().await?;
        if count > limit.watches() {
            let limit = limit.watches();
            return Err(QueryError::TooManyWatches { count, limit });
        }

        // The whitelist is checked after the total, because the total decides whether enabling the
        // AdminServer would help.
        if !self.has_interface(StatusQuery::Watches) {
            return Err(QueryError::NotAllowed);
        }
        Ok(CheckedTotal {
            at: Instant::now(),
            limit,
        })
    }

    /// Returns the number of watches that a listing would have. The count in `mntr` is only a
    /// fallback, because it includes watches that are not listed.
    async fn watch_total(&self) -> Result<u64, QueryError> {
        let total = self.query_either(
            StatusQuery::WatchTotal,
            AdminServer::watch_total,
            four_letter::watch_total,
        );
        match total.await {
            Err(QueryError::NotAllowed) => {}
            total => return total,
        }

        let metrics = self.query_either(
            StatusQuery::Metrics,
            AdminServer::monitor,
            four_letter::monitor,
        );
        metrics
            .await?
            .count("watch_count")
            .ok_or(QueryError::NotAllowed)
    }

    /// Waits until no other server is listing its watches, and then runs `listing`. If the checked
    /// total has become too old by then, it is checked again first.
    async fn list_in_turn<T>(
        &self,
        checked: CheckedTotal,
        listing: impl Future<Output = Result<T, QueryError>>,
    ) -> Result<T, QueryError> {
        let turn = timeout(TURN_TIMEOUT, self.cluster_budget.listing.lock()).await;
        let mut timed_out_at = turn.map_err(|_| QueryError::Paused)?;
        if timed_out_at.is_some_and(|at| at.elapsed() < PAUSE_AFTER_TIMEOUT) {
            return Err(QueryError::Paused);
        }

        if checked.at.elapsed() > MAX_TOTAL_AGE {
            self.check_total(checked.limit).await?;
        }

        let answer = listing.await;
        if matches!(answer, Err(QueryError::Timeout)) {
            *timed_out_at = Some(Instant::now());
        }
        answer
    }
}
