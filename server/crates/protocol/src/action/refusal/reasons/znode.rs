//! Why the model cannot plan an action on a znode.

use super::GET_ACCESS;
use crate::SessionId;
use crate::action::{CreateMode, SetData};
use crate::fact::protection::{DirectoryKind, Protection, RecipeDirectory};
use crate::fact::{FactPath, fact};

const CHANGE_LEAVE_OUT: &str = "change `leave_out` for this cluster first";

reasons! {
    #[code(ZnodeRefusalKind)]
    /// Why a znode cannot be created, changed, deleted or restored. Sizes are in bytes.
    pub enum ZnodeRefusal {
        #[refusal(Changed, "the znode `{path}` no longer exists, so there is nothing to do")]
        TargetDeleted { path: FactPath },

        #[refusal(Changed, "{}", target_changed(&path, *change))]
        TargetChanged { path: FactPath, change: TargetChange },

        #[refusal(NoAuth, "the console cannot act on `{path}`, because it has no READ permission there; {GET_ACCESS}")]
        TargetUnreadable { path: FactPath },

        #[refusal(NotEmpty, "`{path}` has children, which the console cannot list without READ permission; {GET_ACCESS}")]
        UnreadableHasChildren { path: FactPath },

        #[refusal(NotAllowed, "`{path}` belongs to {}, and the console has no READ permission on it; {GET_ACCESS}", owner.phrase())]
        UnreadableMember { path: FactPath, owner: RecipeDirectory },

        /// The znode is both unreadable and protected. No policy rule can allow the action.
        #[refusal(NotAllowed, "{} Without READ permission, the console does not delete `{path}`; {GET_ACCESS}", protection.sentence())]
        UnreadableProtected { path: FactPath, protection: Protection },

        /// ZooKeeper withholds the stats of the znode and of its parent.
        #[refusal(NoAuth, "without READ permission on `{parent}`, the console would not notice if the znode was recreated; {GET_ACCESS}")]
        ParentUnreadable { parent: FactPath },

        #[refusal(NoAuth, "the console has no DELETE permission on the parent `{parent}`; {GET_ACCESS}")]
        ParentForbidsDeletion { parent: FactPath },

        #[refusal(NotAllowed, "`{path}` belongs to ZooKeeper and cannot be changed here")]
        ReservedByZookeeper { path: FactPath },

        #[refusal(NotAllowed, "`{path}` belongs to this console and cannot be changed here")]
        ReservedByConsole { path: FactPath },

        #[refusal(BadPath, "ZooKeeper refuses emoji and other characters beyond U+FFFF in a path; remove them from `{path}`")]
        UnsupportedCharacter { path: FactPath },

        /// The recipe forbids actions, usually because the znode belongs to another application.
        #[refusal(NotAllowed, "{}", protection.sentence())]
        ProtectedRecipe { protection: Protection },

        /// A declaration has `actions = false`.
        #[refusal(NotAllowed, "{}", protection.sentence())]
        ActionsOff { protection: Protection },

        /// The znode is a member of a lock or queue, so the actions for locks and queues must be
        /// used instead.
        #[refusal(NotAllowed, "{}", member_of_recipe(&path, &owner))]
        MemberOfRecipe { path: FactPath, owner: RecipeDirectory },

        #[refusal(NotAllowed, "{}", child_of_recipe(&owner))]
        ChildOfRecipe { owner: RecipeDirectory },

        #[refusal(NotAllowed, "{}", recipe_in_use(&directory))]
        RecipeInUse { directory: RecipeDirectory },

        #[refusal(NotEmpty, "`{path}` has children; delete the subtree to remove them too")]
        HasChildren { path: FactPath },

        #[refusal(DataTooLarge, "`{path}` has more than {max_znodes} znodes; delete it in parts")]
        SubtreeTooLarge { path: FactPath, max_znodes: u32 },

        #[refusal(
            NoAuth,
            "the console has no READ permission on `{path}` in this subtree. An administrator can delete that znode first if it has no \
             children. Otherwise {GET_ACCESS}"
        )]
        DescendantUnreadable { path: FactPath },

        #[refusal(LeftOut, "the console cannot act on `{path}`, because the znodes below `{top}` are left out; {CHANGE_LEAVE_OUT}")]
        InsideLeftOut { path: FactPath, top: FactPath },

        #[refusal(
            LeftOut,
            "the znodes below `{top}` are left out, so the console cannot delete, move or change a subtree that contains them; \
             {CHANGE_LEAVE_OUT}"
        )]
        ContainsLeftOut { top: FactPath },

        /// The subtree `top` is left out, and its name suggests that it is part of a recipe, such
        /// as the claims directory of a queue.
        #[refusal(
            LeftOut,
            "`{path}` may belong to a lock or queue that the console sees only in part, because the znodes below `{top}` are left out; \
             {CHANGE_LEAVE_OUT}"
        )]
        PartLeftOut { path: FactPath, top: FactPath },

        #[refusal(SameData, "`{path}` already has this data")]
        DataUnchanged { path: FactPath },

        #[refusal(DataTooLarge, "the data is {size} bytes long, but the limit is {} bytes", SetData::MAX_DATA)]
        NewDataTooLarge { size: u32 },

        #[refusal(NotAllowed, "the path is too deep: the console shows at most {max_depth} levels")]
        PathTooDeep { max_depth: u32 },

        #[refusal(Exists, "`{path}` already exists")]
        PathExists { path: FactPath },

        #[refusal(NotAllowed, "`{parent}` cannot have children, because it is an ephemeral znode of session {session}")]
        EphemeralParent { parent: FactPath, session: SessionId },

        #[refusal(BadRequest, "the TTL must be between 1 and {} milliseconds", CreateMode::MAX_TTL_MS)]
        BadTtl,

        #[refusal(NothingToRestore, "this action saved no znodes that could be restored")]
        NoSavedZnodes,

        #[refusal(Changed, "`{path}` was changed again, and restoring its old data would overwrite that change; edit the data instead")]
        EditedAgain { path: FactPath },

        #[refusal(Exists, "the deleted znode cannot be restored, because `{path}` exists again")]
        NameReused { path: FactPath },

        #[refusal(NotAllowed, "its parent `{parent}` no longer exists; create or restore it first")]
        ParentDeleted { parent: FactPath },

        #[refusal(
            NotAllowed,
            "it was inside the lock `{lock}`. Another client may hold the lock now, so restoring a znode there could result in two \
             holders. If it was a contender, its client must acquire the lock again"
        )]
        WasInsideLock { lock: FactPath },
    }
}

