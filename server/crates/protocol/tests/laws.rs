//! Property tests of the protocol: applying a delta gives the new content, frames survive a round
//! trip through both codecs, and no input makes a decoder panic.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use zooscope_protocol::action::operation::{Operation, OperationState};
use zooscope_protocol::action::refusal::LockRefusal;
use zooscope_protocol::action::remedy::{Advice, HolderRemedies, Remedy, RemedyKind};
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::stream::codec::{Codec, Envelope, Message};
use zooscope_protocol::stream::delta::Row;
use zooscope_protocol::stream::view::{
    ChildList, Journal, LockDetail, LockList, QueueDetail, QueueList, SectionCounts, SessionList,
};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::{Claim, QueueSort};
use zooscope_protocol::tree::znode::ChildSort;
use zooscope_protocol::*;

/// Generates one of only a few names, so that two random contents have many rows in common.
fn name() -> impl Strategy<Value = String> {
    (0..12_u8).prop_map(|n| format!("n{n}"))
}

fn path() -> impl Strategy<Value = ZnodePath> {
    name().prop_map(|name| ZnodePath::root().child(&name).unwrap())
}

fn time() -> impl Strategy<Value = Timestamp> {
    (0..4_i64).prop_map(|n| Timestamp(n * 1_000))
}

fn stat() -> impl Strategy<Value = Stat> {
    (0..3_i64, 0..3_i32).prop_map(|(czxid, version)| Stat {
        czxid: Zxid(czxid),
        version,
        ..Stat::default()
    })
}

prop_compose! {
    fn member()(
        path in path(),
        mode in select(&[LockMode::Exclusive, LockMode::Write, LockMode::Read, LockMode::Lease]),
        session in option::of(any::<i64>().prop_map(SessionId)),
        identity in option::of(".{0,4}"),
        sequence in option::of(any::<i32>()),
        created in time(),
        czxid in 0..5_i64,
        waits_for in option::of(path()),
        waiting in any::<bool>(),
    ) -> Member {
        Member {
            name: path.name().to_owned(),
            path,
            mode,
            session,
            identity,
            created,
            sequence,
            czxid: Zxid(czxid),
            waits_for,
            state: if waiting { MemberState::Waiting } else { MemberState::Holding },
            ..Member::default()
        }
    }
}

prop_compose! {
    fn lock()(
        path in path(),
        kind in select(&[LockKind::Mutex, LockKind::Semaphore, LockKind::Election]),
        recipe in vec("[a-z]{1,4}", 1..3),
        capacity in option::of(0..9_u32),
        holders in vec(member(), 0..3),
        waiter_count in 0..4_u32,
        held_since in option::of(time()),
        waiting_since in option::of(time()),
        held_seen in any::<bool>(),
    ) -> Lock {
        Lock {
            path,
            kind,
            recipe: RecipeNames(recipe),
            confidence: Confidence::Certain,
            capacity,
            held_by: u32::try_from(holders.len()).unwrap(),
            holders,
            waiter_count,
            blocked_total: waiter_count,
            held_since,
            held_seen,
            waiting_since,
            ..Lock::default()
        }
    }
}

prop_compose! {
    fn remedy()(path in path(), offered in any::<bool>(), expires in option::of(time())) -> Remedy {
        let target = Target { path, czxid: Zxid(1), version: 0, session: Some(SessionId(7)) };
        let remedy = Remedy::offered(RemedyKind::Release, Advice::ForceRelease { warnings: Vec::new() }, Some(target));
        if offered { remedy } else { Remedy { expires, ..Remedy::refused(RemedyKind::Stop, LockRefusal::HolderIsPersistent.into()) } }
    }
}

prop_compose! {
    fn holder_remedies()(path in path(), remedies in vec(remedy(), 0..3)) -> HolderRemedies {
        HolderRemedies { path, remedies }
    }
}

prop_compose! {
    fn session()(id in 0..6_i64, blocked_total in 0..3_u32, waits in vec(path(), 0..2), since in time(), client in option::of("[a-z]{1,3}")) -> Session {
        Session {
            session: SessionId(id),
            client_info: ClientInfo { client, ..ClientInfo::default() },
            identity: None,
            location: None,
            holds: Vec::new(),
            waits,
            released_from: None,
            ephemerals: 1,
            blocked_total,
            harm_level: if blocked_total > 1 { HarmLevel::Warn } else { HarmLevel::None },
            since,
        }
    }
}

prop_compose! {
    fn queue()(path in path(), depth in 0..4_u32, oldest in option::of(time()), rate in option::of(0..3_u8)) -> Queue {
        Queue {
            path,
            recipe: RecipeNames::one("kazoo.Queue"),
            depth,
            oldest,
            in_rate: rate.map(f64::from),
            trend: vec![depth],
            ..Queue::default()
        }
    }
}

