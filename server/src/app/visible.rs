//! A cluster as one caller may see it, either now or at a chosen moment of a data directory.
//! Everything that this module returns to code outside `app` is redacted.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::Instant;
use zooscope_cluster::{
    ContentionCounters, EventFeed, FilesReader, IncidentRecord, MirrorStats, Problems,
    QueueCounters, Reread, zookeeper,
};
use zooscope_host::error_chain;
use zooscope_model::views::StoredQuery;
use zooscope_protocol::access::redact::Reader as _;
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::cluster::ensemble::Ensemble;
use zooscope_protocol::cluster::files::{Certainty, LogMoment};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::problem::{CausesQuery, Caveats, CaveatsQuery};
use zooscope_protocol::stream::view::{EventFilter, Journal, LeftOutQuery, NodeQuery, StatusQuery};
use zooscope_protocol::{
    AclEntry, ClusterStatus, Fallback, LeftOut, Node, Refusal, RevisionId, Role, Stat, Timestamp,
    ZnodePath, Zxid,
};
use zooscope_replay::Position;

use super::MirroredCluster;
use super::access_check::{Denial, Verdicts};
use super::data_rows::{DataRow, data_paths};
use crate::access::Visibility;
use crate::access::visibility::{VisibleRevision, VisibleRevisions, redact_acl};
use crate::alerts;

/// A cluster as a caller may see it. Its methods are shared by several reads, the stream, exports
/// and metrics.
#[derive(Debug, Clone)]
pub struct VisibleCluster {
    cluster: MirroredCluster,
    pub(super) visibility: Visibility,
    role: Role,
    /// The past moment that is shown, if [`Self::at`] has chosen one.
    pinned: Option<PinnedMoment>,
}

/// The moment to which a [`VisibleCluster`] is pinned.
#[derive(Debug, Clone)]
struct PinnedMoment {
    position: Position,
    time: Timestamp,
    revision: Arc<VisibleRevision>,
}

/// The position of one subscription in the list of events.
#[derive(Debug, Default)]
pub struct EventCursor {
    feed: EventFeed,
    /// The cluster instance and the caller's rules for which `feed` was built.
    owner: Option<(u64, Visibility)>,
}

#[derive(Debug, Clone, Copy)]
pub struct MirrorStatus {
    pub status: ClusterStatus,
    /// When the status last changed.
    pub since: Timestamp,
    pub fallback: Option<Fallback>,
}

impl VisibleCluster {
    pub(super) fn new(cluster: MirroredCluster, visibility: Visibility, role: Role) -> Self {
        Self {
            cluster,
            visibility,
            role,
            pinned: None,
        }
    }

    /// The time of [`Self::revision`]: the wall clock, the end of the files, or the moment of
    /// [`Self::at`].
    pub fn now(&self) -> Timestamp {
        match &self.pinned {
            Some(moment) => moment.time,
            None => self.cluster.unredacted.now(),
        }
    }

    pub fn revision(&self) -> Arc<VisibleRevision> {
        if let Some(moment) = &self.pinned {
            return moment.revision.clone();
        }

        self.cluster
            .visible
            .get(self.cluster.unredacted.mirror().current(), &self.visibility)
    }

    /// Like [`Self::revision`], with all writes in `subtree` that were confirmed before this call.
    /// Fails if the mirror is out of date after a short wait, and in a gap of the files.
    pub async fn current_revision(
        &self,
        subtree: &ZnodePath,
    ) -> Result<Arc<VisibleRevision>, ReadRefusal> {
        self.refreshed(std::slice::from_ref(subtree), |tops| Reread::Subtrees(tops))
            .await
    }

    /// Like [`Self::current_revision`], for several subtrees. It reads all their leaves from
    /// ZooKeeper again, however long that takes.
    pub async fn revision_for_export(
        &self,
        subtrees: &[ZnodePath],
    ) -> Result<Arc<VisibleRevision>, ReadRefusal> {
        self.refreshed(subtrees, |tops| Reread::WholeSubtrees(tops))
            .await
    }

