//! The views of one znode and of a range of its children.

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::stream::view::{
    ChildList, ChildPage, ChildPageQuery, LeftOutQuery, NodeQuery, WatchersQuery,
};
use zooscope_protocol::text::escape::url_decoded;
use zooscope_protocol::tree::znode::{
    ChildSort, PartOf, RecipeState, Watcher, Watchers, begins_with, line_key,
};
use zooscope_protocol::{Bytes, Child, ChildRange, LeftOut, Node, RecipeNames, ZnodePath};

use super::Query;
use super::lines::{Line, marks};
use super::queues::visible_depth;
use crate::recognize::recipes::{DetectedRecipe, outer_directory};
use crate::revision::Revision;
use crate::saturating_u32;
use crate::tree::Znode;

impl Query for NodeQuery<'_> {
    type Answer = Option<Node>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        node(revision, self.0)
    }
}

impl Query for LeftOutQuery<'_> {
    type Answer = Option<LeftOut>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        revision.tree.left_out_at(self.0)
    }
}

impl Query for WatchersQuery<'_> {
    type Answer = Option<Watchers>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        const MAX_LISTED: usize = 100;

        let report = &revision.session_report;
        let watches = &report.znode_watches;
        let sessions = watches.by_path.get(self.0)?.iter().copied();
        if !revision.shows(self.0) {
            return None;
        }

        let visible = sessions.filter(|session| !revision.hides_session(*session));

        let watcher = |session| Watcher {
            session,
            name: revision.session_name(session),
            client: report.client_address(session).map(str::to_owned),
        };

        Some(Watchers {
            at: watches.at,
            total: saturating_u32(visible.clone().count()),
            sessions: visible.take(MAX_LISTED).map(watcher).collect(),
            is_complete: watches.is_complete,
            missing: watches.missing.clone(),
        })
    }
}

impl Query for ChildRange {
    type Answer = ChildList;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        children(revision, self)
    }
}

impl Query for ChildPageQuery<'_> {
    type Answer = Option<ChildPage>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        children_after(revision, self.range, self.after)
    }
}

/// A znode from the mirror: its data may be truncated, and its ACL is not known.
pub fn node(revision: &Revision, path: &ZnodePath) -> Option<Node> {
    let znode = revision.tree.get(path)?;
    let data = znode.data();

    // Take the length from the full tree, so that masked data is not reported as truncated.
    let mirrored_length = revision
        .full()
        .tree
        .get(path)
        .map_or(0, |znode| znode.data().len());

    Some(Node {
        path: path.clone(),
        stat: znode.stat(),
        data: Bytes(data.to_vec()),
        is_null: znode.is_null(),
        truncated: usize::try_from(znode.stat().data_length)
            .is_ok_and(|length| length > mirrored_length),
        acl: None,
        readable: znode.readable(),
        recipe: recipe(revision, path),
        application: application(revision, path).map(str::to_owned),
        part_of: lock_or_queue(revision, path).or_else(|| part_of(revision, path)),
        left_out: znode.left_out(path),
    })
}

/// The lock or queue whose directory or inner directory contains a znode.
pub fn part_of(revision: &Revision, path: &ZnodePath) -> Option<PartOf> {
    let parent = path.parent()?;
    lock_or_queue(revision, &parent).or_else(|| lock_or_queue(revision, &outer_directory(&parent)?))
}

fn lock_or_queue(revision: &Revision, path: &ZnodePath) -> Option<PartOf> {
    Some(PartOf {
        recipe: recipe(revision, path)?,
        queue: revision.queue(path).is_some(),
        path: path.clone(),
    })
}

pub(super) fn recipe(revision: &Revision, path: &ZnodePath) -> Option<RecipeNames> {
    let lock = revision.lock(path).map(|lock| &lock.recipe);
    lock.or_else(|| Some(&revision.queue(path)?.recipe))
        .map(DetectedRecipe::libraries)
}

fn recipe_state(revision: &Revision, path: &ZnodePath) -> Option<RecipeState> {
    let Some(lock) = revision.lock(path) else {
        let depth = visible_depth(revision, revision.queue(path)?);
        return Some(RecipeState::Queue { depth });
    };

    let (kind, _) = revision.kind_of(path, lock);
    let has_ended = revision.has_lease_ended(path);
    // Omit the waiters if some may be hidden, because counting only the visible ones would need the
    // wait graph of the whole cluster.
    let shows_waiters = lock.rule.shows_waiters() && !revision.hides_znodes_below(path);

    Some(RecipeState::Lock {
        kind,
        held_by: if has_ended { 0 } else { lock.counts.held_by },
        waiter_count: shows_waiters.then_some(lock.counts.waiter_count),
    })
}