prop_compose! {
    fn item()(path in path(), rank in "[a-c]{1,2}", size in 0..3_u32, taken in option::of(any::<i64>())) -> Item {
        Item {
            name: path.name().to_owned(),
            path,
            rank,
            size,
            taken_by: taken.map(SessionId),
            preview: Bytes(vec![7; size as usize]),
            ..Item::default()
        }
    }
}

prop_compose! {
    fn child()(name in name(), version in 0..3_i32, size in 0..3_u64, readable in any::<bool>()) -> Child {
        Child {
            name,
            created: Timestamp(i64::from(version)),
            modified: Timestamp(0),
            session: None,
            czxid: Zxid(1),
            version,
            data_length: 0,
            num_children: 0,
            descendants: size,
            subtree_bytes: 2 - size,
is_partial: false,
left_out: None,
            value: (size > 0).then(Bytes::default),
            readable,
            recipe: None,
            recipe_state: None,
            application: None,
            rank: (size > 0).then(|| version.to_string()),
            mark: None,
        }
    }
}

/// Generates rows as a server sends them: sorted, and without duplicate keys.
fn rows<T: Row + std::fmt::Debug>(
    row: impl Strategy<Value = T>,
    order: impl Fn(&T, &T) -> std::cmp::Ordering + Clone,
) -> impl Strategy<Value = Vec<T>> {
    vec(row, 0..12).prop_map(move |mut rows| {
        let mut seen = std::collections::HashSet::new();
        rows.retain(|row| seen.insert(row.key().into_owned()));
        rows.sort_by(order.clone());
        rows
    })
}

prop_compose! {
    fn family()(
        pattern in path(),
        waiting_since in option::of(time()),
        contended_members in vec(lock(), 0..2),
    ) -> LockFamily {
        LockFamily { pattern, waiting_since, contended_members, ..LockFamily::default() }
    }
}

fn lock_list() -> impl Strategy<Value = LockList> {
    select(&[
        LockSort::Worst,
        LockSort::Held,
        LockSort::Waiting,
        LockSort::Path,
    ])
    .prop_flat_map(|sort| {
        let locks = rows(lock(), move |a, b| a.order_by_section(b, sort));
        let families = rows(family(), move |a, b| a.order(b, sort));

        (locks, families, 0..20_u32).prop_map(move |(rows, families, total)| LockList {
            sort,
            total,
            rows,
            families,
            counts: SectionCounts {
                other: total,
                ..SectionCounts::default()
            },
        })
    })
}

prop_compose! {
    fn lock_detail()(
        lock in option::of(lock().prop_map(Box::new)),
        holders in rows(member(), Member::order),
        waiters in rows(member(), Member::order),
        remedies in rows(holder_remedies(), |a, b| a.path.cmp(&b.path)),
        fixes in vec(remedy(), 0..2),
    ) -> LockDetail {
        LockDetail { lock, holders, waiters, detection_reason: None, remedies, fixes, unknown_watches: Vec::new() }
    }
}

fn queue_list() -> impl Strategy<Value = QueueList> {
    select(&[
        QueueSort::Worst,
        QueueSort::Oldest,
        QueueSort::Depth,
        QueueSort::Path,
    ])
    .prop_flat_map(|sort| {
        let rows = rows(queue(), move |a, b| a.order(b, sort));
        (rows, 0..20_u32).prop_map(move |(rows, total)| QueueList { sort, total, rows })
    })
}

fn claim() -> impl Strategy<Value = Claim> {
    (member(), name(), option::of(item())).prop_map(|(consumer, item_name, item)| Claim {
        consumer,
        item_name,
        item,
    })
}

fn queue_detail() -> impl Strategy<Value = QueueDetail> {
    (
        option::of(queue().prop_map(Box::new)),
        0..2_u32,
        rows(item(), Item::order),
        rows(claim(), Claim::order),
        rows(holder_remedies(), |a, b| a.path.cmp(&b.path)),
    )
        .prop_map(|(queue, start, items, claims, remedies)| QueueDetail {
            queue,
            start,
            items,
            claims,
            remedies,
            detection_reason: None,
            dead_letters: None,
        })
}

fn child_list() -> impl Strategy<Value = ChildList> {
    use ChildSort::{Created, Descendants, Line, Name, Number, Size};

    select(&[Name, Number, Created, Size, Descendants, Line]).prop_flat_map(|sort| {
        let rows = rows(child(), move |a, b| a.order(b, sort));
        let list = move |(stat, readable, total, start, rows)| ChildList {
            stat,
            readable,
            total,
            sort,
            start,
            rows,
            ..ChildList::default()
        };
        (option::of(stat()), any::<bool>(), 0..20_u32, 0..2_u32, rows).prop_map(list)
    })
}

fn session_list() -> impl Strategy<Value = SessionList> {
    (rows(session(), Session::order), 0..20_u32).prop_map(|(rows, total)| SessionList {
        total,
        rows,
        sources: Vec::new(),
    })
}

