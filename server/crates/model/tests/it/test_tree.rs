//! Trees that tests build with the stats that a ZooKeeper server would assign.

use std::sync::Arc;

use zooscope_model::{Coverage, PutResult, Record, Revision, Tree};
use zooscope_protocol::{ClusterStatus, Stat, Timestamp, ZnodePath, Zxid};

use crate::support::{at, info, live_revision};

/// The tree of a ZooKeeper server. Each transaction takes one second.
#[derive(Debug, Default, Clone)]
pub(crate) struct TestTree {
    pub(crate) tree: Tree,
    pub(crate) zxid: i64,
    /// If set, transactions happen at this time.
    pub(crate) clock: Option<Timestamp>,
}

/// The UUID of a kazoo object.
pub(crate) fn hex(object: u32) -> String {
    format!("{object:032x}")
}

/// The UUID in the name of a Curator contender.
pub(crate) fn guid(object: u32) -> String {
    format!("{object:08x}-0cf9-4763-bb37-1e94d0ab7deb")
}

impl TestTree {
    /// The time of the last transaction.
    pub(crate) fn now(&self) -> Timestamp {
        self.clock
            .unwrap_or(Timestamp(1_700_000_000_000 + self.zxid * 1_000))
    }

    /// Lets time pass. The time follows from the zxid, so this skips transactions. It does not move
    /// a `clock` that is set.
    pub(crate) fn advance(&mut self, seconds: i64) {
        self.zxid += seconds;
    }

    /// Creates a persistent znode and its missing parents.
    pub(crate) fn dir(&mut self, path: &str) {
        self.create(path, 0, b"");
    }

    /// Creates an ephemeral znode and its missing parents.
    pub(crate) fn ephemeral(&mut self, path: &str, session: i64) {
        self.create(path, session, b"");
    }

    /// Creates a znode and its missing parents. Session 0 creates a persistent one.
    pub(crate) fn create(&mut self, path: &str, session: i64, data: &[u8]) {
        let path = at(path);
        if let Some(parent) = path
            .parent()
            .filter(|parent| self.tree.get(parent).is_none())
        {
            self.dir(parent.as_str());
        }

        self.zxid += 1;
        let stat = Stat {
            czxid: Zxid(self.zxid),
            mzxid: Zxid(self.zxid),
            pzxid: Zxid(self.zxid),
            ctime: self.now(),
            mtime: self.now(),
            ephemeral_owner: session,
            data_length: i32::try_from(data.len()).unwrap(),
            ..Stat::default()
        };
        let record = Record {
            stat,
            data: Arc::from(data),
            is_null: false,
            readable: true,
            coverage: Coverage::Full,
        };
        assert_eq!(self.tree.put(&path, record), PutResult::Created, "{path}");

        self.count_child(&path, 1);
    }

    pub(crate) fn delete(&mut self, path: &str) {
        self.zxid += 1;
        assert!(self.tree.remove(&at(path)), "{path}");
        self.count_child(&at(path), -1);
    }

    fn count_child(&mut self, child: &ZnodePath, children: i32) {
        let parent = child.parent().unwrap();
        let mut record = self.tree.get(&parent).unwrap().record();
        record.stat.cversion += 1;
        record.stat.num_children += children;
        record.stat.pzxid = Zxid(self.zxid);
        self.tree.put(&parent, record);
    }

    /// Adds contenders to a kazoo lock. The first session holds.
    pub(crate) fn kazoo(&mut self, lock: &str, sessions: &[i64]) {
        for (number, session) in sessions.iter().enumerate() {
            let object = hex(self.zxid as u32 + 1);
            self.ephemeral(&format!("{lock}/{object}__lock__{number:010}"), *session);
        }
    }

    /// Like [`Self::kazoo`] for several locks. All holders come before the first waiter, as in a
    /// real deadlock.
    pub(crate) fn kazoo_locks(&mut self, locks: &[(&str, &[i64])]) {
        for (lock, sessions) in locks {
            self.kazoo(lock, &sessions[..1]);
        }

        for (lock, sessions) in locks {
            for (number, session) in sessions.iter().enumerate().skip(1) {
                let object = hex(self.zxid as u32 + 1);
                self.ephemeral(&format!("{lock}/{object}__lock__{number:010}"), *session);
            }
        }
    }

    /// Adds contenders to a Curator mutex. All contenders have the same address.
    pub(crate) fn curator(&mut self, lock: &str, sessions: &[i64]) {
        for (number, session) in sessions.iter().enumerate() {
            let name = format!("{lock}/_c_{}-lock-{number:010}", guid(self.zxid as u32 + 1));
            self.create(&name, *session, b"10.0.0.7");
        }
    }

    /// Adds contenders to a go-zookeeper lock, whose layout shows that it is a lock and not an
    /// election.
    pub(crate) fn go(&mut self, lock: &str, sessions: &[i64]) {
        for (number, session) in sessions.iter().enumerate() {
            let object = hex(self.zxid as u32 + 1);
            self.ephemeral(&format!("{lock}/_c_{object}-lock-{number:010}"), *session);
        }
    }

    /// Creates a kazoo semaphore without a free lease.
    pub(crate) fn semaphore(&mut self, path: &str, holders: &[i64], waiters: &[i64]) {
        self.create(path, 0, holders.len().to_string().as_bytes());
        self.dir(&format!("{path}-__lock__"));
        for session in holders {
            let object = hex(self.zxid as u32 + 1);
            self.ephemeral(&format!("{path}/{object}"), *session);
        }
        self.kazoo(&format!("{path}-__lock__"), waiters);
    }

    /// The path of a child, by the order of creation.
    pub(crate) fn nth_child(&self, directory: &str, index: usize) -> String {
        let znode = self.tree.get(&at(directory)).unwrap();
        let mut names: Vec<_> = znode
            .children()
            .map(|(name, child)| (child.stat().czxid, name))
            .collect();
        names.sort_unstable();
        format!("{directory}/{}", names[index].1)
    }

    /// The first live revision of this tree.
    pub(crate) fn revision(&self) -> Revision {
        live_revision(self.tree.clone(), self.now())
    }

    /// The next revision, with this tree.
    pub(crate) fn after(&self, before: &Revision) -> Revision {
        before.next(self.tree.clone(), info(ClusterStatus::Live), self.now())
    }
}
