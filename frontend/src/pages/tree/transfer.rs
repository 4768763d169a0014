//! The dialog that prepares an import, a copy or a move, and the fields that it shares with the
//! Compare page.

use leptos::prelude::*;
use zooscope_protocol::action::{AclSource, DifferentZnodes, SurplusZnodes, Transfer};
use zooscope_protocol::tree::compare::TreeSource;
use zooscope_protocol::{Action, ActionKind, ZnodePath};

use super::file_field::{UploadedFile, file_field};
use crate::components::{InputLabels, PathField, input_dialog};
use crate::lists::join_path;
use crate::router::{Page, Route, Router};
use crate::state::{Reviews, Stream, TransferDraft};
use crate::text;

/// The options of a transfer. An empty field stands for the default.
#[derive(Clone, Copy)]
struct TransferOptions {
    different: RwSignal<String>,
    surplus: RwSignal<String>,
    acls: RwSignal<String>,
}

impl TransferOptions {
    fn new(draft: &TransferDraft) -> Self {
        let field =
            |is_chosen, value: &str| RwSignal::new(if is_chosen { value } else { "" }.to_owned());

        Self {
            different: field(draft.different == DifferentZnodes::Replace, "replace"),
            surplus: field(draft.surplus == SurplusZnodes::Delete, "delete"),
            acls: field(draft.acls == AclSource::Inherit, "inherit"),
        }
    }

    /// Builds the transfer with the chosen options. Reactive.
    fn transfer(self, from: TreeSource, to: ZnodePath) -> Transfer {
        Transfer {
            from,
            to,
            different: match self.different.read().is_empty() {
                true => DifferentZnodes::Keep,
                false => DifferentZnodes::Replace,
            },
            surplus: match self.surplus.read().is_empty() {
                true => SurplusZnodes::Keep,
                false => SurplusZnodes::Delete,
            },
            acls: match self.acls.read().is_empty() {
                true => AclSource::Source,
                false => AclSource::Inherit,
            },
            // The review offers these two if the plan is refused without them.
            merge_items: false,
            allow_reorder: false,
        }
    }

    fn view(self, kind: ActionKind) -> AnyView {
        let different = vec![
            SelectOption::new("", "Keep the target's"),
            SelectOption::new("replace", "Replace with the source's"),
        ];
        let surplus = vec![
            SelectOption::new("", "Keep"),
            SelectOption::new("delete", "Delete"),
        ];
        let acls = vec![
            SelectOption::new("", "Copy from the source"),
            SelectOption::new("inherit", "Inherit from the parent"),
        ];

        view! {
            {select_field("Znodes that differ", "transfer-different", self.different, different)}
            {(kind != ActionKind::Move).then(|| select_field("Znodes only in the target", "transfer-surplus", self.surplus, surplus))}
            {select_field("ACLs", "transfer-acls", self.acls, acls)}
        }
        .into_any()
    }
}

