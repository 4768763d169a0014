//! The decoded data of a znode, in the selected format.

use leptos::prelude::*;
use zooscope_protocol::Node;
use zooscope_protocol::api::request::NodeRequest;

use crate::components::{CopyButton, dynamic, live_data_text, segmented_control, when};
use crate::format::{Charset, DataFormat, ZnodeData};

/// The most text that is shown, in bytes. More would slow down the page.
const MAX_TEXT_BYTES: usize = 16 * 1024 * 1024;

fn stored_data(node: &Node) -> ZnodeData {
    let is_queue_item = node
        .part_of
        .as_ref()
        .is_some_and(|part| part.queue && part.path != node.path);

    ZnodeData {
        name: node.path.name().to_owned(),
        bytes: node.data.0.clone(),
        truncated: node.truncated,
        is_queue_item,
        ..ZnodeData::default()
    }
}

/// How data is shown: its format, its character set, and whether it is decoded.
#[derive(Clone, Copy)]
pub(crate) struct ViewState {
    stored: Memo<ZnodeData>,
    as_stored: RwSignal<bool>,
    pub(crate) charset: RwSignal<Charset>,
    /// The data after decoding.
    data: Memo<ZnodeData>,
    formats: Memo<Vec<DataFormat>>,
    selected_format: RwSignal<Option<DataFormat>>,
    pub(crate) format: Memo<DataFormat>,
    max_text_bytes: RwSignal<usize>,
    rendered: Memo<RenderedText>,
}

#[derive(PartialEq)]
struct RenderedText {
    text: String,
    is_truncated: bool,
}

impl ViewState {
    pub(crate) fn of_node(node: Memo<Option<Node>>) -> Self {
        Self::new(Signal::derive(move || {
            node.read().as_ref().map(stored_data).unwrap_or_default()
        }))
    }

    fn new(stored: Signal<ZnodeData>) -> Self {
        let charset = RwSignal::new(Charset::Utf8);
        let stored = Memo::new(move |_| stored.get());
        let as_stored = RwSignal::new(false);

        let data = Memo::new(move |_| {
            let data = stored.get();
            let data = if as_stored.get() {
                data
            } else {
                data.decoded()
            };
            convert_charset(data, charset.get())
        });

        let selected_format = RwSignal::new(None::<DataFormat>);
        let formats = Memo::new(move |_| data.with(ZnodeData::formats));
        let format = Memo::new(move |_| {
            let formats = formats.read();
            let selected = selected_format
                .get()
                .filter(|format| formats.contains(format));
            selected
                .or(formats.first().copied())
                .unwrap_or(DataFormat::Hex)
        });

        let max_text_bytes = RwSignal::new(NodeRequest::DEFAULT_BYTES);
        let rendered = Memo::new(move |_| {
            let max = max_text_bytes.get();
            let mut text = data.with(|data| data.render(format.get(), max));
            let is_truncated = text.len() > max;
            text.truncate(text.floor_char_boundary(max));
            RenderedText { text, is_truncated }
        });

        Self {
            stored,
            as_stored,
            charset,
            data,
            formats,
            selected_format,
            format,
            max_text_bytes,
            rendered,
        }
    }

    /// Returns the formats in which the data can be shown, the most readable first.
    pub(crate) fn formats(self) -> Vec<DataFormat> {
        self.formats.get()
    }

    /// The data in the selected format, or its beginning.
    pub(crate) fn text(self) -> String {
        self.rendered.read().text.clone()
    }

    /// Whether [`Self::text`] is complete, and has no escaped character.
    pub(crate) fn is_verbatim(self) -> bool {
        let rendered = self.rendered.read();
        !rendered.is_truncated && !self.data.read().truncated && !rendered.text.contains("\\u{")
    }

    pub(crate) fn is_empty(self) -> bool {
        self.stored.read().bytes.is_empty()
    }

    /// Whether the shown bytes differ from the stored ones.
    pub(crate) fn is_decoded(self) -> bool {
        self.data.read().bytes != self.stored.read().bytes
    }

    /// Whether the data may be text in another character set.
    pub(crate) fn has_charsets(self) -> bool {
        self.charset.get() != Charset::Utf8 || !self.data.with(ZnodeData::is_printable)
    }

    /// Selects the most readable format again. `as_stored` chooses between the stored and the
    /// decoded data.
    pub(crate) fn reset(self, as_stored: bool) {
        self.as_stored.set(as_stored);
        self.selected_format.set(None);
    }

