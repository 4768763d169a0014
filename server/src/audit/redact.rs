//! Removes znode data from the log, according to `[audit]` in the configuration: data of masked znodes entirely, other data after its
//! first bytes.

use serde_json::Value;
use zooscope_protocol::api::AuditSnapshot;
use zooscope_protocol::{AclEntry, Bytes, PathPattern, ZnodePath};

use super::store::ZnodeSnapshot;
use crate::config;

/// Replaces texts that may contain masked data.
const MASKED: &str = "(masked)";

#[derive(Debug, Clone)]
pub(super) struct Redactor {
    masks: Vec<PathPattern>,
    data_bytes: usize,
}

impl Redactor {
    pub(super) fn new(config: &config::Audit) -> Self {
        Self { masks: config.masks.clone(), data_bytes: config.data_bytes }
    }

    pub(super) fn plan(&self, mut plan: Value) -> Value {
        let is_masked = !self.masks.is_empty() && self.mentions_masked_path(&plan);
        self.truncate_data(&mut plan, is_masked);
        plan
    }

    pub(super) fn snapshot(&self, snapshot: ZnodeSnapshot) -> AuditSnapshot {
        let ZnodeSnapshot { path, mut data, mut acl, stat } = snapshot;
        let masked = self.is_masked(&path);
        let length = data.len();
        data.truncate(if masked { 0 } else { self.data_bytes });
        let truncated = data.len() < length;
        acl.iter_mut().for_each(AclEntry::remove_password_hash);
        AuditSnapshot { path, data: Bytes(data), truncated, masked, acl, stat }
    }

    fn is_masked(&self, path: &ZnodePath) -> bool {
        self.masks.iter().any(|mask| mask.covers(path))
    }

    fn mentions_masked_path(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => ZnodePath::parse(text).is_ok_and(|path| self.is_masked(&path)),
            // Base64 can look like a path.
            Value::Object(fields) => {
                fields.iter().any(|(key, value)| key != "data" && self.mentions_masked_path(value))
            }
            Value::Array(items) => items.iter().any(|item| self.mentions_masked_path(item)),
            _ => false,
        }
    }

    /// Truncates data and client names, which were read from data. If a path of the plan is masked, removes them and all sentences.
    fn truncate_data(&self, value: &mut Value, is_masked: bool) {
        match value {
            Value::Object(fields) => fields.iter_mut().for_each(|(key, value)| match (key.as_str(), value) {
                ("data", Value::String(base64)) => {
                    // Base64 can be cut after any multiple of four characters.
                    let length = if is_masked { 0 } else { self.data_bytes.div_ceil(3) * 4 };
                    if base64.is_char_boundary(length) {
                        base64.truncate(length);
                    }
                }
                // The hash of a short secret could be cracked offline.
                ("identity" | "sentence" | "sha256", Value::String(text)) if is_masked => {
                    MASKED.clone_into(text);
                }
                ("identity", Value::String(text)) => {
                    text.truncate(text.floor_char_boundary(self.data_bytes));
                }
                (_, value) => self.truncate_data(value, is_masked),
            }),
            Value::Array(items) => items.iter_mut().for_each(|item| self.truncate_data(item, is_masked)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn plan_data_is_truncated_or_masked() {
        let masks = vec![PathPattern::parse("/secret/**").unwrap()];
        let redactor = Redactor::new(&config::Audit { data_bytes: 4, masks, ..config::Audit::default() });
        let redacted = |prefix: &str| {
            let data = "MDEyMzQ1Njc4OQ==";
            let plan = json!({"action": {"data": data}, "steps": [{"prefix": prefix, "data": data}]});
            let plan = redactor.plan(plan);
            (plan["action"]["data"].clone(), plan["steps"][0]["data"].clone())
        };
        assert_eq!(redacted("/open/queue/entry-"), (json!("MDEyMzQ1"), json!("MDEyMzQ1")));
        assert_eq!(redacted("/secret/queue/entry-"), (json!(""), json!("")));
        let plan = json!({"any_new_field": ["/secret/a"], "data": "MDEy"});
        assert_eq!(redactor.plan(plan)["data"], "");
    }
}
