//! The rows that the panels of Settings share.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;

use crate::components::prose;

/// The cells of a row, from left to right.
pub(super) struct Cells {
    pub(super) symbol: AnyView,
    pub(super) subject: AnyView,
    pub(super) rule: AnyView,
    pub(super) state: AnyView,
    pub(super) author: AnyView,
    pub(super) tools: AnyView,
}

impl Cells {
    pub(super) fn view(self) -> AnyView {
        view! {
            <div class="setting-row">
                <div class="setting-symbol">{self.symbol}</div>
                <div class="setting-subject">{self.subject}</div>
                <div class="setting-cell">{self.rule}</div>
                <div class="setting-cell">{self.state}</div>
                <div class="setting-cell">{self.author}</div>
                <div class="setting-tools">{self.tools}</div>
            </div>
        }
        .into_any()
    }
}

/// Renders the column headings. They are hidden from screen readers, because each cell explains
/// itself.
pub(super) fn headings(labels: &'static [&'static str]) -> AnyView {
    let cells = labels
        .iter()
        .map(|label| view! { <span>{*label}</span> })
        .collect_view();
    view! { <div class="setting-row headings" aria-hidden="true"><span></span> {cells}</div> }
        .into_any()
}

pub(super) fn second_line(content: impl IntoView + 'static) -> AnyView {
    view! { <p class="help">{content.into_any()}</p> }.into_any()
}

pub(super) fn moment(at: Timestamp) -> AnyView {
    prose(&format!("{at:#}")).into_any()
}
