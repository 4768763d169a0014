//! The titles of problems.

use zooscope_protocol::FindingCode;

/// A title of at most six words.
pub fn problem_name(code: FindingCode) -> String {
    let (name, _) = code.names();

    let mut letters = name.chars();
    let initial = letters.next().unwrap_or_default().to_ascii_uppercase();
    format!("{initial}{}", letters.as_str())
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator as _;

    use super::*;

    #[test]
    fn problem_names_have_at_most_six_words() {
        for name in FindingCode::iter().map(problem_name) {
            assert!(name.split(' ').count() <= 6, "{name}");
        }
    }
}
