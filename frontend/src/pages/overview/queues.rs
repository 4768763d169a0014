//! The top of the ranking of queues, on the Overview.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::stream::view::{Overview, QueueList};

use crate::components::{ListHandle, absence_note, dynamic, latest, when};
use crate::lists::{dead_letter_count, grouped_queues};
use crate::panels::profile::{Profile, ProfileChoice};
use crate::panels::queue_ranking::{QueueRanking, find_queue, follow_chosen};
use crate::panels::queue_rows::{queue_row, queue_table};
use crate::router::{Page, Router};
use crate::text;

const MAX_OVERVIEW_ROWS: usize = 3;
/// The length of the ranking. It exceeds the number of rows, because it also counts the queues that
/// are behind.
pub(super) const MAX_RANKED: u32 = 20;

pub(super) fn follow_ranking(overview: Memo<Overview>, handle: ListHandle) -> QueueRanking {
    let has_queues = Memo::new(move |_| overview.read().queues > 0);
    let profile = Profile::follow(move || {
        has_queues.get().then(|| ProfileChoice {
            of_queues: true,
            limit: MAX_RANKED,
            ..ProfileChoice::default()
        })
    });
    QueueRanking::follow(
        profile,
        overview,
        Signal::derive(move || handle.is_paused()),
    )
}

pub(super) fn worst_queues(
    overview: Memo<Overview>,
    handle: ListHandle,
    ranking: QueueRanking,
) -> AnyView {
    let router = expect_context::<Router>();
    let all_queues = Memo::new(move |_| text::all_of(overview.read().queues, "queues"));
    let paths = Memo::new(move |_| {
        let live = &overview.read().top_queues;
        let rows = grouped_queues(live, &ranking.ranked.read(), &ranking.behind.read());
        Vec::from_iter(
            rows.into_iter()
                .take(MAX_OVERVIEW_ROWS)
                .map(|(_, path)| path),
        )
    });
    let is_empty = Memo::new(move |_| paths.with(Vec::is_empty));

    let chosen = follow_chosen(move || {
        let mut paths = paths.get();
        paths.retain(|path| overview.read().top_queues.iter().all(|it| it.path != *path));
        paths
    });
    let ordered = handle.stable_order(paths, move || ranking.profile.choice_number.get());
    let shown = Memo::new(move |_| ordered.read().keys.clone());
    let row = move |path: ZnodePath, index: Signal<usize>| {
        let wanted = path.clone();
        let queue = latest(move || {
            let listed = find_queue(&overview.read().top_queues, &wanted);
            listed.or_else(|| chosen.read(|list: &QueueList| find_queue(&list.rows, &wanted))?)
        });
        let origin = path.clone();
        let dead_letters =
            Memo::new(move |_| dead_letter_count(&overview.read().top_queues, &origin));
        queue_row("overview-queue", ranking, &path, queue, dead_letters, index)
    };

    view! {
        <section class="panel" data-testid="overview-queues">
            <header class="panel-head">
                <h2>"Queues"</h2>
                <span class="spacer"></span>
                <a class="link" href=router.live_href(Page::Queues)>{all_queues}</a>
            </header>
            {when(move || !is_empty.get(), move || queue_table(handle, None, shown, row))}
            {dynamic(move || is_empty.get().then(|| absence_note("No queues found")))}
        </section>
    }
    .into_any()
}
