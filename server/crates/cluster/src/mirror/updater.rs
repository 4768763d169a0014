//! Applies changes to the mirror for as long as one session lasts, and decides whether the mirror is live.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, OptionFuture};
use futures::{FutureExt as _, TryFutureExt as _};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::task::AbortOnDropHandle;
use zooscope_host::clock;
use zooscope_model::{Place, PutResult, Record, SessionReport, Tree, Znode, has_unique_name};
use zooscope_protocol::cluster::MirrorError;
use zooscope_protocol::{ClusterStatus, Timestamp, ZnodePath};

use super::Writer;
use super::health::Health;
use super::listings::{EVENT_DELAY, Listings, Reason, different_children};
use super::lock_poller::LockPoller;
use super::poller::Poller;
use super::reader::{Listing, Reader};
use super::rollback::went_back;
use super::tree_memory::{LiveMemory, NoRoom};
use super::tree_poller::TreePoller;
use crate::demand::Demand;
use crate::zookeeper::{ConnectionState, Error};

/// The maximum number of paths that are read again at once.
const MAX_PATHS_AT_ONCE: usize = 2_000;
const MAX_LISTINGS_AT_ONCE: usize = 16;
/// Larger directories are too expensive to list or read again on suspicion. The poller notices a replaced child there.
const MAX_SMALL_DIRECTORY: usize = 1_000;
/// The mirror is stale while a change that it knows of has waited longer.
const MAX_LAG: Duration = Duration::from_millis(2_250);
const STATUS_INTERVAL: Duration = Duration::from_millis(250);
const ROLLBACK_NOTICE_MS: u64 = 3_600_000;

#[derive(Debug)]
pub(super) struct Updater<'a> {
    writer: &'a mut Writer,
    reader: &'a Arc<Reader>,
    demand: &'a Demand,
    memory: LiveMemory<'a>,
    health: Health,
    /// The directories with children that the console may not read.
    private_parents: BTreeSet<ZnodePath>,
    /// Whether the tree has unpublished znodes without a known owner.
    needs_owners: bool,
    /// Whether the last report was published without its watches.
    has_withheld_watches: bool,
    listings: Listings,
    /// When the oldest change of the current read was noticed.
    reading_since: Option<Instant>,
    /// The start and the end of the scan, until the changes during it are applied.
    scan: Option<(Instant, Instant)>,
}

/// Why the mirror needs a new session and a new scan.
#[derive(Debug)]
pub(super) enum Interruption {
    /// [`Error::NoNode`] and [`Error::NoAuth`] are about the root.
    Failed(Error),
    /// The server has returned an earlier state of a znode. The AdminServer's `restore` replaces the tree and drops all watches, but
    /// keeps the connections (observed with 3.9.6).
    WentBack,
    NoRoom(NoRoom),
}

enum Answer {
    Znodes(Vec<(ZnodePath, Option<Record>)>),
    Listings(Vec<Reason>, Vec<Listing>),
}

impl<'a> Updater<'a> {
    /// Continues a scan whose tree the writer has published.
    pub(super) fn new(
        writer: &'a mut Writer,
        reader: &'a Arc<Reader>,
        demand: &'a Demand,
        memory: LiveMemory<'a>,
        private_parents: BTreeSet<ZnodePath>,
        scan_started: Instant,
    ) -> Self {
        Self {
            writer,
            reader,
            demand,
            memory,
            health: Health::Healthy,
            private_parents,
            needs_owners: false,
            has_withheld_watches: false,
            listings: Listings::default(),
            reading_since: None,
            scan: Some((scan_started, Instant::now())),
        }
    }

