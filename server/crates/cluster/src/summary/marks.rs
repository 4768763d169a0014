//! Saves *marks* in the summary database. A mark is an event of the ensemble that charts show on
//! their time axis: an election, an outage, or a period of slow writes.

use rusqlite::{Connection, Transaction, params};
use zooscope_protocol::Timestamp;
use zooscope_protocol::cluster::ensemble::{EnsembleMark, MarkKind};

use crate::database::KEEP_MS;

/// If a range has more marks than this, only the newest are returned.
const MAX_MARKS: u32 = 500;
const KINDS: [(MarkKind, &str); 5] = [
    (MarkKind::SlowWrites, "slow_writes"),
    (MarkKind::ZxidElection, "zxid_election"),
    (MarkKind::Election, "election"),
    (MarkKind::Outage, "outage"),
    (MarkKind::ServerOutage, "server_outage"),
];

/// Saves marks, replacing the earlier version of a mark that has been extended. Also deletes the
/// marks that have expired at `retention_time`.
pub(crate) fn save(
    transaction: &Transaction<'_>,
    marks: &[EnsembleMark],
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    let mut insert = transaction
        .prepare("INSERT OR REPLACE INTO mark (since, kind, server, until) VALUES (?, ?, ?, ?)")?;
    for mark in marks {
        let kind = KINDS.iter().find(|(kind, _)| *kind == mark.kind);
        let server = mark.server.as_deref().unwrap_or_default();
        insert.execute(params![
            mark.since.0,
            kind.map(|(_, name)| *name),
            server,
            mark.until.0
        ])?;
    }

    let oldest = retention_time.0.saturating_sub(KEEP_MS);
    transaction.execute("DELETE FROM mark WHERE since < ?1 AND until < ?1", [oldest])?;
    Ok(())
}

/// The marks that overlap a range, the oldest first.
pub(crate) fn read(
    connection: &Connection,
    from: Timestamp,
    to: Timestamp,
) -> rusqlite::Result<Vec<EnsembleMark>> {
    let mut select = connection.prepare(
        "SELECT since, kind, server, until FROM mark WHERE since < ? AND until >= ? ORDER BY since DESC LIMIT ?",
    )?;
    let mut rows = select.query(params![to.0, from.0, MAX_MARKS])?;

    let mut marks = Vec::new();
    while let Some(row) = rows.next()? {
        let name: String = row.get(1)?;
        let Some((kind, _)) = KINDS.iter().find(|(_, known)| *known == name) else {
            continue;
        };

        let server: String = row.get(2)?;
        marks.push(EnsembleMark {
            kind: *kind,
            since: Timestamp(row.get(0)?),
            until: Timestamp(row.get(3)?),
            server: Some(server).filter(|server| !server.is_empty()),
        });
    }

    marks.reverse();
    Ok(marks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::SummaryDatabase;

    #[test]
    fn mark_grows_and_expires() {
        let folder = tempfile::tempdir().unwrap();
        let database = SummaryDatabase::for_tests(folder.path());
        let outage = |until| EnsembleMark {
            kind: MarkKind::Outage,
            since: Timestamp(100),
            until: Timestamp(until),
            server: None,
        };
        let between = |from, to| {
            let marks =
                database.read(|connection| read(connection, Timestamp(from), Timestamp(to)));
            marks.unwrap()
        };

        let marks = [outage(200), outage(300)];
        assert!(database.write(|transaction| save(transaction, &marks, Timestamp(300))));
        assert_eq!(between(0, 150), [outage(300)]);
        assert_eq!(between(250, 900), [outage(300)]);
        assert!(between(301, 900).is_empty());

        assert!(database.write(|transaction| save(transaction, &[], Timestamp(KEEP_MS + 301))));
        assert!(between(0, 900).is_empty());
    }
}