    async fn refreshed(
        &self,
        subtrees: &[ZnodePath],
        reread: fn(&[ZnodePath]) -> Reread<'_>,
    ) -> Result<Arc<VisibleRevision>, ReadRefusal> {
        // Hidden subtrees are not refreshed, because the time that this takes would reveal whether
        // they exist.
        let mut visible = subtrees.to_vec();
        visible.retain(|top| self.visibility.can_see(top));

        let reread = reread(&visible);
        if !self.cluster.unredacted.mirror().refresh(reread).await {
            return Err(ReadRefusal::MirrorOutdated);
        }

        let revision = self.revision();
        match self.certainty() {
            Some(Certainty::Gap) => Err(ReadRefusal::MomentInGap),
            _ => Ok(revision),
        }
    }

    /// Returns how certain it is that [`Self::revision`] shows the true tree of its moment. Returns
    /// `None` unless the cluster shows a data directory.
    pub fn certainty(&self) -> Option<Certainty> {
        let (files, position) = self.files()?;
        Some(files.directory().certainty(position))
    }

    /// The last transaction of [`Self::revision`]. `None` unless the cluster shows a data
    /// directory.
    pub fn shown_zxid(&self) -> Option<Zxid> {
        let (files, position) = self.files()?;
        Some(files.directory().step(position).zxid)
    }

    /// The revision at a time in the past, or the newest one.
    pub async fn revision_at(
        &self,
        at: Option<Timestamp>,
    ) -> Result<Arc<VisibleRevision>, Refusal> {
        let Some(at) = at else {
            return Ok(self.revision());
        };
        let newest = self.cluster.unredacted.mirror().current();
        let revision = self
            .cluster
            .unredacted
            .recorder()
            .revision_at(at, &newest)
            .await?;
        Ok(VisibleRevisions::default().get(revision, &self.visibility))
    }

    pub fn status(&self) -> MirrorStatus {
        let info = &self.cluster.unredacted.mirror().current().info;
        MirrorStatus {
            status: info.status,
            since: info.since,
            fallback: info.fallback,
        }
    }

    pub fn gap_at(&self, at: Timestamp) -> Option<RecordingGap> {
        self.cluster.unredacted.recorder().gap_at(at)
    }

    /// Returns whether the recording was thinned out at this time, so that it lacks short holds.
    pub fn is_thinned_at(&self, at: Timestamp) -> bool {
        self.cluster.unredacted.recorder().kept_at(at).is_some()
    }

    /// The health of the ZooKeeper servers.
    pub fn ensemble(&self) -> Ensemble {
        self.redact_ensemble(Ensemble::clone(
            &self.cluster.unredacted.ensemble().current(),
        ))
    }

    /// Returns the health of the ZooKeeper servers at a time in the past, or now if `at` is `None`.
    pub async fn ensemble_at(&self, at: Option<Timestamp>) -> Result<Ensemble, Refusal> {
        let Some(at) = at else {
            return Ok(self.ensemble());
        };
        if at > self.now() {
            return Err(ReadRefusal::TimeInFuture.into());
        }

        let cluster = self.cluster.unredacted.clone();
        let recorded = tokio::task::spawn_blocking(move || cluster.summary().ensemble_at(at)).await;
        let Ok(Ok(recorded)) = recorded else {
            tracing::error!(error = ?recorded, "cannot read the past of the servers");
            return Err(ReadRefusal::RecordingUnreadable.into());
        };

        Ok(self.redact_ensemble(recorded.ok_or(ReadRefusal::ServersNotRecorded)?))
    }

    fn redact_ensemble(&self, mut ensemble: Ensemble) -> Ensemble {
        ensemble.redact(&self.visibility);

        // The servers' znode counts are removed, because subtracting the visible count would reveal
        // the number of hidden znodes.
        if self.visibility.hides_znodes() {
            for server in &mut ensemble.servers {
                server.znodes = None;
            }

            // The console's traffic and memory are removed too, because they grow with the size of
            // the whole tree.
            ensemble.console.traffic = None;
            ensemble.console.memory = None;
        }
        ensemble
    }

    /// Returns the contention counters, without the sums that may include a hidden lock or
    /// contender.
    pub fn contention_counters(&self) -> ContentionCounters {
        let mut counters = self.cluster.unredacted.recorder().counters();
        counters.total.take_if(|_| self.visibility.hides_znodes());
        counters.locks.retain(|(path, _)| {
            self.visibility.can_see_locks(path) && self.visibility.can_see_children(path)
        });
        counters
    }

