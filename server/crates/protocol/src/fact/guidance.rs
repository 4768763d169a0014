//! The console's statements about other software, each marked with whether a run of that software
//! has confirmed it.

use std::fmt;

/// A statement about other software, such as how it reacts to the loss of a znode. The variant says
/// whether we have confirmed the statement by running that software.
///
/// This is the only way to create a [`RecipeText`](super::RecipeText). It holds only constants, so
/// it cannot contain a path or the data of a znode.
///
/// Two variants have the fields `known` and `check`. `known` holds sentences that say what the
/// znode is, what a run showed, or what may be at risk, and may be empty. `check` completes the
/// sentence "Check …" by naming one of the application's own tools, and must not ask for a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guidance {
    /// Every effect and every step in the text was observed in a run of the real software, in this
    /// mode.
    Tried(&'static str),
    Untried {
        known: &'static str,
        /// The text that completes the sentence "We have not tried …".
        untried: &'static str,
        check: &'static str,
    },
    /// The tree shows that the application runs in a mode that none of our runs covered.
    UnknownMode {
        known: &'static str,
        check: &'static str,
    },
    /// The text describes a layout or a limitation of the console. It does not predict what other
    /// software does, and does not ask for a change.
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
