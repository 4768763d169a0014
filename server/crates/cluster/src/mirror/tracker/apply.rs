//! Applies the reply of an update to the tree.
//!
//! Most znodes are simply stored as they were read. *Members*, the children with a sequence number,
//! need more care, because a waiter looks like the holder as soon as a member ahead of it is
//! missing. So members are added and removed only together with a stat of their directory for which
//! the exact set of children is known. Any other change of a member is postponed until the
//! directory has been listed.

use std::collections::{BTreeMap, HashMap, HashSet};

use tokio::time::Instant;
use zooscope_model::{Place, PutResult, Record, SessionReport, Tree, Znode, has_unique_name};
use zooscope_protocol::{Stat, ZnodePath, Zxid};

use super::backlog::Backlog;
use super::dirty::{Key, Reads};
use super::messages::{Interruption, News};
use super::step::Step;
use crate::mirror::rollback::went_back;
use crate::zookeeper::{Error, Listing};

/// The most children that a directory can have and still count as small. Listing a larger directory
/// whenever its children are in doubt is too expensive, so its members are stored like other
/// znodes.
pub(super) const MAX_SMALL_DIRECTORY: usize = 1_000;

#[derive(Debug)]
pub(super) struct Update {
    /// When the update began.
    pub(super) started: Instant,
    /// The time of the last successful `sync` before the update began.
    pub(super) synced_at: Instant,
    /// The server's last zxid that was known when the update began.
    pub(super) known_zxid: Zxid,
    pub(super) reads: Reads,
    /// The listings that the update fetched before its reads. A listing is `None` if the directory
    /// was missing or private.
    pub(super) listings: BTreeMap<ZnodePath, Option<Listing>>,
}

/// Says whether the exact children for a directory's stat are known, and from which source.
enum Children<'a> {
    Listed(&'a [String]),
    /// An event has arrived for every change of children between the stat in the tree and the new
    /// stat.
    Explained {
        deleted_members: Vec<ZnodePath>,
    },
    Unknown,
}

/// Says which new members may be added to a directory during this update. The entry is made when
/// the directory's own stat is applied.
#[derive(Clone, Copy)]
enum Admission {
    /// The directory was listed, so any member that this update has read may be added.
    Listed,
    /// The directory's children are known from events. A new member may be added only if its stat
    /// is known and its sequence number is below `first_unread`, the number of the first new member
    /// that this update does not read.
    Explained { first_unread: Option<i32> },
}

struct Applier<'a, 'b> {
    update: &'a Update,
    backlog: &'a mut Backlog,
    step: &'a mut Step<'b>,
    admissions: HashMap<ZnodePath, Admission>,
    needs_owners: bool,
}

/// Applies the znodes that an update has read to the step's tree.
///
/// `znodes` must be in the order of the update's reads: parents before children, and members by
/// their sequence number. This order matters, because applying a directory decides which of its
/// members may be added afterwards.
pub(super) fn apply(
    update: &Update,
    znodes: Vec<(ZnodePath, Option<Record>)>,
    backlog: &mut Backlog,
    step: &mut Step<'_>,
) -> Result<(), Interruption> {
    let mut applier = Applier {
        update,
        backlog,
        step,
        admissions: HashMap::new(),
        needs_owners: false,
    };
    for ((key, since), (_, record)) in update.reads.iter().zip(znodes) {
        applier.apply_znode(key, record, *since)?;
    }

    if applier.needs_owners {
        step.publish(News::OwnersUnknown);
    }
    Ok(())
}

