//! Edits the data of a znode. The text stays on the page while the znode changes, and is merged with the changes.

mod conflict;

use leptos::html::{Input, Textarea};
use leptos::prelude::*;
use wasm_bindgen_futures::{JsFuture, spawn_local};
use zooscope_protocol::action::SetData;
use zooscope_protocol::audit::{AuditEntry, AuditOutcome};
use zooscope_protocol::request::{AuditGranularity, AuditRequest};
use zooscope_protocol::{Action, Bytes, Node, Permission, ZnodePath, Zxid};

use self::conflict::{Choice, conflict_banner, merge_view};
use crate::api::ApiError;
use crate::browser::{find_element, set_focus};
use crate::components::{
    EDIT, action_button, button, data_diff_in, dynamic, footnote, form_footer, guarded_button,
    latest, level_mark, prose, when,
};
use crate::format::{Charset, Draft, Level, Merge, MergeRegion};
use crate::pages::node::FetchedNode;
use crate::router::Router;
use crate::state::{ClusterState, Fetch, Load, Permissions, Reviews, expected_node, use_fetch};
use crate::{api, text};

/// The author of a change is searched among this many of the newest entries.
const MAX_AUDIT_ENTRIES: u32 = 20;

#[derive(Clone, Copy)]
pub(super) struct Editor {
    router: Router,
    fetched: FetchedNode,
    is_open: RwSignal<bool>,
    /// The version that the user started to edit.
    original: RwSignal<Option<Node>>,
    /// The newest version with all of its data.
    current: Memo<Option<Node>>,
    /// The author of the newest version, if it was saved with this console.
    author: Fetch<Option<String>>,
    /// The one in which the page shows the data.
    pub(super) charset: RwSignal<Charset>,
    draft: RwSignal<Draft>,
    is_edited: Memo<bool>,
    /// `None` if the znode has not changed since the user started to edit it.
    merge: Memo<Option<Merge>>,
    choices: RwSignal<Vec<Choice>>,
    /// The new data, or why it cannot be saved.
    result: Memo<Result<Vec<u8>, &'static str>>,
    /// The data in the last review.
    reviewed: RwSignal<Option<Vec<u8>>>,
}

impl Editor {
    pub(super) fn new(fetched: FetchedNode) -> Self {
        let router = expect_context::<Router>();
        let is_open = RwSignal::new(false);
        let original = RwSignal::new(None::<Node>);
        let charset = RwSignal::new(Charset::Utf8);
        let draft = RwSignal::new(Draft::default());
        let choices = RwSignal::new(Vec::<Choice>::new());

        let current = latest(move || {
            fetched.value(|node| (is_open.get() && !node.truncated).then(|| node.clone()))?
        });

        let is_edited = Memo::new(move |_| {
            let is_changed = |node: &Node| !draft.read().is_same_as(&node.data.0);
            original.read().as_ref().is_some_and(is_changed)
        });

        let merge = Memo::new(move |_| {
            let original = original.read();
            let current = current.read();
            let original = original.as_ref()?;
            let current = current.as_ref()?;
            if original.stat.mzxid == current.stat.mzxid {
                return None;
            }

            let original = Draft::in_charset(&original.data.0, charset.get());
            let theirs = Draft::in_charset(&current.data.0, charset.get());
            Merge::new(&original, &theirs, &draft.read())
        });

        let chosen = move |region: &MergeRegion| {
            let choices = choices.read();
            let choice = choices.iter().find(|choice| choice.region == *region)?;
            Some(choice.text.clone())
        };

        let result = Memo::new(move |_| {
            let merged = merge.read().as_ref().map(|merge| merge.result(chosen));
            let draft = match merged {
                Some(merged) => merged.ok_or("Choose a version first.")?,
                None => draft.get(),
            };

            let data = draft.data().ok_or(match draft.is_text() {
                true => "This character set lacks a character of the text.",
                false => "This is not valid base64.",
            })?;
            let is_same = current
                .read()
                .as_ref()
                .is_some_and(|node| draft.is_same_as(&node.data.0));

            match data.len() {
                _ if is_same => Err("No changes."),
                0..=SetData::MAX_DATA => Ok(data),
                _ => Err("The data must not exceed 16 MB."),
            }
        });

        let replaced_version = move || {
            let current = current.read();
            let node = current.as_ref()?;
            if !is_edited.get() || merge.with(Option::is_none) {
                return None;
            }

            Some(Version {
                cluster: router.cluster(),
                path: node.path.clone(),
                czxid: node.stat.czxid,
                number: node.stat.version - 1,
            })
        };

        let author = use_fetch(replaced_version, Version::replaced_by);

        let reviewed = RwSignal::new(None);
        let editor = Self {
            router,
            fetched,
            is_open,
            original,
            current,
            author,
            charset,
            draft,
            is_edited,
            merge,
            choices,
            result,
            reviewed,
        };

        Effect::new(move || editor.follow());
        editor
    }

    /// Reactive.
    pub(super) fn is_shown(self) -> bool {
        self.original.read().is_some()
    }

