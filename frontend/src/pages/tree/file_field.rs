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
#[derive(Clone)]
pub(super) struct UploadedFile {
    pub(super) upload: Upload,
    pub(super) name: String,
    /// The hidden and backup files of a folder that were not uploaded.
    skipped: Vec<String>,
}

/// Renders the field that uploads a file or a folder to the open cluster. `on_change` gets `None`
/// at first, and the file once the console has accepted it.
///
/// `used` is the ID of the upload that the form will use. The field shows no other file.
pub(super) fn file_field(
    used: Signal<Option<String>>,
    on_change: Callback<Option<UploadedFile>>,
) -> AnyView {
    let router = expect_context::<Router>();
    let submission = Submission::default();
    let uploaded = RwSignal::new(None::<UploadedFile>);
    let [file_input, folder_input] = [(); 2].map(|()| NodeRef::<leptos::html::Input>::new());
    let inputs = move || {
        let inputs = [file_input, folder_input].into_iter();
        inputs.filter_map(|input| input.get_untracked())
    };

    // The browser's Back button can put another upload into the form.
    Effect::new(move || {
        let shown = uploaded.with(|file| file.as_ref().map(|file| file.upload.id.clone()));
        if used.get() != shown && shown.is_some() {
            uploaded.set(None);
            inputs().for_each(|input| input.set_value(""));
        }
    });

    let upload = move |input: web_sys::HtmlInputElement, all_files: bool| {
        on_change.run(None);
        submission.error.set(None);
        uploaded.set(None);
        for other in inputs().filter(|other| *other != input) {
            other.set_value("");
        }

        let Some(files) = input.files().filter(|files| files.length() > 0) else {
            return;
        };
        let is_folder = input.has_attribute("webkitdirectory");
        let name = files.get(0).as_ref().map(top_name).unwrap_or_default();
        let cluster = router.cluster();

        submission.send(async move {
            let (content, skipped) = match is_folder {
                true => {
                    let (json, skipped) = read_folder(&files, all_files).await?;
                    (json.into(), skipped)
                }
                false => (files.get(0).into(), Vec::new()),
            };
            let upload = api::upload(&cluster, name.clone(), content).await?;

            // The form may be closed by now. `try_set` returns `None` if it has set the value,
            // which means that the form is still open.
            let file = UploadedFile {
                upload,
                name,
                skipped,
            };
            if uploaded.try_set(Some(file.clone())).is_none() {
                submission.is_running.set(false);
                on_change.run(Some(file));
            }
            Ok(())
        });
    };
    let choose = move |event: web_sys::Event| upload(event_target(&event), false);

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
                <input type="file" data-testid="upload-file" prop:disabled=move || submission.is_running.get() on:change=choose node_ref=file_input/>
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
        let name = relative_path(&file);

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

/// Returns the path of a file that begins with the chosen folder. It is empty for a single file.
fn relative_path(file: &web_sys::File) -> String {
    let path = js_sys::Reflect::get(file, &"webkitRelativePath".into()).ok();
    path.and_then(|path| path.as_string()).unwrap_or_default()
}

/// Returns the name of the chosen folder, or of the file if that was chosen alone.
fn top_name(file: &web_sys::File) -> String {
    match relative_path(file).split_once('/') {
        Some((folder, _)) => folder.to_owned(),
        None => file.name(),
    }
}

fn znode_path(segments: &[&str]) -> Result<ZnodePath, ApiError> {
    let name = segments.join("/");
    ZnodePath::parse(&format!("/{name}")).map_err(|_| {
        ApiError::UnknownRefusal(format!("The file {name} has no valid name for a znode."))
    })
}
