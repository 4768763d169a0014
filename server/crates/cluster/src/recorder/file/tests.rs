//! Writes files with enough holds for their rows to move into blocks, and checks that the same
//! holds are read back.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::path::PathBuf;

use zooscope_model::{CountedTurn, LockRecipe, Record, RecordedName, TurnOutcome};
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::history::Direction;
use zooscope_protocol::{Confidence, RecipeNames, Stat, Zxid};

use super::super::folder::folder_bytes;
use super::super::reader::{Carryover, change_times, for_each_znode, read_lock, read_moment};
use super::super::thinned_copy;
use super::*;

const START: i64 = 1_800_000_000_000;
const FIRST_SESSION: i64 = 0x0100_07a1_2b3c_0000;
const SESSIONS: i64 = 3_000;
const HOLDS_PER_SECOND: i64 = 150;
const ALL_TIME: (Timestamp, Timestamp) = (Timestamp(0), Timestamp(i64::MAX));

/// A znode from its creation to its deletion, in milliseconds from `START`.
struct Life {
    path: ZnodePath,
    znode: RecordedZnode,
    since: i64,
    until: i64,
}

/// Curator's locks, each on a new directory, taken by clients that are members of services.
struct Fleet {
    lives: Vec<Life>,
    file: RecordingFile,
    /// The number of seconds that have been committed so far.
    seconds: i64,
    folder: tempfile::TempDir,
}

fn random(seed: impl Hash, below: i64) -> i64 {
    let mut hasher = DefaultHasher::new();
    seed.hash(&mut hasher);
    hasher.finish().cast_signed().rem_euclid(below)
}

fn uuid(seed: i64) -> String {
    let part = |index: u8, digits: usize| {
        let value = random((seed, index), 1 << (4 * digits));
        format!("{value:0digits$x}")
    };
    [part(0, 8), part(1, 4), part(2, 4), part(3, 4), part(4, 12)].join("-")
}

fn time(ms: i64) -> Timestamp {
    Timestamp(START + ms)
}

fn lock(number: i64) -> ZnodePath {
    ZnodePath::parse(&format!("/locks/order-{number}")).unwrap()
}

fn znode(czxid: i64, created: i64, session: i64, data: &str) -> RecordedZnode {
    let stat = Stat {
        czxid: Zxid(czxid),
        ctime: time(created),
        mtime: time(created),
        ephemeral_owner: session,
        data_length: data.len() as i32,
        ..Stat::default()
    };

    RecordedZnode {
        record: Record {
            stat,
            data: data.as_bytes().into(),
            ..Record::default()
        },
        recipe: None,
        queue: None,
        lock: None,
        held_since: None,
        stalled_since: None,
        timed_out: 0,
        name: None,
    }
}

fn member(client: i64) -> Life {
    let path = format!("/services/{}/{}", client % 100, uuid(-1 - client));
    Life {
        path: ZnodePath::parse(&path).unwrap(),
        znode: znode(client, client - 60_000, FIRST_SESSION + client, ""),
        since: 0,
        until: i64::MAX - START,
    }
}

/// Returns the lock directory and the holder's znode of one hold. ZooKeeper deletes the empty
/// containers in no particular order.
fn hold(number: i64) -> [Life; 2] {
    let created = number * 1_000 / HOLDS_PER_SECOND + random((number, "created"), 4);
    let since = created + 1 + random((number, "read"), 30);
    let czxid = SESSIONS + number * 9 + random((number, "zxid"), 6);
    let client = random((number, "client"), SESSIONS);

    let recipe = LockRecipe {
        recipe: RecipeNames::one("curator.InterProcessMutex"),
        confidence: Confidence::Certain,
    };
    let directory = Life {
        path: lock(number),
        znode: RecordedZnode {
            recipe: Some(recipe),
            ..znode(czxid, created, 0, "")
        },
        since,
        until: since + 1_000 + random((number, "deleted"), 110_000),
    };

    let name = RecordedName {
        text: Some(format!("10.0.{}.{}:8080", client / 250, client % 250)),
        sources: [member(client).path].into_iter().collect(),
    };
    let own_name = format!("_c_{}-lock-0000000000", uuid(number));
    let holder = Life {
        path: lock(number).child(&own_name).unwrap(),
        znode: RecordedZnode {
            lock: Some(lock(number)),
            held_since: Some(time(since)),
            name: Some(name),
            ..znode(czxid + 2, created + 1, FIRST_SESSION + client, "10.1.2.3")
        },
        since,
        until: since + 180 + random((number, "released"), 40),
    };
    [directory, holder]
}

