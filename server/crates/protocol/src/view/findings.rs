//! The queries for findings, their answers, and the redaction of these. Hidden findings are not counted.

use serde::{Deserialize, Serialize};

use crate::Finding;
use crate::finding::{FindingCode, FindingCount};
use crate::redact::{Reader, Redact, nothing_to_redact};

/// The findings, the worst first.
#[derive(Debug, Clone, Copy)]
pub struct FindingsQuery {
    /// `None` for all.
    pub code: Option<FindingCode>,
    /// The maximum number of rows.
    pub limit: usize,
}

/// The number of findings for each pair of code and severity.
#[derive(Debug, Clone, Copy)]
pub struct SeveritiesQuery;

/// The findings of one code, or all.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FindingList {
    /// The number of findings of the code, regardless of the limit.
    pub total: u32,
    /// The number of findings of each code.
    pub counts: Vec<FindingCount>,
    /// The worst first.
    pub rows: Vec<Finding>,
}

nothing_to_redact!(FindingCount);

impl Redact for FindingList {
    fn redact(&mut self, reader: &dyn Reader) {
        self.rows.redact(reader);
    }
}
