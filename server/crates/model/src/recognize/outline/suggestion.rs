//! Finds patterns for `leave_out` with which the rest of a tree fits, and which cost as few locks as possible.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use zooscope_protocol::cluster::memory::{SubtreeSize, SuggestedPattern};
use zooscope_protocol::zookeeper::path_pattern::glob_matches;

use super::{Directory, Outline};
use crate::recognize::family_patterns::without_ids;
use crate::tree::{ALWAYS_MIRRORED, LeaveOut};

const MAX_PATTERNS: usize = 10;
const MAX_CANDIDATES: usize = 300;
/// A candidate must have this fraction of the tree.
const MIN_SHARE: u64 = 200;

/// What is given up with a subtree, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    Data,
    /// Ephemeral znodes, or znodes that could not be listed.
    Sessions,
    Locks,
}

/// The attempts in their order: the worst loss, and how many percent of the room the rest may take. The remainder is for growth.
const ATTEMPTS: [(Loss, u64); 5] = [
    (Loss::Data, 65),
    (Loss::Sessions, 65),
    (Loss::Sessions, 85),
    (Loss::Locks, 65),
    (Loss::Locks, 85),
];

/// Directories that one pattern names.
struct Group<'a> {
    top: Vec<String>,
    directories: Vec<&'a Directory>,
    bytes: u64,
}

/// The segments of a pattern for the tops of subtrees, or those that are left of it below a directory.
type Globs<'a> = &'a [String];

impl Outline {
    /// Patterns with which the rest takes clearly less than `room_bytes`. Empty if there are none.
    pub fn suggest(&self, room_bytes: u64) -> Vec<SuggestedPattern> {
        let candidates = self.candidates();

        // A pattern for all children of a directory is often enough alone, but takes the small ones with the large ones.
        let mut narrow = candidates.clone();
        narrow.retain(|top| top.last().is_some_and(|glob| glob != "*"));

        let choose = |(loss, percent): (Loss, u64)| {
            let max_bytes = room_bytes / 100 * percent;
            let suggestions = [&candidates, &narrow].map(|tops| self.choose(tops, loss, max_bytes));
            suggestions.into_iter().flatten().min_by_key(|suggestion| {
                let mut lost = SubtreeSize::default();
                suggestion.iter().for_each(|effect| lost.add(effect.size));
                (lost.locks, lost.memory_bytes)
            })
        };

        ATTEMPTS.into_iter().find_map(choose).unwrap_or_default()
    }

    /// Patterns for the tops of subtrees, from the largest on.
    fn candidates(&self) -> Vec<Vec<String>> {
        let min_bytes = self.total().memory_bytes / MIN_SHARE;
        let mut groups = Group::new(Vec::new(), vec![&self.root]).subgroups(min_bytes);

        let mut candidates = Vec::new();
        for _ in 0..MAX_CANDIDATES {
            groups.sort_by_key(|group| group.bytes);
            let Some(group) = groups.pop() else { break };
            groups.extend(group.subgroups(min_bytes));

            if LeaveOut::parse(&[pattern_below(&group.top)]).is_ok() {
                candidates.push(group.top);
            }
        }
        candidates
    }

    /// Adds one pattern after the other, until the rest has at most `max_bytes`.
    fn choose(
        &self,
        candidates: &[Vec<String>],
        max_loss: Loss,
        max_bytes: u64,
    ) -> Option<Vec<SuggestedPattern>> {
        let mut excess = self.total().memory_bytes.saturating_sub(max_bytes);
        let mut chosen: Vec<Globs<'_>> = Vec::new();
        let mut suggestion = Vec::new();

        while excess > 0 && chosen.len() < MAX_PATTERNS {
            let effects = candidates
                .iter()
                .map(|top| (top.as_slice(), self.effect(top, &chosen)));
            let allowed = effects
                .filter(|(_, effect)| effect.size.memory_bytes > 0 && Loss::of(effect) <= max_loss);
            let (top, effect) = best(allowed.collect(), excess)?;

            excess = excess.saturating_sub(effect.size.memory_bytes);
            chosen.push(top);
            suggestion.push(effect);
        }

        (excess == 0).then_some(suggestion)
    }

    /// What a pattern leaves out in addition to `chosen`.
    fn effect(&self, top: Globs<'_>, chosen: &[Globs<'_>]) -> SuggestedPattern {
        let mut effect = SuggestedPattern {
            pattern: pattern_below(top),
            size: SubtreeSize::default(),
            may_match_more: false,
            may_match_more_locks: false,
        };

        add_matches(&self.root, top, chosen, &mut effect);
        effect
    }
}

impl Loss {
    fn of(effect: &SuggestedPattern) -> Self {
        if effect.size.locks > 0 || effect.may_match_more_locks {
            Self::Locks
        } else if effect.size.ephemerals > 0 || effect.size.unlisted > 0 {
            Self::Sessions
        } else {
            Self::Data
        }
    }
}