    /// Returns the visible queues that keep their series in Prometheus, without the counters that
    /// may include a hidden item or claim.
    pub fn kept_queues(&self) -> BTreeMap<ZnodePath, QueueCounters> {
        let mut queues = self.cluster.unredacted.recorder().kept_queues();
        queues.retain(|(path, _)| self.visibility.can_see(path));

        for (path, counters) in &mut queues {
            counters.restrict(path, &self.visibility);
        }
        BTreeMap::from_iter(queues)
    }

    pub fn stats(&self) -> MirrorStats {
        self.cluster.stats()
    }

    /// Returns the newest events with their version, or `None` if they have not changed since the
    /// last call with this cursor.
    pub fn latest_events(
        &self,
        filter: &EventFilter,
        cursor: &mut EventCursor,
    ) -> Option<(RevisionId, Journal)> {
        // The cursor starts again if its rows were selected and redacted by other rules, or come
        // from an earlier run of the cluster.
        let owner = Some((self.cluster.instance, self.visibility.clone()));
        if cursor.owner != owner {
            let feed = EventFeed::default();
            *cursor = EventCursor { feed, owner };
        }

        let journal = self.cluster.unredacted.mirror().journal();
        let latest = cursor.feed.update(journal, filter, &self.visibility)?;
        Some((RevisionId(cursor.feed.version()), latest))
    }

    /// The problems of the newest revision and of the ensemble.
    pub fn problems(&self) -> Problems {
        let revision = self.revision();
        let info = revision.get(&StatusQuery);
        let is_complete = info.opening.is_none() && info.status == ClusterStatus::Live;

        let mut ensemble = self.cluster.unredacted.monitor().ensemble_causes();
        ensemble.redact(&self.visibility);
        let mut causes = revision.get(&CausesQuery);
        causes.extend(ensemble);

        let caveats = match info.capabilities.servers {
            true => revision.get(&CaveatsQuery {
                now: self.now(),
                needs_whitelist: self
                    .cluster
                    .unredacted
                    .ensemble()
                    .current()
                    .whitelist
                    .is_some(),
            }),
            false => Caveats::default(),
        };

        Problems::present(causes, is_complete, caveats, self.incidents(), self.now())
    }

    /// Returns the problems at a time in the past, or the current ones. For the past, problems of
    /// the ensemble are known only from their incidents.
    pub async fn problems_at(&self, at: Option<Timestamp>) -> Problems {
        let Some(at) = at else {
            return self.problems();
        };

        // The revision may be missing while incidents exist: incidents are kept longer than the
        // recording, and an outage leaves a gap in the recording.
        let revision = self.revision_at(Some(at)).await.ok();
        let is_recorded =
            revision.is_some() && self.gap_at(at).is_none() && !self.is_thinned_at(at);

        let causes = revision.map(|revision| revision.get(&CausesQuery));
        Problems::past(
            causes.unwrap_or_default(),
            is_recorded,
            self.incidents(),
            at,
        )
    }

    /// The incidents, the newest first.
    pub fn incidents(&self) -> Vec<Arc<IncidentRecord>> {
        let incidents = self.cluster.unredacted.monitor().incidents();
        if self.visibility.is_unrestricted() {
            return incidents;
        }

        incidents
            .iter()
            .filter_map(|record| record.redacted(&self.visibility).map(Arc::new))
            .collect()
    }

    pub(crate) fn alert_series(&self) -> Vec<alerts::Series> {
        let all = self.cluster.unredacted.monitor().alerts();
        alerts::series(&self.cluster.config.name, &all, &self.visibility)
    }

    /// Reads a znode from ZooKeeper, with its whole data and its ACL. If ZooKeeper doesn't answer,
    /// the znode is taken from the mirror, without its ACL.
    pub async fn read_node(&self, path: &ZnodePath) -> Result<Node, ReadRefusal> {
        if !self.visibility.can_see(path) {
            return Err(self.missing_znode(path));
        }

        // Nothing inside a left-out subtree is read, because masks can depend on znodes that the
        // mirror has left out.
        let revision = self.revision();
        let left_out = revision.get(&LeftOutQuery(path));
        if let Some(top) = left_out.as_ref().filter(|top| top.path != *path) {
            return Err(left_out_refusal(top));
        }

        let mirrored = revision.get(&NodeQuery(path));
        let mut node = match self.read_unredacted(path).await {
            Ok(node) => Node {
                recipe: mirrored.as_ref().and_then(|node| node.recipe.clone()),
                application: mirrored.as_ref().and_then(|node| node.application.clone()),
                part_of: mirrored.and_then(|node| node.part_of),
                left_out,
                ..node
            },
            Err(zookeeper::Error::NoNode) => return Err(missing_znode(path)),
            Err(error) => mirrored.ok_or_else(|| read_refusal(&error))?,
        };
        revision.redact_node(&mut node, self.role);

        Ok(node)
    }

