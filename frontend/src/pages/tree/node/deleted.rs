//! The panel for a path that has no znode. It shows when the znode was deleted, its owner and its
//! last value, if the console knows them.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::api::DeletedZnode;
use zooscope_protocol::api::request::DeletedZnodeRequest;

use crate::components::{
    Icon, absence_state, dynamic, local_seconds, nearest_parent_note, section, skeleton,
};
use crate::format::{ZnodeData, escape_invisible};
use crate::panels::znode_data::data_view;
use crate::state::{Load, capabilities, use_request};
use crate::text;

pub(super) fn absence(path: ZnodePath) -> AnyView {
    // A data directory needs no further request, because its logged changes already include the
    // deletion.
    if capabilities().changes {
        return not_found(&path, text::NO_NODE_IN_FILES_BODY);
    }

    let request = DeletedZnodeRequest { path: path.clone() };
    let answer = use_request(move || Some(request.clone()));

    dynamic(move || {
        if answer.with(|load| matches!(load, Load::Pending)) {
            return skeleton(3);
        }

        let deletion = answer.value(|body| body.deletion.clone()).flatten();
        untrack(|| match deletion {
            Some(znode) => deleted(&path, znode),
            None => not_found(&path, text::NO_NODE_BODY),
        })
    })
    .into_any()
}

fn not_found(path: &ZnodePath, body: &'static str) -> AnyView {
    let state = absence_state(Icon::TREE, "Znode not found", body);
    (state, nearest_parent_note(path)).into_any()
}

fn deleted(path: &ZnodePath, znode: DeletedZnode) -> AnyView {
    let at = local_seconds(znode.at);
    let time = match znode.after {
        Some(after) => format!("between {} and {at}", local_seconds(after)),
        None => format!("at {at}"),
    };
    let owner = match (znode.session, znode.client.as_deref().map(escape_invisible)) {
        (Some(session), Some(client)) => format!(" It belonged to {client}, session {session}."),
        (Some(session), None) => format!(" It belonged to session {session}."),
        (None, _) => String::new(),
    };
    let body = format!("It was deleted {time}.{owner}");

    let value = znode.value.map(|value| {
        let data = ZnodeData {
            name: path.name().to_owned(),
            bytes: value.data.0,
            truncated: !value.complete,
            ..ZnodeData::default()
        };
        section(
            "Last known value",
            (),
            data_view(Signal::stored(data), None),
        )
    });

    let state = absence_state(Icon::TREE, "Znode deleted", body);
    (state, nearest_parent_note(path), value).into_any()
}
