//! The lines of the list of locks: its groups, their rows, and the members of the open family.

use std::collections::HashMap;

use zooscope_protocol::lock::LockSection;
use zooscope_protocol::view::{LockList, SectionCounts};
use zooscope_protocol::{Lock, LockFamily, ZnodePath};

/// In the order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LockGroup {
    Attention,
    Families,
    Other,
    Elections,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockLine {
    Heading(LockGroup),
    /// Without its group, so that a change of group is a reordering like any other.
    Lock(ZnodePath),
    Family(ZnodePath),
    /// A contended member of the open family.
    Member(ZnodePath),
    /// Stands for the other members of the open family.
    OtherMembers(ZnodePath),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockLayout {
    pub lines: Vec<LockLine>,
    groups: HashMap<ZnodePath, LockGroup>,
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

impl LockLayout {
    /// A lock of the `pinned` layout stays in its group, so that it does not move away under the pointer.
    pub fn of(list: &LockList, open: &OpenParts, pinned: Option<&Self>) -> Self {
        let group_of = |lock: &Lock| {
            let pinned = pinned.and_then(|layout| layout.groups.get(&lock.path));
            pinned.copied().unwrap_or(LockGroup::of(lock))
        };

        let mut lines = Vec::new();
        for group in LockGroup::ALL {
            let rows: Vec<LockLine> = if group == LockGroup::Families {
                let families = list.families.iter();
                families
                    .flat_map(|family| family_lines(family, open))
                    .collect()
            } else {
                let locks = list.rows.iter().filter(|lock| group_of(lock) == group);
                locks
                    .map(|lock| LockLine::Lock(lock.path.clone()))
                    .collect()
            };

            if !rows.is_empty() || has_unloaded(list, group) {
                lines.push(LockLine::Heading(group));
            }
            if open.groups.contains(&group) {
                lines.extend(rows);
            }
        }

        let groups = list
            .rows
            .iter()
            .map(|lock| (lock.path.clone(), group_of(lock)));
        Self {
            lines,
            groups: groups.collect(),
        }
    }
}

fn family_lines(family: &LockFamily, open: &OpenParts) -> Vec<LockLine> {
    let pattern = &family.pattern;
    let mut lines = vec![LockLine::Family(pattern.clone())];

    if open.family.as_ref() == Some(pattern) {
        let members = family.contended_members.iter();
        lines.extend(members.map(|lock| LockLine::Member(lock.path.clone())));
        lines.push(LockLine::OtherMembers(pattern.clone()));
    }
    lines
}

/// Whether an open group has more rows than the list contains.
pub fn has_unloaded_rows(list: &LockList, open: &OpenParts) -> bool {
    open.groups.iter().any(|group| has_unloaded(list, *group))
}

fn has_unloaded(list: &LockList, group: LockGroup) -> bool {
    let locks = list.rows.iter();
    let loaded = match group {
        LockGroup::Families => list.families.len(),
        _ => locks.filter(|lock| LockGroup::of(lock) == group).count(),
    };

    loaded < group.size(list.counts) as usize
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::LockKind;
    use zooscope_protocol::finding::HarmLevel;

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

    #[test]
    fn stuck_member_is_listed_by_itself_and_in_its_family() {
        assert_eq!(
            LockLayout::of(&list(), &open(Some("/o-*")), None).lines,
            [
                LockLine::Heading(Attention),
                LockLine::Lock(path("/o-1")),
                LockLine::Heading(Families),
                LockLine::Family(path("/o-*")),
                LockLine::Member(path("/o-1")),
                LockLine::OtherMembers(path("/o-*")),
                LockLine::Heading(Other),
                LockLine::Lock(path("/calm")),
                LockLine::Heading(Elections),
            ]
        );
    }

    #[test]
    fn pinned_lock_keeps_its_group() {
        let before = LockLayout::of(&list(), &open(None), None);
        let mut list = list();
        list.rows[1].harm_level = HarmLevel::Critical;
        list.counts.attention = 2;
        list.counts.other = 0;

        assert_eq!(LockLayout::of(&list, &open(None), Some(&before)), before);
        assert_ne!(LockLayout::of(&list, &open(None), None).lines, before.lines);
    }

    #[test]
    fn closed_group_loads_no_more_rows() {
        let mut open = open(None);
        assert!(!has_unloaded_rows(&list(), &open));

        open.groups.push(Elections);
        assert!(has_unloaded_rows(&list(), &open));
    }
}
