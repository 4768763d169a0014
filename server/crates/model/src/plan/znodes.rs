//! Creating a znode, and replacing its data.

use serde::de::IgnoredAny;
use sha2::{Digest as _, Sha256};
use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::action::{Create, CreateMode, Effect, Guard, SetData, Warning};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::{Refusal, Step, ZnodePath};

use super::checks::{
    current_znode, data_size, expected_znode, identity_guards, target, watchers_effect,
};
use super::draft::Draft;
use super::protection::{check_change, check_new_child, check_new_path};
use crate::recognize::holders::HolderRule;
use crate::saturating_u32;
use crate::state::ClusterState;
use crate::tree::{Tree, Znode};

pub(super) fn set_data(state: &ClusterState, action: &SetData) -> Result<Draft, Refusal> {
    let path = &action.target.path;
    let data = action.data.0.as_slice();
    check_size(data)?;

    let znode = current_znode(state, &action.target)?;
    let mut warnings = check_change(state, path)?;
    warnings.extend(checked_data_warning(state, path));

    // The mirror truncates long data, so for such data only the executor can tell whether it is
    // unchanged.
    if znode.data() == data && znode.has_whole_data() {
        return Err(ZnodeRefusal::DataUnchanged { path: path.into() }.into());
    }

    if is_json(znode.data(), znode.has_whole_data()) && !is_json(data, true) {
        warnings.push(Warning::InvalidJson);
    }
    warnings.extend(size_warning(path, data.len()));

    let old_size = data_size(znode);
    let new_size = saturating_u32(data.len());
    let mut effects = vec![Effect::DataReplaced { old_size, new_size }];
    effects.extend(watchers_effect(state, |watched| watched == path));

    let draft = replace_data(path, znode, hex::encode(Sha256::digest(data)), new_size);

    Ok(Draft {
        warnings,
        effects,
        ..draft
    })
}

/// Creates the draft that writes data with this hash and size, provided that the znode has not
/// changed by then.
fn replace_data(path: &ZnodePath, znode: &Znode, sha256: String, size: u32) -> Draft {
    Draft {
        steps: vec![Step::SetData {
            path: path.clone(),
            version: znode.stat().version,
            sha256,
            size,
        }],
        guards: identity_guards(&target(path.clone(), znode)),
        identities: vec![expected_znode(path, znode)],
        ..Draft::for_znode(path)
    }
}

pub(super) fn create(state: &ClusterState, action: &Create) -> Result<Draft, Refusal> {
    let Create { path, data, mode } = action;
    check_new_path(path)?;
    check_size(&data.0)?;
    if path.depth() > Tree::MAX_DEPTH {
        return Err(ZnodeRefusal::PathTooDeep {
            max_depth: saturating_u32(Tree::MAX_DEPTH),
        }
        .into());
    }

    let is_sequential = *mode == CreateMode::Sequential;
    if !is_sequential && state.tree.get(path).is_some() {
        return Err(ZnodeRefusal::PathExists { path: path.into() }.into());
    }

    let missing = state.tree.missing_ancestors(path);
    let parent = missing.first().unwrap_or(path).parent().unwrap_or_default();
    if let Some(session) = state
        .tree
        .get(&parent)
        .and_then(|parent| parent.stat().owner())
    {
        return Err(ZnodeRefusal::EphemeralParent {
            parent: parent.into(),
            session,
        }
        .into());
    }

    let mut warnings = check_new_child(state, &parent, path)?;
    warnings.extend(size_warning(path, data.0.len()));

    let mut effects = vec![Effect::ZnodeCreated {
        size: saturating_u32(data.0.len()),
        acl_of: FactPath::from(&parent),
    }];

    if let Some(parent) = missing.last() {
        effects.push(Effect::CreatesParents {
            parent: parent.into(),
            count: saturating_u32(missing.len()),
        });
    }

    check_ttl(*mode)?;
    if !mode.is_persistent() {
        effects.push(Effect::Lifetime { mode: *mode });
    }
    if matches!(mode, CreateMode::Ttl(_)) {
        warnings.push(Warning::TtlNeedsExtendedTypes);
    }

    let directories = missing.into_iter().map(|path| Step::CreateDirectory {
        path,
        acl_of: parent.clone(),
    });
    let mut steps: Vec<Step> = directories.collect();
    steps.push(Step::Create {
        prefix: path.clone(),
        data: data.clone(),
        acl_of: parent.clone(),
        mode: *mode,
    });

    let guard = Guard::NameIsFree { path: path.into() };
    Ok(Draft {
        steps,
        guards: if is_sequential {
            Vec::new()
        } else {
            vec![guard]
        },
        warnings,
        effects,
        ..Draft::for_znode(path)
    })
}

fn check_ttl(mode: CreateMode) -> Result<(), Refusal> {
    match mode {
        CreateMode::Ttl(millis) if !(1..=CreateMode::MAX_TTL_MS).contains(&millis) => {
            Err(ZnodeRefusal::BadTtl.into())
        }
        _ => Ok(()),
    }
}

/// Returns the warning for replacing data that a client library checks. The data of lock and queue
/// members is protected separately.
pub fn checked_data_warning(state: &ClusterState, path: &ZnodePath) -> Option<Warning> {
    let has_limit = state.lock(path)?.rule == HolderRule::KazooSemaphore;
    has_limit.then(|| Warning::SemaphoreLimit {
        semaphore: path.into(),
    })
}

/// The warning for new data that a server with the default limit may refuse. `size` is in bytes.
pub fn size_warning(path: &ZnodePath, size: usize) -> Option<Warning> {
    (size > SetData::DEFAULT_MAX_DATA).then(|| Warning::AboveDefaultMaxbuffer {
        path: path.into(),
        size: saturating_u32(size),
    })
}

fn check_size(data: &[u8]) -> Result<(), Refusal> {
    if data.len() <= SetData::MAX_DATA {
        return Ok(());
    }

    Err(ZnodeRefusal::NewDataTooLarge {
        size: saturating_u32(data.len()),
    }
    .into())
}

/// Whether data is a JSON object or array. If the data is truncated, only the known part is
/// checked.
fn is_json(data: &[u8], is_whole: bool) -> bool {
    let is_container = matches!(data.trim_ascii_start().first(), Some(b'{' | b'['));
    is_container
        && match serde_json::from_slice::<IgnoredAny>(data) {
            Ok(_) => true,
            Err(error) => !is_whole && error.is_eof(),
        }
}
