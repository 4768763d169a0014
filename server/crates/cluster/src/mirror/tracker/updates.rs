//! Works off the backlog, the oldest first. There is one update at a time, so that replies are applied in the server's order.
//!
//! An update reads dirty znodes. Or it lists directories, and then reads them with their new children.

use std::collections::{BTreeMap, HashSet};

use tokio::time::Instant;
use zooscope_model::{Record, Znode, has_unique_name};
use zooscope_protocol::ZnodePath;

use super::apply::{self, MAX_SMALL_DIRECTORY, Update};
use super::backlog::Backlog;
use super::dirty::{Key, Reads};
use super::listings::PendingListing;
use super::messages::{Interruption, Lane, News, Output, Request};
use super::step::Step;
use crate::mirror::batch::names_bytes;
use crate::zookeeper::Listing;

const MAX_PATHS_AT_ONCE: usize = 2_000;

#[derive(Debug, Default)]
pub(super) struct Updates {
    current: Option<Update>,
    /// The directories that it is listing, each with whether it gets a child watch.
    listing: Vec<(PendingListing, bool)>,
    /// Reading before the end of a bunch of events would cost a request and a revision more.
    bunch_end: Option<Instant>,
    /// Listings and dirty znodes take turns, so that work that is retried cannot block the other kind.
    has_just_listed: bool,
    /// Keeps the listings of small directories within their share of the read budget. Large ones pause by themselves.
    next_listing: Option<Instant>,
}

impl Updates {
    /// Remembers the bunch of the oldest dirty znode.
    pub(super) fn follow_bunches(&mut self, backlog: &Backlog, step: &Step<'_>) {
        if backlog.dirty.oldest().is_none() || step.moment.bunch_end.is_none() {
            self.bunch_end = step.moment.bunch_end;
        }
    }

    pub(super) fn hurry(&mut self, step: &mut Step<'_>) {
        self.bunch_end = None;
        step.outputs.push(Output::HurryEvents);
    }

    /// No update will bring an older state than that of this time.
    pub(super) fn synced_at(&self, step: &Step<'_>) -> Instant {
        self.current
            .as_ref()
            .map_or(step.connection.synced_at, |update| update.synced_at)
    }

    pub(super) fn advance(&mut self, backlog: &mut Backlog, step: &mut Step<'_>) {
        if self.current.is_some() {
            return;
        }

        let may_read =
            backlog.dirty.oldest().is_some() && self.bunch_end.is_none_or(|end| step.is_due(end));
        let oldest_listing = backlog.listings.oldest();
        let may_list = oldest_listing.is_some_and(|since| step.is_due(since))
            && self.next_listing.is_none_or(|at| step.is_due(at));

        let mut update = Update {
            started: step.now,
            synced_at: step.connection.synced_at,
            known_zxid: step.connection.progress.zxid,
            reads: Reads::new(),
            listings: BTreeMap::new(),
        };
        if may_list && !(may_read && self.has_just_listed) {
            self.has_just_listed = true;
            self.list(backlog, step);
            backlog.updating_since = oldest_listing;
            self.current = Some(update);
        } else if may_read {
            self.has_just_listed = false;
            update.reads = backlog.dirty.take(MAX_PATHS_AT_ONCE);
            self.read(update, backlog, step);
        }
    }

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

            // Other clients would wait behind several large replies.
            if is_large {
                break;
            }
        }
        step.send(Lane::Updates, Request::List(directories));
    }

    fn read(&mut self, update: Update, backlog: &mut Backlog, step: &mut Step<'_>) {
        backlog.updating_since = update.reads.values().min().copied();
        if update.reads.is_empty() {
            return;
        }

        let paths = update.reads.keys().map(|key| key.path.clone());
        step.send(Lane::Updates, Request::Znodes(paths.collect()));
        self.current = Some(update);
    }

    /// Continues an update whose listings have arrived.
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
        self.read(update, backlog, step);
    }

    /// Ends the current update.
    pub(super) fn apply(
        &mut self,
        znodes: Vec<(ZnodePath, Option<Record>)>,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) -> Result<(), Interruption> {
        backlog.updating_since = None;
        let update = self.current.take();
        update.map_or(Ok(()), |update| {
            apply::apply(&update, znodes, backlog, step)
        })
    }
}

/// Has the children of a listed directory read that the tree lacks or may have wrong. Returns whether anything may differ.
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

    // A listing does not show that a child was deleted and created again, but the stat counts it. In a large directory, that is left
    // to the search.
    let created = |znode: &Znode| {
        listing
            .stat
            .children_created()
            .wrapping_sub(znode.stat().children_created())
    };
    let new_count = listing.names.iter().filter(|name| is_new(name)).count();
    let may_be_replaced =
        is_small && known.is_some_and(|znode| created(znode) as usize > new_count);

    let postponed: HashSet<&str> = pending.postponed.iter().map(ZnodePath::name).collect();
    let mut differs = known.is_none_or(|znode| {
        znode.stat() != listing.stat || znode.child_count() != listing.names.len()
    });
    for name in &listing.names {
        let is_needed = is_new(name) || postponed.contains(name.as_str());
        let child = (is_needed || may_be_replaced)
            .then(|| directory.child(name).ok())
            .flatten();
        let Some(child) = child.filter(|child| is_needed || !has_unique_name(child)) else {
            continue;
        };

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
