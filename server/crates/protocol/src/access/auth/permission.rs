//! Permissions and their default roles.

use serde::{Deserialize, Serialize};
use strum::{Display, EnumIter, EnumString};

use crate::Role;

/// A right that the policy can allow or deny. JSON has the same names as the configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(Display, EnumIter, EnumString)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Permission {
    /// See that a znode exists, and its locks and queues.
    View,
    /// See the data of a znode.
    Data,
    Release,
    Revoke,
    Evict,
    Fix,
    Requeue,
    GiveBack,
    DeadLetter,
    Replay,
    /// Delete a znode or a subtree.
    Delete,
    Put,
    Restore,
    Create,
    SetData,
    SetAcl,
    /// The permission for an empty batch. No other action needs it, but configurations may still
    /// name it.
    Other,
    /// Change any field of the setting of any path.
    DeclareRecipe,
    /// Change the time limits, the maximum depth and the note of a lock or queue. The user must
    /// also be allowed to release that lock, or to requeue in that queue.
    SetLimits,
    TryRecipe,
    Freeze,
    Unfreeze,
    Approve,
    /// Read the audit entries of other users.
    ReadAudit,
    /// Stop the alerts of an incident for a while.
    Mute,
}

impl Permission {
    /// The lowest role that has the permission where no rule says otherwise.
    pub fn min_role(self) -> Role {
        match self {
            Self::View | Self::Data => Role::Viewer,
            Self::Release
            | Self::Revoke
            | Self::Evict
            | Self::Fix
            | Self::Requeue
            | Self::GiveBack
            | Self::DeadLetter
            | Self::Replay
            | Self::SetLimits
            | Self::TryRecipe
            | Self::Freeze
            | Self::Mute => Role::Operator,
            Self::Delete
            | Self::Put
            | Self::Restore
            | Self::Create
            | Self::SetData
            | Self::SetAcl
            | Self::Other
            | Self::DeclareRecipe
            | Self::Unfreeze
            | Self::Approve
            | Self::ReadAudit => Role::Admin,
        }
    }

    /// Returns whether the permission allows writing to ZooKeeper.
    pub fn writes(self) -> bool {
        match self {
            Self::Release
            | Self::Revoke
            | Self::Evict
            | Self::Fix
            | Self::Requeue
            | Self::GiveBack
            | Self::DeadLetter
            | Self::Replay
            | Self::Delete
            | Self::Put
            | Self::Restore
            | Self::Create
            | Self::SetData
            | Self::SetAcl
            | Self::Other => true,
            Self::View
            | Self::Data
            | Self::DeclareRecipe
            | Self::SetLimits
            | Self::TryRecipe
            | Self::Freeze
            | Self::Unfreeze
            | Self::Approve
            | Self::ReadAudit
            | Self::Mute => false,
        }
    }
}
