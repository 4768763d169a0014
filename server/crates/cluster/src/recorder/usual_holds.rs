//! Saves the last holds of each family of locks in the summary database, so that a restart forgets no evidence.

use rusqlite::{Connection, Transaction, params};
use zooscope_model::{RecentHolds, UsualHolds};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::summary_database::KEEP_MS;

/// Writes what differs from `saved`. Also deletes the families that have not been held since they expired by `retention_time`.
pub(crate) fn save(
    transaction: &Transaction<'_>,
    holds: &UsualHolds,
    saved: &UsualHolds,
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    let mut insert = transaction
        .prepare("INSERT OR REPLACE INTO hold (family, at, durations, longest_ms, earlier_longest_ms, role, known_since) VALUES (?, ?, ?, ?, ?, ?, ?)")?;
    let mut delete = transaction.prepare("DELETE FROM hold WHERE family = ?")?;

    for (family, recent) in holds.changes_since(saved) {
        let Some(RecentHolds {
            at,
            durations_ms,
            longest_ms: [longest_ms, earlier_ms],
            role,
            known_since,
        }) = recent
        else {
            delete.execute([family.as_str()])?;
            continue;
        };

        let durations: Vec<u8> = durations_ms
            .iter()
            .flat_map(|ms| ms.to_be_bytes())
            .collect();
        let role = role
            .as_ref()
            .and_then(|role| serde_json::to_string(role).ok());
        insert.execute(params![
            family.as_str(),
            at.0,
            durations,
            longest_ms,
            earlier_ms,
            role,
            known_since.map(|since| since.0)
        ])?;
    }

    let oldest = retention_time.0.saturating_sub(KEEP_MS);
    transaction.execute("DELETE FROM hold WHERE at < ?", [oldest])?;
    Ok(())
}

pub(crate) fn read(connection: &Connection) -> rusqlite::Result<UsualHolds> {
    let mut select = connection.prepare(
        "SELECT family, at, durations, longest_ms, earlier_longest_ms, role, known_since FROM hold",
    )?;
    let rows = select.query_map([], |row| {
        let family: String = row.get(0)?;
        let durations: Vec<u8> = row.get(2)?;

        let (durations, _) = durations.as_chunks();
        let durations_ms: Vec<u32> = durations.iter().copied().map(u32::from_be_bytes).collect();

        let longest_ms: Option<u32> = row.get(3)?;
        let longest_ms = longest_ms.or(durations_ms.iter().copied().max());
        let role: Option<String> = row.get(5)?;

        let recent = RecentHolds {
            at: Timestamp(row.get(1)?),
            durations_ms,
            longest_ms: [longest_ms.unwrap_or_default(), row.get(4)?],
            role: role.and_then(|role| serde_json::from_str(&role).ok()),
            known_since: row.get::<_, Option<i64>>(6)?.map(Timestamp),
        };
        Ok(ZnodePath::parse(&family)
            .ok()
            .map(|family| (family, recent)))
    })?;

    rows.filter_map(Result::transpose).collect()
}
