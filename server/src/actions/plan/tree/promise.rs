//! Adds two facts to the plan of a single transaction: whether it can be undone, and whether its
//! new ACL locks the console out.

use zooscope_changes::saved_content;
use zooscope_model::Revision;
use zooscope_protocol::action::{Effect, SavedContent, Warning};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Plan, Refusal, Step};

use super::lockout::lockout_warning;
use super::probe::ZooKeeperProbe;
use crate::actions::caller::Caller;
use crate::actions::digest_key::without_undo;

/// Adds the warnings and effects that say whether a plan can be undone. Does nothing unless the
/// plan is a creation, a deletion, an edit or an ACL change.
pub(in crate::actions) async fn add_promise(
    caller: &Caller,
    revision: &Revision,
    plan: &mut Plan,
) -> Result<(), Refusal> {
    let Some(saved) = saved_content(plan) else {
        return Ok(());
    };
    // A dry run of a creation skips the check, which needs a session and would change neither the
    // digest nor the warnings.
    if caller.is_dry_run && saved == SavedContent::Creation {
        return Ok(());
    }

    let config = &caller.cluster.config;
    let mut probe = ZooKeeperProbe::open(config).await?;
    let promise = zooscope_changes::promise_steps(&mut probe, revision, &plan.work.steps, saved);
    let (mut warnings, effects) = promise.await?;

    if let Action::SetAcl(action) = &plan.work.action {
        let lockout = lockout_warning(&mut probe, config, &action.target.path, &action.acl);
        warnings.extend(lockout.await?);
    }

    plan.effects.extend(Statement::all(effects));
    plan.warnings.splice(0..0, Statement::all(warnings));

    // A plan that cannot be undone gets another digest, so that a review or an approval of the plan
    // with an undo does not cover it.
    if plan.rules_out_undo() {
        plan.digest = without_undo(&plan.digest);
    }
    Ok(())
}

/// Returns the warnings and effects that say whether these steps can be undone.
pub(in crate::actions) async fn promise_steps(
    caller: &Caller,
    revision: &Revision,
    steps: &[Step],
    saved: SavedContent,
) -> Result<(Vec<Warning>, Vec<Effect>), Refusal> {
    let mut probe = ZooKeeperProbe::open(&caller.cluster.config).await?;
    zooscope_changes::promise_steps(&mut probe, revision, steps, saved).await
}
