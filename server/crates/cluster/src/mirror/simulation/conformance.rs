//! Runs one script against the simulated server and a real one, and compares their events and
//! replies.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use futures::{FutureExt as _, StreamExt as _};
use zooscope_demo::zookeeper::{self, PrivateZooKeeper};
use zooscope_protocol::action::CreateMode;
use zooscope_protocol::{AclEntry, Stat, Timestamp, ZnodePath};

use super::schedule::{Schedule, Setting, lock, path};
use super::server::{Notification, Server, Transaction, Write};
use crate::mirror::session::{ChildWatch, Events, Session};
use crate::options::Options;
use crate::zookeeper::{
    self as real, ChildCount, ConnectString, Read, ReadResult, SessionHandle, WatchEvent,
    ZnodeEvent,
};

const STEPS: usize = 150;

struct Comparison {
    simulated: Server,
    session: SessionHandle,
    events: Events,
    child_watches: BTreeMap<ZnodePath, ChildWatch>,
}

#[tokio::test]
async fn simulated_server_answers_like_a_real_one() {
    let installed =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../target/peers/zookeeper/3.9.6");
    let options = zookeeper::Options {
        home: Some(std::env::var_os("ZOOKEEPER_HOME").map_or(installed, PathBuf::from)),
        ..zookeeper::Options::default()
    };
    let server = PrivateZooKeeper::start(options)
        .await
        .expect("`make test` installs it");
    let mut comparison = Comparison::start(&server).await;

    let mut schedule = Schedule {
        setting: Setting::PLAIN,
        ..Schedule::new(1)
    };
    comparison.commit(&schedule.setting.first_tree()).await;
    for _ in 0..STEPS {
        for transaction in schedule.next_transactions(&comparison.simulated) {
            // Set a watch only now and then, so that a watch that has ended silently stays missing
            // for a while.
            if schedule.random.u8(..3) == 0 {
                comparison.watch(lock(schedule.random.usize(..2))).await;
            }

            comparison.commit(&transaction).await;
            comparison.compare_reads().await;
        }
    }
}

impl Comparison {
    async fn start(server: &PrivateZooKeeper) -> Self {
        let mut options = Options::for_tests();
        options.access.connect = ConnectString::parse(&server.connect()).unwrap();
        let session = SessionHandle::open(&options.access, options.session_timeout)
            .await
            .unwrap();
        let events = Session::watch(&session).await.unwrap();

        let mut simulated = Server::new(true);
        simulated.zxid = session.last_zxid();
        Self {
            simulated,
            session,
            events,
            child_watches: BTreeMap::new(),
        }
    }

    async fn watch(&mut self, directory: ZnodePath) {
        let listing = Session::list(&self.session, &directory, true).await;
        assert_eq!(
            listing.as_ref().err(),
            self.simulated.readable(&directory).err().as_ref()
        );

        if let Ok((listing, Some(watch))) = listing {
            assert_eq!(
                comparable(listing.stat),
                self.simulated.nodes[&directory].stat
            );

            self.simulated.child_watches.insert(directory.clone());
            self.child_watches.insert(directory, watch);
        }
    }

    async fn commit(&mut self, transaction: &Transaction) {
        let earlier_events = self.session.event_count();
        match transaction {
            Transaction::Multi(writes) => {
                let writes: Vec<_> = writes.iter().map(real_write).collect();
                self.session.commit(&writes).await.ok();
            }
            Transaction::SetAcl { path, is_private } => {
                self.session.set_acl(path, &acl(*is_private), -1).await.ok();
            }
        }

        let mut expected_events = Vec::new();
        let mut expected_watches = BTreeSet::new();
        for notification in self.simulated.commit(transaction) {
            match notification {
                Notification::Event(kind, path) => {
                    expected_events.push((kind, path, Some(self.simulated.zxid)));
                }
                Notification::ChildWatchFired(path) => drop(expected_watches.insert(path)),
            }
        }
        assert_eq!(
            self.session.last_zxid(),
            self.simulated.zxid,
            "{transaction:?}"
        );

        // All events have arrived by now, because the server sends them before the reply.
        let mut events = Vec::new();
        for _ in earlier_events..self.session.event_count() {
            match self.events.next().await {
                Some(WatchEvent::Znode(ZnodeEvent {
                    kind, path, zxid, ..
                })) => events.push((kind, path, zxid)),
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(events, expected_events, "{transaction:?}");

        // The client also passes the recursive watch's event about a deletion to a child watch that
        // the server has dropped.
        for (kind, path, _) in events {
            if kind == zooscope_protocol::EventKind::Deleted
                && self.child_watches.contains_key(&path)
            {
                expected_watches.insert(path);
            }
        }
        let fired = self
            .child_watches
            .extract_if(.., |_, watch| watch.now_or_never().is_some());
        let fired: BTreeSet<_> = fired.map(|(path, _)| path).collect();
        assert_eq!(fired, expected_watches, "{transaction:?}");
    }

    async fn compare_reads(&self) {
        let paths = self
            .simulated
            .subtree(&path("/app"))
            .into_iter()
            .chain([path("/missing")]);
        let reads: Vec<_> = paths
            .flat_map(|path| {
                let count = ChildCount::of(&Stat::default());
                [
                    Read::Data(path.clone()),
                    Read::Stat(path.clone()),
                    Read::Children(path, count),
                ]
            })
            .collect();

        for (read, result) in reads
            .iter()
            .zip(self.session.read_part(&reads).await.unwrap())
        {
            assert_eq!(
                describe(result),
                describe(self.simulated.read(read)),
                "{read:?}"
            );
        }

        let stat = self
            .session
            .stat(&lock(0))
            .await
            .map(|stat| stat.map(comparable));
        assert_eq!(stat, self.simulated.stat(&lock(0)));
    }
}

/// Returns the ACL for a znode. A private znode lacks only the READ permission, so that the same
/// session can still write it.
fn acl(is_private: bool) -> Vec<AclEntry> {
    vec![AclEntry {
        scheme: "world".to_owned(),
        id: "anyone".to_owned(),
        permissions: if is_private { 0b11110 } else { 0b11111 },
    }]
}

fn real_write(write: &Write) -> real::Write {
    match write.clone() {
        Write::Create {
            path, is_private, ..
        } => real::Write::Create {
            path,
            data: Some(Vec::new()),
            acl: Some(acl(is_private)),
            mode: CreateMode::Persistent,
        },
        Write::Delete(path) => real::Write::Delete(path, -1),
        Write::SetData(path, value) => real::Write::Data(path, -1, Some(vec![value])),
        Write::SetLength(..) => unreachable!("the simulated server does not store such data"),
    }
}

/// Clears the fields of a stat that cannot be compared. The simulated server has no timestamps, and
/// makes up the owners.
fn comparable(stat: Stat) -> Stat {
    Stat {
        ctime: Timestamp(0),
        mtime: Timestamp(0),
        ephemeral_owner: 0,
        ..stat
    }
}

fn describe(mut result: ReadResult) -> String {
    match &mut result {
        ReadResult::Data(_, stat) | ReadResult::Stat(stat) => *stat = comparable(*stat),
        ReadResult::Children(names) => names.sort(),
        ReadResult::Failed(_) => {}
    }
    format!("{result:?}")
}
