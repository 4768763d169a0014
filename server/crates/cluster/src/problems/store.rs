//! Saves incidents and alerts in the summary database, in one transaction and without masked data.

use rusqlite::{Connection, Transaction, params};
use serde::Serialize;
use serde::de::DeserializeOwned;
use zooscope_protocol::access::redact::Masks;

use super::alerts::{AlertRecord, Alerts};
use super::incident_record::IncidentRecord;
use super::incidents::Incidents;
use crate::record_upgrade::upgrade_findings;

/// The unsaved incidents and alerts, by id. `None` stands for a record that was removed.
#[derive(Debug)]
pub(super) struct Changes {
    incidents: Vec<(u64, Option<IncidentRecord>)>,
    alerts: Vec<(u64, Option<AlertRecord>)>,
}

impl Changes {
    pub(super) fn take(incidents: &mut Incidents, alerts: &mut Alerts, masks: &Masks) -> Self {
        let incident_ids = std::mem::take(&mut incidents.unsaved);
        let alert_ids = std::mem::take(&mut alerts.unsaved);
        let incident = |id| {
            (
                id,
                incidents.get(id).and_then(|record| record.redacted(masks)),
            )
        };
        let alert = |id| (id, alerts.get(id).map(|record| record.redacted(masks)));

        Self {
            incidents: incident_ids.into_iter().map(incident).collect(),
            alerts: alert_ids.into_iter().map(alert).collect(),
        }
    }

    /// Marks these changes as unsaved again after a failed write.
    pub(super) fn put_back(self, incidents: &mut Incidents, alerts: &mut Alerts) {
        incidents
            .unsaved
            .extend(self.incidents.iter().map(|(id, _)| id));
        alerts.unsaved.extend(self.alerts.iter().map(|(id, _)| id));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.incidents.is_empty() && self.alerts.is_empty()
    }

    pub(super) fn save(&self, transaction: &Transaction<'_>) -> rusqlite::Result<()> {
        save(transaction, "incident", &self.incidents)?;
        save(transaction, "alert", &self.alerts)
    }
}

fn save(
    transaction: &Transaction<'_>,
    table: &str,
    records: &[(u64, Option<impl Serialize>)],
) -> rusqlite::Result<()> {
    for (id, record) in records {
        let id = id.cast_signed();
        let Some(record) = record else {
            transaction.execute(&format!("DELETE FROM {table} WHERE id = ?"), [id])?;
            continue;
        };

        let json = serde_json::to_string(record)
            .map_err(|error| rusqlite::Error::ToSqlConversionFailure(Box::new(error)))?;
        let sql = format!("INSERT OR REPLACE INTO {table} (id, record) VALUES (?, ?)");
        transaction.execute(&sql, params![id, json])?;
    }

    Ok(())
}

pub(super) fn read(
    connection: &Connection,
) -> rusqlite::Result<(Vec<IncidentRecord>, Vec<AlertRecord>)> {
    Ok((
        read_table(connection, "incident")?,
        read_table(connection, "alert")?,
    ))
}

fn read_table<T: DeserializeOwned>(
    connection: &Connection,
    table: &str,
) -> rusqlite::Result<Vec<T>> {
    let mut statement = connection.prepare(&format!("SELECT record FROM {table} ORDER BY id"))?;
    let records = statement.query_map([], |row| row.get::<_, String>(0))?;

    let parse = |text: String| {
        parse_record(&text)
            .inspect_err(|error| tracing::warn!(%error, "an {table} cannot be read"))
            .ok()
    };
    records
        .filter_map(|text| text.map(parse).transpose())
        .collect()
}

fn parse_record<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text).or_else(|_| {
        let mut json = serde_json::from_str(text)?;
        upgrade_findings(&mut json);
        serde_json::from_value(json)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use zooscope_protocol::fact::Statement;
    use zooscope_protocol::{Finding, FindingCode, FindingScope, Severity, Timestamp};

    use super::*;
    use crate::database::schema::ALERTS;
    use crate::problems::alerts::AlertState;

    #[test]
    fn upgrade_keeps_the_alerts_of_incidents() {
        let connection = Connection::open_in_memory().unwrap();
        connection
            .execute_batch("CREATE TABLE incident (id INTEGER PRIMARY KEY, record TEXT)")
            .unwrap();

        let statement = Statement::without_fact(FindingCode::EnsembleDown, String::new());
        let finding = Finding {
            statement,
            severity: Severity::Warn,
            about: FindingScope::Ensemble,
            members: Vec::new(),
            note: None,
        };
        let end = Timestamp(5_000);
        for mut record in [
            json!({"announced": "warn", "until": end}),
            json!({"announced": "warn", "until": end}),
            json!({"announced": "critical", "announced_as": 2, "until": end, "is_resolution_withheld": true}),
            json!({"announced": "warn", "muted_until": end}),
            json!({"muted_until": end}),
            json!({"until": end}),
            json!({}),
        ] {
            record["finding"] = json!(finding);
            record["announced_findings"] = json!([finding]);
            record["is_flapping"] = json!(true);
            connection
                .execute(
                    "INSERT INTO incident (record) VALUES (?)",
                    [record.to_string()],
                )
                .unwrap();
        }
        connection
            .execute_batch("INSERT INTO incident (record) VALUES ('damaged')")
            .unwrap();
        connection.execute_batch(ALERTS).unwrap();

        let mut select = connection.prepare("SELECT record FROM alert").unwrap();
        let alerts = select.query_map([], |row| {
            let alert: AlertRecord = serde_json::from_str(&row.get::<_, String>(0)?).unwrap();
            assert!(alert.is_flapping && alert.findings == [finding.clone()]);
            Ok((alert.id, alert.incident, alert.severity, alert.state))
        });
        assert_eq!(
            Vec::from_iter(alerts.unwrap().map(Result::unwrap)),
            [
                (1, 1, Severity::Warn, AlertState::Ended { at: end }),
                (2, 3, Severity::Critical, AlertState::Cooling),
                (4, 4, Severity::Warn, AlertState::Firing),
                (7, 7, Severity::Warn, AlertState::Firing),
            ]
        );
    }
}
