//! Reads `[[dead_letter]]`: the directories for the dead letters of queues.

use serde::Deserialize;
use zooscope_protocol::{PathPattern, ZnodePath, without_trailing_slash};

use super::{Error, invalid, parse_pattern};

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeadLetterTable {
    queue: String,
    to: String,
}

/// The templates for dead letter directories, each with the pattern of its queues. A queue without
/// a template uses a directory next to the queue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeadLetters(Vec<(PathPattern, String)>);

impl DeadLetters {
    const MAX_TABLES: usize = 100;
    const PLACEHOLDERS: [&str; 3] = ["{path}", "{parent}", "{name}"];

    pub(super) fn parse(tables: Vec<DeadLetterTable>) -> Result<Self, Error> {
        if tables.len() > Self::MAX_TABLES {
            return invalid(
                "dead_letter",
                format!("there can be at most {} tables", Self::MAX_TABLES),
            );
        }

        let parse = |DeadLetterTable { queue, to }| {
            let pattern = parse_pattern("dead_letter.queue", without_trailing_slash(&queue))?;
            let to = without_trailing_slash(&to).to_owned();
            let sample = ZnodePath::parse("/a/b")
                .ok()
                .and_then(|sample| expand(&to, &sample));
            let placeholders: usize = Self::PLACEHOLDERS
                .iter()
                .map(|name| to.matches(name).count())
                .sum();
            // Each known placeholder has two braces, so any further brace belongs to an unknown
            // one.
            if sample.is_none() || to.matches(['{', '}']).count() != 2 * placeholders {
                let why = format!(
                    "`{to}` is not valid; write an absolute path, which can contain {{path}}, {{parent}} and {{name}} of the queue"
                );
                return invalid("dead_letter.to", why);
            }

            Ok((pattern, to))
        };

        tables
            .into_iter()
            .map(parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub fn directory_for(&self, queue: &ZnodePath) -> Option<ZnodePath> {
        self.0
            .iter()
            .find(|(pattern, _)| pattern.matches(queue))
            .and_then(|(_, to)| expand(to, queue))
    }
}

fn expand(template: &str, queue: &ZnodePath) -> Option<ZnodePath> {
    // For a queue directly below the root, `{parent}` expands to an empty string, not to a slash.
    let parent = queue.parent().filter(|parent| !parent.is_root());
    let parent = parent.as_ref().map_or("", |parent| parent.as_str());
    let path = template
        .replace("{path}", queue.as_str())
        .replace("{parent}", parent);
    ZnodePath::parse(&path.replace("{name}", queue.name())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(queue: &str, to: &str) -> DeadLetterTable {
        DeadLetterTable {
            queue: queue.to_owned(),
            to: to.to_owned(),
        }
    }

    #[test]
    fn first_matching_table_wins() {
        let dead_letters = DeadLetters::parse(vec![
            table("/billing/**", "/dead{path}"),
            table("/*", "{parent}/{name}-dead"),
            table("/a/*", "{parent}/{name}-dead"),
        ])
        .unwrap();

        let directory = |path: &str| {
            dead_letters
                .directory_for(&ZnodePath::parse(path).unwrap())
                .map(|path| path.as_str().to_owned())
        };

        assert_eq!(
            directory("/billing/eu/invoices").as_deref(),
            Some("/dead/billing/eu/invoices")
        );
        assert_eq!(directory("/queue").as_deref(), Some("/queue-dead"));
        assert_eq!(directory("/a/queue").as_deref(), Some("/a/queue-dead"));
        assert_eq!(directory("/b/queue"), None);
    }

    #[test]
    fn invalid_paths_name_their_key() {
        for (queue, to, key) in [
            ("billing", "/dead", "dead_letter.queue"),
            ("/billing", "dead", "dead_letter.to"),
            ("/billing", "/dead/{queue}", "dead_letter.to"),
            ("/billing", "/dead/{path}", "dead_letter.to"),
        ] {
            let error = DeadLetters::parse(vec![table(queue, to)])
                .unwrap_err()
                .to_string();
            assert!(error.contains(key), "{queue} {to}: {error}");
        }
    }
}