fn application(revision: &Revision, path: &ZnodePath) -> Option<&'static str> {
    Some(revision.catalog.applications.owner(path)?.name)
}

pub fn children(revision: &Revision, range: &ChildRange) -> ChildList {
    let Some(znode) = revision.tree.get(&range.path) else {
        return ChildList {
            readable: true,
            left_out: revision.tree.left_out_above(&range.path),
            sort: range.sort,
            ..ChildList::default()
        };
    };

    let listing = Listing::new(revision, range, znode);
    let start = listing.start().unwrap_or(listing.total);
    let names = listing.names().skip(start).take(range.limit as usize);

    ChildList {
        stat: Some(znode.stat()),
        readable: is_readable(revision, &range.path, znode),
        descendants: znode.descendants(),
        subtree_bytes: znode.subtree_bytes(),
        is_partial: znode.is_partial(),
        left_out: znode.left_out(&range.path),
        total: saturating_u32(listing.total),
        sort: listing.sort,
        start: saturating_u32(start),
        rows: listing.rows(names),
    }
}

/// Returns the children that follow a cursor, ignoring `range.start`. `None` if the parent does not
/// exist.
///
/// A cursor is the sort key and name of the previous child, such as `-3/name`. It stays valid if
/// that child is deleted. A list that is sorted by name has no key.
pub fn children_after(
    revision: &Revision,
    range: &ChildRange,
    after: Option<&str>,
) -> Option<ChildPage> {
    let znode = revision.tree.get(&range.path)?;
    let listing = Listing::new(revision, range, znode);
    let limit = range.limit as usize;

    let mut names: Vec<&str> = match after {
        Some(cursor) => listing.names_after(cursor).take(limit + 1).collect(),
        None => listing.names().take(limit + 1).collect(),
    };
    let has_more = names.len() > limit;
    names.truncate(limit);

    let last = names.last().filter(|_| has_more);
    Some(ChildPage {
        total: listing.total as u64,
        sort: listing.sort,
        next: last.map(|name| listing.cursor(name)),
        rows: listing.rows(names.into_iter()),
    })
}

type Names<'a> = Box<dyn Iterator<Item = &'a str> + 'a>;

/// The children that match the query of a range, in their order.
struct Listing<'a> {
    revision: &'a Revision,
    range: &'a ChildRange,
    parent: &'a Znode,
    total: usize,
    /// The order of the children. It falls back to names if the requested order does not apply.
    sort: ChildSort,
    /// Set if the order is [`ChildSort::Line`].
    line: Option<Line<'a>>,
}

impl<'a> Listing<'a> {
    fn new(revision: &'a Revision, range: &'a ChildRange, parent: &'a Znode) -> Self {
        let total = match range.query.as_str() {
            "" => parent.child_count(),
            query => names_of(parent).filter(matches(query)).count(),
        };

        let line = match range.sort {
            ChildSort::Line => Line::at(revision, &range.path),
            _ => None,
        };
        let sort = match range.sort {
            ChildSort::Line if line.is_some() => ChildSort::Line,
            ChildSort::Line => ChildSort::Name,
            _ if total > ChildSort::MAX_CHILDREN as usize => ChildSort::Name,
            sort => sort,
        };

        Self {
            revision,
            range,
            parent,
            total,
            sort,
            line,
        }
    }

    fn names(&self) -> Names<'_> {
        let is_match = matches(&self.range.query);
        if let Some(line) = &self.line {
            return Box::new(line.names().filter(is_match));
        }
        if self.sort == ChildSort::Name {
            return Box::new(names_of(self.parent).filter(is_match));
        }

