//! Finds the UTC timestamps in messages of the server.

use zooscope_protocol::Timestamp;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextPart<'a> {
    Text(&'a str),
    /// Milliseconds since 1970.
    Timestamp(i64),
}

const EXAMPLE: &str = "2026-01-31 12:00:00 UTC";
const ZONE: &str = " UTC";

pub fn split_timestamps(sentence: &str) -> Vec<TextPart<'_>> {
    let mut parts = Vec::new();
    let mut rest = sentence;
    // The loop looks for each " UTC", and tries to parse the text just before it, which has the
    // fixed length of `EXAMPLE`. `from` is the offset in `rest` at which the search continues after
    // a " UTC" that ends no timestamp.
    let mut from = 0;

    while let Some(index) = rest[from..].find(ZONE) {
        let end = from + index + ZONE.len();
        let start = end.checked_sub(EXAMPLE.len());
        let timestamp = start.and_then(|start| Some((start, rest.get(start..end)?.parse().ok()?)));

        match timestamp {
            Some((start, Timestamp(millis))) => {
                parts.extend([TextPart::Text(&rest[..start]), TextPart::Timestamp(millis)]);
                rest = &rest[end..];
                from = 0;
            }
            None => from = end,
        }
    }

    parts.push(TextPart::Text(rest));
    parts.retain(|part| *part != TextPart::Text(""));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_found() {
        let at = Timestamp(1_769_860_800_000);
        let sentence = format!("ann holds this since {at:#}, and bob since {at:#}");
        let first = TextPart::Text("ann holds this since ");
        let timestamp = TextPart::Timestamp(at.0);
        assert_eq!(
            split_timestamps(&sentence),
            [
                first,
                timestamp,
                TextPart::Text(", and bob since "),
                timestamp
            ]
        );
        assert_eq!(split_timestamps(&format!("{at:#}")), [timestamp]);
    }

    #[test]
    fn invalid_timestamps_stay_text() {
        for text in [
            "",
            "UTC",
            " UTC",
            "since 2026-13-31 12:00:00 UTC",
            "since äöüäöüäöüäöü UTC",
            "2026-01-31 UTC ä UTC",
        ] {
            let expected: Vec<_> = Some(text)
                .filter(|text| !text.is_empty())
                .map(TextPart::Text)
                .into_iter()
                .collect();
            assert_eq!(split_timestamps(text), expected, "{text}");
        }
    }
}
