//! The recorded period.

use axum::Json;
use zooscope_protocol::history::RecordedPeriod;

use super::extractors::VisibleCluster;

pub(super) async fn period(cluster: VisibleCluster) -> Json<RecordedPeriod> {
    Json(cluster.recorded_period())
}
