//! The dialog that exports a znode with everything below it.

use leptos::prelude::*;
use zooscope_protocol::api::request::{ExportRequest, ExportSummaryRequest};
use zooscope_protocol::text::escape::quote_for_shell;
use zooscope_protocol::{AuthMode, ZnodePath};

use crate::components::{
    CopyButton, button, dynamic, error_note, form_footer, omitted_znodes, path_dialog, skeleton,
    when,
};
use crate::router::Router;
use crate::state::{CurrentUser, Export, ExportSource, Load, Stream, Toasts, use_request};
use crate::{api, text};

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
    let cluster = expect_context::<Router>().cluster();
    let user = expect_context::<CurrentUser>();
    let toasts = expect_context::<Toasts>();
    let at = expect_context::<Stream>().clock.tree_moment.get_untracked();

    let summary_request = ExportSummaryRequest {
        path: path.clone(),
        at,
    };
    let summary = use_request(move || Some(summary_request.clone()));
    let is_incomplete = move || summary.value(|summary| !summary.omitted.is_empty()) == Some(true);
    let description = move || {
        summary.with(|load| match load {
            Load::Pending => skeleton(1),
            Load::Failed(error) => error_note(error),
            Load::Ready(summary) => view! {
                <p>{text::export_size(summary)}</p>
                {omitted_znodes(text::EXPORT_INCOMPLETE, &summary.omitted)}
            }
            .into_any(),
        })
    };

    let request = ExportRequest {
        path: path.clone(),
        acl: None,
        at,
        zxid: None,
        allow_incomplete: None,
    };
    let url = api::link(&cluster, &request);
    let command = backup_command(user, &url);
    let command_note = || {
        view! {
            <p class="soft" data-testid="export-command-note">
                "It fails while the export is incomplete, unless you add " <code>"&allow_incomplete=true"</code> " to the URL."
            </p>
        }
    };

    // The dialog closes, because it would cover the toasts that report the download.
    let start = move |click: web_sys::MouseEvent| {
        let source = ExportSource::Subtree(ExportRequest {
            allow_incomplete: untrack(is_incomplete).then_some(true),
            ..request.clone()
        });
        let export = Export {
            toasts,
            cluster: cluster.clone(),
            source,
        };
        export.follow_link(&click);
        close();
    };
    let label = move || match is_incomplete() {
        true => text::DOWNLOAD_INCOMPLETE,
        false => "Download",
    };
    let download = view! { <a class="button solid" href=url download="" data-testid="export-download" on:click=start>{dynamic(label)}</a> };

    let content = view! {
        {dynamic(description)}
        <p class="soft">"The file is compressed with gzip and has a line of JSON for each znode."</p>
        <p class="soft">"Run this command for regular backups:"</p>
        <p><code>{command.clone()}</code> <CopyButton value=command what="command"/></p>
        {when(is_incomplete, command_note)}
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
