//! Stores the names of clients once for all sums, and shows each reader the name or only the host.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use rusqlite::{Connection, OptionalExtension as _, params};
use zooscope_model::sums::{ClientKey, ClientName, column_start};
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::levels::HOUR_MS;
use super::stored::{decode, encode};
use crate::database::KEEP_MS;

/// Returns the id of a client's row, which is created if necessary. The hour of its last use is
/// stored, so that [`delete_unused`] can expire it.
pub(super) fn client_id(
    database: &Connection,
    client: &ClientKey,
    used_at: Timestamp,
) -> rusqlite::Result<i64> {
    let sql = "INSERT INTO client (key, used_at) VALUES (?, ?)
               ON CONFLICT (key) DO UPDATE SET used_at = max(used_at, excluded.used_at) RETURNING id";
    let hour = column_start(used_at, HOUR_MS.cast_unsigned());
    (database.prepare_cached(sql)?).query_row(params![encode(client), hour.0], |row| row.get(0))
}

/// Deletes the clients that were last seen before the oldest column that may name them. The newest
/// row stays, because SQLite would give its id to the next client.
pub(super) fn delete_unused(database: &Connection, now: Timestamp) -> rusqlite::Result<()> {
    let sql = "DELETE FROM client WHERE used_at < ? AND id < (SELECT max(id) FROM client)";
    database.execute(sql, [now.0 - KEEP_MS - 2 * HOUR_MS])?;
    Ok(())
}

/// The labels under which one reader sees the stored clients.
#[derive(Debug, Default)]
pub(super) struct ClientLabels {
    /// The name and the host of each client. The name is omitted unless the reader may see the data
    /// from which it was derived.
    labels: HashMap<i64, [Option<ClientName>; 2]>,
    /// The znodes from which each visible name was derived.
    pub(super) sources: BTreeMap<ClientName, BTreeSet<ZnodePath>>,
}

impl ClientLabels {
    /// Reads the clients that have not been read yet.
    pub(super) fn load<'a>(
        &mut self,
        database: &Connection,
        ids: impl Iterator<Item = &'a i64>,
        reader: &dyn Reader,
    ) -> rusqlite::Result<()> {
        for id in ids {
            let Entry::Vacant(unknown) = self.labels.entry(*id) else {
                continue;
            };
            let mut select = database.prepare_cached("SELECT key FROM client WHERE id = ?")?;
            let key = select.query_row([id], |row| decode::<ClientKey>(row, 0));
            let key = key.optional()?.unwrap_or_default();

            let is_visible = key.sources.iter().all(|top| reader.can_see_all_data(top));
            let name = key.name.filter(|_| is_visible).map(ClientName::from);
            if let Some(name) = &name {
                let sources = self.sources.entry(name.clone()).or_default();
                sources.extend(key.sources);
            }
            unknown.insert([name, key.host.map(ClientName::from)]);
        }
        Ok(())
    }

    /// Returns the host of each loaded name. Of several hosts, the one that was stored last wins.
    pub(super) fn hosts(&self) -> BTreeMap<ClientName, ClientName> {
        let by_id = BTreeMap::from_iter(&self.labels).into_values();
        by_id
            .filter_map(|[name, host]| name.clone().zip(host.clone()))
            .collect()
    }

    /// Returns the name of a loaded client, or else its host. `shows_names` says whether the reader
    /// may see all data of the lock or queue.
    pub(super) fn get(&self, id: i64, shows_names: bool) -> Option<ClientName> {
        let [name, host] = self.labels.get(&id)?;
        let name = name.as_ref().filter(|_| shows_names);
        name.or(host.as_ref()).cloned()
    }
}
