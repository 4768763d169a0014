//! Tracks the child watches of one session. A child watch also reports children that the console
//! may not read, because the server checks only the directory's ACL.
//!
//! A child watch ends without an event if a child changes while the directory itself is private
//! (observed with 3.8.6 and 3.9.6).

use std::collections::{BTreeSet, HashMap};

use zooscope_protocol::{Stat, ZnodePath, Zxid};

#[derive(Debug, Default)]
pub(super) struct ChildWatches {
    /// The directories that get a new watch with each listing, because no recursive watch reports
    /// their members.
    pub(super) wanted: BTreeSet<ZnodePath>,
    /// The `czxid` and the `aversion` of each directory when its watch was set.
    active: HashMap<ZnodePath, (Zxid, i32)>,
    ended: Vec<ZnodePath>,
}

impl ChildWatches {
    pub(super) fn insert(&mut self, directory: ZnodePath, stat: &Stat) {
        self.active.insert(directory, (stat.czxid, stat.aversion));
    }

    pub(super) fn lacks_watch(&self, directory: &ZnodePath) -> bool {
        self.wanted.contains(directory) && !self.active.contains_key(directory)
    }

    /// Stops trusting a directory's watch if the directory may have been private for a moment.
    /// `stat` is the directory's new stat, or `None` if it cannot be read.
    pub(super) fn compare(&mut self, directory: &ZnodePath, stat: Option<&Stat>) {
        let present = stat.map(|stat| (stat.czxid, stat.aversion));
        if self
            .active
            .get(directory)
            .is_some_and(|earlier| Some(*earlier) != present)
        {
            self.end(directory);
        }
    }

    pub(super) fn end(&mut self, directory: &ZnodePath) {
        if self.active.remove(directory).is_some() {
            self.ended.push(directory.clone());
        }
    }

    pub(super) fn take_ended(&mut self) -> Vec<ZnodePath> {
        std::mem::take(&mut self.ended)
    }
}
