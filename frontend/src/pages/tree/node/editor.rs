//! The state of the editor of a znode.
//!
//! The *draft* is the user's text, and an *edit* is a draft together with the version from which it
//! started. If someone else writes the znode in the meantime, the draft stays and is merged with
//! the new version. Saving opens the review dialog. The edit ends when the saved data comes back as
//! a new version.

mod conflict;
mod pane;

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::action::SetData;
use zooscope_protocol::action::audit::{AuditEntry, AuditOutcome};
use zooscope_protocol::api::request::{AuditGranularity, AuditRequest};
use zooscope_protocol::{Node, Permission, ZnodePath, Zxid};

use self::conflict::Choice;
pub(super) use self::pane::{editor_facts, editor_pane};
use crate::api::ApiError;
use crate::components::{EditorStatus, Syntax, latest};
use crate::format::{DataFormat, Draft, DraftError, Language, Merge, MergeRegion};
use crate::panels::znode_data::ViewState;
use crate::router::Router;
use crate::state::{
    Drafts, Fetch, Permissions, ReviewedEdit, Reviews, UnsavedEdit, expected_node, use_fetch,
};
use crate::{api, text};

/// The number of recent audit entries that are searched for the author of a change.
const MAX_AUDIT_ENTRIES: u32 = 20;

const PLAIN_TEXT: DataFormat = DataFormat::Text(Language::Text);

/// The reason why the draft cannot be saved.
#[derive(Clone, Copy, PartialEq)]
enum SaveError {
    Unchanged,
    OpenConflict,
    InvalidMerge,
    TooLarge,
    Draft(DraftError),
}

#[derive(Clone, Copy)]
pub(super) struct Editor {
    /// The newest version, whose data may be truncated.
    node: Memo<Option<Node>>,
    /// The newest version for which all data is loaded. It is kept after the znode is deleted.
    current: Memo<Option<Node>>,
    /// The author of the newest version, if it was saved with this console.
    author: Fetch<Option<String>>,
    view: ViewState,
    status: EditorStatus,
    /// The current version, ready to be edited.
    unedited: Memo<Option<Draft>>,
    edit: RwSignal<Option<UnsavedEdit>>,
    /// The merge of the user's edit with a newer version, or `None` if the znode has not changed
    /// since the edit began.
    merge: Memo<Option<Merge>>,
    /// The version that the user has chosen for each conflict of the merge.
    choices: RwSignal<Vec<Choice>>,
    /// The data that a save would write, which includes the merge.
    result: Memo<Result<Vec<u8>, SaveError>>,
    load_rest: Callback<()>,
}

impl Editor {
    /// Creates the editor, and resumes the draft that the user has left at `path`, if any.
    /// `load_rest` makes `node` load all of its data.
    pub(super) fn new(path: &ZnodePath, node: Memo<Option<Node>>, load_rest: Callback<()>) -> Self {
        let edit = expect_context::<Drafts>().open(path.as_str());
        let view = ViewState::of_node(node);
        if let Some(edit) = &*edit.read_untracked() {
            restore_view(view, edit);
        }

        let current = latest(move || node.get().filter(has_all_data));
        let unedited = Memo::new(move |_| {
            let current = current.read();
            let draft = Draft::in_charset(&current.as_ref()?.data.0, view.charset.get());
            Some(in_format(draft, view.format.get()))
        });

        let choices = RwSignal::new(Vec::new());
        let merge = Memo::new(move |_| merge_of(edit.read().as_ref()?, current.read().as_ref()?));
        let result = Memo::new(move |_| {
            let edit = edit.read();
            let draft = &edit.as_ref().ok_or(SaveError::Unchanged)?.draft;
            let merged = merge
                .read()
                .as_ref()
                .map(|merge| resolve(merge, draft, &choices.read()))
                .transpose()?;
            data_to_save(merged.as_ref().unwrap_or(draft), current.read().as_ref())
        });

        let editor = Self {
            node,
            current,
            author: fetch_author(current, merge),
            view,
            status: EditorStatus::default(),
            unedited,
            edit,
            merge,
            choices,
            result,
            load_rest,
        };

        // A merge needs all data of the other version.
        let needs_rest = Memo::new(move |_| editor.is_edited() && editor.is_truncated());
        Effect::new(move || {
            if needs_rest.get() {
                load_rest.run(());
            }
        });
        Effect::new(move || {
            current.with(|_| ());
            untrack(|| editor.follow_save());
        });
        editor
    }

