//! Generates everything that depends on the random seed: the kind of server, the network, and the
//! writes of other clients.

use std::time::Duration;

use fastrand::Rng;
use zooscope_protocol::ZnodePath;

use super::server::{Server, Transaction, Write};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    /// ZooKeeper 3.9 or newer.
    Current,
    /// ZooKeeper 3.8, whose events have no zxid.
    Previous,
    /// A server with `WatchManagerOptimized`, which refuses a recursive watch.
    WithoutWatch,
    /// ZooKeeper 3.5, which has neither recursive watches nor multi-reads.
    Old,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Setting {
    pub(super) version: Version,
    /// The shortest and the longest time that a message takes in each direction.
    pub(super) delay_ms: (u64, u64),
    /// Whether the relay bunches events, as for a busy ensemble.
    pub(super) has_bunches: bool,
    pub(super) is_rate_adaptive: bool,
    /// Whether clients write data of up to 1 MB.
    pub(super) has_large_data: bool,
    pub(super) max_pause_ms: u64,
    pub(super) private_percent: u8,
    pub(super) busy_locks: usize,
    /// The number of additional locks without activity. With enough of them, the mirror uses child
    /// watches instead of polling.
    pub(super) idle_locks: usize,
}

#[derive(Debug)]
pub(super) struct Schedule {
    pub(super) setting: Setting,
    pub(super) random: Rng,
}

pub(super) fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

pub(super) fn lock(number: usize) -> ZnodePath {
    path(&format!("/app/lock-{number:03}"))
}

/// Returns the path of a lock's member, named as kazoo would. The names sort differently from the
/// numbers, and the same names are used again in a recreated directory.
pub(super) fn member(lock: &ZnodePath, number: u32) -> ZnodePath {
    lock.child(&format!(
        "{:032x}__lock__{number:010}",
        (number + 1) * 5 % 7
    ))
    .unwrap()
}

/// Returns the sequence number in the name of a [`member`], or `None` for any other name.
pub(super) fn member_number(name: &str) -> Option<u32> {
    name.get(40..)?.parse().ok()
}

pub(super) fn create(path: ZnodePath, is_private: bool) -> Write {
    let owner = member_number(path.name()).map_or(0, |number| i64::from(number) + 100);
    Write::Create {
        path,
        is_private,
        owner,
    }
}

impl Setting {
    pub(super) const PLAIN: Self = Self {
        version: Version::Current,
        delay_ms: (1, 1),
        has_bunches: false,
        is_rate_adaptive: true,
        has_large_data: false,
        max_pause_ms: 100,
        private_percent: 30,
        busy_locks: 2,
        idle_locks: 0,
    };

    pub(super) fn first_tree(self) -> Transaction {
        let locks = (0..self.busy_locks + self.idle_locks).map(lock);
        let held = locks.flat_map(|lock| [lock.clone(), member(&lock, 0)]);

        let paths = ["/app", "/app/a", "/app/a/a"]
            .map(path)
            .into_iter()
            .chain(held);
        Transaction::Multi(paths.map(|path| create(path, false)).collect())
    }
}

impl Schedule {
    pub(super) fn new(seed: u64) -> Self {
        use Version::{Current, Old, Previous, WithoutWatch};

        let mut random = Rng::with_seed(seed);
        let version = random
            .choice([Current, Current, Previous, WithoutWatch, Old])
            .unwrap();
        let delay_ms = random
            .choice([(0, 1), (0, 5), (1, 30), (1, 30), (100, 250)])
            .unwrap();
        let is_crowded = matches!(version, Current | Previous) && random.u8(..6) == 0;

        let setting = Setting {
            version,
            delay_ms,
            has_bunches: random.u8(..4) == 0,
            is_rate_adaptive: random.u8(..4) > 0,
            has_large_data: random.u8(..3) == 0,
            max_pause_ms: random.choice([5, 50, 500]).unwrap(),
            private_percent: random.choice([0, 20, 50]).unwrap(),
            busy_locks: if is_crowded { 12 } else { random.usize(1..=2) },
            idle_locks: if is_crowded { 100 } else { 0 },
        };
        Self { setting, random }
    }

    /// Returns the pause before the next write. It is usually about as long as a request, so that
    /// writes fall between the mirror's requests.
    pub(super) fn next_pause(&mut self) -> Duration {
        let max = match self.random.u8(..10) {
            0 => 1_000,
            1..4 => self.setting.delay_ms.1 * 2,
            _ => self.setting.max_pause_ms,
        };
        Duration::from_millis(self.random.u64(..=max))
    }

