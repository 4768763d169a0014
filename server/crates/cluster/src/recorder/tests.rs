//! Files that are written and read again, compared with the revisions that were recorded.

use zooscope_model::views::Query;
use zooscope_model::{CountedTurn, Record, RecordedChanges, Revision, Tree, TurnOutcome, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::fact::gap::{GapCause, GapCauseCode, KeptHolds};
use zooscope_protocol::history::{Direction, RecordedContender, RecordingGap, TimeBounds};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{
    ClusterInfo, ClusterStatus, Queue, SessionId, Stat, Timestamp, View, ZnodePath, Zxid,
};

use super::changes::{ChangesQuery, read_changes};
use super::file::RecordingFile;
use super::periods::{Periods, RecordedFile};
use super::reader::{Carryover, nearest_change, read_lock, read_moment};
use super::row::TurnCount;
use super::thinning::thin_out;
use super::timeline::LockRecords;

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

fn contender(number: i64) -> ZnodePath {
    path(&format!("/l/{number:032x}__lock__{number:010}"))
}

fn put(tree: &mut Tree, path: &ZnodePath, czxid: i64, session: i64) {
    let ctime = Timestamp(czxid * 10);
    let stat = Stat {
        czxid: Zxid(czxid),
        ctime,
        mtime: ctime,
        ephemeral_owner: session,
        ..Stat::default()
    };

    tree.put(
        path,
        Record {
            stat,
            ..Record::default()
        },
    );
}

/// The state before, with and after the first of two contenders, one second apart.
fn revisions() -> [Revision; 3] {
    let info = ClusterInfo {
        status: ClusterStatus::Live,
        ..ClusterInfo::default()
    };
    let empty = Revision::first(info.clone(), Timestamp(1_000));
    let mut tree = Tree::default();
    put(&mut tree, &path("/l"), 1, 0);
    put(&mut tree, &contender(1), 2, 11);
    put(&mut tree, &contender(2), 3, 12);

    let both = empty.next(tree.clone(), info.clone(), Timestamp(2_000));
    tree.remove(&contender(1));
    let second = both.next(tree, info, Timestamp(3_000));
    [empty, both, second]
}

fn record(file: &mut RecordingFile, before: &Revision, after: &Revision) {
    let changes = RecordedChanges::between(before, after);
    for change in &changes.znodes {
        file.change(change, after.at, true).unwrap();
    }
    for path in &changes.acquired {
        file.acquire(path, after.at, true);
    }
}

#[test]
fn file_describes_each_recorded_moment() {
    let folder = tempfile::tempdir().unwrap();
    let db = folder.path().join("000001.db");
    let mut file = RecordingFile::create(&db, Timestamp(1_500), None).unwrap();
    let revisions = revisions();
    for pair in revisions.windows(2) {
        record(&mut file, &pair[0], &pair[1]);
    }

    let queue = Queue {
        path: path("/q"),
        depth: 3,
        ..Queue::default()
    };
    file.add_sample(&queue.path, Timestamp(2_000), Some(&queue))
        .unwrap();
    file.add_sample(&queue.path, Timestamp(3_000), None)
        .unwrap();
    file.commit(Timestamp(4_000)).unwrap();

    let locks = View::Locks {
        query: String::new(),
        sort: LockSort::Path,
        limit: 10,
    };
    for (live, queues) in [(&revisions[1], vec![queue]), (&revisions[2], Vec::new())] {
        let moment = read_moment(&db, live.at).unwrap();
        assert_eq!(moment.queues, queues);
        let rebuilt = Revision::recorded(live.info.clone(), live.at, moment);
        for view in [
            &locks,
            &View::Waits,
            &View::Sessions {
                query: String::new(),
                limit: 10,
            },
        ] {
            let query = zooscope_model::views::ContentSource::of(view)
                .into_query()
                .unwrap();
            assert_eq!(
                query.answer(&rebuilt, &Unrestricted),
                query.answer(live, &Unrestricted),
                "{view:?} at {}",
                live.at
            );
        }
    }

    assert!(
        read_moment(&db, Timestamp(1_600))
            .unwrap()
            .znodes
            .is_empty()
    );

    let step = |from: i64, direction, is_visible: bool| {
        nearest_change(&db, Timestamp(from), direction, Some(&path("/l")), &|_| {
            is_visible
        })
        .unwrap()
    };

    assert_eq!(step(0, Direction::Next, true), Some(Timestamp(2_000)));
    assert_eq!(step(2_000, Direction::Next, true), Some(Timestamp(3_000)));
    assert_eq!(
        step(3_000, Direction::Previous, true),
        Some(Timestamp(2_000))
    );
    assert_eq!(step(3_000, Direction::Next, true), None);

    assert_eq!(
        step(0, Direction::Next, false),
        None,
        "hidden contenders don't count"
    );
}

#[test]
fn recorded_changes_are_steps_of_clients() {
    let folder = tempfile::tempdir().unwrap();
    let db = folder.path().join("000001.db");
    let mut file = RecordingFile::create(&db, Timestamp(1_500), None).unwrap();
    for pair in revisions().windows(2) {
        record(&mut file, &pair[0], &pair[1]);
    }
    file.commit(Timestamp(4_000)).unwrap();

    let read = |at: i64, direction, is_visible: bool| -> Vec<String> {
        let query = ChangesQuery {
            at: Timestamp(at),
            direction,
            lock: None,
            limit: 10,
        };
        let changes = read_changes(&db, &query, &|_| is_visible).unwrap();
        changes
            .iter()
            .map(|change| change.note.to_string())
            .collect()
    };

    let expected = [
        "Session 0x000000000000000b acquired the lock",
        "Session 0x000000000000000c started waiting",
        "Session 0x000000000000000b no longer holds the lock",
        "Session 0x000000000000000c acquired the lock after waiting 1.0 s",
    ];
    assert_eq!(read(0, Direction::Next, true), expected);
    assert_eq!(read(2_000, Direction::Next, true), expected[2..]);
    assert_eq!(
        read(2_000, Direction::Previous, true),
        [expected[1], expected[0]]
    );
    assert!(read(0, Direction::Next, false).is_empty());

    file.add_client(SessionId(0xb), "10.2.0.7:51234").unwrap();
    file.commit(Timestamp(4_000)).unwrap();
    assert_eq!(
        read(0, Direction::Next, true)[..2],
        ["10.2.0.7:51234 acquired the lock", expected[1]]
    );
}

fn missed(at: i64, count: u32) -> TurnCount {
    TurnCount {
        at: Timestamp(at),
        kind: CountedTurn::Missed(TurnOutcome::Acquired),
        count,
    }
}

#[test]
fn timeline_continues_in_the_next_file() {
    let folder = tempfile::tempdir().unwrap();
    let files = ["000001.db", "000002.db"].map(|name| folder.path().join(name));
    let [empty, both, second] = revisions();
    let mut first = RecordingFile::create(&files[0], Timestamp(1_500), None).unwrap();
    record(&mut first, &empty, &both);
    first.add_client(SessionId(12), "10.0.0.7:5").unwrap();
    first.add_count(path("/l"), missed(2_100, 3));
    first.commit(Timestamp(2_500)).unwrap();

    let mut next = RecordingFile::create(&files[1], Timestamp(2_500), None).unwrap();
    let mut rows = first.take_rows();
    for change in RecordedChanges::all(&both).znodes {
        let row = rows.remove(&change.path).unwrap();
        next.insert(&change.path, &change.after.unwrap(), row)
            .unwrap();
    }

    record(&mut next, &both, &second);
    next.add_count(path("/l"), missed(3_100, 4));
    next.add_count(path("/l"), missed(9_000, 100));
    next.commit(Timestamp(4_000)).unwrap();

    let lock = path("/l");
    let timeline_until = |to| {
        let range = (Timestamp(0), Timestamp(to));
        let mut records = LockRecords::new(lock.clone(), range.0, range.1);
        for (file, since) in files.iter().zip([0, 2_500].map(Timestamp)) {
            let carryover = records.carryover(since);
            records.add(read_lock(file, &lock, range, &carryover).unwrap(), since);
        }

        records.timeline(10, |revision| {
            let lock = lock.clone();
            move |path| views::lock_member(&revision, &lock, path)
        })
    };
    let timeline = timeline_until(9_000);

    let times = |contender: &RecordedContender| {
        let ms = |time: Option<Timestamp>| time.map(|time| time.0);
        (
            contender.joined.0,
            ms(contender.acquired),
            ms(contender.ended),
            contender.observed,
        )
    };

    let expected = [
        (2_000, Some(2_000), Some(3_000), true),
        (2_000, Some(3_000), None, true),
    ];
    assert_eq!(
        timeline.contenders.iter().map(times).collect::<Vec<_>>(),
        expected
    );
    assert_eq!(timeline.contenders[1].client.as_deref(), Some("10.0.0.7:5"));
    assert_eq!(
        timeline_until(2_200).contenders,
        timeline.contenders,
        "a file that begins after the range continues its contenders"
    );
    assert_eq!(timeline.durations.acquisitions, 2);
    assert_eq!(timeline.durations.missed, Some(7));
    assert_eq!(timeline.throughput.acquisitions.iter().sum::<u64>(), 9);
    assert_eq!(timeline.durations.held.map(|held| held.max_ms), Some(6_000));
    assert_eq!(
        timeline.durations.waited.map(|waited| waited.max_ms),
        Some(1_000)
    );
    assert_eq!(timeline.durations.hand_over, None);
}

#[test]
fn damaged_files_are_deleted_to_make_room() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    for name in ["000001.db", "000002.db"] {
        std::fs::write(folder.join(name), [7; 10_000]).unwrap();
    }

    let mut periods = Periods::load(folder);
    let exist = || ["000001.damaged", "000002.damaged"].map(|name| folder.join(name).exists());
    assert_eq!((periods.files.len(), exist()), (0, [true, true]));
    assert_eq!(periods.next_path(folder), folder.join("000003.db"));

    assert!(periods.delete_unreadable(folder));
    assert!(!periods.delete_unreadable(folder));
    assert_eq!(exist(), [false, true], "the newest one stays");
}

