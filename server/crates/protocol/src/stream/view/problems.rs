//! The filter for the list of problems. The cluster crate builds that list, and not the model,
//! because the list includes problems that have ended, which the current revision no longer shows.

use serde::{Deserialize, Serialize};

use crate::history::problem::{ProblemRow, ProblemState};
use crate::{FindingCode, Severity, ZnodePath};

/// Selects problems. `None` and an empty text match all.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProblemFilter {
    /// If true, selects only open problems. If false, selects only problems that are not open.
    pub open: Option<bool>,
    /// Selects only the problems whose cause or one of whose symptoms has this code.
    pub code: Option<FindingCode>,
    /// The minimum severity of the listed problems.
    pub severity: Option<Severity>,
    /// Selects only the problems with a finding at or below this znode.
    pub path: Option<ZnodePath>,
    /// A part of the title, or of a client's name, address or session. Ignores case.
    pub query: String,
    /// The maximum number of rows, up to [`View::MAX_ROWS`](super::View::MAX_ROWS).
    pub limit: u32,
}

impl ProblemFilter {
    /// Returns a filter for the first `limit` problems in any state.
    pub fn first(limit: u32) -> Self {
        Self {
            open: None,
            code: None,
            severity: None,
            path: None,
            query: String::new(),
            limit,
        }
    }

    /// Returns whether a problem passes the filter. The limit is not considered.
    pub fn matches(&self, row: &ProblemRow) -> bool {
        let findings = || std::iter::once(&row.finding).chain(&row.symptoms);
        let has_code = |code| findings().any(|finding| finding.code() == code);
        let is_within = |within: &ZnodePath| {
            findings().any(|finding| finding.paths().any(|path| path.is_within(within)))
        };
        let is_open = row.state == ProblemState::Open;

        self.open.is_none_or(|open| is_open == open)
            && self.code.is_none_or(has_code)
            && self.severity.is_none_or(|min| row.finding.severity >= min)
            && self.path.as_ref().is_none_or(is_within)
            && (self.query.is_empty() || mentions(row, &self.query))
    }
}

fn mentions(row: &ProblemRow, text: &str) -> bool {
    let text = text.to_lowercase();
    let clients = row.clients.iter().flat_map(|client| {
        let session = client.session.map(|session| session.to_string());
        [client.name.clone(), client.address.clone(), session]
    });

    let mut texts = clients.flatten().chain([row.title.clone()]);
    texts.any(|own| own.to_lowercase().contains(&text))
}