impl Fleet {
    /// Generates the holds for this many seconds, without writing any yet.
    fn new(seconds: i64) -> Self {
        let members = (0..SESSIONS).map(member);
        let holds = (0..seconds * HOLDS_PER_SECOND).flat_map(hold);
        let folder = tempfile::tempdir().unwrap();

        Self {
            lives: members.chain(holds).collect(),
            file: RecordingFile::create(&folder.path().join("000001.db"), time(0), None).unwrap(),
            seconds: 0,
            folder,
        }
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("000001.db")
    }

    /// Commits each second. Like `EndTracker`, it writes the cause of an end a second later.
    fn write_until(&mut self, seconds: i64) {
        let mut steps = Vec::new();
        for life in &self.lives {
            steps.extend([(life.since, life, true), (life.until, life, false)]);
        }
        steps.retain(|(at, ..)| (self.seconds..seconds).contains(&(at / 1_000)));
        steps.sort_by_key(|(at, ..)| *at);

        let mut ended = Vec::new();
        for second in steps.chunk_by(|a, b| a.0 / 1_000 == b.0 / 1_000) {
            for id in std::mem::take(&mut ended) {
                self.file.set_cause(id, ContenderEnd::Released).unwrap();
            }

            for &(at, life, is_creation) in second {
                let change = ZnodeChange {
                    path: life.path.clone(),
                    before: (!is_creation).then(|| life.znode.clone()),
                    after: is_creation.then(|| life.znode.clone()),
                };
                let row = self.file.change(&change, time(at), true).unwrap();

                if life.znode.lock.is_some() {
                    self.file.acquire(&life.path, time(at), true);
                    ended.extend(row);
                }
            }
            let end = second[0].0 / 1_000 * 1_000 + 1_000;
            self.file.commit(time(end)).unwrap();
        }
        self.seconds = seconds;
    }

    fn assert_moment(&self, at: i64) {
        let lives = self.lives.iter();
        let existing = lives.filter(|life| (life.since..life.until).contains(&at));
        let expected =
            BTreeMap::from_iter(existing.map(|life| (life.path.clone(), life.znode.clone())));

        let moment = read_moment(&self.path(), time(at)).unwrap();
        assert!(moment.znodes == expected, "at {at}");
    }

    /// Checks the only hold of a lock, and returns the cause of its end.
    fn assert_hold(&self, number: i64) -> Option<ContenderEnd> {
        let [directory, holder] = hold(number);
        let read = read_lock(
            &self.path(),
            &directory.path,
            ALL_TIME,
            &Carryover::default(),
        )
        .unwrap();
        assert_eq!(
            read.moment.znodes,
            [(directory.path, directory.znode)].into()
        );

        let [record] = &read.contenders[..] else {
            panic!("{:?}", read.contenders);
        };
        assert_eq!((&record.path, &record.znode), (&holder.path, &holder.znode));
        assert_eq!(
            (record.acquired, record.until),
            (Some(time(holder.since)), Some(time(holder.until)))
        );
        record.end
    }
}

/// This test measures a single file. `make bench` measures the growth of the whole folder.
#[test]
fn hold_on_a_new_directory_takes_less_than_40_bytes() {
    let mut fleet = Fleet::new(30);
    fleet.write_until(30);

    let bytes_per_row = |has_recipes: bool| {
        let sql = "SELECT znodes, length(locks) FROM block WHERE kind = ? ORDER BY id DESC";
        let newest = fleet.file.connection.query_row(sql, [has_recipes], |row| {
            Ok((row.get::<_, Vec<u8>>(0)?, row.get::<_, u32>(1)?))
        });

        let (znodes, filter_bytes) = newest.unwrap();
        let rows = block::decode(&znodes).unwrap();
        (znodes.len() as f64 + f64::from(filter_bytes)) / rows.len() as f64
    };

    let (directory, holder) = (bytes_per_row(true), bytes_per_row(false));
    assert!(directory + holder < 40.0, "{directory} + {holder}");
}

#[test]
fn new_data_of_a_member_is_written_only_with_a_new_name() {
    let path = member(1).path;
    let member = |data, name: Option<&str>| RecordedZnode {
        name: name.map(|name| RecordedName {
            text: Some(name.to_owned()),
            sources: NameSources::default(),
        }),
        ..znode(1, 0, FIRST_SESSION, data)
    };

    let mut fleet = Fleet::new(0);
    let mut changed_rows = |before, after| {
        let (path, after) = (path.clone(), Some(after));
        let change = ZnodeChange {
            path,
            before,
            after,
        };
        fleet.file.change(&change, time(0), true).unwrap();
        std::mem::take(&mut fleet.file.changed).len()
    };

    assert_eq!(changed_rows(None, member("1", Some("ann"))), 1);
    assert_eq!(
        changed_rows(Some(member("1", None)), member("2", Some("ann"))),
        0
    );
    assert_eq!(
        changed_rows(Some(member("2", None)), member("3", Some("bob"))),
        1
    );
}