pub(crate) fn transfer_dialog(draft: TransferDraft) -> AnyView {
    let router = expect_context::<Router>();
    let reviews = expect_context::<Reviews>();
    let close = move || reviews.transfer.set(None);
    let options = TransferOptions::new(&draft);
    let TransferDraft { kind, from, to, .. } = draft;

    let needs_file = from.is_none();
    let file = reviews.imported_file.get_value();
    let file_name = file.and_then(|(upload, name)| (from == Some(upload)).then_some(name));
    let subtitle = from
        .as_ref()
        .map(|from| text::tree_source(from, file_name.as_deref()));
    let directory = to.clone();
    let from = RwSignal::new(from);
    let to = RwSignal::new(to);
    let cluster = RwSignal::new(router.cluster());

    let request = Memo::new(move |_| {
        let from = from.get().ok_or("Choose a file.")?;
        let to = parse_path(&to.read())?;

        let is_own_target = match &from {
            TreeSource::Subtree {
                cluster: name,
                path,
            } => *path == to && name.as_ref() == Some(&*cluster.read()),
            TreeSource::Upload { .. } => false,
        };
        if is_own_target {
            return Err("Enter another path or cluster.".to_owned());
        }

        let transfer = options.transfer(from, to);
        Ok(match kind {
            ActionKind::Import => Action::Import(transfer),
            ActionKind::Move => Action::Move(transfer),
            _ => Action::Copy(transfer),
        })
    });

    let review = move |action: Action| {
        let Some(to) = action.path().cloned() else {
            return;
        };

        // The target cluster is opened first, because the review dialog shows the environment and
        // the connection state of the open cluster.
        let cluster = cluster.get_untracked();
        if cluster != router.cluster() {
            router.navigate(Route::new(&cluster, Page::Tree(Some(to.to_string()))));
        }

        reviews.start_next(to, action, None);
    };

    // A file proposes the target only until the user has edited that.
    let proposal = StoredValue::new(directory.clone());
    let use_file = Callback::new(move |file: Option<UploadedFile>| {
        let Some(UploadedFile { upload, name, .. }) = file else {
            return from.set(None);
        };

        let typed = to.get_untracked();
        if typed.is_empty() || typed == proposal.get_value() {
            proposal.set_value(import_target(&directory, &upload.path));
            to.set(proposal.get_value());
        }

        let source = TreeSource::Upload { upload: upload.id };
        reviews
            .imported_file
            .set_value(Some((source.clone(), name)));
        from.set(Some(source));
    });
    let used = Signal::derive(move || match from.get()? {
        TreeSource::Upload { upload } => Some(upload),
        TreeSource::Subtree { .. } => None,
    });

    let content = view! {
        {needs_file.then(|| file_field(used, use_file))}
        {(kind != ActionKind::Import).then(|| select_field("Target cluster", "transfer-cluster", cluster, cluster_options()))}
        <PathField label="Target path" testid="transfer-to" value=to cluster/>
        <p class="soft">"The top znode gets this path. Ephemeral znodes stay behind."</p>
        {options.view(kind)}
    };

    // A copy to a path that has no znodes yet may start without a review, so its button has a
    // different label.
    let submit_label = if kind == ActionKind::Copy {
        "Copy"
    } else {
        "Review…"
    };
    let title = match kind {
        ActionKind::Import => "Import",
        ActionKind::Move => "Move or rename",
        _ => "Copy",
    };
    input_dialog(
        InputLabels {
            title,
            submit_label,
        },
        "transfer",
        subtitle.unwrap_or_default(),
        request,
        review,
        close,
        content,
    )
}

/// Returns the path at which an export is imported. That is normally a child of `directory`, but
/// `directory` itself if the exported znode has the same name.
fn import_target(directory: &str, exported: &ZnodePath) -> String {
    if directory.is_empty() {
        exported.to_string()
    } else if exported.is_root() || directory.rsplit('/').next() == Some(exported.name()) {
        directory.to_owned()
    } else {
        join_path(directory, exported.name())
    }
}

/// Parses a path without trimming it, because a name may end with a space.
pub(super) fn parse_path(text: &str) -> Result<ZnodePath, String> {
    if text.is_empty() {
        return Err("Enter a path.".to_owned());
    }

    ZnodePath::parse_typed(text).map_err(|error| text::as_sentence(&error.to_string()))
}

pub(super) struct SelectOption {
    value: String,
    label: String,
}

impl SelectOption {
    pub(super) fn new(value: &str, label: &str) -> Self {
        Self {
            value: value.to_owned(),
            label: label.to_owned(),
        }
    }
}

pub(super) fn cluster_options() -> Vec<SelectOption> {
    let server = expect_context::<Stream>().server.read();
    let names = server.iter().flat_map(|server| &server.clusters);

    names.map(|name| SelectOption::new(name, name)).collect()
}

pub(super) fn select_field(
    label: &'static str,
    testid: &'static str,
    field: RwSignal<String>,
    options: Vec<SelectOption>,
) -> AnyView {
    let option = move |SelectOption { value, label }| {
        let own_value = value.clone();
        let is_selected = move || *field.read() == own_value;
        view! { <option value=value prop:selected=is_selected>{label}</option> }
    };

    view! {
        <label>
            <span>{label}</span>
            <select data-testid=testid on:change=move |event| field.set(event_target_value(&event))>
                {options.into_iter().map(option).collect_view()}
            </select>
        </label>
    }
    .into_any()
}
