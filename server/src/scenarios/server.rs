//! A tree in memory, with the stats and sequence numbers that ZooKeeper would assign.

use zooscope_model::{CommitMarker, Record, Tree};
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::{Stat, Timestamp, ZnodePath, Zxid};

/// The time at which each scenario starts, which is a midnight in UTC.
const START_MS: i64 = 20_000 * 86_400_000;

#[derive(Debug, Default)]
pub(super) struct Server {
    pub(super) tree: Tree,
    pub(super) now: i64,
    zxid: i64,
    /// Whether the changes share one zxid.
    is_in_transaction: bool,
}

pub(super) fn timestamp(at: i64) -> Timestamp {
    Timestamp(START_MS + at)
}

impl Server {
    pub(super) fn open_session(&mut self) -> i64 {
        // A session takes two zxids, because closing it is a transaction too.
        self.zxid += 2;
        self.zxid
    }

    /// Creates a znode and its missing parents. An existing znode is left unchanged. If `owner` is
    /// 0, the znode is persistent.
    pub(super) fn create(&mut self, path: &ZnodePath, owner: i64, data: impl AsRef<[u8]>) {
        let data = data.as_ref();
        let Some(parent) = path.parent().filter(|_| self.tree.get(path).is_none()) else {
            return;
        };
        self.create(&parent, 0, "");
        self.count_child(&parent, 1);

        let stat = Stat {
            czxid: Zxid(self.zxid),
            mzxid: Zxid(self.zxid),
            pzxid: Zxid(self.zxid),
            ctime: timestamp(self.now),
            mtime: timestamp(self.now),
            ephemeral_owner: owner,
            data_length: data.len() as i32,
            ..Stat::default()
        };
        let record = Record {
            stat,
            data: data.into(),
            readable: true,
            ..Record::default()
        };
        self.tree.put(path, record);
    }

    pub(super) fn create_numbered(
        &mut self,
        directory: &ZnodePath,
        prefix: &str,
        owner: i64,
        data: &str,
    ) -> ZnodePath {
        self.create(directory, 0, "");
        let number = self.tree.get(directory).unwrap().stat().children_created();

        let path = directory.child(&format!("{prefix}{number:010}")).unwrap();
        self.create(&path, owner, data);
        path
    }

    pub(super) fn delete(&mut self, path: &ZnodePath) {
        if self.tree.remove(path) {
            self.count_child(&path.parent().unwrap(), -1);
        }
    }

    /// Commits the transaction of a console that requeues or deletes the first `count` items of a
    /// directory, or puts as many new ones.
    pub(super) fn act(&mut self, action: ActionKind, directory: &ZnodePath, count: usize) {
        let deleted_count = if action == ActionKind::Put { 0 } else { count };
        let names = self.children(directory).into_iter().take(deleted_count);
        let items = Vec::from_iter(names.map(|name| directory.child(name).unwrap()));
        let czxids = items
            .iter()
            .map(|item| self.tree.get(item).unwrap().stat().czxid);
        let marker = CommitMarker::new(action, items.iter().zip(czxids));

        self.zxid += 1;
        self.is_in_transaction = true;
        for item in &items {
            let data = self.tree.get(item).unwrap().data().to_vec();
            self.delete(item);
            if action == ActionKind::Requeue {
                self.create_numbered(directory, "entry-100-", 0, &String::from_utf8_lossy(&data));
            }
        }
        for number in deleted_count..count {
            let data = format!("put {} {number}", self.zxid);
            self.create_numbered(directory, "entry-100-", 0, &data);
        }

        let path = format!("{}/op{}x", CommitMarker::DIRECTORY, self.zxid);
        self.create(&ZnodePath::parse(&path).unwrap(), 0, marker.encode());
        self.is_in_transaction = false;
    }

    /// Returns the names of a directory's children, oldest first.
    pub(super) fn children(&self, directory: &ZnodePath) -> Vec<&str> {
        let mut children: Vec<_> = self
            .tree
            .get(directory)
            .into_iter()
            .flat_map(|znode| znode.children())
            .collect();
        children.sort_by_key(|(_, child)| child.stat().czxid);
        children.into_iter().map(|(name, _)| name).collect()
    }

    fn count_child(&mut self, directory: &ZnodePath, change: i32) {
        self.zxid += i64::from(!self.is_in_transaction);

        let mut record = self.tree.get(directory).unwrap().record();
        record.stat.cversion += 1;
        record.stat.num_children += change;
        record.stat.pzxid = Zxid(self.zxid);
        self.tree.put(directory, record);
    }
}
