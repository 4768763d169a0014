//! Compares a subtree or an uploaded file with a target subtree, as the caller may see both.
//!
//! Names and data come from one revision of each mirror. Only long data and ACLs are read from
//! ZooKeeper.

mod read;

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::mpsc;
use zooscope_cluster::zookeeper::Error;
use zooscope_model::views::TreeQuery;
use zooscope_model::{EqualZnodes, ListedZnode, Subtree, Tree, Znode, compare_trees};
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::action::refusal::{FileRefusal, ReadRefusal, RequestRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::tree::compare::{
    ComparedZnode, Comparison, ComparisonCounts, DifferenceKind, ShownData, TreeSource,
    ZnodeContent, ZnodeDifference,
};
use zooscope_protocol::{AclEntry, Refusal, Role, ZnodePath};

use crate::access::visibility::redact_acl;
use crate::app::{ClusterContext, VisibleCluster, left_out_refusal, read_refusal};
use crate::quota::SharedPermit;
use crate::tree_file::TreeFile;

/// The number of znodes above which exports and comparisons leave out ACLs by default, because each
/// ACL needs its own request.
pub const MAX_DEFAULT_ACLS: u64 = 10_000;
const MAX_CONCURRENT_READS: usize = 32;
/// The approximate size of the chunks in which the compared znodes are passed from the walk to the
/// rest of the comparison.
const CHUNK_BYTES: usize = 64 * 1024;
/// The memory that the paths of the kept differences may take, in addition to
/// `PATH_BYTES_PER_ZNODE` for each path. A limit is needed because a tree stores a long name only
/// once, whereas paths repeat it for each descendant.
const SPARE_PATH_BYTES: usize = 16 * 1024 * 1024;
const PATH_BYTES_PER_ZNODE: usize = 256;

/// The source or the target of a comparison.
#[derive(Debug)]
pub struct Side {
    /// The name of the cluster. For a file, this is the cluster that the file claims to come from.
    pub cluster: Option<String>,
    pub top: ZnodePath,
    /// The whole tree that contains `top`. For a cluster, the tree has only what the caller may
    /// see.
    pub tree: Tree,
    pub file: Option<Arc<TreeFile>>,
    /// The cluster from which long data and ACLs are read, or `None` for a file.
    reader: Option<VisibleCluster>,
}

#[derive(Debug)]
pub struct Compared {
    pub source: Side,
    pub target: Side,
    /// The differences that the caller asked to keep, with their paths in the target. The order is
    /// depth first, with parents before their children.
    pub differences: Vec<ZnodeDifference>,
    /// The number of all differences, including those that were not kept.
    total: usize,
    pub counts: ComparisonCounts,
    pub acls_compared: bool,
    _permit: SharedPermit,
}

/// Selects the differences that a comparison keeps in memory. The other differences are only
/// counted.
#[derive(Debug, Clone, Copy)]
pub enum Kept {
    Page {
        after: usize,
        limit: usize,
    },
    /// Keeps all differences. The comparison fails if their paths are unusually long.
    All,
}

/// The result of comparing one aspect of a znode, such as its ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Same,
    Different,
    Unknown,
}

/// The whole data of a znode, or `None` if the data is null.
type Data = Option<Arc<[u8]>>;

/// Compares a source with a target subtree. `context` is the cluster of the target. A missing
/// target counts as empty.
///
/// If the source is a file without ACLs, ACLs are not compared. Otherwise `with_acls` decides; by
/// default, ACLs are compared if the smaller side is small enough.
pub async fn compare(
    context: &ClusterContext,
    source: &TreeSource,
    target: &ZnodePath,
    with_acls: Option<bool>,
    kept: Kept,
) -> Result<Compared, Refusal> {
    let permit = context.app.comparisons.acquire(&context.principal);
    let permit = permit.ok_or(FileRefusal::TooManyComparisons)?;
    let (source, target) = open_sides(context, source, target).await?;

    let is_small = source.size().min(target.size()) <= MAX_DEFAULT_ACLS;
    let has_acls = source.file.as_ref().is_none_or(|file| file.has_acls);
    let acls_compared = has_acls && with_acls.unwrap_or(is_small);

    // The comparison has two stages. A thread walks both trees in memory, and lists the znodes that
    // differ or are undecided. `complete` then reads from ZooKeeper what the trees lack.
    let (sender, mut chunks) = mpsc::channel(1);
    let walk = compare_in_memory(&source, &target, acls_compared, sender);
    let mut listed = stream::poll_fn(move |waker| chunks.poll_recv(waker))
        .flat_map(stream::iter)
        .map(|znode| complete(&source, &target, znode, acls_compared))
        .buffered(MAX_CONCURRENT_READS);

    let mut counts = ComparisonCounts::default();
    let mut differences = Vec::new();
    let mut total = 0;
    let mut path_bytes = 0;
    while let Some(znode) = listed.try_next().await? {
        *counter(&mut counts, znode.kind) += 1;
        let Some(difference) = znode.into_difference() else {
            continue;
        };

        if kept.includes(total) {
            path_bytes += difference.path.as_str().len();
            differences.push(difference);
        }
        if path_bytes > SPARE_PATH_BYTES + PATH_BYTES_PER_ZNODE * differences.len() {
            return Err(TreeRefusal::PathsTooLong.into());
        }
        total += 1;
    }
    drop(listed);

    counts.same += walk.await?;
    Ok(Compared {
        source,
        target,
        differences,
        total,
        counts,
        acls_compared,
        _permit: permit,
    })
}

