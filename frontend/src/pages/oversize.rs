//! The page for a cluster whose tree does not fit into the console's memory. It replaces the usual
//! pages, lists the largest subtrees, and suggests what to leave out.

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::api::request::OversizeRequest;
use zooscope_protocol::cluster::memory::AcceptedPatterns;
use zooscope_protocol::cluster::memory::{
    LargeSubtree, LimitSource, MemoryLimit, Oversize, SubtreeSize, SuggestedPattern, TreeSizes,
};
use zooscope_protocol::text::size::format_memory;

use crate::api;
use crate::components::{
    CopyButton, Submission, dynamic, error_message, level_mark, prose, short_time, skeleton,
    wrapping_code,
};
use crate::format::{Level, UNKNOWN, format_number};
use crate::router::Router;
use crate::state::{ClusterState, CurrentUser, Toasts, use_fetch};
use crate::text;

const NOT_WATCHED: &str = "The console has stopped mirroring this cluster, so that it does not run out of memory. It cannot see its locks and queues, \
    and sends no alerts about them.";
const WITHHELD: &str = "Some znodes are hidden from you, so the sizes of the tree are not shown. Ask an administrator to leave out \
    subtrees, or to raise the limit.";
const EFFECT: &str = "Nothing changes in ZooKeeper. The console will not see the znodes below these paths, including locks that \
    appear there later. You can undo this under Clusters.";
const ESTIMATES: &str = "Memory is estimated. Below the top level, at most three subtrees of each directory are listed. \
    Locks include elections and queues; those without members cannot be recognised.";
const UNLISTED: &str = "A directory that is too large to list is counted by its number of children. Its locks are unknown.";

pub(crate) fn oversize_page() -> AnyView {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();

    // The revision is part of the key, because each step of the measurement produces a new
    // revision.
    let answer = use_fetch(
        move || Some((router.cluster(), cluster.info.read().as_ref()?.revision)),
        |(cluster, _)| async move { api::read(&cluster, &OversizeRequest {}).await },
    );
    let oversize = Memo::new(move |_| answer.last_value(Option::clone).flatten());

    let content = move || match oversize.get() {
        None => skeleton(4),
        Some(Oversize::Measuring { znodes }) => progress(znodes),
        Some(Oversize::Withheld) => view! { <p class="soft">{WITHHELD}</p> }.into_any(),
        Some(Oversize::Measured { sizes }) => untrack(|| report(&sizes)),
    };

    view! {
        <section class="page scrolls" aria-label="Tree size" data-testid="oversize" tabindex="0">
            <div class="clusters oversize">
                <h1>{text::TOO_LARGE}</h1>
                <p class="cluster-note" role="alert">{level_mark(Level::Critical)} <span>{NOT_WATCHED}</span></p>
                {dynamic(move || answer.last_error().map(|error| error_message(&error.message())))}
                {dynamic(content)}
            </div>
        </section>
    }
    .into_any()
}

fn progress(znodes: u64) -> AnyView {
    let label = format!(
        "Finding the largest subtrees: {} read",
        text::many(znodes, "znode", "znodes")
    );
    view! {
        <label class="panel opening-progress num" data-testid="measuring"><span>{label}</span> <progress></progress></label>
    }
    .into_any()
}

fn report(sizes: &TreeSizes) -> AnyView {
    let total = sizes.total;
    let bound = if total.unlisted > 0 { "at least " } else { "" };
    let summary = format!(
        "The tree has {bound}{}, which need about {}. There is room for {} within {}.",
        text::many(total.znodes, "znode", "znodes"),
        memory(total.memory_bytes),
        memory(sizes.room_bytes),
        describe_limit(sizes.limit),
    );

    let rows = sizes.largest.iter().map(|LargeSubtree { path, size }| {
        size_row(path.as_str(), *size, size.unlisted > 0, false)
    });
    let largest = (!sizes.largest.is_empty()).then(|| {
        view! {
            <section class="panel" aria-label="Largest subtrees" data-testid="largest-subtrees">
                <header class="panel-head">
                    <h2>"Largest subtrees"</h2>
                    <span class="spacer"></span>
                    <span class="quiet">{format!("Measured at {}", short_time(sizes.measured_at))}</span>
                </header>
                {size_table("Subtree", rows.collect())}
            </section>
        }
    });

    view! {
        <p data-testid="oversize-summary">{prose(&summary)}</p>
        {suggestion(sizes)}
        <p class="soft">{prose(&alternative(sizes))}</p>
        {largest}
        <p class="quiet oversize-note">{ESTIMATES} " " {(total.unlisted > 0).then_some(UNLISTED)}</p>
    }
    .into_any()
}

fn suggestion(sizes: &TreeSizes) -> AnyView {
    if sizes.suggestion.is_empty() {
        return ().into_any();
    }

    let rows = sizes.suggestion.iter().map(|row| {
        let is_partial = row.may_match_more || row.size.unlisted > 0;
        size_row(&row.pattern, row.size, is_partial, row.may_match_more_locks)
    });
    let rest = format!("The rest needs about {}", memory(sizes.remaining_bytes()));
    let warning = lock_warning(&sizes.suggestion).map(|warning| {
        view! { <p class="cluster-note" data-testid="loses-locks">{level_mark(Level::Warn)} <span>{warning}</span></p> }
    });

    let patterns: Vec<String> = sizes
        .suggestion
        .iter()
        .map(|row| row.pattern.clone())
        .collect();
    let copied = serde_json::to_string(&patterns).unwrap_or_default();
    view! {
        <section class="panel" aria-label="Suggestion" data-testid="suggestion">
            <header class="panel-head">
                <h2>"Suggestion"</h2>
                <CopyButton value=copied what="patterns"/>
                <span class="spacer"></span>
                <span class="quiet">{rest}</span>
            </header>
            {size_table("Leave out", rows.collect())}
            <div class="oversize-decision">
                <div class="grow">{warning} {acceptance_note()}</div>
                {accept_button(patterns)}
            </div>
        </section>
    }
    .into_any()
}

