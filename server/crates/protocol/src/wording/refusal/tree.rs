//! Why an undo, an import, a copy or a move is not possible, or leaves out a znode.

use crate::action::refusal::TreeRefusal;
use crate::wording::{Wording, counted};

impl Wording for TreeRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::SourceIsUpload => "the source of a copy or a move is a `path`; use the action `import` for an upload".into(),
            Self::SourceIsSubtree => "the source of an import is an `upload`; use the action `copy` for a path".into(),
            Self::SourceOverlapsTarget => "the source and the target overlap; choose a target outside the source and its ancestors".into(),
            Self::MoveDeletesSurplus => "a move cannot delete surplus znodes, because a second run would delete those that the first has moved; copy with this option, and then move".into(),
            Self::PartialFileDeletesSurplus => "this file has only selected znodes, so all their siblings would count as surplus; import it without deleting surplus znodes".into(),
            Self::TooManySelected { max } => format!("a selection can have at most {max} paths; select fewer, or their parent"),
            Self::SelectionTooLarge { max_znodes } => format!("the selected subtrees have more than {max_znodes} znodes, the limit of one job; select fewer"),
            Self::DirectoryUsed { path } => format!("a client has used `{}` since the plan was made, so it is not left over", path.text()),
            Self::PathsTooLong => "the paths of these znodes are too long for one job; choose a smaller subtree or a shorter target".into(),
            Self::NothingToWrite { different, surplus } => nothing_to_write(*different, *surplus),
            Self::SourceUnreadable { path } => format!("the data for `{}` is masked or unreadable in the source", path.text()),
            Self::SourceAclUnknown { path } => format!("the ACL for `{}` is unknown in the source; let new znodes inherit the ACL of their parent instead", path.text()),
            Self::NotCompared { path } => format!("`{}` cannot be compared, because its data or its ACL is masked or unreadable on one side", path.text()),
            Self::TargetDiffers { path } => format!("`{}` is different in the target, and is kept unless you choose to replace it", path.text()),
            Self::SchemeUnknown { path, scheme } => format!(
                "the ACL for `{}` has the scheme `{}`, which this ZooKeeper does not accept; let new znodes inherit the ACL of their parent instead",
                path.text(),
                scheme.text()
            ),
            Self::CopyUnmasksData { path } => format!(
                "a rule or mask protects the source of `{}`, and none would protect the copy; add the same rule for the target first",
                path.text()
            ),
            Self::TargetTooDeep { path } => format!("`{}` would be too deep for the console to show", path.text()),
            Self::TooDeepToRead { path, max_depth } => format!(
                "the console does not mirror znodes below level {max_depth}, so the result would lack those below `{}`; choose a subtree without them",
                path.text()
            ),
            Self::DeletePermissionMissing { directory } => format!("the ACL of `{}` gives the console no DELETE permission; copy the znodes instead", directory.text()),
            Self::LastCopy { path } => format!("`{}` stays, because its original does not come back", path.text()),
            Self::PasswordHashesMissing { path } => format!(
                "the ACL for `{}` lacks its password hashes, because it was read without ADMIN permission or by a user who is no administrator; an import or a copy can let new znodes inherit the ACL of their parent instead",
                path.text()
            ),
            Self::RequestTooLarge { path } => format!("`{}` is too large for one request to ZooKeeper", path.text()),
            Self::CreatePermissionMissing { directory } => format!("the ACL of `{}` gives the console no CREATE permission", directory.text()),
            Self::WouldJoinLock { lock } => format!("a new znode in the lock `{}` could become its holder, or block its clients", lock.text()),
            Self::ParentLeftOut { parent } => format!("its parent `{}` is left out", parent.text()),
            Self::HasOtherChildren { path } => format!("`{}` stays, because it has children that are not deleted", path.text()),
            Self::NotCopied { path } => format!("`{}` stays, because its copy was not written", path.text()),
            Self::SourceChanged { path } => format!("its source `{}` has changed since the plan; plan again", path.text()),
            Self::SourceDeleted { path } => format!("its source `{}` no longer exists", path.text()),
            Self::CopyChanged { path } => format!("`{}` stays, because its copy was changed or deleted", path.text()),
            Self::OppositeMove { path } => format!(
                "another console is moving `{}` away from the target, so both moves together could lose znodes; wait until it has ended",
                path.text()
            ),
            Self::MoveNotAnnounced { cluster } => format!(
                "an ACL or a quota in the cluster `{}` keeps the console from creating a znode below /zooscope/moves, which protects a move from other consoles; copy the znodes, and then delete them",
                cluster.text()
            ),
            Self::AlreadyCopied { copy, refusal } => format!("the target already has its copy `{}`, but {refusal}", copy.text()),
            Self::OtherEnsemble { path } => format!(
                "`{}` stays, because nothing shows that the action ran on this ZooKeeper; connect the cluster to its earlier address and chroot",
                path.text()
            ),
            Self::AlreadyDeleted { path } => format!("`{}` no longer exists", path.text()),
            Self::ChangedSinceCreation { path } => format!("`{}` stays, because it was changed after its creation", path.text()),
            Self::AclChangedAgain { path } => format!(
                "the ACL of `{}` was changed again, and restoring the old one would overwrite that change; edit the ACL instead",
                path.text()
            ),
            Self::AdminPermissionLost { path } => format!("the ACL of `{}` no longer gives the console ADMIN permission", path.text()),
        }
    }
}

fn nothing_to_write(different: u64, surplus: u64) -> String {
    let mut kept = Vec::new();
    if different > 0 {
        kept.push(counted(different, "different znode"));
    }
    if surplus > 0 {
        kept.push(counted(surplus, "surplus znode"));
    }

    if kept.is_empty() {
        return "there is nothing to write: the target already equals the source".into();
    }
    format!(
        "there is nothing to write: the target has all znodes of the source, and keeps {} unless you choose to replace or delete them",
        kept.join(" and ")
    )
}
