use std::sync::Arc;

use zooscope_model::{Input, Record, RecordedChanges, Tree};
use zooscope_protocol::{ClientInfo, ClusterInfo, ClusterStatus, Stat};

use super::*;

const HOLDER: SessionId = SessionId(1);

/// A simulated lock that `HOLDER` acquired at second 0.
struct Run {
    tracker: EndTracker,
    now: Revision,
}

fn second(second: i64) -> Timestamp {
    Timestamp(second * 1_000)
}

fn contender(session: i64) -> ZnodePath {
    ZnodePath::parse(&format!("/l/{session:032x}__lock__{session:010}")).unwrap()
}

fn connected(expires: Option<i64>) -> ClientInfo {
    ClientInfo {
        connected: Some(true),
        timeout_ms: Some(30_000),
        expires: expires.map(second),
        ..ClientInfo::default()
    }
}

impl Run {
    fn with_waiters(waiters: i64) -> Self {
        let mut tree = Tree::default();
        tree.put(&ZnodePath::parse("/l").unwrap(), Record::default());
        for session in 1..=1 + waiters {
            let stat = Stat {
                czxid: Zxid(session),
                ephemeral_owner: session,
                ..Stat::default()
            };
            tree.put(
                &contender(session),
                Record {
                    stat,
                    ..Record::default()
                },
            );
        }

        let info = ClusterInfo {
            status: ClusterStatus::Live,
            ..ClusterInfo::default()
        };
        Self {
            tracker: EndTracker::default(),
            now: Revision::first(info.clone(), second(0)).next(tree, info, second(0)),
        }
    }

    fn report(&mut self, at: i64, holder: Option<ClientInfo>, is_silent: bool) {
        let report = SessionReport {
            at: second(at),
            clients: holder.map(|client| (HOLDER, client)).into_iter().collect(),
            lists_all_sessions: true,
            silent: is_silent.then_some(HOLDER).into_iter().collect(),
            ..SessionReport::default()
        };

        self.tracker.observe(&report);
        self.now = self
            .now
            .apply(Input::Sessions(Arc::new(report)), second(at));
    }

    fn end_hold(&mut self, at: i64) {
        self.delete(&[contender(HOLDER.0)], at);
    }

    fn delete(&mut self, znodes: &[ZnodePath], at: i64) {
        let mut tree = self.now.tree.clone();
        for znode in znodes {
            tree.remove(znode);
        }
        let after = self.now.next(tree, self.now.info.clone(), second(at));

        for change in RecordedChanges::between(&self.now, &after).znodes {
            self.tracker.add(None, &change, Some(&self.now), &after);
        }
        self.now = after;

        for tick in 0..2 {
            assert_eq!(self.cause(at + tick), None);
        }
    }

    fn cause(&mut self, at: i64) -> Option<ContenderEnd> {
        let known = self.tracker.take(&self.now, second(at), HashSet::new);
        known.last().map(|end| end.cause)
    }

    fn interval(&self, at: i64) -> Option<u64> {
        let interval = self.tracker.session_interval(&self.now, second(at));
        interval.map(|interval| interval.as_secs())
    }
}

#[test]
fn session_that_is_gone_is_judged_by_its_last_report() {
    for (expires, is_silent, expected) in [
        (Some(40), false, Some(ContenderEnd::ReleasedOrClosed)),
        (Some(20), true, Some(ContenderEnd::Expired)),
        (Some(17), true, Some(ContenderEnd::Expired)),
        // The client may have pinged since the report.
        (Some(20), false, None),
        // The client has woken up, or another client has deleted its znode.
        (Some(30), true, None),
        (Some(22), true, None),
        (Some(10), true, None),
        (None, false, None),
    ] {
        let mut run = Run::with_waiters(1);
        run.report(9, Some(connected(expires)), is_silent);
        run.end_hold(20);
        run.report(23, None, false);

        assert_eq!(run.cause(23), expected, "{expires:?} {is_silent}");
        assert!(run.tracker.awaited.is_empty());
    }
}