    pub(crate) fn select_format(self, format: DataFormat) {
        self.selected_format.set(Some(format));
        if matches!(format, DataFormat::Hex | DataFormat::Base64) {
            self.charset.set(Charset::Utf8);
        }
    }

    fn toggle_decoding(self) {
        self.as_stored.update(|as_stored| *as_stored = !*as_stored);
        self.charset.set(Charset::Utf8);
    }
}

/// Shows data that cannot be edited. `load_rest` is called if the user wants to see more than the
/// beginning.
pub(crate) fn data_view(stored: Signal<ZnodeData>, load_rest: Option<Callback<()>>) -> AnyView {
    let state = ViewState::new(stored);
    let is_empty = Memo::new(move |_| state.is_empty());

    let format_control = move || {
        let options = state
            .formats()
            .into_iter()
            .map(|format| (format, format.name()))
            .collect();
        let choose = move |format| state.select_format(format);
        segmented_control("Format", options, move || state.format.get(), choose)
    };

    let text = Signal::derive(move || state.text());

    let content = move || {
        if is_empty.get() {
            return view! { <p class="quiet">"No data."</p> }.into_any();
        }

        view! {
            <div class="data-tools">
                {dynamic(format_control)}
                {when(move || state.has_charsets(), move || charset_select(state))}
                <CopyButton value=text what="data"/>
            </div>
            <pre class="data" tabindex="0" aria-label="Data">{live_data_text(text)}</pre>
            {dynamic(move || layers_note(state))}
            {dynamic(move || rest_note(state, load_rest))}
        }
        .into_any()
    };

    dynamic(content).into_any()
}

/// Renders the encodings that were removed, such as `gzip → JSON`, with a button that switches
/// between decoded and stored data.
pub(crate) fn layers_note(state: ViewState) -> Option<impl IntoView> {
    let layers = state.data.with(|data| data.layers.join(" → "));
    let (label, button) = if state.as_stored.get() {
        ("As stored".to_owned(), "Decode")
    } else if layers.is_empty() {
        return None;
    } else {
        (
            format!("{layers} → {}", state.format.get().name()),
            "Show as stored",
        )
    };

    Some(view! {
        <p class="quiet footnote">
            <span data-testid="layers">{label}</span> " "
            <button type="button" class="link" data-testid="framing" on:click=move |_| state.toggle_decoding()>
                {button}
            </button>
        </p>
    })
}

/// Says that there is more data, and offers to show it.
pub(crate) fn rest_note(
    state: ViewState,
    load_rest: Option<Callback<()>>,
) -> Option<impl IntoView> {
    let is_truncated = state.stored.read().truncated;
    let length = state.stored.read().bytes.len();
    let can_load_more = is_truncated && length < NodeRequest::MAX_BYTES;
    let load_rest = if can_load_more { load_rest } else { None };

    let text_continues = state.rendered.read().is_truncated;
    let is_partly_decompressed = !is_truncated && state.data.with(|data| data.truncated);
    if !is_truncated && !is_partly_decompressed && !text_continues {
        return None;
    }

    let can_show_more =
        load_rest.is_some() || (text_continues && state.max_text_bytes.get() < MAX_TEXT_BYTES);

    let show_more = move |_| {
        state.max_text_bytes.update(|max| *max *= 4);
        if let Some(load_rest) = load_rest {
            load_rest.run(());
        }
    };

    let button = can_show_more.then(|| {
        view! { <button type="button" class="link" data-testid="show-more" on:click=show_more>"Show more"</button> }
    });
    let limit = is_partly_decompressed.then_some("At most 8 MiB are decompressed. ");
    Some(view! {
        <p class="quiet footnote" data-testid="data-rest">"Only the beginning is shown. " {limit} {button}</p>
    })
}

pub(crate) fn charset_select(state: ViewState) -> impl IntoView {
    let charset = state.charset;
    let option = move |known: Charset| {
        view! { <option value=known.name() selected=move || charset.get() == known>{known.name()}</option> }
    };
    let select = move |event| {
        let name = event_target_value(&event);
        let chosen = Charset::ALL.into_iter().find(|known| known.name() == name);
        charset.set(chosen.unwrap_or_default());
    };

    view! {
        <select aria-label="Character set" data-testid="charset" on:change=select>
            {Charset::ALL.map(option).into_iter().collect_view()}
        </select>
    }
}

/// Converts text from another character set to UTF-8.
fn convert_charset(mut data: ZnodeData, charset: Charset) -> ZnodeData {
    if charset != Charset::Utf8
        && let Some(text) = charset.decode(&data.bytes)
    {
        data.bytes = text.into_bytes();
        data.layers.push(charset.name().to_owned());
    }
    data
}
