//! Reads what only a data directory knows: the whole tree at any moment, and the session behind each change. Everything is redacted.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_cluster::{FilesReader, zookeeper};
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::files::{
    Certainty, ChangeKind, ChangePage, FilesSummary, LogMoment, LoggedChange, Total, TotalsBy,
};
use zooscope_protocol::view::SessionQuery;
use zooscope_protocol::{Bytes, Node, Refusal, SessionId, Timestamp, ZnodePath, Zxid};
use zooscope_replay::{Change, ChangeFilter, DeleteCause, Effect, GroupBy, Position};

use super::VisibleCluster;
use crate::access::visibility::{VisibleRevision, VisibleRevisions};

/// The name of an ended session needs a revision of the past. After this time, a page leaves out further names.
const MAX_NAMING_TIME: Duration = Duration::from_millis(500);

/// The moment to which a [`VisibleCluster`] is pinned.
#[derive(Debug)]
pub(super) struct PinnedMoment {
    position: Position,
    pub(super) time: Timestamp,
    pub(super) revision: Arc<VisibleRevision>,
}

/// Selects logged changes.
#[derive(Debug)]
pub struct ChangeSelection {
    pub path: Option<ZnodePath>,
    /// Whether the znodes below `path` are included.
    pub subtree: bool,
    pub session: Option<SessionId>,
    /// Only transactions with a lower zxid.
    pub before: Option<Zxid>,
}

impl VisibleCluster {
    /// The cluster at a time or after a transaction. Without either, it stays in the present.
    ///
    /// # Errors
    /// For a running cluster, whose tree is not recorded, and for a moment outside the files.
    pub async fn at(self, at: Option<Timestamp>, zxid: Option<Zxid>) -> Result<Self, Refusal> {
        if at.is_none() && zxid.is_none() {
            return Ok(self);
        }

        let files = self.reader().ok_or(ReadRefusal::TreeNotRecorded)?.clone();
        let position = locate(&files, at, zxid)?;
        let time = at.unwrap_or_else(|| files.directory().step(position).time);

        let pinning = tokio::task::spawn_blocking(move || {
            let revision = self.revision_of(&files, position);
            Self {
                pinned: Some(PinnedMoment {
                    position,
                    time,
                    revision,
                }),
                ..self
            }
        });
        pinning.await.map_err(|error| {
            tracing::error!(%error, "cannot build the tree of a moment");
            Refusal::from(RequestRefusal::InternalError)
        })
    }

    pub fn shows_files(&self) -> bool {
        self.reader().is_some()
    }

    /// The last transaction at a moment, and how sure the tree is then. `None` for a running cluster, and outside the files.
    pub fn log_moment(
        &self,
        at: Option<Timestamp>,
        zxid: Option<Zxid>,
    ) -> Option<(LogMoment, Certainty)> {
        let files = self.reader()?;
        let position = locate(files, at, zxid).ok()?;
        let step = files.directory().step(position);
        let moment = LogMoment {
            zxid: step.zxid,
            time: step.time,
        };

        Some((moment, files.directory().certainty(position)))
    }

    /// # Errors
    /// For a running cluster.
    pub fn files_summary(&self) -> Result<FilesSummary, ReadRefusal> {
        let files = self.reader().ok_or(ReadRefusal::NoFiles)?;
        Ok(files.directory().summary().clone())
    }

    /// At least `limit` changes if there are so many, the newest first. Blocks.
    ///
    /// # Errors
    /// For a running cluster.
    pub fn logged_changes(
        &self,
        selection: ChangeSelection,
        limit: usize,
    ) -> Result<ChangePage, ReadRefusal> {
        let (files, end) = self.files().ok_or(ReadRefusal::NoFiles)?;
        let directory = files.directory();
        let until = match selection.before {
            Some(before) => directory.at_zxid(Zxid(before.0.saturating_sub(1))),
            None => Some(end),
        };

        let mut page = ChangePage::default();
        let Some(until) = until else {
            return Ok(page);
        };

        let filter = ChangeFilter {
            path: selection.path,
            subtree: selection.subtree,
            session: selection.session,
            from: None,
            until: Some(until.min(end)),
        };
        let visible = directory
            .changes(&filter)
            .filter(|change| self.visibility.can_see(change.path));

        for change in visible {
            let last = page.items.last().map(|last| last.zxid);
            if page.items.len() >= limit && last != Some(change.zxid) {
                page.next = last;
                break;
            }

            let time = directory.step(change.position).time;
            page.items.push(self.redacted_change(&change, time));
        }

        self.add_client_names(files, &mut page.items);
        Ok(page)
    }

