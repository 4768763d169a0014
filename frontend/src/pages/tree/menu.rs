//! The actions on one znode, each with the reason why it is disabled.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::{Action, Node, Permission, Target, View, ZnodePath};

use super::{TreeDialog, TreeDialogs};
use crate::browser::after_dialog_closes;
use crate::components::{Icon, dialog_head, icon, menu_choice, modal, path_text, write_clipboard};
use crate::state::{ClusterState, Reviews, expected_node, use_view};

pub(super) fn menu_button(tabindex: &'static str, open: impl Fn() + 'static) -> AnyView {
    view! {
        <button
            type="button"
            class="icon-button small"
            tabindex=tabindex
            aria-label="Actions"
            title="Actions (Shift+F10)"
            aria-haspopup="dialog"
            data-testid="znode-menu-button"
            on:click=move |event| {
                event.stop_propagation();
                open();
            }
        >
            {icon(Icon::MORE)}
        </button>
    }
    .into_any()
}

pub(super) fn menu_dialog(dialogs: TreeDialogs, path: String) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let cluster = expect_context::<ClusterState>();
    let Ok(znode) = ZnodePath::parse(&path) else {
        return ().into_any();
    };

    let view = use_view(move || View::Node {
        path: znode.clone(),
    });
    let node = view.select(|node: &Option<Box<Node>>| node.as_deref().cloned());
    let title = view! { <h2 class="mono">{path_text(&path)}</h2> };
    let path = StoredValue::new(path);
    let close = move || dialogs.set(None);

    let disabled_reason =
        move |permission: Permission, own_reason: fn(&Node) -> Option<&'static str>| {
            Memo::new(move |_| {
                let common_reason = cluster.action_disabled_reason(&path.read_value(), permission);
                let own_reason = || match &*node.read() {
                    Some(node) => own_reason(node),
                    None if view.is_ready() => Some("This znode does not exist."),
                    None => Some("Loading…"),
                };
                common_reason.or_else(|| own_reason().map(str::to_owned))
            })
        };

    let ephemeral = |node: &Node| {
        node.stat
            .owner()
            .map(|_| "Ephemeral znodes cannot have children.")
    };

    let has_children = |node: &Node| (node.stat.num_children > 0).then_some("It has children.");
    let is_empty = |node: &Node| (node.stat.num_children == 0).then_some("It has no children.");

    let cannot_create = disabled_reason(Permission::Create, ephemeral);
    let cannot_delete = disabled_reason(Permission::Delete, has_children);
    let cannot_delete_tree = disabled_reason(Permission::Delete, is_empty);

    let create = move || {
        let parent = path.get_value();
        close();
        after_dialog_closes(move || dialogs.set(Some(TreeDialog::Create(parent))));
    };

    let export = move || {
        let Ok(path) = ZnodePath::parse(&path.read_value()) else {
            return;
        };
        close();
        after_dialog_closes(move || dialogs.set(Some(TreeDialog::Export(path))));
    };

    let copy = move || {
        spawn_local(async move {
            write_clipboard(&path.get_value()).await;
            close();
        });
    };

    let review = move |action: fn(Target) -> Action| {
        move || {
            let Some(seen) = node.read_untracked().as_ref().map(expected_node) else {
                return;
            };
            close();
            reviews.start_next(seen.path.clone(), action(seen.target()), Some(seen));
        }
    };

    let content = view! {
        <div class="card">
            {dialog_head(title, close)}
            <div class="item-choices">
                {menu_choice("znode-create", "New child znode…", cannot_create, create)}
                {menu_choice("znode-copy", "Copy path", Memo::new(|_| None), copy)}
                {menu_choice("znode-export", "Export…", Memo::new(|_| None), export)}
                {menu_choice("znode-delete", "Delete…", cannot_delete, review(Action::Delete))}
                {menu_choice("znode-delete-tree", "Delete subtree…", cannot_delete_tree, review(Action::DeleteTree))}
            </div>
        </div>
    };

    modal("ask", "Actions", "znode-menu", close, content)
}
