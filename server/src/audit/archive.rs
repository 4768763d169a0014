//! Moves old entries to an archive with the same schema. The log keeps an anchor with the number
//! and hash of the last archived entry, and an entry that confirms the anchor.

use std::path::{Path, PathBuf};

use rusqlite::{Connection, TransactionBehavior, params};
use zooscope_protocol::Timestamp;
use zooscope_protocol::action::audit::{
    AuditDetail, AuditEntry, AuditKind, AuditOutcome, AuditPhase,
};
use zooscope_protocol::fact::Verbatim;

use super::AuditError;
use super::entry::{
    Author, COLUMNS, Hash, Link, fact_json, insert_entry, last_entry, new_action, query_link,
};
use super::store::{self, Store};

/// Archives the entries before a time, and returns the path of the archive. Unfinished actions, and
/// all entries after them, stay in the log. This call blocks.
pub(super) fn archive(store: &Store, before: Timestamp) -> Result<Option<PathBuf>, AuditError> {
    let mut writer = store.writer.lock();
    store.check_intact()?;
    let Some((seq, hash)) =
        last_archivable(&writer, before).map_err(store.database_error("read"))?
    else {
        return Ok(None);
    };

    // The name includes the hash, because entry numbers start again in a new log, and its archives
    // must not replace those of the old log.
    let name = format!("audit-{seq}-{}.db", hex::encode(&hash[..4]));
    let path = store.folder.join(&name);

    // A crash may have left an incomplete archive, whose entries are still in the log.
    for suffix in ["", "-wal", "-shm"] {
        std::fs::remove_file(store.folder.join(format!("{name}{suffix}"))).ok();
    }

    drop(store::open(&path)?);
    copy(&writer, &path, seq).map_err(store.database_error("archive"))?;
    remove_archived(&mut writer, seq, &hash, &name).map_err(store.database_error("archive"))?;
    Ok(Some(path))
}

fn last_archivable(connection: &Connection, before: Timestamp) -> rusqlite::Result<Option<Link>> {
    // Archiving stops at the first entry that is too new, even if older times follow it, as they
    // can after the clock was set back. It also stops at the first intent that has no final outcome
    // before that entry. That can in turn divide an earlier job, whose undo needs all its entries.
    let first_new = "SELECT min(seq) FROM log WHERE at >= ?";
    let first_new: Option<i64> = connection.query_row(first_new, [before.0], |row| row.get(0))?;
    let first_open = "SELECT min(seq) FROM log AS intent WHERE phase = 'intent' AND seq < ?1 AND NOT EXISTS (
                    SELECT 1 FROM log WHERE audit_id = intent.audit_id AND seq > intent.seq
                    AND phase = 'outcome' AND (outcome <> 'unknown' OR intent.plan IS NULL) AND seq < ?1)";

    let mut end = first_new.unwrap_or(i64::MAX);
    while let Some(open) = connection.query_row(first_open, [end], |row| row.get(0))? {
        end = open;
    }

    query_link(
        connection,
        "SELECT seq, hash FROM log WHERE seq < ? ORDER BY seq DESC LIMIT 1",
        [end],
    )
}

fn copy(connection: &Connection, path: &Path, seq: u64) -> rusqlite::Result<()> {
    let columns = COLUMNS.join(", ");
    let seq = seq.cast_signed();
    connection.execute("ATTACH DATABASE ? AS archive", [path.to_string_lossy()])?;

    let copied = (|| {
        let transaction = connection.unchecked_transaction()?;
        transaction.execute(
            &format!(
                "INSERT INTO archive.log ({columns}, prev_hash, hash)
                 SELECT {columns}, prev_hash, hash FROM main.log WHERE seq <= ? ORDER BY seq"
            ),
            [seq],
        )?;
        transaction.execute(
            "INSERT INTO archive.image SELECT * FROM main.image WHERE line <= ?",
            [seq],
        )?;
        transaction.execute("INSERT INTO archive.anchor SELECT * FROM main.anchor", [])?;

        transaction.commit()
    })();
    connection.execute("DETACH DATABASE archive", [])?;

    copied
}

fn remove_archived(
    connection: &mut Connection,
    seq: u64,
    hash: &Hash,
    name: &str,
) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let (newest, previous) = last_entry(&transaction)?;
    let entry = AuditEntry {
        seq: newest + 1,
        phase: AuditPhase::Outcome,
        outcome: Some(AuditOutcome::Done),
        detail: Some(confirmation(seq, hash, name).into()),
        ..new_action(
            Author::console(),
            &hex::encode(hash)[..32],
            AuditKind::Archive,
        )
    };
    insert_entry(&transaction, &entry, None, &previous)?;

    let seq = seq.cast_signed();
    transaction.execute(
        "INSERT INTO anchor (seq, hash, file) VALUES (?, ?, ?)",
        params![seq, hash, name],
    )?;
    transaction.execute("DELETE FROM image WHERE line <= ?", [seq])?;
    transaction.execute("DELETE FROM log WHERE seq <= ?", [seq])?;
    transaction.commit()
}

/// Returns the detail of the entry that confirms an anchor. Its fields must never change, because
/// verification compares the stored detail with this one.
fn confirmation(seq: u64, hash: &Hash, file: &str) -> AuditDetail {
    AuditDetail::Archived {
        seq,
        hash: Verbatim::new(hex::encode(hash)),
        file: Verbatim::new(file),
    }
}