impl<'a> Applier<'a, '_> {
    /// Applies one znode that was read. `record` is `None` if the znode does not exist, and `since`
    /// is when its change was noticed.
    ///
    /// The checks come before any change of the tree: a state that is older than the tree's ends
    /// the session, and a member that does not agree with its directory is postponed.
    fn apply_znode(
        &mut self,
        key: &Key,
        record: Option<Record>,
        since: Instant,
    ) -> Result<(), Interruption> {
        let path = &key.path;
        let record = record.filter(|_| path.depth() <= Tree::MAX_DEPTH);
        if record
            .as_ref()
            .is_some_and(|record| went_back(&self.step.tree, path, &record.stat))
        {
            return Err(Interruption::WentBack);
        }

        let stat = record
            .as_ref()
            .filter(|record| record.readable)
            .map(|record| &record.stat);

        // Stop relying on the znode's child watch and child events if it may have been missing or
        // private.
        self.backlog.watches.compare(path, stat);
        if stat.is_none() {
            self.backlog.child_events.forget(path);
        }

        if let Some(directory) = &key.parent
            && !self.fits_directory(key, directory, record.as_ref())
        {
            // Postpone this member until the directory is listed. The new members behind it must
            // wait too, or one of them could seem to hold the lock.
            self.admissions.remove(directory);
            self.backlog
                .listings
                .request(directory, since)
                .postponed
                .insert(path.clone());
            return Ok(());
        }

        match record {
            None if path.is_root() => return Err(Interruption::Failed(Error::NoNode)),
            None => drop(self.step.tree.remove(path)),
            Some(record) if record.readable => self.put_readable(path, record, since),
            Some(_) if path.is_root() => return Err(Interruption::Failed(Error::NoAuth)),
            Some(record) => self.put_private(path, record, since),
        }
        Ok(())
    }

    /// Returns whether a znode may be stored as it was read. This can be false only for a member of
    /// a small, readable directory, if storing it would not agree with the directory's stat in the
    /// tree.
    fn fits_directory(&self, key: &Key, directory: &ZnodePath, record: Option<&Record>) -> bool {
        let Some(number) = key.number else {
            return true;
        };
        let Some(parent) = self
            .step
            .tree
            .get(directory)
            .filter(|znode| znode.readable() && is_small(znode))
        else {
            return true;
        };

        // A deleted member is removed only when its directory is applied, so that all members that
        // were deleted by then disappear in the same revision.
        let known = parent.child(key.path.name());
        let Some(Record { stat, .. }) = record else {
            return known.is_none();
        };

        // A member that is already in the tree can always be updated.
        if stat.is_known() && known.is_some_and(|known| known.stat().czxid == stat.czxid) {
            return true;
        }

        // A member that is newer than the `pzxid` of its directory in the tree may belong to a new
        // directory of the same name, so it must wait. This applies only to members that were
        // created after the last zxid known when this update began. A `pzxid` can be wrong
        // permanently (ZOOKEEPER-3125), and an older member would then wait for ever.
        let is_recent =
            stat.czxid > self.update.known_zxid && stat.czxid <= self.step.connection.progress.zxid;
        if is_recent && stat.czxid > parent.stat().pzxid {
            return false;
        }

        // The member is new. It may be added only if this update has already stored its directory
        // with an exactly known set of children.
        match self.admissions.get(directory) {
            Some(Admission::Listed) => true,
            Some(Admission::Explained { first_unread }) => {
                stat.is_known() && first_unread.is_none_or(|unread| number < unread)
            }
            None => false,
        }
    }

    /// Stores a readable znode, and updates the set of its children.
    ///
    /// The children are determined first, because a small directory whose children are unknown must
    /// keep its old state until it is listed.
    fn put_readable(&mut self, path: &ZnodePath, mut record: Record, since: Instant) {
        // The root of a left-out subtree has no children in the tree.
        if self.step.setup.leave_out.place(path) == Place::Top {
            return self.put(path, record, since);
        }

        let children = self.find_children(path, &mut record.stat);
        let known = self.step.tree.get(path);
        let is_new = !known.is_some_and(|znode| is_same_directory(znode, &record.stat));
        if let Children::Unknown = children {
            self.backlog.listings.request(path, since);

            // The children are unknown. Don't store a small directory until it has been listed, so
            // that the tree keeps a state that the server really had. The exception is a new
            // directory that is itself a member of its parent: that one must be stored now, because
            // the parent's new stat already counts it.
            let may_wait = known.is_none_or(is_small) && has_few_children(&record.stat);
            if may_wait && !(is_new && has_unique_name(path)) {
                return;
            }
        }

        if is_new {
            self.replace_children(path, &record.stat, since);
            self.watch_new_directory(path, &record.stat);
        }
        self.put(path, record, since);
        self.set_children(path, children);
    }

    /// Determines the children that belong to a directory's new stat, from this update's listing or
    /// from the events.
    ///
    /// If the children have changed between the listing and the read, `stat` is rewritten to agree
    /// with the listing, and the directory is marked as dirty again.
    fn find_children(&mut self, path: &ZnodePath, stat: &mut Stat) -> Children<'a> {
        let attempt = self.update.listings.get(path);
        let listing = attempt
            .and_then(Option::as_ref)
            .filter(|listing| listing.stat.czxid == stat.czxid);
        if let Some(Listing { stat: listed, .. }) = listing
            && (listed.pzxid, listed.cversion) != (stat.pzxid, stat.cversion)
        {
            self.backlog.dirty.mark(path.clone(), self.update.started);
            *stat = Stat {
                cversion: listed.cversion,
                num_children: listed.num_children,
                pzxid: listed.pzxid,
                ..*stat
            };
        }

        // Find the earlier stat from which the child events can be counted. Without one, only a
        // listing can show the children.
        let before = match self.step.tree.get(path) {
            Some(znode) if is_same_directory(znode, stat) => Some(znode.stat()),
            Some(znode) if !(znode.readable() && is_small(znode)) => None,
            // The directory is new to the tree. If its ACL has never changed, it has been readable
            // since its creation, so its child events can be counted from zero.
            _ => (stat.aversion == 0 && stat.cversion != 0).then(Stat::default),
        };
        let explained = self
            .backlog
            .child_events
            .explain(path, &before.unwrap_or_default(), stat);
        let needs_listing =
            before.is_none() || attempt.is_some() || self.backlog.listings.contains(path);

        match (listing, explained) {
            (Some(listing), _) => Children::Listed(&listing.names),
            _ if stat.num_children == 0 => Children::Listed(&[]),
            (None, Some(deleted_members)) if !needs_listing => {
                Children::Explained { deleted_members }
            }
            (None, _) => Children::Unknown,
        }
    }

    /// Removes the children that are gone, and records which new members the directory may gain in
    /// this update.
    fn set_children(&mut self, path: &ZnodePath, children: Children<'_>) {
        let (gone, admission) = match children {
            Children::Listed(names) => {
                let listed: HashSet<&str> = names.iter().map(String::as_str).collect();
                let gone = self.children_where(path, |name| !listed.contains(name));
                (gone, (!names.is_empty()).then_some(Admission::Listed))
            }
            Children::Explained { deleted_members } => {
                // Members behind a dirty one that has not been read yet must wait for it, or one of
                // them could seem to hold the lock.
                let first_unread = [&self.backlog.dirty, &self.backlog.large.dirty]
                    .into_iter()
                    .filter_map(|dirty| {
                        let mut members = dirty.members_of(path).take(2 * MAX_SMALL_DIRECTORY);
                        let unread = members.find(|key| {
                            self.step.tree.get(&key.path).is_none()
                                && !self.update.reads.contains_key(key)
                        });
                        unread?.number
                    })
                    .min();
                (deleted_members, Some(Admission::Explained { first_unread }))
            }
            Children::Unknown => return,
        };

        for child in gone {
            self.remove_child(&child);
        }
        self.admissions
            .extend(admission.map(|admission| (path.clone(), admission)));
    }

    /// Removes a child that is gone, or that may have been replaced.
    ///
    /// If it was replaced, children of the new znode may have been stored below the old one, and
    /// are removed with it. Their events must not explain the new znode, because nothing would read
    /// them again.
    fn remove_child(&mut self, path: &ZnodePath) {
        if self
            .step
            .tree
            .get(path)
            .is_some_and(|znode| znode.child_count() > 0)
        {
            self.backlog.child_events.forget(path);
        }
        self.step.tree.remove(path);
    }

    /// Discards the old children of a directory that was recreated, or may have been recreated
    /// while it was private.
    ///
    /// Members of a small directory are removed, because sequence numbers start again in a new
    /// directory. If the directory was certainly recreated, private children without a stat are
    /// removed too, because no czxid could show whether they are the old ones. All other children
    /// are only marked as dirty.
    fn replace_children(&mut self, path: &ZnodePath, stat: &Stat, since: Instant) {
        let is_recreated = self.step.tree.get(path).is_some_and(Znode::readable);

        for child in self.children_where(path, |_| true) {
            let is_member = has_unique_name(&child) && has_few_children(stat);
            let lacks_czxid = self
                .step
                .tree
                .get(&child)
                .is_some_and(|znode| !znode.stat().is_known());

            if is_member || is_recreated && lacks_czxid {
                self.remove_child(&child);
            } else {
                self.backlog.dirty.mark(child, since);
            }
        }
    }

    /// Requests a child watch for a new directory whose parent has one. The new directory may
    /// become a lock, and without a recursive watch no event would report its members.
    fn watch_new_directory(&mut self, path: &ZnodePath, stat: &Stat) {
        if self.step.setup.has_recursive_watch || stat.owner().is_some() || has_unique_name(path) {
            return;
        }

        let wanted = &mut self.backlog.watches.wanted;
        if path.parent().is_some_and(|parent| wanted.contains(&parent)) {
            wanted.insert(path.clone());
            self.backlog.listings.request(path, self.step.now);
        }
    }

    /// Stores a znode that the console may not read. If the server has withheld its stat, the
    /// znode's owner is requested separately.
    fn put_private(&mut self, path: &ZnodePath, mut record: Record, since: Instant) {
        let known = self.step.tree.get(path);
        if !record.stat.is_known() {
            if known.is_some_and(|znode| !znode.stat().is_known()) {
                return;
            }
            record = Record::private(path, known.map(Znode::stat), record.stat.ctime);
            self.needs_owners = true;
        }

        // The znode has just become private. Read its children again, because their ACLs are often
        // changed at the same time.
        if known.is_some_and(Znode::readable) {
            for child in self.children_where(path, |_| true) {
                self.backlog.dirty.mark(child, since);
            }
        }

        self.backlog.private_parents.extend(path.parent());
        self.put(path, record, since);
    }

    /// Stores a record in the tree, or schedules another read if the znode's parent is not in the
    /// tree yet.
    fn put(&mut self, path: &ZnodePath, record: Record, since: Instant) {
        let record = self.step.setup.leave_out.apply(path, record);
        if self.step.tree.put(path, record) != PutResult::Orphan {
            return;
        }

        // The znode's parent is not in the tree: it waits for a listing, or has just been created
        // or deleted. Read the znode again after that listing, or else together with its parent.
        let mut ancestors = self.step.tree.missing_ancestors(path);
        let postponed = ancestors.first().filter(|top| has_unique_name(top));
        ancestors.extend(postponed.and_then(ZnodePath::parent));

        let Backlog {
            listings, dirty, ..
        } = self.backlog;
        match ancestors
            .iter()
            .find(|ancestor| listings.contains(ancestor))
        {
            Some(ancestor) => {
                let pending = listings.request(ancestor, since);
                pending.orphans.insert(path.clone());
            }
            None => {
                if let Some(parent) = path.parent() {
                    dirty.mark(parent, since);
                }
                dirty.mark(path.clone(), since);
            }
        }
    }

    fn children_where(&self, path: &ZnodePath, condition: impl Fn(&str) -> bool) -> Vec<ZnodePath> {
        let children = self
            .step
            .tree
            .get(path)
            .into_iter()
            .flat_map(Znode::children);
        let chosen = children.filter(|(name, _)| condition(name));
        chosen
            .filter_map(|(name, _)| path.child(name).ok())
            .collect()
    }
}

