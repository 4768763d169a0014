//! Deleted znodes, with who deleted them and an export of what was lost.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::cluster::files::{Certainty, Deletion};
use zooscope_protocol::text::duration::format_duration;

use super::{export_link, moment_link, panel, session_link, short_table};
use crate::components::{date_and_time, dynamic, error_note, path_text};
use crate::format::format_number;
use crate::router::{Page, Router};
use crate::state::{Fetch, Load};

const HEADINGS: &[(&str, &str)] = &[
    ("o-path", "Path"),
    ("o-when", "Deleted"),
    ("o-count right", "Znodes"),
    ("o-export right", "Export"),
];

/// Renders the deleted znodes that a search has found, or nothing if it has found none.
pub(crate) fn found_deletions(found: Fetch<Vec<Deletion>>) -> AnyView {
    dynamic(move || {
        found.with(|load| match load {
            Load::Failed(error) => Some(error_note(error)),
            Load::Ready(found) if !found.is_empty() => Some(panel(
                "Deleted znodes",
                "deletions",
                "The best and newest matches".to_owned(),
                deletion_table(found),
            )),
            Load::Pending | Load::Ready(_) => None,
        })
    })
    .into_any()
}

pub(super) fn deletion_table(deletions: &[Deletion]) -> AnyView {
    short_table("Deletions", HEADINGS, deletions.to_vec(), deletion_row)
}

fn deletion_row(deletion: &Deletion) -> AnyView {
    let router = expect_context::<Router>();
    let Deletion {
        path,
        session,
        client,
        before,
        certainty,
        last,
        znodes,
        first_time,
        peak,
    } = deletion.clone();

    // The link goes back one millisecond, because a time selects the state after the last
    // transaction of that millisecond.
    let intact_at = Timestamp(first_time.0 - 1);
    let page = Page::Tree(Some(path.to_string()));
    let link = moment_link(
        router,
        page,
        intact_at,
        "link",
        path_text(path.as_str()).into_any(),
    );

    let export = (certainty != Certainty::Gap)
        .then(|| export_link("Export as it was", path.clone(), before.zxid));
    let doubt = (certainty != Certainty::Exact).then(
        || view! { <div class="quiet" title=certainty.explanation()>{certainty.label()}</div> },
    );

    let peak = peak.map(|peak| {
        let earlier = format_duration(peak.until.millis_until(last.time));
        let more = format!("It had {} more {earlier} earlier", format_number(peak.more_znodes));
        view! {
            <div class="o-peak quiet" title="The subtree shrank before this deletion, perhaps by a first attempt.">
                {more}
            </div>
            {export_link("Export that state", path.clone(), peak.zxid)}
        }
    });

    view! {
        <tr data-path=path.to_string()>
            <td class="o-path mono">{link}</td>
            <td class="o-when" data-label="Deleted">
                <div>{date_and_time(last.time)}</div>
                {session_link(router, session, client.as_deref(), last.time)}
            </td>
            <td class="right num strong" data-label="Znodes">{format_number(znodes)}</td>
            <td class="o-export right">{export} {doubt} {peak}</td>
        </tr>
    }
    .into_any()
}
