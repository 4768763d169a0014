//! The decoded data of a znode, in the selected format.

use leptos::prelude::*;
use zooscope_protocol::Node;
use zooscope_protocol::request::{NodeDataRequest, NodeRequest};

use crate::components::{
    CopyButton, dynamic, footnote, live_data_text, section, segmented_control, unreadable_note,
};
use crate::format::{Charset, DataFormat, ZnodeData};
use crate::pages::node::{FetchedNode, data_size};
use crate::router::Router;
use crate::state::Stream;
use crate::{api, text};

/// More text would slow down the page.
const MAX_TEXT_BYTES: usize = 16 * 1024 * 1024;

pub(super) fn data_section(
    node: Memo<Option<Node>>,
    fetched: FetchedNode,
    load_rest: Callback<()>,
    charset: RwSignal<Charset>,
    edit_button: AnyView,
) -> impl IntoView {
    let router = expect_context::<Router>();
    let at = expect_context::<Stream>().clock.tree_moment;

    // The stream is faster, but has only the beginning of large data.
    let stored = move || {
        let streamed = node.read();
        let is_outdated = |fetched: &Node| {
            let complete = streamed.as_ref().filter(|node| !node.truncated);
            complete.is_some_and(|node| node.stat.mzxid > fetched.stat.mzxid)
        };

        fetched
            .value(|node| (!is_outdated(node)).then(|| stored_data(node)))
            .flatten()
            .or_else(|| streamed.as_ref().map(stored_data))
            .unwrap_or_default()
    };

    let readable = Memo::new(move |_| node.read().as_ref().is_none_or(|node| node.readable));
    let length = move || {
        let stat = Some(node.read().as_ref()?.stat).filter(|stat| stat.is_known())?;
        Some(data_size(&stat))
    };

    let download = move || {
        let node = node.read();
        let node = node.as_ref().filter(|node| node.readable)?;

        let request = NodeDataRequest {
            path: node.path.clone(),
            at: at.get(),
        };
        let url = api::link(&router.cluster(), &request);
        Some(view! { <a class="link" href=url download="" data-testid="download">"Download"</a> })
    };

    let is_null = Memo::new(move |_| node.read().as_ref().is_some_and(|node| node.is_null));
    let content = move || match readable.get() {
        true if is_null.get() => footnote(text::NULL_DATA),
        true => data_view_in(charset, Signal::derive(stored), Some(load_rest)),
        false => node
            .read_untracked()
            .as_ref()
            .map(|node| unreadable_note(&node.path))
            .into_any(),
    };
    let head = view! { <span class="quiet num">{dynamic(length)}</span> {dynamic(download)} {edit_button} };
    section("Data", head, dynamic(content))
}

fn stored_data(node: &Node) -> ZnodeData {
    let is_queue_item = node
        .part_of
        .as_ref()
        .is_some_and(|part| part.queue && part.path != node.path);

    ZnodeData {
        bytes: node.data.0.clone(),
        truncated: node.truncated,
        is_queue_item,
        ..ZnodeData::default()
    }
}

#[derive(Clone, Copy)]
struct ViewState {
    stored: Memo<ZnodeData>,
    as_stored: RwSignal<bool>,
    charset: RwSignal<Charset>,
    /// The data after decoding.
    data: Memo<ZnodeData>,
    selected_format: RwSignal<Option<DataFormat>>,
    format: Memo<DataFormat>,
    max_text_bytes: RwSignal<usize>,
    rendered: Memo<RenderedText>,
}

#[derive(PartialEq)]
struct RenderedText {
    text: String,
    is_truncated: bool,
}

impl ViewState {
    fn new(stored: Signal<ZnodeData>, charset: RwSignal<Charset>) -> Self {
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
        let format = Memo::new(move |_| {
            let formats = data.with(ZnodeData::formats);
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
            selected_format,
            format,
            max_text_bytes,
            rendered,
        }
    }

    fn select_format(self, format: DataFormat) {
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

/// `load_rest` is called if the user wants to see more than the beginning.
pub(crate) fn data_view(stored: Signal<ZnodeData>, load_rest: Option<Callback<()>>) -> AnyView {
    data_view_in(RwSignal::default(), stored, load_rest)
}

fn data_view_in(
    charset: RwSignal<Charset>,
    stored: Signal<ZnodeData>,
    load_rest: Option<Callback<()>>,
) -> AnyView {
    let state = ViewState::new(stored, charset);
    let is_empty = Memo::new(move |_| state.stored.with(|stored| stored.bytes.is_empty()));
    let formats = Memo::new(move |_| state.data.with(ZnodeData::formats));

    let format_control = move || {
        let options = formats
            .get()
            .into_iter()
            .map(|format| (format, format.name()))
            .collect();
        let choose = move |format| state.select_format(format);
        segmented_control("Format", options, move || state.format.get(), choose)
    };

    let has_charsets = Memo::new(move |_| {
        state.charset.get() != Charset::Utf8 || !state.data.with(ZnodeData::is_printable)
    });
    let text = Signal::derive(move || state.rendered.read().text.clone());

    let content = move || {
        if is_empty.get() {
            return view! { <p class="quiet">"No data."</p> }.into_any();
        }

        view! {
            <div class="data-tools">
                {dynamic(format_control)}
                {dynamic(move || has_charsets.get().then(|| charset_select(state.charset)))}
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

/// `gzip → JSON`.
fn layers_note(state: ViewState) -> Option<impl IntoView> {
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
fn rest_note(state: ViewState, load_rest: Option<Callback<()>>) -> Option<impl IntoView> {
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

fn charset_select(charset: RwSignal<Charset>) -> impl IntoView {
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

/// Replaces text in another character set by UTF-8.
fn convert_charset(mut data: ZnodeData, charset: Charset) -> ZnodeData {
    if charset != Charset::Utf8
        && let Some(text) = charset.decode(&data.bytes)
    {
        data.bytes = text.into_bytes();
        data.layers.push(charset.name().to_owned());
    }
    data
}
