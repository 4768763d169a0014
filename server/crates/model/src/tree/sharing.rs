//! Builds and changes a tree so that it shares equal znodes with a similar one, such as another moment of the same cluster.

use std::collections::HashMap;
use std::sync::Arc;

use zooscope_protocol::ZnodePath;

use super::{Child, Descendants, Name, PutResult, Record, Size, Tree, Znode};

/// The children of each directory, all as leaves so far. The key of the root is empty.
type Listings = HashMap<String, Vec<(Name, Child)>>;

impl Tree {
    /// The znodes may come in any order, but siblings in a row are fastest. Those without a parent are skipped.
    pub fn from_records(
        records: impl Iterator<Item = (ZnodePath, Record)>,
        similar: &Self,
    ) -> Self {
        let mut root = Record::default();
        let mut listings = Listings::new();

        let mut records = records.peekable();
        while let Some(first) = records.next() {
            let Some(parent) = first.0.parent() else {
                root = first.1.truncated();
                continue;
            };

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
                equal_leaf(known, path.name(), &record).unwrap_or_else(|| {
                    (
                        path.name().into(),
                        Child(Arc::new(Znode::leaf(record.truncated()))),
                    )
                })
            });
            listings
                .entry(directory.to_owned())
                .or_default()
                .extend(leaves);
        }

        let mut root = Child(Arc::new(Znode::leaf(root)));
        add_children(
            &mut root,
            &mut String::new(),
            Some(&Child(similar.root.clone())),
            &mut listings,
            0,
        );
        Self { root: root.0 }
    }

    /// Like [`Self::put`]. It takes no new memory for a leaf that `similar` has.
    pub fn put_like(&mut self, path: &ZnodePath, record: Record, similar: &Self) -> PutResult {
        let is_shared = similar
            .get(path)
            .is_some_and(|known| known.record == record);
        let Some(parent) = is_shared.then(|| path.parent()).flatten() else {
            return self.put(path, record);
        };

        let leaf = equal_leaf(similar.get(&parent), path.name(), &record);
        let old = self.get(&parent).map(|parent| parent.child(path.name()));
        let (result, old_size) = match old {
            Some(None) => (PutResult::Created, Size::default()),
            Some(Some(old)) if old.below.is_none() && old.record != record => {
                (PutResult::Changed, old.size())
            }
            _ => return self.put(path, record),
        };
        let Some((name, leaf)) = leaf else {
            return self.put(path, record);
        };

        if let Some(parent) = self.get_mut(&parent, record.size().minus(old_size)) {
            parent.below.get_or_insert_default().insert(name, leaf);
        }
        result
    }
}

fn equal_leaf(directory: Option<&Znode>, name: &str, record: &Record) -> Option<(Name, Child)> {
    let (name, child) = directory?.child_map().get_key_value(name)?;
    (child.0.below.is_none() && child.0.record == *record).then(|| (name.clone(), child.clone()))
}

/// Recurses at most [`Tree::MAX_DEPTH`] deep.
fn add_children(
    znode: &mut Child,
    path: &mut String,
    similar: Option<&Child>,
    listings: &mut Listings,
    depth: usize,
) {
    let Some(mut children) = listings.remove(path) else {
        return;
    };
    if depth >= Tree::MAX_DEPTH {
        return;
    }

    children.sort_unstable_by(|a, b| a.0.cmp(&b.0));

    let length = path.len();
    for (name, child) in children
        .iter_mut()
        .filter(|(_, child)| child.0.stat().num_children > 0)
    {
        path.extend(["/", name]);
        let similar = similar.and_then(|similar| similar.0.child_map().get(name));
        add_children(child, path, similar, listings, depth + 1);
        path.truncate(length);
    }

    let record = znode.0.record.clone();
    let entries = children.iter().map(|(name, child)| (name, child));
    *znode = match similar {
        Some(similar) if similar.0.record == record && similar.0.child_map().iter().eq(entries) => {
            similar.clone()
        }
        _ => Child(Arc::new(Znode::new(
            record,
            Descendants::of(children.into_iter()),
        ))),
    };
}
