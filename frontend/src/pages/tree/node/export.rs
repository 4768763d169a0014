//! The dialog that exports a znode with everything below it.

use leptos::prelude::*;
use zooscope_protocol::api::request::ExportRequest;
use zooscope_protocol::stream::view::ChildList;
use zooscope_protocol::text::escape::quote_for_shell;
use zooscope_protocol::{AuthMode, ChildRange, ZnodePath};

use crate::components::{CopyButton, button, dynamic, form_footer, path_dialog, when};
use crate::format::format_size;
use crate::router::Router;
use crate::state::{CurrentUser, Stream, use_view, views};
use crate::{api, text};

/// The most znodes for which an export includes the ACLs by default. This limit must match the one
/// on the server.
const MAX_DEFAULT_ACLS: u64 = 10_000;

pub(super) fn export_button(path: ZnodePath) -> impl IntoView {
    let open = RwSignal::new(false);
    let dialog = move || {
        open.get()
            .then(|| untrack(|| export_dialog(&path, move || open.set(false))))
    };

    view! {
        <button type="button" class="button small plain" data-testid="export" on:click=move |_| open.set(true)>
            "Export…"
        </button>
        {dynamic(dialog)}
    }
}

pub(crate) fn export_dialog(path: &ZnodePath, close: impl Fn() + Copy + 'static) -> AnyView {
    let router = expect_context::<Router>();
    let user = expect_context::<CurrentUser>();
    let subscribed_path = path.clone();
    // Only the totals of the subtree are needed, so a single child is requested.
    let view = use_view(move || views::Children(ChildRange::first(subscribed_path.clone(), 1)));

    let size = move || view.read(export_size);

    let is_partial = view.select(|list: &ChildList| list.is_partial);
    let left_out_note =
        || view! { <p class="warn" data-testid="export-left-out">{text::EXPORT_LEFT_OUT}</p> };

    let at = expect_context::<Stream>().clock.tree_moment.get_untracked();
    let request = ExportRequest {
        path: path.clone(),
        acl: None,
        at,
        zxid: None,
    };
    let url = api::link(&router.cluster(), &request);
    let command = backup_command(user, &url);

    let download = view! { <a class="button solid" href=url download="" data-testid="export-download">"Download"</a> };
    let content = view! {
        <p>{dynamic(size)}</p>
        {when(move || is_partial.get(), left_out_note)}
        <p class="soft">"The file is compressed with gzip and has a line of JSON for each znode."</p>
        <p class="soft">"Run this command for regular backups:"</p>
        <p><code>{command.clone()}</code> <CopyButton value=command what="command"/></p>
        {form_footer((), button("export-close", "Close", close), download)}
    };
    path_dialog(
        "Export",
        Some(path.as_str()),
        "export-dialog",
        close,
        content,
    )
}

fn export_size(list: &ChildList) -> String {
    let count = list.descendants + 1;
    let znodes = text::many(count, "znode", "znodes");
    let size = format_size(list.subtree_bytes);

    match count > MAX_DEFAULT_ACLS {
        true => format!("{znodes}, {size}, without their ACLs"),
        false => format!("{znodes}, {size}, with their ACLs"),
    }
}

/// Returns the shell command that downloads the export. `url` is only the path and the query,
/// without the origin.
fn backup_command(user: CurrentUser, url: &str) -> String {
    let origin = window().location().origin().unwrap_or_default();
    let url = quote_for_shell(&format!("{origin}{url}")).into_owned();
    let needs_token = user
        .session()
        .is_some_and(|session| session.mode != AuthMode::None);

    match needs_token {
        // The token is passed through standard input, because other users can read the arguments of
        // a process.
        true => format!("echo \"Authorization: Bearer $TOKEN\" | curl -fsSOJ -H @- {url}"),
        false => format!("curl -fsSOJ {url}"),
    }
}
