//! Shows the progress while the console reads a data directory, and says what the pages lack until
//! it has finished.

use leptos::prelude::*;
use zooscope_protocol::cluster::files::{Opening, OpeningStage};

use crate::components::{Icon, date_and_time, dynamic, icon, prose, sized_icon, when};
use crate::format::format_duration;
use crate::router::Router;
use crate::state::{ClusterState, Stream, shows_files};
use crate::text;

/// Renders the progress screen that replaces every page until the first tree has been read.
pub(super) fn first_tree_progress() -> AnyView {
    view! {
        <div class="empty" data-testid="opening">
            {sized_icon(Icon::FOLDER, "28")}
            <h1 class="strong">"Opening the data directory"</h1>
            {progress()}
            <p class="soft">"The tree, the locks and the queues at its end come first."</p>
        </div>
    }
    .into_any()
}

pub(super) fn opening_banner() -> AnyView {
    let cluster = expect_context::<ClusterState>();
    // The files that have been read so far begin at `from`. Timelines and problems have been
    // computed only from `computed_from` on.
    let missing = Memo::new(move |_| {
        let files = cluster.info.read().as_ref()?.files?;
        Some((cluster.opening_stage()?, files.from, files.computed_from))
    });

    dynamic(move || {
        let (stage, from, computed_from) = missing.get()?;
        let older = (stage == OpeningStage::OlderFiles).then(|| {
            view! { " So are all changes and digests before " {date_and_time(from)} "." }
        });

        Some(view! {
            <section class="page-banner opening" aria-label="Progress" data-testid="opening">
                {icon(Icon::INFO)}
                <p class="grow">
                    "Timelines, problems and idle locks from before " {date_and_time(computed_from)} " are still missing." {older}
                </p>
                {progress()}
            </section>
        })
    })
    .into_any()
}

/// Renders the progress indicator for loading another moment, which can take seconds for a large
/// tree. The style sheet hides the indicator at first.
pub(super) fn moment_progress() -> AnyView {
    let stream = expect_context::<Stream>();
    let is_waiting = move || shows_files() && stream.outdated_views.get() > 0;

    when(is_waiting, || view! { <label class="panel moment-progress">"Rebuilding this moment" <progress></progress></label> }).into_any()
}

fn progress() -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let router = expect_context::<Router>();

    dynamic(move || {
        let Opening { stage, percent, seconds_left, error } = *cluster.info.read().as_ref()?.opening.clone()?;
        if let Some(error) = error {
            return Some(view! { <p class="strong" role="alert">"Stopped. " {prose(&text::as_sentence(&error))}</p> }.into_any());
        }

        // A rewound page shows no percentage, because the status of a past moment is sent only
        // once.
        let percent = (percent > 0 && !router.is_rewound()).then_some(percent);
        let done = percent.map(|percent| format!(": {percent} %"));
        let left = seconds_left.map(|seconds| format!(", about {} left", format_duration(u64::from(seconds) * 1_000)));

        let label = view! {
            <label class="opening-progress num">
                <span>{stage.label()} {done} {left}</span>
                <progress max="100" value=percent></progress>
            </label>
        };
        Some(label.into_any())
    })
    .into_any()
}