    /// Returns the next random transactions. Some of them will fail, as happens with real clients.
    pub(super) fn next_transactions(&mut self, server: &Server) -> Vec<Transaction> {
        let lock = lock(self.random.usize(..self.setting.busy_locks));
        let znode = self.any_znode();
        let set_acl = |path: &ZnodePath, is_private| Transaction::SetAcl {
            path: path.clone(),
            is_private,
        };

        let mut private = server
            .nodes
            .iter()
            .filter(|(_, node)| node.is_private && node.stat.owner().is_none());
        if let Some((path, _)) = private.next().filter(|_| self.random.u8(..3) == 0) {
            return vec![set_acl(path, false)];
        }

        if self.setting.has_large_data && self.random.u8(..5) == 0 {
            let paths = [server.subtree(&lock), vec![znode]].concat();
            let path = self.random.choice(paths).unwrap();
            let write = Write::SetLength(path, self.random.i32(0..=1_000_000));
            return vec![Transaction::Multi(vec![write])];
        }

        let writes = match self.random.u8(..20) {
            0..4 => self.contend(server, &lock),
            4..8 => self.leave(server, &lock),
            8 => [self.leave(server, &lock), self.contend(server, &lock)].concat(),
            9 | 10 => self.recreate(server, &lock),
            11 => delete_subtree(server, &lock),
            12 if self.is_private() => {
                return vec![
                    set_acl(&lock, true),
                    Transaction::Multi(self.recreate(server, &lock)),
                ];
            }
            13 => return vec![set_acl(&lock, self.is_private())],
            14 => {
                let paths = [server.subtree(&lock), vec![znode]].concat();
                return vec![set_acl(
                    self.random.choice(&paths).unwrap(),
                    self.is_private(),
                )];
            }
            15 => vec![Write::SetData(znode, self.random.u8(..))],
            16 => delete_subtree(server, &znode),
            _ => self.replace(server, &znode),
        };

        // A failed write stands for all transactions that change no znode, such as a new session.
        if writes.is_empty() {
            return vec![Transaction::Multi(vec![Write::Delete(path("/missing"))])];
        }
        if self.random.bool() {
            return vec![Transaction::Multi(writes)];
        }
        writes
            .into_iter()
            .map(|write| Transaction::Multi(vec![write]))
            .collect()
    }

    pub(super) fn any_znode(&mut self) -> ZnodePath {
        let depth = self.random.u8(1..=2);
        (0..depth).fold(path("/app"), |parent, _| self.any_child(&parent))
    }

    fn any_child(&mut self, parent: &ZnodePath) -> ZnodePath {
        parent
            .child(self.random.choice(["a", "b", "c-0000000001"]).unwrap())
            .unwrap()
    }

    fn is_private(&mut self) -> bool {
        self.random.u8(..100) < self.setting.private_percent
    }

    fn contend(&mut self, server: &Server, lock: &ZnodePath) -> Vec<Write> {
        match server.nodes.get(lock) {
            Some(node) => self.new_members(lock, node.stat.children_created()),
            None => self.recreate(server, lock),
        }
    }

    fn new_members(&mut self, lock: &ZnodePath, first: u32) -> Vec<Write> {
        let numbers = first..first + self.random.u32(1..=3);
        numbers
            .map(|number| create(member(lock, number), self.is_private()))
            .collect()
    }

    /// Removes a member from a lock. It may be a waiter that gives up, so not every member becomes
    /// the holder.
    fn leave(&mut self, server: &Server, lock: &ZnodePath) -> Vec<Write> {
        let mut members = server.subtree(lock);
        members.pop();

        self.random.shuffle(&mut members);
        members.truncate(self.random.usize(1..=3));
        members.into_iter().map(Write::Delete).collect()
    }

    fn recreate(&mut self, server: &Server, lock: &ZnodePath) -> Vec<Write> {
        let is_private = self.random.u8(..4) == 0 && self.is_private();
        [
            delete_subtree(server, lock),
            vec![create(lock.clone(), is_private)],
            self.new_members(lock, 0),
        ]
        .concat()
    }

    /// Deletes a subtree, and creates a branch in its place or beside it.
    fn replace(&mut self, server: &Server, top: &ZnodePath) -> Vec<Write> {
        let mut writes = delete_subtree(server, top);

        let mut path = top.parent().unwrap();
        for _ in 0..self.random.u8(1..=3) {
            path = self.any_child(&path);
            writes.push(create(path.clone(), self.is_private()));
        }
        writes
    }
}

fn delete_subtree(server: &Server, top: &ZnodePath) -> Vec<Write> {
    server.subtree(top).into_iter().map(Write::Delete).collect()
}