/// Returns the source's and the target's version of one znode. `path` is its path in the target.
pub async fn compare_znode(
    context: &ClusterContext,
    source: &TreeSource,
    target: &ZnodePath,
    path: &ZnodePath,
) -> Result<ComparedZnode, Refusal> {
    let source = open_source(context, source).await?;
    let target = Side::of_cluster(context, context.name(), target).await?;
    let source_path = path
        .rebased(&target.top, &source.top)
        .ok_or(FileRefusal::ZnodeOutsideTarget)?;

    let role = context.principal.role;
    Ok(ComparedZnode {
        source: source.content(&source_path, role).await?,
        target: target.content(path, role).await?,
    })
}

impl Kept {
    fn includes(self, index: usize) -> bool {
        match self {
            Self::Page { after, limit } => (after..after.saturating_add(limit)).contains(&index),
            Self::All => true,
        }
    }
}

impl Compared {
    /// Returns a page with the first `limit` of the kept differences. `after` is the number of
    /// differences that precede the kept ones.
    pub fn page(&self, after: usize, limit: usize) -> Comparison {
        let end = after.saturating_add(limit);

        Comparison {
            source_path: self.source.top.clone(),
            file_name: self.source.file_name(),
            counts: self.counts,
            acls_compared: self.acls_compared,
            items: self.differences.iter().take(limit).cloned().collect(),
            next: if end < self.total {
                u32::try_from(end).ok()
            } else {
                None
            },
        }
    }
}

/// Fails if the mirror lacks znodes of a subtree in a way that the tree does not show: either they
/// are too deep, or the whole subtree is left out.
pub fn check_complete(tree: &Tree, top: &ZnodePath) -> Result<(), Refusal> {
    check_not_left_out(tree, top)?;

    let Some(path) = tree.cut_off(top) else {
        return Ok(());
    };

    let path = path.into();
    let max_depth = Tree::MAX_DEPTH as u32;
    Err(TreeRefusal::TooDeepToRead { path, max_depth }.into())
}

fn check_not_left_out(tree: &Tree, path: &ZnodePath) -> Result<(), ReadRefusal> {
    match tree.left_out_above(path) {
        Some(top) => Err(left_out_refusal(&top)),
        None => Ok(()),
    }
}

async fn open_source(context: &ClusterContext, source: &TreeSource) -> Result<Side, Refusal> {
    match source {
        TreeSource::Upload { upload } => Side::of_upload(context, upload),
        TreeSource::Subtree { cluster, path } => {
            Side::of_cluster(context, cluster.as_deref().unwrap_or(context.name()), path).await
        }
    }
}

async fn open_sides(
    context: &ClusterContext,
    source: &TreeSource,
    target: &ZnodePath,
) -> Result<(Side, Side), Refusal> {
    let source = open_source(context, source).await?;

    // A missing source is an error, because an empty source would make every znode of the target
    // look surplus.
    let path = Verbatim::new(source.top.as_str());
    match source.tree.get(&source.top) {
        None => return Err(ReadRefusal::NoSuchZnode { path }.into()),
        Some(top) if top.stat().owner().is_some() => {
            return Err(FileRefusal::SourceEphemeral { path }.into());
        }
        Some(_) => {}
    }

    let target = Side::of_cluster(context, context.name(), target).await?;
    Ok((source, target))
}

