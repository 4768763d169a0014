//! Adds the status and the age of the data to every response about a cluster.

use std::time::{Duration, Instant};

use axum::RequestExt as _;
use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, HeaderValue};
use axum::middleware::Next;
use axum::response::Response;
use serde::Deserialize;
use zooscope_protocol::api::{
    AGE_HEADER, CERTAINTY_HEADER, DataStatus, Freshness, SCAN_AGE_HEADER, STATUS_HEADER,
    ZXID_HEADER,
};
use zooscope_protocol::{ClusterStatus, Timestamp, Zxid};

use crate::app::{App, MirrorStatus, VisibleCluster};
use crate::clock;

#[derive(Debug, Default, Deserialize)]
struct Moment {
    at: Option<Timestamp>,
    zxid: Option<Zxid>,
}

/// The status of the mirror at one moment. It is observed before and after a handler runs.
#[derive(Debug, Clone, Copy)]
struct Observation {
    status: ClusterStatus,
    since: Timestamp,
    stale_ms: Option<u64>,
    /// The time of the last scan of the tree. It is set only if the mirror works without recursive
    /// watches.
    scanned_at: Option<Timestamp>,
}

pub(super) async fn add_headers(
    State(app): State<App>,
    mut request: Request,
    next: Next,
) -> Response {
    let Ok(cluster) = request
        .extract_parts_with_state::<VisibleCluster, _>(&app)
        .await
    else {
        return next.run(request).await;
    };

    let moment = Query::<Moment>::try_from_uri(request.uri())
        .map(|query| query.0)
        .unwrap_or_default();

    let started = Instant::now();
    let before = Observation::of(&cluster);
    let mut response = next.run(request).await;
    let freshness = match moment.at {
        _ if cluster.shows_files() => files(&cluster, &moment, response.headers_mut()),
        Some(at) => past(&cluster, at),
        None => present(before, Observation::of(&cluster), started.elapsed()),
    };

    let headers = response.headers_mut();
    let status = serde_json::json!(freshness.status);
    if let Some(status) = status
        .as_str()
        .and_then(|status| HeaderValue::from_str(status).ok())
    {
        headers.insert(STATUS_HEADER, status);
    }

    if let Some(age_ms) = freshness.age_ms {
        headers.insert(AGE_HEADER, age_ms.into());
    }

    if moment.at.is_none()
        && let Some(scanned_at) = before.scanned_at
    {
        headers.insert(
            SCAN_AGE_HEADER,
            scanned_at.millis_until(clock::now()).into(),
        );
    }
    response
}

impl Observation {
    fn of(cluster: &VisibleCluster) -> Self {
        let stats = cluster.stats();
        let MirrorStatus {
            status,
            since,
            fallback,
        } = cluster.status();
        let stale_ms = match status {
            ClusterStatus::Live => stats.stale_ms,
            ClusterStatus::Stale | ClusterStatus::Failed if stats.scan_ms.is_some() => {
                // ZooKeeper answers during a rescan, but the published tree stays old.
                stats
                    .stale_ms
                    .map(|stale_ms| stale_ms.max(since.millis_until(clock::now())))
            }
            ClusterStatus::Stale
            | ClusterStatus::Failed
            | ClusterStatus::Connecting
            | ClusterStatus::Scanning
            | ClusterStatus::TooLarge
            | ClusterStatus::ReadOnly => None,
        };

        Self {
            status,
            since,
            stale_ms,
            scanned_at: fallback.map(|fallback| fallback.scanned_at),
        }
    }
}

/// Returns the freshness of a response about the present. The handler may have read any revision
/// between the two observations, so the result assumes the worst case.
fn present(before: Observation, after: Observation, elapsed: Duration) -> Freshness {
    // If the mirror is live both times but `since` has changed, it was not live at some moment in
    // between. Otherwise the first status that is not live counts.
    let status = match (before.status, after.status) {
        (ClusterStatus::Live, ClusterStatus::Live) if before.since != after.since => {
            ClusterStatus::Stale
        }
        (ClusterStatus::Live, other) | (other, _) => other,
    };
    let stale_ms = match after.status {
        ClusterStatus::ReadOnly => None,
        _ => before.stale_ms,
    };
    let age_ms = stale_ms.map(|stale_ms| stale_ms + elapsed.as_millis() as u64);

    Freshness {
        status: DataStatus::Mirror(status),
        age_ms,
    }
}

/// Returns the freshness of a response about the past. If `at` falls into a gap of the recording,
/// the age counts from the start of the gap.
fn past(cluster: &VisibleCluster, at: Timestamp) -> Freshness {
    let recorded = cluster.gap_at(at).map_or(at, |gap| gap.since);
    Freshness {
        status: match cluster.is_thinned_at(at) {
            true => DataStatus::Thinned,
            false => DataStatus::Past,
        },
        age_ms: Some(recorded.millis_until(clock::now())),
    }
}

/// Returns the freshness of a response from a data directory. Also adds headers with the zxid of
/// the shown moment, and with how certain its tree is.
fn files(cluster: &VisibleCluster, moment: &Moment, headers: &mut HeaderMap) -> Freshness {
    let shown = cluster.log_moment(moment.at, moment.zxid);
    if let Some((last, certainty)) = shown {
        headers.insert(ZXID_HEADER, last.zxid.0.into());
        if let Ok(certainty) = HeaderValue::from_str(&certainty.to_string()) {
            headers.insert(CERTAINTY_HEADER, certainty);
        }
    }

    Freshness {
        status: DataStatus::Files,
        age_ms: shown.map(|(last, _)| last.time.millis_until(clock::now())),
    }
}

#[cfg(test)]
mod tests {
    use ClusterStatus::{Live, ReadOnly, Scanning, Stale};

    use super::*;

    #[test]
    fn change_during_a_request_is_not_live() {
        let observe = |(status, since, stale_ms)| Observation {
            status,
            since: Timestamp(since),
            stale_ms,
            scanned_at: None,
        };

        // An observation is a status, its start and the age of the data. The expected age is the
        // one before the request, plus the 20 ms that the request takes.
        for (before, after, status, age_ms) in [
            ((Live, 1, Some(300)), (Live, 1, Some(5)), Live, Some(320)),
            ((Live, 1, Some(300)), (Live, 2, Some(5)), Stale, Some(320)),
            (
                (Live, 1, Some(300)),
                (Stale, 2, Some(320)),
                Stale,
                Some(320),
            ),
            (
                (Stale, 1, Some(9_000)),
                (Live, 2, Some(5)),
                Stale,
                Some(9_020),
            ),
            ((Scanning, 1, None), (Live, 2, Some(5)), Scanning, None),
            ((Live, 1, Some(300)), (ReadOnly, 2, None), ReadOnly, None),
        ] {
            let freshness = present(observe(before), observe(after), Duration::from_millis(20));
            assert_eq!(
                freshness,
                Freshness {
                    status: DataStatus::Mirror(status),
                    age_ms
                }
            );
        }
    }
}
