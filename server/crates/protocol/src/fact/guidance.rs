//! What the console says about other software, together with whether a run has shown it.

use std::fmt;

/// The only source of a [`RecipeText`](super::RecipeText). It holds only constants, so it cannot contain a path or data of a znode.
///
/// `known` is sentences on what the znode is, what a run showed, or what may be at risk. It may be empty. `check` completes "Check …" with
/// one of the application's own tools, and asks for no change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guidance {
    /// A run of the real software, in this mode, showed each effect and each step that it names.
    Tried(&'static str),
    Untried {
        known: &'static str,
        /// Completes "We have not tried …".
        untried: &'static str,
        check: &'static str,
    },
    /// The tree shows a mode of the application that no run had.
    UnknownMode {
        known: &'static str,
        check: &'static str,
    },
    /// A layout, or a limit of the console. It neither predicts what other software does nor asks to change it.
    Description(&'static str),
}

impl fmt::Display for Guidance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (known, limit, check) = match *self {
            Self::Tried(text) | Self::Description(text) => return f.write_str(text),
            Self::Untried {
                known,
                untried,
                check,
            } => (known, format!("We have not tried {untried}."), check),
            Self::UnknownMode { known, check } => {
                let limit = "We do not know this mode of the application, so we have no advice.";
                (known, limit.to_owned(), check)
            }
        };

        let space = if known.is_empty() { "" } else { " " };
        write!(f, "{known}{space}{limit} Check {check}.")
    }
}
