//! The result of a connection test, beside the form.

use leptos::prelude::*;
use zooscope_protocol::Severity;
use zooscope_protocol::cluster::connection_test::{
    CheckResult, ConnectionCheckCode, ConnectionTest,
};
use zooscope_protocol::cluster::notice;

use crate::components::{Icon, config_line, dynamic, icon, level_mark, level_of, prose, skeleton};

pub(super) fn test_result(
    result: Memo<Option<ConnectionTest>>,
    is_running: RwSignal<bool>,
) -> AnyView {
    let verdict = move || {
        let (class, symbol, label) = match result.read().as_ref()?.worst() {
            Some(Severity::Critical) => ("pill critical", Icon::CRITICAL, "Failed"),
            Some(Severity::Warn) => ("pill warn", Icon::WARN, "Connects, with warnings"),
            _ => ("pill ok", Icon::CHECK, "Ready"),
        };
        Some(view! { <span class=class data-testid="test-verdict">{icon(symbol)} {label}</span> })
    };

    let checks = move || match result.get() {
        _ if is_running.get() => skeleton(4),
        Some(test) => {
            view! { <ul>{test.checks.into_iter().map(row).collect_view()}</ul> }.into_any()
        }
        None => {
            view! { <p class="soft">"Not tested yet. The test changes nothing in ZooKeeper."</p> }
                .into_any()
        }
    };

    view! {
        <div class="test-result" aria-live="polite" data-testid="test-result">
            <div class="test-head"><h2>"Test result"</h2> {dynamic(verdict)}</div>
            {dynamic(checks)}
        </div>
    }
    .into_any()
}

fn row(check: CheckResult) -> impl IntoView {
    let mark = match check.severity {
        Some(severity) => level_mark(level_of(severity)).into_any(),
        None => view! { <span class="mark ok">{icon(Icon::CHECK)}</span> }.into_any(),
    };
    let needs_whitelist = check.detail.code() == ConnectionCheckCode::ClientsUnknown;
    let detail = prose(&check.detail.to_string());

    view! {
        <li>
            {mark}
            <div>
                <p class="strong">{check.title}</p>
                <p class="soft">{detail}</p>
                {needs_whitelist.then(|| config_line("Optional:", notice::WHITELIST))}
            </div>
        </li>
    }
}