    /// Returns the refusal for a znode that is not in the caller's tree. Inside a left-out subtree,
    /// a hidden znode gets the same refusal as any other.
    pub fn missing_znode(&self, path: &ZnodePath) -> ReadRefusal {
        self.left_out(path).unwrap_or_else(|| missing_znode(path))
    }

    /// Returns the refusal for a path at which the caller sees no queue.
    pub(super) fn missing_queue(&self, queue: &ZnodePath) -> ReadRefusal {
        if let Some(refusal) = self.left_out(queue) {
            return refusal;
        }

        let path = Verbatim::new(queue.as_str());
        if self.is_unreadable(queue) {
            ReadRefusal::QueueUnreadable { path }
        } else {
            ReadRefusal::NoSuchQueue { path }
        }
    }

    /// Returns whether the caller cannot read the data of a znode because of its ACL, as opposed to
    /// a mask.
    pub(super) fn is_unreadable(&self, path: &ZnodePath) -> bool {
        let znode = self.revision().get(&StoredQuery(path));
        let lacks_data = znode.is_some_and(|znode| !znode.record.readable);
        lacks_data && self.visibility.can_see_data(path)
    }

    /// The refusal to show the children of a znode, if they are left out.
    pub fn left_out(&self, path: &ZnodePath) -> Option<ReadRefusal> {
        let top = self.revision().get(&LeftOutQuery(path))?;
        Some(left_out_refusal(&top))
    }

    /// Reads the whole data of a znode from ZooKeeper, no faster than the limits of the mirror
    /// allow. The data is `None` if it is `null` in ZooKeeper.
    pub async fn read_data(
        &self,
        path: &ZnodePath,
    ) -> Result<(Option<Vec<u8>>, Stat), zookeeper::Error> {
        if !self.visibility.can_see_data(path) {
            return Err(zookeeper::Error::NoAuth);
        }

        if self.shows_files() {
            let node = self.read_unredacted(path).await?;
            return Ok(((!node.is_null).then_some(node.data.0), node.stat));
        }

        self.cluster.unredacted.mirror().reader()?.data(path).await
    }

    /// Removes the data from each row unless ZooKeeper confirms that the console may still read its
    /// znode. `parent` is the znode whose children or items the rows are.
    pub async fn check_rows(&self, rows: &mut [impl DataRow], parent: &ZnodePath) -> Verdicts {
        let paths = data_paths(&*rows, parent);
        let verdicts = self.cluster.check_access(&paths, Instant::now()).await;

        verdicts.apply(rows, parent);
        verdicts
    }

    /// Returns whether ZooKeeper no longer lets the console read a znode. While ZooKeeper does not
    /// answer, the mirror decides.
    pub async fn is_withdrawn(&self, path: &ZnodePath) -> bool {
        let paths = std::slice::from_ref(path);
        let verdicts = self.cluster.check_access(paths, Instant::now()).await;
        verdicts.denials.get(path) == Some(&Denial::Withdrawn)
    }

    /// Reads the ACL of a znode from ZooKeeper, within the same limits as [`Self::read_data`].
    pub async fn read_acl(
        &self,
        path: &ZnodePath,
    ) -> Result<(Vec<AclEntry>, Stat), zookeeper::Error> {
        if !self.visibility.can_see(path) {
            return Err(zookeeper::Error::NoNode);
        }

        let (mut acl, stat) = if self.shows_files() {
            // The ACL may be unknown, because a fuzzy snapshot can lack it.
            let node = self.read_unredacted(path).await?;
            (node.acl.ok_or(zookeeper::Error::NoAuth)?, node.stat)
        } else {
            let reader = self.cluster.unredacted.mirror().reader()?;
            reader.acl(path).await?
        };

        redact_acl(&mut acl, self.role);
        Ok((acl, stat))
    }

