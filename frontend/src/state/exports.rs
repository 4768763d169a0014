//! Downloads exports. The page fetches each file itself, because a browser's own download would not
//! say why it was refused or aborted.

use std::sync::Arc;
use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen::{JsCast, JsValue};
use zooscope_protocol::RefusalCode;
use zooscope_protocol::api::request::{ExportRequest, SavedZnodesRequest, SelectionExport};

use crate::api::{self, ApiError, StartedDownload};
use crate::format::Level;
use crate::state::{ToastAction, Toasts};
use crate::text;

/// How long the data of a download is kept. The browser may read it after the click has returned.
const DOWNLOAD_LIFETIME: Duration = Duration::from_secs(60);
const EXTENSION: &str = ".jsonl.gz";

#[derive(Clone)]
pub(crate) enum ExportSource {
    Subtree(ExportRequest),
    Selection(SelectionExport),
    Saved(SavedZnodesRequest),
}

#[derive(Clone)]
pub(crate) struct Export {
    pub(crate) toasts: Toasts,
    pub(crate) cluster: String,
    pub(crate) source: ExportSource,
}

impl ExportSource {
    fn allow_incomplete(&mut self) -> &mut Option<bool> {
        match self {
            Self::Subtree(request) => &mut request.allow_incomplete,
            Self::Selection(request) => &mut request.allow_incomplete,
            Self::Saved(request) => &mut request.allow_incomplete,
        }
    }
}

impl Export {
    /// Starts the download in place of the link that was clicked.
    pub(crate) fn follow_link(&self, click: &web_sys::MouseEvent) {
        click.prevent_default();
        self.toasts.run(self.clone().download());
    }

    /// Downloads and saves the file. If the file would be incomplete without the user's consent, a
    /// toast asks for it.
    pub(crate) async fn download(mut self) -> Result<(), ApiError> {
        let toasts = self.toasts;
        let is_incomplete = *self.source.allow_incomplete() == Some(true);

        let progress = toasts.show(Level::Info, "Exporting…".to_owned(), None);
        let received = match self.start().await {
            Ok(started) => Ok((started.content().await, started.name)),
            Err(error) => Err(error),
        };
        toasts.dismiss(progress);

        match received {
            Ok((Ok(content), name)) if is_incomplete => {
                let name = incomplete_name(&name);
                save(&content, &name)?;
                toasts.show_message(Level::Warn, text::incomplete_export_saved(&name));
            }
            Ok((Ok(content), name)) => save(&content, &name)?,
            Ok((Err(_), _)) if !is_incomplete => {
                self.offer_incomplete(text::EXPORT_ABORTED.to_owned());
            }
            Err(error) if error.code() == Some(RefusalCode::Incomplete) => {
                self.offer_incomplete(error.message());
            }
            Ok((Err(error), _)) | Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn start(&self) -> Result<StartedDownload, ApiError> {
        match &self.source {
            ExportSource::Subtree(request) => api::download(&self.cluster, request).await,
            ExportSource::Selection(body) => api::export_selection(&self.cluster, body).await,
            ExportSource::Saved(request) => api::download(&self.cluster, request).await,
        }
    }

    fn offer_incomplete(mut self, reason: String) {
        let toasts = self.toasts;
        *self.source.allow_incomplete() = Some(true);

        let action = ToastAction {
            label: text::DOWNLOAD_INCOMPLETE,
            run: Arc::new(move || toasts.run(self.clone().download())),
        };
        toasts.show(Level::Warn, reason, Some(action));
    }
}

/// Marks a file name as incomplete. The server does that only for the omissions that it knows
/// before the transfer.
fn incomplete_name(name: &str) -> String {
    let stem = name.trim_end_matches(EXTENSION);
    let stem = stem.trim_end_matches("-incomplete");
    format!("{stem}-incomplete{EXTENSION}")
}

fn save(content: &web_sys::Blob, name: &str) -> Result<(), JsValue> {
    let url = web_sys::Url::create_object_url_with_blob(content)?;
    let link: web_sys::HtmlAnchorElement = document().create_element("a")?.unchecked_into();
    link.set_href(&url);
    link.set_download(name);
    link.click();

    set_timeout(
        move || drop(web_sys::Url::revoke_object_url(&url)),
        DOWNLOAD_LIFETIME,
    );
    Ok(())
}