    /// Whether there is a draft. Reactive.
    pub(super) fn is_edited(self) -> bool {
        self.edit.read().is_some()
    }

    fn is_truncated(self) -> bool {
        self.node.read().as_ref().is_some_and(|node| node.truncated)
    }

    /// Reads the user's draft, or the unedited current version if there is no edit. Reactive.
    fn with_draft<T>(self, read: impl FnOnce(&Draft) -> T) -> Option<T> {
        match &*self.edit.read() {
            Some(edit) => Some(read(&edit.draft)),
            None => self.unedited.read().as_ref().map(read),
        }
    }

    /// Whether the pane shows the text that can be edited, and not a view such as a hex dump.
    /// Reactive.
    fn shows_draft(self) -> bool {
        if self.is_edited() {
            return true;
        }
        if !self.node.read().as_ref().is_some_and(has_all_data) {
            return false;
        }

        // Text is edited in a text format. Binary data is edited as the base64 of its stored bytes.
        match (self.with_draft(Draft::is_text), self.view.format.get()) {
            (Some(true), DataFormat::Text(_)) => true,
            (Some(false), DataFormat::Base64) => !self.view.is_decoded(),
            _ => false,
        }
    }

    /// Selects a format in which the data can be edited.
    fn show_draft(self) {
        if self.shows_draft() {
            return;
        }

        if self.with_draft(Draft::is_text) == Some(false) {
            self.view.reset(true);
            self.view.select_format(DataFormat::Base64);
            return;
        }

        // Text may happen to look like an encoded value, such as a protobuf message after a header.
        // If the decoded view (`false`) cannot be edited, the data is therefore shown as it is
        // stored (`true`).
        self.view.reset(false);
        if !self.shows_draft() {
            self.view.reset(true);
        }
    }

    fn select_format(self, format: DataFormat) {
        self.view.select_format(format);

        self.edit.update(|edit| {
            if let Some(edit) = edit {
                edit.draft = in_format(edit.draft.clone(), format);
            }
        });
    }

    /// Changes the draft. The first change starts an edit of the current version. If the text is
    /// changed back to that version, the edit ends.
    fn change(self, apply: impl FnOnce(&mut Draft)) {
        let start = || {
            Some(UnsavedEdit {
                original: Arc::new(self.current.get_untracked()?),
                draft: self.unedited.get_untracked()?,
                reviewed: None,
            })
        };
        let Some(mut edit) = self.edit.get_untracked().or_else(start) else {
            return;
        };

        apply(&mut edit.draft);
        let is_reverted = self.merge.read_untracked().is_none()
            && self.unedited.read_untracked().as_ref() == Some(&edit.draft);

        match is_reverted {
            true => self.discard(),
            false => self.edit.set(Some(edit)),
        }
    }

    fn discard(self) {
        self.edit.set(None);
        self.choices.set(Vec::new());
    }

    /// Checks each new version of the znode, and ends the edit if that version is the saved draft.
    fn follow_save(self) {
        let (Some(mut edit), Some(current)) = (self.edit.get(), self.current.get()) else {
            return;
        };
        if self.merge.read().is_none() {
            return;
        }

        if edit.is_saved_as(&current.data.0) || *self.result.read() == Err(SaveError::Unchanged) {
            return self.discard();
        }

        // The user may have kept typing after the save. Their own saved version must not cause a
        // conflict.
        let is_own =
            |reviewed: &ReviewedEdit| !reviewed.is_merged && reviewed.data == current.data.0;
        if edit.reviewed.as_deref().is_some_and(is_own) {
            edit.original = Arc::new(current);
            edit.reviewed = None;
            self.edit.set(Some(edit));
        }
    }

    /// Why the data of this znode cannot be edited, apart from the user's permissions and the state
    /// of the cluster. Reactive.
    fn read_only_reason(self, permissions: Permissions) -> Option<String> {
        let node = self.node.read();
        let node = node.as_ref()?;

        if !node.readable {
            let masked = permissions.disabled_reason(node.path.as_str(), Permission::Data);
            return Some(masked.unwrap_or_else(|| text::plain(text::NOT_READABLE)));
        }

        // A member is a znode inside a lock or queue, as opposed to its directory.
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
    }

    /// Why the draft cannot be saved. Reactive.
    fn draft_problem(self) -> Option<&'static str> {
        let is_invalid = matches!(*self.status.syntax.read(), Syntax::Invalid { .. });
        if is_invalid && self.view.format.get() != PLAIN_TEXT {
            return Some(text::FIX_SYNTAX);
        }

