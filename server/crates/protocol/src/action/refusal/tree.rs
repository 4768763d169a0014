//! Why an undo, an import, a copy or a move is not possible, or leaves out a znode.

use crate::Refusal;
use crate::fact::{FactPath, Verbatim};

reasons!(
    #[code(TreeRefusalKind)]
    /// Why an undo, an import, a copy or a move is not possible, or leaves out a znode.
    pub enum TreeRefusal {
        SourceIsUpload => BadRequest,
        SourceIsSubtree => BadRequest,
        SourceOverlapsTarget => NotAllowed,
        MoveDeletesSurplus => BadRequest,
        PartialFileDeletesSurplus => BadRequest,
        TooManySelected { max: u32 } => BadRequest,
        SelectionTooLarge { max_znodes: u32 } => DataTooLarge,
        /// A client has created a child since the plan.
        DirectoryUsed { path: FactPath } => Changed,
        PathsTooLong => DataTooLarge,
        /// The target keeps `different` and `surplus` znodes.
        NothingToWrite { different: u64, surplus: u64 } => SameData,
        /// `path` is in the target, like the next ones.
        SourceUnreadable { path: FactPath } => NoAuth,
        SourceAclUnknown { path: FactPath } => NoAuth,
        NotCompared { path: FactPath } => NoAuth,
        TargetDiffers { path: FactPath } => Exists,
        SchemeUnknown { path: FactPath, scheme: Verbatim } => NotAllowed,
        CopyUnmasksData { path: FactPath } => Forbidden,
        TargetTooDeep { path: FactPath } => NotAllowed,
        /// Below `path` are znodes that the mirror lacks.
        TooDeepToRead { path: FactPath, max_depth: u32 } => NotAllowed,
        DeletePermissionMissing { directory: FactPath } => NoAuth,
        LastCopy { path: FactPath } => Changed,
        PasswordHashesMissing { path: FactPath } => NoAuth,
        RequestTooLarge { path: FactPath } => DataTooLarge,
        CreatePermissionMissing { directory: FactPath } => NoAuth,
        WouldJoinLock { lock: FactPath } => NotAllowed,
        ParentLeftOut { parent: FactPath } => Changed,
        HasOtherChildren { path: FactPath } => NotEmpty,
        NotCopied { path: FactPath } => Changed,
        /// `path` is in the source, like the next ones.
        SourceChanged { path: FactPath } => Changed,
        SourceDeleted { path: FactPath } => NoNode,
        /// Another console has announced that it deletes at `path`, where this job has its copies.
        OppositeMove { path: FactPath } => Overlaps,
        /// The console cannot announce a move between clusters in `cluster`.
        MoveNotAnnounced { cluster: Verbatim } => NoAuth,
        CopyChanged { path: FactPath } => Changed,
        /// A move could not delete a source after its copy was written.
        AlreadyCopied { copy: FactPath, refusal: Refusal } => refusal.code,
        OtherEnsemble { path: FactPath } => NotAllowed,
        AlreadyDeleted { path: FactPath } => NoNode,
        ChangedSinceCreation { path: FactPath } => Changed,
        AclChangedAgain { path: FactPath } => Changed,
        AdminPermissionLost { path: FactPath } => NoAuth,
    }
);
