//! Translates filters of the audit log to SQL.

use rusqlite::types::Value;
use zooscope_protocol::action::audit::{AuditKind, AuditOutcome};
use zooscope_protocol::{Timestamp, ZnodePath};

/// The SQL condition for a path in a subtree. [`subtree_range`] returns its parameters.
const WITHIN: &str = "(path = ? OR path >= ? AND path < ?)";

/// Conditions that an entry must meet. `None` and empty lists match all entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// If set, only entries with a lower number than this match.
    pub after: Option<u64>,
    pub subject: Option<String>,
    /// A text that the author's name, subject or address must contain.
    pub who: Option<String>,
    pub kinds: Vec<AuditKind>,
    pub cluster: Option<String>,
    /// The entry must concern this znode or one below it.
    pub path: Option<ZnodePath>,
    /// The entry must be at or below one of these znodes. Evictions, freezes and mutes without a
    /// path match too, because they may concern any znode.
    pub concerns: Option<Vec<ZnodePath>>,
    pub outcome: Option<OutcomeFilter>,
    pub from: Option<Timestamp>,
    /// The end of the time range, exclusive.
    pub to: Option<Timestamp>,
    /// A text that must occur in any text field of the entry. The case of ASCII letters is ignored.
    pub text: Option<String>,
    /// Whether the search for `text` skips the details of entries. A match there would reveal what
    /// redaction removes from them.
    pub ignores_details: bool,
    /// Whether only the newest entry of each action matches.
    pub newest: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutcomeFilter {
    Is(AuditOutcome),
    /// Matches entries with any other outcome, and entries without an outcome.
    IsNot(AuditOutcome),
    /// Matches the last entry of each action that has no outcome yet.
    Open,
}

impl Filter {
    /// The SQL condition and its parameters.
    pub(super) fn to_sql(&self) -> (String, Vec<Value>) {
        const LAST: &str = "NOT EXISTS (SELECT 1 FROM log AS later WHERE later.audit_id = log.audit_id AND later.seq > log.seq)";

        let mut conditions: Vec<String> = Vec::new();
        let mut values: Vec<Value> = Vec::new();
        let mut add = |condition: &str, parameters: Vec<Value>| {
            conditions.push(condition.to_owned());
            values.extend(parameters);
        };

        if let Some(after) = self.after {
            add(
                "seq < ?",
                vec![i64::try_from(after).unwrap_or(i64::MAX).into()],
            );
        }

        if let Some(from) = self.from {
            add("at >= ?", vec![from.0.into()]);
        }
        if let Some(to) = self.to {
            add("at < ?", vec![to.0.into()]);
        }

        if let Some(subject) = &self.subject {
            add("subject = ?", vec![subject.clone().into()]);
        }
        if let Some(cluster) = &self.cluster {
            // The setting of a path may apply to all clusters, so such entries match every cluster.
            add(
                "(cluster = ? OR cluster = '*' AND kind = 'recipe' AND path IS NOT NULL)",
                vec![cluster.clone().into()],
            );
        }

        if !self.kinds.is_empty() {
            let placeholders = vec!["?"; self.kinds.len()].join(", ");
            add(
                &format!("kind IN ({placeholders})"),
                self.kinds
                    .iter()
                    .map(|kind| kind.to_string().into())
                    .collect(),
            );
        }

        if let Some(path) = self.path.as_ref().filter(|path| !path.is_root()) {
            add(WITHIN, subtree_range(path).to_vec());
        }
        if let Some((condition, parameters)) = self.concerns.as_deref().and_then(concerns_sql) {
            add(&condition, parameters);
        }

        match self.outcome {
            Some(OutcomeFilter::Open) => add(&format!("outcome IS NULL AND {LAST}"), Vec::new()),
            Some(OutcomeFilter::Is(outcome)) => {
                add("outcome = ?", vec![outcome.to_string().into()]);
            }
            Some(OutcomeFilter::IsNot(outcome)) => {
                add("outcome IS NOT ?", vec![outcome.to_string().into()]);
            }
            None => {}
        }

        if self.newest {
            add(LAST, Vec::new());
        }

        let author = ["who", "subject", "address"].as_slice();
        let texts = [
            "who", "subject", "address", "kind", "path", "reason", "ticket", "audit_id", "job",
            "detail",
        ];
        // `detail` is the last column, so `ignores_details` cuts off just that one.
        let texts = &texts[..texts.len() - usize::from(self.ignores_details)];

        for (text, columns) in [(&self.who, author), (&self.text, texts)] {
            if let Some(text) = text {
                let any: Vec<_> = columns
                    .iter()
                    .map(|column| format!(r"{column} LIKE ? ESCAPE '\'"))
                    .collect();
                let pattern = Value::Text(like_pattern(text));

                add(
                    &format!("({})", any.join(" OR ")),
                    vec![pattern; columns.len()],
                );
            }
        }

        let condition = if conditions.is_empty() {
            "TRUE".to_owned()
        } else {
            conditions.join(" AND ")
        };
        (condition, values)
    }
}

fn subtree_range(path: &ZnodePath) -> [Value; 3] {
    // `0` is the character after `/`, so this range contains exactly the descendants.
    [path.to_string(), format!("{path}/"), format!("{path}0")].map(Value::from)
}

/// Returns the SQL condition for the filter `concerns`. Returns `None` if the paths exclude
/// nothing, or if there are too many for one SQLite expression.
fn concerns_sql(paths: &[ZnodePath]) -> Option<(String, Vec<Value>)> {
    const MAX_PATHS: usize = 500;
    const WITHOUT_PATH: &str = "path IS NULL AND kind IN ('evict', 'freeze', 'mute')";

    if paths.len() > MAX_PATHS || paths.iter().any(ZnodePath::is_root) {
        return None;
    }

    let within = format!(" OR {WITHIN}").repeat(paths.len());
    let parameters = paths.iter().flat_map(subtree_range).collect();
    Some((format!("({WITHOUT_PATH}{within})"), parameters))
}

/// Returns the `LIKE` pattern that matches any value which contains the text.
fn like_pattern(text: &str) -> String {
    let escaped = text
        .replace('\\', r"\\")
        .replace('%', r"\%")
        .replace('_', r"\_");
    format!("%{escaped}%")
}
