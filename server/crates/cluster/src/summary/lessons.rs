//! Saves the *lessons* in the summary database, so that they survive a restart. A lesson is what
//! the model has learned from watching one queue or family of locks, such as how long its holds
//! usually take.

use rusqlite::{Connection, Transaction, params};
use zooscope_model::Lessons;
use zooscope_protocol::{Timestamp, ZnodePath};

/// Writes the lessons that differ from `saved`, and deletes the lessons that have expired at
/// `retention_time`.
pub(crate) fn save(
    transaction: &Transaction<'_>,
    lessons: &Lessons,
    saved: &Lessons,
    retention_time: Timestamp,
) -> rusqlite::Result<()> {
    let mut insert = transaction
        .prepare("INSERT OR REPLACE INTO lesson (path, used_at, record) VALUES (?, ?, ?)")?;
    let mut delete = transaction.prepare("DELETE FROM lesson WHERE path = ?")?;

    for (path, known) in lessons.changes_since(saved) {
        match known {
            Some(known) => insert.execute(params![
                path.as_str(),
                known.used_at.0,
                serde_json::to_string(known).ok()
            ])?,
            None => delete.execute([path.as_str()])?,
        };
    }

    let oldest = retention_time.0.saturating_sub_unsigned(Lessons::KEEP_MS);
    transaction.execute("DELETE FROM lesson WHERE used_at < ?", [oldest])?;
    Ok(())
}

pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Lessons> {
    let mut select = connection.prepare("SELECT path, record FROM lesson")?;
    let rows = select.query_map([], |row| {
        let path = ZnodePath::parse(&row.get::<_, String>(0)?).ok();
        Ok(path.zip(serde_json::from_str(&row.get::<_, String>(1)?).ok()))
    })?;

    rows.filter_map(Result::transpose).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::database::schema::SCHEMA;

    #[test]
    fn upgrade_keeps_holds_roles_and_the_times_of_queues() {
        let connection = Connection::open_in_memory().unwrap();
        let (old, new) = SCHEMA.steps.split_at(9);
        let rows = r#"
            INSERT INTO hold VALUES ('/lock', 1000, x'0000000a0001e240', NULL, 0, '"numbered_lock"', 500);
            INSERT INTO hold VALUES ('/q', 1000, x'', 0, 0, '{"queue":{"claims":null,"is_confirmed":true}}', NULL);
            INSERT INTO hold VALUES ('/q/(pauses)', 900000000, x'00000001', 5, 600000, NULL, NULL);
        "#;
        connection
            .execute_batch(&(old.concat() + rows + &new.concat()))
            .unwrap();

        let lessons = read(&connection).unwrap();
        let all = json!(Vec::from_iter(lessons.changes_since(&Lessons::default())));
        let [lock, queue] = [&all[0][1], &all[1][1]];
        assert_eq!(lock["role"], "numbered_lock");
        assert_eq!(lock["hold"]["recent_ms"], json!([10, 123_456]));
        assert_eq!(lock["hold"]["known_since"], json!(Timestamp(500)));
        assert_eq!(queue["role"]["queue"]["is_confirmed"], true);
        assert_eq!(queue["pause"]["examples"][2]["ms"], 600_000);
    }
}
