//! The counts of the items by a field, and the note on items that a filter or a count leaves out.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::tree::item_counts::{FieldCounts, UndecidedItems};

use crate::components::{
    SettingStart, dynamic, guarded_button, keyed_rows, prose, setting_button, when,
};
use crate::format::{escape_invisible, format_number};
use crate::pages::queues::queue::search::{COUNT_KEY, FILTER_KEY, ItemSearch, filter_text};
use crate::router::Router;

/// Renders the choice of a field, and one chip for each of its most frequent values. Counting only
/// reads. With a `queue`, a button offers to save the field as its setting.
pub(super) fn count_by(search: ItemSearch, queue: Option<ZnodePath>) -> AnyView {
    let router = expect_context::<Router>();
    let chosen = Memo::new(move |_| router.query(COUNT_KEY));
    let counts = Memo::new(move |_| search.counts());

    // The empty name stands for no field. A field from the URL may be missing from the sample.
    let fields = Memo::new(move |_| {
        let mut fields = vec![String::new()];
        fields.extend(search.fields.get());
        if !fields.contains(&chosen.read()) {
            fields.push(chosen.get());
        }
        fields
    });
    let option = move |field: String| {
        let label = match field.as_str() {
            "" => "Choose a field".to_owned(),
            name => escape_invisible(name),
        };
        let value = field.clone();
        view! { <option value=value prop:selected=move || *chosen.read() == field>{label}</option> }
    };
    let choice = move || {
        view! {
            <label class="count-field">
                <span class="quiet">"Count by"</span>
                <select
                    data-testid="count-by"
                    on:change=move |event| router.set_query(COUNT_KEY, &event_target_value(&event))
                >
                    {keyed_rows(move || fields.get(), move |field, _| option(field))}
                </select>
            </label>
        }
    };

    let values = move || {
        let counts = counts.read();
        let values = counts.iter().flat_map(|counts| &counts.values);
        values
            .map(|value| (value.value.clone(), value.term.clone()))
            .collect::<Vec<_>>()
    };

    let save = move || {
        let start = SettingStart {
            item_field: Some(Some(chosen.get()).filter(|field| !field.is_empty())?),
            ..SettingStart::at(queue.as_ref()?)
        };
        Some(untrack(|| {
            setting_button("save-field", "Use in explanations…", start)
        }))
    };

    view! {
        {when(move || fields.with(Vec::len) > 1, choice)}
        {keyed_rows(values, move |(value, term), _| value_chip(counts, &value, term))}
        {dynamic(move || counts.read().as_ref().map(other_chips))}
        {dynamic(save)}
    }
    .into_any()
}

fn value_chip(counts: Memo<Option<FieldCounts>>, value: &str, term: Option<String>) -> AnyView {
    let router = expect_context::<Router>();
    let label = match value {
        "" => "\"\"".to_owned(),
        value => escape_invisible(value),
    };
    let hint = term
        .clone()
        .unwrap_or_else(|| "This value is too long for a filter".to_owned());
    let is_disabled = term.is_none();
    let term = StoredValue::new(term);

    let value = value.to_owned();
    let count = move || {
        let counts = counts.read();
        let mut values = counts.iter().flat_map(|counts| &counts.values);
        let own = values.find(|own| own.value == value && own.term == *term.read_value())?;
        Some(format_number(own.count.into()))
    };

    let is_in_filter = move || {
        let term = term.get_value();
        term.is_some_and(|term| without_term(&filter_text(router), &term).is_some())
    };
    let toggle = move |_| {
        let Some(term) = term.get_value() else { return };
        let filter = untrack(|| filter_text(router));
        let toggled = without_term(&filter, &term).unwrap_or_else(|| format!("{filter} {term}"));
        router.set_query(FILTER_KEY, toggled.trim());
    };

    view! {
        <button
            type="button"
            class="pill"
            title=hint
            data-testid="count-value"
            aria-pressed=move || is_in_filter().to_string()
            prop:disabled=is_disabled
            on:click=toggle
        >
            <span class="cut">{label}</span>
            <span class="strong num">{dynamic(count)}</span>
        </button>
    }
    .into_any()
}

/// Returns the rest of the filter, or `None` if `term` is not one of its terms.
fn without_term(filter: &str, term: &str) -> Option<String> {
    let padded = format!(" {filter} ");
    let (before, after) = padded.split_once(&format!(" {term} "))?;
    Some(format!("{before} {after}"))
}

/// Renders the counts of the items that have a rarer value, or none.
fn other_chips(counts: &FieldCounts) -> AnyView {
    let chip = |label: String, count: u32| {
        (count > 0).then(|| {
            view! {
                <span class="pill" data-testid="count-rest">
                    <span class="cut">{label}</span>
                    <span class="strong num">{format_number(count.into())}</span>
                </span>
            }
        })
    };
    let others = match counts.other_values {
        1 => "1 other".to_owned(),
        values => format!("{} others", format_number(values.into())),
    };
    let missing = format!("No {}", escape_invisible(&counts.field));

    (
        chip(others, counts.other_items),
        chip(missing, counts.missing),
    )
        .into_any()
}

/// Renders the server's error, or the items that it could not decide with the button that reads
/// their data.
pub(super) fn search_notes(search: ItemSearch) -> AnyView {
    let error = Memo::new(move |_| search.error());
    let error_note = move || {
        let message = prose(&error.get()?);
        Some(
            view! { <p class="item-note warn" role="alert" data-testid="filter-error">{message}</p> },
        )
    };

    let unmatched = Memo::new(move |_| {
        let undecided = search.matches.get().map(|matches| matches.undecided);
        undecided.unwrap_or_default()
    });
    let uncounted = Memo::new(move |_| {
        let undecided = search.counts().map(|counts| counts.undecided);
        undecided.unwrap_or_default()
    });
    let sentence = |start: &str, items: UndecidedItems| {
        (items.total() > 0).then(|| format!("{start}: {}. ", items.phrases().join(", ")))
    };

    let read_button = move || {
        let is_unread = unmatched.get().unread + uncounted.get().unread > 0;
        let label = match search.has_long_data() {
            true => "Read again",
            false if is_unread => "Read long data",
            false => return None,
        };
        let disabled_reason = move || search.is_reading().then(|| "Reading…".to_owned());
        let read = move || search.read_long_data();
        Some(guarded_button(
            "read-long-data",
            label,
            disabled_reason,
            read,
        ))
    };
    let note = move || {
        view! {
            <p class="item-note soft" data-testid="undecided-items">
                {dynamic(move || sentence("May also match", unmatched.get()))}
                {dynamic(move || sentence("Not counted", uncounted.get()))}
                {when(move || search.has_long_data(), || "Long data is read once, so this result does not refresh. ")}
                {dynamic(read_button)}
            </p>
        }
    };
    let has_note =
        move || unmatched.get().total() + uncounted.get().total() > 0 || search.has_long_data();

    view! { {dynamic(error_note)} {when(has_note, note)} }.into_any()
}
