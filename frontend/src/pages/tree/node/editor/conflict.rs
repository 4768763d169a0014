//! Shows a three-way merge side by side. The user resolves each conflict.

use std::ops::Range;

use leptos::prelude::*;

use crate::components::{BannerText, age, diff_line, dynamic, footnote, problem_banner};
use crate::format::{DiffKind, Level, MergeRegion, RegionText, folded_range};
use crate::pages::tree::node::editor::Editor;
use crate::text;

/// The version that the user has chosen for a region.
#[derive(Clone, PartialEq)]
pub(super) struct Choice {
    pub(super) region: MergeRegion,
    pub(super) text: RegionText,
}

/// The columns of the merge. All arrays of three in this module have this order.
const VERSIONS: [&str; 3] = ["Original", "Theirs", "Yours"];

/// The number of the next line in each version.
type LineNumbers = [usize; 3];

#[derive(Clone, PartialEq)]
struct Banner {
    title: String,
    body: &'static str,
}

pub(super) fn conflict_banner(editor: Editor, is_deleted: Signal<bool>) -> impl IntoView {
    let banner = Memo::new(move |_| {
        if is_deleted.get() && editor.is_edited() {
            return Some(Banner {
                title: text::DELETED_MEANWHILE.to_owned(),
                body: text::COPY_UNSAVED,
            });
        }

        let merge = editor.merge.read();
        let edit = editor.edit.read();
        let current = editor.current.read();
        let has_conflict = merge
            .as_ref()?
            .regions
            .iter()
            .any(|region| region.merged().is_none());

        let original = edit.as_ref()?.original.stat;
        let current = current.as_ref()?.stat;

        let title = if original.czxid == current.czxid {
            text::saved_meanwhile(
                editor.author.value(Option::clone).flatten().as_deref(),
                current.version,
                original.version,
            )
        } else {
            text::RECREATED_MEANWHILE.to_owned()
        };

        let body = match has_conflict {
            true => text::CONFLICT,
            false => text::MERGED,
        };

        Some(Banner { title, body })
    });

    dynamic(move || {
        let Banner { title, body } = banner.get()?;
        Some(problem_banner(
            Level::Warn,
            "editor-conflict",
            BannerText {
                title: &title,
                body,
            },
            ().into_any(),
        ))
    })
}

pub(super) fn merge_view(editor: Editor) -> impl IntoView {
    dynamic(move || {
        let merge = editor.merge.read();
        let regions = &merge.as_ref()?.regions;
        let mut numbers: LineNumbers = [1; 3];

        let row = |(index, region): (usize, &MergeRegion)| {
            if region.is_unchanged() {
                let is_first = index == 0;
                let is_last = index + 1 == regions.len();
                let lines = &region.original.lines;
                let folded = folded_range(DiffKind::Same, lines.len(), is_first, is_last);
                return unchanged_rows(lines, folded, &mut numbers);
            }

            let lines =
                [&region.original, &region.theirs, &region.yours].map(|version| &version.lines[..]);
            let has_conflict = region.merged().is_none();
            let choice = has_conflict.then(|| choice_row(index, region, editor.choices));

            let class = if has_conflict { "conflict" } else { "" };
            view! { {merge_row(class, lines, &mut numbers)} {choice} }.into_any()
        };

        let rows = regions.iter().enumerate().map(row).collect_view();

        Some(view! {
            <div class="merge" role="group" aria-label="Versions" tabindex="0" data-testid="merge">
                {merge_head(editor)} {rows}
            </div>
        })
    })
}

fn merge_head(editor: Editor) -> impl IntoView {
    let original = editor
        .edit
        .read()
        .as_ref()
        .map(|edit| edit.original.stat)
        .unwrap_or_default();
    let current = editor
        .current
        .read()
        .as_ref()
        .map(|node| node.stat)
        .unwrap_or_default();
    let title = |name: &'static str| view! { <span class="strong">{name}</span> };
    let [original_title, their_title, your_title] = VERSIONS.map(title);

    view! {
        <div class="merge-row merge-head soft">
            <div>{original_title} " version " {original.version}</div>
            <div>{their_title} " version " {current.version} ", " {age(current.mtime)} " ago"</div>
            <div>{your_title} " not saved"</div>
        </div>
    }
}

/// Renders lines that no version has changed. The lines in `folded` are hidden, and only their
/// number is shown.
fn unchanged_rows(lines: &[String], folded: Range<usize>, numbers: &mut LineNumbers) -> AnyView {
    let start = merge_row("", [&lines[..folded.start]; 3], numbers);
    for number in numbers.iter_mut() {
        *number += folded.len();
    }

    let end = merge_row("", [&lines[folded.end..]; 3], numbers);
    let label = text::many(folded.len() as u64, "unchanged line", "unchanged lines");
    let note = (!folded.is_empty()).then(|| footnote(label));
    view! { {start} {note} {end} }.into_any()
}

/// Renders the same region of the three versions side by side, and advances `numbers` past its
/// lines. A version that differs from the original, at index 0, is marked as changed.
fn merge_row(class: &'static str, versions: [&[String]; 3], numbers: &mut LineNumbers) -> AnyView {
    let cell = |index: usize| {
        let is_changed = index > 0 && versions[index] != versions[0];
        let (class, sign) = if is_changed {
            ("diff-line changed", "±")
        } else {
            ("diff-line", "")
        };

        let line = |text: &String| {
            numbers[index] += 1;
            diff_line(class, numbers[index] - 1, sign, text.clone().into_any())
        };
        let lines = versions[index].iter().map(line).collect_view();
        view! { <div data-version=VERSIONS[index]>{lines}</div> }
    };

    let is_same = versions.iter().all(|lines| *lines == versions[0]);

    view! {
        <div class=format!("merge-row mono {class}") class:same=is_same>
            {[0, 1, 2].map(cell).into_iter().collect_view()}
        </div>
    }
    .into_any()
}

fn choice_row(index: usize, region: &MergeRegion, choices: RwSignal<Vec<Choice>>) -> AnyView {
    let option = |label: &'static str, testid: &'static str, text: &RegionText| {
        let choice = StoredValue::new(Choice {
            region: region.clone(),
            text: text.clone(),
        });
        let is_chosen = move || choice.with_value(|choice| choices.read().contains(choice));

        let choose = move |_| {
            let choice = choice.get_value();
            choices.update(|choices| {
                choices.retain(|other| other.region != choice.region);
                choices.push(choice);
            });
        };

        view! {
            <label>
                <input
                    type="radio"
                    name=format!("conflict-{index}")
                    data-testid=testid
                    prop:checked=is_chosen
                    on:change=choose
                />
                " " {label}
            </label>
        }
    };

    view! {
        <div class="merge-row merge-choice" role="radiogroup" aria-label="Version of these lines">
            <span class="soft">"Both changed"</span>
            {option("Use theirs", "use-theirs", &region.theirs)}
            {option("Use yours", "use-yours", &region.yours)}
        </div>
    }
    .into_any()
}
