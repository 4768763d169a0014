//! Masks or truncates znode data in the log, according to `[audit]` in the configuration.

use zooscope_changes::ZnodeSnapshot;
use zooscope_protocol::access::redact::{Masks, Redact as _};
use zooscope_protocol::action::audit::AuditSnapshot;
use zooscope_protocol::{AclEntry, Bytes, Plan};

use crate::config::Audit;

pub(super) fn redact_snapshot(snapshot: ZnodeSnapshot, config: &Audit) -> AuditSnapshot {
    let ZnodeSnapshot {
        path,
        data,
        acl,
        stat,
        ..
    } = snapshot;
    let masked = config.masks.iter().any(|mask| mask.covers(&path));
    let is_null = data.is_none() && !masked;

    let mut data = data.unwrap_or_default();
    let length = data.len();
    data.truncate(if masked { 0 } else { config.data_bytes });
    let truncated = data.len() < length;

    let mut acl = acl.to_vec();
    acl.iter_mut().for_each(AclEntry::remove_password_hash);
    AuditSnapshot {
        path,
        data: Bytes(data),
        is_null,
        truncated,
        masked,
        acl,
        stat,
    }
}

/// Removes masked data, and truncates other data and the names of clients.
pub(super) fn redact_plan(mut plan: Plan, config: &Audit) -> Plan {
    plan.work.preview = None;
    plan.work.remove_password_hashes();
    plan.redact(&Masks(config.masks.clone()));

    // The length is rounded up to a multiple of three, so that the base64 text has no padding.
    plan.work
        .truncate_data(config.data_bytes.next_multiple_of(3));

    let names = plan
        .work
        .identities
        .iter_mut()
        .filter_map(|znode| znode.identity.as_mut());
    for name in names {
        name.truncate(name.floor_char_boundary(config.data_bytes));
    }

    plan
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::audit::tests::{config, plan};

    #[test]
    fn plan_data_is_truncated_or_masked() {
        for (prefix, expected) in [("/open/entry-", "MDEyMzQ1"), ("/secret/entry-", "")] {
            let mut plan = json!(plan("/open/x"));
            let data = "MDEyMzQ1Njc4OQ==";
            plan["action"] = json!({"type": "put", "queue": "/open", "data": data});
            plan["steps"] =
                json!([{"op": "create", "prefix": prefix, "data": data, "acl_of": "/open"}]);

            let plan = json!(redact_plan(
                from_value(plan).unwrap(),
                &Audit {
                    data_bytes: 4,
                    ..config()
                }
            ));
            assert_eq!(plan["action"]["data"], expected);
            assert_eq!(plan["steps"][0]["data"], expected);
        }
    }
}
