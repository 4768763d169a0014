//! The kinds of audit entries.

use serde::{Deserialize, Serialize};
use strum::{Display, EnumIter, EnumString, IntoStaticStr};

use crate::ActionKind;

/// What an audit entry is about: the `type` of an action, or an event in the console.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(Display, EnumIter, EnumString, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum AuditKind {
    Release,
    Revoke,
    Evict,
    Fix,
    Requeue,
    GiveBack,
    DeadLetter,
    Replay,
    Delete,
    DeleteTree,
    Create,
    SetData,
    SetAcl,
    Put,
    Restore,
    Import,
    Copy,
    Move,
    /// Several actions in one transaction, which may be a part of a job.
    Batch,
    /// An approval was requested, given or rejected, or its request was withdrawn.
    Approval,
    /// A user stopped a job. The job itself has the kind of its action.
    Job,
    /// All actions were frozen or unfrozen.
    Freeze,
    /// The alerts of an incident were muted or unmuted, or a note about a released holder was
    /// dismissed.
    Mute,
    /// Znodes were exported.
    Export,
    /// The setting of a path was saved or removed, or an incident was marked as a fault.
    Recipe,
    /// A cluster was tested, added, changed or removed.
    Cluster,
    /// The configuration was reloaded, or one of its receivers was tested.
    Configuration,
    /// A user signed in, signed out, or authenticated again.
    Login,
    /// The OpenID provider signed a user out.
    Logout,
    /// A user ended sessions in other browsers.
    SignOut,
    /// A viewer was invited, or an invitation was revoked.
    Invitation,
    /// Old entries were moved to an archive.
    Archive,
    /// Earlier entries were lost, or a damaged log was set aside.
    Loss,
    /// A kind that this version does not know.
    Other,
}

impl From<ActionKind> for AuditKind {
    fn from(kind: ActionKind) -> Self {
        match kind {
            ActionKind::Release => Self::Release,
            ActionKind::Revoke => Self::Revoke,
            ActionKind::Evict => Self::Evict,
            ActionKind::Fix => Self::Fix,
            ActionKind::Requeue => Self::Requeue,
            ActionKind::GiveBack => Self::GiveBack,
            ActionKind::DeadLetter => Self::DeadLetter,
            ActionKind::Replay => Self::Replay,
            ActionKind::Delete => Self::Delete,
            ActionKind::DeleteTree => Self::DeleteTree,
            ActionKind::Create => Self::Create,
            ActionKind::SetData => Self::SetData,
            ActionKind::SetAcl => Self::SetAcl,
            ActionKind::Put => Self::Put,
            ActionKind::Restore => Self::Restore,
            ActionKind::Import => Self::Import,
            ActionKind::Copy => Self::Copy,
            ActionKind::Move => Self::Move,
            ActionKind::Batch => Self::Batch,
        }
    }
}
