//! The part of a tree that a user may see: without hidden znodes and everything below them, and
//! without the data of masked znodes.

use std::sync::Arc;

use imbl::ordmap::DiffItem;

use super::sharing::packed_like;
use super::{Child, Coverage, Tree, Znode};

/// The rules that apply to a znode and to the znodes below it.
pub trait TreeRules: Sized {
    /// The rules for a child; `None` if neither the child nor anything below it is hidden or
    /// masked.
    fn of_child(&self, name: &str) -> Option<Self>;
    /// Whether the znode is hidden, with everything below it.
    fn is_hidden(&self) -> bool;
    /// Whether the znode's data is hidden.
    fn is_masked(&self) -> bool;
    /// Whether znodes below this one may be hidden.
    fn may_hide_below(&self) -> bool;
}

impl Tree {
    /// Removes hidden znodes and masked data. The result shares all other subtrees with this tree.
    ///
    /// `earlier` is an earlier tree, paired with its restriction by the same rules. If it is given,
    /// only the changes since then are visited.
    pub fn restricted(&self, rules: &impl TreeRules, earlier: Option<(&Self, &Self)>) -> Self {
        let earlier = earlier.map(|(full, restricted)| (&full.root, &restricted.root));
        Self {
            root: restrict(&self.root, rules, earlier).unwrap_or_default(),
        }
    }
}

/// Returns the visible version of a subtree, or `None` if it is hidden. `earlier` is the same
/// subtree in the earlier full tree and in its restriction.
fn restrict(
    full: &Child,
    rules: &impl TreeRules,
    earlier: Option<(&Child, &Child)>,
) -> Option<Child> {
    if rules.is_hidden() {
        return None;
    }
    if let Some((_, restricted)) = earlier.filter(|(before, _)| *before == full) {
        return Some(restricted.clone());
    }

    let znode = &full.0;
    let hides_count = znode.is_left_out() && rules.may_hide_below();
    let keeps_record = !rules.is_masked() && !hides_count;
    if znode.below.is_none() && keeps_record {
        return Some(full.clone());
    }

    // Start from the earlier restricted znode. If nothing below it was restricted then, start from
    // the full znode.
    let base = earlier
        .filter(|(before, restricted)| before != restricted)
        .map(|(_, restricted)| restricted);
    // This stays true as long as no child needs a restriction, so that the full znode can be
    // reused.
    let mut is_shared = base.is_none();
    let Child(base) = base.unwrap_or(full);
    let mut below = base.below.as_deref().cloned().unwrap_or_default();
    let none = Znode::default();
    let before = earlier.map_or(&none, |(before, _)| before.znode());

    for change in before.child_map().diff(znode.child_map()) {
        let (name, old, new) = match change {
            DiffItem::Add(name, new) => (name, None, Some(new)),
            DiffItem::Update {
                old: (_, old),
                new: (name, new),
            } => (name, Some(old), Some(new)),
            DiffItem::Remove(name, old) => (name, Some(old), None),
        };

        let visible = new.and_then(|new| {
            let Some(rules) = rules.of_child(name) else {
                return Some(new.clone());
            };
            let old_visible =
                earlier.and_then(|(_, restricted)| restricted.0.child_map().get(name));
            restrict(new, &rules, old.zip(old_visible))
        });

        is_shared &= visible.as_ref() == new;
        match visible {
            _ if below.children.get(name) == visible.as_ref() => {}
            Some(visible) => below.insert(visible),
            None => below.remove(name),
        }
    }

    if is_shared && keeps_record {
        return Some(full.clone());
    }

    let mut record = znode.record();
    if rules.is_masked() {
        record.data = Arc::default();
        record.is_null = false;
        record.readable = false;
    }

    if hides_count {
        record.coverage = Coverage::LeftOutUncounted;
    }
    if hides_count || below.children.len() != znode.child_count() {
        // The real values of these stat fields would reveal that there are hidden children.
        record.stat.num_children = i32::try_from(below.children.len()).unwrap_or(i32::MAX);
        (record.stat.cversion, record.stat.pzxid) = (record.stat.num_children, record.stat.czxid);
    }

    let packed = packed_like(znode.packed.name(), &record, Some(znode));
    Some(Child(Znode::new(packed, below)))
}
