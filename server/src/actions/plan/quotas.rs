//! Reads the hard quotas that a plan touches, and returns the model's warnings about them.

use zooscope_changes::common_ancestor;
use zooscope_cluster::hard_quotas;
use zooscope_model::TreeGrowth;
use zooscope_protocol::Refusal;
use zooscope_protocol::action::{Warning, WarningCode};
use zooscope_protocol::fact::Statement;

use crate::actions::caller::Caller;
use crate::actions::session::request_refusal;

/// Reads the quotas from ZooKeeper, because their usage changes without an event.
pub(super) async fn quota_warnings(
    caller: &Caller,
    growth: &TreeGrowth,
) -> Result<Vec<Statement<Warning>>, Refusal> {
    let scope = common_ancestor(growth.directories());
    let Some((session, scope)) = caller.mirror.session().zip(scope) else {
        return Ok(Vec::new());
    };

    let quotas = hard_quotas(&session, &scope).await;
    let quotas = quotas.map_err(request_refusal)?;
    let warnings = quotas.iter().filter_map(|quota| growth.warning(quota));
    Ok(Statement::all(warnings))
}

/// Returns the warnings of a reviewed plan that allow its execution to skip trial claims.
pub(in crate::actions) fn skipped_claim_warnings(
    reviewed: &[Statement<Warning>],
) -> impl Iterator<Item = Statement<Warning>> {
    let warnings = reviewed.iter();
    warnings
        .filter(|warning| warning.code() == WarningCode::TrialClaimSkipped)
        .cloned()
}