    /// Returns the cluster as it was at a time, or after a transaction. If neither is given, the
    /// result shows the present.
    ///
    /// # Errors
    /// If the cluster is a running one, because its tree is not recorded, or if the moment is
    /// outside the files.
    pub async fn at(self, at: Option<Timestamp>, zxid: Option<Zxid>) -> Result<Self, Refusal> {
        if at.is_none() && zxid.is_none() {
            return Ok(self);
        }

        let files = self.files_or(ReadRefusal::TreeNotRecorded)?.clone();
        let position = locate(&files, at, zxid)?;
        let time = at.unwrap_or_else(|| files.directory().step(position).time);

        let pinning = tokio::task::spawn_blocking(move || {
            let revision = self.revision_of(&files, position);
            files.check()?;
            Ok(Self {
                pinned: Some(PinnedMoment {
                    position,
                    time,
                    revision,
                }),
                ..self
            })
        });
        pinning.await.map_err(|error| {
            tracing::error!(%error, "cannot build the tree of a moment");
            Refusal::from(RequestRefusal::InternalError)
        })?
    }

    pub fn shows_files(&self) -> bool {
        self.reader().is_some()
    }

    /// Returns the last transaction at a moment, and how certain the tree of that moment is.
    /// Returns `None` for a running cluster, and for a moment outside the files.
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

    /// The files, and the position of the shown moment in them.
    pub(super) fn files(&self) -> Option<(&Arc<FilesReader>, Position)> {
        let files = self.reader()?;
        let pinned = self.pinned.as_ref().map(|moment| moment.position);
        Some((files, pinned.unwrap_or_else(|| files.until())))
    }

    /// Returns the reader of the data directory. Fails with `refusal` for a running cluster.
    pub(super) fn files_or(&self, refusal: ReadRefusal) -> Result<&Arc<FilesReader>, ReadRefusal> {
        self.reader().ok_or(if self.cluster.capabilities().changes {
            ReadRefusal::FilesNotReadYet
        } else {
            refusal
        })
    }

    /// Reads a znode without redaction, from the files at the shown moment or from ZooKeeper.
    async fn read_unredacted(&self, path: &ZnodePath) -> Result<Node, zookeeper::Error> {
        match self.files() {
            Some((files, position)) => {
                let node = files.node(path, position);
                files
                    .directory()
                    .check()
                    .map_err(|error| zookeeper::Error::Client(error.to_string()))?;
                node.ok_or(zookeeper::Error::NoNode)
            }
            None => self.cluster.unredacted.mirror().read_node(path).await,
        }
    }

    fn reader(&self) -> Option<&Arc<FilesReader>> {
        self.cluster.unredacted.files()
    }

    pub(super) fn revision_of(
        &self,
        files: &FilesReader,
        position: Position,
    ) -> Arc<VisibleRevision> {
        VisibleRevisions::default().get(files.revision(position), &self.visibility)
    }
}

/// Returns the refusal for a missing znode. A hidden znode gets the same refusal.
pub fn missing_znode(path: &ZnodePath) -> ReadRefusal {
    let path = Verbatim::new(path.as_str());
    ReadRefusal::NoSuchZnode { path }
}

/// Returns the refusal for a read inside a left-out subtree.
pub fn left_out_refusal(top: &LeftOut) -> ReadRefusal {
    let path = Verbatim::new(top.path.as_str());
    ReadRefusal::LeftOut { path }
}

/// The refusal for a failed read from ZooKeeper. Unexpected errors are logged.
pub fn read_refusal(error: &zookeeper::Error) -> ReadRefusal {
    match error {
        zookeeper::Error::NoNode => ReadRefusal::ZnodeDeleted,
        zookeeper::Error::NoAuth => ReadRefusal::ZnodeUnreadable,
        error => {
            tracing::warn!(error = %error_chain(error), "cannot read from ZooKeeper");
            ReadRefusal::ReadFailed {
                code: error.refusal_code(),
                error: Verbatim::new(error.to_string()),
            }
        }
    }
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
    if files.awaits_older_files() && zxid < directory.step(files.first()).zxid {
        return Err(ReadRefusal::FilesNotReadYet.into());
    }

    let last = directory.step(files.until()).zxid;
    directory
        .at_zxid(zxid)
        .filter(|position| zxid <= last && *position >= files.first())
        .map(|position| position.min(files.until()))
        .ok_or_else(|| ReadRefusal::ZxidOutsideFiles { zxid }.into())
}