#[test]
fn holder_that_outlives_its_hold_has_released_unless_silent() {
    for (is_silent, expected) in [(false, Some(ContenderEnd::Released)), (true, None)] {
        let mut run = Run::with_waiters(0);
        run.end_hold(20);
        run.report(20, Some(connected(Some(50))), is_silent);
        assert_eq!(run.cause(22), None, "the report may be older than the end");

        run.report(25, Some(connected(Some(50))), is_silent);
        assert_eq!(run.cause(25), expected);
    }
}

#[test]
fn connection_at_a_follower_does_not_hide_an_expiry() {
    let mut run = Run::with_waiters(1);
    run.report(15, Some(connected(Some(20))), true);
    run.end_hold(20);
    run.report(22, Some(connected(None)), false);
    assert_eq!(run.cause(22), None);

    run.report(27, None, false);
    assert_eq!(run.cause(27), Some(ContenderEnd::Expired));
}

#[test]
fn znodes_that_go_together_end_no_session_that_is_listed() {
    for (holder, expected) in [
        (Some(connected(Some(50))), ContenderEnd::Released),
        (None, ContenderEnd::SessionEnded),
    ] {
        let mut run = Run::with_waiters(0);
        let mut tree = run.now.tree.clone();
        let record = tree.get(&contender(1)).unwrap().record();
        let other = ZnodePath::parse(&contender(1).as_str().replace("/l/", "/m/")).unwrap();
        tree.put(&other.parent().unwrap(), Record::default());
        tree.put(&other, record);
        run.now = run.now.next(tree, run.now.info.clone(), second(1));

        run.delete(&[contender(1), other], 2);
        assert_eq!(run.interval(4), Some(5));

        run.report(5, holder, false);
        assert_eq!(run.cause(5), Some(expected));
    }
}

#[test]
fn only_long_or_contended_holds_need_queries() {
    assert_eq!(Run::with_waiters(1).interval(1), Some(5));

    let mut short = Run::with_waiters(0);
    assert_eq!(short.interval(9), None);
    short.end_hold(9);
    assert_eq!(short.interval(11), None);

    let mut long = Run::with_waiters(0);
    assert_eq!(long.interval(10), Some(5));
    long.report(10, Some(connected(Some(40))), false);
    assert_eq!(long.interval(11), Some(10), "a third of the timeout");
    long.report(11, Some(connected(Some(40))), true);
    assert_eq!(long.interval(11), Some(5), "the holder is silent");
    long.end_hold(12);
    assert_eq!(long.interval(14), Some(5));

    // No report arrives.
    assert_eq!(long.cause(140), None);
    assert_eq!(long.interval(140), None);
}

#[test]
fn cause_of_end_follows_from_other_znodes_of_session() {
    let znode = |path: &str, session: i64, pzxid: i64| DeletedZnode {
        row: None,
        hold: EndedHold {
            znode: ZnodePath::parse(path).unwrap(),
            czxid: Zxid(1),
            at: second(0),
        },
        session: Some(SessionId(session)),
        pzxid: Some(Zxid(pzxid)),
        is_followed: false,
    };

    let deleted = [
        znode("/a/released", 1, 7),
        znode("/a/expired", 2, 7),
        znode("/b/expired", 2, 7),
        znode("/a/one", 3, 8),
        znode("/b/other", 3, 9),
        znode("/b/removed", 4, 9),
    ];
    let predecessor = (deleted[0].hold.znode.clone(), Zxid(-1));
    let removed = HashSet::from([
        predecessor,
        (deleted[5].hold.znode.clone(), deleted[5].hold.czxid),
    ]);
    let causes = causes_in_tree(&deleted, &removed, |session| session == SessionId(1));

    let expected = [
        Some(ContenderEnd::Released),
        Some(ContenderEnd::SessionEnded),
        Some(ContenderEnd::SessionEnded),
        // These two were deleted one after the other.
        None,
        None,
        Some(ContenderEnd::ConsoleAction),
    ];
    assert_eq!(causes, expected);
}
