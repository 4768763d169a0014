//! Shows JSON in colours.

use leptos::prelude::*;

use crate::components::dynamic;
use crate::format::{JsonToken, json_tokens, looks_like_json};

/// The most tokens that are coloured. More elements would slow down the page, so the rest stays
/// plain.
const MAX_TOKENS: usize = 4_000;

/// Renders JSON in colours. The text may be any fragment of JSON, such as one line of a diff.
pub(crate) fn json_text(text: &str) -> AnyView {
    let part = |(token, part): (Option<JsonToken>, &str)| {
        let part = part.to_owned();
        let class = match token {
            None => return part.into_any(),
            Some(JsonToken::Key) => "json-key",
            Some(JsonToken::String) => "json-string",
            Some(JsonToken::Number) => "json-number",
            Some(JsonToken::Word) => "json-word",
        };
        view! { <span class=class>{part}</span> }.into_any()
    };

    let parts = json_tokens(text, MAX_TOKENS).into_iter().map(part);
    parts.collect::<Vec<_>>().into_any()
}

/// The data of a znode, in colours if it is JSON.
pub(crate) fn data_text(text: &str) -> AnyView {
    if looks_like_json(text) {
        json_text(text)
    } else {
        text.to_owned().into_any()
    }
}

/// Like [`data_text`], and redrawn only if the text changes.
pub(crate) fn live_data_text(text: Signal<String>) -> AnyView {
    let text = Memo::new(move |_| text.get());
    dynamic(move || data_text(&text.read())).into_any()
}
