//! Finds ephemeral znodes that exist, but are missing from their parent's list of children. The
//! suspects are the znodes that `dump` reports and that the mirrored tree lacks. Each suspect is
//! then checked with ordinary reads.

use std::sync::Arc;

use zooscope_model::{Revision, SessionReport};
use zooscope_protocol::cluster::ensemble::CheckGap;
use zooscope_protocol::fact::{FactPath, Verbatim};
use zooscope_protocol::finding::ensemble;
use zooscope_protocol::tree::session::SourceProblemCode;
use zooscope_protocol::{Finding, FindingScope, SessionId, Severity, ZnodePath, Zxid};

use crate::zookeeper::{Error, SessionHandle};

/// Each step checks this many suspects, and this many confirmed znodes.
const MAX_CHECKS: usize = 10;
const MAX_CONFIRMED: usize = 100;

#[derive(Debug)]
pub(super) struct UnlistedZnodes {
    report: Arc<SessionReport>,
    /// The znodes that may be unlisted. They are checked from the end of the list, which has the
    /// znodes that appeared in two consecutive reports, because most others are just short-lived.
    suspects: Vec<(ZnodePath, SessionId)>,
    /// The znodes that are confirmed as unlisted. They are checked again in rotation, starting with
    /// the first.
    confirmed: Vec<UnlistedZnode>,
    /// The reason why the check cannot run at present, if there is one.
    gap: Option<CheckGap>,
}

#[derive(Debug)]
struct UnlistedZnode {
    path: ZnodePath,
    owner: SessionId,
    server: String,
}

impl UnlistedZnodes {
    pub(super) fn new() -> Self {
        Self {
            report: Arc::default(),
            suspects: Vec::new(),
            confirmed: Vec::new(),
            gap: Some(CheckGap::Pending),
        }
    }

    /// Marks the check as pending again after a reconnect, because the new session may be on a
    /// server that has restarted.
    pub(super) fn interrupt(&mut self) {
        self.gap = Some(CheckGap::Pending);
    }

    /// Returns a finding for each confirmed znode. If there is none, but the check cannot run or
    /// still has suspects, the reason is returned as the error.
    pub(super) fn findings(&self) -> Result<Vec<Finding>, CheckGap> {
        let gap = self
            .gap
            .or(self.suspects.first().map(|_| CheckGap::Pending));
        if self.confirmed.is_empty()
            && let Some(gap) = gap
        {
            return Err(gap);
        }

        let mut findings: Vec<Finding> =
            self.confirmed.iter().map(UnlistedZnode::finding).collect();
        findings.sort_by(|one, other| one.members.cmp(&other.members));
        Ok(findings)
    }

    /// Checks the next few suspects and confirmed znodes. If there are none, no request is sent.
    pub(super) async fn step(
        &mut self,
        session: &SessionHandle,
        revision: &Revision,
    ) -> Result<(), Error> {
        // A confirmed znode is cleared once it appears in the mirrored tree, but only if the
        // console is still connected to the server on which it was found. The fault belongs to that
        // one server, so another server that lists the znode proves nothing.
        let server = session
            .server()
            .map(|server| server.to_string())
            .unwrap_or_default();
        self.confirmed
            .retain(|known| known.server != server || revision.tree.get(&known.path).is_none());

        // Check the first confirmed znode and move it to the end of the list. If it no longer
        // exists, remove it from there.
        for _ in 0..self.confirmed.len().min(MAX_CHECKS) {
            let exists = session.exists(&self.confirmed[0].path).await?;
            self.confirmed.rotate_left(1);
            if !exists {
                self.confirmed.pop();
            }
        }

        let report = &revision.session_report;
        if report.at != self.report.at
            || report.unmirrored != self.report.unmirrored
            || report.sources != self.report.sources
        {
            self.take_suspects(report);
        }

        let is_confirmed =
            |path: &ZnodePath| self.confirmed.iter().any(|known| known.path == *path);
        self.suspects
            .retain(|(path, _)| revision.tree.get(path).is_none() && !is_confirmed(path));

        for _ in 0..MAX_CHECKS.min(MAX_CONFIRMED - self.confirmed.len()) {
            let Some((path, owner)) = self.suspects.pop() else {
                break;
            };
            match is_unlisted(session, &path).await {
                Ok(true) => self.confirmed.push(UnlistedZnode {
                    path,
                    owner,
                    server: server.clone(),
                }),
                Ok(false) | Err(Error::NoNode | Error::NoAuth) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn take_suspects(&mut self, report: &Arc<SessionReport>) {
        let mut problems = report.sources.iter().flat_map(|source| &source.problems);
        let is_refused =
            problems.any(|problem| problem.code() == SourceProblemCode::WordsNotAllowed);

        self.gap = match &report.unmirrored {
            // The report is empty because it was discarded as too old, so the current suspects are
            // kept.
            None if report.sources.is_empty() => return,
            None if is_refused => Some(CheckGap::NeedsDump),
            None if report.are_sessions_paused() => Some(CheckGap::Paused),
            None => Some(CheckGap::NotReported),
            Some(_) => None,
        };

        // Znodes that were also in the previous report are checked first. Short-lived znodes appear
        // in only one report, and must not crowd them out.
        let earlier = self.report.unmirrored.as_ref();
        self.suspects = report.unmirrored.clone().into_iter().flatten().collect();
        self.suspects
            .sort_by_key(|(path, _)| earlier.is_some_and(|earlier| earlier.contains_key(path)));
        self.report = report.clone();
    }
}

/// Returns whether a znode is missing from the children of its directory, although the same znode
/// exists both before and after they are listed.
async fn is_unlisted(session: &SessionHandle, path: &ZnodePath) -> Result<bool, Error> {
    let directory = path.parent().ok_or(Error::NoNode)?;
    let before = incarnation(session, path, &directory).await?;

    let is_listed = session
        .children(&directory)
        .await?
        .iter()
        .any(|name| name == path.name());
    Ok(!is_listed && incarnation(session, path, &directory).await? == before)
}

/// Returns a zxid that changes when the znode is deleted and created again. If the console may not
/// read the znode's stat, the `pzxid` of its directory is used instead.
async fn incarnation(
    session: &SessionHandle,
    path: &ZnodePath,
    directory: &ZnodePath,
) -> Result<Zxid, Error> {
    match session.stat(path).await {
        Err(Error::NoAuth) => Ok(session.stat(directory).await?.ok_or(Error::NoNode)?.pzxid),
        stat => Ok(stat?.ok_or(Error::NoNode)?.czxid),
    }
}

impl UnlistedZnode {
    fn finding(&self) -> Finding {
        let fact = ensemble::UnlistedZnode {
            znode: FactPath::from(&self.path),
            session: self.owner,
            server: Verbatim::new(&self.server),
        };

        let scope = FindingScope::Directory(self.path.parent().unwrap_or_default());
        Finding::new(fact, Severity::Critical, scope, vec![self.path.clone()])
    }
}
