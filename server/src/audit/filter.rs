//! Translates filters of the audit log to SQL.

use rusqlite::types::Value;
use zooscope_protocol::action::audit::{AuditKind, AuditOutcome};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::jobs::{IS_NEWEST, IS_TRANSACTION, JOB_ID, action_kind};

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
    pub listed: Listed,
}

/// The entries that a filter chooses from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Listed {
    #[default]
    Entries,
    /// The newest entry of each action, and of each transaction of a job.
    Transactions,
    /// The newest entry of each action and of each job.
    Actions,
}

/// SQL conditions that must all hold, with their parameters.
#[derive(Default)]
struct Conditions {
    sql: Vec<String>,
    values: Vec<Value>,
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
    ///
    /// In the list of actions, a job also matches through its transactions, which can be at other
    /// times, paths and clusters. Its kind and its final outcome are its own.
    pub(super) fn to_sql(&self) -> (String, Vec<Value>) {
        let mut all = self.own_conditions();
        let shared = self.shared_conditions();
        let matches = shared.joined();

        if self.listed == Listed::Actions && !shared.sql.is_empty() {
            let jobs = format!("SELECT {JOB_ID} FROM log WHERE job IS NOT NULL AND {matches}");
            all.add(
                format!("({matches} OR job IS NOT NULL AND audit_id IN ({jobs}))"),
                [&shared.values[..]; 2].concat(),
            );
        } else {
            all.add(matches, shared.values);
        }

        (all.joined(), all.values)
    }

    /// Returns the conditions that the listed entry itself must meet.
    fn own_conditions(&self) -> Conditions {
        let mut all = Conditions::default();
        if let Some(after) = self.after {
            all.add("seq < ?", [i64::try_from(after).unwrap_or(i64::MAX)]);
        }
        if let Some(subject) = &self.subject {
            all.add("subject = ?", [subject.clone()]);
        }

        match self.listed {
            Listed::Entries => {}
            Listed::Transactions => {
                all.require(format!("{IS_NEWEST} AND (job IS NULL OR {IS_TRANSACTION})"));
            }
            Listed::Actions => {
                all.require(format!(
                    "{IS_NEWEST} AND (job IS NULL OR audit_id = {JOB_ID})"
                ));
            }
        }

        if !self.kinds.is_empty() {
            let list = vec!["?"; self.kinds.len()].join(", ");
            let kinds = self.kinds.iter().map(ToString::to_string);
            all.add(
                format!("(kind IN ({list}) OR {} IN ({list}))", action_kind()),
                kinds.clone().chain(kinds),
            );
        }

        match self.outcome {
            None | Some(OutcomeFilter::Open | OutcomeFilter::Is(AuditOutcome::Unknown)) => {}
            Some(OutcomeFilter::Is(outcome)) => all.add("outcome = ?", [outcome.to_string()]),
            Some(OutcomeFilter::IsNot(outcome)) => {
                all.add("outcome IS NOT ?", [outcome.to_string()]);
            }
        }
        all
    }

    /// Returns the conditions that a transaction can meet for its job.
    fn shared_conditions(&self) -> Conditions {
        let mut all = Conditions::default();
        if let Some(from) = self.from {
            all.add("at >= ?", [from.0]);
        }
        if let Some(to) = self.to {
            all.add("at < ?", [to.0]);
        }

        if let Some(cluster) = &self.cluster {
            // The setting of a path may apply to all clusters, so such entries match every cluster.
            all.add(
                "(cluster = ? OR cluster = '*' AND kind = 'recipe' AND path IS NOT NULL)",
                [cluster.clone()],
            );
        }
        if let Some(path) = self.path.as_ref().filter(|path| !path.is_root()) {
            all.add(WITHIN, subtree_range(path));
        }
        if let Some((condition, parameters)) = self.concerns.as_deref().and_then(concerns_sql) {
            all.add(condition, parameters);
        }

        match self.outcome {
            Some(OutcomeFilter::Open) => all.require(format!("outcome IS NULL AND {IS_NEWEST}")),
            Some(OutcomeFilter::Is(AuditOutcome::Unknown)) => {
                all.require("outcome = 'unknown'");
                if self.listed == Listed::Actions {
                    all.require(IS_NEWEST);
                }
            }
            _ => {}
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

                all.add(
                    format!("({})", any.join(" OR ")),
                    vec![like_pattern(text); columns.len()],
                );
            }
        }
        all
    }
}

impl Conditions {
    fn require(&mut self, condition: impl Into<String>) {
        self.sql.push(condition.into());
    }

    fn add(&mut self, condition: impl Into<String>, values: impl IntoIterator<Item: Into<Value>>) {
        self.require(condition);
        self.values.extend(values.into_iter().map(Into::into));
    }

    fn joined(&self) -> String {
        match self.sql.is_empty() {
            true => "TRUE".to_owned(),
            false => self.sql.join(" AND "),
        }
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
