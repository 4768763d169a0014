//! Builds a tree while a scan reads it, directory by directory. The znodes of a directory may
//! arrive in any order.
//!
//! The builder needs no path lookups. Unchanged znodes are shared with the previous tree, which
//! keeps the diff cheap.

use std::ops::Range;

use zooscope_protocol::ZnodePath;

use super::sharing::packed_like;
use super::{Child, Descendants, Packed, Record, Tree, Znode};
use crate::saturating_u32;

/// A tree that is being read.
#[derive(Debug)]
pub struct TreeBuilder {
    /// The root of the previous tree.
    previous: Child,
    /// The open directories. The slots of closed ones are reused.
    directories: Vec<Option<PartialDirectory>>,
    /// The indexes in `directories` that can be reused.
    free: Vec<u32>,
    root: Option<Child>,
    count: u64,
}

/// The place of a znode that has not been read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TreeSlot {
    /// The directory that contains the slot. `None` for the root.
    directory: Option<OpenDirectory>,
    index: u32,
}

/// A directory whose children have not all been read yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenDirectory(u32);

#[derive(Debug)]
struct PartialDirectory {
    path: ZnodePath,
    slot: TreeSlot,
    packed: Packed,
    previous: Option<Child>,
    /// The names of all children, concatenated into one allocation. Many small allocations would
    /// stay resident after the scan, because the allocator cannot return pages that another thread
    /// owns.
    names: String,
    children: Vec<ChildSlot>,
    /// The number of children that have not been read.
    unread: usize,
}

#[derive(Debug)]
struct ChildSlot {
    /// The position of the child's name in [`PartialDirectory::names`].
    name: Range<usize>,
    previous: Option<Child>,
    current: Option<Child>,
}

impl TreeBuilder {
    pub fn new(previous: &Tree) -> Self {
        Self {
            previous: previous.root.clone(),
            directories: Vec::new(),
            free: Vec::new(),
            root: None,
            count: 0,
        }
    }

    pub fn root(&self) -> TreeSlot {
        TreeSlot {
            directory: None,
            index: 0,
        }
    }

    /// The path of a slot. `None` once its directory is complete.
    pub fn path(&self, slot: TreeSlot) -> Option<ZnodePath> {
        let Some(OpenDirectory(directory)) = slot.directory else {
            return Some(ZnodePath::root());
        };
        let directory = self.directories.get(directory as usize)?.as_ref()?;
        let slot = directory.children.get(slot.index as usize)?;
        directory.path.child(slot.name(&directory.names)).ok()
    }

    /// The number of listed children in the directory of a slot.
    pub fn siblings(&self, slot: TreeSlot) -> usize {
        let directory = slot
            .directory
            .and_then(|OpenDirectory(index)| self.directories.get(index as usize)?.as_ref());
        directory.map_or(1, |directory| directory.children.len())
    }

    /// The number of znodes that were read.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Fills a slot with a znode that has no children, or whose children cannot be read.
    pub fn leaf(&mut self, slot: TreeSlot, record: &Record) {
        self.count += 1;
        let leaf = Znode::leaf(self.pack(slot, record));
        self.set_child(slot, Some(Child(leaf)));
    }

    /// Fills a slot whose znode was deleted before it could be read.
    pub fn missing(&mut self, slot: TreeSlot) {
        self.set_child(slot, None);
    }

    /// Opens a znode with children. [`Self::list`] must follow.
    pub fn open(&mut self, slot: TreeSlot, path: ZnodePath, record: &Record) -> OpenDirectory {
        self.count += 1;
        let previous = self.previous(slot).and_then(|(_, known)| known.cloned());
        let directory = PartialDirectory {
            path,
            slot,
            packed: self.pack(slot, record),
            previous,
            names: String::new(),
            children: Vec::new(),
            unread: 0,
        };

        match self.free.pop() {
            Some(index) => {
                self.directories[index as usize] = Some(directory);
                OpenDirectory(index)
            }
            None => {
                self.directories.push(Some(directory));
                // The index always fits, because a scan never has `u32::MAX` open directories.
                OpenDirectory(saturating_u32(self.directories.len() - 1))
            }
        }
    }

    /// Sets the names of a directory's children, and returns their slots, which the caller must all
    /// fill. Invalid names get no slot, and neither do children deeper than [`Tree::MAX_DEPTH`].
    pub fn list(
        &mut self,
        open: OpenDirectory,
        mut names: Vec<String>,
    ) -> impl Iterator<Item = TreeSlot> + use<> {
        let mut count = 0;
        if let Some(directory) = self.directory(open) {
            if directory.path.depth() >= Tree::MAX_DEPTH {
                names.clear();
            }

            names.retain(|name| ZnodePath::is_name(name));
            names.sort_unstable();
            names.dedup();

            directory.unread = names.len();
            count = saturating_u32(names.len());
            directory.names = names.concat();
            directory.children = ChildSlot::all(&names, directory.previous.as_ref());
            if count == 0 {
                self.close(open);
            }
        }

        (0..count).map(move |index| TreeSlot {
            directory: Some(open),
            index,
        })
    }

