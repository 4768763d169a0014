//! Builds and changes a tree so that it shares equal znodes with a similar one, such as another
//! moment of the same cluster.

use std::collections::HashMap;
use std::sync::Arc;

use zooscope_protocol::ZnodePath;

use super::{Child, Descendants, Packed, PutResult, Record, Tree, Znode};

/// The children of each directory, before their own children are attached. The key of the root is
/// the empty string.
type Listings = HashMap<String, Vec<Child>>;

impl Tree {
    /// Builds a tree from records, and shares equal znodes with `similar`. The records may come in
    /// any order, but it is fastest if siblings are adjacent. A record without a parent is skipped.
    pub fn from_records(
        records: impl Iterator<Item = (ZnodePath, Record)>,
        similar: &Self,
    ) -> Self {
        let mut root = Record::default();
        let mut listings = Listings::new();

        let mut records = records.peekable();
        while let Some(first) = records.next() {
            let Some(parent) = first.0.parent() else {
                root = first.1;
                continue;
            };

            // Take this record together with the siblings that directly follow it, so that their
            // directory is looked up only once.
            let directory = parent.as_str().trim_end_matches('/');
            let is_sibling = |(path, _): &(ZnodePath, Record)| {
                path.as_str()
                    .rsplit_once('/')
                    .is_some_and(|(other, name)| other == directory && !name.is_empty())
            };
            let siblings =
                std::iter::once(first).chain(std::iter::from_fn(|| records.next_if(is_sibling)));

            let known = similar.get(&parent);
            let leaves = siblings.map(|(path, record)| {
                let similar = known.and_then(|known| known.child(path.name()));
                Child(Znode::leaf(packed_like(path.name(), &record, similar)))
            });
            listings
                .entry(directory.to_owned())
                .or_default()
                .extend(leaves);
        }

        let mut root = Child(Znode::leaf(packed_like("", &root, Some(similar.root()))));
        add_children(
            &mut root,
            &mut String::new(),
            Some(similar.root()),
            &mut listings,
            0,
        );
        Self { root }
    }

    /// Like [`Self::put`], but if `similar` has an equal record, shares it instead of allocating.
    pub fn put_like(&mut self, path: &ZnodePath, record: &Record, similar: &Self) -> PutResult {
        self.put_packed(path, packed_like(path.name(), record, similar.get(path)))
    }
}

/// Packs a record, or reuses `similar` if that znode already has the same record.
pub(super) fn packed_like(name: &str, record: &Record, similar: Option<&Znode>) -> Packed {
    match similar {
        Some(similar) if similar.packed.has_record(record) => similar.packed.clone(),
        _ => Packed::new(name, record),
    }
}

/// Attaches the listed children to a znode, recursively. The recursion is at most
/// [`Tree::MAX_DEPTH`] levels deep.
fn add_children(
    znode: &mut Child,
    path: &mut String,
    similar: Option<&Znode>,
    listings: &mut Listings,
    depth: usize,
) {
    let Some(mut children) = listings.remove(path) else {
        return;
    };
    if depth >= Tree::MAX_DEPTH {
        return;
    }

    children.sort_unstable_by(|a, b| a.0.packed.compare_names(&b.0.packed));

    let length = path.len();
    for child in &mut children {
        if child.0.stat().num_children > 0 {
            let name = child.0.packed.name();
            path.extend(["/", name]);
            let similar = similar.and_then(|similar| similar.child(name));
            add_children(child, path, similar, listings, depth + 1);
            path.truncate(length);
        }
    }

    let equal = similar.filter(|similar| {
        let known = similar.child_map().iter().map(|(_, child)| child);
        known.eq(&children)
    });
    znode.0.below = match equal {
        Some(similar) => similar.below.clone(),
        None => Some(Arc::new(Descendants::of(children.into_iter()))),
    };
}
