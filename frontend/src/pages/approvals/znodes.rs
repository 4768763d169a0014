//! Compares the znodes of a requested action with their state at the time of the request.

use leptos::prelude::*;
use zooscope_protocol::Node;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::fact::NameSources;

use super::Card;
use crate::browser::throttled;
use crate::components::{Dynamic, change_count, dynamic, identity_table, level_class, level_mark};
use crate::format::Level;
use crate::state::{expected_node, use_cluster_view, views};
use crate::text;

/// The most znodes that the page compares. The server checks the remaining ones.
const MAX_ZNODES_COMPARED: usize = 8;

pub(super) fn current_znodes(card: Card, znodes: &[ExpectedZnode]) -> AnyView {
    let cluster = card.original.read_value().cluster.clone();
    let check_plan = throttled(move || card.stored.refetch());

    let compared = znodes.iter().take(MAX_ZNODES_COMPARED);
    let more = u32::try_from(znodes.len() - compared.len()).unwrap_or(u32::MAX);
    let tables = compared.map(|znode| comparison(cluster.clone(), znode, check_plan));

    let has_stats = znodes.iter().all(ExpectedZnode::has_stat);
    let has_changed = Memo::new(move |_| card.has_changed());
    let summary = move || {
        let (level, text) = if has_changed.get() {
            (Level::Warn, text::CHANGED_SINCE_REQUEST)
        } else if has_stats {
            (Level::Ok, "Unchanged since the request")
        } else {
            (Level::Info, text::CHANGES_UNKNOWN)
        };

        view! {
            <p class=format!("request-now {}", level_class(level)) data-testid="approval-now" data-changed=has_changed.get().to_string()>
                {level_mark(level)} <span>{text}</span>
            </p>
        }
    };

    view! {
        <section class="request-znodes" aria-live="polite">
            {tables.collect_view()}
            {(more > 0).then(|| view! { <p class="quiet">{text::and_more(more)}</p> })}
            {dynamic(summary)}
        </section>
    }
    .into_any()
}

fn comparison(
    cluster: String,
    original: &ExpectedZnode,
    on_change: impl Fn() + Copy + 'static,
) -> Dynamic {
    let path = original.path.clone();
    let view =
        use_cluster_view(move || Some((cluster.clone(), views::Node { path: path.clone() })));

    // `stat` is `Some(None)` if the znode was deleted.
    let stat = Memo::new(move |_| {
        view.read(|node: &Option<Box<Node>>| node.as_ref().map(|node| node.stat))
    });
    let now = view.select(|node: &Option<Box<Node>>| node.as_deref().map(expected_node));

    // The first content that arrives also counts as a change, because the znode may have changed
    // since the plan was loaded.
    let changes = change_count(move || stat.with(|_| ()));
    Effect::new(move || {
        if changes.get() > 0 {
            on_change();
        }
    });

    // The name of the znode's client is left out of the comparison, because the version already
    // shows whether the data has changed.
    let before = ExpectedZnode {
        identity: None,
        name_sources: NameSources::default(),
        ..original.clone()
    };

    dynamic(move || {
        let is_deleted = stat.get() == Some(None);

        view! {
            {identity_table(&before, now.read().as_ref(), "When requested")}
            {is_deleted.then(|| view! { <p class="request-now warn">{level_mark(Level::Warn)} <span>"This znode was deleted."</span></p> })}
        }
    })
}
