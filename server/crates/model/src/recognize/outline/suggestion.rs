//! Suggests patterns for `leave_out` that make the rest of a tree fit into memory, while leaving
//! out as few locks as possible.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use zooscope_protocol::cluster::memory::{SubtreeSize, SuggestedPattern};
use zooscope_protocol::zookeeper::path_pattern::glob_matches;

use super::{Directory, Outline};
use crate::recognize::family_patterns::without_ids;
use crate::tree::{ALWAYS_MIRRORED, LeaveOut};

const MAX_PATTERNS: usize = 10;
const MAX_CANDIDATES: usize = 300;
/// A subtree is a candidate only if it has at least `1 / MIN_SHARE` of the tree's memory.
const MIN_SHARE: u64 = 200;

/// What the console loses when a subtree is left out, from the least to the most serious.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    Data,
    /// The subtree has ephemeral znodes, or znodes that could not be listed.
    Sessions,
    Locks,
}

/// The goals that are tried in turn. Each has the worst acceptable loss, and the percentage of the
/// available memory that the mirrored tree may use. The remaining memory is left for growth.
const ATTEMPTS: [(Loss, u64); 5] = [
    (Loss::Data, 65),
    (Loss::Sessions, 65),
    (Loss::Sessions, 85),
    (Loss::Locks, 65),
    (Loss::Locks, 85),
];

/// The directories that one pattern matches.
struct Group<'a> {
    /// The segments of the pattern.
    top: Vec<String>,
    directories: Vec<&'a Directory>,
    bytes: u64,
}

/// The segments of a pattern that matches the tops of subtrees. During a descent, these are the
/// segments that are still to be matched.
type Globs<'a> = &'a [String];

impl Outline {
    /// Returns patterns that leave out enough for the rest of the tree to take clearly less than
    /// `room_bytes`. The list is empty if no patterns achieve that.
    pub fn suggest(&self, room_bytes: u64) -> Vec<SuggestedPattern> {
        let candidates = self.candidates();

        // A pattern for all children of a directory is often enough by itself, but it leaves out
        // the small children along with the large ones. So the search is also run without such
        // patterns.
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

    /// Returns the candidate patterns for the tops of subtrees, starting with the largest subtree.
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

    /// Chooses one pattern after another, until the rest of the tree takes at most `max_bytes`.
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

    /// Groups the subdirectories in three ways: by name, by name without numbers and ids, and all
    /// together. A wider group is kept only if it is at least `min_bytes` larger than each narrower
    /// group that it includes.
    fn subgroups(&self, min_bytes: u64) -> Vec<Self> {
        let children = || {
            self.directories
                .iter()
                .flat_map(|parent| parent.optional_children())
        };
        let group_by = |glob_of: fn(&str) -> String| {
            let mut by_glob = BTreeMap::<String, Vec<&'a Directory>>::new();
            // Names that contain `*` are skipped, because a pattern cannot match a literal star.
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
    /// Returns the children that may be left out. Some children of the root, the only directory
    /// without a name, are always mirrored.
    fn optional_children(&self) -> impl Iterator<Item = &Self> {
        let children = self.children.iter();
        children.filter(|child| !self.name.is_empty() || !ALWAYS_MIRRORED.contains(&&*child.name))
    }
}

/// Formats a pattern for `leave_out`. Without the suffix `/**`, a final `*` would be read as the
/// children of the top, and not as the top itself.
fn pattern_below(top: Globs<'_>) -> String {
    format!("/{}/**", top.join("/"))
}

/// Picks the next pattern. If a single pattern can remove the `excess`, it picks the one that
/// leaves out least. Otherwise it picks the narrowest of the patterns that leave out most.
fn best(
    effects: Vec<(Globs<'_>, SuggestedPattern)>,
    excess: u64,
) -> Option<(Globs<'_>, SuggestedPattern)> {
    let sizes = effects.iter().map(|(_, effect)| effect.size.memory_bytes);
    // A pattern qualifies if it removes the whole excess, or at least 90% as much as the largest
    // pattern. The sort key below prefers the former, then the smallest loss, then the smallest
    // size, and last the longest pattern.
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

/// Adds to `effect` the subtrees at or below `directory` that `top` matches, minus the parts that
/// the `chosen` patterns already leave out.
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

    // The outline has dropped its smallest directories, and the pattern may match some of them.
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

/// Descends into a child, and returns the remaining segments of each pattern that can still match
/// below it. Returns `None` if a pattern matches the child itself.
fn enter<'a>(patterns: &[Globs<'a>], name: &str) -> Option<Vec<Globs<'a>>> {
    let steps = patterns.iter().filter_map(|globs| globs.split_first());
    let matching = steps.filter(|(glob, _)| glob_matches(glob, name));

    matching
        .map(|(_, rest)| (!rest.is_empty()).then_some(rest))
        .collect()
}
