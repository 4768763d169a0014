//! Lists and counts the findings that a reader may see.

use std::collections::BTreeMap;

use zooscope_protocol::Finding;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::finding::FindingCount;
use zooscope_protocol::stream::view::{FindingList, FindingsQuery, SeveritiesQuery};

use super::{Query, all_findings};
use crate::judge::findings::finding_counts;
use crate::revision::Revision;
use crate::saturating_u32;

impl Query for FindingsQuery {
    type Answer = FindingList;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer {
        let mut findings = visible_findings(revision, reader);
        let counts = finding_counts(findings.iter().copied());
        findings.retain(|finding| self.code.is_none_or(|code| finding.code() == code));

        FindingList {
            total: saturating_u32(findings.len()),
            counts,
            rows: findings.into_iter().take(self.limit).cloned().collect(),
        }
    }
}

impl Query for SeveritiesQuery {
    type Answer = Vec<FindingCount>;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer {
        let mut counts = BTreeMap::new();
        for finding in visible_findings(revision, reader) {
            *counts
                .entry((finding.code(), finding.severity))
                .or_insert(0) += 1;
        }

        let rows = counts.into_iter();
        rows.map(|((code, severity), count)| FindingCount {
            code,
            severity,
            count,
        })
        .collect()
    }
}

fn visible_findings<'a>(revision: &'a Revision, reader: &dyn Reader) -> Vec<&'a Finding> {
    let is_unrestricted = reader.is_unrestricted();
    let all = all_findings(revision).iter();
    all.filter(|finding| is_unrestricted || finding.is_visible_to(reader))
        .collect()
}