    /// Starts with the newest version, and closes when the reviewed data was saved.
    fn follow(self) {
        let Some(node) = self.current.get() else {
            return;
        };
        if !self.is_open.get() {
            return;
        }

        let original_zxid = self
            .original
            .read_untracked()
            .as_ref()
            .map(|original| original.stat.mzxid);
        if original_zxid == Some(node.stat.mzxid) {
            return;
        }

        if self.reviewed.read_untracked().as_ref() == Some(&node.data.0) {
            self.close();
        } else if !self.is_edited.get_untracked() {
            self.draft.set(Draft::in_charset(
                &node.data.0,
                self.charset.get_untracked(),
            ));
            self.original.set(Some(node));
        }
    }

    fn close(self) {
        self.is_open.set(false);
        self.original.set(None);
        self.draft.set(Draft::default());
        self.choices.set(Vec::new());
        self.reviewed.set(None);
    }

    fn review(self, reviews: Reviews) {
        let current = self.current.read_untracked();
        let result = self.result.read_untracked();
        let Some((node, data)) = current.as_ref().zip(result.as_ref().ok()) else {
            return;
        };

        self.reviewed.set(Some(data.clone()));
        let seen = expected_node(node);
        let action = Action::SetData(SetData {
            target: seen.target(),
            data: Bytes(data.clone()),
        });
        reviews.start(node.path.clone(), action, Some(seen));
    }
}

/// One version of the data of a znode.
#[derive(Clone, PartialEq)]
struct Version {
    cluster: String,
    path: ZnodePath,
    czxid: Zxid,
    number: i32,
}

impl Version {
    /// The user who overwrote this version, if the audit log has it.
    async fn replaced_by(self) -> Result<Option<String>, ApiError> {
        let request = AuditRequest {
            kind: Some("set_data".to_owned()),
            cluster: Some(self.cluster.clone()),
            path: Some(self.path.to_string()),
            each: Some(AuditGranularity::Action),
            limit: Some(MAX_AUDIT_ENTRIES),
            ..AuditRequest::default()
        };
        let page = api::read_console(&request).await?;

        let entry = page
            .items
            .into_iter()
            .find(|entry| self.is_replaced_in(entry));
        Ok(entry.map(|entry| entry.who))
    }

    fn is_replaced_in(&self, entry: &AuditEntry) -> bool {
        let is_same_path = entry.path.as_deref() == Some(self.path.as_str());
        let is_same_version = entry.identity.is_some_and(|identity| {
            identity.czxid == self.czxid && identity.version == self.number
        });
        let has_failed = matches!(
            entry.outcome,
            Some(AuditOutcome::Refused | AuditOutcome::Denied)
        );

        is_same_path && is_same_version && !has_failed
    }
}

/// `load_rest` loads all data if the panel shows only the beginning.
pub(super) fn edit_button(editor: Editor, load_rest: Callback<()>) -> AnyView {
    let permissions = expect_context::<Permissions>();
    let path = move || editor.fetched.value(|node| node.path.clone());

    let reason_of = move |node: &Node| {
        let masked = || permissions.disabled_reason(node.path.as_str(), Permission::Data);
        if !node.readable {
            return Some(masked().unwrap_or_else(|| text::NOT_READABLE.to_owned()));
        }

        let is_member = node
            .part_of
            .as_ref()
            .is_some_and(|part| part.path != node.path);
        if is_member {
            return Some(text::MEMBER_NOT_EDITABLE.to_owned());
        }

        let is_large =
            usize::try_from(node.stat.data_length).is_ok_and(|length| length > SetData::MAX_DATA);
        is_large.then(|| text::TOO_LARGE_TO_EDIT.to_owned())
    };

    let disabled_reason = move || {
        editor.fetched.with(|load| match load {
            Load::Pending => Some("The data is not loaded yet.".to_owned()),
            Load::Failed(error) => Some(text::plain(&error.message())),
            Load::Ready(node) => reason_of(node),
        })
    };

    action_button(EDIT, path, path, disabled_reason, move |_| {
        load_rest.run(());
        editor.is_open.set(true);
    })
}

/// Must not be rendered again while the znode changes, because the user may be typing.
pub(super) fn editor_section(editor: Editor, is_deleted: Signal<bool>) -> impl IntoView {
    let unsaved = editor.router.unsaved;
    Effect::new(move || unsaved.set(editor.is_edited.get()));
    on_cleanup(move || unsaved.set(false));
    when(
        move || editor.is_shown(),
        move || editor_form(editor, is_deleted),
    )
}

