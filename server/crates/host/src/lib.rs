#![doc = include_str!("../README.md")]

pub mod certificates;
pub mod clock;
pub mod desktop;
pub mod failpoint;
pub mod resources;
pub mod retention;
pub mod schema;
pub mod secret;
pub mod socket_owner;
pub mod storage;

use std::borrow::Cow;

/// The error and its causes on one line.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(": ")
}

/// Quotes a text for a command that operators paste into a shell.
pub fn shell_word(text: &str) -> Cow<'_, str> {
    if text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
    {
        return text.into();
    }
    format!("'{}'", text.replace('\'', r"'\''")).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_does_not_interpret_names() {
        assert_eq!(shell_word("/app/a-1.x"), "/app/a-1.x");
        assert_eq!(shell_word("/a b/$(id)'"), r"'/a b/$(id)'\'''");
    }
}
