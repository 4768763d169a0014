//! The help dialog: the legend of the marks, the shortcuts, and where the manual is. It needs no
//! network.

use leptos::prelude::*;

use crate::app::shortcuts::SHORTCUTS;
use crate::components::{card_dialog, dynamic, level_mark, unknown_mark};
use crate::connection_status::ConnectionStatus;
use crate::format::Level;
use crate::router::PAGES;
use crate::state::{ClusterState, Stream, capabilities};
use crate::text;

pub(super) fn help_dialog(open: RwSignal<bool>) -> AnyView {
    let close = move || open.set(false);

    let shortcuts = SHORTCUTS
        .into_iter()
        .map(|(keys, action)| key_row(keys, action));
    let pages = PAGES
        .iter()
        .filter(|known| known.page.is_available(capabilities()))
        .map(|known| key_row(&format!("g {}", known.key), known.name));

    let content = view! {
        <div class="help-columns">
            <section>{legend()} {manual()}</section>
            <section><h3>"Shortcuts"</h3> <dl class="keys">{shortcuts.collect_view()}</dl></section>
            <section><h3>"Go to"</h3> <dl class="keys">{pages.collect_view()}</dl></section>
        </div>
    };
    card_dialog("Help", "help", close, content)
}

fn key_row(keys: &str, action: &'static str) -> AnyView {
    let keys = keys
        .split_whitespace()
        .map(|key| view! { <kbd>{key.to_owned()}</kbd> " " });
    view! { <dt>{keys.collect_view()}</dt><dd>{action}</dd> }.into_any()
}

fn legend() -> AnyView {
    let marker =
        |class: &'static str| view! { <span class=class aria-hidden="true"></span> }.into_any();
    let marks = [
        (level_mark(Level::Critical).into_any(), "Critical problem"),
        (level_mark(Level::Warn).into_any(), "Warning"),
        (level_mark(Level::Info).into_any(), "Information"),
        (unknown_mark("unknown"), "Not checked, or unknown"),
        (marker("marker holds"), "Holder or leader"),
        (marker("marker waits"), "Waiter"),
        ("–".into_any(), "The value is unknown"),
        ("≤".into_any(), "At most this long"),
        ("≥".into_any(), "At least this long"),
    ];

    let rows = marks
        .into_iter()
        .map(|(mark, meaning)| view! { <li><span class="help-mark">{mark}</span> {meaning}</li> });
    view! { <h3>"Marks"</h3> <ul class="help-marks">{rows.collect_view()}</ul> }.into_any()
}

fn manual() -> AnyView {
    let stream = expect_context::<Stream>();
    let cluster = expect_context::<ClusterState>();

    let versions = move || {
        let info = cluster.info.get();
        let has_tree = matches!(
            cluster.status.get(),
            ConnectionStatus::Live(_) | ConnectionStatus::Files(_)
        );

        let own = stream.server_version();
        let zookeeper = info.as_ref().and_then(|info| info.server_version.clone());
        let lines = [
            own.map(|version| format!("Zooscope {version}")),
            zookeeper.map(|version| format!("ZooKeeper {version}")),
            info.filter(|_| has_tree)
                .map(|info| text::many(info.znodes, "znode", "znodes")),
        ];
        let lines = lines.into_iter().flatten();
        lines.map(|line| view! { <li>{line}</li> }).collect_view()
    };

    view! {
        <h3>"Manual"</h3>
        <p>"The manual and the runbooks come with the package."</p>
        <p class="mono">"zooscope --help"</p>
        <ul class="help-versions quiet">{dynamic(versions)}</ul>
    }
    .into_any()
}