fact!(
    /// How a znode differs from the one that the operator saw.
    #[derive(Copy)]
    pub enum TargetChange {
        Recreated,
        Owner,
        Data,
        /// ZooKeeper withheld the stat then and shows it now, or the reverse.
        Access,
    }
);

fn target_changed(path: &FactPath, change: TargetChange) -> String {
    let path = path.text();
    let change = match change {
        TargetChange::Recreated => "it was deleted and recreated",
        TargetChange::Owner => "another session owns it",
        TargetChange::Data => "its data was changed",
        TargetChange::Access => "it has another ACL",
    };
    format!("`{path}` has changed since you opened it: {change}. Reload it, and try again")
}

fn member_of_recipe(path: &FactPath, owner: &RecipeDirectory) -> String {
    let path = path.text();
    let advice = match owner.kind {
        DirectoryKind::Group => "stop its client",
        DirectoryKind::Lock => "release it",
        DirectoryKind::Queue => "requeue, dead-letter or delete the item",
    };
    format!("`{path}` belongs to {}; {advice} instead", owner.phrase())
}

fn child_of_recipe(owner: &RecipeDirectory) -> String {
    let advice = match owner.kind {
        DirectoryKind::Queue => "add an item to the queue instead",
        DirectoryKind::Lock | DirectoryKind::Group => "create it elsewhere",
    };
    format!(
        "a new znode in {} could disturb its clients; {advice}",
        owner.phrase()
    )
}

fn recipe_in_use(directory: &RecipeDirectory) -> String {
    let phrase = directory.phrase();
    let state = match directory.kind {
        DirectoryKind::Queue => format!("an item of {phrase} is being processed"),
        DirectoryKind::Lock | DirectoryKind::Group => format!("{phrase} is held"),
    };
    format!("{state}; wait until its client is done, or stop the client")
}
