//! Problems, with their findings and incidents.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::redact::{Reader, Redact, already_restricted};
use crate::history::problem::{ProblemDetail, ProblemList};
use crate::history::{Incident, IncidentPage};
use crate::stream::view::FindingList;
use crate::{FindingCode, Severity, Timestamp, ZnodePath};

/// Lists the open problems, the most harmful first, followed by the other problems.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProblemsRequest {
    /// If true, returns only open problems. If false, returns only problems that are not open.
    pub open: Option<bool>,
    /// Selects only the problems whose cause or one of whose symptoms has this code.
    pub code: Option<FindingCode>,
    /// The minimum severity of the listed problems.
    pub severity: Option<Severity>,
    /// Returns only the problems at or below this znode.
    pub path: Option<ZnodePath>,
    /// A part of the title, or of a client's name, address or session.
    pub q: Option<String>,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
    /// The maximum number of rows, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
}

impl Request for ProblemsRequest {
    const PATH: &str = "/clusters/{cluster}/problems";
    type Answer = ProblemList;
}

/// One problem with its incidents. With `Accept: text/markdown`, the answer is its report.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProblemRequest {
    /// The key of the problem. The key of a symptom selects the problem that causes it. A key such
    /// as `incident:17` selects that incident instead of the newest.
    pub key: String,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for ProblemRequest {
    const PATH: &str = "/clusters/{cluster}/problems/at";
    type Answer = ProblemDetail;
}

/// The findings, the worst first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FindingsRequest {
    pub code: Option<FindingCode>,
    /// The maximum number of rows, 1 to 10,000. The default is 500.
    pub limit: Option<u32>,
    /// A time in the past. The default is now.
    pub at: Option<Timestamp>,
}

impl Request for FindingsRequest {
    const PATH: &str = "/clusters/{cluster}/findings";
    type Answer = FindingList;
}

/// A page of incidents, the newest first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct IncidentsRequest {
    /// If true, returns only open incidents. If false, returns only incidents that are not open.
    pub open: Option<bool>,
    /// Returns only the incidents at or below this znode.
    pub path: Option<ZnodePath>,
    /// The value of `next` from the previous page.
    pub before: Option<u64>,
    /// The maximum number of rows, 1 to 10,000. The default is 100.
    pub limit: Option<u32>,
}

impl Request for IncidentsRequest {
    const PATH: &str = "/clusters/{cluster}/incidents";
    type Answer = IncidentPage;
}

/// One incident. With `Accept: text/markdown`, the answer is the report of its problem.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct IncidentRequest {
    pub id: String,
}

impl Request for IncidentRequest {
    const PATH: &str = "/clusters/{cluster}/incidents/{id}";
    type Answer = Incident;
}

// Causes and incidents are redacted before they are grouped into problems.
already_restricted!(ProblemList);

impl Redact for ProblemDetail {
    fn redact(&mut self, reader: &dyn Reader) {
        self.incidents.redact(reader);
    }
}

impl Redact for IncidentPage {
    fn redact(&mut self, reader: &dyn Reader) {
        self.items.redact(reader);
    }
}

impl Redact for Incident {
    fn redact(&mut self, reader: &dyn Reader) {
        self.finding.statement.redact(reader);
        self.actions.redact(reader);
    }
}
