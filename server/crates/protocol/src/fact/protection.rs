//! Why actions on a znode, a lock or a queue are restricted.

use crate::Permission;
use crate::fact::{FactPath, RecipeText, Verbatim, fact, worded_fact};

worded_fact! {
    #[code(ProtectionCode)]
    /// Why actions are disabled, or need a rule of the policy that allows them by name.
    pub enum Protection {
        /// The znode belongs to an application such as Kafka. `fix` says what to do instead.
        #[sentence(fix.text().to_owned())]
        OtherApplication { application: Verbatim, fix: RecipeText },

        /// The console cannot tell whether an application owns the znode, because the znodes below
        /// `top` are left out. `application` is `None` if the owner could be any application.
        #[sentence(
            "It may belong to {}. The console cannot tell, because the znodes below `{top}` are \
             left out.",
            application .as_ref() .map_or("an application such as Kafka", |name| name.text())
        )]
        PossibleApplication { application: Option<Verbatim>, top: FactPath },

        /// The recipe forbids actions, and no known application owns the znode.
        #[sentence(description.text().to_owned())]
        ProtectedRecipe { description: RecipeText },

        /// The subtree contains the protected znode `path`. `protection` says why that znode is
        /// protected.
        #[sentence("The subtree contains `{path}`. {}", protection.sentence())]
        ContainsProtected { path: FactPath, protection: Box<Protection> },

        /// The znode is a member of a directory that only looks like a lock or queue: its recipe is
        /// likely, but not certain.
        #[sentence(
            "`{}` only looks like a {}, and its clients may fail if a member changes.",
            owner.path.text(),
            owner.kind.noun()
        )]
        LikelyMember { owner: RecipeDirectory },

        #[sentence(
            "The subtree contains `{}`, which looks like a {} in use.",
            directory.path.text(),
            directory.kind.noun()
        )]
        ContainsLikelyInUse { directory: RecipeDirectory },

        #[sentence(
            "`{queue}` only looks like a queue: other applications create the same layout, and \
             may react differently if an item moves."
        )]
        LikelyQueue { queue: FactPath },

        /// The declaration `recipe` has `actions = false` for `path`.
        #[sentence({
            let note = note.as_ref().map(|note| format!(" {}", note.text()));
            format!(
                "The setting `{}` disables actions on `{}`.{}",
                recipe.text(),
                path.text(),
                note.unwrap_or_default()
            )
        })]
        ActionsOff { path: FactPath, recipe: Verbatim, note: Option<Verbatim> },
    }
}

fact!(
    /// The policy rules that would lift a protection in one cluster. One rule is needed for each
    /// path, and each rule must allow all of the permissions.
    pub struct MissingRules {
        pub cluster: Verbatim,
        pub permissions: Vec<Permission>,
        pub paths: Vec<RulePath>,
    }
);

fact!(
    /// The pattern of a rule: `top`, then `/*` for each of the `levels`, then `/**` if it is
    /// `recursive`.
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

impl RecipeDirectory {
    pub(crate) fn phrase(&self) -> String {
        format!("the {} `{}`", self.kind.noun(), self.path.text())
    }
}

impl DirectoryKind {
    fn noun(self) -> &'static str {
        match self {
            Self::Lock => "lock",
            Self::Group => "group",
            Self::Queue => "queue",
        }
    }
}
