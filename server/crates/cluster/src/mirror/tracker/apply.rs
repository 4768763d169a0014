//! Applies the reply of an update to the tree.
//!
//! Most znodes are simply stored as they were read. Members decide who holds a lock, so they come and go only together with a stat of
//! their directory whose children are known exactly. Whatever does not fit waits for a listing.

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

/// A larger directory is too expensive to list on suspicion, so its members are stored like other znodes.
pub(super) const MAX_SMALL_DIRECTORY: usize = 1_000;

#[derive(Debug)]
pub(super) struct Update {
    /// These three are from before its first request.
    pub(super) started: Instant,
    pub(super) synced_at: Instant,
    pub(super) known_zxid: Zxid,
    pub(super) reads: Reads,
    /// They are older than the reads. `None` if the listing was refused.
    pub(super) listings: BTreeMap<ZnodePath, Option<Listing>>,
}

/// How the children that belong to a directory's stat are known.
enum Children<'a> {
    Listed(&'a [String]),
    /// Events account for each change since the stat in the tree.
    Explained {
        deleted_members: Vec<ZnodePath>,
    },
    Unknown,
}

/// Says which members a directory may gain in this update.
#[derive(Clone, Copy)]
enum Admission {
    Listed,
    /// The readable ones ahead of the first that is still unread.
    Explained {
        first_unread: Option<i32>,
    },
}

struct Applier<'a, 'b> {
    update: &'a Update,
    backlog: &'a mut Backlog,
    step: &'a mut Step<'b>,
    admissions: HashMap<ZnodePath, Admission>,
    needs_owners: bool,
}

/// `znodes` are in the order of the update's reads.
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
        self.backlog.watches.compare(path, stat);
        if stat.is_none() {
            self.backlog.child_events.forget(path);
        }

        if let Some(directory) = &key.parent
            && !self.fits_directory(key, directory, record.as_ref())
        {
            // The members behind it wait too, or one of them could seem to hold the lock.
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

    /// Whether a znode may be stored as it was read. Only a member of a small, readable directory can fail this.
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

        // A member leaves with the directory's stat, so that all who have left by then leave at once.
        let known = parent.child(key.path.name());
        let Some(Record { stat, .. }) = record else {
            return known.is_none();
        };
        if stat.is_known() && known.is_some_and(|known| known.stat().czxid == stat.czxid) {
            return true;
        }

        // It may belong to a new directory of the same name. A `pzxid` can be wrong for good (ZOOKEEPER-3125), so only a recent
        // znode is suspected.
        let is_recent =
            stat.czxid > self.update.known_zxid && stat.czxid <= self.step.connection.progress.zxid;
        if is_recent && stat.czxid > parent.stat().pzxid {
            return false;
        }

        match self.admissions.get(directory) {
            Some(Admission::Listed) => true,
            Some(Admission::Explained { first_unread }) => {
                stat.is_known() && first_unread.is_none_or(|unread| number < unread)
            }
            None => false,
        }
    }

    fn put_readable(&mut self, path: &ZnodePath, mut record: Record, since: Instant) {
        if self.step.setup.leave_out.place(path) == Place::Top {
            return self.put(path, record, since);
        }

        let children = self.find_children(path, &mut record.stat);
        let known = self.step.tree.get(path);
        let is_new = !known.is_some_and(|znode| is_same_directory(znode, &record.stat));
        if let Children::Unknown = children {
            self.backlog.listings.request(path, since);

            // Until the listing, the tree keeps a state that the server has had. But a new member must come with its own parent.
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

    /// With a listing, the stat gets the counts of that listing's moment.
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

        let before = match self.step.tree.get(path) {
            Some(znode) if is_same_directory(znode, stat) => Some(znode.stat()),
            Some(znode) if !(znode.readable() && is_small(znode)) => None,
            // It has always been readable, so its creation has sent an event, from which the count starts.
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

    /// Removes the children that are gone, and admits the new members.
    fn set_children(&mut self, path: &ZnodePath, children: Children<'_>) {
        let (gone, admission) = match children {
            Children::Listed(names) => {
                let listed: HashSet<&str> = names.iter().map(String::as_str).collect();
                let gone = self.children_where(path, |name| !listed.contains(name));
                (gone, (!names.is_empty()).then_some(Admission::Listed))
            }
            Children::Explained { deleted_members } => {
                let is_unread = |key: &&Key| {
                    self.step.tree.get(&key.path).is_none() && !self.update.reads.contains_key(key)
                };
                let first_unread = self
                    .backlog
                    .dirty
                    .members_of(path)
                    .take(2 * MAX_SMALL_DIRECTORY)
                    .find(is_unread)
                    .and_then(|key| key.number);
                (deleted_members, Some(Admission::Explained { first_unread }))
            }
            Children::Unknown => return,
        };

        for child in gone {
            self.step.tree.remove(&child);
        }
        self.admissions
            .extend(admission.map(|admission| (path.clone(), admission)));
    }

    /// For a directory that was recreated, or may have been while it was private. Its numbers start again, so no member stays.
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
                self.step.tree.remove(&child);
            } else {
                self.backlog.dirty.mark(child, since);
            }
        }
    }

    /// A new sibling of a lock may become one, and without a recursive watch nothing else would tell.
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

    fn put_private(&mut self, path: &ZnodePath, mut record: Record, since: Instant) {
        let known = self.step.tree.get(path);
        if !record.stat.is_known() {
            if known.is_some_and(|znode| !znode.stat().is_known()) {
                return;
            }
            record = Record::private(path, known.map(Znode::stat), record.stat.ctime);
            self.needs_owners = true;
        }

        // Its children have ACLs of their own, which are often changed at the same time.
        if known.is_some_and(Znode::readable) {
            for child in self.children_where(path, |_| true) {
                self.backlog.dirty.mark(child, since);
            }
        }

        self.backlog.private_parents.extend(path.parent());
        self.put(path, record, since);
    }

    fn put(&mut self, path: &ZnodePath, record: Record, since: Instant) {
        let record = self.step.setup.leave_out.apply(path, record);
        if self.step.tree.put(path, record) != PutResult::Orphan {
            return;
        }

        // The parent waits for a listing, or has just been created or deleted.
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
            Some(ancestor) => drop(
                listings
                    .request(ancestor, since)
                    .orphans
                    .insert(path.clone()),
            ),
            None => path
                .parent()
                .into_iter()
                .chain([path.clone()])
                .for_each(|path| dirty.mark(path, since)),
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

pub(super) fn is_same_directory(known: &Znode, stat: &Stat) -> bool {
    known.readable() && known.stat().czxid == stat.czxid
}

pub(super) fn is_small(directory: &Znode) -> bool {
    directory.child_count() <= MAX_SMALL_DIRECTORY && has_few_children(&directory.stat())
}

fn has_few_children(stat: &Stat) -> bool {
    stat.num_children.unsigned_abs() as usize <= MAX_SMALL_DIRECTORY
}

/// Adds the owners that the servers have reported to the znodes without a stat.
pub(super) fn add_owners(report: &SessionReport, step: &mut Step<'_>) {
    for (path, owner) in &report.owners {
        let known = step.tree.get(path).filter(|znode| !znode.stat().is_known());
        // An older report may be about an earlier znode with this name.
        let is_current =
            |record: &Record| has_unique_name(path) || report.owners_at >= record.stat.ctime;
        let Some(known) = known.map(Znode::record).filter(is_current) else {
            continue;
        };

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