#[test]
fn file_that_is_being_created_is_not_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut first = RecordingFile::create(&folder.join("000001.db"), Timestamp(0), None).unwrap();
    first.commit(Timestamp(1_000)).unwrap();
    let mut periods = Periods::load(folder);

    let next = periods.next_path(folder);
    let _file = RecordingFile::create(&next, Timestamp(1_000), None).unwrap();
    assert!(!periods.delete_unreadable(folder));
    assert_eq!((periods.files.len(), next.exists()), (1, true));
}

fn file(since: i64, until: i64, cause: Option<GapCause>) -> RecordedFile {
    RecordedFile {
        path: "000001.db".into(),
        since: Timestamp(since),
        until: Timestamp(until),
        cause,
        gaps: Vec::new(),
        is_damaged: false,
        kept: None,
        item_rows: Some(0),
        leave_out: zooscope_model::LeaveOut::default(),
    }
}

#[test]
fn gaps_lie_between_files_that_do_not_continue_each_other() {
    let files = vec![
        file(100, 200, None),
        file(200, 300, None),
        file(400, 500, Some(GapCause::ConsoleNotRunning)),
        file(450, 600, Some(GapCause::ClockSet { drift_ms: -50 })),
    ];
    let periods = Periods {
        files,
        ..Periods::default()
    };
    let gaps = periods.gaps();
    let gaps: Vec<_> = gaps
        .iter()
        .map(|gap| (gap.since.0, gap.until.unwrap().0, gap.cause.code()))
        .collect();
    assert_eq!(
        gaps,
        [
            (300, 400, GapCauseCode::ConsoleNotRunning),
            (450, 450, GapCauseCode::ClockSet)
        ]
    );

    let since = |at: i64| periods.file_at(Timestamp(at)).map(|file| file.since.0);
    assert_eq!(
        [99, 100, 350, 449, 470].map(since),
        [None, Some(100), Some(200), Some(400), Some(450)]
    );
}

