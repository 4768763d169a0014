use crate::action::refusal::{TargetChange, ZnodeRefusal};
use crate::action::{CreateMode, SetData};
use crate::fact::FactPath;
use crate::protection::{DirectoryKind, RecipeDirectory};
use crate::wording::Wording;

impl Wording for ZnodeRefusal {
    fn sentence(&self) -> String {
        match self {
            Self::TargetDeleted { path } => format!(
                "the znode `{}` no longer exists, so there is nothing to do",
                path.text()
            ),
            Self::TargetChanged { path, change } => target_changed(path, *change),
            Self::TargetUnreadable { path } => format!(
                "the console cannot act on `{}`, because it has no READ permission there",
                path.text()
            ),
            Self::ReservedByZookeeper { path } => format!(
                "`{}` belongs to ZooKeeper and cannot be changed here",
                path.text()
            ),
            Self::ReservedByConsole { path } => format!(
                "`{}` belongs to this console and cannot be changed here",
                path.text()
            ),
            Self::ProtectedRecipe { protection } | Self::ActionsOff { protection } => {
                protection.sentence()
            }
            Self::MemberOfRecipe { path, owner } => member_of_recipe(path, owner),
            Self::ChildOfRecipe { owner } => child_of_recipe(owner),
            Self::RecipeInUse { directory } => recipe_in_use(directory),
            Self::HasChildren { path } => format!(
                "`{}` has children; use `delete_tree` to delete them too",
                path.text()
            ),
            Self::SubtreeTooLarge { path, max_znodes } => format!(
                "`{}` has more than {max_znodes} znodes; delete it in parts",
                path.text()
            ),
            Self::DescendantUnreadable { path } => format!(
                "the console has no READ permission for `{}`, so it could not restore it",
                path.text()
            ),
            Self::DataUnchanged { path } => format!("`{}` already has this data", path.text()),
            Self::NewDataTooLarge { size } => format!(
                "the data has {size} bytes, but at most {} are allowed",
                SetData::MAX_DATA
            ),
            Self::PathTooDeep { max_depth } => {
                format!("the console does not show znodes below level {max_depth}")
            }
            Self::PathExists { path } => format!("`{}` already exists", path.text()),
            Self::EphemeralParent { parent, session } => format!(
                "`{}` is an ephemeral znode of session {session}, which cannot have children",
                parent.text()
            ),
            Self::BadTtl => format!("`ttl` must be 1 to {} milliseconds", CreateMode::MAX_TTL_MS),
            Self::NoSavedZnodes => "this action saved no znodes that could be restored".into(),
            Self::EditedAgain { path } => format!(
                "`{}` was changed again, and restoring its old data would overwrite that change; edit the data instead",
                path.text()
            ),
            Self::NameReused { path } => format!(
                "`{}` exists, so the deleted znode cannot be restored with its name",
                path.text()
            ),
            Self::ParentDeleted { parent } => format!(
                "its parent `{}` no longer exists; create or restore it first",
                parent.text()
            ),
            Self::WasInsideLock { lock } => format!(
                "it was inside the lock `{}`. Another client may hold the lock now, so restoring a znode there could result \
                 in two holders. If it was a contender, its client must acquire the lock again",
                lock.text()
            ),
        }
    }
}

fn target_changed(path: &FactPath, change: TargetChange) -> String {
    let path = path.text();
    let change = match change {
        TargetChange::Recreated => "it was deleted and recreated",
        TargetChange::Owner => "another session owns it",
        TargetChange::Data => "its data was changed",
    };
    format!("`{path}` has changed since you opened it: {change}. Reload it, and plan again")
}

fn member_of_recipe(path: &FactPath, owner: &RecipeDirectory) -> String {
    let path = path.text();
    let advice = match owner.kind {
        DirectoryKind::Group => "stop its client",
        DirectoryKind::Lock => "use the action `release`",
        DirectoryKind::Queue => "use the actions `requeue`, `give_back`, `dead_letter` or `delete`",
    };
    format!("`{path}` belongs to {}; {advice} instead", owner.phrase())
}

fn child_of_recipe(owner: &RecipeDirectory) -> String {
    let advice = match owner.kind {
        DirectoryKind::Queue => "use the action `put`",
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