fn editor_form(editor: Editor, is_deleted: Signal<bool>) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let field = NodeRef::<Textarea>::new();
    Effect::new(move || set_focus(field.get()));

    let disabled_reason = Memo::new(move |_| {
        if is_deleted.get() {
            return Some("This znode was deleted.".to_owned());
        }

        cluster.disabled_reason.get().or_else(|| {
            let problem = *editor.result.read().as_ref().err()?;
            Some(problem.to_owned())
        })
    });

    let discard = move || {
        editor.close();
        request_animation_frame(|| set_focus(find_element("[data-key='e']")));
    };

    let note = Memo::new(move |_| {
        let draft = editor.draft.read();
        let stored_as = draft
            .stored_as()
            .map(|names| format!("The text is saved with {names} again."));
        stored_as.or_else(|| (!draft.is_text()).then(|| text::EDITED_AS_BASE64.to_owned()))
    });
    let changes = move || {
        let current = editor.current.read();
        let result = editor.result.read();
        Some(data_diff_in(
            editor.charset.get(),
            &current.as_ref()?.data.0,
            result.as_ref().ok()?,
        ))
    };

    view! {
        <section class="section editor" data-testid="editor" aria-label="Edit data">
            <header class="section-head"><h2>"Edit data"</h2> {json_tools(editor, field)}</header>
            {conflict_banner(editor, is_deleted)}
            <textarea
                node_ref=field
                class="mono"
                rows="4"
                spellcheck="false"
                aria-label="Data"
                data-testid="editor-text"
                prop:value=move || editor.draft.read().text.clone()
                on:input=move |event| editor.draft.update(|draft| draft.text = event_target_value(&event))
            ></textarea>
            {dynamic(move || note.get().map(footnote))}
            {merge_view(editor)}
            {dynamic(changes)}
            {editor_footer(editor, disabled_reason, discard)}
        </section>
    }
    .into_any()
}

fn editor_footer(
    editor: Editor,
    disabled_reason: Memo<Option<String>>,
    discard: impl Fn() + 'static,
) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let main = view! {
        <button
            type="button"
            class="button solid"
            data-testid="editor-review"
            prop:disabled=move || disabled_reason.read().is_some()
            on:click=move |_| editor.review(reviews)
        >
            "Review…"
        </button>
    };

    let others = (
        button("editor-discard", "Discard changes", discard),
        file_button(editor.draft),
    );
    form_footer(dynamic(move || disabled_reason.get()), others, main)
}

/// The name of the format or the JSON error, and the button that indents JSON.
fn json_tools(editor: Editor, field: NodeRef<Textarea>) -> AnyView {
    let draft = editor.draft;
    let format = move || {
        let original = editor.original.read();
        let original = original
            .as_ref()
            .map(|node| Draft::in_charset(&node.data.0, editor.charset.get()));
        draft.read().format(&original.unwrap_or_default())
    };

    let label = move || {
        let error = match format() {
            Ok(name) => {
                return view! { <span class="chip" data-testid="editor-format">{name}</span> }
                    .into_any();
            }
            Err(error) => error,
        };

        let go_to_line = move || select_line(draft, field, error.line);
        view! {
            <span class="warn" data-testid="editor-format">{level_mark(Level::Warn)} " Invalid JSON: " {prose(&error.message)}</span>
            {guarded_button("editor-error-line", "Go to line", || None, go_to_line)}
        }
        .into_any()
    };

    let disabled_reason = move || {
        let is_possible = draft.read().indented(SetData::MAX_DATA).is_some();
        (!is_possible).then(|| "Only valid JSON up to 16 MB can be formatted.".to_owned())
    };

    let indent = move || {
        let indented = draft.read_untracked().indented(SetData::MAX_DATA);
        if let Some(text) = indented {
            draft.update(|draft| draft.text = text);
        }
    };

    view! { {dynamic(label)} {guarded_button("editor-indent", "Format", disabled_reason, indent)} }
        .into_any()
}

fn select_line(draft: RwSignal<Draft>, field: NodeRef<Textarea>, line: usize) {
    let Some(field) = field.get_untracked() else {
        return;
    };
    let (start, end) = draft.read_untracked().line_range(line);

    // The focus scrolls to the caret, but not to a selection.
    let _ = field.set_selection_range(start as u32, start as u32);
    let _ = field.focus();
    let _ = field.set_selection_range(start as u32, end as u32);
}

/// Replaces the data by a file.
fn file_button(draft: RwSignal<Draft>) -> impl IntoView {
    let input = NodeRef::<Input>::new();
    let load = move |_| {
        let Some(file) = input
            .get_untracked()
            .and_then(|input| input.files()?.get(0))
        else {
            return;
        };
        // One byte more shows that the file is too large.
        let Ok(start) = file.slice_with_f64_and_f64(0.0, SetData::MAX_DATA as f64 + 1.0) else {
            return;
        };

        spawn_local(async move {
            if let Ok(buffer) = JsFuture::from(start.array_buffer()).await {
                let _ = draft.try_set(Draft::new(&js_sys::Uint8Array::new(&buffer).to_vec()));
            }
        });
    };

    let choose = move || {
        if let Some(input) = input.get_untracked() {
            // The same file can be chosen again.
            input.set_value("");
            input.click();
        }
    };

    view! {
        <input type="file" hidden=true node_ref=input data-testid="editor-file" on:change=load/>
        {button("editor-choose-file", "Load file", choose)}
    }
}
