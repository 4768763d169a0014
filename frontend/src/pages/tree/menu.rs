//! The actions on one znode, each with the reason why it is disabled.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::tree::compare::TreeSource;
use zooscope_protocol::{Action, ActionKind, Node, Permission, Target, ZnodePath};

use super::{TreeDialog, TreeDialogs};
use crate::browser::{after_dialog_closes, focus_clicked_button};
use crate::components::{
    Icon, Point, SettingDialog, SettingStart, card_dialog, dynamic, icon, is_too_long, menu_choice,
    popup_menu_at, too_long_state, write_clipboard,
};
use crate::router::{Page, Router};
use crate::state::{
    ClusterState, Permissions, Reviews, TransferDraft, expected_node, shows_files, use_view, views,
};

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
                focus_clicked_button(&event);
                open();
            }
        >
            {icon(Icon::MORE)}
        </button>
    }
    .into_any()
}

pub(super) fn menu_dialog(dialogs: TreeDialogs, path: String, pointer: Option<Point>) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let cluster = expect_context::<ClusterState>();
    let close = move || dialogs.set(None);
    if is_too_long(&path) {
        return card_dialog("Actions", "znode-menu", close, too_long_state(&path));
    }

    let Ok(znode) = ZnodePath::parse(&path) else {
        return ().into_any();
    };

    let subscribed_path = znode.clone();
    let view = use_view(move || views::Node {
        path: subscribed_path.clone(),
    });
    let node = view.select(|node: &Option<Box<Node>>| node.as_deref().cloned());
    let path = StoredValue::new(path);

    let disabled_reason =
        move |permission: Permission, own_reason: fn(&Node) -> Option<&'static str>| {
            Memo::new(move |_| {
                let common_reason = cluster.action_disabled_reason(&path.read_value(), permission);
                let own_reason = || match &*node.read() {
                    Some(node) => own_reason(node),
                    None if view.is_ready() => Some("The console does not see this znode."),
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

    let cannot_create = disabled_reason(Permission::Create, ephemeral);
    let cannot_delete = disabled_reason(Permission::Delete, |_| None);
    let has_children = Memo::new(move |_| {
        node.read()
            .as_ref()
            .is_some_and(|node| node.stat.num_children > 0)
    });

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

    let copy_path = move || {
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

    let delete = move || match has_children.get() {
        true => menu_choice(
            "znode-delete-tree",
            "Delete subtree…",
            cannot_delete,
            review(Action::DeleteTree),
        ),
        false => menu_choice(
            "znode-delete",
            "Delete…",
            cannot_delete,
            review(Action::Delete),
        ),
    };

    let choices = view! {
        {menu_choice("znode-create", "New child znode…", cannot_create, create)}
        {menu_choice("znode-copy", "Copy path", Memo::new(|_| None), copy_path)}
        {menu_choice("znode-export", "Export…", Memo::new(|_| None), export)}
        {(!shows_files()).then(|| transfer_choices(dialogs, znode, cannot_create, cannot_delete))}
        {(!shows_files()).then(|| setting_choice(dialogs, path.get_value()))}
        <div class="destructive live-only">{dynamic(delete)}</div>
    };

    popup_menu_at(pointer, "Actions", "znode-menu", close, choices.into_any())
}

fn setting_choice(dialogs: TreeDialogs, path: String) -> AnyView {
    let SettingDialog(dialog) = expect_context();
    let permissions = expect_context::<Permissions>();
    let start = SettingStart::at(&path);

    let open = move || {
        let start = start.clone();
        dialogs.set(None);
        after_dialog_closes(move || dialog.set(Some(start)));
    };
    let disabled_reason =
        Memo::new(move |_| permissions.disabled_reason(&path, Permission::SetLimits));
    menu_choice("znode-setting", "Settings…", disabled_reason, open)
}

fn transfer_choices(
    dialogs: TreeDialogs,
    path: ZnodePath,
    cannot_import: Memo<Option<String>>,
    cannot_move: Memo<Option<String>>,
) -> AnyView {
    let router = expect_context::<Router>();
    let reviews = expect_context::<Reviews>();
    let source = TreeSource::Subtree {
        cluster: Some(router.cluster()),
        path: path.clone(),
    };

    let open = |kind| {
        let from = (kind != ActionKind::Import).then(|| source.clone());
        let draft = TransferDraft::new(kind, from, path.to_string());

        move || {
            dialogs.set(None);
            reviews.open_transfer_next(draft.clone());
        }
    };

    // The target of a copy may be in another cluster, so the state of this one is no obstacle.
    let permissions = expect_context::<Permissions>();
    let cannot_copy = Memo::new(move |_| permissions.viewer_reason());

    let route = router.link(Page::Compare).with("source", path.as_str());
    let compare = move || router.navigate(route.clone());

    view! {
        {menu_choice("znode-import", "Import here…", cannot_import, open(ActionKind::Import))}
        {menu_choice("znode-compare", "Compare subtree", Memo::new(|_| None), compare)}
        {menu_choice("znode-copy-to", "Copy…", cannot_copy, open(ActionKind::Copy))}
        {menu_choice("znode-move", "Move or rename…", cannot_move, open(ActionKind::Move))}
    }
    .into_any()
}
