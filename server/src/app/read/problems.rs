//! Answers requests for the list of problems, for one problem with its incidents, and for the
//! findings.

use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::{FindingsRequest, ProblemRequest, ProblemsRequest};
use zooscope_protocol::history::problem::{ProblemDetail, ProblemKey, ProblemList};
use zooscope_protocol::stream::view::{FindingList, FindingsQuery, ProblemFilter};
use zooscope_protocol::{Refusal, ZnodePath};

use super::incidents::with_actions;
use super::{Read, Source, check_limit};

impl Read for ProblemsRequest {
    async fn answer(self, source: Source) -> Result<ProblemList, Refusal> {
        let filter = ProblemFilter {
            open: self.open,
            code: self.code,
            severity: self.severity,
            path: self.path,
            query: self.q.unwrap_or_default(),
            limit: check_limit(self.limit, 100)? as u32,
        };

        Ok(source.visible.problems_at(self.at).await.list(&filter))
    }
}

impl Read for ProblemRequest {
    async fn answer(self, source: Source) -> Result<ProblemDetail, Refusal> {
        let problems = source.visible.problems_at(self.at).await;
        let history = problems.find(&ProblemKey(self.key));
        let mut history = history.ok_or(ReadRefusal::NoSuchProblem)?;

        let row = std::slice::from_mut(&mut history.row);
        source.visible.check_rows(row, &ZnodePath::root()).await;

        let newest = history.records.first().cloned();
        let incidents = with_actions(&source.context, history.records).await;

        // A problem that has just recurred has no incident yet.
        let current = newest.zip(incidents.first());
        let mut steps = match current {
            Some((record, incident)) if history.row.since.is_some() => {
                history.row.steps(&record.blockers, &incident.actions)
            }
            _ => history.row.steps(&[], &[]),
        };
        steps.retain(|step| self.at.is_none_or(|at| step.at <= at));

        Ok(ProblemDetail {
            explanation: history.row.finding.explanation(),
            problem: history.row,
            incidents,
            steps,
        })
    }
}

impl Read for FindingsRequest {
    async fn answer(self, source: Source) -> Result<FindingList, Refusal> {
        let query = FindingsQuery {
            code: self.code,
            limit: check_limit(self.limit, 500)?,
        };
        let mut list = source.visible.revision_at(self.at).await?.get(&query);

        // An error is ignored, because the state of the servers may not be recorded for this
        // moment, for example in a data directory.
        let ensemble = source
            .visible
            .ensemble_at(self.at)
            .await
            .unwrap_or_default();
        for finding in ensemble.findings.into_iter().rev() {
            list.insert(finding, &query);
        }
        Ok(list)
    }
}
