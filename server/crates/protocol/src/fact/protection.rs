//! Why actions on a znode, a lock or a queue are restricted.

use crate::Permission;
use crate::fact::{FactPath, RecipeText, Verbatim, fact};

fact!(
    #[code(ProtectionCode)]
    /// Why actions are disabled, or need a rule of the policy that allows them by name.
    pub enum Protection {
        /// The znode belongs to an application such as Kafka. `fix` says what to do instead.
        OtherApplication {
            application: Verbatim,
            fix: RecipeText,
        },
        /// The znodes that would show whether an application owns the znode are left out below `top`. `application` is `None` if it can
        /// be any.
        PossibleApplication {
            application: Option<Verbatim>,
            top: FactPath,
        },
        /// The recipe forbids actions, and no known application owns the znode.
        ProtectedRecipe {
            description: RecipeText,
        },
        /// `protection` is that of `path`, which is inside the subtree.
        ContainsProtected {
            path: FactPath,
            protection: Box<Protection>,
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
    /// The rules that would lift a protection in one cluster: one for each path, and each with all of the permissions.
    pub struct MissingRules {
        pub cluster: Verbatim,
        pub permissions: Vec<Permission>,
        pub paths: Vec<RulePath>,
    }
);

fact!(
    /// The pattern of a rule: `top`, then `/*` for each of the `levels`, then `/**` if it is `recursive`.
    pub struct RulePath {
        pub top: FactPath,
        pub levels: u32,
        pub recursive: bool,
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
