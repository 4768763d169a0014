//! The receivers of alerts, each with its last delivery, the heartbeat and the group.

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::api::settings::{
    DroppedAlert, GroupRole, ListedGroup, ListedHeartbeat, ListedReceiver, NamedIncident, Settings,
};
use zooscope_protocol::text::escape::escape_invisible;

use super::row::{Cells, headings, moment, second_line};
use crate::components::{Icon, dynamic, guarded_button, icon, keyed_rows, level_mark, prose};
use crate::format::Level;
use crate::router::{Page, Router};
use crate::state::{CurrentUser, Fetch, Toasts};
use crate::{api, text};

const MAX_DROPPED_SHOWN: usize = 3;

pub(super) fn receivers_panel(settings: Fetch<Settings>) -> AnyView {
    let count = Memo::new(move |_| {
        settings
            .last_value(|settings| settings.receivers.len())
            .unwrap_or(0)
    });
    let head = move || {
        match count.get() {
        0 => view! { <p class="cluster-note" data-testid="no-receiver">{level_mark(Level::Warn)} <span>{prose(text::NO_RECEIVER)}</span></p> }.into_any(),
        _ => headings(&["Receiver", "Gets", "Delivery"]),
    }
    };
    let heartbeat =
        Memo::new(move |_| settings.last_value(|settings| settings.heartbeat.clone())?);
    let group = Memo::new(move |_| settings.last_value(|settings| settings.group.clone())?);

    view! {
        <section class="panel receivers" aria-label="Alerts">
            <header class="panel-head"><h2>"Alerts"</h2> <span class="help">"From the configuration file"</span></header>
            {dynamic(head)}
            {keyed_rows(move || (0..count.get()).collect(), move |number, _| row(number, settings))}
            {dynamic(move || heartbeat.get().map(heartbeat_row))}
            {dynamic(move || group.get().map(group_row))}
        </section>
    }
    .into_any()
}

pub(super) fn undelivered_pill(settings: Fetch<Settings>) -> AnyView {
    let total = |settings: &Settings| {
        settings
            .receivers
            .iter()
            .map(|receiver| u64::from(receiver.undelivered) + missed_incidents(receiver))
            .sum::<u64>()
    };
    let count = Memo::new(move |_| settings.last_value(total).filter(|count| *count > 0));

    dynamic(move || {
        let label = text::many(count.get()?, "alert was not delivered", "alerts were not delivered");
        Some(view! { <span class="pill warn" data-testid="undelivered">{level_mark(Level::Warn)} {label}</span> })
    })
    .into_any()
}

/// Counts the dropped messages whose incident is still open.
fn missed_incidents(receiver: &ListedReceiver) -> u64 {
    let dropped = receiver.dropped.iter();
    dropped.filter(|dropped| dropped.incident.is_open).count() as u64
}

fn needs_attention(receiver: &ListedReceiver) -> bool {
    receiver.failing_since.is_some() || missed_incidents(receiver) > 0
}

/// Receivers that differ only in the secret part of their URL are told apart by their position in
/// the configuration.
fn receiver_name(receivers: &[ListedReceiver], number: usize) -> Option<String> {
    let host = &receivers.get(number)?.host;

    Some(
        match receivers.iter().filter(|other| other.host == *host).count() {
            1 => host.clone(),
            _ => format!("{host} #{}", number + 1),
        },
    )
}

fn row(number: usize, settings: Fetch<Settings>) -> AnyView {
    let receiver = Memo::new(move |_| {
        settings.last_value(|settings| settings.receivers.get(number).cloned())?
    });
    let part = move |render: fn(&ListedReceiver) -> AnyView| {
        dynamic(move || receiver.get().as_ref().map(render)).into_any()
    };
    let is_failing = move || receiver.read().as_ref().is_some_and(needs_attention);

    let name = Memo::new(move |_| {
        let name = settings.last_value(|settings| receiver_name(&settings.receivers, number));
        name.flatten().unwrap_or_default()
    });

    let cells = Cells {
        symbol: part(|receiver| symbol(needs_attention(receiver), receiver.delivered_at.is_some())),
        subject: view! { <b>{dynamic(move || name.get())}</b> {part(|receiver| second_line(receiver.format.clone()))} }.into_any(),
        rule: part(|receiver| prose(&text::receiver_filter(receiver)).into_any()),
        state: view! { {part(delivery)} {part(dropped_alerts)} }.into_any(),
        author: ().into_any(),
        tools: test_button(number, name, settings),
    };
    view! { <div class="setting-entry" class:failing=is_failing data-testid="receiver-row">{cells.view()}</div> }.into_any()
}

