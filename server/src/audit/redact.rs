//! Masks or truncates znode data in the log, according to `[audit]` in the configuration.

use zooscope_protocol::action::{Batch, Create, ExpectedZnode, Put, SetData};
use zooscope_protocol::api::AuditSnapshot;
use zooscope_protocol::redact::{Masks, Redact as _};
use zooscope_protocol::{AclEntry, Action, Bytes, Plan, Step, ZnodePath};

use super::store::ZnodeSnapshot;
use crate::auth::permission::plan_paths;
use crate::config::Audit;

/// Replaces texts that may contain masked data.
const MASKED: &str = "(masked)";

pub(super) fn redact_snapshot(snapshot: ZnodeSnapshot, config: &Audit) -> AuditSnapshot {
    let ZnodeSnapshot {
        path,
        mut data,
        mut acl,
        stat,
    } = snapshot;
    let masked = is_masked(&path, config);
    let length = data.len();
    data.truncate(if masked { 0 } else { config.data_bytes });

    let truncated = data.len() < length;
    acl.iter_mut().for_each(AclEntry::remove_password_hash);
    AuditSnapshot {
        path,
        data: Bytes(data),
        truncated,
        masked,
        acl,
        stat,
    }
}

/// Truncates data and client names, which were read from data. If a path of the plan is masked, removes them and all sentences.
pub(super) fn redact_plan(mut plan: Plan, config: &Audit) -> Plan {
    plan.remove_password_hashes();
    let masked = plan_paths(&plan)
        .chain([&plan.scope])
        .chain(plan.identities.iter().map(|znode| &znode.path))
        .chain(plan.excluded.iter().map(|znode| &znode.path))
        .any(|path| is_masked(path, config));

    // A multiple of three, so that the base64 text has no padding.
    let data_bytes = if masked {
        0
    } else {
        config.data_bytes.next_multiple_of(3)
    };

    let mask = |text: &mut String| {
        if masked {
            MASKED.clone_into(text);
        }
    };

    // The patterns name every field, so that a new one is not forgotten here.
    let Plan {
        action,
        steps,
        guards,
        warnings,
        effects,
        identities,
        excluded,
        digest: _,
        scope: _,
        confirm: _,
    } = &mut plan;
    truncate_data(action, data_bytes);

    for step in steps {
        match step {
            Step::Create {
                data,
                prefix: _,
                acl_of: _,
                mode: _,
            } => data.0.truncate(data_bytes),
            // The hash of a short secret could be cracked offline.
            Step::SetData {
                sha256,
                path: _,
                version: _,
                size: _,
            }
            | Step::Recreate {
                sha256,
                path: _,
                size: _,
            } => mask(sha256),
            Step::Pin { path: _, czxid: _ }
            | Step::Touch {
                path: _,
                version: _,
            }
            | Step::Delete {
                path: _,
                version: _,
            }
            | Step::RequestRelease {
                path: _,
                version: _,
            }
            | Step::Check {
                path: _,
                version: _,
            }
            | Step::TryLock { path: _ }
            | Step::Move { from: _, prefix: _ }
            | Step::Rename { from: _, path: _ }
            | Step::CreateDirectory { path: _, acl_of: _ }
            | Step::CreateOrigin {
                path: _,
                of: _,
                queue: _,
                prefix: _,
            }
            | Step::SetAcl {
                path: _,
                acl_version: _,
                acl: _,
            } => {}
        }
    }

    let reader = Masks(config.masks.clone());
    guards.redact(&reader);
    warnings.redact(&reader);
    effects.redact(&reader);
    excluded
        .iter_mut()
        .for_each(|znode| znode.refusal.redact(&reader));

    for ExpectedZnode {
        identity,
        path: _,
        czxid: _,
        version: _,
        session: _,
        created: _,
    } in identities
    {
        if let Some(name) = identity {
            name.truncate(name.floor_char_boundary(config.data_bytes));
            mask(name);
        }
    }

    plan
}

fn truncate_data(action: &mut Action, length: usize) {
    match action {
        Action::Create(Create { data, .. })
        | Action::SetData(SetData { data, .. })
        | Action::Put(Put { data, .. }) => data.0.truncate(length),
        Action::Batch(Batch { actions }) => {
            actions
                .iter_mut()
                .for_each(|action| truncate_data(action, length));
        }
        Action::Release(_)
        | Action::Revoke(_)
        | Action::Evict(_)
        | Action::Cure(_)
        | Action::Requeue(_)
        | Action::GiveBack(_)
        | Action::DeadLetter(_)
        | Action::Replay(_)
        | Action::Delete(_)
        | Action::DeleteTree(_)
        | Action::SetAcl(_)
        | Action::Restore(_) => {}
    }
}

fn is_masked(path: &ZnodePath, config: &Audit) -> bool {
    config.masks.iter().any(|mask| mask.covers(path))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::audit::tests::{config, plan};

    #[test]
    fn plan_data_is_truncated_or_masked() {
        for (prefix, excluded, expected) in [
            ("/open/entry-", "/open/a", "MDEyMzQ1"),
            ("/secret/entry-", "/open/a", ""),
            ("/open/entry-", "/secret/a", ""),
        ] {
            let mut plan = json!(plan("/open/x"));
            let data = "MDEyMzQ1Njc4OQ==";
            plan["action"] = json!({"type": "put", "queue": "/open", "data": data});
            plan["steps"] =
                json!([{"op": "create", "prefix": prefix, "data": data, "acl_of": "/open"}]);
            plan["excluded"] = json!([{"path": excluded, "code": "changed", "detail": "a client"}]);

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
