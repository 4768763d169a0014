//! Reads entries of the first format, which had other names and kept some facts only in the English `detail`.
//!
//! No other code reads a sentence. The stored rows never change, because their hashes cover them.

use rusqlite::Row;
use rusqlite::types::ValueRef;
use serde_json::{Map, Value, json};
use zooscope_protocol::action::PromptCode;
use zooscope_protocol::audit::{AuditEntry, AuditKind, AuditPhase};

/// The earlier formats end with the columns `images` and `fact`.
const COLUMN_COUNTS: [usize; 2] = [21, 25];

const NO_MARKER_DETAIL: &str = "without a marker: the console may not write below /zooscope/ops";
const JOB_DETAIL_PREFIX: &str = "part of the bulk job ";

/// The old and the new `op` of steps.
const RENAMED_STEPS: [(&str, &str); 3] = [
    ("ask", "request_release"),
    ("directory", "create_directory"),
    ("origin", "create_origin"),
];

/// The part of an entry's columns that its hash covers: those of the oldest format that has room for all of its values. So values
/// in newer columns can be neither added nor removed.
pub(super) fn hashed_values<'a, 'b>(values: &'a [ValueRef<'b>]) -> &'a [ValueRef<'b>] {
    let is_enough = |count: &usize| {
        values[*count..]
            .iter()
            .all(|value| *value == ValueRef::Null)
    };
    let count = COLUMN_COUNTS.into_iter().find(is_enough);
    &values[..count.unwrap_or(values.len())]
}

/// The action that a `restore` names in its plan. Entries had no column for it at first.
pub(super) fn undone_action(entry: &AuditEntry) -> Option<String> {
    let plan = entry
        .plan
        .as_ref()
        .filter(|_| entry.kind == AuditKind::Restore)?;
    Some(plan["action"]["audit_id"].as_str()?.to_owned())
}

/// Gives an entry today's names and fields.
pub(super) fn upgrade(entry: &mut AuditEntry, row: &Row<'_>) -> rusqlite::Result<()> {
    if row.get::<_, String>("phase")? == "image" {
        entry.phase = AuditPhase::Snapshot;
    }

    let Some(Value::Object(plan)) = &mut entry.plan else {
        return Ok(());
    };
    upgrade_plan(plan);

    let detail: Option<String> = row.get("detail")?;
    let detail = detail.unwrap_or_default();
    let lacks_marker = detail == NO_MARKER_DETAIL;

    entry.has_marker = Some(!lacks_marker && !replaces_acls(plan));
    entry.job = detail.strip_prefix(JOB_DETAIL_PREFIX).map(str::to_owned);
    if lacks_marker || entry.job.is_some() {
        entry.detail = None;
    }
    Ok(())
}

fn upgrade_plan(plan: &mut Map<String, Value>) {
    if let Some(scope) = plan.remove("subject") {
        plan.insert("scope".to_owned(), scope);
    }

    rename(plan, "steps", "op", &RENAMED_STEPS);
    rename(plan, "warnings", "code", &[("hands_off", "protection")]);

    let prompt = plan
        .get_mut("confirm")
        .and_then(|confirm| confirm.get_mut("what"));
    if let Some(prompt) = prompt.filter(|prompt| prompt.is_string()) {
        *prompt = json!({"code": PromptCode::Unknown, "sentence": prompt.take()});
    }
}

/// Replaces old names in one field of each object of a list.
fn rename(plan: &mut Map<String, Value>, list: &str, field: &str, names: &[(&str, &str)]) {
    let objects = plan.get_mut(list).and_then(Value::as_array_mut);
    let values = objects
        .into_iter()
        .flatten()
        .filter_map(|object| object.get_mut(field));

    for value in values {
        if let Some((_, new)) = names.iter().find(|(old, _)| value.as_str() == Some(*old)) {
            *value = (*new).into();
        }
    }
}

fn replaces_acls(plan: &Map<String, Value>) -> bool {
    let steps = plan.get("steps").and_then(Value::as_array);
    steps
        .into_iter()
        .flatten()
        .any(|step| step["op"] == "set_acl")
}

/// The `detail` of the intents of a bulk job.
pub(super) fn job_detail(job: &str) -> String {
    format!("{JOB_DETAIL_PREFIX}{job}")
}

/// The `detail` of the entry that confirms an anchor.
pub(super) fn archive_detail(seq: u64, hash: &[u8], file: &str) -> String {
    let hash = hex::encode(hash);
    format!("entries up to {seq}, whose hash is {hash}, are in `{file}`")
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::action::WarningCode;
    use zooscope_protocol::{Plan, Step};

    use super::*;

    #[test]
    fn old_plan_is_read_with_new_names() {
        let stored = r#"{
            "digest": "d", "action": {"type": "restore", "audit_id": "1"}, "subject": "/a", "identities": [],
            "steps": [
                {"op": "ask", "path": "/a/b", "version": 0},
                {"op": "directory", "path": "/d", "acl_of": "/a"},
                {"op": "origin", "path": "/d/origin", "of": "/a/b", "queue": "/a", "prefix": "/a/b-"}
            ],
            "guards": [{"code": "name_is_free", "sentence": "Free."}],
            "warnings": [{"code": "hands_off", "sentence": "Kafka."}],
            "effects": [{"code": "is_restored", "sentence": "Back."}],
            "confirm": {"what": "the name", "expected": "a"},
            "excluded": [{"path": "/a/b", "code": "changed", "detail": "gone"}]
        }"#;
        let mut plan = serde_json::from_str(stored).unwrap();
        upgrade_plan(&mut plan);

        let plan: Plan = serde_json::from_value(Value::Object(plan)).unwrap();
        assert_eq!(plan.scope.as_str(), "/a");
        assert!(matches!(plan.work.steps[0], Step::RequestRelease { .. }));
        assert_eq!(plan.warnings[0].code(), WarningCode::Protection);
        assert_eq!(plan.effects[0].to_string(), "Back.");
        assert_eq!(plan.confirm.what.to_string(), "the name");
    }
}
