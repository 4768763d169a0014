//! The text that an operator types before a plan is executed.

use serde::{Deserialize, Serialize};

#[cfg(feature = "facts")]
use crate::escape::escape_invisible;
use crate::fact::{Statement, fact};

/// The text that the operator types to confirm. It never comes from the data of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Confirmation {
    /// A description of the text, such as `the name of the lock`.
    pub what: Statement<Prompt>,
    /// The expected text, ignoring case.
    pub expected: String,
}

fact!(
    #[code(PromptCode)]
    /// The text that the operator must type.
    #[derive(Copy)]
    pub enum Prompt {
        LockName,
        QueueName,
        ItemName,
        ZnodeName,
        ItemCount,
        ZnodeCount,
        TransactionCount,
        /// The last 8 digits of the evicted session.
        SessionDigits,
        /// The last 8 digits of the session that has taken the item.
        ConsumerDigits,
        /// Only in old audit entries, which have no code.
        Unknown,
    }
);

impl Confirmation {
    /// Asks for a name. Invisible characters must be typed as they are shown, in their escaped form, so that a similar name does
    /// not confirm it.
    #[cfg(feature = "facts")]
    pub fn by_name(prompt: Prompt, name: &str) -> Self {
        Self {
            what: prompt.into(),
            expected: escape_invisible(name),
        }
    }

    /// Asks for a number, in decimal digits without separators.
    #[cfg(feature = "facts")]
    pub fn by_count(prompt: Prompt, count: usize) -> Self {
        Self::by_name(prompt, &count.to_string())
    }

    /// Whether a typed text is the expected one. Spaces around it are ignored.
    pub fn accepts(&self, typed: &str) -> bool {
        !self.expected.is_empty() && typed.trim().eq_ignore_ascii_case(&self.expected)
    }
}

#[cfg(all(test, feature = "facts"))]
mod tests {
    use super::*;

    #[test]
    fn empty_expectation_is_never_confirmed() {
        let confirm = |expected| Confirmation::by_name(Prompt::ZnodeName, expected);
        assert!(!confirm("").accepts(""));
        assert!(confirm("ebb00147").accepts(" EBB00147 "));
        assert!(!confirm("ebb00147").accepts("ebb00148"));
    }
}