    /// The tree without the directories that are still open.
    pub fn finish(self) -> Tree {
        Tree {
            root: self.root.unwrap_or_default(),
        }
    }

    fn directory(&mut self, OpenDirectory(index): OpenDirectory) -> Option<&mut PartialDirectory> {
        self.directories.get_mut(index as usize)?.as_mut()
    }

    /// The name of a slot, and its znode in the previous tree.
    fn previous(&self, slot: TreeSlot) -> Option<(&str, Option<&Child>)> {
        let Some(OpenDirectory(directory)) = slot.directory else {
            return Some(("", Some(&self.previous)));
        };

        let directory = self.directories.get(directory as usize)?.as_ref()?;
        let slot = directory.children.get(slot.index as usize)?;
        Some((slot.name(&directory.names), slot.previous.as_ref()))
    }

    fn pack(&self, slot: TreeSlot, record: &Record) -> Packed {
        let (name, previous) = self.previous(slot).unwrap_or_default();
        packed_like(name, record, previous.map(Child::znode))
    }

    fn set_child(&mut self, slot: TreeSlot, child: Option<Child>) {
        let Some(open) = slot.directory else {
            self.root = child;
            return;
        };
        let Some(directory) = self.directory(open) else {
            return;
        };

        if let Some(slot) = directory.children.get_mut(slot.index as usize) {
            slot.current = child;
            directory.unread = directory.unread.saturating_sub(1);
        }
        if directory.unread == 0 {
            self.close(open);
        }
    }

    fn close(&mut self, OpenDirectory(index): OpenDirectory) {
        let Some(directory) = self
            .directories
            .get_mut(index as usize)
            .and_then(Option::take)
        else {
            return;
        };

        self.free.push(index);
        let slot = directory.slot;
        let child = directory.complete();
        self.set_child(slot, Some(child));
    }
}

impl ChildSlot {
    /// Pairs the sorted names with the children of the same directory in the previous tree.
    fn all(names: &[String], directory: Option<&Child>) -> Vec<Self> {
        let known = directory
            .into_iter()
            .flat_map(|known| known.0.child_map().iter());
        let mut known = known.peekable();

        let mut end = 0;
        let slots = names.iter().map(|name| {
            end += name.len();
            // Both lists are sorted, so skip the previous children that sort before this name. They
            // have been deleted.
            while known.next_if(|(other, _)| ***other < **name).is_some() {}
            let previous = known.next_if(|(other, _)| ***other == **name);

            Self {
                name: end - name.len()..end,
                previous: previous.map(|(_, child)| child.clone()),
                current: None,
            }
        });
        slots.collect()
    }

    fn name<'a>(&self, names: &'a str) -> &'a str {
        &names[self.name.clone()]
    }
}

impl PartialDirectory {
    /// Turns the directory into a znode. If it had children in the previous tree, only the changes
    /// are applied to those, so that both trees share the rest.
    fn complete(self) -> Child {
        let previous = self
            .previous
            .as_ref()
            .and_then(|Child(known)| Some((known, known.below.as_deref()?)));
        let Some((previous, before)) = previous else {
            let children = self.children.into_iter().filter_map(|slot| slot.current);
            return Child(Znode::new(self.packed, Descendants::of(children)));
        };

        let still_listed = self
            .children
            .iter()
            .filter(|slot| slot.previous.is_some())
            .count();
        let mut below = before.clone();

        if still_listed != before.children.len() {
            // Remove the previous children that are no longer listed. Both lists are sorted, so one
            // pass finds them.
            let mut listed = self
                .children
                .iter()
                .map(|slot| slot.name(&self.names))
                .peekable();
            let deleted = before.children.iter().map(|(name, _)| name).filter(|name| {
                while listed.next_if(|other| **other < ***name).is_some() {}
                listed.next_if(|other| **other == ***name).is_none()
            });
            deleted.for_each(|name| below.remove(name));
        }

        let mut is_same =
            still_listed == before.children.len() && previous.packed.is_same(&self.packed);
        for ChildSlot {
            name,
            previous,
            current,
        } in self.children
        {
            if previous == current {
                continue;
            }
            is_same = false;
            match current {
                Some(child) => below.insert(child),
                None => below.remove(&self.names[name]),
            }
        }

        if is_same {
            Child(previous.clone())
        } else {
            Child(Znode::new(self.packed, below))
        }
    }
}
