//! Works through the backlog, the oldest change first. Only one update runs at a time, so that
//! replies are applied in the server's order.
//!
//! An update reads dirty znodes, or a few large ones, or it lists directories and then reads them
//! together with their new children.

use std::collections::{BTreeMap, HashSet};

use tokio::time::Instant;
use zooscope_model::{Record, has_unique_name};
use zooscope_protocol::ZnodePath;

use super::apply::{self, MAX_SMALL_DIRECTORY, Update};
use super::backlog::Backlog;
use super::dirty::{Key, Reads};
use super::listings::PendingListing;
use super::messages::{Interruption, Lane, News, Output, Request};
use super::step::Step;
use crate::mirror::budget::Account;
use crate::zookeeper::{Listing, names_bytes};

const MAX_PATHS_AT_ONCE: usize = 2_000;

#[derive(Debug, Default)]
pub(super) struct Updates {
    current: Option<Update>,
    /// The listings that the current update has requested, each with a flag that says whether it
    /// sets a child watch.
    listing: Vec<(PendingListing, bool)>,
    /// When the relay will have delivered the current bunch of events. Reads wait until then,
    /// because reading earlier would cost an extra request and an extra revision.
    bunch_end: Option<Instant>,
    /// Whether the last update began with listings. Listings and reads of dirty znodes take turns,
    /// so that retries of one kind cannot block the other.
    has_just_listed: bool,
    /// Whether the last update read large znodes. Any other work goes first then.
    has_just_read_large: bool,
    /// The earliest time for the next listings, which keeps small directories within their share of
    /// the read budget. Each large directory has its own pause instead.
    next_listing: Option<Instant>,
}

impl Updates {
    /// Updates `bunch_end`, the time until which reads wait for more events from the relay. While
    /// znodes are dirty, it stays at the end of the bunch in which the oldest of them arrived, so
    /// that later bunches don't keep postponing the read.
    pub(super) fn follow_bunches(&mut self, backlog: &Backlog, step: &Step<'_>) {
        if backlog.dirty.oldest().is_none() || step.moment.bunch_end.is_none() {
            self.bunch_end = step.moment.bunch_end;
        }
    }

    /// Stops waiting for the current bunch of events, and makes the relay forward each event at
    /// once for a while.
    pub(super) fn hurry(&mut self, step: &mut Step<'_>) {
        self.bunch_end = None;
        step.outputs.push(Output::HurryEvents);
    }

    /// Returns the time of the last `sync` before the running update began, or of the last `sync`
    /// at all if no update is running. Every reply that is yet to be applied includes the
    /// transactions that were confirmed before that time.
    pub(super) fn synced_at(&self, step: &Step<'_>) -> Instant {
        self.current
            .as_ref()
            .map_or(step.connection.synced_at, |update| update.synced_at)
    }

    /// Starts the next update, unless one is running.
    ///
    /// Listings go first, but alternate with reads of dirty znodes while both are due. Large znodes
    /// take at most every second update. Work that is not due yet schedules a later step through
    /// [`Step::is_due`].
    pub(super) fn advance(&mut self, backlog: &mut Backlog, step: &mut Step<'_>) {
        if self.current.is_some() {
            return;
        }

        let may_read =
            backlog.dirty.oldest().is_some() && self.bunch_end.is_none_or(|end| step.is_due(end));
        let oldest_listing = backlog.listings.oldest();
        let may_list = oldest_listing.is_some_and(|since| step.is_due(since))
            && self.next_listing.is_none_or(|at| step.is_due(at));
        let may_read_large = backlog.large.is_due(step);

        let mut update = Update {
            started: step.now,
            synced_at: step.connection.synced_at,
            known_zxid: step.connection.progress.zxid,
            reads: Reads::new(),
            listings: BTreeMap::new(),
        };
        self.has_just_read_large =
            may_read_large && !(self.has_just_read_large && (may_list || may_read));
        if self.has_just_read_large {
            update.reads = backlog.large.take(&step.tree);
            self.read(Account::LargeZnodes, update, backlog, step);
        } else if may_list && !(may_read && self.has_just_listed) {
            self.has_just_listed = true;
            self.list(backlog, step);
            backlog.updating_since = oldest_listing;
            self.current = Some(update);
        } else if may_read {
            self.has_just_listed = false;
            update.reads = backlog.dirty.take(MAX_PATHS_AT_ONCE);
            self.read(Account::Mirror, update, backlog, step);
        }
    }

    /// Requests a batch of the listings that are due.
    fn list(&mut self, backlog: &mut Backlog, step: &mut Step<'_>) {
        let due = std::iter::from_fn(|| backlog.listings.take_due(step.now));

        let mut directories = Vec::new();
        for (directory, pending) in due.take(step.setup.limits.max_listings_at_once()) {
            let with_watch = backlog.watches.lacks_watch(&directory);
            let is_large = step
                .tree
                .get(&directory)
                .is_some_and(|znode| !apply::is_small(znode));
            self.listing.push((pending, with_watch));
            directories.push((directory, with_watch));

            // List at most one large directory at once, because other clients would have to wait
            // behind several large replies.
            if is_large {
                break;
            }
        }
        step.send(Lane::Updates, Request::List(directories));
    }