fn acceptance_note() -> AnyView {
    let user = expect_context::<CurrentUser>();
    let note = move || match user.is_administrator() {
        true => EFFECT,
        false => "Ask an administrator to accept this suggestion.",
    };
    view! { <p class="soft">{dynamic(note)}</p> }.into_any()
}

fn accept_button(patterns: Vec<String>) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let toasts = expect_context::<Toasts>();
    let router = expect_context::<Router>();
    let patterns = StoredValue::new(patterns);
    let submission = Submission::default();

    let accept = move |_| {
        let cluster = untrack(|| router.cluster());
        let patterns = patterns.get_value();
        submission.send(async move {
            api::send_console(
                command::AcceptPatterns { name: cluster },
                &AcceptedPatterns { patterns },
            )
            .await?;
            toasts.show_success("Left out the subtrees. The console reads the rest.".to_owned());
            Ok(())
        });
    };

    dynamic(move || {
        user.is_administrator().then(|| {
            view! {
                <button type="button" class="button solid" data-testid="accept-patterns" on:click=accept>"Leave out and scan"</button>
                <div role="alert">{submission.error_view()}</div>
            }
        })
    })
    .into_any()
}

fn lock_warning(suggestion: &[SuggestedPattern]) -> Option<String> {
    let locks: u64 = suggestion.iter().map(|row| row.size.locks).sum();
    let is_unknown = |row: &SuggestedPattern| row.may_match_more_locks || row.size.unlisted > 0;

    match (locks, suggestion.iter().any(is_unknown)) {
        (0, false) => None,
        (0, true) => Some(
            "These subtrees may contain locks or queues, which would no longer be watched."
                .to_owned(),
        ),
        (locks, _) => Some(format!(
            "{} would no longer be watched. The console found no patterns that fit without that.",
            text::many(locks, "lock or queue", "locks or queues")
        )),
    }
}

fn size_table(subject: &'static str, rows: Vec<AnyView>) -> AnyView {
    view! {
        <table class="summary o-sizes">
            <thead>
                <tr>
                    <th scope="col">{subject}</th>
                    <th scope="col" class="o-size right">"Znodes"</th>
                    <th scope="col" class="o-size right">"Memory"</th>
                    <th scope="col" class="o-size right">"Locks"</th>
                    <th scope="col" class="o-size right">"Ephemeral"</th>
                </tr>
            </thead>
            <tbody>{rows}</tbody>
        </table>
    }
    .into_any()
}

/// Renders the size of one subtree. `is_partial` says that the counts are lower bounds. The number
/// of locks is a lower bound only if some znodes were not listed, or if `may_have_more_locks` is
/// set.
fn size_row(
    subject: &str,
    size: SubtreeSize,
    is_partial: bool,
    may_have_more_locks: bool,
) -> AnyView {
    let count = |count: u64, is_partial: bool| match (count, is_partial) {
        (0, true) => UNKNOWN.to_owned(),
        (count, true) => format!("{}+", format_number(count)),
        (count, false) => format_number(count),
    };
    let znodes = count(size.znodes, is_partial);
    let locks = count(size.locks, may_have_more_locks || size.unlisted > 0);
    let ephemerals = count(size.ephemerals, is_partial);

    view! {
        <tr data-testid="size-row">
            <td class="o-pattern mono">{wrapping_code(subject)}</td>
            <td class="o-size right num" data-label="Znodes">{znodes}</td>
            <td class="o-size right num" data-label="Memory">{memory(size.memory_bytes)}</td>
            <td class="o-size right num" data-label="Locks">{locks}</td>
            <td class="o-size right num" data-label="Ephemeral">{ephemerals}</td>
        </tr>
    }
    .into_any()
}

fn describe_limit(limit: MemoryLimit) -> String {
    let size = memory(limit.bytes);
    match limit.source {
        LimitSource::Setting => format!("the configured limit of {size}"),
        LimitSource::Container => format!("the container's limit of {size}"),
        LimitSource::Machine => format!("the machine's {size}"),
    }
}

fn alternative(sizes: &TreeSizes) -> String {
    let size = memory(sizes.sufficient_limit_bytes);
    let step = match sizes.limit.source {
        LimitSource::Setting => {
            format!("raise `limits.memory_mib` to about {size}, and restart the console")
        }
        LimitSource::Container => {
            format!("restart the console with a memory limit of about {size}")
        }
        LimitSource::Machine => format!("run the console on a machine with about {size} of memory"),
    };

    match sizes.suggestion.is_empty() {
        true => format!(
            "The console found no patterns with which the rest would fit. Add a chroot to the address, or {step}."
        ),
        false => format!("To mirror the whole tree instead, {step}."),
    }
}

/// Formats a memory size with a non-breaking space, so that the unit stays on the same line as the
/// number.
fn memory(bytes: u64) -> String {
    format_memory(bytes).replace(' ', "\u{a0}")
}
