//! The lines of the list of locks: its groups, their rows, and the members of the open family.

use std::collections::HashMap;

use zooscope_protocol::lock::LockSection;
use zooscope_protocol::view::{LockList, SectionCounts};
use zooscope_protocol::{Lock, ZnodePath};

/// In the order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum LockGroup {
    Attention,
    Families,
    Other,
    Elections,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockLine {
    Heading(LockGroup),
    Lock(LockGroup, ZnodePath),
    Family(ZnodePath),
    /// A contended member of the open family.
    Member {
        family: ZnodePath,
        lock: ZnodePath,
    },
    /// Stands for the other members of the open family.
    OtherMembers(ZnodePath),
}

/// The parts of the list that are open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenParts {
    pub groups: Vec<LockGroup>,
    pub family: Option<ZnodePath>,
}

impl LockGroup {
    pub const ALL: [Self; 4] = [
        Self::Attention,
        Self::Families,
        Self::Other,
        Self::Elections,
    ];

    fn of(lock: &Lock) -> Self {
        match lock.section() {
            LockSection::Attention => Self::Attention,
            LockSection::Other => Self::Other,
            LockSection::Elections => Self::Elections,
        }
    }

    /// The number of its rows, including those that are not loaded.
    pub fn size(self, counts: SectionCounts) -> u32 {
        match self {
            Self::Attention => counts.attention,
            Self::Families => counts.families,
            Self::Other => counts.other,
            Self::Elections => counts.elections,
        }
    }
}

impl LockLine {
    fn group(&self) -> LockGroup {
        match self {
            Self::Heading(group) | Self::Lock(group, _) => *group,
            Self::Family(_) | Self::Member { .. } | Self::OtherMembers(_) => LockGroup::Families,
        }
    }
}

/// A lock that is among the `pinned` lines stays in its group, so that it does not move away under the pointer.
pub fn lock_lines(list: &LockList, open: &OpenParts, pinned: &[LockLine]) -> Vec<LockLine> {
    let pinned: HashMap<&ZnodePath, LockGroup> = pinned
        .iter()
        .filter_map(|line| match line {
            LockLine::Lock(group, path) => Some((path, *group)),
            _ => None,
        })
        .collect();

    let line_of = |lock: &Lock| {
        let group = pinned.get(&lock.path).copied();
        LockLine::Lock(group.unwrap_or(LockGroup::of(lock)), lock.path.clone())
    };
    let mut lines: Vec<LockLine> = list.rows.iter().map(line_of).collect();

    for family in &list.families {
        lines.push(LockLine::Family(family.pattern.clone()));
        if open.family.as_ref() == Some(&family.pattern) {
            lines.extend(
                family
                    .contended_members
                    .iter()
                    .map(|lock| LockLine::Member {
                        family: family.pattern.clone(),
                        lock: lock.path.clone(),
                    }),
            );
            lines.push(LockLine::OtherMembers(family.pattern.clone()));
        }
    }

    // A group has a heading even if none of its rows is loaded yet.
    let is_unloaded = |group: LockGroup| loaded(list, group) < group.size(list.counts) as usize;
    let headings: Vec<LockLine> = LockGroup::ALL
        .into_iter()
        .filter(|group| is_unloaded(*group) || lines.iter().any(|line| line.group() == *group))
        .map(LockLine::Heading)
        .collect();

    lines.retain(|line| open.groups.contains(&line.group()));
    lines.extend(headings);
    grouped(&lines)
}

/// Moves each line to its group and each member to its family, and otherwise keeps the order.
pub fn grouped(lines: &[LockLine]) -> Vec<LockLine> {
    let positions: HashMap<&ZnodePath, usize> = lines
        .iter()
        .enumerate()
        .filter_map(|(index, line)| match line {
            LockLine::Family(pattern) => Some((pattern, index)),
            _ => None,
        })
        .collect();

    let mut lines = lines.to_vec();
    lines.sort_by_cached_key(|line| {
        let (family, rank) = match line {
            LockLine::Heading(_) => (None, 0),
            LockLine::Lock(..) => (None, 1),
            LockLine::Family(family) => (positions.get(family), 1),
            LockLine::Member { family, .. } => (positions.get(family), 2),
            LockLine::OtherMembers(family) => (positions.get(family), 3),
        };
        (line.group(), family, rank)
    });
    lines
}

/// Whether an open group has more rows than the list contains.
pub fn has_unloaded_rows(list: &LockList, open: &OpenParts) -> bool {
    let mut groups = open.groups.iter();
    groups.any(|group| loaded(list, *group) < group.size(list.counts) as usize)
}

fn loaded(list: &LockList, group: LockGroup) -> usize {
    match group {
        LockGroup::Families => list.families.len(),
        _ => list
            .rows
            .iter()
            .filter(|lock| LockGroup::of(lock) == group)
            .count(),
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::finding::HarmLevel;
    use zooscope_protocol::{LockFamily, LockKind};

    use super::LockGroup::{Attention, Elections, Families, Other};
    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn list() -> LockList {
        let lock = |text: &str| Lock {
            path: path(text),
            ..Lock::default()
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
            rows: vec![stuck.clone(), lock("/calm"), election],
            families: vec![LockFamily {
                pattern: path("/o-*"),
                contended_members: vec![stuck],
                ..LockFamily::default()
            }],
            counts: SectionCounts {
                attention: 1,
                families: 1,
                other: 1,
                elections: 500,
                without_leader: 0,
            },
            ..LockList::default()
        }
    }

    fn open(family: Option<&str>) -> OpenParts {
        OpenParts {
            groups: vec![Attention, Families, Other],
            family: family.map(path),
        }
    }

    fn member(lock: &str) -> LockLine {
        LockLine::Member {
            family: path("/o-*"),
            lock: path(lock),
        }
    }

    #[test]
    fn stuck_member_is_listed_by_itself_and_in_its_family() {
        assert_eq!(
            lock_lines(&list(), &open(Some("/o-*")), &[]),
            [
                LockLine::Heading(Attention),
                LockLine::Lock(Attention, path("/o-1")),
                LockLine::Heading(Families),
                LockLine::Family(path("/o-*")),
                member("/o-1"),
                LockLine::OtherMembers(path("/o-*")),
                LockLine::Heading(Other),
                LockLine::Lock(Other, path("/calm")),
                LockLine::Heading(Elections),
            ]
        );
    }

    #[test]
    fn pinned_lock_keeps_its_group() {
        let pinned = [LockLine::Lock(Other, path("/o-1"))];
        let lines = lock_lines(&list(), &open(None), &pinned);

        assert!(lines.contains(&pinned[0]), "{lines:?}");
        assert!(!lines.contains(&LockLine::Heading(Attention)), "{lines:?}");
    }

    #[test]
    fn new_member_follows_the_shown_ones() {
        let mut lines = lock_lines(&list(), &open(Some("/o-*")), &[]);
        lines.push(member("/o-0"));

        assert_eq!(grouped(&lines)[4..6], [member("/o-1"), member("/o-0")]);
    }

    #[test]
    fn closed_group_loads_no_more_rows() {
        let mut open = open(None);
        assert!(!has_unloaded_rows(&list(), &open));

        open.groups.push(Elections);
        assert!(has_unloaded_rows(&list(), &open));
    }
}