        let children = self.parent.children();
        let mut children: Vec<_> = children.filter(|(name, _)| is_match(name)).collect();
        // The sort is stable, so children with equal keys stay sorted by name.
        children.sort_by_cached_key(|(name, child)| sort_key(self.sort, name, child));
        Box::new(children.into_iter().map(|(name, _)| name))
    }

    /// Returns the index of the first child of the range. `None` if no name has the requested
    /// prefix.
    fn start(&self) -> Option<usize> {
        let range = self.range;
        if let Some(prefix) = &range.prefix {
            return self.names().position(|name| begins_with(name, prefix));
        }

        let middle = range.around.as_deref().and_then(|around| match self.sort {
            // If the requested child does not exist, the next child by name takes its place.
            ChildSort::Name => self.names().position(|name| name >= around),
            _ if self.parent.child(around).is_none() => None,
            _ => self.names().position(|name| name == around),
        });

        Some(middle.map_or(range.start as usize, |middle| {
            middle.saturating_sub(range.limit as usize / 2)
        }))
    }

    fn cursor(&self, name: &str) -> String {
        match self.sort {
            ChildSort::Name => name.to_owned(),
            ChildSort::Line => format!("{}/{name}", self.rank(name).unwrap_or_default()),
            _ => format!("{}/{name}", self.key(name)),
        }
    }

    fn names_after<'b>(&'b self, cursor: &'b str) -> Names<'b> {
        let (key, last) = cursor.split_once('/').unwrap_or(("", cursor));

        match self.sort {
            ChildSort::Name => {
                let names = self.parent.children_after(last).map(|(name, _)| name);
                Box::new(names.filter(matches(&self.range.query)))
            }
            ChildSort::Line => {
                let rank = Some(key).filter(|key| !key.is_empty());
                let names: Vec<&str> = self.names().collect();

                // Use a binary search, because computing a rank costs far more than reading a name.
                let listed = names.partition_point(|name| {
                    line_key(self.rank(name).as_deref(), name) <= line_key(rank, last)
                });
                Box::new(names.into_iter().skip(listed))
            }
            _ => {
                let key = key.parse().unwrap_or_else(|_| self.key(last));
                let is_listed = move |name: &&str| (self.key(name), *name) <= (key, last);
                Box::new(self.names().skip_while(is_listed))
            }
        }
    }

    fn key(&self, name: &str) -> i64 {
        let child = self.parent.child(name);
        child.map_or(0, |child| sort_key(self.sort, name, child))
    }

    fn rank(&self, name: &str) -> Option<String> {
        self.line.as_ref()?.rank(name)
    }

    fn rows<'b>(&self, names: impl Iterator<Item = &'b str>) -> Vec<Child> {
        let marks = marks(self.revision, &self.range.path);

        let row = |name: &str| {
            let path = self.range.path.child(name).ok();
            Some(Child {
                rank: self.rank(name),
                mark: path.as_ref().and_then(&marks),
                ..child_row(self.revision, self.range, name, self.parent.child(name)?)
            })
        };
        names.filter_map(row).collect()
    }
}

fn names_of(parent: &Znode) -> impl Iterator<Item = &str> {
    parent.children().map(|(name, _)| name)
}

fn sort_key(sort: ChildSort, name: &str, znode: &Znode) -> i64 {
    let stat = znode.stat();
    sort.key(
        name,
        stat.ctime,
        stat.mtime,
        znode.subtree_bytes(),
        znode.descendants(),
    )
}

fn matches(query: &str) -> impl Fn(&&str) -> bool + use<> {
    let query = query.to_lowercase();
    move |name| {
        let matches = |name: &str| name.to_lowercase().contains(&query);
        query.is_empty() || matches(name) || url_decoded(name).is_some_and(|name| matches(&name))
    }
}

/// Whether the console may read a znode, whether or not its data is masked.
fn is_readable(revision: &Revision, path: &ZnodePath, znode: &Znode) -> bool {
    znode.readable() || revision.full().tree.get(path).is_none_or(Znode::readable)
}

fn child_row(revision: &Revision, range: &ChildRange, name: &str, znode: &Znode) -> Child {
    let stat = znode.stat();
    let may_be_directory = znode.child_count() > 0 || stat.owner().is_none();
    let path = range.path.child(name).ok();
    let readable = path
        .as_ref()
        .is_none_or(|path| is_readable(revision, path, znode));

    let owner = path.as_ref().and_then(|path| application(revision, path));
    // A row names its application only if the parent does not belong to the same one.
    let owner = owner.filter(|name| application(revision, &range.path) != Some(*name));

    let path = if may_be_directory { path } else { None };
    Child {
        name: name.to_owned(),
        created: stat.ctime,
        modified: stat.mtime,
        session: stat.owner(),
        czxid: stat.czxid,
        version: stat.version,
        data_length: stat.data_length,
        num_children: stat.num_children,
        descendants: znode.descendants(),
        subtree_bytes: znode.subtree_bytes(),
        is_partial: znode.is_partial(),
        left_out: path.as_ref().and_then(|path| znode.left_out(path)),
        value: range.values.then(|| {
            Bytes(
                znode
                    .data()
                    .iter()
                    .take(Child::VALUE_BYTES)
                    .copied()
                    .collect(),
            )
        }),
        readable,
        recipe: path.as_ref().and_then(|path| recipe(revision, path)),
        recipe_state: path.and_then(|path| recipe_state(revision, &path)),
        application: owner.map(str::to_owned),
        rank: None,
        mark: None,
    }
}
