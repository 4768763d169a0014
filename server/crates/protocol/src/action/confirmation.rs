//! The text that an operator types before a plan is executed.

use serde::{Deserialize, Serialize};

use crate::fact::{Statement, worded_fact};
#[cfg(feature = "facts")]
use crate::text::escape::escape_invisible;

/// The text that the operator types to confirm. It never comes from the data of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Confirmation {
    /// A description of the text, such as `the name of the lock`.
    pub what: Statement<Prompt>,
    /// The expected text, ignoring case.
    pub expected: String,
}

worded_fact! {
    #[code(PromptCode)]
    /// The text that the operator must type. Its sentence is a noun phrase, which can follow
    /// "Type".
    #[derive(Copy)]
    pub enum Prompt {
        #[sentence("the name of the lock")]
        LockName,

        #[sentence("the name of the queue")]
        QueueName,

        /// The name of the item. This prompt occurs only in audit entries of older versions.
        #[sentence("the name of the item")]
        ItemName,

        #[sentence("the name of the znode")]
        ZnodeName,

        /// The first characters of a very long name.
        #[sentence("the start of the name")]
        NameStart,

        /// The word `blank`, which stands in for a name that consists only of spaces.
        #[sentence("the word blank, which stands for a name of only spaces")]
        BlankName,

        #[sentence("the number of items")]
        ItemCount,

        #[sentence("the number of znodes")]
        ZnodeCount,

        /// The last 8 digits of the evicted session.
        #[sentence("the last 8 digits of the session ID")]
        SessionDigits,

        /// The last 8 digits of the session that has taken the item. Only in the audit entries of
        /// older versions.
        #[sentence("the last 8 digits of the consumer's session ID")]
        ConsumerDigits,

        /// The fallback for a prompt whose fact is no longer available.
        #[sentence("the expected text")]
        Unknown,
    }
}

impl Confirmation {
    /// Asks the operator to type a name. Invisible characters must be typed in the escaped form in
    /// which they are shown, so that a similar-looking name is not accepted. If the name is very
    /// long, only its start must be typed. If it consists only of spaces, the word `blank` must be
    /// typed.
    #[cfg(feature = "facts")]
    pub fn by_name(prompt: Prompt, name: &str) -> Self {
        const MAX_NAME_CHARS: usize = 100;
        const START_CHARS: usize = 20;

        let text = single_spaced(&escape_invisible(name));
        let (prompt, expected) = if text.is_empty() && !name.is_empty() {
            (Prompt::BlankName, "blank".to_owned())
        } else if text.chars().count() > MAX_NAME_CHARS {
            let start: String = text.chars().take(START_CHARS).collect();
            (Prompt::NameStart, single_spaced(&start))
        } else {
            (prompt, text)
        };

        Self {
            what: prompt.into(),
            expected,
        }
    }

    /// Asks for a number, in decimal digits without separators.
    #[cfg(feature = "facts")]
    pub fn by_count(prompt: Prompt, count: usize) -> Self {
        Self::by_name(prompt, &count.to_string())
    }

    /// Returns whether the typed text is the expected one. Leading and trailing spaces are ignored,
    /// and so are the kind and the number of spaces between words.
    pub fn accepts(&self, typed: &str) -> bool {
        !self.expected.is_empty() && single_spaced(typed).eq_ignore_ascii_case(&self.expected)
    }
}

/// Collapses each run of white space into one space, because a user cannot see how many spaces a
/// name has, or of which kind.
fn single_spaced(text: &str) -> String {
    let mut spaced = String::new();
    for word in text.split_whitespace() {
        if !spaced.is_empty() {
            spaced.push(' ');
        }
        spaced.push_str(word);
    }
    spaced
}

#[cfg(all(test, feature = "facts"))]
mod tests {
    use super::*;

    #[test]
    fn odd_names_ask_for_text_that_can_be_typed() {
        let long = format!("{} {}", "é".repeat(19), "x".repeat(5_000));
        for (name, prompt, typed) in [
            (" rule a ", Prompt::ZnodeName, "rule a"),
            ("a\u{a0} b\u{3000}", Prompt::ZnodeName, "a b"),
            ("a\u{2028}", Prompt::ZnodeName, "a\\u{2028}"),
            ("  ", Prompt::BlankName, "blank"),
            (&long, Prompt::NameStart, &"é".repeat(19)),
        ] {
            let confirm = Confirmation::by_name(Prompt::ZnodeName, name);
            assert_eq!(
                (confirm.what.fact(), &*confirm.expected),
                (Some(&prompt), typed)
            );
            assert!(confirm.accepts(typed) && !confirm.accepts(""), "{typed}");
        }
    }

    #[test]
    fn empty_expectation_is_never_confirmed() {
        let confirm = |expected| Confirmation::by_name(Prompt::ZnodeName, expected);
        assert!(!confirm("").accepts(""));
        assert!(confirm("ebb00147").accepts(" EBB00147 "));
        assert!(!confirm("ebb00147").accepts("ebb00148"));
    }
}