#[test]
fn each_commit_is_read_from_blocks_and_journal() {
    let mut fleet = Fleet::new(14);
    for seconds in [1, 2, 6, 13, 14] {
        fleet.write_until(seconds);
        fleet.assert_moment(seconds * 1_000 - 1);
    }

    let [_, holder] = hold(300);
    for at in [holder.since, holder.until - 1, holder.until] {
        fleet.assert_moment(at);
    }
    assert_eq!(fleet.assert_hold(300), Some(ContenderEnd::Released));
    fleet.assert_hold(2_000);

    let mut count = 0;
    for_each_znode(&fleet.path(), |_| count += 1).unwrap();
    let lives = fleet.lives.iter();
    assert_eq!(count, lives.filter(|life| life.since < 14_000).count());
}

#[test]
fn missed_contender_takes_less_room_than_a_hold() {
    const COUNT: i64 = 3_000;

    let count = |number| TurnCount {
        at: time(number),
        kind: CountedTurn::Missed(TurnOutcome::GaveUp),
        count: 2,
    };

    let mut fleet = Fleet::new(0);
    for number in 0..COUNT {
        fleet.file.add_count(lock(number), count(number));
    }
    let before = fleet.file.size().unwrap();
    fleet.file.commit(time(60_000)).unwrap();
    assert!(fleet.file.size().unwrap() - before < 5 * COUNT);

    let missed = |from| {
        read_lock(
            &fleet.path(),
            &lock(7),
            (time(from), time(9)),
            &Carryover::default(),
        )
        .unwrap()
        .missed
    };
    assert_eq!((missed(7), missed(8)), (vec![count(7)], Vec::new()));
    for_each_znode(&fleet.path(), |record| panic!("{record:?}")).unwrap();
}

#[test]
fn nearest_changes_are_found_across_blocks() {
    let mut fleet = Fleet::new(14);
    fleet.write_until(14);
    let file = Connection::open(fleet.path()).unwrap();

    let is_visible = |path: &ZnodePath| path.as_str().contains("7/");
    let holders = fleet.lives.iter().filter(|life| is_visible(&life.path));
    let holders = holders.filter(|life| life.znode.lock.is_some());
    let mut times = Vec::from_iter(holders.flat_map(|life| [life.since, life.until].map(time)));
    times.sort_unstable();

    for from in [500, 4_000, 9_000].map(time) {
        let read =
            |direction| change_times(&file, from, direction, None, &is_visible, 100).unwrap();
        let later = times.iter().copied().filter(|at| *at > from);
        let earlier = times.iter().copied().filter(|at| *at < from).rev();

        assert_eq!(read(Direction::Next), Vec::from_iter(later.take(100)));
        assert_eq!(read(Direction::Previous), Vec::from_iter(earlier.take(100)));
    }
}

#[test]
fn thinned_copy_keeps_chosen_holds_with_late_causes() {
    let mut fleet = Fleet::new(14);
    fleet.write_until(14);
    let [_, holder] = hold(0);
    let session = SessionId(holder.znode.record.stat.ephemeral_owner);

    let in_blocks = (1..=fleet.file.last_id).filter(|id| !fleet.file.rows.contains_key(id));
    for id in Vec::from_iter(in_blocks) {
        fleet.file.set_cause(id, ContenderEnd::Expired).unwrap();
    }
    fleet.file.add_client(session, "10.0.0.7:5").unwrap();
    fleet.file.add_client(SessionId(1), "10.0.0.8:5").unwrap();
    fleet.file.commit(time(14_000)).unwrap();
    assert_eq!(fleet.assert_hold(0), Some(ContenderEnd::Expired));

    // The writer is still open, so the file has a log, as after a crash.
    for kept in [vec![lock(0), lock(2_000)], vec![lock(0)]] {
        thinned_copy::replace(&fleet.path(), Some("level"), |record| {
            kept.contains(record.znode.lock.as_ref().unwrap_or(&record.path))
        })
        .unwrap();

        let mut count = 0;
        for_each_znode(&fleet.path(), |_| count += 1).unwrap();
        assert_eq!(count, 2 * kept.len());
    }

    assert_eq!(fleet.assert_hold(0), Some(ContenderEnd::Expired));
    let moment = read_moment(&fleet.path(), time(holder.since)).unwrap();
    assert_eq!(Vec::from_iter(moment.clients.into_keys()), [session]);
    assert!(folder_bytes(fleet.folder.path()) <= 10 * 1024);
}
