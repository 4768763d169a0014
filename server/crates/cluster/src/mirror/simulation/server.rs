//! Simulates ZooKeeper's tree, ACLs and watches for one session. `conformance.rs` compares this
//! simulation with a real server.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::{EventKind, Stat, ZnodePath, Zxid};

use crate::zookeeper::{Error, Read, ReadResult};

#[derive(Debug, Clone)]
pub(super) enum Transaction {
    /// If one write fails, none is applied, but the zxid is used up.
    Multi(Vec<Write>),
    SetAcl {
        path: ZnodePath,
        is_private: bool,
    },
}

#[derive(Debug, Clone)]
pub(super) enum Write {
    Create {
        path: ZnodePath,
        is_private: bool,
        owner: i64,
    },
    Delete(ZnodePath),
    SetData(ZnodePath, u8),
    /// Writes data of this length. Only the stat has the length, so that the test needs no memory
    /// for it.
    SetLength(ZnodePath, i32),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Notification {
    /// An event of the recursive watch.
    Event(EventKind, ZnodePath),
    ChildWatchFired(ZnodePath),
}

#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    pub(super) stat: Stat,
    pub(super) data: Vec<u8>,
    pub(super) is_private: bool,
    pub(super) children: BTreeSet<ZnodePath>,
}

#[derive(Debug, Clone)]
pub(super) struct Server {
    pub(super) nodes: BTreeMap<ZnodePath, Node>,
    pub(super) zxid: Zxid,
    pub(super) child_watches: BTreeSet<ZnodePath>,
    /// Whether the server withholds the events and stats of private znodes. Old servers send them
    /// regardless of the ACL.
    hides_private: bool,
    notifications: Vec<Notification>,
}

impl Server {
    pub(super) fn new(hides_private: bool) -> Self {
        Self {
            nodes: [(ZnodePath::root(), Node::default())].into(),
            zxid: Zxid(0),
            child_watches: BTreeSet::new(),
            hides_private,
            notifications: Vec::new(),
        }
    }

    pub(super) fn commit(&mut self, transaction: &Transaction) -> Vec<Notification> {
        self.zxid.0 += 1;

        match transaction {
            Transaction::Multi(writes) => {
                let before = self.clone();
                if writes
                    .iter()
                    .try_for_each(|write| self.write(write))
                    .is_none()
                {
                    *self = before;
                }
            }
            Transaction::SetAcl { path, is_private } => {
                if let Some(node) = self.nodes.get_mut(path) {
                    node.is_private = *is_private;
                    node.stat.aversion += 1;
                }
            }
        }
        std::mem::take(&mut self.notifications)
    }

    fn write(&mut self, write: &Write) -> Option<()> {
        let zxid = self.zxid;
        match write {
            Write::Create {
                path,
                is_private,
                owner,
            } => {
                let stat = Stat {
                    czxid: zxid,
                    mzxid: zxid,
                    pzxid: zxid,
                    ephemeral_owner: *owner,
                    ..Stat::default()
                };
                let node = Node {
                    stat,
                    is_private: *is_private,
                    ..Node::default()
                };
                if self.nodes.insert(path.clone(), node).is_some() {
                    return None;
                }

                self.notify(
                    *is_private,
                    Notification::Event(EventKind::Created, path.clone()),
                );
                self.toggle_child(path)
            }
            Write::Delete(path) => {
                let node = self
                    .nodes
                    .remove(path)
                    .filter(|node| node.children.is_empty())?;

                self.notify(
                    node.is_private,
                    Notification::Event(EventKind::Deleted, path.clone()),
                );
                self.fire_child_watch(path, node.is_private);
                self.toggle_child(path)
            }
            Write::SetData(path, value) => self.set_data(path, *value, 1),
            Write::SetLength(path, length) => self.set_data(path, 0, *length),
        }
    }

    fn set_data(&mut self, path: &ZnodePath, value: u8, length: i32) -> Option<()> {
        let node = self.nodes.get_mut(path)?;
        node.data = vec![value];
        node.stat.data_length = length;
        node.stat.mzxid = self.zxid;
        node.stat.version += 1;

        let is_private = node.is_private;
        self.notify(
            is_private,
            Notification::Event(EventKind::DataChanged, path.clone()),
        );
        Some(())
    }

    fn toggle_child(&mut self, child: &ZnodePath) -> Option<()> {
        let path = child.parent()?;
        let parent = self.nodes.get_mut(&path)?;
        if !parent.children.remove(child) {
            parent.children.insert(child.clone());
        }

        parent.stat.cversion += 1;
        parent.stat.pzxid = self.zxid;
        parent.stat.num_children = parent.children.len() as i32;

        let is_private = parent.is_private;
        self.fire_child_watch(&path, is_private);
        Some(())
    }

    /// Fires the child watch of a directory. The watch is removed even if its event is withheld
    /// because the directory is private.
    fn fire_child_watch(&mut self, directory: &ZnodePath, is_private: bool) {
        if self.child_watches.remove(directory) {
            self.notify(is_private, Notification::ChildWatchFired(directory.clone()));
        }
    }

    fn notify(&mut self, is_private: bool, notification: Notification) {
        if !(is_private && self.hides_private) {
            self.notifications.push(notification);
        }
    }

    pub(super) fn readable(&self, path: &ZnodePath) -> Result<&Node, Error> {
        match self.nodes.get(path) {
            None => Err(Error::NoNode),
            Some(node) if node.is_private => Err(Error::NoAuth),
            Some(node) => Ok(node),
        }
    }

    pub(super) fn stat(&self, path: &ZnodePath) -> Result<Option<Stat>, Error> {
        match self.nodes.get(path) {
            Some(node) if node.is_private && self.hides_private => Err(Error::NoAuth),
            node => Ok(node.map(|node| node.stat)),
        }
    }

    pub(super) fn read(&self, read: &Read) -> ReadResult {
        let result = match read {
            Read::Data(path) => self
                .readable(path)
                .map(|node| ReadResult::Data(Some(node.data.clone()), node.stat)),
            Read::Children(path, _) => self
                .readable(path)
                .map(|node| ReadResult::Children(node.names())),
            Read::Stat(path) => self
                .stat(path)
                .and_then(|stat| stat.map(ReadResult::Stat).ok_or(Error::NoNode)),
        };
        result.unwrap_or_else(ReadResult::Failed)
    }

    /// Returns the paths of a subtree, with children before their parents.
    pub(super) fn subtree(&self, top: &ZnodePath) -> Vec<ZnodePath> {
        let paths = self.nodes.keys().rev();
        paths.filter(|path| path.is_within(top)).cloned().collect()
    }
}

impl Node {
    pub(super) fn names(&self) -> Vec<String> {
        self.children
            .iter()
            .map(|child| child.name().to_owned())
            .collect()
    }
}
