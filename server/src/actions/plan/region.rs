//! The subtrees on which a job works. Two jobs cannot run at the same time if one writes where the
//! other reads or writes.

use zooscope_protocol::{Refusal, ZnodePath};

use crate::actions::caller::Caller;

#[derive(Debug, Clone)]
pub(in crate::actions) struct Region {
    pub(in crate::actions) cluster: String,
    pub(in crate::actions) top: ZnodePath,
    pub(in crate::actions) is_written: bool,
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

/// Whether one region contains the other. Two clusters can be the same ensemble, even with
/// different chroots. If the console cannot tell whether they are, it assumes so.
pub(in crate::actions) async fn overlap(
    caller: &Caller,
    one: &Region,
    other: &Region,
) -> Result<bool, Refusal> {
    let callers = [
        caller.in_cluster(&one.cluster)?,
        caller.in_cluster(&other.cluster)?,
    ];
    let absolute = |caller: &Caller, region: &Region| {
        let chroot = caller.cluster.config.action_access.connect.chroot();
        let top = region.top.rebased(&ZnodePath::root(), chroot);
        top.unwrap_or_else(|| chroot.clone())
    };

    let tops = [absolute(&callers[0], one), absolute(&callers[1], other)];
    if !tops[0].is_within(&tops[1]) && !tops[1].is_within(&tops[0]) {
        return Ok(false);
    }

    let [one_mirror, other_mirror] = callers.map(|caller| caller.mirror);
    Ok(one.cluster == other.cluster || one_mirror.may_share_ensemble(&other_mirror).await)
}