/// Returns whether the tree has a readable copy of the znode with this stat, and not of an earlier
/// znode at the same path.
pub(super) fn is_same_directory(known: &Znode, stat: &Stat) -> bool {
    known.readable() && known.stat().czxid == stat.czxid
}

pub(super) fn is_small(directory: &Znode) -> bool {
    directory.child_count() <= MAX_SMALL_DIRECTORY && has_few_children(&directory.stat())
}

fn has_few_children(stat: &Stat) -> bool {
    stat.num_children.unsigned_abs() as usize <= MAX_SMALL_DIRECTORY
}

/// Sets the owners of private znodes that have no stat, from the servers' session report.
pub(super) fn add_owners(report: &SessionReport, step: &mut Step<'_>) {
    for (path, owner) in &report.owners {
        let known = step.tree.get(path).filter(|znode| !znode.stat().is_known());
        // Ignore a report that is older than the znode, unless the name is unique. It may be about
        // an earlier znode with the same name.
        let Some(known) = known
            .map(Znode::record)
            .filter(|record| has_unique_name(path) || report.owners_at >= record.stat.ctime)
        else {
            continue;
        };

        // Another owner means that the znode was deleted and created again.
        let is_replaced = known.stat.owner().is_some_and(|known| known != *owner);
        let mut record = if is_replaced {
            Record::private(path, None, report.owners_at)
        } else {
            known.clone()
        };
        record.stat.ephemeral_owner = owner.0;
        let record = step.setup.leave_out.apply(path, record);
        step.tree.put(path, record);
    }
}
