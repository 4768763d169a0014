//! Shows the differences between two texts.

use leptos::prelude::*;
use zooscope_protocol::tree::compare::ShownData;

use crate::browser::is_toggled_open;
use crate::components::{data_text, dynamic, footnote, json_text};
use crate::format::{
    Charset, Compression, DataFormat, DiffKind, DiffLine, ZnodeData, diff_lines, folded_range,
    format_size, line_end_note, looks_like_json, truncated_text,
};
use crate::text;

const MAX_PREVIEW_BYTES: usize = 64 * 1024;

#[derive(Clone)]
struct NumberedLine {
    /// The line number. A removed line has its number in the old text.
    number: usize,
    line: DiffLine,
    is_json: bool,
}

impl NumberedLine {
    fn view(&self) -> AnyView {
        let (class, sign) = match self.line.kind {
            DiffKind::Same => ("diff-line", ""),
            DiffKind::Removed => ("diff-line removed", "−"),
            DiffKind::Added => ("diff-line added", "+"),
        };
        let text = match self.is_json {
            true => json_text(&self.line.text),
            false => self.line.text.clone().into_any(),
        };
        diff_line(class, self.number, sign, text)
    }
}

pub(crate) fn diff_line(
    class: &'static str,
    number: usize,
    sign: &'static str,
    text: AnyView,
) -> AnyView {
    view! {
        <div class=class>
            <span class="number">{number}</span> <span class="sign">{sign}</span> <span class="text">{text}</span>
        </div>
    }
    .into_any()
}

/// Renders the differences between two values. Text is compared as text, even if it is compressed.
/// Other data is compared in hexadecimal.
pub(crate) fn data_diff(before: &[u8], after: &[u8]) -> AnyView {
    data_diff_in(Charset::Utf8, before, after)
}

pub(crate) fn data_diff_in(charset: Charset, before: &[u8], after: &[u8]) -> AnyView {
    // The values are decompressed only if both use the same compression. Otherwise equal texts
    // would hide the change of compression.
    let texts = match (Compression::remove(before), Compression::remove(after)) {
        (Some((old, before)), Some((new, after))) if old == new && before != after => {
            (charset.decode(&before), charset.decode(&after))
        }
        _ => (charset.decode(before), charset.decode(after)),
    };

    match texts {
        // Different invalid bytes can decode to the same text.
        (Some(old), Some(new)) if old != new || before == after => diff_view(&old, &new),
        _ => binary_diff(before, after),
    }
}

fn binary_diff(before: &[u8], after: &[u8]) -> AnyView {
    let is_small = before.len().max(after.len()) <= MAX_PREVIEW_BYTES;
    let dump = |bytes: &[u8]| {
        let data = ZnodeData {
            bytes: bytes.to_vec(),
            ..ZnodeData::default()
        };
        data.render(DataFormat::Hex, usize::MAX)
    };
    let diff = is_small.then(|| diff_view(&dump(before), &dump(after)));

    let [before, after] = [before, after].map(|data| format_size(data.len() as u64));
    let sizes = footnote(format!("Binary data: {before} before, {after} after."));
    (diff, sizes).into_any()
}

/// Renders the differences between two values, or the value itself if there is only one. A note
/// says so if a value is null or truncated.
pub(crate) fn data_change(
    charset: Charset,
    before: Option<&ShownData>,
    after: Option<&ShownData>,
) -> AnyView {
    fn bytes(data: &ShownData) -> &[u8] {
        data.bytes.as_ref().map_or(&[], |bytes| &bytes.0)
    }

    let (before, after) = match (before, after) {
        (Some(before), Some(after)) => (before, after),
        (Some(only), None) | (None, Some(only)) => return data_preview(only),
        (None, None) => return ().into_any(),
    };

    let is_truncated = before.is_truncated() || after.is_truncated();
    let has_null = before.bytes.is_none() || after.bytes.is_none();
    if before == after && !is_truncated {
        return footnote("The data is the same.");
    }

    // Truncation may have split the last character, so an incomplete one is removed.
    let [old, new] = [before, after].map(|data| match data.is_truncated() {
        true => truncated_text(bytes(data)).map_or(bytes(data), str::as_bytes),
        false => bytes(data),
    });
    let diff = (old != new).then(|| data_diff_in(charset, old, new));

    let note = (is_truncated || has_null).then(|| {
        let [old, new] = [before, after].map(text::data_size);
        footnote(match is_truncated {
            true => format!("Before: {old}. After: {new}. Only the beginning is compared here."),
            false => format!("Before: {old}. After: {new}."),
        })
    });

    view! { {diff} {note} }.into_any()
}