fn heartbeat_row(heartbeat: ListedHeartbeat) -> AnyView {
    let called = heartbeat.called_at;
    let last_call = || called.map(|at| second_line(view! { "Last call at " {moment(at)} }));

    let state = match (heartbeat.failing_since, called) {
        _ if heartbeat.is_withheld => view! { <b class="warn">"Stopped: no alert could be delivered"</b> {heartbeat.obstacle.map(|obstacle| second_line(obstacle.sentence()))} {last_call()} }.into_any(),
        (Some(since), _) => view! { <b class="warn">"Failing since " {moment(since)}</b> {second_line(text::failure_status(heartbeat.status))} {last_call()} }.into_any(),
        (None, Some(at)) => view! { "Called at " {moment(at)} }.into_any(),
        (None, None) => view! { <span class="soft">"Not called yet"</span> }.into_any(),
    };
    let is_failing = heartbeat.is_withheld || heartbeat.failing_since.is_some();

    let cells = Cells {
        symbol: symbol(is_failing, called.is_some()),
        subject: view! { <b>{heartbeat.host}</b> {second_line("Heartbeat")} }.into_any(),
        rule: "A call each minute, while an alert could be delivered".into_any(),
        state,
        author: ().into_any(),
        tools: ().into_any(),
    };
    view! { <div class="setting-entry" class:failing=is_failing data-testid="heartbeat-row">{cells.view()}</div> }.into_any()
}

fn group_row(
    ListedGroup {
        name,
        role,
        is_member,
    }: ListedGroup,
) -> AnyView {
    let is_failing = role != GroupRole::Starting && !is_member;
    let (state, reason) = match role {
        GroupRole::Starting => ("Looking for the others".to_owned(), None),
        GroupRole::CannotTell => (
            "This console sends".to_owned(),
            Some("It cannot read the group, so another may send too."),
        ),
        GroupRole::Sends => ("This console sends".to_owned(), None),
        GroupRole::StandsBy { url } => (format!("{url} sends"), None),
    };
    let reason = reason.or(is_failing.then_some("This console is no member: it has no live data, cannot deliver, or may not write its znode."));

    let cells = Cells {
        symbol: symbol(is_failing, is_member),
        subject: view! { <b>{name}</b> {second_line("Group")} }.into_any(),
        rule: "One of its consoles sends the alerts of this cluster".into_any(),
        state: view! { {state} {reason.map(second_line)} }.into_any(),
        author: ().into_any(),
        tools: ().into_any(),
    };
    view! { <div class="setting-entry" class:failing=is_failing data-testid="group-row">{cells.view()}</div> }.into_any()
}

fn symbol(is_failing: bool, has_worked: bool) -> AnyView {
    match (is_failing, has_worked) {
        (true, _) => level_mark(Level::Warn).into_any(),
        (false, true) => view! { <span class="mark ok">{icon(Icon::CHECK)}</span> }.into_any(),
        (false, false) => icon(Icon::UNKNOWN).into_any(),
    }
}

fn incident_link(NamedIncident { id, name, path, .. }: &NamedIncident) -> AnyView {
    let href = expect_context::<Router>().live_href(Page::Incident(id.to_string()));
    let label = path
        .as_ref()
        .map_or_else(|| name.clone(), |path| format!("{name} in {path}"));
    second_line(view! { <a class="link" href=href>{escape_invisible(&label)}</a> })
}

fn dropped_alerts(receiver: &ListedReceiver) -> AnyView {
    let shown = receiver.dropped.iter().take(MAX_DROPPED_SHOWN);
    let shown = shown.map(dropped_alert).collect_view();

    let rest = receiver.dropped.len().saturating_sub(MAX_DROPPED_SHOWN);
    let rest = (rest > 0).then(|| second_line(format!("and {rest} more")));
    view! { {shown} {rest} }.into_any()
}

fn dropped_alert(dropped: &DroppedAlert) -> AnyView {
    let reason = match dropped.status {
        Some(status) => format!("Refused with HTTP {status}"),
        None => "Too many alerts were waiting".to_owned(),
    };
    view! { <div data-testid="dropped-alert"><b class="warn">"Dropped at " {moment(dropped.at)}</b> {second_line(reason)} {incident_link(&dropped.incident)}</div> }.into_any()
}

fn delivery(receiver: &ListedReceiver) -> AnyView {
    match (receiver.failing_since, receiver.delivered_at) {
        (Some(since), _) => view! { <b class="warn">"Failing since " {moment(since)}</b> {second_line(text::failure_status(receiver.status))} }.into_any(),
        (None, Some(at)) => view! { "Delivered at " {moment(at)} {receiver.delivered.as_ref().map(incident_link)} }.into_any(),
        (None, None) => view! { <span class="soft">"Nothing delivered yet"</span> }.into_any(),
    }
}

fn test_button(number: usize, name: Memo<String>, settings: Fetch<Settings>) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let user = expect_context::<CurrentUser>();
    let is_sending = RwSignal::new(false);

    let send = move || {
        let (cluster, name) = untrack(|| (router.cluster(), name.get()));
        toasts.run_exclusive(is_sending, async move {
            let test = api::write(&cluster, command::TestReceiver { id: number }, &()).await?;
            match test.is_delivered {
                true => toasts.show_success(format!("{name} accepted the test.")),
                false => toasts.show_message(
                    Level::Warn,
                    format!(
                        "The test of {name} failed. {}.",
                        text::failure_status(test.status)
                    ),
                ),
            }
            settings.refetch();
            Ok(())
        });
    };

    let disabled_reason = move || match user.is_administrator() {
        true => is_sending
            .get()
            .then(|| "Waiting for its answer…".to_owned()),
        false => Some("Only an administrator can send a test.".to_owned()),
    };
    guarded_button("receiver-test", "Send a test", disabled_reason, send)
}
