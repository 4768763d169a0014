//! The Overview's section with the queues that are in the worst state.

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::stream::view::Overview;

use crate::components::{ListHandle, absence_note, dynamic, latest, when};
use crate::lists::{dead_letter_count, queues_with_own_row};
use crate::panels::queue_rows::{find_queue, queue_row, queue_table};
use crate::router::{Page, Router};
use crate::text;

const MAX_OVERVIEW_ROWS: usize = 3;

pub(crate) fn worst_queues(overview: Memo<Overview>) -> AnyView {
    let router = expect_context::<Router>();
    let all_queues = Memo::new(move |_| text::all_of(overview.read().queues, "queues"));
    let paths = Memo::new(move |_| {
        let overview = overview.read();
        let queues = queues_with_own_row(&overview.top_queues).take(MAX_OVERVIEW_ROWS);
        queues.map(|queue| queue.path.clone()).collect::<Vec<_>>()
    });
    let is_empty = Memo::new(move |_| paths.with(Vec::is_empty));

    let handle = ListHandle::new();
    let ordered = handle.stable_order(paths, || ());
    let shown = Memo::new(move |_| ordered.read().keys.clone());
    let row = move |path: ZnodePath, index: Signal<usize>| {
        let wanted = path.clone();
        let queue = latest(move || find_queue(&overview.read().top_queues, &wanted));
        let origin = path.clone();
        let dead_letters =
            Memo::new(move |_| dead_letter_count(&overview.read().top_queues, &origin));
        queue_row("overview-queue", &path, queue, dead_letters, index)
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
