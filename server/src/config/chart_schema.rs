//! Tests that the keys in the Helm chart's schema are those that serde accepts. The example file
//! cannot serve as the reference, because it does not repeat keys that several tables share.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::File;

const SCHEMA: &str = include_str!("../../packaging/chart/values.schema.json");
/// The path segment that stands for an item of a list.
const ITEM: &str = "[]";

/// Returns the keys that the table at a path accepts, or nothing if the path does not lead to a
/// struct. They are taken from the error with which serde refuses an unknown key.
fn accepted_keys(path: &[&str]) -> BTreeSet<String> {
    let wrap = |inner, step: &&str| match *step {
        ITEM => json!([inner]),
        key => json!({ key: inner }),
    };
    // The probe is a configuration that has only the unknown key `?`, nested at the path.
    let probe = path.iter().rev().fold(json!({ "?": 0 }), wrap);
    let error = serde_json::from_value::<File>(probe)
        .unwrap_err()
        .to_string();

    // The rest of the error lists the accepted keys in backticks, so every second piece is a key.
    let expected = error.strip_prefix("unknown field `?`").unwrap_or_default();
    expected
        .split('`')
        .skip(1)
        .step_by(2)
        .map(str::to_owned)
        .collect()
}

fn assert_same_keys(root: &Value, schema: &Value, path: &[&str]) {
    let schema = match schema["$ref"].as_str() {
        Some(reference) => root.pointer(reference.trim_start_matches('#')).unwrap(),
        None => schema,
    };

    let accepted = accepted_keys(path);
    // The path leads to no struct, but it may lead to a list of structs, so its items are tried
    // once.
    if accepted.is_empty() {
        if path.last() != Some(&ITEM) {
            assert_same_keys(root, &schema["items"], &[path, &[ITEM]].concat());
        }
        return;
    }

    let place = format!("config.{} in values.schema.json", path.join("."));
    assert_eq!(schema["additionalProperties"], false, "{place}");
    let properties = schema["properties"].as_object().expect(&place);
    assert_eq!(accepted, properties.keys().cloned().collect(), "{place}");

    for (key, property) in properties {
        assert_same_keys(root, property, &[path, &[key.as_str()]].concat());
    }
}

#[test]
fn chart_accepts_exactly_the_keys_of_the_configuration() {
    assert!(accepted_keys(&["cluster", ITEM, "tls"]).contains("ca"));

    let root: Value = serde_json::from_str(SCHEMA).unwrap();
    assert_same_keys(&root, &root["properties"]["config"], &[]);
}
