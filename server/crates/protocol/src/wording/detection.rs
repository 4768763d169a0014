//! The sentences that explain why the console considers a directory a lock or a queue.

use super::Wording;
use crate::fact::Verbatim;
use crate::tree::recipe::DetectionReason;

impl Wording for DetectionReason {
    fn sentence(&self) -> String {
        match self {
            Self::Layout { libraries, layout } => {
                let libraries: Vec<&str> = libraries.iter().map(Verbatim::text).collect();
                format!(
                    "It has the layout of {}: {}",
                    libraries.join(" or "),
                    layout.text()
                )
            }
            Self::Handovers => {
                "The console has seen it change hands like a lock at least ten times.".to_owned()
            }
            Self::ItemsLeftInOrder => {
                "The console has seen at least ten of its items leave in order.".to_owned()
            }
            Self::Stated => "A setting says what it is.".to_owned(),
            Self::Declared {
                recipe,
                path,
                members,
            } => format!(
                "A setting declares it as `{}`: the path matches `{}`, and its members are named `{}`.",
                recipe.text(),
                path.text(),
                members.text()
            ),
        }
    }
}
