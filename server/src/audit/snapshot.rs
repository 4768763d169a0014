//! The znodes that are saved with an entry: the rows of the table `image`, and their hash.
//!
//! An action may save 100,000 znodes, so the rows avoid JSON: the stat is binary, and an empty
//! `acl` means the same ACL as in the previous row.

use rusqlite::types::{FromSqlError, ToSqlOutput, ValueRef};
use rusqlite::{Connection, Row, Transaction};
use sha2::{Digest as _, Sha256};
use zooscope_changes::{SavedChange, ZnodeSnapshot};
use zooscope_protocol::{Stat, Timestamp, ZnodePath, Zxid};

use super::entry::{Hash, hash_value};

/// The columns that the hash covers, in this order. `place` is the znode's index among those of its
/// entry. `written` is the hash of what the action wrote, or of the chroot for a landmark. The
/// further column `line` is the number of the entry.
const COLUMNS: [&str; 8] = [
    "place", "path", "data", "acl", "stat", "is_null", "change", "written",
];
const HASH_PREFIX: &[u8] = b"zooscope images 1\n";

fn change_columns(change: &SavedChange) -> (&'static str, Option<&[u8; 32]>) {
    match change {
        SavedChange::Deleted => ("deleted", None),
        SavedChange::DeletedEphemeral => ("deleted_ephemeral", None),
        SavedChange::Landmark { chroot } => ("landmark", Some(chroot)),
        SavedChange::EmptiedParent => ("emptied_parent", None),
        SavedChange::Created { written } => ("created", Some(written)),
        SavedChange::DataReplaced { written } => ("data_replaced", Some(written)),
        SavedChange::AclReplaced { written } => ("acl_replaced", Some(written)),
    }
}

fn change_from_columns(change: &str, written: Option<[u8; 32]>) -> Option<SavedChange> {
    Some(match change {
        "deleted" => SavedChange::Deleted,
        "deleted_ephemeral" => SavedChange::DeletedEphemeral,
        "landmark" => SavedChange::Landmark { chroot: written? },
        "emptied_parent" => SavedChange::EmptiedParent,
        "created" => SavedChange::Created { written: written? },
        "data_replaced" => SavedChange::DataReplaced { written: written? },
        "acl_replaced" => SavedChange::AclReplaced { written: written? },
        _ => return None,
    })
}

/// Inserts one row for each saved znode, and returns the hash of these rows.
pub(super) fn insert_snapshots(
    transaction: &Transaction<'_>,
    seq: u64,
    snapshots: &[ZnodeSnapshot],
) -> rusqlite::Result<Hash> {
    let sql = format!(
        "INSERT INTO image ({}, line) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)",
        COLUMNS.join(", ")
    );
    let mut statement = transaction.prepare_cached(&sql)?;
    statement.raw_bind_parameter(COLUMNS.len() + 1, seq.cast_signed())?;

    let mut hash = Sha256::new_with_prefix(HASH_PREFIX);
    let mut previous_acl = None;
    for (place, snapshot) in (0..).zip(snapshots) {
        let acl = if previous_acl.replace(&snapshot.acl) == Some(&snapshot.acl) {
            String::new()
        } else {
            // ACLs can always be serialized.
            serde_json::to_string(&snapshot.acl).unwrap_or_default()
        };
        let stat = encode_stat(&snapshot.stat);
        let (change, written) = change_columns(&snapshot.change);

        let values = [
            ValueRef::Integer(place),
            snapshot.path.as_str().into(),
            snapshot.bytes().into(),
            acl.as_str().into(),
            stat.as_slice().into(),
            ValueRef::Integer(snapshot.data.is_none().into()),
            change.into(),
            written.map(<[u8; 32]>::as_slice).into(),
        ];

        for (index, value) in (1_usize..).zip(values) {
            hash_value(&mut hash, value);
            statement.raw_bind_parameter(index, ToSqlOutput::Borrowed(value))?;
        }
        statement.raw_execute()?;
    }

    Ok(hash.finalize().into())
}