/// Compares the trees on another thread, which sends the znodes that differ or need further reads
/// to `chunks` until the receiver is dropped. The returned future yields the number of the other
/// znodes, which are equal.
fn compare_in_memory(
    source: &Side,
    target: &Side,
    with_acls: bool,
    chunks: mpsc::Sender<Vec<ListedZnode>>,
) -> impl Future<Output = Result<u64, Refusal>> + use<> {
    let sides = [source, target].map(|side| (side.tree.clone(), side.top.clone()));
    // `equal` selects the znodes that are listed although they look equal: all of them if ACLs must
    // be read, and otherwise those whose data the tree has only in part.
    let equal = if with_acls {
        EqualZnodes::All
    } else {
        EqualZnodes::Truncated
    };

    let walk = tokio::task::spawn_blocking(move || {
        let [source, target] = sides.each_ref().map(|(tree, top)| Subtree { tree, top });
        let mut chunk = Vec::new();
        let mut bytes = 0;

        let same = compare_trees(source, target, equal, &mut |znode| {
            bytes += size_of_val(&znode) + znode.path.as_str().len();
            chunk.push(znode);
            if bytes < CHUNK_BYTES {
                return ControlFlow::Continue(());
            }

            bytes = 0;
            match chunks.blocking_send(std::mem::take(&mut chunk)) {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        });

        chunks.blocking_send(chunk).ok();
        same
    });

    async {
        let same = walk.await.map_err(|error| {
            tracing::error!(%error, "cannot compare two trees");
            RequestRefusal::InternalError
        })?;

        same.map_err(|error| {
            let error = Verbatim::new(error.to_string());
            RequestRefusal::InvalidPath { error }.into()
        })
    }
}

/// Completes the comparison of a znode with the parts that the trees lack: the rest of long data,
/// and the ACLs.
async fn complete(
    source: &Side,
    target: &Side,
    listed: ListedZnode,
    with_acls: bool,
) -> Result<ListedZnode, Refusal> {
    if !matches!(
        listed.kind,
        None | Some(DifferenceKind::Data | DifferenceKind::Counter)
    ) {
        return Ok(listed);
    }

    let path = listed.path;
    let source_path = path.rebased(&target.top, &source.top);
    let source_path = source_path.ok_or(RequestRefusal::InternalError)?;
    let is_placeholder = source.is_placeholder(&source_path);

    let data = match listed.kind {
        _ if is_placeholder => Verdict::Same,
        Some(DifferenceKind::Data) => Verdict::Different,
        _ => match tokio::try_join!(source.data(&source_path), target.data(&path))? {
            (Some(left), Some(right)) if left == right => Verdict::Same,
            (Some(_), Some(_)) => Verdict::Different,
            _ => Verdict::Unknown,
        },
    };

    let acl = if with_acls {
        match tokio::try_join!(source.acl(&source_path), target.acl(&path))? {
            (Some(left), Some(right)) => compare_acls(&left, &right),
            (None, _) if is_placeholder => Verdict::Same,
            _ => Verdict::Unknown,
        }
    } else {
        Verdict::Same
    };

    let kind = match (data, acl) {
        (Verdict::Same, Verdict::Same) => {
            listed.kind.filter(|kind| *kind == DifferenceKind::Counter)
        }
        (Verdict::Different, Verdict::Different) => Some(DifferenceKind::DataAndAcl),
        (Verdict::Different, _) => Some(DifferenceKind::Data),
        (Verdict::Same, Verdict::Different) => Some(DifferenceKind::Acl),
        (Verdict::Unknown, _) | (_, Verdict::Unknown) => Some(DifferenceKind::Unknown),
    };
    Ok(ListedZnode { path, kind })
}

/// Compares two ACLs, and ignores the order of their entries, as ZooKeeper does. Only
/// administrators get password hashes, so other users cannot use a comparison to confirm a guessed
/// password.
fn compare_acls(source: &[AclEntry], target: &[AclEntry]) -> Verdict {
    let without_hashes = |acl: &[AclEntry]| {
        let mut acl = acl.to_vec();
        acl.iter_mut().for_each(AclEntry::remove_password_hash);
        HashSet::<AclEntry>::from_iter(acl)
    };

    if !source
        .iter()
        .chain(target)
        .any(AclEntry::lacks_password_hash)
    {
        let is_same = HashSet::<&AclEntry>::from_iter(source) == HashSet::from_iter(target);
        return if is_same {
            Verdict::Same
        } else {
            Verdict::Different
        };
    }

    if without_hashes(source) == without_hashes(target) {
        Verdict::Unknown
    } else {
        Verdict::Different
    }
}

fn counter(counts: &mut ComparisonCounts, kind: Option<DifferenceKind>) -> &mut u64 {
    match kind {
        None => &mut counts.same,
        Some(DifferenceKind::OnlyInSource) => &mut counts.only_in_source,
        Some(DifferenceKind::OnlyInTarget) => &mut counts.only_in_target,
        Some(DifferenceKind::Data | DifferenceKind::Acl | DifferenceKind::DataAndAcl) => {
            &mut counts.different
        }
        Some(DifferenceKind::Counter) => &mut counts.lower_counter,
        Some(DifferenceKind::Unknown) => &mut counts.unknown,
        Some(DifferenceKind::LeftOut) => &mut counts.left_out,
    }
}

impl Side {
    async fn of_cluster(
        context: &ClusterContext,
        name: &str,
        top: &ZnodePath,
    ) -> Result<Self, Refusal> {
        let unknown = || ReadRefusal::NoSuchCluster {
            cluster: Verbatim::new(name),
        };
        let cluster = context.app.cluster(name).ok_or_else(unknown)?;
        let cluster = context.app.visible(&cluster, &context.principal);

        let revision = cluster.current_revision(top).await?;
        let tree = revision.get(&TreeQuery);
        check_complete(&tree, top)?;

        Ok(Self {
            cluster: Some(name.to_owned()),
            top: top.clone(),
            tree,
            file: None,
            reader: Some(cluster),
        })
    }

    fn of_upload(context: &ClusterContext, id: &str) -> Result<Self, Refusal> {
        let ClusterContext { app, principal, .. } = context;

        // A file may contain data from any cluster, so only an unrestricted administrator may use
        // the uploads of other users.
        let sees_all =
            principal.role == Role::Admin && app.authorizer.policy().is_unrestricted(Role::Admin);
        let owner = (!sees_all).then_some(principal.subject.as_str());
        let file = app.uploads.get(id, owner)?;

        Ok(Self {
            cluster: file.cluster.clone(),
            top: file.top.clone(),
            tree: file.tree.clone(),
            file: Some(file),
            reader: None,
        })
    }

    pub fn file_name(&self) -> Option<String> {
        self.file.as_ref()?.name.clone()
    }

    fn size(&self) -> u64 {
        let top = self.tree.get(&self.top);
        top.map_or(0, |top| top.descendants() + 1)
    }

    /// Whether this side is a file that has the znode only as a parent or for its ACL. The data of
    /// such a znode counts as equal to any data.
    fn is_placeholder(&self, path: &ZnodePath) -> bool {
        let in_file = self.file.as_ref().zip(self.tree.get(path));
        in_file.is_some_and(|(file, znode)| file.is_placeholder(znode))
    }

    /// Returns the whole data of a znode, or `None` if the znode is masked or unreadable, or was
    /// deleted in the meantime.
    async fn data(&self, path: &ZnodePath) -> Result<Option<Data>, Refusal> {
        let Some(znode) = self.tree.get(path).filter(|znode| znode.readable()) else {
            return Ok(None);
        };

        let record = znode.record();
        let is_whole = usize::try_from(record.stat.data_length) == Ok(record.data.len());
        match (&self.file, &self.reader) {
            (Some(file), _) => Ok(Some(file.data(znode))),
            (None, Some(cluster)) if !is_whole => {
                let read = if_available(cluster.read_data(path).await)?;
                Ok(read.map(|(data, _)| data.map(Arc::from)))
            }
            (None, _) => Ok(Some((!record.is_null).then_some(record.data))),
        }
    }

    /// Returns the ACL of a znode, or `None` if it is unknown.
    async fn acl(&self, path: &ZnodePath) -> Result<Option<Vec<AclEntry>>, Refusal> {
        let Some(cluster) = &self.reader else {
            let in_file = self.file.as_ref().zip(self.tree.get(path));
            return Ok(in_file.and_then(|(file, znode)| Some(file.acl(znode)?.to_vec())));
        };

        let read = if_available(cluster.read_acl(path).await)?;
        Ok(read.map(|(acl, _)| acl))
    }

    async fn content(&self, path: &ZnodePath, role: Role) -> Result<Option<ZnodeContent>, Refusal> {
        check_not_left_out(&self.tree, path)?;

        let is_persistent = |znode: &Znode| znode.stat().owner().is_none();
        if !self.tree.get(path).is_some_and(is_persistent) {
            return Ok(None);
        }

        let (mut data, mut acl) = tokio::try_join!(self.data(path), self.acl(path))?;
        if let Some(cluster) = &self.reader
            && cluster.is_withdrawn(path).await
        {
            data = None;
        }
        redact_acl(acl.as_deref_mut().unwrap_or_default(), role);

        Ok(Some(ZnodeContent {
            path: path.clone(),
            data: data.map(|data| ShownData::whole(data.as_deref())),
            acl,
        }))
    }
}

fn if_available<T>(read: Result<T, Error>) -> Result<Option<T>, Refusal> {
    match read {
        Ok(value) => Ok(Some(value)),
        Err(Error::NoNode | Error::NoAuth) => Ok(None),
        Err(error) => Err(read_refusal(&error).into()),
    }
}
