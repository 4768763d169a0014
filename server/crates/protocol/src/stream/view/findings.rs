//! The queries for findings, their answers, and the redaction of those answers. Findings that are
//! hidden from the reader are not counted.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::Finding;
use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::finding::{FindingCode, FindingCount};

/// The findings, the worst first.
#[derive(Debug, Clone, Copy)]
pub struct FindingsQuery {
    /// Selects only the findings with this code. `None` selects all findings.
    pub code: Option<FindingCode>,
    /// The maximum number of rows.
    pub limit: usize,
}

/// The number of findings for each pair of code and severity.
#[derive(Debug, Clone, Copy)]
pub struct SeveritiesQuery;

/// The findings of one code, or all.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FindingList {
    /// The number of findings of the code, regardless of the limit.
    pub total: u32,
    /// The number of findings of each code.
    pub counts: Vec<FindingCount>,
    /// The findings, the worst first.
    pub rows: Vec<Finding>,
}

impl FindingList {
    /// Adds a finding that does not come from the znodes, such as one about a server, to this
    /// answer of `query`. The finding is always counted in `counts`. If it passes the query's
    /// filter, it also becomes the first row of its severity.
    pub fn insert(&mut self, finding: Finding, query: &FindingsQuery) {
        let code = finding.code();
        let severity = finding.severity;

        match self.counts.iter_mut().find(|known| known.code == code) {
            Some(known) => {
                known.count += 1;
                known.severity = known.severity.max(severity);
            }
            None => self.counts.push(FindingCount {
                code,
                severity,
                count: 1,
            }),
        }
        self.counts
            .sort_by_key(|count| Reverse((count.severity, count.count)));

        if query.code.is_none_or(|wanted| wanted == code) {
            let index = self.rows.partition_point(|row| row.severity > severity);
            self.rows.insert(index, finding);
            self.rows.truncate(query.limit);
            self.total += 1;
        }
    }
}

nothing_to_redact!(FindingCount);

impl Redact for FindingList {
    fn redact(&mut self, reader: &dyn Reader) {
        self.rows.redact(reader);
    }
}
