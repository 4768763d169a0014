//! The warning about the znodes that an export lacks.

use leptos::prelude::*;
use zooscope_protocol::tree::export::{OmittedZnode, OmittedZnodes};

use crate::components::level_mark;
use crate::format::{Level, format_number, visible_name};

/// Renders `headline` with the omitted znodes below it, or nothing if there are none.
pub(crate) fn omitted_znodes(headline: &'static str, omitted: &OmittedZnodes) -> Option<AnyView> {
    if omitted.is_empty() {
        return None;
    }

    let row = |znode: &OmittedZnode| {
        let path = visible_name(znode.path.as_str());
        view! { <li><code>{path}</code> " " {znode.reason.predicate()} "."</li> }
    };
    let rows = omitted.first.iter().map(row).collect_view();
    let unnamed = omitted.unnamed();
    let more =
        (unnamed > 0).then(|| view! { <li>{format!("And {} more.", format_number(unnamed))}</li> });

    let warning = view! {
        <div class="risk omitted" data-testid="omitted">
            {level_mark(Level::Warn)}
            <div><p class="strong">{headline}</p> <ul>{rows} {more}</ul></div>
        </div>
    };
    Some(warning.into_any())
}