fn operation() -> impl Strategy<Value = Operation> {
    let states = select(&[OperationState::Waiting, OperationState::Approved]);

    (name(), path(), states, time()).prop_map(|(id, scope, state, at)| Operation {
        id,
        cluster: "c".into(),
        digest: "d".into(),
        kind: ActionKind::Delete,
        scope,
        state,
        requested_by: "ann".into(),
        requested_by_subject: "local:ann".into(),
        reason: Some("why".into()),
        ticket: None,
        requested_at: at,
        expires: at,
        decided_by: None,
        decided_why: None,
        progress: None,
    })
}

fn content() -> impl Strategy<Value = Content> {
    prop_oneof![
        lock_list().prop_map(Content::Locks),
        lock_detail().prop_map(Content::Lock),
        queue_list().prop_map(Content::Queues),
        queue_detail().prop_map(Content::Queue),
        child_list().prop_map(Content::Children),
        session_list().prop_map(Content::Sessions),
        journal().prop_map(Content::Journal),
        rows(operation(), |a, b| a.id.cmp(&b.id)).prop_map(Content::Operations),
        Just(Content::Node(None)),
    ]
}

/// Generates a window of consecutive events. All windows are cut from the same long journal, as
/// they are on a server.
fn journal() -> impl Strategy<Value = Journal> {
    (0..30_u64, 1..12_u32).prop_map(|(newest, limit)| {
        let first = (newest + 1).saturating_sub(u64::from(limit)).max(1);
        let event = |seq| Event::new(seq, Timestamp(0), EventKind::Created, None);

        Journal {
            limit,
            has_dropped: false,
            total: newest,
            events: (first..=newest).map(event).collect(),
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn delta_turns_one_content_into_the_other(a in content(), b in content()) {
        let mut replica = a.clone();
        match Delta::between(&a, &b) {
            None => prop_assert_eq!(&a, &b),
            Some(delta) => {
                replica.apply(delta).unwrap();
                prop_assert_eq!(replica, b);
            }
        }
    }

    #[test]
    fn frames_survive_both_codecs(content in content(), id in any::<u32>(), revision in 0..(1_u64 << 53)) {
        let frame = ServerFrame::Snapshot { id: SubscriptionId(id), revision: RevisionId(revision), content };
        for codec in Codec::ALL {
            let message = codec.encode(&frame).unwrap();
            prop_assert_eq!(&codec.decode::<ServerFrame>(&message).unwrap(), &frame, "{:?}", codec);
        }
    }

    #[test]
    fn frame_with_encoded_content_equals_encoded_frame(a in content(), b in content(), id in any::<u32>(), from in 0..(1_u64 << 53), to in 0..(1_u64 << 53)) {
        let (id, from, to) = (SubscriptionId(id), RevisionId(from), RevisionId(to));
        for codec in Codec::ALL {
            let wrap = |Envelope { head, tail }, field: Message| [head, field.into_bytes(), tail.to_vec()].concat();
            let encode = |frame: ServerFrame| codec.encode(&frame).unwrap().into_bytes();
            let written = wrap(codec.snapshot_envelope(id, to), codec.encode(&b).unwrap());
            prop_assert_eq!(written, encode(ServerFrame::Snapshot { id, revision: to, content: b.clone() }));
            if let Some(delta) = Delta::between(&a, &b) {
                let written = wrap(codec.delta_envelope(id, from, to), codec.encode(&delta).unwrap());
                prop_assert_eq!(written, encode(ServerFrame::Delta { id, from, to, delta }));
            }
        }
    }

    #[test]
    fn no_bytes_panic_a_decoder(bytes in vec(any::<u8>(), 0..200), text in ".{0,200}") {
        drop(Codec::Postcard.decode_client::<ClientFrame>(&Message::Binary(bytes.clone())));
        drop(Codec::Postcard.decode::<ServerFrame>(&Message::Binary(bytes)));
        drop(Codec::Json.decode_client::<ClientFrame>(&Message::Text(text)));
    }

    #[test]
    fn parsed_path_keeps_its_text(text in "[/a.\u{0}-\u{7f}é]{0,12}") {
        if let Ok(path) = ZnodePath::parse(&text) {
            prop_assert_eq!(path.as_str(), &text);
            prop_assert!(path.segments().all(|segment| !matches!(segment, "" | "." | "..")));
            if let Some(parent) = path.parent() {
                prop_assert_eq!(&parent.child(path.name()).unwrap(), &path);
                prop_assert!(path.is_within(&parent));
            }
        }
    }
}

#[test]
fn long_frame_is_refused() {
    let long = Message::Text(" ".repeat(Codec::MAX_CLIENT_BYTES + 1));
    let refused = Codec::Json.decode_client::<ClientFrame>(&long);
    assert!(
        matches!(refused, Err(stream::codec::DecodeError::TooLong)),
        "{refused:?}"
    );
}
