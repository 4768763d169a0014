//! The field that uploads a file or a folder, for an import or a comparison.

use leptos::prelude::*;
use wasm_bindgen_futures::JsFuture;
use zooscope_protocol::tree::compare::Upload;
use zooscope_protocol::tree::folder::{FolderUpload, is_hidden_or_backup};
use zooscope_protocol::{Bytes, ZnodePath};

use crate::api::ApiError;
use crate::components::{Submission, dynamic, omitted_znodes, when};
use crate::router::Router;
use crate::{api, text};

/// A file or a folder that the console has accepted.
struct UploadedFile {
    upload: Upload,
    /// The hidden and backup files of a folder that were not uploaded.
    skipped: Vec<String>,
}

/// Renders the field that uploads a file or a folder to the open cluster. `on_change` gets `None`
/// at first, and the upload once the console has accepted it.
pub(super) fn file_field(on_change: Callback<Option<Upload>>) -> AnyView {
    let router = expect_context::<Router>();
    let submission = Submission::default();
    let uploaded = RwSignal::new(None::<UploadedFile>);

    let upload = move |input: web_sys::HtmlInputElement, all_files: bool| {
        on_change.run(None);
        submission.error.set(None);
        uploaded.set(None);

        let Some(files) = input.files().filter(|files| files.length() > 0) else {
            return;
        };
        let is_folder = input.has_attribute("webkitdirectory");
        let cluster = router.cluster();

        submission.send(async move {
            let (content, skipped) = match is_folder {
                true => {
                    let (json, skipped) = read_folder(&files, all_files).await?;
                    (json.into(), skipped)
                }
                false => (files.get(0).into(), Vec::new()),
            };
            let upload = api::upload(&cluster, content).await?;

            // The form may be closed by now. `try_set` returns `None` if it has set the value,
            // which means that the form is still open.
            let file = UploadedFile {
                upload: upload.clone(),
                skipped,
            };
            if uploaded.try_set(Some(file)).is_none() {
                submission.is_running.set(false);
                on_change.run(Some(upload));
            }
            Ok(())
        });
    };
    let choose = move |event: web_sys::Event| upload(event_target(&event), false);

    let folder_input = NodeRef::<leptos::html::Input>::new();
    folder_input.on_load(|input| input.set_attribute("webkitdirectory", "").unwrap_or(()));
    let include_skipped = move || {
        if let Some(input) = folder_input.get_untracked() {
            upload(input, true);
        }
    };

    view! {
        <div class="file-field">
            <label>
                <span>"Export of Zooscope, ZooNavigator, zkui or zk-shell"</span>
                <input type="file" data-testid="upload-file" prop:disabled=move || submission.is_running.get() on:change=choose/>
            </label>
            <label>
                <span>"Or a folder of plain files"</span>
                <input type="file" data-testid="upload-folder" prop:disabled=move || submission.is_running.get() on:change=choose node_ref=folder_input/>
            </label>
            <div class="soft" role="status" data-testid="upload-state">
                {when(move || submission.is_running.get(), || "Uploading and checking…")}
                {dynamic(move || uploaded.read().as_ref().map(|file| file_summary(file, include_skipped)))}
                {submission.error_view()}
            </div>
        </div>
    }
    .into_any()
}

fn file_summary(file: &UploadedFile, include_skipped: impl Fn() + 'static) -> AnyView {
    let skipped = (!file.skipped.is_empty()).then(|| {
        view! {
            <p>
                {text::skipped_files(&file.skipped)} " "
                <button type="button" class="link" data-testid="upload-all-files" on:click=move |_| include_skipped()>
                    "Include them"
                </button>
            </p>
        }
    });

    view! {
        <p>{text::upload_summary(&file.upload)}</p>
        {skipped}
        {omitted_znodes(text::UPLOAD_INCOMPLETE, &file.upload.omitted)}
    }
    .into_any()
}

/// Reads a folder for an upload. Each file becomes a znode, below a znode that is named after the
/// folder. Browsers leave out empty folders.
///
/// Returns the body of the upload, and the names of the skipped files and folders.
async fn read_folder(
    files: &web_sys::FileList,
    all_files: bool,
) -> Result<(String, Vec<String>), ApiError> {
    let mut folder = FolderUpload::default();
    let mut skipped = Vec::new();

    for file in (0..files.length()).filter_map(|index| files.get(index)) {
        let name = js_sys::Reflect::get(&file, &"webkitRelativePath".into()).ok();
        let name = name.and_then(|name| name.as_string()).unwrap_or_default();

        // The browser lists only files, so the znode of the folder itself is taken from the first
        // segment of each path.
        let segments: Vec<&str> = name.split('/').collect();
        folder.add(znode_path(&segments[..1])?, None);

        let hidden = (1..segments.len()).find(|index| is_hidden_or_backup(segments[*index]));
        if let Some(index) = hidden.filter(|_| !all_files) {
            folder.add(znode_path(&segments[..index])?, None);
            if let Ok(path) = znode_path(&segments[..=index]) {
                folder.skip(path);
            }
            skipped.push(segments[1..=index].join("/"));
            continue;
        }

        let Ok(buffer) = JsFuture::from(file.array_buffer()).await else {
            let message = format!("The file {name} cannot be read.");
            return Err(ApiError::UnknownRefusal(message));
        };
        let content = Bytes(js_sys::Uint8Array::new(&buffer).to_vec());
        folder.add(znode_path(&segments)?, Some(content));
    }

    skipped.sort();
    skipped.dedup();
    Ok((serde_json::to_string(&folder).unwrap_or_default(), skipped))
}

fn znode_path(segments: &[&str]) -> Result<ZnodePath, ApiError> {
    let name = segments.join("/");
    ZnodePath::parse(&format!("/{name}")).map_err(|_| {
        ApiError::UnknownRefusal(format!("The file {name} has no valid name for a znode."))
    })
}