    /// Runs for as long as the session can be followed.
    pub(super) async fn run(
        mut self,
        mut health: watch::Receiver<Health>,
        session_reports: &mut watch::Receiver<Arc<SessionReport>>,
    ) -> Interruption {
        let dirty = &self.reader.dirty;
        let (_pollers, mut scans) = self.start();

        // There is at most one read at a time, so that answers are applied in the server's order.
        let mut reading: Option<BoxFuture<'a, Result<Answer, Error>>> = None;
        let mut listing_ticks = clock::ticks(EVENT_DELAY);
        let mut status_ticks = clock::ticks(STATUS_INTERVAL);
        let mut seconds = clock::ticks(Duration::from_secs(1));
        loop {
            let has_room = match self.memory.check(&self.writer.tree) {
                Ok(has_room) => has_room,
                Err(no_room) => return Interruption::NoRoom(no_room),
            };
            let is_ready = has_room && reading.is_none();
            let bunch_end = is_ready.then(|| self.end_of_bunch()).flatten();
            if is_ready && bunch_end.is_none() {
                reading = self.next_read();
            }
            let bunch = bunch_end.map(sleep_until);

            self.health = *health.borrow();
            self.update_status();
            if self.is_live() && std::mem::take(&mut self.has_withheld_watches) {
                session_reports.mark_changed();
            }

            tokio::select! {
                error = dirty.incomplete() => return Interruption::Failed(error),
                Some(answer) = OptionFuture::from(reading.as_mut()), if reading.is_some() => {
                    reading = None;
                    if answer.as_ref().is_ok_and(|answer| self.is_older_than_tree(answer)) {
                        return Interruption::WentBack;
                    }
                    if let Err(error) = answer.and_then(|answer| self.apply(answer)) {
                        return Interruption::Failed(error);
                    }
                }
                () = dirty.changed(), if has_room && reading.is_none() && bunch_end.is_none() => {}
                Some(()) = OptionFuture::from(bunch) => {}
                _ = listing_ticks.tick(), if !self.listings.is_empty() => {
                    self.listings.verify(&self.reader.child_events, &self.writer.tree, Instant::now());
                }
                Ok(()) = session_reports.changed() => {
                    let report = session_reports.borrow_and_update().clone();
                    self.apply_owners(&report);
                    self.publish_report(report);
                }
                Ok(()) = health.changed() => {
                    self.health = *health.borrow_and_update();
                    self.record_answer();
                }
                Ok(()) = scans.changed() => self.record_scan(*scans.borrow_and_update()),
                _ = status_ticks.tick() => {}
                _ = seconds.tick() => self.tick(),
            }
        }
    }

    /// Starts the pollers. Returns their tasks, and the times before which they have found all changes.
    fn start(&mut self) -> ([AbortOnDropHandle<()>; 2], watch::Receiver<Timestamp>) {
        // During a long scan, locks may have changed without an event.
        if self.lag() > MAX_LAG {
            let paths = self.writer.mirror.current().coordination_paths();
            paths
                .into_iter()
                .for_each(|path| self.reader.dirty.mark(path));
        }

        if !self.private_parents.is_empty() {
            self.demand.request_owners();
        }

        let poller = Poller {
            reader: self.reader.clone(),
            mirror: self.writer.mirror.clone(),
            has_recursive_watch: self.writer.info.fallback.is_none(),
        };
        let (sender, scans) = watch::channel(Timestamp::default());

        let tasks = [
            tokio::spawn(TreePoller::new(poller.clone()).run(sender)),
            tokio::spawn(LockPoller::new(poller).run()),
        ];
        (tasks.map(AbortOnDropHandle::new), scans)
    }

    /// When the rest of the current bunch of events will be there. Reading before that would cost a request and a revision more.
    fn end_of_bunch(&mut self) -> Option<Instant> {
        let since = self.reader.dirty.since()?;
        let end = self.reader.session.bunch_complete_at(since)?;
        self.reading_since = Some(since);
        Some(end)
    }

    /// Starts to read the znodes or the listings, whichever have waited longer.
    fn next_read(&mut self) -> Option<BoxFuture<'a, Result<Answer, Error>>> {
        let reader = self.reader;
        let now = Instant::now();
        let dirty_since = reader.dirty.since();
        let listings_since = self.listings.first_due().filter(|at| *at <= now);
        self.reading_since = dirty_since.into_iter().chain(listings_since).min();
        self.reading_since?;

        if self.reading_since == dirty_since {
            let paths = reader.dirty.take(MAX_PATHS_AT_ONCE);
            return Some(reader.read_znodes(paths).map_ok(Answer::Znodes).boxed());
        }

        let with_watch = |(path, reason): (ZnodePath, Reason)| {
            let needs_watch = reason.needs_watch || reader.child_watches.contains(&path);
            ((path, needs_watch), reason)
        };

        let due = self.listings.take_due(MAX_LISTINGS_AT_ONCE, now);
        if !self.has_room_to_list(&due) {
            for (path, reason) in due {
                self.listings.request(path, reason, now);
            }
            return None;
        }

        let (directories, reasons) = due.into_iter().map(with_watch).unzip();

