//! Lays out the list of locks as lines: the headings of its groups, and the rows below them.
//!
//! A *family* is a set of locks with a common name pattern, such as `/locks/order-*`, and is shown
//! as one row. Its single locks are called *keys* or *members*. The user can open one family at a
//! time, which lists its most contended keys below its row.

use std::collections::{HashMap, HashSet};

use zooscope_protocol::stream::view::LockList;
use zooscope_protocol::tree::lock::LockSection;
use zooscope_protocol::{Lock, LockFamily, Timestamp, ZnodePath};

/// How long a lock must have been held or waited for to count as in use. Otherwise a lock with
/// short holds would enter and leave the list with each hold.
const MIN_USE_MS: u64 = 2_000;

/// The groups of the list of locks, in the order in which they appear.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockGroup {
    Attention,
    /// The locks and families at which clients have waited, followed by other locks that are in
    /// use.
    Ranked,
    Other,
    Elections,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockLine {
    Heading(LockGroup),
    /// The row of a lock. The value does not name the lock's group. A lock that changes its group
    /// therefore remains the same line, and only moves to another position.
    Lock(ZnodePath),
    Family(ZnodePath),
    /// One lock of the open family, shown below the family's row.
    Member(ZnodePath),
    /// The row that stands for all locks of the open family that have no row of their own.
    OtherMembers(ZnodePath),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockLayout {
    pub lines: Vec<LockLine>,
    /// The number of locks in each group, including those that are not loaded.
    sizes: [u32; 4],
    /// The group of each row that the stream has delivered.
    groups: HashMap<LockLine, LockGroup>,
}

/// The inputs of the list other than the live rows from the stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListParts {
    pub open_groups: Vec<LockGroup>,
    pub open_family: Option<ZnodePath>,
    /// The locks of the open family that had the most contention, according to the recording.
    pub keys: Vec<ZnodePath>,
    /// The ranking by recorded waiting time, which supplies the first rows of
    /// [`LockGroup::Ranked`]. A ranked lock may be missing from the live rows.
    pub ranked: Vec<LockLine>,
    /// Locks that are in use, and may be missing from the live rows.
    pub in_use: Vec<ZnodePath>,
    /// The time to pass to [`is_in_use`]. If it is set, the locks and families that are in use move
    /// from [`LockGroup::Other`] to [`LockGroup::Ranked`]. With `None` they stay where they are.
    pub in_use_at: Option<Timestamp>,
    /// Whether the list is filtered. Each lock of a family then has a row of its own too.
    pub is_filtered: bool,
}

impl LockLine {
    /// Returns the path of the row's lock, or the pattern of its family.
    pub fn path(&self) -> Option<&ZnodePath> {
        match self {
            Self::Lock(path) | Self::Family(path) | Self::Member(path) => Some(path),
            Self::Heading(_) | Self::OtherMembers(_) => None,
        }
    }
}

impl LockGroup {
    pub const ALL: [Self; 4] = [Self::Attention, Self::Ranked, Self::Other, Self::Elections];

    fn of(lock: &Lock) -> Self {
        match lock.section() {
            LockSection::Attention => Self::Attention,
            LockSection::Other => Self::Other,
            LockSection::Elections => Self::Elections,
        }
    }
}

/// Whether a lock has been held or waited for long enough to count as in use.
pub fn is_in_use(lock: &Lock, now: Timestamp) -> bool {
    let is_old = |since: Timestamp| since.millis_until(now) >= MIN_USE_MS;
    !lock.is_free() && lock.held_since.is_none_or(is_old) || lock.waiting_since.is_some_and(is_old)
}

fn is_family_in_use(family: &LockFamily) -> bool {
    family.held > 0 || family.rate.is_some_and(|rate| rate > 0.0)
}