#[test]
fn gaps_do_not_overlap_and_bound_their_changes() {
    let gap = |since, until| RecordingGap {
        since: Timestamp(since),
        until: Some(Timestamp(until)),
        cause: GapCause::Paused.into(),
    };
    let mut first = file(100, 200, None);
    first.gaps = vec![gap(120, 130), gap(190, 300), gap(310, 320)];

    let periods = Periods {
        files: vec![first, file(400, 500, Some(GapCause::Paused))],
        ..Periods::default()
    };
    assert_eq!(
        periods.gaps(),
        [gap(120, 130), gap(190, 300), gap(300, 400)]
    );

    let bounds = |at| TimeBounds::of_change(Timestamp(at), &periods.gaps());
    let text = |at| bounds(at).unwrap().text(|time| time.0.to_string());
    assert_eq!(text(130), "between 120 and 130");
    assert_eq!(text(400), "between 190 and 400");
    assert_eq!([120, 131, 401].map(bounds), [None; 3]);
}

#[test]
fn wrong_clock_hides_no_recorded_time() {
    for wrong in [(9_000, 9_025), (10, 35)] {
        let files = vec![
            file(100, 200, None),
            file(wrong.0, wrong.1, None),
            file(300, 400, None),
        ];
        let periods = Periods {
            files,
            ..Periods::default()
        };

        let gaps = periods
            .gaps()
            .into_iter()
            .map(|gap| (gap.since.0, gap.until.unwrap().0));
        assert_eq!(
            gaps.filter(|(since, until)| since < until)
                .collect::<Vec<_>>(),
            [(200, 300)],
            "{wrong:?}"
        );

        let since = |at: i64| periods.file_at(Timestamp(at)).map(|file| file.since.0);
        assert_eq!(
            [150, 250, 350].map(since),
            [Some(100), Some(100), Some(300)],
            "{wrong:?}"
        );
    }
}

