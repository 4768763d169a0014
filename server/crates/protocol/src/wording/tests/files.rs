use strum::IntoEnumIterator as _;

use crate::cluster::files::{
    Certainty, ChangeKind, ClockStep, Damage, DamageKind, FilesSummary, LogMoment, UncertainRange,
    UncommittedRange,
};
use crate::{Timestamp, Zxid};

const FIRST: LogMoment = LogMoment {
    zxid: Zxid(0x1),
    time: Timestamp(1_000),
};
const LAST: LogMoment = LogMoment {
    zxid: Zxid(0x2a),
    time: Timestamp(9_000),
};

fn summary(digests_checked: u64, digests_wrong: u64) -> FilesSummary {
    FilesSummary {
        first: FIRST,
        last: LAST,
        snapshots: 1,
        logs: 2,
        transactions: 42,
        digests_checked,
        digests_wrong,
        ..FilesSummary::default()
    }
}

fn summary_with_each_doubt() -> FilesSummary {
    let range = |certainty| UncertainRange {
        certainty,
        from: FIRST,
        until: LAST,
    };
    let damage = |kind| Damage {
        file: "log.1".to_owned(),
        offset: 16,
        kind,
    };
    let kinds = [
        DamageKind::Cut,
        DamageKind::WrongChecksum,
        DamageKind::Malformed,
        DamageKind::Unreadable,
    ];

    FilesSummary {
        uncertain: Certainty::iter().map(range).collect(),
        uncommitted: vec![UncommittedRange {
            first: FIRST.zxid,
            last: LAST.zxid,
        }],
        damage: kinds.map(damage).to_vec(),
        clock_steps: vec![ClockStep {
            zxid: LAST.zxid,
            from: LAST.time,
            to: FIRST.time,
        }],
        ..summary(40, 3)
    }
}

#[test]
fn data_directories() {
    let summaries = [summary(0, 0), summary(40, 0), summary_with_each_doubt()];
    let changes = [
        ChangeKind::Created,
        ChangeKind::DataSet,
        ChangeKind::AclSet,
        ChangeKind::Deleted,
        ChangeKind::SessionClosed,
        ChangeKind::SessionExpired,
        ChangeKind::Removed,
    ];

    let notes = summaries.iter().flat_map(FilesSummary::notes);
    let mut lines = Vec::from_iter(notes.map(|note| note.to_string()));
    lines.extend(changes.map(|kind| kind.label().to_owned()));
    let listing = lines.join("\n");

    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true, snapshot_path => "../snapshots" }, {
        insta::assert_snapshot!("data_directories", listing);
    });
}