impl LockLayout {
    /// Lays out the list.
    ///
    /// It first assigns a group to each live row, which is a row of `list`. It then adds the ranked
    /// and used locks that `list` lacks, and counts the locks of each group. Finally it writes the
    /// heading of each group, and the rows of the open groups.
    ///
    /// A row that is in the earlier layout `pinned` stays in its old group, so that it does not
    /// move away from under the pointer.
    pub fn of(list: &LockList, parts: &ListParts, pinned: Option<&Self>) -> Self {
        let ranked: HashSet<&LockLine> = parts.ranked.iter().collect();
        let families = list.families.iter().map(|family| {
            let is_used = parts.in_use_at.is_some() && is_family_in_use(family);
            let line = LockLine::Family(family.pattern.clone());
            let size = if parts.is_filtered { 0 } else { family.locks };
            (line, LockGroup::Other, is_used, size)
        });
        let locks = list.rows.iter().map(|lock| {
            let is_used = parts.in_use_at.is_some_and(|now| is_in_use(lock, now))
                || parts.in_use.contains(&lock.path);
            let line = LockLine::Lock(lock.path.clone());
            (line, LockGroup::of(lock), is_used, 1)
        });

        let mut layout = Self::default();
        let mut live = Vec::new();
        for (line, section, is_used, size) in families.chain(locks) {
            let is_ranked = section == LockGroup::Other && (is_used || ranked.contains(&line));
            let group = pinned.and_then(|layout| layout.groups.get(&line).copied());
            let group = group.unwrap_or(if is_ranked {
                LockGroup::Ranked
            } else {
                section
            });

            layout.sizes[group as usize] += size;
            layout.groups.insert(line.clone(), group);
            live.push(line);
        }

        let in_use = parts.in_use.iter().cloned().map(LockLine::Lock);
        let in_use = Vec::from_iter(in_use.filter(|line| !layout.is_live(line)));
        let unranked = live.iter().chain(&in_use);
        let unranked = unranked.filter(|line| !ranked.contains(line));
        let by_rank = Vec::from_iter(parts.ranked.iter().chain(unranked));
        layout.add_unloaded(list, &by_rank);

        for group in LockGroup::ALL {
            let mut rows = match group {
                LockGroup::Ranked => by_rank.clone(),
                _ => live.iter().collect(),
            };
            // A row that the stream has not delivered has no group, and belongs to the ranking.
            rows.retain(|line| layout.groups.get(line).unwrap_or(&LockGroup::Ranked) == &group);

            // The ranking needs no heading at the top of the list.
            let is_plain = group == LockGroup::Ranked && layout.lines.is_empty();
            if !is_plain && (!rows.is_empty() || unloaded(list, group) > 0) {
                layout.lines.push(LockLine::Heading(group));
            }
            if is_plain || parts.open_groups.contains(&group) {
                for line in rows {
                    layout.add_row(line, list, parts);
                }
            }
        }
        layout
    }

    /// Lays out the keys of one family, without group headings: first the keys with a problem, then
    /// the `ranked` ones, then the others.
    pub fn of_keys(list: &LockList, ranked: &[LockLine]) -> Self {
        let (mut troubled, mut others, mut groups) = (Vec::new(), Vec::new(), HashMap::new());
        for lock in &list.rows {
            let line = LockLine::Lock(lock.path.clone());
            groups.insert(line.clone(), LockGroup::of(lock));
            match lock.has_problem() {
                true => troubled.push(line),
                false => others.push(line),
            }
        }

        let mut seen = HashSet::new();
        let lines = troubled.iter().chain(ranked).chain(&others);
        Self {
            lines: lines.filter(|line| seen.insert(*line)).cloned().collect(),
            groups,
            ..Self::default()
        }
    }

    /// Whether the row is in the live list from which this layout was made.
    pub fn is_live(&self, line: &LockLine) -> bool {
        self.groups.contains_key(line)
    }

    /// Adds the locks that the server has counted but not sent to the sizes of their groups.
    ///
    /// A row of `ranked` that the server has not sent is shown in [`LockGroup::Ranked`] anyway. It
    /// is assumed to be one of the unsent locks of [`LockGroup::Other`], so that group's size is
    /// reduced by one.
    fn add_unloaded(&mut self, list: &LockList, ranked: &[&LockLine]) {
        for group in LockGroup::ALL {
            self.sizes[group as usize] += unloaded(list, group);
        }

        let missing = ranked.iter().filter(|line| !self.is_live(line)).count() as u32;
        self.sizes[LockGroup::Other as usize] -= missing.min(unloaded(list, LockGroup::Other));
    }

    /// Appends a row. The row of the open family is followed by the rows of its keys.
    fn add_row(&mut self, line: &LockLine, list: &LockList, parts: &ListParts) {
        self.lines.push(line.clone());
        let LockLine::Family(pattern) = line else {
            return;
        };
        if parts.open_family.as_ref() != Some(pattern) {
            return;
        }

        // The most contended keys of the recording are preferred. The keys that have waiters right
        // now are only a fallback, because they change all the time and would keep shifting the
        // rows below them.
        let mut keys = parts.keys.clone();
        if keys.is_empty() {
            let family = list.families.iter().filter(|it| it.pattern == *pattern);
            let members = family.flat_map(|family| &family.contended_members);
            keys.extend(members.map(|lock| lock.path.clone()));
        }
        self.lines.extend(keys.into_iter().map(LockLine::Member));
        self.lines.push(LockLine::OtherMembers(pattern.clone()));
    }