/// Returns whether the log has an entry that confirms this anchor.
pub(super) fn is_recorded(
    connection: &Connection,
    seq: u64,
    hash: &Hash,
) -> rusqlite::Result<bool> {
    let name = "SELECT file FROM anchor WHERE seq = ?";
    let name: String = connection.query_row(name, [seq.cast_signed()], |row| row.get(0))?;
    let fact = fact_json(&confirmation(seq, hash, &name));

    let sql = "SELECT EXISTS (SELECT 1 FROM log WHERE kind = 'archive' AND fact = ?)";
    connection.query_row(sql, [fact], |row| row.get(0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::tests::config;
    use crate::audit::{AuditLog, Filter, VerifyError, verify};

    fn entry(at: i64, id: &str, phase: AuditPhase) -> AuditEntry {
        let outcome = (phase == AuditPhase::Outcome).then_some(AuditOutcome::Done);
        AuditEntry {
            at: Timestamp(at),
            phase,
            outcome,
            ..new_action(Author::console(), id, AuditKind::Release)
        }
    }

    fn filled_store(folder: &Path) -> Store {
        let store = Store::open(folder).unwrap();
        for (at, id) in [(10, "a"), (20, "b"), (30, "c")] {
            store
                .append(entry(at, id, AuditPhase::Intent), &[])
                .unwrap();
            store
                .append(entry(at + 1, id, AuditPhase::Outcome), &[])
                .unwrap();
        }

        store
    }

    #[test]
    fn archive_divides_no_action_that_overlaps_another() {
        let folder = tempfile::tempdir().unwrap();
        let store = filled_store(folder.path());
        for (at, id, phase) in [
            (40, "early", AuditPhase::Intent),
            (41, "late", AuditPhase::Intent),
            (42, "early", AuditPhase::Outcome),
            (60, "late", AuditPhase::Outcome),
        ] {
            store.append(entry(at, id, phase), &[]).unwrap();
        }

        let path = archive(&store, Timestamp(50)).unwrap().unwrap();
        assert_eq!(verify(folder.path(), Some(&path), &[]).unwrap().seq, 6);
    }

    #[tokio::test]
    async fn archiving_keeps_log_and_archive_verifiable() {
        let folder = tempfile::tempdir().unwrap();
        let store = filled_store(folder.path());
        let first = archive(&store, Timestamp(20)).unwrap().unwrap();
        assert!(first.to_string_lossy().contains("/audit-2-"));
        assert_eq!(verify(folder.path(), Some(&first), &[]).unwrap().entries, 2);

        let second = archive(&store, Timestamp(30)).unwrap().unwrap();
        assert_eq!(verify(folder.path(), Some(&second), &[]).unwrap().seq, 4);
        assert_eq!(
            archive(&store, Timestamp(30)).unwrap(),
            None,
            "all old entries are archived"
        );

        drop(store);
        let audit = AuditLog::open(folder.path(), &config()).unwrap();
        let page = audit.page(Filter::default(), 10).await.unwrap();
        let entries: Vec<_> = page
            .items
            .iter()
            .map(|entry| (entry.seq, <&str>::from(entry.kind)))
            .collect();
        assert_eq!(
            entries,
            [
                (8, "archive"),
                (7, "archive"),
                (6, "release"),
                (5, "release")
            ]
        );
        assert_eq!(verify(folder.path(), None, &[]).unwrap().entries, 4);
    }

    #[test]
    fn open_action_and_later_entries_are_not_archived() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(folder.path()).unwrap();
        store
            .append(entry(10, "a", AuditPhase::Intent), &[])
            .unwrap();
        store
            .append(entry(11, "b", AuditPhase::Intent), &[])
            .unwrap();
        store
            .append(entry(12, "b", AuditPhase::Outcome), &[])
            .unwrap();
        assert_eq!(archive(&store, Timestamp(1_000)).unwrap(), None);

        store
            .append(entry(2_000, "a", AuditPhase::Outcome), &[])
            .unwrap();
        assert_eq!(
            archive(&store, Timestamp(1_000)).unwrap(),
            None,
            "its outcome is not old"
        );
        assert!(archive(&store, Timestamp(3_000)).unwrap().is_some());
    }

    #[test]
    fn unrecorded_anchor_fails_verification() {
        let folder = tempfile::tempdir().unwrap();
        let store = filled_store(folder.path());
        let writer = store.writer.lock();
        assert!(writer.execute("DELETE FROM log WHERE seq = 1", []).is_err());
        assert!(
            writer
                .execute("UPDATE log SET who = 'nobody' WHERE seq = 1", [])
                .is_err()
        );

        let forged = "INSERT INTO anchor SELECT seq, hash, 'x' FROM log WHERE seq = 2";
        writer.execute(forged, []).unwrap();
        writer
            .execute("DELETE FROM log WHERE seq <= 2", [])
            .unwrap();

        let error = verify(folder.path(), None, &[]).unwrap_err();
        assert!(
            matches!(error, VerifyError::Corrupt { seq: 3, .. }),
            "{error}"
        );
    }
}
