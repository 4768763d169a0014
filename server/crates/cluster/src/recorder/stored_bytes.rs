//! Pins the bytes of each type that is stored with postcard. Postcard writes no field names, so a
//! type whose fields have moved would misread the stored data without any error.
//!
//! Never edit these bytes. If a type must change, append a migration step, and pin the new bytes.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::ZlibEncoder;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use zooscope_model::Record;
use zooscope_model::sums::{ClientKey, LockSums, QueueSums};
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::{SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::block;
use super::item_rows::{ItemSummary, StoredClaim};
use super::row::Row;
use crate::sums::queues::entry::{decode_entry, encode_entry};

/// Asserts that the value with these named fields is written as `parts`, and read back from them.
#[track_caller]
fn assert_stored_as<T: Serialize + DeserializeOwned>(fields: &Value, parts: &[&[u8]]) {
    let bytes = parts.concat();
    let value: T = serde_json::from_str(&fields.to_string()).unwrap();
    assert_eq!(postcard::to_vec(&value).unwrap(), bytes);

    let read: T = postcard::from_bytes(&bytes).unwrap();
    assert_eq!(serde_json::to_value(read).unwrap(), *fields);
}

fn turn_sums(first: u64) -> Value {
    json!({
        "acquired": first, "gave_up": first + 1, "unknown": first + 2, "waited_ms": first + 3,
        "caused_ms": first + 4, "holds": first + 5, "held_ms": first + 6, "log_sum": first + 7,
        "log_squares": first + 8,
    })
}

#[test]
fn lock_sums_keep_their_bytes() {
    let sums = json!({
        "total": turn_sums(1),
        "busy_ms": 300,
        "holds": {"zeros": 11, "buckets": {"12": 13}, "max_ms": 14},
        "waits": {"zeros": 15, "buckets": {"16": 17}, "max_ms": 18},
        "clients": {"10": turn_sums(21)},
        "sessions": {"-16": 32},
        "nested": {"/in": {"holds": 33, "turns": 34, "waited_ms": 35}},
        "may_be_election": true,
        "has_unseen_waiters": false,
    });

    // A map begins with its length. A signed number is doubled, and a negative one becomes odd.
    assert_stored_as::<LockSums<i64>>(
        &sums,
        &[
            &[1, 2, 3, 4, 5, 6, 7, 8, 9],
            &[172, 2],
            &[11, 1, 12, 13, 14],
            &[15, 1, 16, 17, 18],
            &[1, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29],
            &[1, 31, 32],
            b"\x01\x03/in",
            &[33, 34, 35],
            &[1, 0],
        ],
    );
}

#[test]
fn queue_sums_keep_their_bytes() {
    let attempts =
        |first: u64| json!({"count": first, "total_ms": first + 1, "busy_ms": first + 2});
    let sums = json!({
        "recorded_ms": 1, "max_depth": 2, "max_age_ms": 3, "max_consumers": 4,
        "last": {"depth": 5, "in_flight": 6, "age_ms": 7},
        "items": {
            "arrived": 8, "finished": 9, "removed": 10, "unknown_ends": 11, "returned": 12,
            "unread": 13, "lacks_unread": false, "waiting_ms": 14,
            "waits": {"count": 15, "total_ms": 16},
        },
        "attempts": attempts(17),
        "sampled": {"unknown_ms": 20, "arrived": 21, "ended": 22},
        "details": {
            "recorded_ms": 23,
            "waits": {"zeros": 24, "buckets": {}, "max_ms": 25},
            "attempts": {"zeros": 26, "buckets": {}, "max_ms": 27},
            "consumers": {"14": attempts(29)},
            "priorities": {"16": {"count": 33, "total_ms": 34}},
            "inner_locks": {"/in": {"turns": 35, "waited_ms": 36, "held_ms": 37}},
        },
    });

    // A value that may be missing begins with 1.
    assert_stored_as::<QueueSums<i64>>(
        &sums,
        &[
            &[1, 2, 1, 3, 1, 4],
            &[5, 1, 6, 1, 7],
            &[1, 8, 9, 10, 11, 12, 13, 0, 1, 14, 15, 16],
            &[1, 17, 18, 19],
            &[1, 20, 21, 22],
            &[1, 23, 24, 0, 25, 26, 0, 27],
            &[1, 28, 29, 30, 31],
            &[1, 32, 33, 34],
            b"\x01\x03/in",
            &[35, 36, 37],
        ],
    );
}

#[test]
fn groups_follow_the_sums_of_their_queue() {
    let mut sums = QueueSums::<i64> {
        details: Some(Box::default()),
        ..QueueSums::default()
    };
    let start = postcard::to_vec(&sums).unwrap();
    assert_eq!(encode_entry(&sums), start);
    assert_eq!(decode_entry(&start).unwrap(), sums);

    let attempts = json!({"count": 7, "total_ms": 8, "busy_ms": 9});
    let groups = json!({
        "returned_items": 1,
        "arrivals_by_priority": {"1": 3},
        "fields": {"type": {
            "recorded_ms": 4,
            "values": {"mail": {"arrived": 5, "returned_items": 6, "attempts": attempts}},
        }},
    });
    sums.details.as_mut().unwrap().groups = serde_json::from_str(&groups.to_string()).unwrap();

    let tail = b"\x01\x01\x02\x03\x01\x04type\x04\x01\x04mail\x05\x06\x07\x08\x09";
    let bytes = [start.as_slice(), tail.as_slice()].concat();
    assert_eq!(encode_entry(&sums), bytes);
    assert_eq!(decode_entry(&bytes).unwrap(), sums);
}

#[test]
fn client_key_keeps_its_bytes() {
    let key = json!({"name": "ann", "host": "h1", "sources": ["/ids"]});
    assert_stored_as::<ClientKey>(&key, &[b"\x01\x03ann", b"\x01\x02h1", b"\x01\x04/ids"]);
}

#[test]
fn item_with_its_claims_keeps_its_bytes() {
    let summary = json!({"wait_ms": 1, "chain": 2, "other_returns": 3, "removed_by": "a"});
    let claim = json!({
        "session": SessionId(4), "name": "ann", "name_sources": ["/ids"], "path": "/q/c",
        "taken_after_ms": 5, "returned": Timestamp(6), "returned_by": "b",
    });

    assert_stored_as::<(ItemSummary, Vec<StoredClaim>)>(
        &json!([summary, [claim]]),
        &[
            b"\x01\x01\x02\x03\x01\x01a",
            b"\x01\x01\x08\x01\x03ann\x01\x04/ids\x04/q/c",
            b"\x05\x01\x0c\x01\x01b",
        ],
    );
}

#[test]
fn block_keeps_the_order_of_its_columns() {
    // Each column begins with its length in bytes. A column of one number then has its count, the
    // number of stored values, and the doubled value.
    let number = |value: u8| vec![3, 1, 1, 2 * value];
    let text = |text: &str| {
        [
            &number(0)[..],
            &[text.len() as u8 + 1],
            text.as_bytes(),
            &[0, 0],
        ]
        .concat()
    };
    // The flags are 0b0111_1101, and `timed_out` is 9.
    let flags = vec![5, 1, 1, 0xfa, 0x81, 0x48];

    let columns = [
        [40, 1, 2, 3, 4].map(number).concat(),
        flags,
        [5, 6, 7, 8, 10, 11, 12, 13, 2, 0, 14, 15, 7, 16, 17]
            .map(number)
            .concat(),
        ["/l", "holder", "/lock"].map(text).concat(),
        b"\x02hi".to_vec(),
    ];
    let mut stream = ZlibEncoder::new(Vec::new(), Compression::default());
    stream.write_all(&columns.concat()).unwrap();

    let stat = Stat {
        czxid: Zxid(2),
        ctime: Timestamp(3),
        mtime: Timestamp(13),
        version: 11,
        cversion: 12,
        num_children: 13,
        data_length: 2,
        ephemeral_owner: 40,
        ..Stat::default()
    };
    let expected = Row {
        id: 1,
        path: ZnodePath::parse("/l/holder").unwrap(),
        record: Record {
            stat,
            data: b"hi".as_slice().into(),
            readable: true,
            ..Record::default()
        },
        lock: Some(ZnodePath::parse("/lock").unwrap()),
        is_claim: true,
        is_item: false,
        recipe: Some(14),
        name: Some(15),
        since: Timestamp(4),
        until: Some(Timestamp(9)),
        acquired: Some(Timestamp(10)),
        held_since: Some(Timestamp(11)),
        stalled_since: Some(Timestamp(12)),
        timed_out: 9,
        is_observed: false,
        end: Some(ContenderEnd::DeletedBy(SessionId(16))),
        missed: 17,
    };
    assert_eq!(
        block::decode(&stream.finish().unwrap()),
        Some(vec![expected])
    );
}