    pub fn size(&self, group: LockGroup) -> u32 {
        self.sizes[group as usize]
    }
}

/// Whether the server has more rows for one of the open groups than it has sent in `list`.
pub fn has_unloaded_rows(list: &LockList, open_groups: &[LockGroup]) -> bool {
    open_groups.iter().any(|group| unloaded(list, *group) > 0)
}

/// Returns how many rows of a group the server has counted, but not sent in `list`.
fn unloaded(list: &LockList, group: LockGroup) -> u32 {
    let counts = list.counts;
    let (all, families) = match group {
        LockGroup::Attention => (counts.attention, 0),
        LockGroup::Ranked => return 0,
        LockGroup::Other => (counts.other + counts.families, list.families.len()),
        LockGroup::Elections => (counts.elections, 0),
    };

    let locks = list.rows.iter().filter(|lock| LockGroup::of(lock) == group);
    all.saturating_sub((locks.count() + families) as u32)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::LockKind;
    use zooscope_protocol::finding::HarmLevel;
    use zooscope_protocol::stream::view::SectionCounts;

    use super::LockGroup::{Attention, Elections, Other, Ranked};
    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn line(text: &str) -> LockLine {
        LockLine::Lock(path(text))
    }

    fn list() -> LockList {
        let lock = |text: &str| Lock {
            path: path(text),
            ..Lock::default()
        };
        let held = |text: &str, since| Lock {
            held_by: 1,
            held_since: Some(Timestamp(since)),
            ..lock(text)
        };
        let stuck = Lock {
            harm_level: HarmLevel::Critical,
            ..lock("/o-1")
        };
        let election = Lock {
            kind: LockKind::Election,
            ..lock("/leader")
        };

        LockList {
            rows: vec![
                stuck.clone(),
                held("/brief", 9_900),
                lock("/free"),
                held("/held", 0),
                election,
            ],
            families: vec![LockFamily {
                pattern: path("/o-*"),
                locks: 12,
                contended_members: vec![stuck],
                ..LockFamily::default()
            }],
            counts: SectionCounts {
                attention: 1,
                families: 1,
                other: 390,
                elections: 500,
                without_leader: 0,
            },
            ..LockList::default()
        }
    }

    fn parts() -> ListParts {
        ListParts {
            open_groups: vec![Attention, Ranked],
            open_family: Some(path("/o-*")),
            keys: vec![path("/o-7")],
            ranked: vec![line("/worst"), line("/o-1"), LockLine::Family(path("/o-*"))],
            in_use: vec![path("/held"), path("/unloaded")],
            in_use_at: Some(Timestamp(10_000)),
            is_filtered: false,
        }
    }

    #[test]
    fn problems_come_before_the_ranking_and_idle_locks_fold() {
        let layout = LockLayout::of(&list(), &parts(), None);

        assert_eq!(
            layout.lines,
            [
                LockLine::Heading(Attention),
                line("/o-1"),
                LockLine::Heading(Ranked),
                line("/worst"),
                LockLine::Family(path("/o-*")),
                LockLine::Member(path("/o-7")),
                LockLine::OtherMembers(path("/o-*")),
                line("/held"),
                line("/unloaded"),
                LockLine::Heading(Other),
                LockLine::Heading(Elections),
            ]
        );
        assert_eq!([Other, Elections].map(|it| layout.size(it)), [387, 500]);
    }

    #[test]
    fn filtered_list_counts_the_locks_of_a_family_once() {
        let parts = ListParts {
            is_filtered: true,
            ..ListParts::default()
        };
        assert_eq!(LockLayout::of(&list(), &parts, None).size(Other), 390);
    }

    #[test]
    fn family_without_hot_keys_shows_its_contended_ones() {
        let parts = ListParts {
            keys: Vec::new(),
            ..parts()
        };
        let lines = LockLayout::of(&list(), &parts, None).lines;
        assert!(lines.contains(&LockLine::Member(path("/o-1"))));
    }

    #[test]
    fn pinned_lock_keeps_its_group() {
        let before = LockLayout::of(&list(), &parts(), None);
        let mut list = list();
        list.rows[2].harm_level = HarmLevel::Critical;
        list.counts.attention = 2;
        list.counts.other = 389;

        assert_eq!(LockLayout::of(&list, &parts(), Some(&before)), before);
        assert_ne!(LockLayout::of(&list, &parts(), None).lines, before.lines);
    }

    #[test]
    fn closed_group_loads_no_more_rows() {
        assert!(!has_unloaded_rows(&list(), &[Attention, Ranked]));
        assert!(has_unloaded_rows(&list(), &[Elections]));
    }
}