        Some(
            reader
                .list(directories)
                .map_ok(|listings| Answer::Listings(reasons, listings))
                .boxed(),
        )
    }

    /// If not, the checks that follow go on counting these listings.
    fn has_room_to_list(&mut self, directories: &[(ZnodePath, Reason)]) -> bool {
        let tree = &self.writer.tree;
        let known = directories.iter().filter_map(|(path, _)| tree.get(path));
        let counts = known.map(|directory| directory.stat().num_children.unsigned_abs() as usize);

        self.memory.expect_children(counts.sum());
        self.memory.check(tree).unwrap_or(false)
    }

    fn is_older_than_tree(&self, answer: &Answer) -> bool {
        let Answer::Znodes(znodes) = answer else {
            return false;
        };

        znodes.iter().any(|(path, record)| {
            let record = record.as_ref();
            record.is_some_and(|record| went_back(&self.writer.tree, path, &record.stat))
        })
    }

    /// Publishes an answer as one revision.
    fn apply(&mut self, answer: Answer) -> Result<(), Error> {
        let mut changed = false;
        match answer {
            Answer::Znodes(znodes) => {
                for (path, record) in znodes {
                    changed |= self.apply_znode(path, record)?;
                }
            }
            Answer::Listings(reasons, listings) => {
                for (reason, listing) in reasons.into_iter().zip(listings) {
                    self.apply_listing(reason, listing);
                }
            }
        }

        self.record_answer();
        if changed {
            self.writer.publish();
        }
        self.reader.dirty.finish_read();

        if std::mem::take(&mut self.needs_owners) {
            self.demand.request_owners();
        }

        Ok(())
    }

    /// Returns whether the tree has changed.
    fn apply_znode(&mut self, path: ZnodePath, record: Option<Record>) -> Result<bool, Error> {
        let is_too_deep = path.depth() > Tree::MAX_DEPTH;
        let record = if is_too_deep { None } else { record };
        if record.as_ref().is_none_or(|record| !record.readable) {
            self.reader.child_events.forget(&path);
        }

        let is_listed = self.reader.dirty.take_listed(&path);
        if !is_listed && record.is_some() && self.postpone_member(&path) {
            return Ok(false);
        }

        match record {
            None if path.is_root() => Err(Error::NoNode),
            None => Ok(self.writer.tree.remove(&path)),
            Some(record) if record.readable => Ok(self.put_readable(path, record)),
            Some(_) if path.is_root() => Err(Error::NoAuth),
            Some(record) => Ok(self.put_private(path, record)),
        }
    }

    /// Leaves a new member to a listing if a private one may be ahead of it. Otherwise a waiter could seem to hold its lock.
    fn postpone_member(&mut self, path: &ZnodePath) -> bool {
        let Some(parent) = path.parent() else {
            return false;
        };

        let is_incomplete = self.writer.tree.get(&parent).is_some_and(|directory| {
            directory.child_count() <= MAX_SMALL_DIRECTORY
                && directory.readable()
                && directory.child(path.name()).is_none()
                && self.listings.may_miss_children(
                    &self.reader.child_events,
                    &parent,
                    directory.stat(),
                )
        });

        let is_postponed = is_incomplete && has_unique_name(path);
        if is_postponed {
            self.listings
                .request(parent, Reason::default(), Instant::now());
        }
        is_postponed
    }

    fn put_readable(&mut self, path: ZnodePath, record: Record) -> bool {
        let known = self.writer.tree.get(&path).filter(|znode| znode.readable());
        let before = known.map(|znode| *znode.stat());
        let after = record.stat;
        let known_children = known.map(Znode::child_count);
        self.reader.transactions.record_stat(&after);

        let is_recreated = before.is_some_and(|before| before.czxid != after.czxid);
        if is_recreated {
            self.mark_children(&path);
            self.remove_private_children(&path);
        }

        if self.reader.leave_out.place(&path) == Place::Top {
            return self.put(path, record);
        }

        // It may have been private for a moment, which silently ends a child watch.
        let has_new_acl = before.is_none_or(|before| before.aversion != after.aversion);
        if (has_new_acl || is_recreated) && self.reader.child_watches.contains(&path) {
            self.reader.child_watches.lapse(path.clone());
        }

        // A listing in that moment was refused, and no stat would ask for another.
        let children = after.num_children.unsigned_abs() as usize;
        if has_new_acl && known_children.is_some_and(|known| known != children) {
            let reason = Reason {
                needs_watch: false,
                missed_changes: 1,
            };
            self.listings.request(path.clone(), reason, Instant::now());
        }

        // A new sibling of a lock may become one.
        let is_beside_lock = path
            .parent()
            .is_some_and(|parent| self.reader.child_watches.contains(&parent));
        let is_new_directory = (before.is_none() || is_recreated)
            && after.owner().is_none()
            && !has_unique_name(&path);
        if self.writer.info.fallback.is_some() && is_beside_lock && is_new_directory {
            self.request_watch(path.clone());
        }

        self.listings.observe(
            &self.reader.child_events,
            &path,
            if is_recreated { None } else { before },
            after,
        );
        self.put(path, record)
    }

    fn put_private(&mut self, path: ZnodePath, mut record: Record) -> bool {
        let known = self.writer.tree.get(&path);
        if !record.stat.is_known() {
            if known.is_some_and(|znode| !znode.stat().is_known()) {
                return false;
            }
            record = Record::private(&path, known.map(Znode::record), record.stat.ctime);
            self.needs_owners = true;
        }

        // Its children have ACLs of their own, which are often changed at the same time.
        if known.is_some_and(Znode::readable) {
            self.mark_children(&path);
        }

        self.private_parents.extend(path.parent());
        self.writer.info.has_private_znodes = true;
        self.put(path, record)
    }

    fn mark_children(&self, path: &ZnodePath) {
        let children = self
            .writer
            .tree
            .get(path)
            .into_iter()
            .flat_map(Znode::children);
        children
            .filter_map(|(name, _)| path.child(name).ok())
            .for_each(|child| self.reader.dirty.mark(child));
    }

    /// In a recreated directory the numbers start again, so a private child cannot be told from an earlier one.
    fn remove_private_children(&mut self, path: &ZnodePath) {
        let children = self
            .writer
            .tree
            .get(path)
            .into_iter()
            .flat_map(Znode::children);
        let private = children.filter(|(_, child)| !child.stat().is_known());

        for child in private
            .filter_map(|(name, _)| path.child(name).ok())
            .collect::<Vec<_>>()
        {
            self.writer.tree.remove(&child);
        }
    }

    fn put(&mut self, path: ZnodePath, record: Record) -> bool {
        let record = self.reader.leave_out.apply(&path, record);
        match self.writer.tree.put(&path, record) {
            PutResult::Created | PutResult::Changed => true,
            PutResult::Unchanged => false,
            PutResult::Orphan => {
                // The parent has just been created or deleted: read both again.
                path.parent()
                    .into_iter()
                    .chain([path])
                    .for_each(|path| self.reader.dirty.mark(path));
                false
            }
        }
    }

    /// Marks the children that may differ.
    fn apply_listing(
        &mut self,
        reason: Reason,
        Listing {
            path,
            names,
            watch,
            cost,
        }: Listing,
    ) {
        let dirty = &self.reader.dirty;
        self.listings.pause(path.clone(), cost, Instant::now());

        if let Some(watch) = watch {
            // The watch that this one replaces may have fired unnoticed.
            self.reader.child_watches.lapse(path.clone());
            self.reader.follow_child_watch(path.clone(), watch);
        }

        let Some(names) = names else {
            return dirty.mark(path);
        };
        let Some(directory) = self.writer.tree.get(&path) else {
            return dirty.mark(path);
        };

        let listed: BTreeSet<&str> = names.iter().map(String::as_str).collect();
        let different = different_children(&path, directory, &listed);

        // A listing does not show a child that was deleted and created again, which takes two changes.
        if reason.missed_changes >= different.len() + 2 && listed.len() <= MAX_SMALL_DIRECTORY {
            let children = listed.iter().filter_map(|name| path.child(name).ok());
            children
                .filter(|child| !has_unique_name(child))
                .for_each(|child| dirty.mark(child));
            self.needs_owners |= self.private_parents.contains(&path);
        }

        if !different.is_empty() {
            dirty.mark_listed(different);
            dirty.mark(path);
        }
    }

    fn request_watch(&mut self, directory: ZnodePath) {
        if !self.reader.child_watches.contains(&directory) {
            self.listings.request(
                directory,
                Reason {
                    needs_watch: true,
                    missed_changes: 0,
                },
                Instant::now(),
            );
        }
    }

    /// Watches the directories of locks and queues whose members no recursive watch reports.
    fn renew_child_watches(&mut self) {
        self.reader.child_watches.forget_fired();
        let has_recursive_watch = self.writer.info.fallback.is_none();
        if has_recursive_watch && self.private_parents.is_empty() {
            return;
        }

        let mut paths = self.writer.mirror.current().coordination_paths();
        if has_recursive_watch {
            paths.retain(|path| self.private_parents.contains(path));
        } else {
            // Curator's lock directories are deleted while nobody holds the lock.
            let parents: Vec<ZnodePath> = paths.iter().filter_map(ZnodePath::parent).collect();
            paths.extend(parents);
        }

        paths.retain(|path| {
            self.writer
                .tree
                .get(path)
                .is_some_and(Znode::shows_children)
        });
        paths.into_iter().for_each(|path| self.request_watch(path));
    }

    fn is_live(&self) -> bool {
        self.writer.info.status == ClusterStatus::Live
    }

    /// An old tree keeps the watches of its time. By the present ones, a waiter that has got its lock since would never wake.
    fn publish_report(&mut self, mut report: Arc<SessionReport>) {
        self.has_withheld_watches = !self.is_live();
        if self.has_withheld_watches {
            let published = self.writer.mirror.current().session_report.clone();
            Arc::make_mut(&mut report)
                .watches
                .clone_from(&published.watches);
        }

        self.writer.publish_session_report(report);
    }

    /// Adds the owners that the servers have reported to the znodes without a stat.
    fn apply_owners(&mut self, report: &SessionReport) {
        let mut changed = false;
        for (path, owner) in &report.owners {
            let known = self.writer.tree.get(path).map(Znode::record);
            // An older report may be about an earlier znode with this name.
            let is_current =
                |record: &&Record| has_unique_name(path) || report.owners_at >= record.stat.ctime;
            let Some(known) = known
                .filter(|record| !record.stat.is_known())
                .filter(is_current)
            else {
                continue;
            };

            let is_replaced = known.stat.owner().is_some_and(|known| known != *owner);
            let mut record = if is_replaced {
                Record::private(path, None, report.owners_at)
            } else {
                known.clone()
            };
            record.stat.ephemeral_owner = owner.0;
            let record = self.reader.leave_out.apply(path, record);
            changed |= self.writer.tree.put(path, record) == PutResult::Changed;
        }

        if changed {
            self.writer.publish();
        }
    }

    fn tick(&mut self) {
        self.reader.mark_changed_tops();

        let has_private_child =
            |directory: &Znode| directory.children().any(|(_, child)| !child.readable());
        self.private_parents
            .retain(|path| self.writer.tree.get(path).is_some_and(has_private_child));
        self.renew_child_watches();

        let before = self.writer.info.clone();
        let now = self.writer.mirror.clock().now();
        let info = &mut self.writer.info;
        info.has_private_znodes = !self.private_parents.is_empty();
        info.rollback
            .take_if(|rollback| rollback.at.millis_until(now) > ROLLBACK_NOTICE_MS);

        if *info == before {
            self.writer.tick();
        } else {
            self.writer.publish();
        }
    }

    fn record_scan(&mut self, started: Timestamp) {
        if let Some(fallback) = &mut self.writer.info.fallback {
            fallback.scanned_at = started;
            self.writer.publish();
        }
    }

    fn record_answer(&self) {
        if self.health == Health::Healthy {
            self.writer.mirror.record_answer(self.lag());
        }
    }

    /// How long the oldest change that is not in the tree has been known.
    fn lag(&self) -> Duration {
        let scan_started = self.scan.map(|(started, _)| started);
        let pending = [
            scan_started,
            self.reading_since,
            self.reader.dirty.since(),
            self.listings.first_due(),
        ];

        pending
            .into_iter()
            .flatten()
            .min()
            .map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn update_status(&mut self) {
        // A busy tree is never idle, but `lag` then covers the changes that are left.
        let is_idle = self.reading_since.is_none() && self.listings.is_empty();
        if self
            .scan
            .take_if(|(_, ended)| is_idle || ended.elapsed() > MAX_LAG / 4)
            .is_some()
        {
            self.record_answer();
        }

        let is_behind = self.lag() > MAX_LAG;
        let cause = match self.health {
            Health::Unresponsive => MirrorError::Unresponsive,
            Health::Throttling => MirrorError::Throttled,
            Health::Healthy if is_behind && self.scan.is_some() => return,
            Health::Healthy if is_behind && self.reader.is_throttled() => MirrorError::Throttled,
            Health::Healthy if is_behind => MirrorError::FallingBehind,
            Health::Healthy => {
                let is_read_only =
                    self.reader.session.connection_state() == ConnectionState::ReadOnly;
                let status = if is_read_only {
                    ClusterStatus::ReadOnly
                } else {
                    ClusterStatus::Live
                };
                return self.writer.set_status(status, None);
            }
        };
        self.writer.set_status(ClusterStatus::Stale, Some(cause));
    }
}