#[test]
fn file_from_the_future_does_not_keep_older_ones() {
    const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

    let folder = tempfile::tempdir().unwrap();
    let days = [400, 1, 9, 10];
    let files = (1..).zip(days).map(|(number, day)| RecordedFile {
        path: folder.path().join(format!("{number:06}.db")),
        ..file(day * DAY_MS, day * DAY_MS + 1, None)
    });
    let mut periods = Periods {
        files: files.collect(),
        ..Periods::default()
    };

    periods.make_room(folder.path(), 2, Timestamp(10 * DAY_MS));

    assert_eq!(
        periods
            .files
            .iter()
            .map(|file| file.since.0 / DAY_MS)
            .collect::<Vec<_>>(),
        [400, 9, 10]
    );
}

#[test]
fn claims_have_a_timeline_but_are_no_locks() {
    let folder = tempfile::tempdir().unwrap();
    let db = folder.path().join("000001.db");
    let mut file = RecordingFile::create(&db, Timestamp(1_500), None).unwrap();
    let (queue, claim) = (path("/q"), path("/q/taken/entry-100-0000000000"));
    let mut tree = Tree::default();
    for znode in [
        "/q",
        "/q/taken",
        "/q/entries",
        "/q/entries/entry-100-0000000000",
    ] {
        put(&mut tree, &path(znode), 1, 0);
    }

    // Two consumers take the same item, the first one briefly.
    let [mut now, ..] = revisions();
    for (at, session) in [(2_000, Some(11)), (2_100, Some(12)), (90_000, None)] {
        tree.remove(&claim);
        if let Some(session) = session {
            put(&mut tree, &claim, session, session);
        }
        let next = now.next(tree.clone(), now.info.clone(), Timestamp(at));
        record(&mut file, &now, &next);
        now = next;
    }
    file.commit(Timestamp(91_000)).unwrap();
    drop(file);

    let holds = || {
        let range = (Timestamp(0), Timestamp(91_000));
        let mut records = LockRecords::new(queue.clone(), range.0, range.1);
        records.add(
            read_lock(&db, &queue, range, &Carryover::default()).unwrap(),
            range.0,
        );
        let timeline = records.timeline(10, |revision| {
            let queue = queue.clone();
            move |path| views::lock_member(&revision, &queue, path)
        });
        let holds = timeline.contenders.into_iter();
        Vec::from_iter(holds.map(|hold| {
            (
                hold.session.unwrap().0,
                hold.acquired.unwrap().0,
                hold.ended.unwrap().0,
            )
        }))
    };
    assert_eq!(holds(), [(11, 2_000, 2_100), (12, 2_100, 90_000)]);

    let step = nearest_change(&db, Timestamp(0), Direction::Next, None, &|_| true);
    assert_eq!(step.unwrap(), None);

    thin_out(&db, KeptHolds::Contended).unwrap();
    assert_eq!(holds(), [(12, 2_100, 90_000)]);
}
