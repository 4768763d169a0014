//! Warns if planned changes would exceed a hard quota.

use zooscope_protocol::Refusal;
use zooscope_protocol::action::Warning;

use crate::change::Change;
use crate::probe::Probe;
use crate::promise::{growth, quota_changes};

/// Returns a warning for each hard quota that the changes, in their order, would exceed.
pub(crate) async fn quota_warnings(
    probe: &mut impl Probe,
    changes: &[&Change],
) -> Result<Vec<Warning>, Refusal> {
    let quotas = quota_changes(probe, changes.iter().copied()).await?;

    let warnings = quotas.iter().filter_map(|(quota, total_growth)| {
        let mut growths = changes.iter().map(|change| growth(change, quota));
        let first_growth = growths.find(|growth| *growth != 0).unwrap_or(0);
        quota.warning(*total_growth, first_growth)
    });
    Ok(warnings.collect())
}
