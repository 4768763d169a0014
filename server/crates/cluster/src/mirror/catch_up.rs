//! Waits until the mirror shows the writes that ZooKeeper has confirmed to any client, so that a script can act on what it wrote.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use tokio::time::{Instant, timeout};
use zooscope_model::{Place, Znode};
use zooscope_protocol::{ClusterStatus, ZnodePath};

use super::health::sync_server;
use super::listings::different_children;
use super::poller::Poller;
use super::reader::retry_throttled;
use super::{Mirror, Reader};
use crate::zookeeper::Error;

/// How long [`Mirror::refresh`] waits for changes to be applied. By then the mirror no longer counts as live.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// In a larger subtree, the leaves are left to the recursive watch. It only misses their ACLs and their first private children.
const MAX_VERIFIED_ZNODES: u64 = 10_000;
const MAX_LISTINGS_AT_ONCE: usize = 16;

/// The znodes that [`Mirror::refresh`] reads again, because no watch reports ACLs, private znodes, or anything on a server before 3.6.
#[derive(Debug, Clone, Copy)]
pub enum Reread<'a> {
    Nothing,
    /// A znode and its parent, if the server has no recursive watch.
    Znode(&'a ZnodePath),
    Subtrees(&'a [ZnodePath]),
}

impl<'a> Reread<'a> {
    pub fn subtree(top: &'a ZnodePath) -> Self {
        Self::Subtrees(std::slice::from_ref(top))
    }
}

impl Mirror {
    /// Returns whether the mirror now shows all writes that were confirmed before this call. Outwaits a short lapse.
    /// It reads within the rate limits, so a large subtree takes its time.
    pub async fn refresh(&self, reread: Reread<'_>) -> bool {
        if self.files().is_some() {
            return true;
        }

        // The first attempt may be the one that notices a lost connection.
        for _ in 0..2 {
            let status = self.outwait_lapse().await.info.status;
            if !matches!(status, ClusterStatus::Live | ClusterStatus::ReadOnly) {
                return false;
            }

            match self.try_refresh(reread).await {
                Ok(()) => return true,
                Err(error) => tracing::debug!(%error, "cannot bring the mirror up to date"),
            }
            let is_stale = |status| status == ClusterStatus::Stale;
            self.wait_for(Duration::from_millis(500), |now| is_stale(now.info.status))
                .await;
        }

        false
    }

    /// Waits until the mirror has applied the events of all writes that were confirmed before this call, also while it is stale.
    ///
    /// # Errors
    /// [`Error::NoAnswer`] after `limit`, and the error that ends the mirror's session.
    pub async fn catch_up(&self, limit: Duration) -> Result<(), Error> {
        let reader = self.reader()?;
        reader.session.hurry_events();

        let waiting = async {
            // The server sends the events of earlier writes before this answer.
            retry_throttled(|| sync_server(&*reader.session)).await?;

            reader.wait_for_events().await?;
            reader.wait_until(is_applied(&reader)).await
        };
        timeout(limit, waiting).await.map_err(|_| Error::NoAnswer)?
    }

    async fn try_refresh(&self, reread: Reread<'_>) -> Result<(), Error> {
        self.catch_up(APPLY_TIMEOUT).await?;

        let reader = self.reader()?;
        let poller = Poller {
            reader,
            mirror: self.clone(),
            has_recursive_watch: self.current().info.fallback.is_none(),
        };

        match reread {
            Reread::Nothing => {}
            Reread::Znode(_) if poller.has_recursive_watch => {}
            Reread::Znode(path) => {
                self.read_if_missing(&poller.reader, path).await?;
                let paths = path.parent().into_iter().chain([path.clone()]);
                self.verify(&poller, &Vec::from_iter(paths)).await?;
            }
            Reread::Subtrees(tops) => {
                let mut pending = Vec::new();
                for top in tops {
                    self.read_if_missing(&poller.reader, top).await?;
                    pending.extend(self.paths_to_verify(top, &poller));
                }

                while !pending.is_empty() {
                    let verified = pending;
                    pending = self.verify(&poller, &verified).await?;

                    // The poller may have found a new child in the meantime, but not yet the children of that one.
                    if !poller.has_recursive_watch {
                        pending.extend(self.children_outside(&verified));
                        pending.sort();
                        pending.dedup();
                    }
                }
            }
        }
        Ok(())
    }

    async fn read_if_missing(&self, reader: &Reader, path: &ZnodePath) -> Result<(), Error> {
        let revision = self.current();
        if revision.tree.get(path).is_some() {
            return Ok(());
        }

        let ancestors = revision.tree.missing_ancestors(path);
        let missing = ancestors.into_iter().chain([path.clone()]);
        missing.for_each(|path| reader.dirty.mark(path));
        wait_until_applied(reader).await
    }

    /// Compares the stats of znodes with the mirror, and applies the differences. Returns the children that were created or deleted.
    async fn verify(&self, poller: &Poller, paths: &[ZnodePath]) -> Result<Vec<ZnodePath>, Error> {
        let outdated = poller.find_outdated(paths).await?;
        let mut children = self.read_with_children(&poller.reader, &outdated).await?;

        // The mirror applies a directory's stat before its listing. If one child has replaced another, the directory looks right
        // in between, and only the deleted child gives it away.
        let mut incomplete = self.parents_of_deleted(paths);
        for listed in &outdated {
            incomplete.remove(listed);
        }
        children.extend(
            self.read_with_children(&poller.reader, &Vec::from_iter(incomplete))
                .await?,
        );

        Ok(children)
    }

    /// Reads znodes and lists their children. Returns the children that were created or deleted, once the mirror shows that.
    async fn read_with_children(
        &self,
        reader: &Reader,
        paths: &[ZnodePath],
    ) -> Result<Vec<ZnodePath>, Error> {
        if paths.is_empty() {
            return Ok(Vec::new());
        }

        let mut children = Vec::new();
        for paths in paths.chunks(MAX_LISTINGS_AT_ONCE) {
            children.extend(self.mark_with_children(reader, paths).await?);
        }

        wait_until_applied(reader).await?;
        Ok(children)
    }

    /// Those of `paths` with a child that is among them, but no longer in the mirror.
    fn parents_of_deleted(&self, paths: &[ZnodePath]) -> HashSet<ZnodePath> {
        let tree = &self.current().tree;
        let deleted = paths.iter().filter(|path| tree.get(path).is_none());
        let parents: HashSet<ZnodePath> = deleted.filter_map(ZnodePath::parent).collect();

        let remaining = |path: &&ZnodePath| parents.contains(*path) && tree.get(path).is_some();
        paths.iter().filter(remaining).cloned().collect()
    }

    fn paths_to_verify(&self, top: &ZnodePath, poller: &Poller) -> Vec<ZnodePath> {
        let tree = &self.current().tree;
        let size = tree.get(top).map_or(0, |top| top.descendants());
        let with_leaves = !poller.has_recursive_watch || size < MAX_VERIFIED_ZNODES;

        let znodes = tree.subtree(top);
        let verified = znodes
            .filter(|(_, znode)| with_leaves || znode.child_count() > 0 || znode.is_left_out());
        verified.map(|(path, _)| path).collect()
    }

    /// The children of `parents` in the mirror, except those that are among them.
    fn children_outside(&self, parents: &[ZnodePath]) -> Vec<ZnodePath> {
        let tree = &self.current().tree;
        let known: HashSet<&ZnodePath> = parents.iter().collect();

        let mut children = Vec::new();
        for parent in parents {
            let names = tree.get(parent).into_iter().flat_map(Znode::children);
            let paths = names.filter_map(|(name, _)| parent.child(name).ok());
            children.extend(paths.filter(|path| !known.contains(path)));
        }
        children
    }

    /// Marks znodes and those of their children that were created or deleted. Returns these children.
    async fn mark_with_children(
        &self,
        reader: &Reader,
        paths: &[ZnodePath],
    ) -> Result<Vec<ZnodePath>, Error> {
        let is_listable = |path: &&ZnodePath| reader.leave_out.place(path) == Place::Mirrored;
        let (listable, tops): (Vec<_>, Vec<_>) = paths.iter().partition(is_listable);
        tops.into_iter()
            .for_each(|top| reader.dirty.mark(top.clone()));

        let without_watches = listable.into_iter().map(|path| (path.clone(), false));
        let listings = reader.list(without_watches.collect()).await?;
        let tree = &self.current().tree;

        let mut children = Vec::new();
        for listing in listings {
            if let Some((names, directory)) = listing.names.as_ref().zip(tree.get(&listing.path)) {
                let names: BTreeSet<&str> = names.iter().map(String::as_str).collect();
                let different = different_children(&listing.path, directory, &names);

                reader.dirty.mark_listed(different.clone());
                children.extend(different);
            }
            reader.dirty.mark(listing.path);
        }

        Ok(children)
    }
}

async fn wait_until_applied(reader: &Reader) -> Result<(), Error> {
    let waiting = timeout(APPLY_TIMEOUT, reader.wait_until(is_applied(reader)));
    waiting.await.map_err(|_| Error::NoAnswer)?
}

/// The condition that the paths that are dirty now were read and published.
fn is_applied(reader: &Reader) -> impl Fn() -> bool {
    let now = Instant::now();
    move || reader.dirty.unapplied_since().is_none_or(|at| at > now)
}
