//! Why an undo, an import, a copy or a move is not possible, or leaves out a znode.

use crate::Refusal;
use crate::fact::{FactPath, Verbatim, counted};

reasons! {
    #[code(TreeRefusalKind)]
    /// Why an undo, an import, a copy or a move is not possible, or leaves out a znode.
    pub enum TreeRefusal {
        #[refusal(BadRequest, "the source of a copy or a move is a `path`; use the action `import` for an upload")]
        SourceIsUpload,

        #[refusal(BadRequest, "the source of an import is an `upload`; use the action `copy` for a path")]
        SourceIsSubtree,

        #[refusal(NotAllowed, "the source and the target overlap; choose a target outside the source and its ancestors")]
        SourceOverlapsTarget,

        #[refusal(
            BadRequest,
            "a move cannot delete surplus znodes, because running it again would delete the znodes that it has already moved; copy with \
             this option first, and then move"
        )]
        MoveDeletesSurplus,

        #[refusal(
            BadRequest,
            "this file contains only selected znodes, so all their siblings would count as surplus; import it without deleting surplus \
             znodes"
        )]
        PartialFileDeletesSurplus,

        #[refusal(BadRequest, "you can select at most {max} paths; select fewer, or select their parent")]
        TooManySelected { max: u32 },

        #[refusal(DataTooLarge, "the selected subtrees exceed the limit of {max_znodes} znodes per job; select fewer")]
        SelectionTooLarge { max_znodes: u32 },

        /// A client has created a child since the plan.
        #[refusal(Changed, "a client has used `{path}` since the plan was made, so it is not a leftover")]
        DirectoryUsed { path: FactPath },

        #[refusal(DataTooLarge, "the paths of these znodes are too long for one job; choose a smaller subtree or a shorter target")]
        PathsTooLong,

        /// The target already has every znode of the source. It keeps `different` znodes that
        /// differ from the source, and `surplus` znodes that the source lacks.
        #[refusal(SameData, "{}", nothing_to_write(*different, *surplus))]
        NothingToWrite { different: u64, surplus: u64 },

        /// `path` is the znode's path in the target, not in the source.
        #[refusal(NoAuth, "the data for `{path}` is masked or unreadable in the source")]
        SourceUnreadable { path: FactPath },

        #[refusal(NoAuth, "the ACL for `{path}` is unknown in the source; let new znodes inherit the ACL of their parent instead")]
        SourceAclUnknown { path: FactPath },

        #[refusal(NoAuth, "`{path}` cannot be compared, because its data or its ACL is masked or unreadable on one side")]
        NotCompared { path: FactPath },

        #[refusal(LeftOut, "the znodes below `{path}` are left out in the source or the target, so none of them is written or deleted")]
        SubtreeLeftOut { path: FactPath },

        #[refusal(Exists, "`{path}` is different in the target, and is kept unless you choose to replace it")]
        TargetDiffers { path: FactPath },

        #[refusal(
            NotAllowed,
            "the ACL for `{path}` uses the `{scheme}` scheme, which this ZooKeeper does not accept; let new znodes inherit the ACL of \
             their parent instead"
        )]
        SchemeUnknown { path: FactPath, scheme: Verbatim },

        #[refusal(
            Forbidden,
            "a rule or mask protects the source of `{path}`, but the copy would be unprotected; add the same rule for the target first"
        )]
        CopyUnmasksData { path: FactPath },

        #[refusal(NotAllowed, "`{path}` would be too deep for the console to show")]
        TargetTooDeep { path: FactPath },

        /// The mirror lacks some znodes below `path`, because they are nested too deeply.
        #[refusal(
            NotAllowed,
            "the console does not read znodes deeper than {max_depth} levels, so those below `{path}` would be missing; choose a subtree \
             without them"
        )]
        TooDeepToRead { path: FactPath, max_depth: u32 },

        #[refusal(NoAuth, "the console has no DELETE permission on `{directory}`; copy the znodes instead")]
        DeletePermissionMissing { directory: FactPath },

        #[refusal(Changed, "`{path}` is kept, because its original is not being restored")]
        LastCopy { path: FactPath },

        #[refusal(
            NoAuth,
            "the ACL for `{path}` is missing its password hashes, because it was read without ADMIN permission or by a non-administrator; \
             when you import or copy, you can let new znodes inherit the ACL of their parent instead"
        )]
        PasswordHashesMissing { path: FactPath },

        #[refusal(DataTooLarge, "`{path}` is too large for one request to ZooKeeper")]
        RequestTooLarge { path: FactPath },

        #[refusal(NoAuth, "the console has no CREATE permission on `{directory}`")]
        CreatePermissionMissing { directory: FactPath },

        #[refusal(NotAllowed, "a new znode in the lock `{lock}` could become its holder, or block its clients")]
        WouldJoinLock { lock: FactPath },

        #[refusal(Changed, "its parent `{parent}` is left out")]
        ParentLeftOut { parent: FactPath },

        #[refusal(NotEmpty, "`{path}` is kept, because it has children that are not being deleted")]
        HasOtherChildren { path: FactPath },

        #[refusal(Changed, "`{path}` is kept, because its copy was not written")]
        NotCopied { path: FactPath },

        /// `path` is the znode's path in the source, not in the target.
        #[refusal(Changed, "its source `{path}` has changed since the job was planned; start the job again")]
        SourceChanged { path: FactPath },

        #[refusal(NoNode, "its source `{path}` no longer exists")]
        SourceDeleted { path: FactPath },

        /// Another console has announced that it is deleting znodes at `path`, which is where this
        /// job writes its copies.
        #[refusal(
            Overlaps,
            "another console is moving `{path}` out of the target, and running both moves could lose znodes; wait until it finishes"
        )]
        OppositeMove { path: FactPath },

        /// The console cannot create the znode in `cluster` that announces a move between clusters
        /// to other consoles.
        #[refusal(
            NoAuth,
            "an ACL or a quota in the cluster `{cluster}` prevents the console from creating a znode below /zooscope/moves, which \
             protects a move from other consoles; copy the znodes, and then delete them"
        )]
        MoveNotAnnounced { cluster: Verbatim },

        #[refusal(Changed, "`{path}` is kept, because its copy was changed or deleted")]
        CopyChanged { path: FactPath },

        /// A move could not delete a source after its copy was written.
        #[refusal(refusal.code, "it was already copied to `{copy}`, but {refusal}")]
        AlreadyCopied { copy: FactPath, refusal: Refusal },

        #[refusal(
            NotAllowed,
            "`{path}` is kept, because the console cannot confirm that the action ran on this ZooKeeper; reconnect the cluster to its \
             previous address and chroot"
        )]
        OtherEnsemble { path: FactPath },

        #[refusal(NoNode, "`{path}` no longer exists")]
        AlreadyDeleted { path: FactPath },

        #[refusal(Changed, "`{path}` is kept, because it has changed since it was created")]
        ChangedSinceCreation { path: FactPath },

        #[refusal(
            Changed,
            "the ACL of `{path}` was changed again, and restoring the old one would overwrite that change; edit the ACL instead"
        )]
        AclChangedAgain { path: FactPath },

        #[refusal(NoAuth, "the console no longer has ADMIN permission on `{path}`")]
        AdminPermissionLost { path: FactPath },

        /// `first` is a path in the target.
        #[refusal(
            WouldMerge,
            "{} would be lost, because the source and the target have items with the same name, such as `{first}`; choose another \
             target, or merge the items if they are the same ones, as after an interrupted move",
            counted(*count, "item")
        )]
        ItemsWouldMerge { first: FactPath, count: u32 },

        /// `next` is the number that the next sequential child of `directory` would get.
        #[refusal(
            WouldReorder,
            "new items in `{directory}` would come before the old ones: they would be numbered from {next} instead of {wanted}, because \
             the console raises a sequence counter by at most {max}, and needs CREATE and DELETE permission for it; if you accept that, \
             keep the producers stopped until the old items are consumed"
        )]
        ItemsWouldReorder { directory: FactPath, next: u32, wanted: u32, max: u32 },

        #[refusal(NotAllowed, "`{path}` is kept, because the folder has a hidden or backup file of that name, which was skipped")]
        FileSkipped { path: FactPath },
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
        return "there is nothing to write: the target already matches the source".into();
    }
    format!(
        "there is nothing to write: the target already has every znode in the source, and keeps {} unless you choose to replace or delete them",
        kept.join(" and ")
    )
}