/// The hash of the znodes that were saved with an entry.
pub(super) fn snapshots_hash(connection: &Connection, seq: u64) -> rusqlite::Result<Hash> {
    let sql = "SELECT * FROM image WHERE line = ? ORDER BY place";
    let mut statement = connection.prepare_cached(sql)?;

    let mut rows = statement.query([seq.cast_signed()])?;
    let mut hash = Sha256::new_with_prefix(HASH_PREFIX);
    while let Some(row) = rows.next()? {
        for column in COLUMNS {
            hash_value(&mut hash, row.get_ref(column)?);
        }
    }
    Ok(hash.finalize().into())
}

/// Loads the znodes that an action saved in its last attempt.
pub(super) fn load_snapshots(
    connection: &Connection,
    audit_id: &str,
) -> rusqlite::Result<Vec<ZnodeSnapshot>> {
    let sql = "SELECT path, data, acl, stat, is_null, change, written FROM image
               WHERE line = (SELECT max(seq) FROM log WHERE audit_id = ? AND phase = 'snapshot')
               ORDER BY place";
    let mut statement = connection.prepare_cached(sql)?;
    let mut rows = statement.query([audit_id])?;

    let mut snapshots = Vec::new();
    while let Some(row) = rows.next()? {
        snapshots.push(snapshot_from_row(row, snapshots.last())?);
    }
    Ok(snapshots)
}

fn snapshot_from_row(
    row: &Row<'_>,
    previous: Option<&ZnodeSnapshot>,
) -> rusqlite::Result<ZnodeSnapshot> {
    let path = ZnodePath::parse(row.get_ref(0)?.as_str()?).map_err(FromSqlError::other)?;
    let is_null: bool = row.get(4)?;
    let data = (!is_null).then(|| row.get(1)).transpose()?;

    let acl = match (row.get_ref(2)?.as_str()?, previous) {
        ("", Some(previous)) => previous.acl.clone(),
        (json, _) => serde_json::from_str(json).map_err(FromSqlError::other)?,
    };
    let stat = decode_stat(row.get_ref(3)?.as_blob()?).ok_or(FromSqlError::InvalidType)?;

    let change = change_from_columns(row.get_ref(5)?.as_str()?, row.get(6)?);
    let change = change.ok_or(FromSqlError::InvalidType)?;

    Ok(ZnodeSnapshot {
        path,
        data,
        acl,
        stat,
        change,
    })
}

/// Encodes a stat in ZooKeeper's own format: the fields in their order, big-endian.
fn encode_stat(stat: &Stat) -> Vec<u8> {
    [
        stat.czxid.0.to_be_bytes().as_slice(),
        &stat.mzxid.0.to_be_bytes(),
        &stat.ctime.0.to_be_bytes(),
        &stat.mtime.0.to_be_bytes(),
        &stat.version.to_be_bytes(),
        &stat.cversion.to_be_bytes(),
        &stat.aversion.to_be_bytes(),
        &stat.ephemeral_owner.to_be_bytes(),
        &stat.data_length.to_be_bytes(),
        &stat.num_children.to_be_bytes(),
        &stat.pzxid.0.to_be_bytes(),
    ]
    .concat()
}

fn decode_stat(mut bytes: &[u8]) -> Option<Stat> {
    fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
        bytes.split_off(..N)?.try_into().ok()
    }
    let int = |bytes: &mut &[u8]| take(bytes).map(i32::from_be_bytes);
    let long = |bytes: &mut &[u8]| take(bytes).map(i64::from_be_bytes);

    let bytes = &mut bytes;
    Some(Stat {
        czxid: Zxid(long(bytes)?),
        mzxid: Zxid(long(bytes)?),
        ctime: Timestamp(long(bytes)?),
        mtime: Timestamp(long(bytes)?),
        version: int(bytes)?,
        cversion: int(bytes)?,
        aversion: int(bytes)?,
        ephemeral_owner: long(bytes)?,
        data_length: int(bytes)?,
        num_children: int(bytes)?,
        pzxid: Zxid(long(bytes)?),
    })
}