        Some(match self.result.read().as_ref().err()? {
            SaveError::Unchanged => "No changes.",
            SaveError::OpenConflict => "Choose a version first.",
            SaveError::InvalidMerge => {
                "The merged JSON is not valid. Change your text, or choose another version."
            }
            SaveError::TooLarge => "The data must not exceed 16 MB.",
            SaveError::Draft(DraftError::InvalidJson) => text::FIX_SYNTAX,
            SaveError::Draft(DraftError::InvalidBase64) => "This is not valid base64.",
            SaveError::Draft(DraftError::MissingCharacter) => {
                "This character set lacks a character of the text."
            }
        })
    }

    fn review(self, reviews: Reviews) {
        let (Some(node), Some(mut edit), Ok(data)) = (
            self.current.get_untracked(),
            self.edit.get_untracked(),
            self.result.get_untracked(),
        ) else {
            return;
        };

        let charset = edit.draft.charset();
        edit.reviewed = Some(Arc::new(ReviewedEdit {
            draft: edit.draft.clone(),
            data: data.clone(),
            is_merged: self.merge.read_untracked().is_some(),
        }));
        self.edit.set(Some(edit));

        reviews.start_save(expected_node(&node), data, charset);
    }
}

fn has_all_data(node: &Node) -> bool {
    node.readable && !node.truncated
}

/// Selects the format in which a draft was written.
fn restore_view(view: ViewState, edit: &UnsavedEdit) {
    let charset = edit.draft.charset();
    let is_indented_at_first = Draft::in_charset(&edit.original.data.0, charset).is_indented();
    view.charset.set(charset);

    if !edit.draft.is_text() {
        view.reset(true);
        view.select_format(DataFormat::Base64);
    } else if is_indented_at_first && !edit.draft.is_indented() {
        view.select_format(PLAIN_TEXT);
    }
}

/// Adapts a draft to the selected format. JSON that is stored on one line is indented only in the
/// JSON format.
fn in_format(draft: Draft, format: DataFormat) -> Draft {
    match format {
        DataFormat::Text(Language::Json) => draft.with_indentation(),
        _ => draft.without_indentation(),
    }
}

fn merge_of(edit: &UnsavedEdit, current: &Node) -> Option<Merge> {
    // The data is compared too, because an ensemble that was restored from a backup reuses zxids.
    if edit.original.stat.mzxid == current.stat.mzxid && edit.original.data == current.data {
        return None;
    }

    let original = edit.draft.of_version(&edit.original.data.0);
    let theirs = edit.draft.of_version(&current.data.0);
    Merge::new(&original, &theirs, &edit.draft)
}

fn resolve(merge: &Merge, yours: &Draft, choices: &[Choice]) -> Result<Draft, SaveError> {
    let chosen = |region: &MergeRegion| {
        let choice = choices.iter().find(|choice| choice.region == *region)?;
        Some(choice.text.clone())
    };
    let merged = merge.result(chosen).ok_or(SaveError::OpenConflict)?;

    // A merge by line can lose or double a comma, so merged JSON is validated again.
    match yours.is_json() && !merged.is_json() {
        true => Err(SaveError::InvalidMerge),
        false => Ok(merged),
    }
}

fn data_to_save(draft: &Draft, current: Option<&Node>) -> Result<Vec<u8>, SaveError> {
    let data = draft.data().map_err(SaveError::Draft)?;
    if current.is_some_and(|node| draft.has_same_content(&data, &node.data.0)) {
        return Err(SaveError::Unchanged);
    }

    match data.len() {
        0..=SetData::MAX_DATA => Ok(data),
        _ => Err(SaveError::TooLarge),
    }
}

/// Loads the name of the user who wrote the current version, while there is a merge. The audit log
/// identifies a write by the version that it replaced, so the search is for the version before the
/// current one.
fn fetch_author(current: Memo<Option<Node>>, merge: Memo<Option<Merge>>) -> Fetch<Option<String>> {
    let router = expect_context::<Router>();

    let replaced_version = move || {
        let current = current.read();
        let node = current.as_ref().filter(|_| merge.with(Option::is_some))?;

        Some(Version {
            cluster: router.cluster(),
            path: node.path.clone(),
            czxid: node.stat.czxid,
            number: node.stat.version - 1,
        })
    };
    use_fetch(replaced_version, Version::replaced_by)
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
