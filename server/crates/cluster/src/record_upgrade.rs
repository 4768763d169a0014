//! Upgrades saved incidents, alerts and notifications that have the former name of a field, or one
//! of the three finding types that were merged into `held_long`.

use serde_json::{Value, json};
use zooscope_protocol::finding::holds::HoldStart;
use zooscope_protocol::{FindingCode, Timestamp};

/// The codes that now stand for [`FindingCode::HeldLong`].
const MERGED_TYPES: [&str; 3] = ["contenders_give_up", "overdue_hold", "self_wait"];

/// The names of fields and variants in a data folder of layout 5, each with its current name.
const RENAMED_FIELDS: [(&str, &str); 5] = [
    ("culprits", "blockers"),
    ("cure", "fix"),
    ("has_cure", "has_fix"),
    ("other_system", "other_application"),
    ("system", "application"),
];

/// Converts the old fields and findings anywhere in saved JSON. Facts are converted instead
/// of dropped, because masks are applied to facts.
pub fn upgrade_findings(json: &mut Value) {
    upgrade(json, &json!(Timestamp::default()));
}

/// Converts a JSON value recursively. `since` is the start time of the nearest enclosing record.
fn upgrade(json: &mut Value, since: &Value) {
    let since = json.get("since").unwrap_or(since).clone();

    if let Some(fields) = json.as_object_mut() {
        for (old, new) in RENAMED_FIELDS {
            let renamed = fields.remove(old).map(|value| (new.to_owned(), value));
            fields.extend(renamed);
        }
        if fields.contains_key("held_s") && fields.get("is_exact") == Some(&json!(true)) {
            fields.insert("start".to_owned(), json!(HoldStart::Acquired));
        }
    }

    if let Some(code) = MERGED_TYPES.into_iter().find(|code| json["code"] == *code) {
        json["code"] = json!(FindingCode::HeldLong);
        if json["fact"][code].is_object() {
            let hold = long_hold(&json["fact"][code], &json["about"]["lock"], &since);
            json["fact"] = json!({"held_long": {"hold": hold}});
        }
    }

    match json {
        Value::Array(items) => items.iter_mut().for_each(|item| upgrade(item, &since)),
        Value::Object(fields) => fields.values_mut().for_each(|field| upgrade(field, &since)),
        _ => {}
    }
}

/// Builds the JSON of a long hold from the fact of an old finding. The old types differ in their
/// fields: they have a whole `hold`, only a `holder`, or only the client that waits for itself.
fn long_hold(fact: &Value, lock: &Value, since: &Value) -> Value {
    if let Some(mut hold) = fact.get("hold").filter(|hold| hold.is_object()).cloned() {
        hold["demand"] = json!("unknown");
        return hold;
    }
    if let Some(holder) = fact.get("holder") {
        return json!({"lock": lock, "holder": holder, "since": fact["since"], "start": "oldest", "waiter_count": 0, "demand": "attempts"});
    }

    let client = fact
        .get("client")
        .filter(|client| client.is_object())
        .cloned();
    let holder =
        client.unwrap_or_else(|| json!({"znode": fact["waiter"], "session": fact["session"]}));
    json!({"lock": lock, "holder": holder, "since": since, "start": "oldest", "waiter_count": 1, "has_own_waiters": true})
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Finding;

    use super::*;
    use crate::IncidentRecord;

    #[test]
    fn incident_of_layout_5_keeps_its_finding() {
        let holder = json!({"znode": "/l/a", "session": "0x07"});
        let since = Timestamp(60_000);
        let hold = json!({"lock": "/l", "holder": holder, "since": since, "is_exact": true, "held_s": 480, "waiter_count": 7});
        let finding = json!({"code": "held_long", "sentence": "", "fact": {"held_long": {"hold": hold}}, "severity": "warn", "about": {"lock": "/l"}, "members": []});
        let harm = json!({"level": "warn", "blocked": 7});
        let mut record = json!({"id": 1, "finding": finding, "since": since, "sessions": [], "symptoms": [], "clients": [], "harm": harm, "culprits": []});
        upgrade_findings(&mut record);

        let record: IncidentRecord = serde_json::from_value(record).unwrap();
        let hold = record.finding.long_hold().unwrap();
        assert_eq!((hold.waiter_count, hold.start), (7, HoldStart::Acquired));
    }

    #[test]
    fn merged_findings_keep_their_holder_and_their_meaning() {
        let holder = json!({"znode": "/l/a", "session": "0x07"});
        let since = Timestamp(60_000);
        let hold = json!({"lock": "/l", "holder": holder, "since": since, "waiter_count": 0});

        for (code, fact, words) in [
            (
                "contenders_give_up",
                json!({"holder": holder, "since": since}),
                "giving up",
            ),
            ("overdue_hold", json!({"hold": hold}), "cannot be seen"),
            (
                "self_wait",
                json!({"session": "0x07", "client": null, "waiter": "/l/b"}),
                "own session",
            ),
        ] {
            let finding = json!({"code": code, "sentence": "", "fact": {code: fact}, "severity": "warn", "about": {"lock": "/l"}, "members": []});
            let mut record = json!({"since": since, "symptoms": [finding]});
            upgrade_findings(&mut record);

            let finding: Finding = serde_json::from_value(record["symptoms"][0].take()).unwrap();
            let hold = finding.long_hold().unwrap();
            assert_eq!(hold.since, since);
            assert!(finding.statement.to_string().contains(words), "{finding:?}");
        }
    }
}
