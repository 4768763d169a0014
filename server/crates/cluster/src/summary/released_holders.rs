//! Saves the holders whose znodes an operator has deleted, and whose sessions may still exist. Such
//! a client may still believe that it holds the lock, which the console reports as a problem.
//! Saving the holders in the summary database keeps that problem open across a restart of the
//! console.

use rusqlite::{Connection, Transaction};
use zooscope_model::ReleasedHolder;
use zooscope_protocol::access::redact::Masks;

/// Replaces the saved holders. Names from masked znodes are left out.
pub(crate) fn save(
    transaction: &Transaction<'_>,
    holders: &[ReleasedHolder],
    masks: &Masks,
) -> rusqlite::Result<()> {
    transaction.execute("DELETE FROM released", [])?;

    let mut insert = transaction.prepare("INSERT INTO released (holder) VALUES (?)")?;
    for holder in holders {
        let mut holder = holder.clone();
        holder
            .name_sources
            .redact_name(&mut holder.name, &holder.znode, masks);

        let json = serde_json::to_string(&holder)
            .map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))?;
        insert.execute([json])?;
    }

    Ok(())
}

/// Reads the released holders, the oldest first. Their sessions count as not listed by any server
/// until the next session report arrives.
pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Vec<ReleasedHolder>> {
    let mut select = connection.prepare("SELECT holder FROM released ORDER BY id")?;
    let rows = select.query_map([], |row| {
        let json: String = row.get(0)?;
        let holder = serde_json::from_str(&json)
            .inspect_err(|error| tracing::warn!(%error, "a released holder cannot be read"));

        Ok(holder.ok().map(|holder| ReleasedHolder {
            is_listed: false,
            ..holder
        }))
    })?;

    rows.filter_map(Result::transpose).collect()
}
