//! Why actions on a znode, a lock or a queue are restricted.

use crate::fact::{FactPath, Verbatim, fact};

fact!(
    /// Why a change needs a rule of the policy. Each `description` is from the recipe.
    pub enum Protection {
        OtherSystem {
            description: Verbatim,
        },
        ContainsOtherSystem {
            path: FactPath,
            description: Verbatim,
        },
        /// The znode is a member of a directory whose recipe is only likely.
        LikelyMember {
            owner: RecipeDirectory,
        },
        ContainsLikelyInUse {
            directory: RecipeDirectory,
        },
        LikelyQueue {
            queue: FactPath,
        },
        /// The declaration `recipe` has `actions = false` for `path`.
        ActionsOff {
            path: FactPath,
            recipe: Verbatim,
            note: Option<Verbatim>,
        },
    }
);

fact!(
    /// A lock, group or queue.
    pub struct RecipeDirectory {
        pub kind: DirectoryKind,
        pub path: FactPath,
    }
);

fact!(
    /// The purpose of a directory. Semaphores and elections are locks.
    #[derive(Copy)]
    pub enum DirectoryKind {
        Lock,
        Group,
        Queue,
    }
);