    /// The sums of all changes, the largest first. Paths are cut after `depth` names. Blocks.
    ///
    /// # Errors
    /// For a running cluster.
    pub fn totals(&self, by: TotalsBy, depth: usize) -> Result<Vec<Total>, ReadRefusal> {
        let (files, end) = self.files().ok_or(ReadRefusal::NoFiles)?;
        let directory = files.directory();
        let filter = ChangeFilter {
            until: Some(end),
            ..ChangeFilter::default()
        };

        let group = match by {
            TotalsBy::Path => GroupBy::Path { depth },
            TotalsBy::Session => GroupBy::Session,
            TotalsBy::Error => {
                let failures = directory.failures(&filter).into_iter();
                let totals = failures.map(|(code, count)| Total {
                    error: Some(code),
                    writes: count,
                    ..Total::default()
                });
                return Ok(totals.collect());
            }
        };

        let is_visible = |path: &ZnodePath| self.visibility.can_see(path);
        let sums = directory.totals(&filter, group, is_visible).into_iter();
        let totals = sums.map(|sum| Total {
            path: sum.path,
            session: sum.session,
            error: None,
            writes: sum.creates + sum.writes + sum.deletes,
            created: sum.creates,
            deleted: sum.deletes,
            bytes: sum.bytes_written,
        });
        Ok(totals.collect())
    }

    /// The files, and the position of the shown moment in them.
    pub(super) fn files(&self) -> Option<(&Arc<FilesReader>, Position)> {
        let files = self.reader()?;
        let pinned = self.pinned.as_ref().map(|moment| moment.position);
        Some((files, pinned.unwrap_or_else(|| files.until())))
    }

    /// Reads a znode without redaction, from the files at the shown moment or from ZooKeeper.
    pub(super) async fn read_unredacted(&self, path: &ZnodePath) -> Result<Node, zookeeper::Error> {
        match self.files() {
            Some((files, position)) => files.node(path, position).ok_or(zookeeper::Error::NoNode),
            None => self.cluster.unredacted.mirror().read_node(path).await,
        }
    }

    fn reader(&self) -> Option<&Arc<FilesReader>> {
        self.cluster.unredacted.files()
    }

    fn revision_of(&self, files: &FilesReader, position: Position) -> Arc<VisibleRevision> {
        VisibleRevisions::default().get(files.revision(position), &self.visibility)
    }

    fn redacted_change(&self, change: &Change<'_>, time: Timestamp) -> LoggedChange {
        let has_data = self.visibility.can_see_data(change.path);
        let before = change.before.filter(|_| has_data);
        let after = change.after.filter(|_| has_data);
        let start = |data: &[u8]| Bytes(data[..data.len().min(LoggedChange::DATA_BYTES)].to_vec());

        LoggedChange {
            zxid: change.zxid,
            time,
            session: change.session,
            client: None,
            kind: change_kind(change.kind),
            path: change.path.clone(),
            size: change.after.map_or(0, |data| data.len() as u64),
            before: before.map(start),
            after: after.map(start),
        }
    }

    fn add_client_names(&self, files: &FilesReader, changes: &mut [LoggedChange]) {
        let started = Instant::now();
        let newest = self.revision();
        let mut names = HashMap::new();

        for change in changes {
            let session = change.session;
            let name = names.entry(session).or_insert_with(|| {
                let has_time = started.elapsed() < MAX_NAMING_TIME;
                client_name(&newest, session)
                    .or_else(|| has_time.then(|| self.earlier_name(files, session))?)
            });
            change.client.clone_from(name);
        }
    }

    /// The name of a session when it last created an ephemeral znode.
    fn earlier_name(&self, files: &FilesReader, session: SessionId) -> Option<String> {
        let filter = ChangeFilter {
            session: Some(session),
            from: Some(files.from()),
            until: Some(files.until()),
            ..ChangeFilter::default()
        };
        let creation = files.directory().changes(&filter).find(|change| {
            matches!(change.kind, Effect::Created)
                && change.ephemeral_owner.is_some()
                && self.visibility.can_see_data(change.path)
        })?;

        client_name(&self.revision_of(files, creation.position), session)
    }
}

fn client_name(revision: &VisibleRevision, session: SessionId) -> Option<String> {
    revision.get(&SessionQuery(session)).session?.identity
}

fn locate(
    files: &FilesReader,
    at: Option<Timestamp>,
    zxid: Option<Zxid>,
) -> Result<Position, Refusal> {
    let Some(zxid) = zxid else {
        return files.position_at(at);
    };
    if at.is_some() {
        return Err(RequestRefusal::InvalidParameter {
            name: Verbatim::new("zxid"),
            error: Verbatim::new("it cannot be combined with `at`"),
        }
        .into());
    }

    let directory = files.directory();
    let last = directory.step(files.until()).zxid;
    directory
        .at_zxid(zxid)
        .filter(|position| zxid <= last && *position >= files.from())
        .map(|position| position.min(files.until()))
        .ok_or_else(|| ReadRefusal::ZxidOutsideFiles { zxid }.into())
}

fn change_kind(effect: Effect) -> ChangeKind {
    match effect {
        Effect::Created => ChangeKind::Created,
        Effect::DataSet => ChangeKind::DataSet,
        Effect::AclSet => ChangeKind::AclSet,
        Effect::Deleted(DeleteCause::Owner | DeleteCause::Client | DeleteCause::OtherSession) => {
            ChangeKind::Deleted
        }
        Effect::Deleted(DeleteCause::SessionClosed) => ChangeKind::SessionClosed,
        Effect::Deleted(DeleteCause::SessionExpired) => ChangeKind::SessionExpired,
        Effect::Deleted(DeleteCause::Server) => ChangeKind::Removed,
    }
}