fn data_preview(shown: &ShownData) -> AnyView {
    let Some(bytes) = shown.bytes.as_ref().filter(|bytes| !bytes.0.is_empty()) else {
        return footnote(format!("The data is {}.", text::data_size(shown)));
    };

    let stored = ZnodeData {
        bytes: bytes.0.clone(),
        truncated: shown.is_truncated(),
        is_queue_item: true,
        ..ZnodeData::default()
    };
    let data = stored.decoded();
    let format = data.formats().first().copied().unwrap_or(DataFormat::Hex);
    let content = data.render(format, MAX_PREVIEW_BYTES);

    let note = (data.truncated || content.len() > MAX_PREVIEW_BYTES).then(|| {
        let size = text::data_size(shown);
        footnote(format!("Only the beginning of {size} is shown."))
    });
    view! { <pre class="data" tabindex="0" data-testid="preview">{data_text(&content)}</pre> {note} }.into_any()
}

/// Renders a diff by line, in which long runs of unchanged, removed or added lines are folded.
fn diff_view(before: &str, after: &str) -> AnyView {
    if before == after {
        return view! { <p class="quiet">"No changes."</p> }.into_any();
    }

    let is_json = looks_like_json(before) && looks_like_json(after);
    let lines = number_lines(diff_lines(before, after), is_json);
    // A part is a run of lines of the same kind. Each part is shown as its first lines, a fold, and
    // its last lines, any of which may be empty.
    let parts: Vec<_> = lines.chunk_by(|a, b| a.line.kind == b.line.kind).collect();

    let views = |lines: &[NumberedLine]| lines.iter().map(NumberedLine::view).collect_view();
    let part = |(index, lines): (usize, &&[NumberedLine])| {
        let is_first = index == 0;
        let is_last = index + 1 == parts.len();
        let folded = folded_range(lines[0].line.kind, lines.len(), is_first, is_last);

        let start = views(&lines[..folded.start]);
        let end = views(&lines[folded.end..]);
        view! { {start} {folded_lines(lines[folded].to_vec())} {end} }
    };

    let parts = parts.iter().enumerate().map(part).collect_view();

    view! {
        <div class="diff mono" role="group" aria-label="Changes" tabindex="0" data-testid="diff">{parts}</div>
        {line_end_note(before, after).map(footnote)}
    }
    .into_any()
}

fn number_lines(lines: Vec<DiffLine>, is_json: bool) -> Vec<NumberedLine> {
    // These count the lines of the old and of the new text so far.
    let mut before = 0;
    let mut after = 0;

    let number = |line: DiffLine| {
        before += usize::from(line.kind != DiffKind::Added);
        after += usize::from(line.kind != DiffKind::Removed);

        NumberedLine {
            number: if line.kind == DiffKind::Removed {
                before
            } else {
                after
            },
            line,
            is_json,
        }
    };

    lines.into_iter().map(number).collect()
}

/// Renders a fold for lines of one kind. The lines themselves are rendered only when the fold is
/// opened.
fn folded_lines(lines: Vec<NumberedLine>) -> Option<AnyView> {
    let (one, several) = match lines.first()?.line.kind {
        DiffKind::Same => ("unchanged line", "unchanged lines"),
        DiffKind::Removed => ("more removed line", "more removed lines"),
        DiffKind::Added => ("more added line", "more added lines"),
    };
    let label = text::many(lines.len() as u64, one, several);
    // A new diff reuses the element, so `prop:open` must close it again.
    let opened = RwSignal::new(false);

    Some(
        view! {
            <details class="fold" prop:open=move || opened.get() on:toggle=move |event| opened.set(is_toggled_open(&event))>
                <summary>{label}</summary>
                {dynamic(move || opened.get().then(|| lines.iter().map(NumberedLine::view).collect_view()))}
            </details>
        }
        .into_any(),
    )
}
