//! The subtrees on which a job works. Two jobs cannot run at the same time if one writes where the other reads or writes.

use zooscope_protocol::action::refusal::OperationRefusal;
use zooscope_protocol::{Refusal, ZnodePath};

use super::job::PlannedJob;
use crate::actions::ActionContext;

#[derive(Debug, Clone)]
pub(super) struct Region {
    pub(super) cluster: String,
    pub(super) top: ZnodePath,
    pub(super) is_written: bool,
}

impl Region {
    pub(super) fn written(cluster: &str, top: &ZnodePath) -> Self {
        Self {
            cluster: cluster.to_owned(),
            top: top.clone(),
            is_written: true,
        }
    }
}

impl ActionContext {
    /// Whether one region contains the other. Two clusters can be the same ensemble, with any chroots. If the console cannot tell,
    /// they count as the same.
    pub(super) async fn overlap(&self, one: &Region, other: &Region) -> Result<bool, Refusal> {
        let contexts = [
            self.in_cluster(&one.cluster)?,
            self.in_cluster(&other.cluster)?,
        ];
        let absolute = |context: &Self, region: &Region| {
            let chroot = context.cluster.config.action_access.connect.chroot();
            let top = region.top.rebased(&ZnodePath::root(), chroot);
            top.unwrap_or_else(|| chroot.clone())
        };

        let tops = [absolute(&contexts[0], one), absolute(&contexts[1], other)];
        if !tops[0].is_within(&tops[1]) && !tops[1].is_within(&tops[0]) {
            return Ok(false);
        }

        let [one_mirror, other_mirror] = contexts.map(|context| context.mirror);
        Ok(one.cluster == other.cluster || one_mirror.may_share_ensemble(&other_mirror).await)
    }

    /// Fails if the job would get in the way of a running one. The caller holds `Actions::job_start`.
    pub(in crate::actions) async fn check_regions(&self, job: &PlannedJob) -> Result<(), Refusal> {
        let running = self
            .actions
            .store
            .matching(|known| known.state.is_running());
        let mut taken = Vec::new();
        for other in running.iter().filter_map(|operation| operation.job()) {
            taken.extend(&other.regions);
        }

        for own in &job.regions {
            for other in &taken {
                if (own.is_written || other.is_written) && self.overlap(own, other).await? {
                    let path = (&own.top).into();
                    return Err(OperationRefusal::JobsOverlap { path }.into());
                }
            }
        }

        Ok(())
    }
}
