//! Why the model cannot plan an action on a znode.

use crate::SessionId;
use crate::fact::{FactPath, fact};
use crate::protection::{Protection, RecipeDirectory};

reasons!(
    #[code(ZnodeRefusalKind)]
    /// Why a znode cannot be created, changed, deleted or restored. Sizes are in bytes.
    pub enum ZnodeRefusal {
        TargetDeleted { path: FactPath } => Changed,
        TargetChanged { path: FactPath, change: TargetChange } => Changed,
        TargetUnreadable { path: FactPath } => NoAuth,
        ReservedByZookeeper { path: FactPath } => NotAllowed,
        ReservedByConsole { path: FactPath } => NotAllowed,
        /// The recipe forbids actions, usually because the znode belongs to another application.
        ProtectedRecipe { protection: Protection } => NotAllowed,
        /// A declaration has `actions = false`.
        ActionsOff { protection: Protection } => NotAllowed,
        /// Members of locks and queues have actions of their own.
        MemberOfRecipe { path: FactPath, owner: RecipeDirectory } => NotAllowed,
        ChildOfRecipe { owner: RecipeDirectory } => NotAllowed,
        RecipeInUse { directory: RecipeDirectory } => NotAllowed,
        HasChildren { path: FactPath } => NotEmpty,
        SubtreeTooLarge { path: FactPath, max_znodes: u32 } => DataTooLarge,
        DescendantUnreadable { path: FactPath } => NoAuth,
        DataUnchanged { path: FactPath } => SameData,
        NewDataTooLarge { size: u32 } => DataTooLarge,
        PathTooDeep { max_depth: u32 } => NotAllowed,
        PathExists { path: FactPath } => Exists,
        EphemeralParent { parent: FactPath, session: SessionId } => NotAllowed,
        BadTtl => BadRequest,
        NoSavedZnodes => NothingToRestore,
        EditedAgain { path: FactPath } => Changed,
        NameReused { path: FactPath } => Exists,
        ParentDeleted { parent: FactPath } => NotAllowed,
        WasInsideLock { lock: FactPath } => NotAllowed,
    }
);

fact!(
    /// How a znode differs from the one that the operator saw.
    #[derive(Copy)]
    pub enum TargetChange {
        Recreated,
        Owner,
        Data,
    }
);