    /// Requests the znodes of an update. An update without any reads ends here.
    fn read(
        &mut self,
        account: Account,
        update: Update,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) {
        backlog.updating_since = update.reads.values().min().copied();
        if update.reads.is_empty() {
            return;
        }

        let paths = update.reads.keys().map(|key| key.path.clone());
        step.send(Lane::Updates, Request::Znodes(account, paths.collect()));
        self.current = Some(update);
    }

    /// Continues the current update after its listings have arrived, by reading the listed
    /// directories and their new children.
    ///
    /// A directory is read together with its children, so that they appear in the same revision. A
    /// directory whose listing agrees with the tree is not read at all.
    pub(super) fn read_listed(
        &mut self,
        listings: Vec<(ZnodePath, Option<Listing>)>,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) {
        let Some(mut update) = self.current.take() else {
            return;
        };

        let mut next_listing = update.started;
        for ((directory, listing), (mut pending, with_watch)) in
            listings.into_iter().zip(self.listing.drain(..))
        {
            for orphan in std::mem::take(&mut pending.orphans) {
                backlog.dirty.mark(orphan, pending.since);
            }

            if let Some(listing) = &listing {
                // Charge the listing to the read budget. The cost of a small directory delays all
                // further listings. The cost of a large one delays only the next listing of that
                // directory.
                let cost = step
                    .setup
                    .limits
                    .background_time(0, names_bytes(&listing.names));
                match listing.names.len() {
                    ..=MAX_SMALL_DIRECTORY => next_listing += cost,
                    _ => backlog.listings.pause(directory.clone(), step.now + cost),
                }

                if with_watch {
                    backlog.watches.insert(directory.clone(), &listing.stat);
                }
                if !plan_children(
                    &directory,
                    listing,
                    &pending,
                    &mut update.reads,
                    backlog,
                    step,
                ) {
                    continue;
                }
            }

            backlog
                .dirty
                .move_to(&mut update.reads, Key::of(directory.clone()), pending.since);
            update.listings.insert(directory, listing);
        }

        self.next_listing = Some(next_listing);
        self.read(Account::Mirror, update, backlog, step);
    }

    /// Applies the znodes that the current update has read, which ends the update.
    pub(super) fn apply(
        &mut self,
        znodes: Vec<(ZnodePath, Option<Record>)>,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) -> Result<(), Interruption> {
        for (path, record) in &znodes {
            if let Some(record) = record {
                backlog.large.record(path, &record.stat, step.now);
            }
        }

        backlog.updating_since = None;
        let update = self.current.take();
        update.map_or(Ok(()), |update| {
            apply::apply(&update, znodes, backlog, step)
        })
    }
}

/// Schedules reads for the children of a listed directory that are missing from the tree or may be
/// outdated. Returns whether the directory may differ from the tree.
///
/// The children of a small directory are added to `reads`, the current update. Those of a large
/// directory are only marked as dirty.
fn plan_children(
    directory: &ZnodePath,
    listing: &Listing,
    pending: &PendingListing,
    reads: &mut Reads,
    backlog: &mut Backlog,
    step: &mut Step<'_>,
) -> bool {
    let known = step
        .tree
        .get(directory)
        .filter(|znode| apply::is_same_directory(znode, &listing.stat));
    let is_new = |name: &str| known.is_none_or(|znode| znode.child(name).is_none());
    let is_small = listing.names.len() <= MAX_SMALL_DIRECTORY;

    // A listing does not show that a child was deleted and created again, but the stat counts that
    // creation. So if there were more creations than new names, the known children are read again.
    // In a large directory, this is left to the background search.
    let new_count = listing.names.iter().filter(|name| is_new(name)).count();
    let may_be_replaced = is_small
        && known.is_some_and(|znode| {
            let created_before = znode.stat().children_created();
            let created = listing.stat.children_created().wrapping_sub(created_before);
            created as usize > new_count
        });

    let postponed: HashSet<&str> = pending.postponed.iter().map(ZnodePath::name).collect();
    let mut differs = known.is_none_or(|znode| {
        znode.stat() != listing.stat || znode.child_count() != listing.names.len()
    });
    for name in &listing.names {
        let is_needed = is_new(name) || postponed.contains(name.as_str());
        if !is_needed && !may_be_replaced {
            continue;
        }
        let Ok(child) = directory.child(name) else {
            continue;
        };

        // A known child with a unique name cannot have been created again.
        if !is_needed && has_unique_name(&child) {
            continue;
        }

        differs = true;
        if is_small {
            backlog.dirty.move_to(reads, Key::of(child), pending.since);
        } else {
            backlog.dirty.mark(child, pending.since);
        }
    }

    if may_be_replaced && backlog.private_parents.contains(directory) {
        step.publish(News::OwnersUnknown);
    }
    differs
}