impl<'a> Group<'a> {
    fn new(top: Vec<String>, directories: Vec<&'a Directory>) -> Self {
        let sizes = directories.iter().map(|directory| directory.size);
        Self {
            bytes: sizes.map(|size| size.memory_bytes).sum(),
            top,
            directories,
        }
    }

    /// Groups the subdirectories by name, by name without numbers and ids, and all together. A wider group is offered only if it adds
    /// `min_bytes` to its largest narrower one.
    fn subgroups(&self, min_bytes: u64) -> Vec<Self> {
        let children = || {
            self.directories
                .iter()
                .flat_map(|parent| parent.optional_children())
        };
        let group_by = |glob_of: fn(&str) -> String| {
            let mut by_glob = BTreeMap::<String, Vec<&'a Directory>>::new();
            // A pattern cannot name a star itself.
            for child in children().filter(|child| !child.name.contains('*')) {
                by_glob.entry(glob_of(&child.name)).or_default().push(child);
            }

            let groups = by_glob
                .into_iter()
                .map(|(glob, members)| Self::new([self.top.as_slice(), &[glob]].concat(), members));
            groups.filter(|group| group.bytes >= min_bytes)
        };

        let globs: [fn(&str) -> String; 3] = [str::to_owned, without_ids, |_| "*".to_owned()];
        let mut groups: Vec<Self> = Vec::new();
        for group in globs.into_iter().flat_map(group_by) {
            let adds_little = |narrower: &Self| {
                group.bytes < narrower.bytes + min_bytes && group.includes(narrower)
            };
            if !groups.iter().any(adds_little) {
                groups.push(group);
            }
        }
        groups
    }

    fn includes(&self, narrower: &Self) -> bool {
        let first = narrower.directories.first();
        let mut own = self.directories.iter();
        first.is_some_and(|first| own.any(|directory| std::ptr::eq(*directory, *first)))
    }
}

impl Directory {
    /// Those that can be left out. Only the root has no name.
    fn optional_children(&self) -> impl Iterator<Item = &Self> {
        let children = self.children.iter();
        children.filter(|child| !self.name.is_empty() || !ALWAYS_MIRRORED.contains(&&*child.name))
    }
}

/// Without the suffix, `leave_out` would take a last `*` for the children of the top.
fn pattern_below(top: Globs<'_>) -> String {
    format!("/{}/**", top.join("/"))
}

/// If one pattern is enough, the one that leaves out least. Otherwise the narrowest of those that leave out most.
fn best(
    effects: Vec<(Globs<'_>, SuggestedPattern)>,
    excess: u64,
) -> Option<(Globs<'_>, SuggestedPattern)> {
    let sizes = effects.iter().map(|(_, effect)| effect.size.memory_bytes);
    let enough = excess.min(sizes.max()? / 10 * 9);

    let large = effects
        .into_iter()
        .filter(|(_, effect)| effect.size.memory_bytes >= enough);
    large.min_by_key(|(top, effect)| {
        (
            effect.size.memory_bytes < excess,
            Loss::of(effect),
            effect.size.locks,
            effect.size.memory_bytes,
            Reverse(top.iter().map(String::len).sum::<usize>()),
        )
    })
}

/// Adds the subtrees at or below `directory` that `top` names, without the parts that `chosen` name.
fn add_matches(
    directory: &Directory,
    top: Globs<'_>,
    chosen: &[Globs<'_>],
    effect: &mut SuggestedPattern,
) {
    let Some((glob, rest)) = top.split_first() else {
        let mut size = directory.size;
        subtract_chosen(directory, chosen, &mut size);
        return effect.size.add(size);
    };

    let mut is_found = false;
    let children = directory.optional_children();
    for child in children.filter(|child| glob_matches(glob, &child.name)) {
        is_found = true;
        if let Some(chosen) = enter(chosen, &child.name) {
            add_matches(child, rest, &chosen, effect);
        }
    }

    if !is_found || glob.contains('*') {
        effect.may_match_more |= directory.has_dropped;
        effect.may_match_more_locks |= directory.has_dropped_locks;
    }
}

fn subtract_chosen(directory: &Directory, chosen: &[Globs<'_>], size: &mut SubtreeSize) {
    if chosen.is_empty() {
        return;
    }

    for child in &directory.children {
        match enter(chosen, &child.name) {
            Some(chosen) => subtract_chosen(child, &chosen, size),
            None => size.subtract(child.size),
        }
    }
}

/// The rest of the patterns that can still match below a child. `None` if one of them names the child.
fn enter<'a>(patterns: &[Globs<'a>], name: &str) -> Option<Vec<Globs<'a>>> {
    let steps = patterns.iter().filter_map(|globs| globs.split_first());
    let matching = steps.filter(|(glob, _)| glob_matches(glob, name));

    matching
        .map(|(_, rest)| (!rest.is_empty()).then_some(rest))
        .collect()
}
